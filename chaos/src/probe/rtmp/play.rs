//! RTMP reader setup.

use super::super::ProbeError;
use super::super::clock::now_ns;
use super::super::session::{MediaTransport, ReaderSession};
use super::super::url::Url;
use super::client::{RtmpConnection, begin};

/// Starts reading the RTMP stream at `url`.
pub fn play(url: &Url) -> Result<ReaderSession, ProbeError> {
    let requested_ns = now_ns();
    let RtmpConnection { socket, parser, early, received, .. } = begin(url, false)?;
    let joined_ns = now_ns();
    socket.socket().set_nonblocking(true).map_err(ProbeError::io("set non-blocking"))?;
    let received = received - early.len() as u64;
    let media = MediaTransport::Messages { parser: Box::new(parser), early, received };
    Ok(ReaderSession { requested_ns, joined_ns, control: Some(socket), keepalive: None, media })
}
