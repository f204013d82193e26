//! The WebSocket handshake and framing (RFC 6455) for a byte stream. Message boundaries are ignored, so nothing is
//! buffered.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BytesMut};
use sha1::{Digest, Sha1};

const FINAL: u8 = 0x80;
const RESERVED: u8 = 0x70;
const MASKED: u8 = 0x80;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;

/// The largest payload of a control frame, and the largest length that fits the first length field.
const SHORT_BYTES_MAX: u8 = 125;

/// A frame violates RFC 6455.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid WebSocket frame")]
pub struct InvalidFrame;

/// The only version of the protocol. A refused handshake names it (section 4.2.2).
pub const VERSION: &str = "13";

/// The close code for a violation of the protocol.
pub const PROTOCOL_ERROR: u16 = 1002;

/// A request for a WebSocket that cannot be accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a WebSocket needs a key and version {VERSION}")]
pub struct InvalidHandshake;

/// A client's opening handshake (section 4.2.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebSocketOffer<'a> {
    /// `Sec-WebSocket-Key`.
    pub key: &'a str,
    /// The subprotocols of all `Sec-WebSocket-Protocol` lines (section 11.3.4).
    pub protocols: Vec<&'a str>,
}

impl<'a> WebSocketOffer<'a> {
    /// Returns `None` for an ordinary request. `lines` yields the values of all header lines with a name.
    pub fn parse<I: Iterator<Item = &'a str>>(
        lines: impl Fn(&'static str) -> I,
    ) -> Result<Option<Self>, InvalidHandshake> {
        let list = |name| lines(name).flat_map(|line| line.split(',')).map(str::trim);
        if !list("Upgrade").any(|protocol| protocol.eq_ignore_ascii_case("websocket")) {
            return Ok(None);
        }
        if !list("Sec-WebSocket-Version").eq([VERSION]) {
            return Err(InvalidHandshake);
        }
        let key = lines("Sec-WebSocket-Key").next().ok_or(InvalidHandshake)?;
        Ok(Some(Self { key, protocols: list("Sec-WebSocket-Protocol").collect() }))
    }
}

/// The header fields with which a server accepts an offer (section 4.2.2).
pub fn accept_fields(key: &str, protocol: Option<&str>) -> Vec<(&'static str, String)> {
    let mut fields = vec![
        ("Upgrade", "websocket".to_owned()),
        ("Connection", "Upgrade".to_owned()),
        ("Sec-WebSocket-Accept", accept_key(key)),
    ];
    fields.extend(protocol.map(|name| ("Sec-WebSocket-Protocol", name.to_owned())));
    fields
}

/// The type of a frame to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// Text in UTF-8.
    Text = 1,
    /// Data.
    Binary = 2,
    /// The end of the connection.
    Close = 8,
    /// The response to a ping.
    Pong = 10,
}

/// A control frame that needs a reaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebSocketControl {
    /// Respond with a pong that has this payload.
    Ping(Vec<u8>),
    /// The peer is closing the connection, perhaps with a status code.
    Close(Option<u16>),
}

impl WebSocketControl {
    /// The frame with which a server responds. A close echoes the code (section 5.5.1).
    pub fn response(&self) -> Vec<u8> {
        match self {
            Self::Ping(payload) => [&frame_header(FrameKind::Pong, payload.len())[..], payload].concat(),
            Self::Close(None) => frame_header(FrameKind::Close, 0),
            Self::Close(Some(code @ (1000..=1003 | 1007..=1014 | 3000..=4999))) => close_frame(*code),
            // The other codes must not be sent (section 7.4).
            Self::Close(Some(_)) => close_frame(PROTOCOL_ERROR),
        }
    }
}

/// Extracts the payload from a peer's frames.
#[derive(Clone, Copy, Debug, Default)]
pub struct WebSocketDecoder {
    /// Payload bytes that the current data frame still lacks.
    missing: u64,
    /// The mask, rotated so that it starts at the next byte.
    mask: [u8; 4],
    requires_mask: bool,
}

struct ParsedHeader {
    opcode: u8,
    header_bytes: usize,
    payload_bytes: u64,
    mask: [u8; 4],
}

impl WebSocketDecoder {
    /// Creates a server's decoder, which rejects unmasked frames (section 5.1).
    pub fn for_server() -> Self {
        Self { requires_mask: true, ..Self::default() }
    }

    /// Moves payload from `input` to `out` until a control frame needs a reaction or more input is needed.
    pub fn decode(
        &mut self,
        input: &mut BytesMut,
        out: &mut BytesMut,
    ) -> Result<Option<WebSocketControl>, InvalidFrame> {
        loop {
            let count = usize::try_from(self.missing).unwrap_or(usize::MAX).min(input.len());
            apply_mask(&mut input[..count], self.mask);
            out.extend_from_slice(&input[..count]);
            input.advance(count);
            self.missing -= count as u64;
            self.mask.rotate_left(count % 4);
            let Some(header) = parse_header(input) else { return Ok(None) };
            let is_short = input[0] & FINAL != 0 && header.payload_bytes <= SHORT_BYTES_MAX.into();
            match header.opcode {
                _ if input[0] & RESERVED != 0 => return Err(InvalidFrame),
                _ if self.requires_mask && input[1] & MASKED == 0 => return Err(InvalidFrame),
                0..=2 => {
                    (self.missing, self.mask) = (header.payload_bytes, header.mask);
                    input.advance(header.header_bytes);
                }
                CLOSE | PING | PONG if is_short => {
                    let end = header.header_bytes + header.payload_bytes as usize;
                    let Some(mut payload) = input.get(header.header_bytes..end).map(<[u8]>::to_vec) else {
                        return Ok(None);
                    };
                    input.advance(end);
                    apply_mask(&mut payload, header.mask);
                    match header.opcode {
                        CLOSE => {
                            let code = payload.first_chunk().copied().map(u16::from_be_bytes);
                            return Ok(Some(WebSocketControl::Close(code)));
                        }
                        PING => return Ok(Some(WebSocketControl::Ping(payload))),
                        _ => {}
                    }
                }
                _ => return Err(InvalidFrame),
            }
        }
    }
}

/// Builds the header of a server's frame.
pub fn frame_header(kind: FrameKind, payload_bytes: usize) -> Vec<u8> {
    let first = FINAL | kind as u8;
    match u16::try_from(payload_bytes) {
        Ok(short) if short <= SHORT_BYTES_MAX.into() => vec![first, short as u8],
        Ok(medium) => [&[first, 126][..], &medium.to_be_bytes()].concat(),
        Err(_) => [&[first, 127][..], &(payload_bytes as u64).to_be_bytes()].concat(),
    }
}

/// Builds a server's close frame.
pub fn close_frame(code: u16) -> Vec<u8> {
    [&frame_header(FrameKind::Close, 2)[..], &code.to_be_bytes()].concat()
}

/// Builds a client's frame. `mask` must be unpredictable.
pub fn masked_frame(kind: FrameKind, payload: &[u8], mask: [u8; 4]) -> Vec<u8> {
    let mut frame = frame_header(kind, payload.len());
    frame[1] |= MASKED;
    frame.extend_from_slice(&mask);
    let start = frame.len();
    frame.extend_from_slice(payload);
    apply_mask(&mut frame[start..], mask);
    frame
}

/// Computes `Sec-WebSocket-Accept` (section 4.2.2).
pub fn accept_key(key: &str) -> String {
    STANDARD.encode(Sha1::digest(format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11")))
}

fn parse_header(input: &[u8]) -> Option<ParsedHeader> {
    let (&[first, second], rest) = input.split_first_chunk()?;
    let (payload_bytes, rest) = match second & !MASKED {
        126 => rest.split_first_chunk().map(|(length, rest)| (u16::from_be_bytes(*length).into(), rest))?,
        127 => rest.split_first_chunk().map(|(length, rest)| (u64::from_be_bytes(*length), rest))?,
        short => (short.into(), rest),
    };
    let (mask, rest) = if second & MASKED == 0 { (&[0; 4], rest) } else { rest.split_first_chunk()? };
    Some(ParsedHeader { opcode: first & 0xf, header_bytes: input.len() - rest.len(), payload_bytes, mask: *mask })
}

fn apply_mask(bytes: &mut [u8], mask: [u8; 4]) {
    if mask != [0; 4] {
        bytes.iter_mut().zip(mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    }
}
