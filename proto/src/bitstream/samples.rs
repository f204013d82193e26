//! Audio sample counts, and recovery of exact timestamps from rounded ones.

use super::{aac, ac3, flac, mpeg_audio, opus};
use crate::media::{Codec, Payload};
use crate::time::ClockRate;

/// Recovers exact audio timestamps from rounded ones. A frame starts where the previous one ended, unless its
/// timestamp indicates a gap.
#[derive(Clone, Copy, Debug)]
pub struct SampleClock {
    sample_rate: ClockRate,
    /// Where the next frame begins, in samples.
    next: Option<i64>,
}

/// Tolerance for containers with millisecond timestamps, which round both the first frame and the current one.
const ROUNDING_MICROS: i64 = 1_200;

impl SampleClock {
    /// Creates a clock for the given sample rate.
    pub const fn new(sample_rate: ClockRate) -> Self {
        Self { sample_rate, next: None }
    }

    /// Returns the exact start, in ticks of `rate`, of a frame with the timestamp `micros`. `samples` is the frame's
    /// length, if known.
    pub fn ticks(&mut self, micros: i64, samples: Option<u32>, rate: ClockRate) -> i64 {
        let stamped = self.sample_rate.from_micros(micros);
        let tolerance = self.sample_rate.from_micros(ROUNDING_MICROS);
        let begin = self.next.filter(|next| next.abs_diff(stamped) <= tolerance as u64).unwrap_or(stamped);
        self.next = samples.map(|samples| begin.saturating_add(i64::from(samples)));
        if rate == self.sample_rate {
            return begin;
        }
        let (ticks, samples) = (i128::from(rate.hertz()), i128::from(self.sample_rate.hertz()));
        (i128::from(begin) * ticks + samples / 2).div_euclid(samples) as i64
    }
}

/// Returns a codec's clock rate outside of RTP and, for audio, its sample rate. MPEG audio uses the video clock
/// (RFC 3551 section 4.5.13).
pub fn rates(codec: &Codec) -> (ClockRate, Option<ClockRate>) {
    let sample_rate = match codec {
        Codec::Aac(config) => config.sample_rate,
        Codec::Opus(_) => opus::SAMPLE_RATE,
        Codec::MpegAudio(config) => config.sample_rate,
        Codec::Ac3(config) => config.sample_rate,
        Codec::Flac(config) => config.sample_rate,
        Codec::G711(_, layout) => layout.sample_rate,
        Codec::Lpcm(config) => config.sample_rate,
        _ => 0,
    };
    let samples = ClockRate::new(sample_rate);
    let clock = samples.filter(|_| !matches!(codec, Codec::MpegAudio(_))).unwrap_or(ClockRate::VIDEO);
    (clock, samples)
}

/// Returns the samples per channel in a frame, if the codec or the frame specifies them.
pub fn samples_of(codec: &Codec, payload: &Payload) -> Option<u32> {
    let head = |head: &mut [u8]| payload.frames().next().map_or(0, |frame| frame.copy_prefix(head));
    let mut bytes = [0; flac::HEAD];
    match codec {
        Codec::Aac(config) => aac::AudioSpecificConfig::parse(&config.asc).ok().map(|asc| u32::from(asc.frame_samples)),
        Codec::Ac3(_) => Some(ac3::FRAME_SAMPLES),
        Codec::Opus(_) => {
            let len = head(&mut bytes[..2]);
            opus::packet_samples(&bytes[..len])
        }
        Codec::MpegAudio(_) => {
            head(&mut bytes);
            mpeg_audio::MpegAudioFrameHeader::parse(&bytes).ok().map(|header| header.samples.into())
        }
        Codec::Flac(_) => {
            let len = head(&mut bytes);
            flac::frame_samples(&bytes[..len])
        }
        Codec::G711(_, layout) => Some((payload.len() / usize::from(layout.channels.max(1))) as u32),
        Codec::Lpcm(config) => Some(
            (payload.len() / usize::from(config.channels.max(1)) / usize::from(config.bit_depth / 8).max(1)) as u32,
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounded_timestamps_become_exact() {
        let rate = ClockRate::new(44_100).unwrap();
        let mut clock = SampleClock::new(rate);
        for frame in 0..5_000i64 {
            let exact = frame * 1024;
            // Rounded down, as encoders do.
            let micros = exact * 1_000 / 44_100 * 1_000;
            assert_eq!(clock.ticks(micros, Some(1024), rate), exact, "{frame}");
        }
    }

    #[test]
    fn gaps_are_preserved() {
        let rate = ClockRate::new(48_000).unwrap();
        let mut clock = SampleClock::new(rate);
        clock.ticks(0, Some(960), rate);
        assert_eq!(clock.ticks(100_000, Some(960), rate), 4_800);
        assert_eq!(clock.ticks(120_000, Some(960), rate), 5_760);
    }

    #[test]
    fn converts_samples_to_other_clock_rates() {
        let mut clock = SampleClock::new(ClockRate::new(44_100).unwrap());
        let ticks: Vec<i64> =
            (0..4).map(|n| clock.ticks(n * 26_122 / 1_000 * 1_000, Some(1152), ClockRate::VIDEO)).collect();
        assert_eq!(ticks, [0, 2351, 4702, 7053]);
    }

    #[test]
    fn extreme_timestamps_do_not_panic() {
        let rate = ClockRate::new(48_000).unwrap();
        let mut clock = SampleClock::new(rate);
        for micros in [i64::MAX, i64::MIN, 0, i64::MAX] {
            clock.ticks(micros, Some(u32::MAX), ClockRate::VIDEO);
        }
    }
}
