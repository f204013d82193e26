//! A mock RTSP server with one camera per path, which logs every read.
//!
//! Each camera sends only low-rate audio, so a test can have hundreds. [`ODD`] and [`DROPS_ON_OPTIONS`] imitate buggy
//! cameras, and paths under [`MOVED`] redirect.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, UdpSocket};
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use weft_proto::rtsp::auth::{Algorithm, Credentials, digest_challenge};
use weft_proto::rtsp::machine::{Action, Outcome, ServerCapabilities, ServerMachine};
use weft_proto::rtsp::{LowerTransport, MessageReader, Method, Ports, Response, RtspMessage, StatusCode};

use crate::mock::{AccessGuard, AccessLog, MockServer};
use crate::publisher::SDP;
use crate::rtsp::RtpHeader;

/// The mock cameras. An access is logged from PLAY onwards.
#[derive(Debug)]
pub struct Cameras(MockServer);

/// A camera that describes a missing track, omits headers, sends junk between packets, ignores requests while playing,
/// and sends media only after the client responds to its request.
pub const ODD: &str = "odd";

/// A camera that disconnects on OPTIONS.
pub const DROPS_ON_OPTIONS: &str = "shy";

/// The path of a camera that answers SETUP over TCP with 400, and plays over UDP.
pub const UDP_ONLY: &str = "udp-only";

/// The path of a camera whose packets have another payload type than its SDP.
pub const WRONG_TYPE: &str = "wrong-type";

/// The same, for one that names its SSRC in the response to `SETUP`.
pub const WRONG_TYPE_WITH_SSRC: &str = "wrong-type-with-ssrc";

/// The path of a camera that drops its client when another one begins to play.
pub const ONE_CLIENT: &str = "one-client";

/// Like [`ONE_CLIENT`], but the first connection stays open, and only gets no more media.
pub const ONE_CLIENT_SILENTLY: &str = "one-client-silently";

/// Paths with this prefix redirect to the path without it.
pub const MOVED: &str = "moved/";

/// Paths with this prefix send 100 kbit/s instead of 64.
pub const FASTER: &str = "faster/";

/// The required user and password, if any.
type Login = Option<(String, String)>;

/// The control URL of a track that is described but rejects SETUP.
const REFUSED: &str = "trackID=1";

/// The interval between packets, and the audio duration of each.
const PACKET_INTERVAL: Duration = Duration::from_millis(100);
const SSRC: u32 = 7;
const SAMPLES: usize = 800;
const FASTER_SAMPLES: usize = 1250;

/// How often a camera checks whether it was turned off.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const SESSION: &str = "c0ffee";
const REALM: &str = "camera";
const NONCE: &str = "a0b1c2d3";

impl Cameras {
    /// Starts cameras without authentication.
    pub fn start() -> Self {
        Self::with(None)
    }

    /// Starts cameras that require Digest authentication.
    pub fn with_login(user: &str, password: &str) -> Self {
        Self::with(Some((user.to_owned(), password.to_owned())))
    }

    fn with(login: Login) -> Self {
        let login = Arc::new(login);
        Self(MockServer::start(move |stream, access_log| {
            CameraSession::new(stream, login.clone(), access_log.clone()).serve()
        }))
    }

    /// The URL of a camera.
    pub fn url(&self, path: &str) -> String {
        format!("rtsp://{}/{path}", self.address())
    }
}

impl Deref for Cameras {
    type Target = MockServer;

    fn deref(&self) -> &MockServer {
        &self.0
    }
}

/// One connection.
struct CameraSession {
    stream: TcpStream,
    login: Arc<Login>,
    access_log: Arc<AccessLog>,
    reader: MessageReader,
    machine: ServerMachine,
    /// Set while the client is playing.
    access: Option<AccessGuard>,
    sent: u32,
    send_at: Instant,
    /// Whether the reader has answered.
    is_answered: bool,
    /// Connected to the client if media goes over UDP.
    udp: UdpSocket,
}

impl CameraSession {
    fn new(stream: TcpStream, login: Arc<Login>, access_log: Arc<AccessLog>) -> Self {
        let udp = UdpSocket::bind("127.0.0.1:0").expect("bind to any port");
        let port = udp.local_addr().expect("a bound socket has an address").port();
        let capabilities = ServerCapabilities {
            udp: Some(Ports { rtp: port, rtcp: port }),
            tcp: true,
            multicast: false,
            encrypted: false,
            session_timeout: Duration::from_secs(60),
        };
        Self {
            stream,
            login,
            access_log,
            reader: MessageReader::new(),
            machine: ServerMachine::new(SESSION.into(), capabilities),
            access: None,
            sent: 0,
            send_at: Instant::now(),
            is_answered: false,
            udp,
        }
    }

    fn serve(mut self) -> io::Result<()> {
        self.stream.set_nodelay(true)?;
        let mut chunk = [0; 4096];
        while self.access_log.is_on() && !self.is_displaced(ONE_CLIENT) {
            if self.is_displaced(ONE_CLIENT_SILENTLY) {
                self.send_at = Instant::now() + PACKET_INTERVAL;
            } else if self.access.is_some() && Instant::now() >= self.send_at {
                self.send_audio()?;
            }
            let wait =
                if self.access.is_some() { PACKET_INTERVAL.min(self.send_at - Instant::now()) } else { POLL_INTERVAL };
            self.stream.set_read_timeout(Some(wait.max(Duration::from_millis(1))))?;
            match self.stream.read(&mut chunk) {
                Ok(0) => return Ok(()),
                Ok(count) => self.reader.buffer().extend_from_slice(&chunk[..count]),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => continue,
                Err(error) => return Err(error),
            }
            while let Some(incoming) = self.reader.next().map_err(io::Error::other)? {
                self.is_answered |= matches!(incoming, RtspMessage::Response(_));
                if let RtspMessage::Request(request) = incoming
                    && !self.answer(&request)?
                {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn is_displaced(&self, path: &str) -> bool {
        self.machine.path() == path && self.access.as_ref().is_some_and(AccessGuard::has_successor)
    }

    fn is_odd(&self) -> bool {
        self.machine.path() == ODD
    }

    /// Handles a request and returns whether to keep the connection open.
    fn answer(&mut self, request: &weft_proto::rtsp::Request) -> io::Result<bool> {
        if self.is_odd() && self.access.is_some() && request.method != Method::Teardown {
            return Ok(true);
        }
        if request.method == Method::Options && request.uri.ends_with(DROPS_ON_OPTIONS) {
            return Ok(false);
        }
        let mut request = request.clone();
        if self.is_odd() && request.method == Method::Play {
            // The session id was never sent to the client.
            request.headers.set("Session", SESSION);
        }
        let (pending, outcome) = match self.machine.request(&request) {
            Action::Respond(response) => return self.write(&response).map(|()| true),
            Action::Teardown(response) => return self.write(&response).map(|()| false),
            Action::Describe { pending, authorization, .. } => {
                let elsewhere = request.uri.split_once(MOVED).map(|(host, path)| format!("{host}{path}"));
                let moved = elsewhere.map(|url| Outcome::Refused {
                    status: StatusCode::MOVED_TEMPORARILY,
                    headers: vec![("Location", url)],
                });
                (pending, moved.unwrap_or_else(|| self.describe(authorization.as_ref(), &request.uri)))
            }
            Action::Setup { pending, .. } if request.uri.ends_with(REFUSED) => {
                (pending, Outcome::refused(StatusCode::NOT_FOUND))
            }
            Action::Setup { pending, transport, .. }
                if request.uri.contains(UDP_ONLY) && transport.lower == LowerTransport::Tcp =>
            {
                (pending, Outcome::refused(StatusCode::BAD_REQUEST))
            }
            Action::Setup { pending, mut transport, .. } => {
                transport.ssrc = request.uri.contains(WRONG_TYPE_WITH_SSRC).then_some(SSRC);
                if let Some(ports) = transport.client_port {
                    self.udp.connect((self.stream.peer_addr()?.ip(), ports.rtp))?;
                }
                (pending, Outcome::SetUp { transport })
            }
            Action::Play { pending, already_playing, .. } => {
                if !already_playing {
                    self.begin();
                }
                (pending, Outcome::Playing { rtp_info: Vec::new(), range: None })
            }
            Action::Pause { pending } => (pending, Outcome::Accepted),
            Action::Announce { pending, .. } | Action::Record { pending, .. } => {
                (pending, Outcome::refused(StatusCode::NOT_IMPLEMENTED))
            }
        };
        let mut response = self.machine.answer(pending, outcome);
        if self.is_odd() {
            ["CSeq", "Session", "Transport"].iter().for_each(|name| response.headers.remove(name));
        }
        self.write(&response)?;
        if self.is_odd() && self.access.is_some() {
            self.stream.write_all(b"OPTIONS * RTSP/1.0\r\nCSeq: 1\r\n\r\n")?;
        }
        Ok(true)
    }

    fn describe(&self, shown: Option<&Credentials>, uri: &str) -> Outcome {
        let is_known = self.login.as_ref().as_ref().is_none_or(|(user, password)| match shown {
            Some(Credentials::Digest(digest)) => digest.verify(&Method::Describe, user, password, REALM, NONCE),
            _ => false,
        });
        if is_known {
            let refused = format!("m=application 0 RTP/AVP 107\r\na=control:{REFUSED}\r\n");
            let sdp = if uri.contains(FASTER) {
                SDP.replace("AVP 0", "AVP 97\r\na=rtpmap:97 PCMU/12500")
            } else {
                SDP.to_owned()
            };
            return Outcome::Described { sdp: sdp + if uri.ends_with(ODD) { &refused } else { "" } };
        }
        let challenge = digest_challenge(REALM, NONCE, Algorithm::Md5);
        Outcome::Refused { status: StatusCode::UNAUTHORIZED, headers: vec![("WWW-Authenticate", challenge)] }
    }

    fn begin(&mut self) {
        self.access = Some(self.access_log.begin(self.machine.path()));
        self.send_at = Instant::now();
    }

    fn send_audio(&mut self) -> io::Result<()> {
        if self.is_odd() {
            // Send junk and an empty report. The SSRC also changes with every packet.
            self.stream.write_all(b"\0\0\0$\x01\0\0")?;
            if !self.is_answered {
                self.send_at = Instant::now() + PACKET_INTERVAL;
                return Ok(());
            }
        }
        let is_faster = self.machine.path().starts_with(FASTER);
        let samples = if is_faster { FASTER_SAMPLES } else { SAMPLES };
        let header = RtpHeader {
            marker: false,
            payload_type: if is_faster || self.machine.path().starts_with(WRONG_TYPE) { 97 } else { 0 },
            sequence: self.sent as u16,
            timestamp: self.sent.wrapping_mul(samples as u32),
            ssrc: if self.is_odd() { self.sent } else { SSRC },
        };
        let packet = header.interleaved(&vec![0xff; samples]);
        self.sent += 1;
        // Counted from the last deadline. Late wake-ups would otherwise add up to a slow clock.
        self.send_at += PACKET_INTERVAL;
        if self.udp.peer_addr().is_ok() {
            return self.udp.send(&packet[4..]).map(drop);
        }
        self.stream.write_all(&packet)
    }

    fn write(&mut self, response: &Response) -> io::Result<()> {
        let mut bytes = Vec::new();
        response.write(&mut bytes);
        self.stream.write_all(&bytes)
    }
}
