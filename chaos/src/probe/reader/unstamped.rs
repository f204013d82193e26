//! An RTSP reader for transcoded video, which has lost its stamps. It notes only when frames arrive.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::time::Duration;

use super::interleaved::InterleavedParser;
use super::{IDLE_MS, ReceivedFrame};
use crate::probe::clock::now_ns;
use crate::probe::session::{Keepalive, MediaTransport, ReaderSession};
use crate::probe::stamp::Stamp;
use crate::probe::stream::Stream;

pub(crate) struct UnstampedReader {
    control: Stream,
    keepalive: Keepalive,
    renewed_ns: u64,
    video_channel: u8,
    parser: InterleavedParser,
    unparsed: Vec<u8>,
    frames: u32,
}

impl UnstampedReader {
    /// Takes a session of RTSP over TCP.
    pub(crate) fn new(ReaderSession { control, keepalive, media, .. }: ReaderSession) -> io::Result<Self> {
        let (Some(control), Some(keepalive), MediaTransport::Interleaved { video, early, .. }) =
            (control, keepalive, media)
        else {
            return Err(ErrorKind::Unsupported.into());
        };
        control.socket().set_read_timeout(Some(Duration::from_millis(IDLE_MS.unsigned_abs().into())))?;
        let (parser, renewed_ns) = (InterleavedParser::new(false), now_ns());
        Ok(Self { control, keepalive, renewed_ns, video_channel: video, parser, unparsed: early, frames: 0 })
    }

    /// Waits briefly for frames, and numbers them as they arrive. Returns `None` once the connection has ended.
    pub(crate) fn read(&mut self) -> Option<Vec<ReceivedFrame>> {
        if now_ns() > self.renewed_ns + self.keepalive.every_ns {
            self.renewed_ns = now_ns();
            self.control.write_all(self.keepalive.renew().as_bytes()).ok()?;
        }
        let mut chunk = [0; 16 << 10];
        match self.control.read(&mut chunk) {
            Ok(count @ 1..) => self.unparsed.extend_from_slice(&chunk[..count]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            _ => return None,
        }
        let (first, arrived_ns) = (self.frames, now_ns());
        let count_marker = |channel, packet: &[u8], _| {
            self.frames +=
                u32::from(channel == self.video_channel && packet.get(1).is_some_and(|byte| byte & 0x80 != 0));
        };
        self.parser.feed(&std::mem::take(&mut self.unparsed), count_marker).ok()?;
        let stamp = |seq| Stamp { path: u16::MAX, seq, key: true, sent_ns: arrived_ns, pad_len: 0 };
        Some(
            (first..self.frames)
                .map(|seq| ReceivedFrame { stamp: stamp(seq), arrived_ns, timestamp: 0, is_corrupt: false })
                .collect(),
        )
    }
}
