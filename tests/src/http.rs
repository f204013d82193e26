//! A minimal HTTP client for API tests.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;
use weft_chaos::probe::decode_chunks;

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// Head, in lower case.
    pub head: String,
    /// Body.
    pub body: String,
}

impl Answer {
    /// Parses the body as JSON. Panics if it is invalid.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }
}

/// Sends a GET request.
pub fn get(server: SocketAddr, path: &str) -> io::Result<Answer> {
    ask("GET", server, path)
}

/// Sends a POST request with an empty body.
pub fn post(server: SocketAddr, path: &str) -> io::Result<Answer> {
    ask("POST", server, path)
}

fn ask(method: &str, server: SocketAddr, path: &str) -> io::Result<Answer> {
    exchange(server, method, path, "Content-Length: 0\r\n", "", Duration::from_secs(5))?.into_text()
}

/// Sends a request with an optional JSON body, and waits up to `limit` for the response.
pub fn send(method: &str, server: SocketAddr, path: &str, body: &str, limit: Duration) -> io::Result<Answer> {
    send_with(method, server, path, "", body, limit)
}

/// Like [`send`], with extra header lines.
pub fn send_with(
    method: &str,
    server: SocketAddr,
    path: &str,
    headers: &str,
    body: &str,
    limit: Duration,
) -> io::Result<Answer> {
    let headers = format!("Content-Type: application/json\r\n{headers}Content-Length: {}\r\n", body.len());
    exchange(server, method, path, &headers, body, limit)?.into_text()
}

/// An HTTP response with a binary body.
#[derive(Clone, Debug)]
pub struct BinaryAnswer {
    /// The status code.
    pub status: u16,
    /// Head, in lower case but for values.
    pub head: String,
    /// Body.
    pub body: Vec<u8>,
}

impl BinaryAnswer {
    /// A header's value.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| {
            let (own, value) = line.split_once(':')?;
            own.eq_ignore_ascii_case(name).then_some(value.trim())
        })
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    fn into_text(self) -> io::Result<Answer> {
        let head = self.head.to_ascii_lowercase();
        let mut body = self.text();
        if head.contains("transfer-encoding: chunked") {
            let joined = decode_chunks(&self.body).ok_or_else(malformed)?;
            body = String::from_utf8(joined).map_err(|_| malformed())?;
        }
        Ok(Answer { status: self.status, head, body })
    }
}

/// Sends a request with extra header lines, and waits up to `seconds` for the response.
pub fn fetch(server: SocketAddr, method: &str, path: &str, headers: &str, seconds: u64) -> io::Result<BinaryAnswer> {
    exchange(server, method, path, headers, "", Duration::from_secs(seconds))
}

fn exchange(
    server: SocketAddr,
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
    limit: Duration,
) -> io::Result<BinaryAnswer> {
    let mut stream = TcpStream::connect_timeout(&server, limit)?;
    stream.set_read_timeout(Some(limit))?;
    let request = format!("{method} {path} HTTP/1.1\r\nHost: {server}\r\nConnection: close\r\n{headers}\r\n{body}");
    stream.write_all(request.as_bytes())?;
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes)?;
    let end = bytes.windows(4).position(|four| four == b"\r\n\r\n").ok_or_else(malformed)?;
    let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or_else(malformed)?;
    Ok(BinaryAnswer { status, head, body: bytes.split_off(end + 4) })
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "no HTTP answer")
}
