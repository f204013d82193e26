//! A silent AAC track that follows the video's timestamps. Some platforms drop a stream without audio.

use bytes::{Bytes, BytesMut};
use weft_proto::bitstream::aac;
use weft_proto::media::{Codec, Payload, Track, TrackId, Unit};
use weft_proto::rtmp::tag::{TagFormat, write_config, write_unit};
use weft_proto::time::ClockRate;

/// The samples in a frame.
const FRAME_SAMPLES: i64 = 1024;

/// The longest gap in the video that is filled with silence. It bounds the frames that one video frame causes.
const GAP_MICROS_MAX: i64 = 10_000_000;

/// The generator. Pure.
pub(super) struct Silence {
    pub(super) track: Track,
    /// The body of the sequence header.
    pub(super) header: Bytes,
    /// The body of every frame.
    pub(super) frame: Bytes,
    /// The path time of the next frame, in samples.
    next: Option<i64>,
    /// The path time of the video that it has followed last.
    until_micros: i64,
}

impl Silence {
    /// Creates silence in the format of the stream's own audio as far as possible, or else in 44.1 kHz stereo.
    pub(super) fn like(audio: Option<&Codec>) -> Option<Self> {
        let own =
            if let Some(Codec::Aac(own)) = audio { Self::new(own.sample_rate, own.channels.min(2)) } else { None };
        own.or_else(|| Self::new(44_100, 2))
    }

    fn new(hertz: u32, channels: u8) -> Option<Self> {
        let codec = Codec::Aac(aac::config_from_asc(aac::build_asc(aac::LOW_COMPLEXITY, hertz, channels)?).ok()?);
        let unit = Unit {
            track: TrackId(0),
            pts: 0,
            dts: 0,
            captured: None,
            random_access: true,
            discardable: false,
            marker: false,
            payload: Payload::single(Bytes::from_static(aac::silent_frame(channels))),
        };
        let (mut header, mut frame) = (BytesMut::new(), BytesMut::new());
        write_config(&codec, TagFormat::First, &mut header);
        write_unit(&codec, TagFormat::First, &unit, 0, &mut frame)?;
        let track = Track { codec, clock_rate: ClockRate::new(hertz)? };
        Some(Self { track, header: header.freeze(), frame: frame.freeze(), next: None, until_micros: 0 })
    }

    /// Whether it has produced frames since it was created or stopped.
    pub(super) const fn is_running(&self) -> bool {
        self.next.is_some()
    }

    /// Whether it has followed the video up to this path time.
    pub(super) const fn has_covered(&self, micros: i64) -> bool {
        self.is_running() && self.until_micros >= micros
    }

    /// Makes the next frame start at the time that is given then.
    pub(super) const fn stop(&mut self) {
        self.next = None;
    }

    /// Returns the path time of the next frame, if it is due by `micros`.
    pub(super) fn next_due(&mut self, micros: i64) -> Option<i64> {
        self.until_micros = micros;
        let rate = self.track.clock_rate;
        let until = rate.from_micros(micros);
        let next = self.next.filter(|next| rate.to_micros(until - next) <= GAP_MICROS_MAX).unwrap_or(until);
        (next <= until).then(|| {
            self.next = Some(next + FRAME_SAMPLES);
            rate.to_micros(next)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_keep_pace_with_video() {
        let mut silence = Silence::like(None).unwrap();
        let mut frames_until = |micros| std::iter::from_fn(|| silence.next_due(micros)).count();
        assert_eq!((0..=250).map(|frame| frames_until(frame * 40_000)).sum::<usize>(), 431);
        assert_eq!(frames_until(3_600_000_000), 1, "a jump is not filled");
        assert_eq!(frames_until(0), 0);
    }
}
