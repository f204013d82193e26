//! RTSP tunnelled in HTTP and in WebSocket (ONVIF streaming specification sections 5.1.1.4 and 5.1.1.5).
//!
//! The HTTP tunnel is QuickTime's. The client opens two connections with the same cookie: the response to a GET carries
//! the server's bytes, and the body of a POST carries the client's in Base64. A WebSocket carries both as a byte stream.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BytesMut};

use super::Headers;
use super::reader::{head_end, parse_fields};
use crate::limits::RTSP_HEAD_BYTES_MAX;
use crate::websocket::{InvalidFrame, InvalidHandshake, WebSocketOffer, accept_fields, accept_key};

const CONTENT_TYPE: &str = "application/x-rtsp-tunnelled";
const SUBPROTOCOL: &str = "rtsp.onvif.org";
const NO_CACHE: &str = "Cache-Control: no-store\r\nPragma: no-cache\r\n";

/// The response to an HTTP request that does not open a tunnel.
pub const BAD_REQUEST: &str =
    "HTTP/1.1 400 Bad Request\r\nSec-WebSocket-Version: 13\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";

/// A fatal error in a tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TunnelError {
    /// The head has too many bytes or fields.
    #[error("the HTTP head is too large")]
    HeadTooLarge,
    /// An ordinary HTTP request.
    #[error("an HTTP request that opens no RTSP tunnel")]
    NoTunnel,
    /// The body of a POST is not Base64.
    #[error("invalid Base64 in the HTTP tunnel")]
    Base64,
    /// The request for a WebSocket is invalid.
    #[error(transparent)]
    Handshake(#[from] InvalidHandshake),
    /// A frame violates RFC 6455.
    #[error(transparent)]
    Frame(#[from] InvalidFrame),
}

/// The head of an HTTP request or response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpHead {
    /// The request line or the status line.
    pub line: String,
    /// The header fields.
    pub headers: Headers,
}

/// An HTTP request that opens a tunnel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TunnelRequest {
    /// The server-to-client half of an HTTP tunnel, with its cookie.
    Get(String),
    /// The client-to-server half of an HTTP tunnel, with its cookie.
    Post(String),
    /// A WebSocket.
    WebSocket {
        /// `Sec-WebSocket-Key`.
        key: String,
        /// The subprotocol to confirm, if the client offers one.
        protocol: Option<&'static str>,
    },
}

/// Whether a connection's first bytes are an HTTP request; `None` if more are needed to tell.
pub fn is_http(start: &[u8]) -> Option<bool> {
    let methods = [&b"GET "[..], b"POST "];
    if methods.iter().any(|method| start.starts_with(method)) {
        return Some(true);
    }
    (!methods.iter().any(|method| method.starts_with(start))).then_some(false)
}

impl HttpHead {
    /// Removes a head from the start of `buffer`, once it is complete. `scanned` starts at zero and saves the progress.
    pub fn take(buffer: &mut BytesMut, scanned: &mut usize) -> Result<Option<Self>, TunnelError> {
        let bounded = &buffer[..buffer.len().min(RTSP_HEAD_BYTES_MAX)];
        let Some(end) = head_end(bounded, scanned) else {
            return if bounded.len() < RTSP_HEAD_BYTES_MAX { Ok(None) } else { Err(TunnelError::HeadTooLarge) };
        };
        let text = String::from_utf8_lossy(&bounded[..end]);
        let mut lines = text.split('\n').map(|line| line.trim_end_matches('\r'));
        let line = lines.next().unwrap_or_default().to_owned();
        let headers = parse_fields(lines).map_err(|_| TunnelError::HeadTooLarge)?;
        buffer.advance(end);
        Ok(Some(Self { line, headers }))
    }

    /// The status code, if this is an HTTP response.
    pub fn status(&self) -> Option<u16> {
        self.line.strip_prefix("HTTP/")?.split_ascii_whitespace().nth(1)?.parse().ok()
    }
}

impl TunnelRequest {
    /// Interprets a request. Its target is ignored, because the RTSP requests name the path.
    pub fn of(head: &HttpHead) -> Result<Self, TunnelError> {
        let (headers, is_get) = (&head.headers, head.line.starts_with("GET "));
        if is_get && let Some(WebSocketOffer { key, protocols }) = WebSocketOffer::parse(|name| headers.get_all(name))?
        {
            // Browser players for Axis cameras offer `binary`.
            let protocol = [SUBPROTOCOL, "binary"].into_iter().find(|name| protocols.contains(name));
            return Ok(Self::WebSocket { key: key.to_owned(), protocol });
        }
        let cookie = headers.get("x-sessioncookie").filter(|cookie| !cookie.is_empty());
        let cookie = cookie.ok_or(TunnelError::NoTunnel)?.to_owned();
        Ok(if is_get { Self::Get(cookie) } else { Self::Post(cookie) })
    }

    /// The server's response. A POST gets none.
    pub fn response(&self) -> String {
        match self {
            // The last field stops nginx from buffering the stream.
            Self::Get(_) => format!(
                "HTTP/1.0 200 OK\r\nConnection: close\r\n{NO_CACHE}Content-Type: {CONTENT_TYPE}\r\n\
                 X-Accel-Buffering: no\r\n\r\n"
            ),
            Self::Post(_) => String::new(),
            Self::WebSocket { key, protocol } => {
                format!("HTTP/1.1 101 Switching Protocols\r\n{}\r\n", header_lines(&accept_fields(key, *protocol)))
            }
        }
    }

    /// Creates a client's WebSocket request from a random nonce.
    pub fn websocket(nonce: [u8; 16]) -> Self {
        Self::WebSocket { key: STANDARD.encode(nonce), protocol: Some(SUBPROTOCOL) }
    }

    /// The HTTP method.
    pub const fn method(&self) -> &'static str {
        if matches!(self, Self::Post(_)) { "POST" } else { "GET" }
    }

    /// Writes the client's request, with additional `fields`. HTTP/1.0 keeps proxies from chunking the response.
    pub fn write(&self, target: &str, fields: &[(&str, String)]) -> String {
        let (minor, own) = match self {
            Self::Get(cookie) => (0, format!("x-sessioncookie: {cookie}\r\nAccept: {CONTENT_TYPE}\r\n{NO_CACHE}")),
            // The length is conventional, and servers ignore it.
            Self::Post(cookie) => (
                0,
                format!(
                    "x-sessioncookie: {cookie}\r\nContent-Type: {CONTENT_TYPE}\r\nContent-Length: 32767\r\n{NO_CACHE}"
                ),
            ),
            Self::WebSocket { key, protocol } => (
                1,
                format!(
                    "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
                     Sec-WebSocket-Key: {key}\r\nSec-WebSocket-Protocol: {}\r\n",
                    protocol.unwrap_or(SUBPROTOCOL),
                ),
            ),
        };
        let fields = header_lines(fields);
        format!("{} {target} HTTP/1.{minor}\r\n{fields}{own}\r\n", self.method())
    }

    /// Whether a server's response opens the tunnel.
    pub fn is_accepted_by(&self, response: &HttpHead) -> bool {
        match self {
            Self::WebSocket { key, .. } => {
                response.status() == Some(101) && response.headers.get("Sec-WebSocket-Accept") == Some(&accept_key(key))
            }
            Self::Get(_) | Self::Post(_) => response.status() == Some(200),
        }
    }
}

fn header_lines(fields: &[(&str, String)]) -> String {
    fields.iter().flat_map(|(name, value)| [name, ": ", value, "\r\n"]).collect()
}

/// Encodes a message for the body of a POST.
pub fn encode_post(message: &[u8]) -> String {
    STANDARD.encode(message)
}

/// Decodes the complete groups of a POST's body, and leaves the rest in `input`. Clients pad each message separately,
/// and some break lines.
pub fn decode_post(input: &mut BytesMut) -> Result<Vec<u8>, TunnelError> {
    let text: Vec<u8> = input.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let (groups, rest) = text.as_chunks::<4>();
    let mut decoded = Vec::with_capacity(groups.len() * 3);
    for run in groups.split_inclusive(|group| group[3] == b'=') {
        STANDARD.decode_vec(run.as_flattened(), &mut decoded).map_err(|_| TunnelError::Base64)?;
    }
    input.clear();
    input.extend_from_slice(rest);
    Ok(decoded)
}

#[cfg(test)]
mod tests;
