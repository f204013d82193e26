//! A low-rate RTSP audio publisher, cheap enough to run a thousand in one test.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use weft_proto::rtsp::machine::ClientMachine;
use weft_proto::rtsp::{Channels, LowerTransport, Mode, Transport};

use crate::rtsp::{Connection, RtpHeader};

/// Publishes until dropped, or until the server ends it.
#[derive(Debug)]
pub struct Publisher {
    state: Arc<State>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct State {
    stop: AtomicBool,
    ended: AtomicBool,
}

/// One track of G.711.
pub(crate) const SDP: &str = "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=-\r\nc=IN IP4 0.0.0.0\r\nt=0 0\r\n\
     m=audio 0 RTP/AVP 0\r\na=control:trackID=0\r\n";

/// The interval between packets, and the audio duration of each.
const PACKET_INTERVAL: Duration = Duration::from_millis(20);
const SAMPLES: usize = 160;

/// The reason publishing failed.
#[derive(Debug)]
pub enum Refused {
    /// The server responded with this status.
    Status(u16),
    /// The connection failed.
    Io(io::Error),
}

impl From<io::Error> for Refused {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl Publisher {
    /// Connects and starts publishing.
    pub fn start(server: SocketAddr, path: &str) -> Result<Self, Refused> {
        let connection = claim(server, path)?;
        Ok(Self::spawn(move |stop| send(connection, stop)))
    }

    /// Runs `send` on a thread. It must return when the connection ends or the flag is set.
    pub(crate) fn spawn(send: impl FnOnce(&AtomicBool) + Send + 'static) -> Self {
        let state = Arc::new(State::default());
        let shared = state.clone();
        let thread = std::thread::spawn(move || {
            send(&shared.stop);
            shared.ended.store(true, Ordering::Release);
        });
        Self { state, thread: Some(thread) }
    }

    /// Whether the publisher is still connected.
    pub fn is_connected(&self) -> bool {
        !self.state.ended.load(Ordering::Acquire)
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        self.state.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Claims a path without sending media. Dropping the connection releases it.
pub fn claim(server: SocketAddr, path: &str) -> Result<Connection, Refused> {
    claim_timed(server, path).map(|(connection, _)| connection)
}

/// Like [`claim`], but also returns the duration of RECORD, which claims the path.
pub fn claim_timed(server: SocketAddr, path: &str) -> Result<(Connection, Duration), Refused> {
    claim_with(server, path, SDP)
}

/// Like [`claim_timed`], with a custom single-track SDP.
pub fn claim_with(server: SocketAddr, path: &str, sdp: &'static str) -> Result<(Connection, Duration), Refused> {
    let uri = format!("rtsp://{server}/{path}");
    let mut connection = Connection::open(server, &uri, None)?;
    let offer = |track: u8| Transport {
        lower: LowerTransport::Tcp,
        interleaved: Some(Channels { rtp: 2 * track, rtcp: 2 * track + 1 }),
        mode: Some(Mode::Record),
        ..Transport::default()
    };
    let mut asked = Instant::now();
    let tracks = sdp.matches("a=control:trackID=").count() as u8;
    for step in 0..tracks + 2 {
        asked = Instant::now();
        let response = connection.ask(|machine| match step {
            0 => machine.announce(sdp),
            _ if step <= tracks => machine.setup(&format!("trackID={}", step - 1), &offer(step - 1)),
            _ => ClientMachine::record(machine),
        })?;
        if !response.status.is_success() {
            return Err(Refused::Status(response.status.code()));
        }
    }
    Ok((connection, asked.elapsed()))
}

fn send(mut connection: Connection, stop: &AtomicBool) {
    for number in 0_u32.. {
        if stop.load(Ordering::Acquire) {
            return;
        }
        let timestamp = number.wrapping_mul(SAMPLES as u32);
        let header = RtpHeader { sequence: number as u16, timestamp, ssrc: 7, ..RtpHeader::default() };
        let packet = header.interleaved(&[0xff; SAMPLES]);
        // Read from the server while waiting for the next packet, to detect a disconnect.
        if connection.send_bytes(&packet).is_err() || connection.frame(Instant::now() + PACKET_INTERVAL).is_err() {
            return;
        }
    }
}
