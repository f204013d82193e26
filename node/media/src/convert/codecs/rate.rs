//! Measures the sample rate that timestamps show, such as 16 kHz for G.711 that a camera declares as 8 kHz.

use super::OUTPUT_RATE;

const STANDARD_RATES: [u32; 9] = [8_000, 11_025, 12_000, 16_000, 22_050, 24_000, 32_000, 44_100, 48_000];

/// How far a frame may be from a standard rate.
const TOLERANCE: f64 = 0.01;

/// The frames in a row that must show the same rate. Coarse timestamps can mimic a neighbouring rate for 12.
const FRAMES_TO_AGREE: u32 = 16;

#[derive(Default)]
pub(super) struct RateMeter {
    /// The last frame's timestamp in ticks of the output, and its samples.
    last: Option<(i64, usize)>,
    /// The rate that the last frames showed, and how many they were.
    candidate: Option<u32>,
    streak: u32,
    measured: Option<u32>,
}

impl RateMeter {
    /// Notes a frame. Returns the measured rate, or the declared one until there is a measurement.
    pub(super) fn measure(&mut self, at: i64, samples: usize, declared: u32) -> u32 {
        if let Some((last_at, last_samples)) = self.last.replace((at, samples)) {
            let rate = last_samples as f64 * f64::from(OUTPUT_RATE.hertz()) / at.saturating_sub(last_at) as f64;
            let mut known = [declared].into_iter().chain(STANDARD_RATES);
            let shown = known.find(|known| (rate / f64::from(*known) - 1.0).abs() <= TOLERANCE);
            self.streak = if shown == self.candidate { self.streak.saturating_add(1) } else { 1 };
            self.candidate = shown;
            if self.streak >= FRAMES_TO_AGREE && shown.is_some() {
                self.measured = shown.filter(|shown| *shown != declared);
            }
        }
        self.measured.unwrap_or(declared)
    }
}
