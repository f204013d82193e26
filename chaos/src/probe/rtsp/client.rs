//! A blocking RTSP client connection.

use std::io::{Read, Write};
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use super::super::ProbeError;
use super::super::session::Keepalive;
use super::super::url::Url;
use super::sdp;
use crate::probe::stream::Stream;

/// Response timeout. The slowest response from a healthy server is one that waits for a publisher.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Limit on a response plus the interleaved packets before it, which may be a burst of a whole GOP.
const RESPONSE_MAX: usize = 64 << 20;
/// The default session timeout (RFC 2326 section 12.37).
const SESSION_TIMEOUT_S: u64 = 60;
/// Enough for a whole GOP of datagrams, including the kernel's overhead.
const UDP_RECV_BUFFER: usize = 4 << 20;

/// One connection to a server.
pub(super) struct Client {
    stream: Stream,
    peer: SocketAddr,
    url: String,
    authorization: String,
    cseq: u32,
    session: Option<String>,
    timeout_s: u64,
    buffer: Vec<u8>,
    early: Vec<u8>,
}

/// A response from the server.
pub(super) struct RtspResponse {
    headers: Vec<(String, String)>,
    pub(super) body: String,
}

impl RtspResponse {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Returns a port or channel pair from the Transport header.
    pub(super) fn transport(&self, name: &str) -> Option<(u16, u16)> {
        let fields = self.header("transport")?.split(';');
        let value = fields.filter_map(|field| field.split_once('=')).find(|(key, _)| key.trim() == name)?.1;
        let (first, second) = value.split_once('-').unwrap_or((value, ""));
        let first = first.parse().ok()?;
        Some((first, second.parse().unwrap_or(first + 1)))
    }
}

impl Client {
    pub(super) fn connect(url: &Url) -> Result<Self, ProbeError> {
        let (stream, peer) = Stream::connect(url, RESPONSE_TIMEOUT)?;
        let authorization = match &url.user {
            Some(user) => format!("Authorization: Basic {}\r\n", sdp::base64(user.as_bytes())),
            None => String::new(),
        };
        Ok(Self {
            stream,
            peer,
            url: Url { query: url.query_with_credentials(), ..url.clone() }.to_string(),
            authorization,
            cseq: 0,
            session: None,
            timeout_s: SESSION_TIMEOUT_S,
            buffer: Vec::new(),
            early: Vec::new(),
        })
    }

    pub(super) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    pub(super) const fn protocol_error(&self, what: &'static str) -> ProbeError {
        ProbeError::Protocol { peer: self.peer, what }
    }

    /// Sends a request and waits for its response. Each line of `headers` must end with CRLF. Any status other than
    /// 200 is an error.
    pub(super) fn request(
        &mut self,
        method: &'static str,
        url: &str,
        headers: &str,
        body: &str,
    ) -> Result<RtspResponse, ProbeError> {
        self.cseq += 1;
        let session = self.session.as_ref().map(|id| format!("Session: {id}\r\n")).unwrap_or_default();
        let length = if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
        let text = format!(
            "{method} {url} RTSP/1.0\r\nCSeq: {}\r\nUser-Agent: weft-chaos\r\n{}{session}{headers}{length}\r\n{body}",
            self.cseq, self.authorization
        );
        self.stream.write_all(text.as_bytes()).map_err(ProbeError::io("write request"))?;
        let (status, reason, response) = self.response()?;
        if status != 200 {
            // The query may hold a token.
            let url = url.split('?').next().unwrap_or_default();
            return Err(ProbeError::Refused { method, url: url.to_owned(), status, reason });
        }
        if let Some(session) = response.header("session") {
            let (id, rest) = session.split_once(';').unwrap_or((session, ""));
            self.session = Some(id.trim().to_owned());
            let timeout = rest.split(';').find_map(|field| field.trim().strip_prefix("timeout="));
            self.timeout_s = timeout.and_then(|text| text.parse().ok()).unwrap_or(SESSION_TIMEOUT_S);
        }
        Ok(response)
    }

    fn response(&mut self) -> Result<(u16, String, RtspResponse), ProbeError> {
        loop {
            while let [b'$', _, high, low, ..] = self.buffer[..] {
                let end = 4 + usize::from(u16::from_be_bytes([high, low]));
                if self.buffer.len() < end {
                    break;
                }
                self.early.extend(self.buffer.drain(..end));
            }
            if self.buffer.first().is_some_and(|&byte| byte != b'$') {
                let text = self.buffer.windows(4).position(|four| four == b"\r\n\r\n");
                if let Some(end) = text {
                    return self.parse(end + 4);
                }
            }
            self.fill()?;
        }
    }

    fn parse(&mut self, head: usize) -> Result<(u16, String, RtspResponse), ProbeError> {
        let text = String::from_utf8_lossy(&self.buffer[..head]).into_owned();
        let mut lines = text.split("\r\n");
        let mut first = lines.next().unwrap_or_default().splitn(3, ' ');
        let status = first.nth(1).and_then(|code| code.parse().ok());
        let status = status.ok_or_else(|| self.protocol_error("no RTSP status line"))?;
        let reason = first.next().unwrap_or_default().to_owned();
        let headers = lines.filter_map(|line| line.split_once(':'));
        let headers = headers.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect();
        let mut response = RtspResponse { headers, body: String::new() };
        let length = response.header("content-length").and_then(|text| text.parse().ok()).unwrap_or(0usize);
        while self.buffer.len() < head + length.min(RESPONSE_MAX) {
            self.fill()?;
        }
        response.body = String::from_utf8_lossy(&self.buffer[head..head + length]).into_owned();
        self.buffer.drain(..head + length);
        Ok((status, reason, response))
    }

    fn fill(&mut self) -> Result<(), ProbeError> {
        if self.buffer.len() + self.early.len() > RESPONSE_MAX {
            return Err(self.protocol_error("response is too large"));
        }
        let mut chunk = [0; 16 << 10];
        match self.stream.read(&mut chunk).map_err(ProbeError::io("read response"))? {
            0 => Err(self.protocol_error("connection closed before the response")),
            count => {
                self.buffer.extend_from_slice(&chunk[..count]);
                Ok(())
            }
        }
    }

    /// Binds two UDP sockets on the connection's local address: an even port for RTP and the next one for RTCP
    /// (RFC 3550 section 11).
    pub(super) fn udp_pair(&self) -> Result<(UdpSocket, UdpSocket), ProbeError> {
        let failed = ProbeError::io("bind a pair of UDP ports");
        let ip = match self.stream.socket().local_addr() {
            Ok(addr) => addr.ip(),
            Err(error) => return Err(failed(error)),
        };
        for _ in 0..100 {
            let Ok(first) = UdpSocket::bind((ip, 0)) else { continue };
            let port = first.local_addr().map_or(1, |addr| addr.port());
            if port % 2 != 0 {
                continue;
            }
            if let Ok(second) = UdpSocket::bind((ip, port + 1)) {
                // Best effort: the kernel caps the size at net.core.rmem_max.
                let _ = socket2::SockRef::from(&first).set_recv_buffer_size(UDP_RECV_BUFFER);
                return Ok((first, second));
            }
        }
        Err(failed(std::io::ErrorKind::AddrInUse.into()))
    }

    /// Splits the client into its connection, its keepalive request, and any bytes received but not yet processed.
    pub(super) fn into_parts(mut self) -> (Stream, Keepalive, Vec<u8>) {
        let session = self.session.as_deref().unwrap_or_default();
        let request =
            format!("GET_PARAMETER {} RTSP/1.0\r\n{}Session: {session}\r\n", self.url, self.authorization).into();
        let every_ns = self.timeout_s.clamp(2, 60) * 1_000_000_000 / 2;
        self.early.append(&mut self.buffer);
        (self.stream, Keepalive { request, number: self.cseq, every_ns }, self.early)
    }
}
