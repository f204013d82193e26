//! Choosing a transport for a track (RFC 2326 section 12.39).

use core::time::Duration;

use super::super::{Channels, Delivery, LowerTransport, Ports, Profile, RequestUri, Transport};

/// The transports and settings that a server offers on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerCapabilities {
    /// The RTP and RTCP ports, if UDP is enabled.
    pub udp: Option<Ports>,
    /// Whether interleaved TCP transport is allowed.
    pub tcp: bool,
    /// Whether readers may request multicast.
    pub multicast: bool,
    /// Whether the connection is encrypted. If so, media sent over UDP must also be encrypted.
    pub encrypted: bool,
    /// How long a session lasts without a keepalive.
    pub session_timeout: Duration,
}

/// A track with its transport.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetUpTrack {
    /// Index of the track.
    pub track: usize,
    /// The negotiated transport.
    pub transport: Transport,
    /// The URI of the SETUP request, for `RTP-Info`.
    pub uri: String,
}

/// Returns the first supported offer, with channels or server ports filled in.
pub(super) fn choose(
    offers: Vec<Transport>,
    capabilities: &ServerCapabilities,
    tracks: &[SetUpTrack],
    record: bool,
) -> Option<Transport> {
    offers
        .into_iter()
        .filter(|offer| supported(offer, capabilities, record))
        // All tracks of a session use the same transport.
        .filter(|offer| tracks.iter().all(|track| same_transport(&track.transport, offer)))
        .find_map(|offer| fill_in(&offer, capabilities, tracks))
}

/// Returns the index of the announced track that a publisher's SETUP refers to.
///
/// Control names vary: FFmpeg starts at `streamid=0`, GStreamer at `stream=0`, and others use `trackID=1` or words.
/// The index therefore comes from the control's position in the description, not from the number in it.
pub(super) fn announced_track(controls: &[String], uri: &str, path: &str) -> Option<usize> {
    let (before_query, _) = uri.split_once('?').unwrap_or((uri, ""));
    let names = |control: &str| {
        let control = control.trim_matches('/');
        let ends = |text: &str| {
            let stem = text.trim_end_matches('/').strip_suffix(control).and_then(|stem| stem.strip_suffix('/'));
            // If `cam/a` was announced, `rtsp://h/cam/a/b` is its track `b`, not track `a/b` of `cam`.
            stem.is_some_and(|stem| {
                let stem = RequestUri::parse(stem).map(|uri| uri.path).unwrap_or_default();
                stem == path
            })
        };
        !control.is_empty()
            && control != "*"
            && (uri.trim_end_matches('/') == control || ends(before_query) || ends(uri))
    };
    controls.iter().position(|control| names(control))
}

/// Whether two transports can be used in the same session.
pub(super) fn same_transport(a: &Transport, b: &Transport) -> bool {
    (a.lower, a.delivery, a.profile) == (b.lower, b.delivery, b.profile)
}

/// Whether both channels are unused.
pub(super) fn channels_free(tracks: &[SetUpTrack], wanted: Channels) -> bool {
    let mut used = tracks.iter().filter_map(|track| track.transport.interleaved);
    !used.any(|Channels { rtp, rtcp }| [rtp, rtcp].iter().any(|used| [wanted.rtp, wanted.rtcp].contains(used)))
}

fn supported(offer: &Transport, capabilities: &ServerCapabilities, record: bool) -> bool {
    let secure = offer.profile == Profile::Savp;
    match (offer.lower, offer.delivery) {
        (LowerTransport::Tcp, Delivery::Unicast) => capabilities.tcp && (!secure || capabilities.encrypted),
        (LowerTransport::Tcp, Delivery::Multicast) => false,
        (LowerTransport::Udp, Delivery::Unicast) => {
            capabilities.udp.is_some() && offer.client_port.is_some() && secure == capabilities.encrypted
        }
        (LowerTransport::Udp, Delivery::Multicast) => {
            capabilities.multicast && !record && secure == capabilities.encrypted
        }
    }
}

/// Drops the parameters that the client may not choose (addresses, SSRC) and adds the server's.
fn fill_in(offer: &Transport, capabilities: &ServerCapabilities, tracks: &[SetUpTrack]) -> Option<Transport> {
    let mut chosen = Transport {
        profile: offer.profile,
        lower: offer.lower,
        delivery: offer.delivery,
        mode: offer.mode,
        ..Transport::default()
    };
    match (offer.lower, offer.delivery) {
        (LowerTransport::Tcp, _) => chosen.interleaved = Some(channels(offer.interleaved, tracks)?),
        (LowerTransport::Udp, Delivery::Unicast) => {
            chosen.client_port = offer.client_port;
            chosen.server_port = capabilities.udp;
        }
        // The application chooses the group and ports.
        (LowerTransport::Udp, Delivery::Multicast) => {}
    }
    Some(chosen)
}

/// Returns the client's channels if they are a free, consecutive pair, and otherwise the lowest free pair.
fn channels(wanted: Option<Channels>, tracks: &[SetUpTrack]) -> Option<Channels> {
    let is_pair = |pair: &Channels| pair.rtp.checked_add(1) == Some(pair.rtcp);
    wanted.filter(|pair| is_pair(pair) && channels_free(tracks, *pair)).or_else(|| {
        let mut pairs = (0..=u8::MAX - 1).step_by(2).map(|rtp| Channels { rtp, rtcp: rtp + 1 });
        pairs.find(|pair| channels_free(tracks, *pair))
    })
}
