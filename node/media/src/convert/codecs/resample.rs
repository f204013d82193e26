//! Turns frames into an unbroken sequence of samples at the output rate, as `timing` decides.

use rubato::audioadapter_buffers::direct::InterleavedSlice;
use rubato::{
    Adjustable as _, Async, FixedAsync, Resampler as _, Resizable as _, SincInterpolationParameters,
    SincInterpolationType, WindowFunction,
};

use super::OUTPUT_RATE;
use super::decode::StereoSamples;
use super::splice::Splicer;
use super::timing::{STRETCH_MAX, SampleTimeline};

/// The most input frames per call to the resampler.
const CHUNK_FRAMES: usize = 1024;

pub(super) struct TimedResampler {
    pub(super) timeline: SampleTimeline,
    rate: u32,
    resampler: Async<f32>,
    splicer: Splicer,
    /// The time that the next input sample gets.
    expected: f64,
    /// The input that is still to be dropped, in output ticks.
    surplus: f64,
    output: Vec<f32>,
}

impl TimedResampler {
    /// Creates a resampler for input at `rate` that starts at the timestamp `at`.
    pub(super) fn new(rate: u32, at: i64) -> Result<Self, String> {
        Ok(Self {
            timeline: SampleTimeline::default(),
            rate,
            resampler: resampler(rate)?,
            splicer: Splicer::new(rate),
            expected: at as f64,
            surplus: 0.0,
            output: Vec::new(),
        })
    }

    /// How many ticks the output starts before the input.
    pub(super) fn delay(&self) -> i64 {
        self.resampler.output_delay() as i64
    }

    /// How much later than the next sample this timestamp is.
    pub(super) fn lateness_of(&self, at: i64) -> f64 {
        at as f64 - self.expected + self.surplus
    }

    /// Adds a frame's samples.
    pub(super) fn push(&mut self, samples: StereoSamples) -> Result<(), String> {
        let duration = samples.duration();
        let stretch = self.timeline.stretch();
        self.add(samples, stretch)?;
        self.timeline.advance(duration, stretch);
        Ok(())
    }

    /// Adds the samples that a decoder has made up for a gap.
    pub(super) fn push_concealed(&mut self, samples: StereoSamples) -> Result<(), String> {
        self.add(samples, 1.0)?;
        // The Opus decoder leaves a small step 2.5 ms into the next frame, which a crossfade hides.
        self.splicer.fill(0);
        Ok(())
    }

    /// Fills a gap of this many ticks.
    pub(super) fn fill(&mut self, ticks: f64) -> Result<(), String> {
        let filled = self.splicer.fill(self.samples_in(ticks));
        self.resample(&filled, 1.0)
    }

    /// Drops this many ticks of the coming input.
    pub(super) fn cut(&mut self, ticks: f64) {
        self.surplus += ticks;
        self.splicer.fill(0);
    }

    /// Returns the interleaved output since the last call.
    pub(super) fn take_output(&mut self) -> Vec<f32> {
        std::mem::take(&mut self.output)
    }

    fn add(&mut self, mut samples: StereoSamples, stretch: f64) -> Result<(), String> {
        if samples.rate != self.rate {
            let old_delay = self.delay();
            self.rate = samples.rate;
            self.resampler = resampler(samples.rate)?;
            self.splicer = Splicer::new(samples.rate);
            self.expected += (self.delay() - old_delay) as f64;
        }
        let dropped = self.surplus.min(samples.duration());
        self.surplus -= dropped;
        let kept = samples.interleaved.get_mut(self.samples_in(dropped) * 2..).unwrap_or_default();
        self.splicer.pass(kept);
        self.resample(kept, stretch)
    }

    fn samples_in(&self, ticks: f64) -> usize {
        (ticks * f64::from(self.rate) / f64::from(OUTPUT_RATE.hertz())).round() as usize
    }

    fn resample(&mut self, input: &[f32], stretch: f64) -> Result<(), String> {
        self.resampler.set_resample_ratio_relative(stretch, false).map_err(|error| error.to_string())?;
        self.expected += (input.len() / 2) as f64 * stretch * f64::from(OUTPUT_RATE.hertz()) / f64::from(self.rate);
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
    Async::new_sinc(ratio, 1.0 + STRETCH_MAX * 2.0, &parameters, CHUNK_FRAMES, 2, FixedAsync::Input)
        .map_err(|error| error.to_string())
}
