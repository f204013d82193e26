//! Resamples to the output rate, and keeps the result in step with the timestamps of the input.
//!
//! Encoders take an unbroken sequence of samples. Missing input therefore becomes silence and overlapping input is
//! dropped. Small differences, from jitter or a drifting clock, are absorbed by resampling slightly faster or slower.

use rubato::audioadapter_buffers::direct::InterleavedSlice;
use rubato::{
    Adjustable as _, Async, FixedAsync, Resampler as _, Resizable as _, SincInterpolationParameters,
    SincInterpolationType, WindowFunction,
};

use super::OUTPUT_RATE;
use super::decode::StereoSamples;

/// Output ticks per millisecond.
const MILLISECOND: f64 = OUTPUT_RATE.hertz() as f64 / 1000.0;

/// A longer gap is not filled, but remains one. Opus with DTX sends a packet every 400 ms.
const GAP_MAX: f64 = 1000.0 * MILLISECOND;

/// The bounds of the difference that counts as a gap or an overlap. Between them, it follows the input's jitter.
const STEP_MIN: f64 = 8.0 * MILLISECOND;
const STEP_MAX: f64 = 150.0 * MILLISECOND;

/// The time in which a small difference is corrected.
const SLEW_TIME: f64 = 2000.0 * MILLISECOND;

/// The largest change of speed, which is a twelfth of a semitone.
const SLEW_MAX: f64 = 0.005;

/// The most input frames per call to the resampler.
const CHUNK_FRAMES: usize = 1024;

pub(super) struct TimedResampler {
    rate: u32,
    resampler: Async<f32>,
    /// The timestamp of the next output sample.
    next: i64,
    /// How much later than expected the last input was, and the average of that.
    lateness: f64,
    mean_lateness: f64,
    /// The average change of the lateness.
    jitter: f64,
    output: Vec<f32>,
}

impl TimedResampler {
    /// Creates a resampler for input at `rate` that starts at the timestamp `at`.
    pub(super) fn new(rate: u32, at: i64) -> Result<Self, String> {
        let resampler = resampler(rate)?;
        let next = at - resampler.output_delay() as i64;
        Ok(Self { rate, resampler, next, lateness: 0.0, mean_lateness: 0.0, jitter: 0.0, output: Vec::new() })
    }

    /// The timestamp of the next output sample.
    pub(super) const fn next(&self) -> i64 {
        self.next
    }

    /// Whether input with this timestamp is near enough to continue the output.
    pub(super) fn reaches(&self, at: i64) -> bool {
        self.lateness_of(at).abs() <= GAP_MAX
    }

    fn lateness_of(&self, at: i64) -> f64 {
        at.saturating_sub(self.next) as f64 - self.resampler.output_delay() as f64
    }

    /// Returns the output for samples that start at `at`. Without samples, it returns silence up to then.
    pub(super) fn push(&mut self, at: i64, samples: Option<&StereoSamples>) -> Result<&[f32], String> {
        if let Some(samples) = samples.filter(|samples| samples.rate != self.rate) {
            (self.rate, self.resampler) = (samples.rate, resampler(samples.rate)?);
        }
        self.output.clear();
        let mut input = samples.map_or(&[][..], |samples| &samples.interleaved);
        let mut lateness = self.lateness_of(at);
        let is_step = samples.is_none() || lateness.abs() > (self.jitter * 4.0).clamp(STEP_MIN, STEP_MAX);
        if samples.is_some() {
            self.jitter += ((lateness - self.lateness).abs().min(STEP_MAX) - self.jitter) / 8.0;
        }
        if is_step {
            let frames = (lateness.abs() * f64::from(self.rate) / f64::from(OUTPUT_RATE.hertz())) as usize;
            match lateness > 0.0 {
                true => self.resample(&vec![0.0; frames * 2])?,
                false => input = input.get(frames * 2..).unwrap_or_default(),
            }
            lateness = 0.0;
        }
        self.lateness = lateness;
        self.mean_lateness += (lateness - self.mean_lateness) / 16.0;
        let slew = (self.mean_lateness / SLEW_TIME).clamp(-SLEW_MAX, SLEW_MAX);
        self.resampler.set_resample_ratio_relative(1.0 + slew, false).map_err(|error| error.to_string())?;
        self.resample(input)?;
        Ok(&self.output)
    }

    fn resample(&mut self, input: &[f32]) -> Result<(), String> {
        input
            .chunks(CHUNK_FRAMES * 2)
            .try_for_each(|chunk| self.resample_chunk(chunk).map_err(|error| error.to_string()))
    }

    fn resample_chunk(&mut self, chunk: &[f32]) -> Result<(), Box<dyn std::error::Error>> {
        self.resampler.set_chunk_size(chunk.len() / 2)?;
        let (start, frames_max) = (self.output.len(), self.resampler.output_frames_max());
        self.output.resize(start + frames_max * 2, 0.0);
        let input = InterleavedSlice::new(chunk, 2, chunk.len() / 2)?;
        let mut output = InterleavedSlice::new_mut(&mut self.output[start..], 2, frames_max)?;
        let (_, written) = self.resampler.process_into_buffer(&input, &mut output, None)?;
        self.output.truncate(start + written * 2);
        self.next += written as i64;
        Ok(())
    }
}

fn resampler(rate: u32) -> Result<Async<f32>, String> {
    let parameters = SincInterpolationParameters {
        sinc_len: 64,
        f_cutoff: None,
        oversampling_factor: 128,
        interpolation: SincInterpolationType::Linear,
        window: WindowFunction::Blackman,
    };
    let ratio = f64::from(OUTPUT_RATE.hertz()) / f64::from(rate);
    Async::new_sinc(ratio, 1.0 + SLEW_MAX * 2.0, &parameters, CHUNK_FRAMES, 2, FixedAsync::Input)
        .map_err(|error| error.to_string())
}
