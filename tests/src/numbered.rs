//! A publisher that stamps frames with its id and a frame number, and a reader that checks them.
//!
//! All publishers in a process share one frame clock, like encoders of one camera. This distinguishes a lost frame from
//! one that another publisher delivered.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use crate::continuity::{ContinuityChecker, ReceivedUnit};
use crate::publisher::{Publisher, Refused, claim_with};
use crate::rtsp::{Arrival, Connection, Player, RtpHeader};

/// H.264 of 320x180, constrained baseline; made by x264.
const SDP: &str = "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 0.0.0.0\r\nt=0 0\r\n\
     m=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\n\
     a=fmtp:96 packetization-mode=1;sprop-parameter-sets=Z0LADNkBQZ+fARAAAAMAEAAAAwMg8UKkgA==,aMuDyyA=\r\n\
     a=control:trackID=0\r\n";

/// The frame interval, and the GOP length in frames.
const FRAME_INTERVAL: Duration = Duration::from_millis(40);
const GROUP: u32 = 25;

/// The padding after a frame's header, in bytes.
const PADDING: usize = 700;

/// When frame 0 was due.
static CLOCK: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Publishes until dropped, or until the server ends it.
#[derive(Debug)]
pub struct NumberedPublisher {
    state: Arc<State>,
    publisher: Publisher,
}

#[derive(Debug, Default)]
struct State {
    silent: AtomicBool,
    /// The number of the next frame.
    next: AtomicU32,
}

impl NumberedPublisher {
    /// Publishes as number `who`, 0 to 127. `path` may have a query.
    pub fn start(server: SocketAddr, path: &str, who: u8) -> Result<Self, Refused> {
        let (connection, _) = claim_with(server, path, SDP)?;
        let state = Arc::new(State::default());
        let shared = state.clone();
        let publisher = Publisher::spawn(move |stop| send(connection, &shared, stop, who));
        Ok(Self { state, publisher })
    }

    /// Sends this much video at once and leaves, like ffmpeg with a file and without `-re`.
    pub fn upload(server: SocketAddr, path: &str, who: u8, length: Duration) -> Result<(), Refused> {
        let (connection, _) = claim_with(server, path, SDP)?;
        for number in 0..length.div_duration_f32(FRAME_INTERVAL) as u32 {
            connection.send_bytes(&packet(who, 0, number))?;
        }
        Ok(())
    }

    /// Stops sending but stays connected.
    pub fn stop_sending(&self) {
        self.state.silent.store(true, Ordering::Release);
    }

    /// Sends again.
    pub fn wake_up(&self) {
        self.state.silent.store(false, Ordering::Release);
    }

    /// Whether the publisher is still connected.
    pub fn is_connected(&self) -> bool {
        self.publisher.is_connected()
    }

    /// The number of the frame that comes next; 0 before the first one.
    pub fn next(&self) -> u32 {
        self.state.next.load(Ordering::Acquire)
    }
}

/// Encodes seven bits per byte with the top bit set, to avoid start codes.
fn stamp(who: u8, number: u32) -> [u8; 6] {
    let part = |shift: u32| 0x80 | (number >> shift & 0x7f) as u8;
    [0x80 | who, part(28), part(21), part(14), part(7), part(0)]
}

fn send(mut connection: Connection, state: &State, stop: &AtomicBool, who: u8) {
    let first = u32::try_from(CLOCK.elapsed().as_millis() / FRAME_INTERVAL.as_millis()).expect("few frames") + 1;
    let mut next = *CLOCK + FRAME_INTERVAL * first;
    for number in first.. {
        while Instant::now() < next {
            if stop.load(Ordering::Acquire) || connection.frame(next).is_err() {
                return;
            }
        }
        next += FRAME_INTERVAL;
        if stop.load(Ordering::Acquire) {
            return;
        }
        // The clock keeps running while silent, like that of an encoder that has lost its network.
        if state.silent.load(Ordering::Acquire) {
            continue;
        }
        if connection.send_bytes(&packet(who, first, number)).is_err() {
            return;
        }
        state.next.store(number + 1, Ordering::Release);
    }
}

/// The interleaved RTP packet of a frame. The publisher began with frame `first`.
fn packet(who: u8, first: u32, number: u32) -> Vec<u8> {
    // First macroblock 0, slice type I or P, parameter set 0.
    let head: &[u8] = if (number - first).is_multiple_of(GROUP) { &[0x65, 0x88, 0x84] } else { &[0x41, 0x9a, 0x84] };
    let header = RtpHeader {
        marker: true,
        payload_type: 96,
        sequence: (number - first) as u16,
        timestamp: number.wrapping_mul(3600),
        ssrc: 9,
    };
    header.interleaved(&[head, &stamp(who, number), &[0x55; PADDING]].concat())
}

/// When a frame was due to be sent.
pub fn due(number: u32) -> Instant {
    *CLOCK + FRAME_INTERVAL * number
}

/// Returns a frame's publisher id and number.
pub fn number(arrival: &Arrival) -> (u8, u32) {
    number_in(&arrival.bytes).expect("a frame of ours")
}

/// Describes a frame for the check of continuity.
pub(crate) fn received_unit(arrival: &Arrival) -> ReceivedUnit {
    let (who, number) = number(arrival);
    ReceivedUnit { at: arrival.at, who, number, micros: arrival.micros, random_access: arrival.random_access }
}

/// Returns the publisher ids and numbers of the frames in an MP4 file, in their order.
pub fn numbers_in_file(content: &[u8]) -> Vec<(u8, u32)> {
    let is_frame = |nal: &&[u8]| {
        matches!(nal, [0x65, 0x88, 0x84, ..] | [0x41, 0x9a, 0x84, ..]) && nal[9..].iter().all(|byte| *byte == 0x55)
    };
    content.windows(32).filter(is_frame).filter_map(number_in).collect()
}

/// Like [`number`], for a slice NAL unit.
pub(crate) fn number_in(nal: &[u8]) -> Option<(u8, u32)> {
    let bytes = nal.get(3..9)?;
    let number = bytes[1..].iter().fold(0, |number, byte| number << 7 | u32::from(byte & 0x7f));
    Some((bytes[0] & 0x7f, number))
}

/// A reader that checks the guarantees across publisher changes: it stays connected, timestamps increase, publishers
/// are not interleaved, and each starts with a random access point.
#[derive(Debug)]
pub struct StrictReader {
    player: Player,
    checker: ContinuityChecker,
    /// The timestamp of the last frame.
    last_micros: Option<i64>,
    /// Each new publisher and the gap before its first frame.
    changes: Vec<(u8, Duration)>,
}

impl StrictReader {
    /// Begins to read.
    pub fn start(server: SocketAddr, path: &str) -> Self {
        let player = Player::start(server, &format!("rtsp://{server}/{path}"));
        Self { player, checker: ContinuityChecker::default(), last_micros: None, changes: Vec::new() }
    }

    /// Reads `frames` frames from this publisher. Fails after 30 s.
    pub fn read_from(&mut self, who: u8, frames: usize) -> Result<(), String> {
        self.read_from_any(&[who], frames)
    }

    /// Like [`Self::read_from`], for frames from any of these publishers.
    pub fn read_from_any(&mut self, publishers: &[u8], frames: usize) -> Result<(), String> {
        let limit = Instant::now() + Duration::from_secs(30);
        let mut seen = 0;
        while seen < frames {
            let (sender, _) = self.next(limit)?;
            seen += usize::from(publishers.contains(&sender));
        }
        Ok(())
    }

    /// Reads for `time`, checking for violations.
    pub fn read_for(&mut self, time: Duration) -> Result<(), String> {
        let limit = Instant::now() + time;
        while Instant::now() < limit {
            match self.player.next(limit) {
                Ok(Some(arrival)) => drop(self.take(&arrival)?),
                Ok(None) => {}
                Err(error) => return Err(format!("the reader was cut off: {error}")),
            }
        }
        Ok(())
    }

    /// Returns the publisher changes since the last call, each with its gap.
    pub fn take_changes(&mut self) -> Vec<(u8, Duration)> {
        std::mem::take(&mut self.changes)
    }

    fn next(&mut self, limit: Instant) -> Result<(u8, u32), String> {
        match self.player.next(limit) {
            Ok(Some(arrival)) => self.take(&arrival),
            Ok(None) => Err("the reader has stopped receiving frames".to_owned()),
            Err(error) => Err(format!("the reader was cut off: {error}")),
        }
    }

    fn take(&mut self, arrival: &Arrival) -> Result<(u8, u32), String> {
        let unit = received_unit(arrival);
        self.checker.mark();
        self.checker.note(unit);
        let verdict = self.checker.verdict();
        if let Some(violation) = verdict.broken.first() {
            return Err(violation.clone());
        }
        // The checker tolerates a repeated timestamp.
        if self.last_micros.replace(unit.micros) == Some(unit.micros) {
            return Err(format!("frame {} repeats the timestamp {}", unit.number, unit.micros));
        }
        self.changes.extend(verdict.changes.iter().map(|who| (*who, verdict.gap)));
        Ok((unit.who, unit.number))
    }
}
