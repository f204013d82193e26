//! WHEP reader setup.

use super::super::ProbeError;
use super::super::clock::now_ns;
use super::super::session::{MediaTransport, ReaderSession};
use super::super::url::Url;
use super::offer::{Direction, RtcpMode};
use super::reader::WhepReader;
use super::session;

/// Starts reading `url` over WHEP. Returns once the first media packet has arrived.
pub fn play(url: &Url, rtcp: RtcpMode) -> Result<ReaderSession, ProbeError> {
    let (mut session, answered, requested_ns) = session::open(url, Direction::Receive(rtcp))?;
    session.wait_for_media()?;
    let media = MediaTransport::Srtp(Box::new(WhepReader::new(session, &answered, rtcp)));
    Ok(ReaderSession { requested_ns, joined_ns: now_ns(), control: None, keepalive: None, media })
}
