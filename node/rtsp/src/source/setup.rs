//! Sends SETUP for each track of a description.

use std::net::{IpAddr, SocketAddr};

use tracing::warn;
use weft_config::protocols::rtsp_source::RtspSourceSettings;
use weft_proto::media::Kind;
use weft_proto::rtp::mikey::MasterKey;
use weft_proto::rtsp::{Channels, Delivery, LowerTransport, Profile, Response, StatusCode, Transport};
use weft_proto::sdp::{MediaDescription, SessionDescription};
use weft_proto::time::WallClock;
use weft_serve::pull::{PullContext, SourceEnd};

use super::client::Client;
use super::multicast::MulticastTarget;
use super::udp::UdpReceiver;
use super::{AttemptError, RtpTransport};

/// Sets up all tracks and returns the accepted sections. Video is required; a rejected audio or data track, such as a
/// disabled microphone, is skipped.
pub(super) async fn all(
    pull: &PullContext,
    client: &mut Client,
    session: &SessionDescription,
    rtp_transport: RtpTransport,
    datagrams: &mut Option<UdpReceiver>,
) -> Result<Vec<usize>, AttemptError> {
    let (mut taken, mut refused) = (Vec::new(), None);
    for section in session.sent() {
        let media = &session.media[section];
        let track = OfferedTrack { section, media, now: pull.fabric.clock().wall() };
        let set_up = one(pull, client, track, rtp_transport, datagrams);
        match pull.step("no answer to SETUP", set_up).await {
            Ok(()) => taken.push(section),
            Err(failed) if failed.is_refusal() && media.track.kind() != Kind::Video => {
                refused = Some((failed, media.track.codec.label()));
            }
            Err(failed) => return Err(failed),
        }
    }
    match refused {
        Some((failed, _)) if taken.is_empty() => Err(failed),
        Some((failed, label)) => {
            warn!(path = %pull.path, "skipping track {label}: {}", failed.end);
            Ok(taken)
        }
        None => Ok(taken),
    }
}

/// Sets up a section that the client sends, and returns its RTP channel.
pub(super) async fn back_channel(
    pull: &PullContext,
    client: &mut Client,
    session: &SessionDescription,
    section: usize,
) -> Result<u8, AttemptError> {
    let track = OfferedTrack { section, media: &session.media[section], now: pull.fabric.clock().wall() };
    pull.step("no answer to SETUP", interleaved_track(client, track)).await?;
    Ok(client.channels.last().map_or(0, |(channels, _)| channels.rtp))
}

/// A media section to set up.
#[derive(Clone, Copy)]
struct OfferedTrack<'a> {
    section: usize,
    media: &'a MediaDescription,
    /// The date of the client's MIKEY message.
    now: WallClock,
}

async fn one(
    pull: &PullContext,
    client: &mut Client,
    track: OfferedTrack<'_>,
    rtp_transport: RtpTransport,
    datagrams: &mut Option<UdpReceiver>,
) -> Result<(), AttemptError> {
    let Some(datagrams) = datagrams else { return interleaved_track(client, track).await };
    let section = track.section;
    let (local, server) = client.link.addresses().map_err(SourceEnd::Broken)?;
    let mut offer = Transport { lower: LowerTransport::Udp, ..Transport::default() };
    if rtp_transport == RtpTransport::Group {
        offer.delivery = Delivery::Multicast;
        let given = ask(client, track, &offer).await?.unwrap_or_default();
        return Ok(datagrams.join(section, MulticastTarget::of(&given, local.ip())?, senders(&given, server))?);
    }
    // Each track gets its own even/odd port pair.
    offer.client_port =
        Some(datagrams.bind(section, local.ip(), RtspSourceSettings::of(&pull.config.protocol_keys).udp_ports)?);
    let given = ask(client, track, &offer).await?.unwrap_or_default();
    Ok(datagrams.expect(senders(&given, server), given.server_port)?)
}

/// Sets up an interleaved track.
async fn interleaved_track(client: &mut Client, track: OfferedTrack<'_>) -> Result<(), AttemptError> {
    let first = u8::try_from(client.channels.len() * 2).unwrap_or(u8::MAX - 1);
    let wanted = Channels { rtp: first, rtcp: first + 1 };
    let offer = Transport { lower: LowerTransport::Tcp, interleaved: Some(wanted), ..Transport::default() };
    let given = ask(client, track, &offer).await?;
    if given.as_ref().is_some_and(|given| given.lower == LowerTransport::Udp && given.server_port.is_some()) {
        // The server accepted, but with a UDP transport.
        return Err(AttemptError::refused("SETUP", &Response::new(StatusCode::UNSUPPORTED_TRANSPORT), None, true));
    }
    // RFC 2326 section 12.39 lets the server choose other channels. If it names none, or ones in use, keep the
    // requested ones.
    let is_free = |announced: &Channels| client.channels.iter().all(|(taken, _)| taken.rtp != announced.rtp);
    let channels = given.and_then(|given| given.interleaved).filter(is_free).unwrap_or(wanted);
    client.channels.push((channels, track.section));
    Ok(())
}

/// Tries each candidate URL of a track, and returns the server's transport, if any.
async fn ask(
    client: &mut Client,
    track: OfferedTrack<'_>,
    offer: &Transport,
) -> Result<Option<Transport>, AttemptError> {
    let own_key =
        client.uses_srtp.then(|| client.srtp.offer(track.section, track.now)).transpose().map_err(no_cipher)?;
    let mut first = None;
    for url in client.machine.track_urls(track.media.control.as_deref().unwrap_or_default()) {
        let setup = match &own_key {
            Some(key) => {
                client.machine.setup_with_key(&url, &Transport { profile: Profile::Savp, ..offer.clone() }, key)
            }
            None => client.machine.setup_at(&url, offer),
        };
        let response = match client.ask(setup).await {
            Err(failed) if failed.is_url() => {
                first.get_or_insert(failed);
                continue;
            }
            response => response?,
        };
        if own_key.is_some() {
            client.srtp.enable(track.section, Some(&server_key(&response, track.media)?)).map_err(no_cipher)?;
        }
        return Ok(response.headers.get("Transport").and_then(Transport::parse));
    }
    Err(first.unwrap_or_else(|| SourceEnd::Closed.into()))
}

/// The server's SRTP key. One in the response has newer rollover counters than that in the description.
fn server_key(response: &Response, media: &MediaDescription) -> Result<MasterKey, SourceEnd> {
    let described = || MasterKey::from_base64(media.mikey.as_deref().unwrap_or_default());
    let key = response.headers.get("KeyMgmt").map_or_else(described, MasterKey::from_header);
    key.map_err(|error| SourceEnd::Server(error.to_string()))
}

fn no_cipher(_: aws_lc_rs::error::Unspecified) -> SourceEnd {
    SourceEnd::Server("cannot create SRTP keys".into())
}

/// The allowed senders: the announced source and the server itself.
fn senders(given: &Transport, server: SocketAddr) -> [IpAddr; 2] {
    let announced = given.source.as_deref().and_then(|source| source.parse::<IpAddr>().ok());
    [announced.filter(|announced| !announced.is_unspecified()).unwrap_or_else(|| server.ip()), server.ip()]
}
