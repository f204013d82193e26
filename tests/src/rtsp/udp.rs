//! A reader over UDP.

use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use bytes::Bytes;
use weft_proto::media::Kind;
use weft_proto::rtp::{PayloadFormat, ReceivedUnit, TrackReceiver};
use weft_proto::rtsp::machine::ClientMachine;
use weft_proto::rtsp::{LowerTransport, Ports, Transport};
use weft_proto::sdp;
use weft_proto::time::Now;

use super::{Arrival, Connection};
use crate::ports;

/// An empty receiver report (RFC 3550 section 6.4.2), used as a keep-alive.
const EMPTY_REPORT: [u8; 8] = [0x80, 201, 0, 1, 0, 0, 0, 0];

/// The intervals for polling the connection and sending keep-alives.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Bytes of the largest datagram.
const DATAGRAM_BYTES: usize = 1 << 16;

/// A reader of the first track of a path.
#[derive(Debug)]
pub struct UdpPlayer {
    connection: Connection,
    kind: Kind,
    receiver: TrackReceiver,
    media: UdpSocket,
    reports: UdpSocket,
    ready: VecDeque<Arrival>,
    received_bytes: u64,
    begun: Instant,
    last_poll: Instant,
    last_keep_alive: Instant,
}

impl UdpPlayer {
    /// Connects and plays the first track. Panics if the server refuses.
    pub fn start(server: SocketAddr, uri: &str) -> Self {
        let mut connection = Connection::open(server, uri, None).expect("connect to RTSP");
        let begun = Instant::now();
        let described = connection.require(&format!("DESCRIBE {uri}"), ClientMachine::describe);
        let session = sdp::parse(&described.body).expect("a description");
        let track = session.media.first().expect("a track");
        let (media, reports) = sockets();
        // The first group comes at once.
        socket2::SockRef::from(&media).set_recv_buffer_size(4 << 20).expect("set a buffer");
        let rtp = media.local_addr().expect("a bound socket has an address").port();
        let client_port = Some(Ports { rtp, rtcp: rtp + 1 });
        let offer = Transport { lower: LowerTransport::Udp, client_port, ..Transport::default() };
        let control = track.control.clone().unwrap_or_default();
        let answer = connection.require(&format!("SETUP {control}"), |machine| machine.setup(&control, &offer));
        let transport = answer.headers.get("Transport").and_then(Transport::parse).expect("a transport");
        let ports = transport.server_port.expect("ports of the server");
        media.connect((server.ip(), ports.rtp)).expect("connect UDP");
        reports.connect((server.ip(), ports.rtcp)).expect("connect UDP");
        let receiver = TrackReceiver::new(&track.track, track.payload_type, &PayloadFormat::default(), Duration::ZERO);
        connection.require("PLAY", ClientMachine::play);
        let kind = track.track.kind();
        Self {
            connection,
            kind,
            receiver,
            media,
            reports,
            ready: VecDeque::new(),
            received_bytes: 0,
            begun,
            last_poll: begun,
            last_keep_alive: begun,
        }
    }

    /// The next unit; `None` when there is none in time, an error when the connection ended.
    pub fn next(&mut self, limit: Instant) -> io::Result<Option<Arrival>> {
        let mut datagram = vec![0; DATAGRAM_BYTES];
        loop {
            if let Some(arrival) = self.ready.pop_front() {
                return Ok(Some(arrival));
            }
            self.maintain()?;
            let left = limit.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            self.media.set_read_timeout(Some(left.min(POLL_INTERVAL)))?;
            match self.media.recv(&mut datagram) {
                Ok(length) => self.take(&datagram[..length]),
                // A dead server causes `ConnectionRefused`, but only the RTSP connection ends a reader.
                Err(error) if is_transient(&error) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Hangs up, and returns the bytes of all RTP packets, with those that were still on their way.
    pub fn leave_counted(self) -> u64 {
        drop(self.connection);
        self.media.set_read_timeout(Some(POLL_INTERVAL)).expect("set a timeout");
        let mut datagram = vec![0; DATAGRAM_BYTES];
        self.received_bytes + std::iter::from_fn(|| self.media.recv(&mut datagram).ok()).sum::<usize>() as u64
    }

    fn take(&mut self, packet: &[u8]) {
        self.received_bytes += packet.len() as u64;
        let at = Instant::now();
        let now = Now::from_micros(at.duration_since(self.begun).as_micros() as u64);
        let (kind, rate, ready) = (self.kind, self.receiver.rate(), &mut self.ready);
        let mut take = |unit: ReceivedUnit| ready.push_back(Arrival::of(&unit, kind, rate, at));
        self.receiver.rtp(Bytes::copy_from_slice(packet), now, &mut take);
    }

    /// Checks the connection and sends a keep-alive when due.
    fn maintain(&mut self) -> io::Result<()> {
        if self.last_poll.elapsed() >= POLL_INTERVAL {
            self.last_poll = Instant::now();
            while self.connection.asked(Instant::now() + Duration::from_millis(1))?.is_some() {}
        }
        if self.last_keep_alive.elapsed() >= KEEP_ALIVE_INTERVAL {
            self.last_keep_alive = Instant::now();
            let _ = self.reports.send(&EMPTY_REPORT);
        }
        Ok(())
    }
}

fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, TimedOut, WouldBlock};
    matches!(error.kind(), WouldBlock | TimedOut | ConnectionRefused)
}

fn sockets() -> (UdpSocket, UdpSocket) {
    for _ in 0..1000 {
        let port = ports::udp_pair();
        let pair = [port, port + 1].map(|port| UdpSocket::bind(("127.0.0.1", port)));
        if let [Ok(media), Ok(reports)] = pair {
            return (media, reports);
        }
    }
    panic!("no two neighbouring UDP ports stay free");
}
