//! Reassembles messages from chunks (Adobe's RTMP 1.0, section 5.3).
//!
//! Chunk streams may interleave, so each has its own state. Message bodies are slices of the receive buffer. The reader
//! handles Set Chunk Size and Abort messages itself and does not return them.

use bytes::{Buf, Bytes, BytesMut};

use super::MessageBody;
use super::message::{Message, kind};
use crate::limits::{RTMP_CHUNK_STREAMS_MAX, RTMP_COMMAND_BYTES_MAX, RTMP_UNFINISHED_MAX, UNIT_BYTES_MAX};

/// Splits a byte stream into [`Message`]s.
#[derive(Debug)]
pub struct ChunkReader {
    buffer: BytesMut,
    /// The peer's chunk size (section 5.4.1).
    chunk_bytes: usize,
    streams: Vec<ChunkStream>,
    /// The chunk being read: the index of its chunk stream and the number of bytes still missing.
    open: Option<(usize, usize)>,
    /// Total size of all incomplete messages.
    unfinished_bytes: usize,
    message_bytes_max: usize,
}

/// A fatal framing error. The caller must close the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ChunkError {
    /// A chunk refers to a header that was never sent.
    #[error("chunk stream {0} begins without a full header")]
    NoHeader(u32),
    /// The chunk size is zero or has its highest bit set (section 5.4.1).
    #[error("invalid chunk size {0:#x}")]
    ChunkSize(u32),
    /// A protocol control message has the wrong length.
    #[error("control message of the wrong length")]
    Control,
    /// A header declares a message above the size limit.
    #[error("message of {bytes} bytes, {max} are allowed")]
    MessageTooLarge {
        /// The declared length.
        bytes: usize,
        /// The size limit.
        max: usize,
    },
    /// Incomplete messages exceed the limit on their number or total size.
    #[error("too much data in incomplete messages")]
    TooMuchUnfinished,
    /// The peer uses more than [`RTMP_CHUNK_STREAMS_MAX`] chunk streams.
    #[error("more than {RTMP_CHUNK_STREAMS_MAX} chunk streams")]
    TooManyStreams,
}

/// The last message header of a chunk stream (section 5.3.1.2) and its partially received message.
#[derive(Debug, Default)]
struct ChunkStream {
    id: u32,
    timestamp: u32,
    /// The timestamp delta implied by a type 3 header (section 5.3.1.2.4).
    delta: u32,
    /// The extended timestamp or delta, if it did not fit in 24 bits.
    extended: Option<u32>,
    length: usize,
    kind: u8,
    stream_id: u32,
    body: MessageBody,
    /// Accumulates small pieces until they are appended to `body`.
    tail: BytesMut,
    /// Number of slices appended to `body` since the last merge.
    pieces: usize,
}

/// The default chunk size (section 5.4.1).
const CHUNK_BYTES: usize = 128;

/// Smaller pieces are coalesced by copying, because each slice costs 32 bytes and slows down every later stage.
/// Well-tuned encoders send chunks of at least 4,096 bytes.
const PIECE_BYTES_MIN: usize = 1024;

/// A chunk up to this size is buffered until complete, so it becomes one slice. Larger chunks are split at this size.
const PIECE_BYTES_MAX: usize = 32 << 10;

/// Number of slices that triggers a merge. Each slice can pin a 64 KB receive buffer that the peer has otherwise filled
/// with unrelated data. With 4,096-byte chunks, only messages above 512 KB are copied.
const PIECES_MAX: usize = 128;

/// Maximum chunk header size: basic header (3 bytes), message header (11) and extended timestamp (4).
const HEADER_BYTES_MAX: usize = 18;

/// The value of the 24-bit timestamp field that signals an extended timestamp.
const EXTENDED: u32 = 0xff_ffff;

impl Default for ChunkReader {
    fn default() -> Self {
        Self::new()
    }
}

impl ChunkReader {
    /// Creates a reader for use after the handshake. It accepts only command-sized messages until
    /// [`Self::allow_media`] is called.
    pub fn new() -> Self {
        Self {
            buffer: BytesMut::new(),
            chunk_bytes: CHUNK_BYTES,
            streams: Vec::new(),
            open: None,
            unfinished_bytes: 0,
            message_bytes_max: RTMP_COMMAND_BYTES_MAX,
        }
    }

    /// Raises the message size limit to the maximum unit size, so that the peer can send media.
    pub const fn allow_media(&mut self) {
        self.message_bytes_max = UNIT_BYTES_MAX;
    }

    /// Returns the receive buffer. The caller may only reserve space in it and append data from the socket. After
    /// [`ChunkReader::next`] returns `None`, it holds at most a header and 32 KB of one chunk.
    pub const fn buffer(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Returns the number of bytes buffered for incomplete messages.
    pub const fn unfinished_bytes(&self) -> usize {
        self.unfinished_bytes
    }

    /// Returns the next complete message, or `None` if more bytes are needed. Errors are fatal to the connection.
    #[expect(clippy::should_implement_trait, reason = "fallible and not final: None means not yet")]
    pub fn next(&mut self) -> Result<Option<Message>, ChunkError> {
        loop {
            let Some((index, left)) = self.open else {
                if self.header()? {
                    continue;
                }
                return Ok(None);
            };
            let take = left.min(PIECE_BYTES_MAX);
            if self.buffer.len() < take {
                return Ok(None);
            }
            let piece = self.buffer.split_to(take).freeze();
            self.open = (left > take).then_some((index, left - take));
            self.take(index, piece)?;
            if self.open.is_none()
                && self.streams[index].is_complete()
                && let Some(message) = self.finish(index)?
            {
                return Ok(Some(message));
            }
        }
    }

    /// Reads a chunk header. Returns `false` if it is incomplete.
    fn header(&mut self) -> Result<bool, ChunkError> {
        let Some(basic) = BasicHeader::read(&self.buffer) else { return Ok(false) };
        let message_header = [11, 7, 3, 0][usize::from(basic.format)];
        let Some(fields) = self.buffer.get(basic.len..basic.len + message_header) else { return Ok(false) };
        let known = self.streams.iter().position(|stream| stream.id == basic.id);
        // librtmp opens a chunk stream with a type 1 header (no stream id). Types 2 and 3 need an earlier header.
        if known.is_none() && basic.format > 1 {
            return Err(ChunkError::NoHeader(basic.id));
        }
        let after = &self.buffer[basic.len + message_header..];
        let three = fields.first_chunk().map(|[a, b, c]| u32::from_be_bytes([0, *a, *b, *c]));
        let extended = match three {
            Some(EXTENDED) => match after.first_chunk() {
                Some(four) => Some(u32::from_be_bytes(*four)),
                None => return Ok(false),
            },
            Some(_) => None,
            None => match known.and_then(|index| self.streams[index].extended) {
                Some(value) => match repeats(after, value) {
                    Some(true) => Some(value),
                    Some(false) => None,
                    None => return Ok(false),
                },
                None => None,
            },
        };
        let header = ChunkMessageHeader {
            format: basic.format,
            time: extended.or(three),
            length_kind: length_and_kind(fields),
            stream_id: stream_id(fields),
        };
        if let Some((length, _)) = header.length_kind
            && length > self.message_bytes_max
        {
            return Err(ChunkError::MessageTooLarge { bytes: length, max: self.message_bytes_max });
        }
        let len = basic.len + message_header + if extended.is_some() { 4 } else { 0 };
        debug_assert!(len <= HEADER_BYTES_MAX);
        self.buffer.advance(len);
        let index = match known {
            Some(index) => index,
            None if self.streams.len() == RTMP_CHUNK_STREAMS_MAX => return Err(ChunkError::TooManyStreams),
            None => {
                self.streams.push(ChunkStream { id: basic.id, ..ChunkStream::default() });
                self.streams.len() - 1
            }
        };
        let stream = &mut self.streams[index];
        self.unfinished_bytes -= stream.begin(&header, three == Some(EXTENDED));
        self.open = Some((index, (stream.length - stream.filled()).min(self.chunk_bytes)));
        Ok(true)
    }

    fn take(&mut self, index: usize, piece: Bytes) -> Result<(), ChunkError> {
        self.unfinished_bytes += piece.len();
        let stream = &mut self.streams[index];
        stream.add(piece);
        let incomplete = self.streams.iter().filter(|stream| stream.filled() > 0).count();
        // Complete messages are removed immediately, so the limit applies to data that is waiting for more chunks.
        if self.unfinished_bytes > 2 * self.message_bytes_max || incomplete > RTMP_UNFINISHED_MAX {
            return Err(ChunkError::TooMuchUnfinished);
        }
        Ok(())
    }

    /// Removes the completed message from its chunk stream. Handles Set Chunk Size and Abort instead of returning them.
    fn finish(&mut self, index: usize) -> Result<Option<Message>, ChunkError> {
        let stream = &mut self.streams[index];
        self.unfinished_bytes -= stream.filled();
        let message = stream.finish();
        match message.kind {
            kind::SET_CHUNK_SIZE => {
                let size = u32::from_be_bytes(message.body.peek().ok_or(ChunkError::Control)?);
                if size == 0 || size > i32::MAX as u32 {
                    return Err(ChunkError::ChunkSize(size));
                }
                self.chunk_bytes = size as usize;
                Ok(None)
            }
            kind::ABORT => {
                let id = u32::from_be_bytes(message.body.peek().ok_or(ChunkError::Control)?);
                if let Some(aborted) = self.streams.iter_mut().find(|stream| stream.id == id) {
                    self.unfinished_bytes -= aborted.abandon();
                }
                Ok(None)
            }
            _ => Ok(Some(message)),
        }
    }
}

/// Whether a type 3 header repeats the previous extended timestamp, as the specification requires. Old encoders and
/// Flash Media Live Encoder omit it. Returns `None` if more bytes are needed to decide.
fn repeats(after: &[u8], value: u32) -> Option<bool> {
    let expected = value.to_be_bytes();
    let seen = after.len().min(expected.len());
    if after[..seen] != expected[..seen] {
        return Some(false);
    }
    (seen == expected.len()).then_some(true)
}

/// The chunk basic header (section 5.3.1.1).
#[derive(Clone, Copy, Debug)]
struct BasicHeader {
    format: u8,
    id: u32,
    len: usize,
}

impl BasicHeader {
    fn read(bytes: &[u8]) -> Option<Self> {
        let first = *bytes.first()?;
        let format = first >> 6;
        Some(match first & 0x3f {
            0 => Self { format, id: 64 + u32::from(*bytes.get(1)?), len: 2 },
            1 => {
                let [low, high] = [*bytes.get(1)?, *bytes.get(2)?];
                Self { format, id: 64 + u32::from(u16::from_le_bytes([low, high])), len: 3 }
            }
            id => Self { format, id: id.into(), len: 1 },
        })
    }
}

/// A chunk message header. Omitted fields are `None`.
struct ChunkMessageHeader {
    format: u8,
    /// An absolute timestamp in format 0, otherwise a delta.
    time: Option<u32>,
    length_kind: Option<(usize, u8)>,
    stream_id: Option<u32>,
}

fn length_and_kind(fields: &[u8]) -> Option<(usize, u8)> {
    let [a, b, c, kind] = *fields.get(3..)?.first_chunk()?;
    Some((u32::from_be_bytes([0, a, b, c]) as usize, kind))
}

fn stream_id(fields: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(*fields.get(7..)?.first_chunk()?))
}

impl ChunkStream {
    /// Applies a header. Returns the number of bytes discarded if it interrupts an incomplete message.
    fn begin(&mut self, header: &ChunkMessageHeader, is_extended: bool) -> usize {
        let abandoned = if self.filled() == 0 || self.is_continuation(header) {
            0
        } else {
            // A new header in the middle of a message means that the sender has abandoned it.
            self.abandon()
        };
        if self.filled() > 0 {
            return abandoned;
        }
        if let Some((length, kind)) = header.length_kind {
            (self.length, self.kind) = (length, kind);
        }
        self.stream_id = header.stream_id.unwrap_or(self.stream_id);
        if header.format < 3 {
            self.extended = header.time.filter(|_| is_extended);
            self.delta = header.time.unwrap_or(0);
        }
        self.timestamp = if header.format == 0 { self.delta } else { self.timestamp.wrapping_add(self.delta) };
        abandoned
    }

    /// Whether `header` continues the current message: it is type 3, or repeats the full header as some encoders do.
    fn is_continuation(&self, header: &ChunkMessageHeader) -> bool {
        header.format == 3
            || header.format == 0
                && header.time == Some(self.timestamp)
                && header.length_kind == Some((self.length, self.kind))
    }

    fn filled(&self) -> usize {
        self.body.len() + self.tail.len()
    }

    fn is_complete(&self) -> bool {
        self.filled() == self.length
    }

    fn add(&mut self, piece: Bytes) {
        if piece.len() < PIECE_BYTES_MIN && piece.len() < self.length {
            self.tail.extend_from_slice(&piece);
            return;
        }
        self.flush_tail();
        self.body.push(piece);
        self.pieces += 1;
        if self.pieces == PIECES_MAX {
            self.body.join_from(self.body.count() - PIECES_MAX);
            self.pieces = 0;
        }
    }

    fn flush_tail(&mut self) {
        if !self.tail.is_empty() {
            self.body.push(core::mem::take(&mut self.tail).freeze());
            // The tail pins no receive buffer, but counting it keeps `pieces` aligned with the last slices of the body.
            self.pieces += 1;
            if self.pieces == PIECES_MAX {
                self.body.join_from(self.body.count() - PIECES_MAX);
                self.pieces = 0;
            }
        }
    }

    fn finish(&mut self) -> Message {
        self.flush_tail();
        self.pieces = 0;
        let body = core::mem::take(&mut self.body);
        Message { kind: self.kind, stream_id: self.stream_id, timestamp: self.timestamp, body }
    }

    /// Discards the incomplete message and returns the number of bytes dropped.
    fn abandon(&mut self) -> usize {
        let filled = self.filled();
        self.body = MessageBody::default();
        self.tail = BytesMut::new();
        self.pieces = 0;
        filled
    }
}

#[cfg(test)]
#[path = "chunk_tests.rs"]
mod tests;
