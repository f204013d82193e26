//! An RTSP client that can send any header, and dates each frame by the last sender report.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use weft_proto::rtp::RtcpItem;
use weft_proto::rtp::rtcp::{self, SenderInfo};
use weft_proto::rtsp::machine::ClientMachine;
use weft_proto::rtsp::{Channels, LowerTransport, Response, Transport};
use weft_proto::sdp::{self, MediaDescription};
use weft_proto::time::ClockRate;
use weft_tests::numbered::numbers_in_file;
use weft_tests::rtsp::Connection;

pub(super) struct ReplayClient {
    pub(super) connection: Connection,
    pub(super) media: Vec<MediaDescription>,
    /// For each track.
    reports: Vec<Option<SenderInfo>>,
    sequences: Vec<Option<u16>>,
    /// The last packets of the frames of all tracks but the first.
    pub(super) others: Vec<Frame>,
    /// Whether the server has sent a BYE since the last PLAY.
    pub(super) has_ended: bool,
}

/// The last packet of a frame.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    pub(super) track: usize,
    pub(super) timestamp: u32,
    /// In microseconds since 1970.
    pub(super) date: i64,
    pub(super) payload: Bytes,
}

impl Frame {
    /// The number that a `NumberedPublisher` has given it.
    pub(super) fn number(&self) -> u32 {
        numbers_in_file(&self.payload)[0].1
    }
}

pub(super) fn interleaved(track: u8) -> Transport {
    let channels = Channels { rtp: track * 2, rtcp: track * 2 + 1 };
    Transport { lower: LowerTransport::Tcp, interleaved: Some(channels), ..Transport::default() }
}

/// Connects to `target`, which is a path with its query. `user` has the password `secret`, unless it is empty.
pub(super) fn connect(server: SocketAddr, user: &str, target: &str) -> Connection {
    let login = if user.is_empty() { String::new() } else { format!("{user}:secret@") };
    Connection::open(server, &format!("rtsp://{login}{server}/{target}"), None).unwrap()
}

/// The status and the warning of a response.
pub(super) fn verdict(response: &Response) -> String {
    format!("{} {}", response.status.code(), response.headers.get("Warning").unwrap_or_default())
}

impl ReplayClient {
    /// Sets up all tracks.
    pub(super) fn open(server: SocketAddr, user: &str, target: &str) -> Self {
        let mut connection = connect(server, user, target);
        let described = connection.ask(ClientMachine::describe).unwrap();
        assert!(described.status.is_success(), "{target}: {}", verdict(&described));
        let media = sdp::parse(&described.body).unwrap().media;
        for (track, section) in (0..).zip(&media) {
            let response =
                connection.ask(|machine| machine.setup(section.control.as_ref().unwrap(), &interleaved(track)));
            assert!(response.unwrap().status.is_success());
        }
        let reports = vec![None; media.len()];
        let sequences = vec![None; media.len()];
        Self { connection, media, reports, sequences, others: Vec::new(), has_ended: false }
    }

    pub(super) fn play(&mut self, range: Option<&str>, rate_control: &str) -> Response {
        self.has_ended = false;
        self.connection.ask(|machine| machine.play_from(range, None).with("Rate-Control", rate_control)).unwrap()
    }

    /// The next frame of the first track. `None` after a BYE, when the connection ends, or after `wait`.
    pub(super) fn frame_within(&mut self, wait: Duration) -> Option<Frame> {
        let limit = Instant::now() + wait;
        while !self.has_ended {
            let (channel, packet, _) = self.connection.frame(limit).ok()??;
            let track = usize::from(channel / 2);
            if channel % 2 == 1 {
                self.take_rtcp(track, &packet);
            } else if let Some(frame) = self.take_rtp(track, &packet) {
                if track == 0 {
                    return Some(frame);
                }
                self.others.push(frame);
            }
        }
        None
    }

    /// The next frames, up to this many or the end.
    pub(super) fn frames(&mut self, count: usize) -> Vec<Frame> {
        std::iter::from_fn(|| self.frame_within(Duration::from_secs(30))).take(count).collect()
    }

    /// Skips what has arrived. A live stream may have new sequence numbers after a pause.
    pub(super) fn skip_arrived(&mut self) {
        while self.frame_within(Duration::ZERO).is_some() {}
        self.sequences.fill(None);
    }

    fn take_rtcp(&mut self, track: usize, packet: &[u8]) {
        for item in rtcp::parse(packet) {
            match item {
                RtcpItem::SenderReport { info, .. } => self.reports[track] = Some(info),
                // The last track's comes last.
                RtcpItem::Bye { .. } => self.has_ended = track + 1 == self.media.len(),
                _ => {}
            }
        }
    }

    fn take_rtp(&mut self, track: usize, packet: &Bytes) -> Option<Frame> {
        let sequence = u16::from_be_bytes([packet[2], packet[3]]);
        let before = self.sequences[track].replace(sequence);
        assert!(before.is_none_or(|before| before.wrapping_add(1) == sequence), "{before:?}, then {sequence}");
        let timestamp = u32::from_be_bytes(packet[4..8].try_into().unwrap());
        let report = self.reports[track].expect("a sender report before the first packet");
        let ticks = i64::from(timestamp.wrapping_sub(report.rtp_timestamp).cast_signed());
        let rate: ClockRate = self.media[track].track.clock_rate;
        let date = report.ntp.to_wall().unix_micros() + rate.to_micros(ticks);
        let is_whole = packet[1] & 0x80 != 0 || rate != ClockRate::VIDEO;
        is_whole.then(|| Frame { track, timestamp, date, payload: packet.slice(12..) })
    }
}
