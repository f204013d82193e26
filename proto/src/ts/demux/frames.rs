//! Finds video frames in a byte stream. PES packets may start anywhere in it, and only some have timestamps.

use bytes::{Buf, Bytes, BytesMut};
use smallvec::SmallVec;

use crate::bitstream::nal::find_start_code;
use crate::bitstream::{h264, h265};

/// A PTS, and a DTS if it is given, in 90 kHz ticks.
pub(super) type PesTimes = (i64, Option<i64>);

/// The syntax of a video stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VideoSyntax {
    H264,
    H265,
    Mpeg2,
    Mpeg4,
}

/// The type of the element after a start code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Element {
    /// An access unit delimiter.
    Delimiter,
    /// A header that precedes a picture.
    Prefix,
    /// The first slice or the header of a picture.
    Picture,
    Other,
}

/// The bytes after a start code that identify it, and those that also tell whether a picture is a field.
const TYPE_BYTES: usize = 3;
const SLICE_HEAD_BYTES: usize = 16;

/// The most of an SPS that is read. The fields of interest are at its start.
const SPS_BYTES: usize = 512;

/// Splits one stream into frames. The two fields of a frame stay together, unless each has its own timestamp.
#[derive(Debug)]
pub(super) struct FrameSplitter {
    syntax: VideoSyntax,
    /// Starts with the open frame.
    buffer: BytesMut,
    scanned: usize,
    frame: Option<OpenFrame>,
    /// Where the next frame starts, if a picture follows.
    prefix_at: Option<usize>,
    /// The unused timestamps, each with the offset of its PES packet.
    stamps: SmallVec<(usize, PesTimes), 2>,
    field_flag_offset: Option<u32>,
}

#[derive(Clone, Copy, Debug)]
struct OpenFrame {
    times: Option<PesTimes>,
    has_picture: bool,
    /// Identifies the picture that would be this frame's second field.
    second_field: Option<u16>,
}

impl VideoSyntax {
    /// Whether a frame starts with these bytes.
    pub(super) fn starts_frame(self, bytes: &[u8]) -> bool {
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        matches!(&bytes[zeros..], [1, head @ ..] if zeros >= 2 && self.element(head) != Element::Other)
    }

    /// ITU-T H.264 section 7.4.1.2.3, H.265 section 7.4.2.4.4, H.262 table 6-1 and ISO/IEC 14496-2 table 6-3.
    fn element(self, head: &[u8]) -> Element {
        let is_first_slice = |at: usize| head.get(at).is_some_and(|byte| byte & 0x80 != 0);
        match (self, head) {
            (Self::H264, [first, ..]) => match h264::nal_type(*first) {
                h264::nal::AUD => Element::Delimiter,
                h264::nal::SEI..=h264::nal::PPS => Element::Prefix,
                h264::nal::SLICE | 2 | h264::nal::IDR if is_first_slice(1) => Element::Picture,
                _ => Element::Other,
            },
            (Self::H265, [first, second, ..]) if h265::layer_id([*first, *second]) == 0 => {
                match h265::nal_type(*first) {
                    h265::nal::AUD => Element::Delimiter,
                    h265::nal::VPS..=h265::nal::PPS | h265::nal::PREFIX_SEI => Element::Prefix,
                    0..=h265::nal::SLICE_LAST if is_first_slice(2) => Element::Picture,
                    _ => Element::Other,
                }
            }
            (Self::Mpeg2, [0, ..]) | (Self::Mpeg4, [0xb6, ..]) => Element::Picture,
            (Self::Mpeg2, [0xb3 | 0xb8, ..]) | (Self::Mpeg4, [0..=0x2f | 0xb0 | 0xb3 | 0xb5, ..]) => Element::Prefix,
            _ => Element::Other,
        }
    }
}

impl FrameSplitter {
    pub(super) fn new(syntax: VideoSyntax) -> Self {
        let (buffer, stamps) = Default::default();
        Self { syntax, buffer, scanned: 0, frame: None, prefix_at: None, stamps, field_flag_offset: None }
    }

    pub(super) const fn syntax(&self) -> VideoSyntax {
        self.syntax
    }

    pub(super) fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Adds the payload of a PES packet, and emits the frames that it completes.
    pub(super) fn push(&mut self, body: &[u8], times: Option<PesTimes>, out: &mut impl FnMut(Bytes, Option<PesTimes>)) {
        if let Some(times) = times {
            // Only the packets in which a frame may still turn out to start are of interest.
            if self.stamps.len() > 2 {
                self.stamps.remove(1);
            }
            self.stamps.push((self.buffer.len(), times));
        }
        self.buffer.extend_from_slice(body);
        self.scan(SLICE_HEAD_BYTES, out);
        if self.frame.is_none() {
            self.consume(self.prefix_at.unwrap_or(self.scanned));
        }
    }

    /// Emits the open frame, which is known to end here.
    pub(super) fn end(&mut self, out: &mut impl FnMut(Bytes, Option<PesTimes>)) {
        self.scan(1, out);
        if let Some(prefix_at) = self.prefix_at.filter(|_| self.frame.is_none()) {
            self.cut(prefix_at, out);
        }
        if let Some(frame) = self.frame {
            out(self.buffer.split().freeze(), frame.times);
        }
        self.discard();
    }

    /// Drops the open frame, and waits for the start of another. Returns whether there was one.
    pub(super) fn discard(&mut self) -> bool {
        self.buffer.clear();
        self.stamps.clear();
        self.scanned = 0;
        self.prefix_at = None;
        self.frame.take().is_some()
    }

    /// Handles the start codes that at least `head_bytes` follow.
    fn scan(&mut self, head_bytes: usize, out: &mut impl FnMut(Bytes, Option<PesTimes>)) {
        while let Some(at) = find_start_code(&self.buffer[self.scanned..]).map(|found| self.scanned + found) {
            let head = &self.buffer[at + 3..];
            let element = self.syntax.element(head);
            let is_known = head.len() >= TYPE_BYTES && element != Element::Picture;
            if !is_known && head.len() < head_bytes {
                self.scanned = at;
                return;
            }
            self.scanned = at + 3;
            let has_picture = self.frame.is_none_or(|frame| frame.has_picture);
            match element {
                Element::Other => {}
                Element::Picture => self.picture(at, out),
                Element::Delimiter if has_picture && !self.may_be_second_field(at) => self.cut(at, out),
                Element::Delimiter | Element::Prefix => {
                    self.prefix_at = self.prefix_at.or(has_picture.then_some(at));
                    self.read_sps(at + 3);
                }
            }
        }
        self.scanned = self.scanned.max(self.buffer.len().saturating_sub(2));
    }

    fn picture(&mut self, at: usize, out: &mut impl FnMut(Bytes, Option<PesTimes>)) {
        let head = &self.buffer[at + 3..];
        let field = match (self.syntax, head) {
            (VideoSyntax::H264, _) => self.field_flag_offset.filter(|offset| h264::is_field(head, *offset)).map(|_| 0),
            // Both fields have the same `temporal_reference`.
            (VideoSyntax::Mpeg2, [_, high, low, ..]) => Some(u16::from_be_bytes([*high, *low]) >> 6),
            _ => None,
        };
        let start = self.prefix_at.take().unwrap_or(at);
        let is_second = self.may_be_second_field(start) && self.frame.is_some_and(|frame| frame.second_field == field);
        if !is_second && self.frame.is_none_or(|frame| frame.has_picture) {
            self.cut(start, out);
        }
        if let Some(frame) = &mut self.frame {
            frame.has_picture = true;
            frame.second_field = field.filter(|_| !is_second);
        }
    }

    fn may_be_second_field(&self, start: usize) -> bool {
        let has_timestamp = self.stamps.first().is_some_and(|(offset, _)| *offset <= start);
        self.frame.is_some_and(|frame| frame.second_field.is_some()) && !has_timestamp
    }

    fn read_sps(&mut self, at: usize) {
        let nal = &self.buffer[at..self.buffer.len().min(at + SPS_BYTES)];
        if self.syntax == VideoSyntax::H264
            && h264::nal_type(nal[0]) == h264::nal::SPS
            && let Ok(sps) = h264::Sps::parse(nal)
        {
            self.field_flag_offset = sps.field_flag_offset;
        }
    }

    /// Ends the open frame and starts another. A timestamp belongs to the first frame that starts in its PES packet
    /// (ITU-T H.222.0 section 2.4.3.7).
    fn cut(&mut self, at: usize, out: &mut impl FnMut(Bytes, Option<PesTimes>)) {
        let due = self.stamps.partition_point(|(offset, _)| *offset <= at);
        let times = self.stamps.drain(..due).next_back().map(|(_, times)| times);
        if let Some(frame) = self.frame.replace(OpenFrame { times, has_picture: false, second_field: None }) {
            out(self.buffer.split_to(at).freeze(), frame.times);
        } else {
            self.buffer.advance(at);
        }
        self.prefix_at = None;
        self.shift(at);
    }

    /// Drops bytes that belong to no frame.
    fn consume(&mut self, bytes: usize) {
        let passed = self.stamps.partition_point(|(offset, _)| *offset <= bytes);
        self.stamps.drain(..passed.saturating_sub(1));
        self.buffer.advance(bytes);
        self.shift(bytes);
    }

    fn shift(&mut self, bytes: usize) {
        let offsets = self.stamps.iter_mut().map(|(offset, _)| offset).chain(&mut self.prefix_at);
        offsets.chain([&mut self.scanned]).for_each(|offset| *offset = offset.saturating_sub(bytes));
    }
}
