//! Frames: how a message is told from the next one, and a known one from an unknown.

use bytes::Bytes;

use super::to_bytes;

/// The version of the framing itself. Another one is another language: the connection is closed.
pub const VERSION: u8 = 1;

/// Bytes before the body: version, kind, length, in network order.
pub const FRAME_HEAD_BYTES: usize = 7;

/// What stands before a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WireFrameHead {
    /// The kind of message.
    pub kind: u16,
    /// Bytes of the body.
    pub length: usize,
}

/// A message that has arrived, not yet looked into.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WireFrame {
    /// The kind of message.
    pub kind: u16,
    /// The body.
    pub body: Bytes,
}

/// Why bytes are no frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WireFrameError {
    /// Another framing.
    #[error("unsupported frame version {0}")]
    Version(u8),
    /// Longer than the reader allows.
    #[error("a frame of {0} bytes exceeds the size limit")]
    TooLong(usize),
    /// Shorter than it says, or with something behind it.
    #[error("the frame is truncated or has trailing bytes")]
    Length,
}

impl WireFrameHead {
    /// Reads a head, and refuses bodies longer than `longest`.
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
    /// A whole frame with this body.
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

    /// Reads exactly one frame, as a datagram or a whole stream holds it.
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
