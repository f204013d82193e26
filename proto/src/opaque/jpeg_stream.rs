//! Finds the images in the body of an M-JPEG response.
//!
//! Cameras omit `Content-Length`, state a wrong one, or send another boundary than they announce. So the multipart framing
//! is ignored, and an image is delimited by its own markers (ITU-T T.81 annex B).

use bytes::{Buf as _, Bytes, BytesMut};

use crate::limits::JPEG_BYTES_MAX;

const START: u8 = 0xd8;
const END: u8 = 0xd9;
const SCAN: u8 = 0xda;

/// The longest part header that is looked for after an image without an end marker.
const PART_HEADER_BYTES_MAX: usize = 512;

/// Splits a byte stream into JPEG files.
#[derive(Debug, Default)]
pub struct JpegSplitter {
    /// Begins with the current image, if there is one.
    buffer: BytesMut,
    /// Where parsing continues. It lies beyond the buffer while a segment is incomplete.
    offset: usize,
    state: SplitterState,
    /// The bytes since the last image that belong to none.
    skipped: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SplitterState {
    #[default]
    Searching,
    Segments,
    Scan,
}

/// A fatal error in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JpegStreamError {
    /// An image exceeds the limit.
    #[error("a JPEG image has more than {JPEG_BYTES_MAX} bytes: lower the camera's resolution or quality")]
    TooLarge,
    /// As many bytes contained no image.
    #[error("the response contains no JPEG images")]
    NoImages,
}

impl JpegSplitter {
    /// Adds received bytes. Call [`Self::next_image`] until it returns `None` before adding more.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete image.
    pub fn next_image(&mut self) -> Result<Option<Bytes>, JpegStreamError> {
        loop {
            if self.offset > JPEG_BYTES_MAX {
                return Err(JpegStreamError::TooLarge);
            } else if self.skipped > JPEG_BYTES_MAX {
                return Err(JpegStreamError::NoImages);
            }
            match (self.state, self.buffer.get(self.offset..).unwrap_or_default()) {
                (SplitterState::Searching, [0xff, START, 0xff, ..]) => self.advance(2, SplitterState::Segments),
                (SplitterState::Searching, [_, _, _, ..]) => self.skip(1),
                (SplitterState::Searching, _) | (_, [] | [_]) => return Ok(None),
                (SplitterState::Scan, [0xff, END, ..]) => return Ok(Some(self.take(self.offset + 2))),
                (SplitterState::Scan, [0xff, START, ..]) => return Ok(Some(self.take_unterminated())),
                (state, [0xff, 0xff, ..]) => self.advance(1, state),
                (SplitterState::Scan, [0xff, 0 | 0xd0..=0xd7, ..]) => self.offset += 2,
                (SplitterState::Scan, [0xff, ..]) => self.state = SplitterState::Segments,
                (SplitterState::Scan, data) => {
                    self.offset += data.iter().position(|byte| *byte == 0xff).unwrap_or(data.len());
                }
                (_, [0xff, START | END, ..] | [..=0xfe, ..]) => self.skip(self.offset),
                (_, &[_, marker, high, low, ..]) => {
                    let next = if marker == SCAN { SplitterState::Scan } else { SplitterState::Segments };
                    self.advance(2 + usize::from(u16::from_be_bytes([high, low])), next);
                }
                _ => return Ok(None),
            }
        }
    }

    const fn advance(&mut self, bytes: usize, state: SplitterState) {
        self.offset += bytes;
        self.state = state;
    }

    fn skip(&mut self, bytes: usize) {
        self.buffer.advance(bytes);
        self.skipped += bytes;
        self.offset = 0;
        self.state = SplitterState::Searching;
    }

    fn take(&mut self, bytes: usize) -> Bytes {
        self.skipped = 0;
        self.offset = 0;
        self.state = SplitterState::Searching;
        self.buffer.split_to(bytes).freeze()
    }

    /// The next image has begun, so its part header is at the end of this one.
    fn take_unterminated(&mut self) -> Bytes {
        let image = self.take(self.offset);
        let tail = image.len().saturating_sub(PART_HEADER_BYTES_MAX);
        let boundary = image[tail..].windows(4).position(|window| window == b"\r\n--");
        [&image[..boundary.map_or(image.len(), |at| tail + at)], &[0xff, END]].concat().into()
    }
}

#[cfg(test)]
mod tests {
    use super::super::jpeg_packets::tests::image;
    use super::*;

    fn split(stream: &[u8], chunk_bytes: usize) -> Result<Vec<Bytes>, JpegStreamError> {
        let mut splitter = JpegSplitter::default();
        let mut images = Vec::new();
        for chunk in stream.chunks(chunk_bytes) {
            splitter.push(chunk);
            while let Some(image) = splitter.next_image()? {
                images.push(image);
            }
        }
        Ok(images)
    }

    #[test]
    fn framing_is_ignored() {
        let plain = image(640, 0x22);
        // An Exif segment, whose thumbnail has markers of its own.
        let with_thumbnail =
            [&plain[..2], &[0xff, 0xe1, 0, 9, 0xff, START, 0xff, SCAN, 0, 0xff, END], &plain[2..]].concat();
        let stream = [
            &b"--b\r\nContent-Length: 5\r\n\r\n"[..],
            &plain,
            b"\0\0\n--other\n\n",
            &with_thumbnail,
            &plain[..71],
            b"\r\n--b\r\n\r\n",
            &plain[..plain.len() - 2],
            b"\r\n--b\r\nContent-Type: image/jpeg\r\n\r\n",
            &plain,
        ]
        .concat();
        for chunk_bytes in [1, 7, 1000, stream.len()] {
            assert_eq!(split(&stream, chunk_bytes).unwrap(), [&plain, &with_thumbnail, &plain, &plain]);
        }
    }

    #[test]
    fn size_is_bounded() {
        let filler = vec![0x55; JPEG_BYTES_MAX + 10];
        assert_eq!(split(&filler, 65_536), Err(JpegStreamError::NoImages));
        let image = image(640, 0x22);
        assert_eq!(split(&[&image[..image.len() - 2], &filler].concat(), 65_536), Err(JpegStreamError::TooLarge));
    }
}
