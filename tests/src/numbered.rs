//! A publisher that stamps frames with its id and a frame number, and a reader that checks them.
//!
//! All publishers in a process share one frame clock, like encoders of one camera. This distinguishes a lost frame from
//! one that another publisher delivered.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::publisher::{Refused, claim_with};
use crate::rtsp::{Arrival, Connection, Player};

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
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct State {
    stop: AtomicBool,
    silent: AtomicBool,
    ended: AtomicBool,
    /// The number of the next frame.
    next: AtomicU32,
}

impl NumberedPublisher {
    /// Publishes as number `who`, 0 to 127. `path` may have a query.
    pub fn start(server: SocketAddr, path: &str, who: u8) -> Result<Self, Refused> {
        let (connection, _) = claim_with(server, path, SDP)?;
        let state = Arc::new(State::default());
        let shared = state.clone();
        let thread = std::thread::spawn(move || {
            send(connection, &shared, who);
            shared.ended.store(true, Ordering::Release);
        });
        Ok(Self { state, thread: Some(thread) })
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
        !self.state.ended.load(Ordering::Acquire)
    }

    /// The number of the frame that comes next; 0 before the first one.
    pub fn next(&self) -> u32 {
        self.state.next.load(Ordering::Acquire)
    }
}

impl Drop for NumberedPublisher {
    fn drop(&mut self) {
        self.state.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Encodes seven bits per byte with the top bit set, to avoid start codes.
fn stamp(who: u8, number: u32) -> [u8; 6] {
    let part = |shift: u32| 0x80 | (number >> shift & 0x7f) as u8;
    [0x80 | who, part(28), part(21), part(14), part(7), part(0)]
}

fn send(mut connection: Connection, state: &State, who: u8) {
    let first = u32::try_from(CLOCK.elapsed().as_millis() / FRAME_INTERVAL.as_millis()).expect("few frames") + 1;
    let mut next = *CLOCK + FRAME_INTERVAL * first;
    for number in first.. {
        while Instant::now() < next {
            if state.stop.load(Ordering::Acquire) || connection.frame(next).is_err() {
                return;
            }
        }
        next += FRAME_INTERVAL;
        if state.stop.load(Ordering::Acquire) {
            return;
        }
        // The clock keeps running while silent, like that of an encoder that has lost its network.
        if state.silent.load(Ordering::Acquire) {
            continue;
        }
        // First macroblock 0, slice type I or P, parameter set 0.
        let head: &[u8] =
            if (number - first).is_multiple_of(GROUP) { &[0x65, 0x88, 0x84] } else { &[0x41, 0x9a, 0x84] };
        let mut packet = vec![0x24, 0, 0, 0, 0x80, 0x80 | 96];
        packet.extend_from_slice(&((number - first) as u16).to_be_bytes());
        packet.extend_from_slice(&number.wrapping_mul(3600).to_be_bytes());
        packet.extend_from_slice(&[0, 0, 0, 9]);
        packet.extend_from_slice(head);
        packet.extend_from_slice(&stamp(who, number));
        packet.resize(packet.len() + PADDING, 0x55);
        let length = u16::try_from(packet.len() - 4).expect("a small packet");
        packet[2..4].copy_from_slice(&length.to_be_bytes());
        if connection.send_bytes(&packet).is_err() {
            return;
        }
        state.next.store(number + 1, Ordering::Release);
    }
}

/// When a frame was due to be sent.
pub fn due(number: u32) -> Instant {
    *CLOCK + FRAME_INTERVAL * number
}

/// Returns a frame's publisher id and number.
pub fn number(arrival: &Arrival) -> (u8, u32) {
    number_in(&arrival.bytes).expect("a frame of ours")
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
    last: Option<(Arrival, u8, u32)>,
    /// Each new publisher and the gap before its first frame.
    changes: Vec<(u8, Duration)>,
    /// The longest time without a frame.
    longest: Duration,
}

impl StrictReader {
    /// Begins to read.
    pub fn start(server: SocketAddr, path: &str) -> Self {
        let player = Player::start(server, &format!("rtsp://{server}/{path}"));
        Self { player, last: None, changes: Vec::new(), longest: Duration::ZERO }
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
                Ok(Some(arrival)) => drop(self.take(arrival)?),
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

    /// The longest time without a frame since the last call.
    pub fn take_longest(&mut self) -> Duration {
        std::mem::take(&mut self.longest)
    }

    fn next(&mut self, limit: Instant) -> Result<(u8, u32), String> {
        match self.player.next(limit) {
            Ok(Some(arrival)) => self.take(arrival),
            Ok(None) => Err("the reader has stopped receiving frames".to_owned()),
            Err(error) => Err(format!("the reader was cut off: {error}")),
        }
    }

    fn take(&mut self, arrival: Arrival) -> Result<(u8, u32), String> {
        let (who, sequence) = number(&arrival);
        if let Some((before, sender, last)) = &self.last {
            let gap = arrival.at.duration_since(before.at);
            self.longest = self.longest.max(gap);
            if arrival.micros <= before.micros {
                return Err(format!("time went back from {} to {}", before.micros, arrival.micros));
            }
            if *sender != who {
                if !arrival.random_access {
                    return Err(format!("publisher {who} begins with frame {sequence}, which depends on others"));
                }
                self.changes.push((who, gap));
            } else if sequence <= *last {
                return Err(format!("frame {sequence} of publisher {who} came after {last}"));
            }
        }
        self.last = Some((arrival, who, sequence));
        Ok((who, sequence))
    }
}
