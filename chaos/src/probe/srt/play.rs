//! SRT reader setup.

use weft_proto::srt::SrtDirection;
use weft_proto::ts::TsDemuxer;

use super::SrtCall;
use super::reader::SrtReader;
use crate::probe::ProbeError;
use crate::probe::clock::now_ns;
use crate::probe::session::{MediaTransport, ReaderSession};
use crate::probe::url::Url;

/// Starts reading the SRT stream at `url`.
pub fn play(url: &Url) -> Result<ReaderSession, ProbeError> {
    let requested_ns = now_ns();
    let reader = SrtReader { call: SrtCall::open(url, SrtDirection::Receive)?, demuxer: TsDemuxer::new() };
    let media = MediaTransport::Srt(Box::new(reader));
    Ok(ReaderSession { requested_ns, joined_ns: now_ns(), control: None, keepalive: None, media })
}
