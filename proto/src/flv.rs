//! Reads the FLV container (Adobe's FLV 10.1, annex E), as HTTP servers send it.
//!
//! Its tags are also the media messages of RTMP, so the same [`Receiver`] turns them into tracks and units.

use bytes::{Buf as _, BytesMut};

use crate::rtmp::message::kind;
pub use crate::rtmp::{Cue, CueContent, MediaMessage, Receiver, ReceiverError, amf0};

/// The first bytes of a stream, with the only version.
pub const SIGNATURE: &[u8] = b"FLV\x01";

const FILE_HEADER_BYTES: usize = 9;
const TAG_HEADER_BYTES: usize = 11;

/// The size of the previous tag follows each tag and the file header. Servers get it wrong, so it is not checked.
const BACK_POINTER_BYTES: usize = 4;

/// The flag in a tag's type that marks it as encrypted.
const FILTER: u8 = 0x20;

/// Splits a byte stream into tags. It buffers one tag, whose length has 24 bits.
#[derive(Debug, Default)]
pub struct FlvReader {
    buffer: BytesMut,
    /// The bytes before the next tag.
    to_skip: usize,
}

/// A fatal error in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FlvError {
    /// Something else stands where a tag should start.
    #[error("the FLV stream is damaged: a tag is expected")]
    NoTag,
    /// A tag is encrypted.
    #[error("the FLV stream is encrypted")]
    Encrypted,
}

impl FlvReader {
    /// Adds received bytes. Call [`Self::next_message`] until it returns `None` before adding more.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete tag of audio, video or script data.
    pub fn next_message(&mut self) -> Result<Option<MediaMessage>, FlvError> {
        loop {
            let skipped = self.to_skip.min(self.buffer.len());
            self.buffer.advance(skipped);
            self.to_skip -= skipped;
            let Some(&header) = self.buffer.first_chunk::<TAG_HEADER_BYTES>() else { return Ok(None) };

            // A relay may send the file header again when its publisher restarts.
            if header.starts_with(SIGNATURE) {
                let length = u32::from_be_bytes([header[5], header[6], header[7], header[8]]) as usize;
                self.to_skip = length.max(FILE_HEADER_BYTES).saturating_add(BACK_POINTER_BYTES);
                continue;
            }

            let message = match header[0] {
                kind::AUDIO => MediaMessage::Audio,
                kind::VIDEO => MediaMessage::Video,
                kind::DATA => MediaMessage::Data,
                other if matches!(other ^ FILTER, kind::AUDIO | kind::VIDEO | kind::DATA) => {
                    return Err(FlvError::Encrypted);
                }
                _ => return Err(FlvError::NoTag),
            };
            let length = u32::from_be_bytes([0, header[1], header[2], header[3]]) as usize;
            if self.buffer.len() < TAG_HEADER_BYTES + length {
                return Ok(None);
            }
            // The timestamp's high byte comes last.
            let timestamp = u32::from_be_bytes([header[7], header[4], header[5], header[6]]);
            self.buffer.advance(TAG_HEADER_BYTES);
            self.to_skip = BACK_POINTER_BYTES;
            return Ok(Some(message(timestamp, self.buffer.split_to(length).freeze().into())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &[u8] = b"FLV\x01\x05\0\0\0\x09\0\0\0\0";
    const VIDEO: &[u8] = b"\x09\0\0\x02\x02\x03\x04\x01\0\0\0ab\0\0\0\x0d";

    /// The timestamp and the body of each video tag.
    fn read(stream: &[u8], chunk_bytes: usize) -> Result<Vec<(u32, Vec<u8>)>, FlvError> {
        let mut reader = FlvReader::default();
        let mut tags = Vec::new();
        for chunk in stream.chunks(chunk_bytes) {
            reader.push(chunk);
            while let Some(message) = reader.next_message()? {
                let MediaMessage::Video(timestamp, body) = message else { panic!("{message:?}") };
                tags.push((timestamp, body.to_bytes().to_vec()));
            }
        }
        Ok(tags)
    }

    #[test]
    fn chunks_and_repeated_headers_do_not_matter() {
        let longer_header = b"FLV\x01\x05\0\0\0\x0bxx\0\0\0\0";
        let stream = [HEADER, VIDEO, longer_header, VIDEO].concat();
        for chunk_bytes in 1..=stream.len() {
            assert_eq!(read(&stream, chunk_bytes), Ok(vec![(0x0102_0304, b"ab".to_vec()); 2]));
        }
    }

    #[test]
    fn other_bytes_are_fatal() {
        assert_eq!(read(&[HEADER, b"<html></html>"].concat(), 5), Err(FlvError::NoTag));
        assert_eq!(read(&[HEADER, b"\x29", &VIDEO[1..]].concat(), 5), Err(FlvError::Encrypted));
    }
}
