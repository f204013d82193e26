//! Parses messages and interleaved frames from a byte stream (RFC 2326 sections 4, 10.12).
//!
//! The parser tolerates what encoders and cameras send: bare line feeds, folded fields, irregular whitespace and blank
//! lines between messages. Interleaved frames are slices of the buffer and are never copied.
//!
//! A client can also skip junk ([`MessageReader::skipping_junk`]): Tapo cameras and Hikvision doorbells insert stray
//! bytes between packets, and overloaded cameras truncate packets.

mod resync;

use bytes::{Buf, Bytes, BytesMut};

use super::message::{Headers, Method, Request, Response, Version};
use super::status::StatusCode;
use crate::limits::{RTSP_BODY_BYTES_MAX, RTSP_HEAD_BYTES_MAX, RTSP_HEADERS_MAX};
use resync::ResyncState;

/// Splits a byte stream into [`RtspMessage`]s.
#[derive(Debug, Default)]
pub struct MessageReader {
    buffer: BytesMut,
    /// The number of bytes already searched for the end of the head, to avoid rescanning them.
    scanned: usize,
    /// A message whose body is still incomplete, and the body length.
    open: Option<(RtspMessage, usize)>,
    junk: ResyncState,
}

/// A message or interleaved frame received on an RTSP connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RtspMessage {
    /// A request from the peer.
    Request(Request),
    /// A response from the peer.
    Response(Response),
    /// An interleaved RTP or RTCP packet.
    Interleaved {
        /// The channel number.
        channel: u8,
        /// One packet.
        data: Bytes,
    },
}

/// A fatal parse error. Respond with [`ReadError::status`], then close the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The input is not valid RTSP.
    #[error("malformed RTSP message")]
    Syntax,
    /// The first line exceeds the size limit of the head.
    #[error("request line exceeds {RTSP_HEAD_BYTES_MAX} bytes")]
    UriTooLarge,
    /// The head exceeds its size limit.
    #[error("message head exceeds {RTSP_HEAD_BYTES_MAX} bytes")]
    HeadTooLarge,
    /// Too many header fields.
    #[error("more than {RTSP_HEADERS_MAX} header fields")]
    TooManyHeaders,
    /// `Content-Length` exceeds the body size limit.
    #[error("body exceeds {RTSP_BODY_BYTES_MAX} bytes")]
    BodyTooLarge,
}

impl ReadError {
    /// The status to respond with before closing.
    pub const fn status(self) -> StatusCode {
        match self {
            Self::Syntax | Self::HeadTooLarge | Self::TooManyHeaders => StatusCode::BAD_REQUEST,
            Self::UriTooLarge => StatusCode::REQUEST_URI_TOO_LARGE,
            Self::BodyTooLarge => StatusCode::REQUEST_ENTITY_TOO_LARGE,
        }
    }
}

impl MessageReader {
    /// Creates a reader for a new connection.
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes a client skip bytes that start neither a message nor a frame, once the server has sent valid RTSP.
    #[must_use]
    pub fn skipping_junk(mut self) -> Self {
        self.junk = ResyncState::AwaitingFirstMessage;
        self
    }

    /// Returns the receive buffer. The caller must only reserve capacity and append data from the socket. After
    /// [`MessageReader::next`] returns `None`, it holds at most one incomplete item: up to 64 KiB of a frame or body,
    /// or 16 KiB of a head.
    pub const fn buffer(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Returns the next complete item, or `None` if more bytes are needed. Errors are fatal to the connection.
    #[expect(clippy::should_implement_trait, reason = "fallible, and None means that more input is needed")]
    pub fn next(&mut self) -> Result<Option<RtspMessage>, ReadError> {
        if self.open.is_none() {
            self.skip_blank();
            if !self.junk.skip(&mut self.buffer)? {
                return Ok(None);
            }
            match self.buffer.first() {
                None => return Ok(None),
                Some(b'$') => {
                    let frame = self.frame();
                    self.junk.end(frame.is_some());
                    return Ok(frame);
                }
                // The first byte is enough to distinguish a TLS hello or garbage from a method.
                Some(byte) if !byte.is_ascii_alphabetic() => return Err(ReadError::Syntax),
                Some(_) => {
                    self.open = self.head()?;
                    self.junk.end(self.open.is_some());
                }
            }
        }
        Ok(self.body())
    }

    fn skip_blank(&mut self) {
        if matches!(self.buffer.first(), Some(b'\r' | b'\n')) {
            let blank = self.buffer.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
            self.buffer.advance(blank);
        }
    }

    fn frame(&mut self) -> Option<RtspMessage> {
        let &[_, channel, high, low] = self.buffer.first_chunk()?;
        let end = FRAME_HEADER_BYTES + usize::from(u16::from_be_bytes([high, low]));
        if self.buffer.len() < end {
            return None;
        }
        let mut data = self.buffer.split_to(end).freeze();
        data.advance(FRAME_HEADER_BYTES);
        Some(RtspMessage::Interleaved { channel, data })
    }

    fn head(&mut self) -> Result<Option<(RtspMessage, usize)>, ReadError> {
        let bounded = &self.buffer[..self.buffer.len().min(RTSP_HEAD_BYTES_MAX)];
        let Some(end) = head_end(bounded, &mut self.scanned) else {
            return match (bounded.len() < RTSP_HEAD_BYTES_MAX, bounded.contains(&b'\n')) {
                (true, _) => Ok(None),
                (false, true) => Err(ReadError::HeadTooLarge),
                (false, false) => Err(ReadError::UriTooLarge),
            };
        };
        let parsed = parse_head(&String::from_utf8_lossy(&bounded[..end]))?;
        self.scanned = 0;
        self.buffer.advance(end);
        Ok(Some(parsed))
    }

    fn body(&mut self) -> Option<RtspMessage> {
        let (mut message, length) = self.open.take()?;
        if self.buffer.len() < length {
            self.open = Some((message, length));
            return None;
        }
        if length > 0 {
            // Copy the body so that a long-lived description does not pin the receive buffer.
            let bytes = Bytes::copy_from_slice(&self.buffer[..length]);
            self.buffer.advance(length);
            match &mut message {
                RtspMessage::Request(request) => request.body = bytes,
                RtspMessage::Response(response) => response.body = bytes,
                RtspMessage::Interleaved { .. } => {}
            }
        }
        Some(message)
    }
}

/// Builds the four-byte interleaved header (RFC 2326 section 10.12). Returns `None` if the packet is too long.
pub fn write_interleaved_header(channel: u8, bytes: usize) -> Option<[u8; FRAME_HEADER_BYTES]> {
    let [high, low] = u16::try_from(bytes).ok()?.to_be_bytes();
    Some([b'$', channel, high, low])
}

/// Returns the index after the blank line that ends a head. Advances `scanned` to where the search must resume.
pub(super) fn head_end(bytes: &[u8], scanned: &mut usize) -> Option<usize> {
    while let Some(found) = bytes[*scanned..].iter().position(|byte| *byte == b'\n') {
        let line_end = *scanned + found;
        *scanned = line_end;
        match &bytes[line_end + 1..] {
            [b'\n', ..] => return Some(line_end + 2),
            [b'\r', b'\n', ..] => return Some(line_end + 3),
            [] | [b'\r'] => return None,
            _ => *scanned += 1,
        }
    }
    *scanned = bytes.len();
    None
}

fn parse_head(head: &str) -> Result<(RtspMessage, usize), ReadError> {
    let mut lines = head.split('\n').map(|line| line.trim_end_matches('\r'));
    let first = lines.next().unwrap_or_default().trim();
    let mut message = parse_first_line(first).ok_or(ReadError::Syntax)?;
    let headers = parse_fields(lines)?;
    let length = body_length(&headers)?;
    match &mut message {
        RtspMessage::Request(request) => request.headers = headers,
        RtspMessage::Response(response) => response.headers = headers,
        RtspMessage::Interleaved { .. } => {}
    }
    Ok((message, length))
}

fn parse_first_line(line: &str) -> Option<RtspMessage> {
    let (first, rest) = line.split_once(|c: char| c.is_ascii_whitespace())?;
    if parse_version(first).is_some() {
        let (code, reason) = rest.trim_start().split_once(' ').unwrap_or((rest.trim(), ""));
        let mut response = Response::new(StatusCode::new(code.parse().ok()?)?);
        response.reason = reason.trim().to_owned().into();
        return Some(RtspMessage::Response(response));
    }
    // Cameras and users put spaces in URIs, so the URI is everything between the method and the version.
    let (uri, version) = rest.trim().rsplit_once(|c: char| c.is_ascii_whitespace())?;
    let mut request = Request::new(Method::from_name(first), uri.trim());
    request.version = parse_version(version)?;
    Some(RtspMessage::Request(request))
}

fn parse_version(text: &str) -> Option<Version> {
    let (name, numbers) = text.split_once('/')?;
    let (major, minor) = numbers.split_once('.')?;
    let version = Version { major: major.parse().ok()?, minor: minor.parse().ok()? };
    name.eq_ignore_ascii_case("RTSP").then_some(version)
}

pub(super) fn parse_fields<'a>(lines: impl Iterator<Item = &'a str>) -> Result<Headers, ReadError> {
    let mut headers = Headers::new();
    for line in lines {
        if line.starts_with([' ', '\t']) && headers.fold(line.trim()) {
            continue;
        }
        // Ignore lines without a colon.
        let Some((name, value)) = line.split_once(':') else { continue };
        if headers.len() == RTSP_HEADERS_MAX {
            return Err(ReadError::TooManyHeaders);
        }
        headers.push(name.trim().to_owned(), value.trim());
    }
    Ok(headers)
}

fn body_length(headers: &Headers) -> Result<usize, ReadError> {
    match headers.get("Content-Length") {
        None | Some("") => Ok(0),
        Some(text) if !text.bytes().all(|byte| byte.is_ascii_digit()) => Err(ReadError::Syntax),
        Some(text) => match text.parse() {
            Ok(length) if length <= RTSP_BODY_BYTES_MAX => Ok(length),
            _ => Err(ReadError::BodyTooLarge),
        },
    }
}

/// `$`, channel, two bytes of length.
const FRAME_HEADER_BYTES: usize = 4;

#[cfg(test)]
mod tests;
