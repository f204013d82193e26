//! The original's measured rates, and the bitrate that an encoder is given for them.

use std::time::Duration;

use weft_cluster::stream::Stream;
use weft_config::transcode::TranscodeProfile;
use weft_proto::media::Codec;

/// The shortest span from which a bitrate is taken, in microseconds.
const BITRATE_MICROS_MIN: i64 = 900_000;

/// No output is limited to less, in bits per second.
const BITRATE_MIN: f64 = 8_000.0;

/// The largest share of the original's bitrate that a smaller output gets by default.
const SMALLER_SHARE: f64 = 0.7;

/// H.264 needs this many times the bits of a newer codec.
const NEWER_CODEC_GAIN: f64 = 2.0;

/// How often the original is measured again, and the factor by which a bitrate may be off.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);
const BITRATE_ERROR_MAX: u32 = 2;

/// A bitrate is lowered only after this many reviews in a row, so that a scene that varies causes few restarts.
const LOWERING_REVIEWS: u32 = 4;

/// The rates of the original's video, as far as they are known.
#[derive(Clone, Copy, Debug, Default)]
pub struct OriginalRates {
    /// In frames per second.
    pub(super) frames: Option<f64>,
    /// The equivalent H.264 bitrate, in bits per second.
    pub bits: Option<f64>,
}

impl OriginalRates {
    /// Measures the frames in the log.
    pub fn of(stream: &Stream) -> Self {
        let tracks = stream.tracks();
        let Some((id, track)) = tracks.as_ref().and_then(|tracks| tracks.video().next()) else {
            return Self::default();
        };
        let entries = stream.retained(id);
        // Packets of one frame share their time, and the median ignores pauses.
        let mut steps: Vec<i64> =
            entries.windows(2).map(|pair| pair[1].dts_micros - pair[0].dts_micros).filter(|step| *step > 0).collect();
        steps.sort_unstable();
        let Some(&interval) = steps.get(steps.len() / 2) else { return Self::default() };
        let micros = interval * (steps.len() as i64 + 1);
        let mut bytes = entries.iter().map(|entry| entry.published_bytes()).sum::<usize>() as f64;
        // In a still scene the keyframes are most of the bytes, so the newest counts only for the part of its group that has passed.
        let mut keyframes = entries.iter().rev().filter(|entry| entry.unit.random_access);
        if let (Some(newest), Some(last)) = (keyframes.next(), entries.last()) {
            let target_seconds = newest.marks.and_then(|marks| marks.segment).map_or(0, |mark| mark.target_seconds);
            let group = keyframes
                .next()
                .map_or(i64::from(target_seconds) * 1_000_000, |before| newest.dts_micros - before.dts_micros);
            let passed = last.dts_micros - newest.dts_micros + interval;
            bytes -= newest.published_bytes() as f64 * (1.0 - passed as f64 / group.max(passed) as f64);
        }
        let gain =
            if matches!(track.codec, Codec::H265(_) | Codec::Av1(_) | Codec::Vp9(_)) { NEWER_CODEC_GAIN } else { 1.0 };
        Self {
            frames: Some(1e6 / interval as f64),
            bits: (micros >= BITRATE_MICROS_MIN).then(|| bytes * 8e6 * gain / micros as f64),
        }
    }

    /// An output's average bitrate. `assumed_rate` is the frame rate by which the encoder divides it, if it ignores timestamps.
    pub fn bitrate(self, profile: &TranscodeProfile, size: (u16, u16), assumed_rate: Option<f64>) -> u32 {
        let mut bitrate = f64::from(profile.bitrate(size));
        let is_smaller = profile.size(size).1 < size.1 & !1 || profile.frame_rate.is_some();
        if is_smaller
            && profile.bitrate.is_none()
            && let Some(original) = self.bits
        {
            bitrate = bitrate.min(BITRATE_MIN.max(original * SMALLER_SHARE));
        }
        if let Some(assumed) = assumed_rate {
            let limit = profile.frame_rate.map_or(f64::MAX, f64::from);
            bitrate *= assumed / self.frames.unwrap_or(assumed).min(limit);
        }
        bitrate.round() as u32
    }
}

/// Returns once the bitrates of a process are far from those that `due` measures.
pub(super) async fn until_outdated(given: &[u32], due: impl Fn() -> Option<Vec<u32>>) {
    let exceeds =
        |one: &[u32], other: &[u32]| one.iter().zip(other).any(|(one, other)| one / BITRATE_ERROR_MAX >= *other);
    let mut too_high = 0;
    while too_high < LOWERING_REVIEWS {
        tokio::time::sleep(REVIEW_INTERVAL).await;
        let Some(due) = due() else { continue };
        if exceeds(&due, given) {
            return;
        }
        too_high = if exceeds(given, &due) { too_high + 1 } else { 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: (u16, u16) = (1280, 720);

    #[test]
    fn smaller_output_is_lighter_by_default() {
        let quiet = OriginalRates { frames: Some(25.0), bits: Some(60_000.0) };
        for (height, bitrate, expected) in
            [(Some(360), None, 42_000), (Some(360), Some(300_000), 300_000), (None, None, 2_500_000)]
        {
            assert_eq!(
                quiet.bitrate(&TranscodeProfile { height, bitrate, ..TranscodeProfile::default() }, SIZE, None),
                expected
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn bitrate_rises_soon_and_falls_late() {
        for (due, seconds) in [(300, 5), (30, 20), (150, 99)] {
            let began = tokio::time::Instant::now();
            let _ = tokio::time::timeout(Duration::from_secs(99), until_outdated(&[100], || Some(vec![due]))).await;
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }

    #[test]
    fn bitrate_makes_up_for_a_wrong_frame_rate() {
        for (frames, frame_rate, expected) in [(30.0, Some(5), 1_800_000), (10.0, None, 900_000), (60.0, None, 150_000)]
        {
            let profile = TranscodeProfile { bitrate: Some(300_000), frame_rate, ..TranscodeProfile::default() };
            assert_eq!(
                OriginalRates { frames: Some(frames), bits: None }.bitrate(&profile, SIZE, Some(30.0)),
                expected
            );
        }
    }
}
