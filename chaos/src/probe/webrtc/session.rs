//! WebRTC session setup and upkeep: signalling, ICE, DTLS, SRTCP, consent checks and teardown.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use rtc::srtp::context::Context;

use super::super::ProbeError;
use super::super::clock::now_ns;
use super::super::url::Url;
use super::DatagramKind;
use super::dtls::{DtlsAssociation, DtlsIdentity, HandshakeProgress, SrtpContexts};
use super::http::{SessionResource, SignalingClient};
use super::ice::{IceAgent, IceEvent, credentials};
use super::offer::{self, Direction, SdpAnswer};
use crate::sys;

/// Timeout for the ICE and DTLS handshakes, and again for the first media packet. Handshakes finish quickly or not at
/// all, but a publisher may be slow.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between connectivity checks until one succeeds (RFC 8445 section 14.2 requires at least 5 ms).
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between consent checks (RFC 7675 section 5.1).
const CONSENT_NS: u64 = 5_000_000_000;
/// Consent expires after this long without a response (RFC 7675 section 5.1).
const CONSENT_LOST_NS: u64 = 30_000_000_000;
/// Enough for a whole GOP of datagrams, including the kernel's overhead.
const RECV_BUFFER: usize = 4 << 20;
const DATAGRAM_MAX: usize = 2_048;

/// An established session with its SRTP keys.
pub(super) struct Session {
    /// The UDP socket, connected to the server.
    pub(super) socket: UdpSocket,
    inbound: Context,
    outbound: Context,
    agent: IceAgent,
    dtls: DtlsAssociation,
    /// Deleted when the session is dropped.
    pub(super) resource: Option<SessionResource>,
    peer: SocketAddr,
    checked_ns: u64,
    consent_ns: u64,
    ended: bool,
}

/// The result of passing a datagram to the session.
#[derive(Debug)]
pub(super) enum SessionEvent {
    /// The datagram was handled internally or ignored.
    Done,
    /// An RTP packet, still encrypted.
    Media,
    /// A decrypted RTCP packet.
    Reports(BytesMut),
    /// The server has closed the session.
    End,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("peer", &self.peer).field("ended", &self.ended).finish_non_exhaustive()
    }
}

/// Opens a session at `url`. Also returns the server's answer and the time at which the offer was sent.
pub(super) fn open(url: &Url, direction: Direction) -> Result<(Session, SdpAnswer, u64), ProbeError> {
    let signaling = SignalingClient::connect(url)?;
    let (local_http, ours) = (signaling.local(), credentials());
    let socket = UdpSocket::bind((local_http.ip(), 0)).map_err(ProbeError::io("bind UDP"))?;
    let local = socket.local_addr().map_err(ProbeError::io("bind UDP"))?;
    // Best effort: the kernel caps the size at net.core.rmem_max.
    let _ = socket2::SockRef::from(&socket).set_recv_buffer_size(RECV_BUFFER);
    let identity = DtlsIdentity::get().map_err(|what| ProbeError::Session { peer: local_http, what })?;
    let offer = offer::write(direction, &ours, identity.fingerprint, local);
    let endpoint = if matches!(direction, Direction::Receive(_)) { "whep" } else { "whip" };
    let requested_ns = now_ns();
    let answer = signaling.post(url, endpoint, &offer)?;
    let wrong = |what| ProbeError::Session { peer: answer.peer, what };
    let answered = offer::read(&answer.sdp, answer.peer.ip()).map_err(wrong)?;
    let agent = IceAgent::new(ours, answered.description.transport.credentials.clone());
    let mut handshake = Handshake { socket, agent, end: Instant::now() + JOIN_TIMEOUT };
    let joined = handshake
        .connect_ice(&answered.candidates)
        .and_then(|peer| Ok((peer, handshake.connect_dtls(peer, &answered)?)));
    let (peer, (dtls, keys)) = match joined {
        Ok(joined) => joined,
        Err(what) => {
            answer.resource.iter().for_each(SessionResource::delete);
            return Err(wrong(what));
        }
    };
    let Handshake { socket, agent, .. } = handshake;
    let (SrtpContexts { inbound, outbound }, resource, now) = (keys, answer.resource, now_ns());
    let session = Session {
        socket,
        inbound,
        outbound,
        agent,
        dtls,
        resource,
        peer,
        checked_ns: now,
        consent_ns: now,
        ended: false,
    };
    Ok((session, answered, requested_ns))
}

/// The blocking ICE and DTLS phase of session setup.
struct Handshake {
    socket: UdpSocket,
    agent: IceAgent,
    end: Instant,
}

impl Handshake {
    /// Checks all candidates until one responds, and connects the socket to it.
    fn connect_ice(&mut self, candidates: &[SocketAddr]) -> Result<SocketAddr, String> {
        let mut buffer = [0; DATAGRAM_MAX];
        let mut refusal = None;
        while Instant::now() < self.end {
            for candidate in candidates {
                // A candidate may be unreachable from this interface; just try the next one.
                let _ = self.socket.send_to(&self.agent.check(), candidate);
            }
            let next = Instant::now() + CHECK_INTERVAL;
            while let Some((length, from)) = receive(&self.socket, &mut buffer, next)? {
                match self.agent.handle_input(&buffer[..length], from) {
                    IceEvent::CheckSucceeded => {
                        self.socket.connect(from).map_err(|error| format!("connect UDP: {error}"))?;
                        return Ok(from);
                    }
                    IceEvent::Check(answer) => drop(self.socket.send_to(&answer, from)),
                    IceEvent::CheckRejected(code) => refusal = Some(code),
                    IceEvent::Nothing => {}
                }
            }
        }
        Err(match refusal {
            Some(code) => format!("the server rejected the ICE checks with {code}"),
            None => format!("no ICE candidate responds: {candidates:?}"),
        })
    }

    /// Performs the DTLS handshake and derives the SRTP keys.
    fn connect_dtls(
        &mut self,
        peer: SocketAddr,
        answered: &SdpAnswer,
    ) -> Result<(DtlsAssociation, SrtpContexts), String> {
        let local = self.socket.local_addr().map_err(|error| error.to_string())?;
        let mut dtls = DtlsAssociation::new(local, peer, answered.is_client())?;
        let mut buffer = [0; DATAGRAM_MAX];
        while Instant::now() < self.end {
            dtls.tick()?;
            flush(&mut dtls, &self.socket);
            let Some((length, from)) = receive(&self.socket, &mut buffer, Instant::now() + CHECK_INTERVAL)? else {
                continue;
            };
            let datagram = &buffer[..length];
            let progress = match DatagramKind::of(datagram) {
                DatagramKind::Dtls => dtls.read(datagram)?,
                DatagramKind::Stun => {
                    if let IceEvent::Check(answer) = self.agent.handle_input(datagram, from) {
                        let _ = self.socket.send(&answer);
                    }
                    continue;
                }
                // Drop media that overtook the last handshake flight.
                _ => continue,
            };
            flush(&mut dtls, &self.socket);
            match progress {
                HandshakeProgress::Waiting => {}
                HandshakeProgress::Closed => return Err("the server closed the DTLS connection".into()),
                HandshakeProgress::Done => {
                    let keys = dtls.keys(answered.description.transport.fingerprint)?;
                    return Ok((dtls, keys));
                }
            }
        }
        Err("DTLS handshake timed out".into())
    }
}

fn flush(dtls: &mut DtlsAssociation, socket: &UdpSocket) {
    while let Some(datagram) = dtls.next_out() {
        let _ = socket.send(&datagram);
    }
}

/// Receives the next datagram, or returns `None` if none arrives before `until`.
fn receive(socket: &UdpSocket, buffer: &mut [u8], until: Instant) -> Result<Option<(usize, SocketAddr)>, String> {
    let left = until.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return Ok(None);
    }
    socket.set_read_timeout(Some(left)).map_err(|error| error.to_string())?;
    match socket.recv_from(buffer) {
        Ok(got) => Ok(Some(got)),
        Err(error) if is_transient(&error) => Ok(None),
        Err(error) => Err(format!("receive: {error}")),
    }
}

/// Whether an error is transient: no data is available, or ICMP reported an earlier datagram as undeliverable.
fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, Interrupted, TimedOut, WouldBlock};
    matches!(error.kind(), ConnectionRefused | Interrupted | TimedOut | WouldBlock)
}

impl Session {
    /// Waits for the first media packet, leaving it in the socket's queue.
    pub(super) fn wait_for_media(&mut self) -> Result<(), ProbeError> {
        let end = Instant::now() + JOIN_TIMEOUT;
        let mut buffer = [0; DATAGRAM_MAX];
        let failed = ProbeError::io("wait for media");
        if let Err(error) = self.socket.set_read_timeout(Some(CHECK_INTERVAL)) {
            return Err(failed(error));
        }
        while Instant::now() < end && !self.ended {
            match self.socket.peek(&mut buffer) {
                Ok(length) if DatagramKind::of(&buffer[..length]) == DatagramKind::Rtp => return Ok(()),
                Ok(_) => {
                    let length = self.socket.recv(&mut buffer).unwrap_or(0);
                    let _ = self.handle_input(&buffer[..length], now_ns());
                }
                Err(_) => {}
            }
        }
        let what =
            if self.ended { "the server has ended the session" } else { "session established, but no media received" };
        Err(ProbeError::Protocol { peer: self.peer, what })
    }

    /// Handles a received datagram.
    pub(super) fn handle_input(&mut self, datagram: &[u8], now_ns: u64) -> SessionEvent {
        match DatagramKind::of(datagram) {
            DatagramKind::Rtp => return SessionEvent::Media,
            DatagramKind::Rtcp => {
                return self.inbound.decrypt_rtcp(datagram).map_or(SessionEvent::Done, SessionEvent::Reports);
            }
            DatagramKind::Stun => match self.agent.handle_input(datagram, self.peer) {
                IceEvent::CheckSucceeded => self.consent_ns = now_ns,
                IceEvent::Check(answer) => drop(self.socket.send(&answer)),
                IceEvent::CheckRejected(_) | IceEvent::Nothing => {}
            },
            DatagramKind::Dtls => {
                let progress = self.dtls.read(datagram);
                flush(&mut self.dtls, &self.socket);
                if !matches!(progress, Ok(HandshakeProgress::Waiting | HandshakeProgress::Done)) {
                    self.ended = true;
                    return SessionEvent::End;
                }
            }
            DatagramKind::Other => {}
        }
        SessionEvent::Done
    }

    /// Decrypts an RTP packet, keeping its header. Returns `None` if authentication fails.
    pub(super) fn decrypt(&mut self, packet: &[u8]) -> Option<BytesMut> {
        self.inbound.decrypt_rtp(packet).ok()
    }

    /// Returns the server's address.
    pub(super) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Receives a datagram without blocking.
    pub(super) fn try_receive(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match sys::recv(&self.socket, buffer) {
            Ok(length) => Ok(Some(length)),
            Err(error) if is_transient(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Sends a datagram, ignoring transient errors. Consent checks detect a peer that is gone.
    pub(super) fn send(&self, datagram: &[u8]) -> io::Result<()> {
        match self.socket.send(datagram) {
            Err(error) if !is_transient(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Encrypts an outgoing RTP packet.
    pub(super) fn encrypt(&mut self, packet: &[u8]) -> io::Result<BytesMut> {
        self.outbound.encrypt_rtp(packet).map_err(io::Error::other)
    }

    /// Encrypts and sends an RTCP packet.
    pub(super) fn send_reports(&mut self, reports: &[u8]) -> io::Result<()> {
        let encrypted = self.outbound.encrypt_rtcp(reports).map_err(io::Error::other)?;
        self.send(&encrypted)
    }

    /// Sends consent checks; call it about once a second. Returns false once the session has ended or consent expired.
    pub(super) fn maintain(&mut self, now_ns: u64) -> bool {
        if now_ns >= self.checked_ns + CONSENT_NS {
            self.checked_ns = now_ns;
            let _ = self.socket.send(&self.agent.check());
        }
        self.ended |= now_ns > self.consent_ns + CONSENT_LOST_NS;
        !self.ended
    }
}

/// Closes the DTLS association and deletes the HTTP resource, as a browser does when its page is closed.
impl Drop for Session {
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        self.dtls.close();
        flush(&mut self.dtls, &self.socket);
        self.resource.iter().for_each(SessionResource::delete);
    }
}
