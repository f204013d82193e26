//! Sound without a container, as HLS has it (RFC 8216 section 3.4): segments of bare frames behind an ID3 tag that says when the first
//! one plays, in the time of the transport streams beside it.

use std::collections::VecDeque;

use bytes::Bytes;

use super::audio::{AudioFraming, AudioParser};
use super::parser::ParserOutput;
use super::{DemuxedUnit, PtsUnwrapper};
use crate::media::{Track, TrackId};

/// Segments of bare sound on their way in.
#[derive(Debug, Default)]
pub struct PackedAudioDemuxer {
    sound: Option<AudioParser>,
    clock: PtsUnwrapper,
    /// The segment's beginning, until its tags have been read.
    head: Vec<u8>,
    /// Frames have begun.
    is_open: bool,
    /// What the tags say of the first frame.
    time: Option<i64>,
    units: VecDeque<DemuxedUnit>,
    generation: u32,
    dropped: u32,
}

/// Whose private frame says the time.
const OWNER: &[u8] = b"com.apple.streaming.transportStreamTimestamp\0";

/// Bytes of a tag's head, and of a frame's head in it (ID3 version 2.4 sections 3.1 and 4).
const HEAD_BYTES: usize = 10;

/// A tag may hold a picture of the station; larger ones are not read.
const TAG_BYTES_MAX: usize = 1 << 20;

impl PackedAudioDemuxer {
    /// Begins with a segment.
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether a segment that begins so is one of bare sound.
    pub fn begins(bytes: &[u8]) -> bool {
        bytes.starts_with(b"ID3") || framing(bytes).is_some()
    }

    /// Takes the next bytes. Take what comes out of them before the next ones.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.is_open {
            self.frames(bytes, None);
            return;
        }
        self.head.extend_from_slice(bytes);
        while self.head.starts_with(b"ID3") {
            let Some(length) = tag_length(&self.head) else { return };
            if self.head.len() < length {
                if length > TAG_BYTES_MAX {
                    (self.head, self.is_open, self.dropped) = (Vec::new(), true, self.dropped + 1);
                }
                return;
            }
            let ticks = time_of(&self.head[HEAD_BYTES..length]);
            self.time = ticks.map(|ticks| self.clock.unwrap(ticks, None).0).or(self.time);
            self.head.drain(..length);
        }
        // A tag's name, or two bytes of a frame.
        if self.head.len() < 3 {
            return;
        }
        let (body, time) = (core::mem::take(&mut self.head), self.time.take());
        self.is_open = true;
        if self.sound.is_none() {
            self.sound = framing(&body).map(AudioParser::new);
        }
        // Who says no time goes on after the segment before, or begins with what is beside it.
        let is_first = self.generation == 0 && self.units.is_empty() && self.track().is_none();
        let time = time.or_else(|| is_first.then(|| self.clock.last.unwrap_or_default()));
        self.frames(&body, time);
    }

    fn frames(&mut self, bytes: &[u8], time: Option<i64>) {
        let Some(sound) = &mut self.sound else { return };
        let (generation, units) = (&mut self.generation, &mut self.units);
        self.dropped += sound.take(TrackId(0), &Bytes::copy_from_slice(bytes), time, &mut |output| match output {
            ParserOutput::Renewed => *generation += 1,
            ParserOutput::Unit(taken) => units.push_back(DemuxedUnit { generation: *generation, taken }),
        });
    }

    /// A segment is over: the next one begins with a tag or a frame.
    pub fn flush(&mut self) {
        let is_cut = self.sound.as_mut().is_some_and(AudioParser::end);
        self.dropped += u32::from(is_cut || !self.head.is_empty());
        (self.head, self.is_open) = (Vec::new(), false);
    }

    /// The next unit.
    pub fn take(&mut self) -> Option<DemuxedUnit> {
        self.units.pop_front()
    }

    /// Times near this one are meant, see [`super::TsDemuxer::follow`].
    pub const fn follow(&mut self, ticks: i64) {
        if self.clock.last.is_none() {
            self.clock.last = Some(ticks);
        }
    }

    /// The only track, once a frame has told what it is.
    pub fn track(&self) -> Option<Track> {
        self.sound.as_ref()?.track()
    }

    /// Counts the tracks: a unit of a higher one belongs to another.
    pub const fn generation(&self) -> u32 {
        self.generation
    }

    /// Units lost since the last call.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }
}

/// The sound that begins with these bytes: ADTS has the layer that MPEG audio has not.
fn framing(bytes: &[u8]) -> Option<AudioFraming> {
    match bytes {
        [0xff, second, ..] if second & 0xf6 == 0xf0 => Some(AudioFraming::Adts),
        [0xff, second, ..] if second & 0xe0 == 0xe0 => Some(AudioFraming::Mpeg),
        [0x0b, 0x77, ..] => Some(AudioFraming::Ac3),
        _ => None,
    }
}

/// Bytes of a tag with head and foot; `None` while they are not told.
fn tag_length(tag: &[u8]) -> Option<usize> {
    const HAS_FOOT: u8 = 0x10;
    let head: &[u8; HEAD_BYTES] = tag.first_chunk()?;
    let foot = if head[5] & HAS_FOOT == 0 { 0 } else { HEAD_BYTES };
    Some(HEAD_BYTES + synchsafe(&head[6..]) + foot)
}

/// Seven bits of each byte.
fn synchsafe(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f))
}

/// The time that a tag's frames say, in ticks of 90 kHz.
fn time_of(mut frames: &[u8]) -> Option<u64> {
    /// The time has 33 bits.
    const TICKS: u64 = (1 << 33) - 1;
    while let Some((head, rest)) = frames.split_first_chunk::<HEAD_BYTES>() {
        let length = synchsafe(&head[4..8]);
        let body = rest.get(..length)?;
        if head.starts_with(b"PRIV")
            && let Some(time) = body.strip_prefix(OWNER)
        {
            return Some(u64::from_be_bytes(*time.first_chunk()?) & TICKS);
        }
        // Behind the last one there may be padding.
        frames = if head[0] == 0 { &[] } else { &rest[length..] };
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bitstream::aac::Adts;
    use crate::media::Codec;

    fn tag(ticks: u64) -> Vec<u8> {
        let said = [OWNER, &ticks.to_be_bytes()].concat();
        let frame = |name: &[u8], body: &[u8]| [name, &[0, 0, 0, body.len() as u8, 0, 0], body].concat();
        let frames = [frame(b"TIT2", b"\x03name"), frame(b"PRIV", &said), vec![0; 12]].concat();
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
    fn frames_have_the_time_that_the_tag_says() {
        for portion in [1, 7, 10_000] {
            let mut packed = PackedAudioDemuxer::new();
            let mut times = Vec::new();
            // The second segment says nothing, the third leaps.
            for segment in [[tag(90_000), frames(2)].concat(), frames(2), [tag(270_000), frames(1)].concat()] {
                assert!(PackedAudioDemuxer::begins(&segment));
                for bytes in segment.chunks(portion) {
                    packed.push(bytes);
                    times.extend(take(&mut packed));
                }
                packed.flush();
            }
            assert_eq!(times, [48_000, 49_024, 50_048, 51_072, 144_000], "{portion}");
            assert!(matches!(packed.track().unwrap().codec, Codec::Aac(_)));
            assert_eq!((packed.take_dropped(), packed.generation()), (0, 0));
        }
    }

    #[test]
    fn times_are_those_of_the_stream_beside_it() {
        let mut packed = PackedAudioDemuxer::new();
        packed.follow((1 << 33) + 1_000);
        packed.push(&[tag(2_880), frames(1)].concat());
        assert_eq!(take(&mut packed), [((1i64 << 33) + 2_880) * 48 / 90]);
    }

    #[test]
    fn what_is_cut_is_lost_and_no_more() {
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
