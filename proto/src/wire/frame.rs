//! Framing, which delimits messages and identifies their kind.

use bytes::Bytes;

use super::to_bytes;

/// The version of the frame format. Any other version closes the connection.
pub const VERSION: u8 = 1;

/// Size of the frame header: version, kind and length, in network byte order.
pub const FRAME_HEAD_BYTES: usize = 7;

/// A frame header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WireFrameHead {
    /// The kind of message.
    pub kind: u16,
    /// The body length in bytes.
    pub length: usize,
}

/// A received message whose body has not been decoded yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WireFrame {
    /// The kind of message.
    pub kind: u16,
    /// The encoded body.
    pub body: Bytes,
}

/// An error while parsing a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WireFrameError {
    /// The frame version is unsupported.
    #[error("unsupported frame version {0}")]
    Version(u8),
    /// Longer than the reader allows.
    #[error("a frame of {0} bytes exceeds the size limit")]
    TooLong(usize),
    /// The frame is shorter or longer than its declared length.
    #[error("the frame is truncated or has trailing bytes")]
    Length,
}

impl WireFrameHead {
    /// Parses a header, and rejects bodies longer than `longest`.
    pub fn read(bytes: [u8; FRAME_HEAD_BYTES], longest: usize) -> Result<Self, WireFrameError> {
        let [version, kind_high, kind_low, length @ ..] = bytes;
        if version != VERSION {
            return Err(WireFrameError::Version(version));
        }
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        if length > longest {
            return Err(WireFrameError::TooLong(length));
        }
        Ok(Self { kind: u16::from_be_bytes([kind_high, kind_low]), length })
    }
}

impl WireFrame {
    /// Encodes a complete frame with this body.
    pub fn write(kind: u16, body: &impl bincode::Encode) -> Vec<u8> {
        let body = to_bytes(body);
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
        let mut frame = Vec::with_capacity(FRAME_HEAD_BYTES + body.len());
        frame.push(VERSION);
        frame.extend_from_slice(&kind.to_be_bytes());
        frame.extend_from_slice(&length.to_be_bytes());
        frame.extend_from_slice(&body);
        frame
    }

    /// Parses a datagram or a complete stream that holds exactly one frame.
    pub fn read(mut bytes: Bytes, longest: usize) -> Result<Self, WireFrameError> {
        let head = bytes.first_chunk::<FRAME_HEAD_BYTES>().ok_or(WireFrameError::Length)?;
        let WireFrameHead { kind, length } = WireFrameHead::read(*head, longest)?;
        let body = bytes.split_off(FRAME_HEAD_BYTES);
        if body.len() != length {
            return Err(WireFrameError::Length);
        }
        Ok(Self { kind, body })
    }
}
