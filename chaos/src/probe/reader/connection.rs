//! One reader's sockets inside a reader thread.

use std::io;
use std::net::UdpSocket;

use weft_proto::rtp::rtcp::{self, RtcpItem};

use super::interleaved::{HEAD, InterleavedParser};
use super::stats::{EndpointMeter, ReaderStats};
use crate::probe::clock::now_ns;
use crate::probe::rtmp;
use crate::probe::session::{Keepalive, MediaTransport, ReaderSession};
use crate::probe::stream::Stream;
use crate::probe::webrtc::WhepReader;
use crate::sys::{Epoll, RecvBatch};

/// Number of low bits in an epoll token that identify which of a connection's sockets is ready.
pub(super) const LANE_BITS: u32 = 2;
const LANE_CONTROL: u64 = 0;
const LANE_VIDEO: u64 = 1;
const LANE_AUDIO: u64 = 2;

/// Bytes per read: enough to drain a large frame from a socket, but not enough to starve other readers.
const TCP_CHUNK: usize = 256 << 10;
const DATAGRAMS: usize = 64;
const DATAGRAM_MAX: usize = 2_048;
/// Bytes between RTMP acknowledgements: a fifth of the usual window.
const ACKNOWLEDGED_BYTES: u64 = 500_000;
/// An empty receiver report (RFC 3550 section 6.4.2). Players send reports, so servers may expect them.
const EMPTY_REPORT: [u8; 8] = [0x80, 201, 0, 1, 0, 0, 0, 0];

/// Identifies a reader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReaderId {
    /// Index of the endpoint that it reads from.
    pub endpoint: u16,
    /// Index of the publisher whose stream it expects.
    pub path: u16,
    /// Index of this reader among the endpoint's readers.
    pub turn: usize,
}

/// Receive buffers shared by all readers of a thread.
pub(super) struct ReadBuffers {
    bytes: Vec<u8>,
    heads: RecvBatch,
    whole: RecvBatch,
}

impl ReadBuffers {
    pub(super) fn new() -> Self {
        Self {
            bytes: vec![0; TCP_CHUNK],
            heads: RecvBatch::new(DATAGRAMS, HEAD),
            whole: RecvBatch::new(DATAGRAMS, DATAGRAM_MAX),
        }
    }
}

/// One reader's sockets, parser and statistics.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) stats: ReaderStats,
    control: Option<Stream>,
    keepalive: Option<Keepalive>,
    keepalive_ns: u64,
    parser: InterleavedParser,
    media: MediaTransport,
    /// RTMP bytes received and acknowledged.
    received: (u64, u64),
}

impl Connection {
    pub(super) fn new(mut session: ReaderSession, reader_id: ReaderId, verify: bool) -> Self {
        let mut received = 0;
        if let MediaTransport::Messages { parser, received: before, .. } = &mut session.media {
            parser.whole = verify;
            received = *before;
        }
        Self {
            received: (received, 0),
            stats: ReaderStats::new(reader_id.path, session.requested_ns, session.joined_ns, verify)
                .at(reader_id.endpoint),
            control: session.control,
            keepalive: session.keepalive,
            keepalive_ns: session.joined_ns,
            parser: InterleavedParser::new(verify),
            media: session.media,
        }
    }

    /// Registers the sockets under `index` and processes the data received while joining. Returns its size in bytes.
    pub(super) fn register(&mut self, epoll: &Epoll, index: u64, meter: &mut EndpointMeter) -> u64 {
        let token = index << LANE_BITS;
        let mut added =
            self.control.as_ref().map_or(Ok(()), |control| epoll.add(control.socket(), token | LANE_CONTROL));
        let mut early = Vec::new();
        match &mut self.media {
            MediaTransport::Parts(viewer) => {
                let begun = self.control.as_mut().map(|control| control.send(viewer.begin().as_bytes()));
                added = added.and(begun.unwrap_or(Ok(0)).map(drop));
            }
            MediaTransport::Interleaved { early: bytes, .. } | MediaTransport::Messages { early: bytes, .. } => {
                early = std::mem::take(bytes);
            }
            MediaTransport::Srtp(reading) => {
                added = added.and_then(|()| epoll.add(reading.socket(), token | LANE_VIDEO));
            }
            MediaTransport::Srt(reader) => {
                added = added.and_then(|()| epoll.add(reader.socket(), token | LANE_VIDEO));
            }
            MediaTransport::Moq(reader) => {
                added = added.and_then(|()| epoll.add(reader.event(), token | LANE_VIDEO));
            }
            MediaTransport::Datagrams { video, audio } => {
                added = added.and_then(|()| epoll.add(&video.0, token | LANE_VIDEO));
                if let Some((audio, _)) = audio {
                    added = added.and_then(|()| epoll.add(audio, token | LANE_AUDIO));
                }
            }
        }
        if added.is_err() || !self.parse(&early, meter) {
            self.end();
        }
        early.len() as u64
    }

    /// Reads from the socket identified by `token` and returns the number of bytes received.
    pub(super) fn read(&mut self, token: u64, scratch: &mut ReadBuffers, meter: &mut EndpointMeter) -> u64 {
        let got = match (token & ((1 << LANE_BITS) - 1), &mut self.media) {
            (_, MediaTransport::Srtp(reading)) => {
                match read_srtp(reading, &mut scratch.whole, &mut self.stats, meter) {
                    Some(bytes) => return bytes,
                    None => {
                        self.end();
                        return 0;
                    }
                }
            }
            (_, MediaTransport::Srt(reader)) => {
                let bytes = reader.receive(&mut scratch.whole);
                self.stats.ended |= bytes.is_none();
                return bytes.unwrap_or(0);
            }
            (_, MediaTransport::Moq(reader)) => return reader.receive(&mut self.stats, meter),
            (LANE_VIDEO, MediaTransport::Datagrams { video, .. }) => {
                datagrams(&video.0, scratch, &mut self.stats, |stats, packet, now| {
                    stats.video_packet(packet, now, meter);
                })
            }
            (LANE_AUDIO, MediaTransport::Datagrams { audio: Some((audio, _)), .. }) => {
                datagrams(audio, scratch, &mut self.stats, |stats, packet, now| stats.audio_packet(packet, now, meter))
            }
            _ => return self.read_control(&mut scratch.bytes, meter),
        };
        // An error here is an ICMP message about our own reports, not the end of the stream.
        got.unwrap_or(0)
    }

    fn read_control(&mut self, scratch: &mut [u8], meter: &mut EndpointMeter) -> u64 {
        let Some(control) = &mut self.control else { return 0 };
        match control.recv(scratch) {
            Ok(0) => self.end(),
            Ok(count) => {
                if !self.parse(&scratch[..count], meter) {
                    self.end();
                }
                return count as u64;
            }
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
            Err(_) => self.end(),
        }
        0
    }

    /// Parses bytes from the control connection. Returns false if they are malformed.
    fn parse(&mut self, bytes: &[u8], meter: &mut EndpointMeter) -> bool {
        let now = now_ns();
        if let (MediaTransport::Parts(viewer), Some(control)) = (&mut self.media, &mut self.control) {
            // The request is small and the only one in flight, so it fits in the send buffer.
            return match viewer.feed(bytes, now, &mut self.stats, meter) {
                Ok(Some(request)) => control.send(request.as_bytes()).is_ok_and(|sent| sent == request.len()),
                Ok(None) => true,
                Err(_) => false,
            };
        }
        if let MediaTransport::Messages { parser, .. } = &mut self.media {
            self.received.0 += bytes.len() as u64;
            let stats = &mut self.stats;
            return parser.feed(bytes, |message| stats.message(&message, now, meter)).is_ok();
        }
        let (video, audio) = match self.media {
            MediaTransport::Interleaved { video, audio, .. } => (Some(video), audio),
            _ => (None, None),
        };
        let stats = &mut self.stats;
        let parsed = self.parser.feed(bytes, |channel, packet, _| {
            if Some(channel) == video {
                stats.video_packet(packet, now, meter);
            } else if Some(channel) == audio {
                stats.audio_packet(packet, now, meter);
            } else if channel.checked_sub(1).is_some_and(|media| Some(media) == video) {
                stats.has_bye |= rtcp::parse(packet).any(|item| matches!(item, RtcpItem::Bye { .. }));
            }
        });
        parsed.is_ok()
    }

    /// Runs pending WebRTC loss recovery and SRT's timers. Returns true if it must run again soon even without input.
    pub(super) fn catch_up(&mut self, now_ns: u64, meter: &mut EndpointMeter) -> bool {
        match &mut self.media {
            MediaTransport::Srtp(reading) if !self.stats.ended => reading.catch_up(now_ns, &mut self.stats, meter),
            MediaTransport::Srt(reader) if !self.stats.ended => {
                self.stats.ended = !reader.advance(&mut self.stats, meter);
                !self.stats.ended
            }
            _ => false,
        }
    }

    /// Sends keepalives, acknowledgements and reports when they are due.
    pub(super) fn maintain(&mut self, now_ns: u64) {
        if let MediaTransport::Srtp(reading) = &mut self.media
            && !self.stats.ended
            && !reading.maintain(now_ns)
        {
            return self.end();
        }
        if let (MediaTransport::Messages { .. }, Some(control)) = (&self.media, &mut self.control)
            && self.received.0 > self.received.1 + ACKNOWLEDGED_BYTES
        {
            // Some servers disconnect readers that do not send acknowledgements.
            self.received.1 = self.received.0;
            let _ = control.send(&rtmp::acknowledgement(self.received.0));
        }
        let (Some(control), Some(keepalive)) = (&mut self.control, &mut self.keepalive) else { return };
        if now_ns < self.keepalive_ns + keepalive.every_ns {
            return;
        }
        self.keepalive_ns = now_ns;
        // Ignore a full socket: a server that is not reading would not see the keepalive anyway.
        let _ = control.send(keepalive.renew().as_bytes());
        if let MediaTransport::Datagrams { video, audio } = &self.media {
            for (_, reports) in std::iter::once(video).chain(audio) {
                let _ = reports.send(&EMPTY_REPORT);
            }
        }
    }

    /// Ends the session, and waits for the server's response only if it `may_wait`.
    pub(super) fn close(mut self, may_wait: bool) -> ReaderStats {
        if !may_wait && let MediaTransport::Srtp(reading) = &mut self.media {
            reading.forget_resource();
        }
        self.stats
    }

    fn end(&mut self) {
        self.control = None;
        self.stats.ended = true;
    }
}

/// Reads one batch of datagrams and returns their total size, or `None` if the server has ended the session.
fn read_srtp(
    reading: &mut WhepReader,
    batch: &mut RecvBatch,
    stats: &mut ReaderStats,
    meter: &mut EndpointMeter,
) -> Option<u64> {
    // Errors are ICMP responses to datagrams that we sent.
    let count = batch.recv(reading.socket()).unwrap_or(0);
    let (now, mut bytes) = (now_ns(), 0);
    for index in 0..count {
        let (datagram, len) = batch.datagram(index);
        bytes += len as u64;
        if !reading.datagram(datagram, now, stats, meter) {
            return None;
        }
    }
    Some(bytes)
}

fn datagrams(
    socket: &UdpSocket,
    scratch: &mut ReadBuffers,
    stats: &mut ReaderStats,
    mut each: impl FnMut(&mut ReaderStats, &[u8], u64),
) -> io::Result<u64> {
    let batch = if stats.verifies() { &mut scratch.whole } else { &mut scratch.heads };
    let mut bytes = 0;
    loop {
        let count = batch.recv(socket)?;
        let now = now_ns();
        for index in 0..count {
            let (packet, len) = batch.datagram(index);
            bytes += len as u64;
            each(stats, packet, now);
        }
        if count < batch.capacity() {
            return Ok(bytes);
        }
    }
}
