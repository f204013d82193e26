//! The server side of an RTSP connection, emulating a camera. Only interleaved transport is supported.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use weft_proto::rtsp::{MessageReader, Method, Request, Response, RtspMessage, StatusCode, Transport};

use super::sdp;
use crate::probe::h264::Unit;
use crate::probe::rtp::{Packer, PacketBuf};
use crate::probe::sink::{Sink, StreamParams};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A session with a client that pulls from the camera.
pub(crate) struct CameraSession {
    socket: TcpStream,
    reader: MessageReader,
    description: String,
    /// Video and audio, once they are set up.
    tracks: [Option<(Packer, PacketBuf)>; 2],
    /// The path from the client's DESCRIBE request.
    pub(crate) path: String,
    is_playing: bool,
}

impl CameraSession {
    /// Handles requests until the client sends PLAY.
    pub(crate) fn accept(socket: TcpStream, offer: StreamParams<'_>) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let (reader, description) = (MessageReader::new(), sdp::describe(offer));
        let mut this =
            Self { socket, reader, description, tracks: [None, None], path: String::new(), is_playing: false };
        while !this.is_playing {
            this.receive()?;
        }
        Ok(this)
    }

    /// Reads from the socket once and responds to all complete requests.
    fn receive(&mut self) -> io::Result<()> {
        let mut chunk = [0; 4096];
        match self.socket.read(&mut chunk)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => self.reader.buffer().extend_from_slice(&chunk[..count]),
        }
        let mut answers = Vec::new();
        while let Some(message) = self.reader.next().map_err(io::Error::other)? {
            if let RtspMessage::Request(request) = message {
                self.answer(&request).ok_or(io::ErrorKind::ConnectionAborted)?.write(&mut answers);
            }
        }
        self.socket.write_all(&answers)
    }

    fn answer(&mut self, Request { method, uri, headers, .. }: &Request) -> Option<Response> {
        let response = Response::new(StatusCode::OK).with("CSeq", headers.get("CSeq")?);
        self.is_playing |= *method == Method::Play;
        Some(match method {
            Method::Describe => {
                self.path = uri.splitn(4, '/').nth(3)?.to_owned();
                response.with("Content-Base", format!("{uri}/")).with_body("application/sdp", self.description.clone())
            }
            Method::Setup => {
                let (track, transport) = (u8::from(uri.ends_with("=1")), headers.get("Transport")?);
                let packets = PacketBuf::new(Some(Transport::parse(transport)?.interleaved?.rtp));
                self.tracks[usize::from(track)] = Some((Packer::new(96 + track, 1 + u32::from(track), 1), packets));
                response.with("Session", "1").with("Transport", transport)
            }
            Method::Teardown => return None,
            _ => response.with("Session", "1"),
        })
    }

    fn send(&mut self, track: usize, pack: impl FnOnce(&mut Packer, &mut PacketBuf)) -> io::Result<()> {
        let Some((packer, packets)) = &mut self.tracks[track] else { return Ok(()) };
        packets.clear();
        pack(packer, packets);
        self.socket.write_all(packets.as_bytes())
    }
}

impl Sink for CameraSession {
    fn video(&mut self, unit: &Unit<'_>, pts: u64) -> io::Result<()> {
        // Check the socket on every frame, so that the end of a pull is timed accurately.
        self.maintain(0)?;
        self.send(0, |packer, packets| packer.video(unit.nals(), pts as u32, packets))
    }

    fn audio(&mut self, frame: &[u8], pts: u64) -> io::Result<()> {
        self.send(1, |packer, packets| packer.audio(frame, pts as u32, packets))
    }

    fn maintain(&mut self, _: u64) -> io::Result<()> {
        self.socket.set_nonblocking(true)?;
        let is_quiet = self.socket.peek(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        self.socket.set_nonblocking(false)?;
        if is_quiet { Ok(()) } else { self.receive() }
    }
}
