//! A minimal, unbuffered RTSP reader over TCP that records when each unit arrives.

mod background;
mod udp;

use std::collections::VecDeque;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use socket2::Socket;
use weft_proto::media::Kind;
use weft_proto::rtp::{PayloadFormat, ReceivedUnit, TrackReceiver};
use weft_proto::rtsp::machine::{ClientEvent, ClientMachine};
use weft_proto::rtsp::{Channels, LowerTransport, MessageReader, Method, Request, Response, RtspMessage, Transport};
use weft_proto::sdp;
use weft_proto::time::{ClockRate, Now};

pub use self::background::BackgroundPlayer;
pub use self::udp::UdpPlayer;
use crate::tcp;

/// A connection that speaks RTSP.
#[derive(Debug)]
pub struct Connection {
    socket: Socket,
    reader: MessageReader,
    machine: ClientMachine,
    frames: VecDeque<(u8, Bytes, Instant)>,
}

/// A reader of a path over TCP.
#[derive(Debug)]
pub struct Player {
    /// Its connection, for tests that read packets.
    pub connection: Connection,
    tracks: Vec<PlayerTrack>,
    ready: VecDeque<Arrival>,
    /// When the first request was sent.
    pub asked: Instant,
}

#[derive(Debug)]
struct PlayerTrack {
    kind: Kind,
    receiver: TrackReceiver,
}

/// A unit as it arrived.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// The kind of its track.
    pub kind: Kind,
    /// The timestamp, converted to microseconds.
    pub micros: i64,
    /// Decoding may start here.
    pub random_access: bool,
    /// The payload without parameter sets, which are repeated at each random access point.
    pub bytes: Bytes,
    /// When its last packet arrived.
    pub at: Instant,
}

impl Arrival {
    /// Converts a unit from a track of this kind and clock rate.
    fn of(unit: &ReceivedUnit, kind: Kind, rate: ClockRate, at: Instant) -> Self {
        let bytes = unit.payload.frames().last().map(|frame| frame.slices().concat().into());
        let (micros, random_access) = (rate.to_micros(unit.ticks), unit.random_access);
        Self { kind, micros, random_access, bytes: bytes.unwrap_or_default(), at }
    }
}

/// The response timeout.
const RESPONSE_LIMIT: Duration = Duration::from_secs(10);

impl Connection {
    /// Connects. `receive_bytes` limits the kernel's buffer, so a stalled reader causes backpressure quickly.
    pub fn open(server: SocketAddr, uri: &str, receive_bytes: Option<usize>) -> io::Result<Self> {
        let socket = tcp::connect(server, None, receive_bytes)?;
        socket.set_write_timeout(Some(Duration::from_secs(10)))?;
        Ok(Self {
            socket,
            reader: MessageReader::new(),
            machine: ClientMachine::new(uri, "0123"),
            frames: VecDeque::new(),
        })
    }

    /// Sends what `build` makes and waits for its response.
    pub fn ask(&mut self, build: impl FnOnce(&mut ClientMachine) -> Request) -> io::Result<Response> {
        let request = build(&mut self.machine);
        self.send(&request)?;
        let limit = Instant::now() + RESPONSE_LIMIT;
        loop {
            match self.next(limit)? {
                Some(RtspMessage::Response(response)) => match self.machine.response(response) {
                    ClientEvent::Done(_, response) => return Ok(response),
                    ClientEvent::Retry(request) => self.send(&request)?,
                    ClientEvent::Stray => {}
                },
                Some(RtspMessage::Interleaved { channel, data }) => {
                    self.frames.push_back((channel, data, Instant::now()));
                }
                Some(RtspMessage::Request(_)) => {}
                None => return Err(io::Error::new(io::ErrorKind::TimedOut, "no response")),
            }
        }
    }

    /// Like [`Self::ask`], and panics unless the request succeeds.
    fn require(&mut self, what: &str, build: impl FnOnce(&mut ClientMachine) -> Request) -> Response {
        let response = self.ask(build).unwrap_or_else(|error| panic!("no response to {what}: {error}"));
        assert!(response.status.is_success(), "{what}: {:?}", response.status);
        response
    }

    /// The session's id.
    pub fn session(&self) -> Option<&str> {
        self.machine.session_id()
    }

    /// The next interleaved frame; `None` when there is none in time.
    pub fn frame(&mut self, limit: Instant) -> io::Result<Option<(u8, Bytes, Instant)>> {
        loop {
            if let Some(frame) = self.frames.pop_front() {
                return Ok(Some(frame));
            }
            match self.next(limit)? {
                Some(RtspMessage::Interleaved { channel, data }) => {
                    self.frames.push_back((channel, data, Instant::now()));
                }
                Some(_) => {}
                None => return Ok(None),
            }
        }
    }

    /// The server's next request, or `None` on timeout.
    pub fn asked(&mut self, limit: Instant) -> io::Result<Option<Request>> {
        loop {
            match self.next(limit)? {
                Some(RtspMessage::Request(request)) => return Ok(Some(request)),
                Some(_) => {}
                None => return Ok(None),
            }
        }
    }

    /// Panics unless the server tears this session down, and then closes the connection.
    pub fn assert_torn_down(&mut self) {
        let limit = Instant::now() + RESPONSE_LIMIT;
        let request = self.asked(limit).expect("a request before the connection closes").expect("a request in time");
        assert_eq!((&request.method, request.headers.get("Session")), (&Method::Teardown, self.session()));
        assert!(self.asked(limit).is_err(), "the connection stays open");
    }

    /// Sends raw bytes. Fails if the write blocks for several seconds.
    pub fn send_bytes(&self, bytes: &[u8]) -> io::Result<()> {
        (&self.socket).write_all(bytes)
    }

    fn send(&mut self, request: &Request) -> io::Result<()> {
        let mut bytes = Vec::new();
        request.write(&mut bytes);
        (&self.socket).write_all(&bytes)
    }

    fn next(&mut self, limit: Instant) -> io::Result<Option<RtspMessage>> {
        loop {
            let taken = self.reader.next().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            if taken.is_some() {
                return Ok(taken);
            }
            if !tcp::read_before(&self.socket, self.reader.buffer(), limit)? {
                return Ok(None);
            }
        }
    }
}

impl Player {
    /// Connects, sets up all tracks and starts playing.
    pub fn start(server: SocketAddr, uri: &str) -> Self {
        Self::start_with(server, uri, None)
    }

    /// Like [`Self::start`], with a limited receive buffer.
    pub fn start_with(server: SocketAddr, uri: &str, receive_bytes: Option<usize>) -> Self {
        let mut connection = Connection::open(server, uri, receive_bytes).expect("connect to RTSP");
        let asked = Instant::now();
        let described = connection.require(&format!("DESCRIBE {uri}"), ClientMachine::describe);
        let session = sdp::parse(&described.body).expect("a description");
        let mut tracks = Vec::new();
        for (index, media) in session.media.iter().enumerate() {
            let rtp = u8::try_from(index * 2).expect("few tracks");
            let channels = Channels { rtp, rtcp: rtp + 1 };
            let offer = Transport { lower: LowerTransport::Tcp, interleaved: Some(channels), ..Transport::default() };
            let control = media.control.clone().unwrap_or_default();
            connection.require(&format!("SETUP {control}"), |machine| machine.setup(&control, &offer));
            let lengths = media.au_headers;
            let format = PayloadFormat {
                size_length: lengths.size,
                index_length: lengths.index,
                index_delta_length: lengths.index_delta,
            };
            let receiver = TrackReceiver::new(&media.track, media.payload_type, &format, Duration::ZERO);
            tracks.push(PlayerTrack { kind: media.track.kind(), receiver });
        }
        connection.require("PLAY", ClientMachine::play);
        Self { connection, tracks, ready: VecDeque::new(), asked }
    }

    /// The next unit of any track; `None` when there is none in time, an error when the connection ended.
    pub fn next(&mut self, limit: Instant) -> io::Result<Option<Arrival>> {
        loop {
            if let Some(arrival) = self.ready.pop_front() {
                return Ok(Some(arrival));
            }
            let Some((channel, data, at)) = self.connection.frame(limit)? else { return Ok(None) };
            let Some(track) = self.tracks.get_mut(usize::from(channel / 2)) else { continue };
            let now = Now::from_micros(at.duration_since(self.asked).as_micros() as u64);
            if channel % 2 == 1 {
                track.receiver.rtcp(&data, now);
                continue;
            }
            let (kind, rate) = (track.kind, track.receiver.rate());
            let ready = &mut self.ready;
            let mut take = |unit: ReceivedUnit| ready.push_back(Arrival::of(&unit, kind, rate, at));
            track.receiver.rtp(data, now, &mut take);
        }
    }

    /// The next unit of video within `seconds`. Panics when there is none.
    pub fn video(&mut self, seconds: u64) -> Arrival {
        let limit = Instant::now() + Duration::from_secs(seconds);
        loop {
            let next = self.next(limit + crate::wait::GRACE);
            let next = next.unwrap_or_else(|error| panic!("the reader was cut off: {error}"));
            let arrival = next.expect("no video arrives");
            if arrival.kind == Kind::Video {
                crate::assert_timing!(arrival.at <= limit, "no video within {seconds} s");
                return arrival;
            }
        }
    }

    /// Sends a keep-alive and returns the response's status.
    pub fn keep_alive(&mut self) -> u16 {
        let response = self.connection.ask(ClientMachine::keep_alive).expect("a response to GET_PARAMETER");
        response.status.code()
    }
}

/// Formats a raw request, for cases that the state machine would not send.
pub fn request(method: &Method, uri: &str, cseq: u32, more: &str) -> String {
    format!("{} {uri} RTSP/1.0\r\nCSeq: {cseq}\r\n{more}\r\n", method.name())
}

/// The fields of an RTP header (RFC 3550 section 5.1) that the synthetic sources set.
#[derive(Clone, Copy, Debug, Default)]
pub struct RtpHeader {
    /// The marker bit.
    pub marker: bool,
    /// The payload type.
    pub payload_type: u8,
    /// The sequence number.
    pub sequence: u16,
    /// The timestamp.
    pub timestamp: u32,
    /// The source.
    pub ssrc: u32,
}

impl RtpHeader {
    /// Builds a packet, after the four bytes that interleave it on channel 0.
    pub fn interleaved(self, payload: &[u8]) -> Vec<u8> {
        let length = u16::try_from(12 + payload.len()).expect("a small packet");
        let mut packet = vec![b'$', 0];
        packet.extend(length.to_be_bytes());
        packet.extend([0x80, u8::from(self.marker) << 7 | self.payload_type]);
        packet.extend(self.sequence.to_be_bytes());
        packet.extend(self.timestamp.to_be_bytes());
        packet.extend(self.ssrc.to_be_bytes());
        packet.extend(payload);
        packet
    }
}
