//! The camera's end of one RTSP connection, with interleaved media only.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use super::sdp;
use crate::probe::h264::Unit;
use crate::probe::protocol::{Sink, StreamParams};
use crate::probe::rtp::{Packer, PacketBuf};

const TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_BYTES_MAX: u64 = 16 << 10;

/// Somebody who pulls.
pub(crate) struct CameraSession {
    socket: BufReader<TcpStream>,
    description: String,
    /// Video and audio, once they are set up.
    tracks: [Option<(Packer, PacketBuf)>; 2],
    /// What was described.
    pub(crate) path: String,
    is_playing: bool,
}

impl CameraSession {
    /// Answers requests until the client plays.
    pub(crate) fn accept(socket: TcpStream, offer: StreamParams<'_>) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let (socket, description) = (BufReader::new(socket), sdp::describe(offer));
        let mut this = Self { socket, description, tracks: [None, None], path: String::new(), is_playing: false };
        while !this.is_playing {
            this.take_message()?;
        }
        Ok(this)
    }

    /// Answers a request, or skips an interleaved report.
    fn take_message(&mut self) -> io::Result<()> {
        if self.socket.fill_buf()?.first() == Some(&b'$') {
            let mut head = [0; 4];
            self.socket.read_exact(&mut head)?;
            return self.socket.read_exact(&mut vec![0; u16::from_be_bytes([head[2], head[3]]).into()]);
        }
        let (mut request, mut limited) = (String::new(), (&mut self.socket).take(REQUEST_BYTES_MAX));
        while limited.read_line(&mut request)? > "\r\n".len() {}
        let answer = self.answer(&request).ok_or(io::ErrorKind::ConnectionAborted)?;
        self.socket.get_mut().write_all(answer.as_bytes())
    }

    fn answer(&mut self, request: &str) -> Option<String> {
        let after = |key| request.split_once(key)?.1.split(['\r', '-']).next();
        let mut words = request.split(' ');
        let (method, url) = (words.next()?, words.next()?);
        self.is_playing |= method == "PLAY";
        let rest = match method {
            "DESCRIBE" => {
                self.path = url.splitn(4, '/').nth(3)?.to_owned();
                let (sdp, length) = (&self.description, self.description.len());
                format!(
                    "Content-Base: {url}/\r\nContent-Type: application/sdp\r\nContent-Length: {length}\r\n\r\n{sdp}"
                )
            }
            "SETUP" => {
                let (track, channel) = (u8::from(url.ends_with("=1")), after("interleaved=")?.parse::<u8>().ok()?);
                let packer = Packer::new(96 + track, 1 + u32::from(track), 1);
                self.tracks[usize::from(track)] = Some((packer, PacketBuf::new(Some(channel))));
                format!(
                    "Session: 1\r\nTransport: RTP/AVP/TCP;unicast;interleaved={channel}-{}\r\n\r\n",
                    channel.checked_add(1)?
                )
            }
            "TEARDOWN" => return None,
            _ => "Session: 1\r\n\r\n".into(),
        };
        Some(format!("RTSP/1.0 200 OK\r\nCSeq: {}\r\n{rest}", after("CSeq: ")?))
    }

    fn send(&mut self, track: usize, pack: impl FnOnce(&mut Packer, &mut PacketBuf)) -> io::Result<()> {
        let Some((packer, packets)) = &mut self.tracks[track] else { return Ok(()) };
        packets.clear();
        pack(packer, packets);
        self.socket.get_mut().write_all(packets.as_bytes())
    }
}

impl Sink for CameraSession {
    fn video(&mut self, unit: &Unit<'_>, pts: u64) -> io::Result<()> {
        // With each frame, so that the end of a pull is timed well.
        self.maintain(0)?;
        self.send(0, |packer, packets| packer.video(unit.nals(), pts as u32, packets))
    }

    fn audio(&mut self, frame: &[u8], pts: u64) -> io::Result<()> {
        self.send(1, |packer, packets| packer.audio(frame, pts as u32, packets))
    }

    fn maintain(&mut self, _: u64) -> io::Result<()> {
        self.socket.get_ref().set_nonblocking(true)?;
        let is_quiet = self.socket.fill_buf().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        self.socket.get_ref().set_nonblocking(false)?;
        if is_quiet { Ok(()) } else { self.take_message() }
    }
}
