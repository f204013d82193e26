//! HLS packed audio (RFC 8216 section 3.4): segments of raw frames without a container. A leading ID3 tag gives the
//! first frame's timestamp, on the timeline of the accompanying transport streams.

use std::collections::VecDeque;

use bytes::Bytes;

use super::DemuxedUnit;
use super::audio::{AudioFraming, AudioParser};
use super::clock::ProgramTimeline;
use super::parser::ParserOutput;
use crate::id3;
use crate::media::message::names;
use crate::media::{MessageContent, MessageFormat, MessageQueue, StampedMessage, Track, TrackId};
use crate::time::ClockRate;

/// A streaming demuxer for packed audio segments.
#[derive(Debug, Default)]
pub struct PackedAudioDemuxer {
    parser: Option<AudioParser>,
    clock: ProgramTimeline,
    /// The start of the segment, buffered until its tags are complete.
    head: Vec<u8>,
    /// Whether the segment's audio frames have started.
    is_open: bool,
    /// The first frame's timestamp, from the tags.
    time: Option<i64>,
    units: VecDeque<DemuxedUnit>,
    messages: MessageQueue,
    generation: u32,
    dropped: u32,
}

/// The owner identifier of the `PRIV` frame that holds the timestamp.
const OWNER: &[u8] = b"com.apple.streaming.transportStreamTimestamp\0";

/// The maximum tag size, which leaves room for cover art. Larger tags are not parsed.
const TAG_BYTES_MAX: usize = 1 << 20;

impl PackedAudioDemuxer {
    /// Creates a demuxer that expects the start of a segment.
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether a segment that starts with these bytes is packed audio.
    pub fn begins(bytes: &[u8]) -> bool {
        bytes.starts_with(b"ID3") || framing(bytes).is_some()
    }

    /// Feeds the next bytes. Drain the resulting units before pushing more.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.is_open {
            self.frames(bytes, None);
            return;
        }
        self.head.extend_from_slice(bytes);
        while self.head.starts_with(b"ID3") {
            let Some(length) = id3::tag_length(&self.head) else { return };
            if self.head.len() < length {
                if length > TAG_BYTES_MAX {
                    (self.head, self.is_open, self.dropped) = (Vec::new(), true, self.dropped + 1);
                }
                return;
            }
            let tag = self.head.drain(..length).collect();
            self.read_tag(tag);
        }
        // Three bytes are needed to tell a tag from a frame.
        if self.head.len() < 3 {
            return;
        }
        let (body, time) = (core::mem::take(&mut self.head), self.time.take());
        self.is_open = true;
        if self.parser.is_none() {
            self.parser = framing(&body).map(AudioParser::new);
        }
        // Without a timestamp, continue from the previous segment, or start at the accompanying stream's time.
        let is_first = self.generation == 0 && self.units.is_empty() && self.track().is_none();
        let time = time.or_else(|| is_first.then(|| self.clock.last.unwrap_or_default()));
        self.frames(&body, time);
    }

    fn read_tag(&mut self, tag: Vec<u8>) {
        if let Some(ticks) = id3::frames(&tag).find_map(timestamp_of) {
            self.time = Some(self.clock.place((ticks, None), 0, || None).0);
        }
        // Radio stations put the title beside the timestamp.
        let has_metadata = id3::frames(&tag).any(|frame| timestamp_of(frame).is_none());
        if has_metadata && let Some(ticks) = self.clock.last {
            let content = MessageContent::new(names::ID3, MessageFormat::Binary, tag);
            self.messages.push(StampedMessage { content, micros: ClockRate::VIDEO.to_micros(ticks) });
        }
    }

    fn frames(&mut self, bytes: &[u8], time: Option<i64>) {
        let Some(parser) = &mut self.parser else { return };
        let (generation, units) = (&mut self.generation, &mut self.units);
        self.dropped += parser.take(TrackId(0), &Bytes::copy_from_slice(bytes), time, &mut |output| match output {
            ParserOutput::Renewed(_) => *generation += 1,
            ParserOutput::Unit(taken) => units.push_back(DemuxedUnit { generation: *generation, listed: None, taken }),
        });
    }

    /// Ends the current segment. The next one starts with a tag or a frame.
    pub fn flush(&mut self) {
        let is_cut = self.parser.as_mut().is_some_and(AudioParser::end);
        self.dropped += u32::from(is_cut || !self.head.is_empty());
        (self.head, self.is_open) = (Vec::new(), false);
    }

    /// Returns the next unit.
    pub fn take(&mut self) -> Option<DemuxedUnit> {
        self.units.pop_front()
    }

    /// Returns the tags since the last call that have more than a timestamp.
    pub fn take_messages(&mut self) -> Vec<StampedMessage> {
        self.messages.take()
    }

    /// Unwraps timestamps relative to `ticks`; see [`super::TsDemuxer::follow`].
    pub const fn follow(&mut self, ticks: i64) {
        if self.clock.last.is_none() {
            self.clock.last = Some(ticks);
        }
    }

    /// Returns the single track, once a frame has identified its codec.
    pub fn track(&self) -> Option<Track> {
        self.parser.as_ref()?.track()
    }

    /// Returns a counter that increases whenever the track changes.
    pub const fn generation(&self) -> u32 {
        self.generation
    }

    /// Returns the number of units lost since the last call.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }
}

/// Detects the framing from the sync word. ADTS uses the layer value that is reserved in MPEG audio.
fn framing(bytes: &[u8]) -> Option<AudioFraming> {
    match bytes {
        [0xff, second, ..] if second & 0xf6 == 0xf0 => Some(AudioFraming::Adts),
        [0xff, second, ..] if second & 0xe0 == 0xe0 => Some(AudioFraming::Mpeg),
        [0x0b, 0x77, ..] => Some(AudioFraming::Ac3),
        _ => None,
    }
}

/// Returns the timestamp in 90 kHz ticks, if this frame of a tag holds it.
fn timestamp_of((name, content): (&[u8], &[u8])) -> Option<u64> {
    /// Timestamps have 33 bits.
    const TICKS: u64 = (1 << 33) - 1;
    if name != b"PRIV" {
        return None;
    }
    Some(u64::from_be_bytes(*content.strip_prefix(OWNER)?.first_chunk()?) & TICKS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bitstream::aac::Adts;
    use crate::media::Codec;

    fn tag(ticks: u64) -> Vec<u8> {
        let timestamp = [OWNER, &ticks.to_be_bytes()].concat();
        let frame = |name: &[u8], body: &[u8]| [name, &[0, 0, 0, body.len() as u8, 0, 0], body].concat();
        let frames = [frame(b"TIT2", b"\x03name"), frame(b"PRIV", &timestamp), vec![0; 12]].concat();
        [b"ID3\x04\0\0", &[0, 0, 0, frames.len() as u8][..], &frames].concat()
    }

    fn frames(count: usize) -> Vec<u8> {
        let unit = [0x21, 0x10, 5];
        [&Adts::build(2, 48_000, 2, unit.len()).unwrap()[..], &unit].concat().repeat(count)
    }

    fn take(packed: &mut PackedAudioDemuxer) -> Vec<i64> {
        std::iter::from_fn(|| packed.take()).map(|unit| unit.taken.unit.pts).collect()
    }

    #[test]
    fn id3_tag_sets_frame_timestamps() {
        for portion in [1, 7, 10_000] {
            let mut packed = PackedAudioDemuxer::new();
            let mut times = Vec::new();
            // The second segment has no tag, and the third jumps ahead.
            for segment in [[tag(90_000), frames(2)].concat(), frames(2), [tag(270_000), frames(1)].concat()] {
                assert!(PackedAudioDemuxer::begins(&segment));
                for bytes in segment.chunks(portion) {
                    packed.push(bytes);
                    times.extend(take(&mut packed));
                }
                packed.flush();
            }
            assert_eq!(times, [48_000, 49_024, 50_048, 51_072, 144_000], "{portion}");
            let titles = packed.take_messages().into_iter().map(|it| (it.micros, it.content.payload.to_vec()));
            assert_eq!(Vec::from_iter(titles), [(1_000_000, tag(90_000)), (3_000_000, tag(270_000))]);
            assert!(matches!(packed.track().unwrap().codec, Codec::Aac(_)));
            assert_eq!((packed.take_dropped(), packed.generation()), (0, 0));
        }
    }

    #[test]
    fn timestamps_follow_accompanying_stream() {
        let mut packed = PackedAudioDemuxer::new();
        packed.follow((1 << 33) + 1_000);
        packed.push(&[tag(2_880), frames(1)].concat());
        assert_eq!(take(&mut packed), [((1i64 << 33) + 2_880) * 48 / 90]);
    }

    #[test]
    fn only_truncated_frame_is_dropped() {
        let mut packed = PackedAudioDemuxer::new();
        let whole = [tag(0), frames(2)].concat();
        packed.push(&whole[..whole.len() - 1]);
        packed.flush();
        packed.push(&whole);
        assert_eq!(take(&mut packed).len(), 3);
        assert_eq!(packed.take_dropped(), 1);
        assert!(!PackedAudioDemuxer::begins(b"<html>") && !PackedAudioDemuxer::begins(&[0x47]));
    }
}
