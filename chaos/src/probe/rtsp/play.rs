//! RTSP reader setup: OPTIONS, DESCRIBE, SETUP, PLAY.

use std::net::UdpSocket;

use super::super::ProbeError;
use super::super::clock::now_ns;
use super::super::session::{MediaTransport, ReaderSession};
use super::super::url::{Transport, Url};
use super::client::{Client, RtspResponse};
use super::sdp;

/// An empty receiver report (RFC 3550 section 6.4.2), sent to open a NAT mapping as players do.
pub(crate) const EMPTY_REPORT: [u8; 8] = [0x80, 201, 0, 1, 0, 0, 0, 0];

/// Starts reading the RTSP stream at `url`.
pub fn play(url: &Url, transport: Transport) -> Result<ReaderSession, ProbeError> {
    let mut client = Client::connect(url)?;
    let url = client.url().to_owned();
    let requested_ns = now_ns();
    client.request("OPTIONS", &url, "", "")?;
    let response = client.request("DESCRIBE", &url, "Accept: application/sdp\r\n", "")?;
    let base = response.header("content-base").unwrap_or(&url).to_owned();
    let tracks =
        sdp::tracks(&response.body, &base).ok_or_else(|| client.protocol_error("the SDP has no H.264 track"))?;
    let media = match transport {
        Transport::Tcp => {
            let video = channel(&mut client, &tracks.video, 0)?;
            let audio = tracks.audio.map(|track| channel(&mut client, &track, 2)).transpose()?;
            MediaTransport::Interleaved { video, audio, early: Vec::new() }
        }
        Transport::Udp => {
            let video = sockets(&mut client, &tracks.video)?;
            let audio = tracks.audio.map(|track| sockets(&mut client, &track)).transpose()?;
            MediaTransport::Datagrams { video, audio }
        }
    };
    client.request("PLAY", &base, "Range: npt=0-\r\n", "")?;
    let joined_ns = now_ns();
    let (control, keepalive, rest) = client.into_parts();
    let media = match media {
        MediaTransport::Interleaved { video, audio, .. } => MediaTransport::Interleaved { video, audio, early: rest },
        other => other,
    };
    Ok(ReaderSession { requested_ns, joined_ns, control: Some(control), keepalive: Some(keepalive), media })
}

fn channel(client: &mut Client, track: &str, wanted: u8) -> Result<u8, ProbeError> {
    let header = format!("Transport: RTP/AVP/TCP;unicast;interleaved={wanted}-{}\r\n", wanted + 1);
    let response = client.request("SETUP", track, &header, "")?;
    // RFC 2326 section 12.39 lets the server choose other channels.
    Ok(response.transport("interleaved").map_or(wanted, |(channel, _)| channel as u8))
}

fn sockets(client: &mut Client, track: &str) -> Result<(UdpSocket, UdpSocket), ProbeError> {
    let pair = client.udp_pair()?;
    let port = pair.0.local_addr().map_err(ProbeError::io("bind"))?.port();
    let header = format!("Transport: RTP/AVP;unicast;client_port={port}-{}\r\n", port + 1);
    let response = client.request("SETUP", track, &header, "")?;
    connect(client, &response, &pair)?;
    let _ = pair.1.send(&EMPTY_REPORT);
    Ok(pair)
}

/// Connects both sockets to the server ports from the SETUP response.
pub(super) fn connect(
    client: &Client,
    response: &RtspResponse,
    (media, reports): &(UdpSocket, UdpSocket),
) -> Result<(), ProbeError> {
    let ports = response
        .transport("server_port")
        .ok_or_else(|| client.protocol_error("the SETUP response has no server port"))?;
    let ip = client.peer().ip();
    media.connect((ip, ports.0)).and_then(|()| reports.connect((ip, ports.1))).map_err(ProbeError::io("connect UDP"))
}
