//! Fills gaps and joins cuts without clicks.
//!
//! Audio that was passed on cannot be faded any more. A gap therefore continues the last pitch period and fades that
//! out, much like ITU-T G.711 appendix I. The audio after a gap or a cut is faded in over the same continuation.

use std::f32::consts::PI;

/// The range of pitch periods, and the length of the audio that is compared to find one, in microseconds.
const PERIOD_MIN: usize = 2_500;
const PERIOD_MAX: usize = 20_000;
const MATCH_LENGTH: usize = 10_000;

/// A continuation keeps its level for the first time, and reaches silence after the second.
const SUSTAIN: usize = 10_000;
const FADE_OUT: usize = 50_000;

const CROSSFADE: usize = 10_000;

/// The time in which the step at the start of a continuation is evened out.
const STEP_DECAY: usize = 2_000;

/// The search for a period compares samples at this rate at most, which bounds its cost.
const SEARCH_RATE: usize = 12_000;

type SamplePair = [f32; 2];

pub(super) struct Splicer {
    rate: usize,
    /// The most recent audio, oldest first. It starts as silence.
    history: Vec<SamplePair>,
    continuation: Option<RepeatedPeriod>,
    /// The samples of the current crossfade that are done.
    crossfaded: usize,
}

/// Repeats one pitch period.
struct RepeatedPeriod {
    period: Vec<SamplePair>,
    position: usize,
    sustain: usize,
    fade_out: usize,
}

impl Splicer {
    /// Creates a splicer that fades in from silence.
    pub(super) fn new(rate: u32) -> Self {
        let mut splicer = Self { rate: rate as usize, history: Vec::new(), continuation: None, crossfaded: 0 };
        splicer.history = vec![[0.0; 2]; splicer.samples(PERIOD_MAX + MATCH_LENGTH)];
        splicer.fill(0);
        splicer
    }

    /// Returns `count` interleaved samples in place of missing ones. Zero marks a cut.
    pub(super) fn fill(&mut self, count: usize) -> Vec<f32> {
        let ongoing = self.continuation.take().filter(|_| self.crossfaded == 0);
        let mut continuation = ongoing.unwrap_or_else(|| self.continue_history());
        let filled: Vec<SamplePair> = (0..count).map(|_| continuation.advance()).collect();
        self.continuation = Some(continuation);
        self.crossfaded = 0;
        self.remember(&filled);
        filled.into_flattened()
    }

    /// Takes real audio, and fades it in if it follows a gap or a cut.
    pub(super) fn pass(&mut self, interleaved: &mut [f32]) {
        let pairs = interleaved.as_chunks_mut().0;
        let length = self.samples(CROSSFADE);
        if let Some(continuation) = &mut self.continuation {
            for pair in pairs.iter_mut().take(length - self.crossfaded) {
                let old = continuation.advance();
                let share = fade(self.crossfaded, length);
                *pair = [0, 1].map(|side| old[side] * share + pair[side] * (1.0 - share));
                self.crossfaded += 1;
            }
        }
        self.continuation.take_if(|_| self.crossfaded == length);
        self.remember(pairs);
    }

    fn continue_history(&self) -> RepeatedPeriod {
        let start = self.history.len() - self.pitch_period();
        let mut period = self.history[start..].to_vec();
        // The period is shifted to start where it ends, so that it follows both the history and itself smoothly.
        let before = self.history[start - 1];
        let last = period[period.len() - 1];
        let decay = self.samples(STEP_DECAY);
        for (index, pair) in period.iter_mut().take(decay).enumerate() {
            *pair = [0, 1].map(|side| pair[side] + (last[side] - before[side]) * fade(index, decay));
        }
        RepeatedPeriod { period, position: 0, sustain: self.samples(SUSTAIN), fade_out: self.samples(FADE_OUT) }
    }

    /// The distance at which the history is most like its end.
    fn pitch_period(&self) -> usize {
        let start = self.history.len() - self.samples(MATCH_LENGTH);
        let difference = |period: usize| {
            let pairs = self.history[start..].iter().zip(&self.history[start - period..]);
            let compared = pairs.step_by(self.rate.div_ceil(SEARCH_RATE));
            compared.map(|(new, old)| (new[0] - old[0]).powi(2) + (new[1] - old[1]).powi(2)).sum::<f32>()
        };
        let candidates =
            (self.samples(PERIOD_MIN)..self.samples(PERIOD_MAX)).map(|period| (period, difference(period)));
        candidates.min_by(|a, b| a.1.total_cmp(&b.1)).map_or(1, |(period, _)| period)
    }

    fn remember(&mut self, pairs: &[SamplePair]) {
        let recent = &pairs[pairs.len().saturating_sub(self.history.len())..];
        self.history.drain(..recent.len());
        self.history.extend_from_slice(recent);
    }

    const fn samples(&self, micros: usize) -> usize {
        (self.rate as u64 * micros as u64 / 1_000_000) as usize
    }
}

impl RepeatedPeriod {
    fn advance(&mut self) -> SamplePair {
        let gain = fade(self.position.saturating_sub(self.sustain), self.fade_out);
        let pair = self.period[self.position % self.period.len()];
        self.position = self.position.saturating_add(1);
        pair.map(|sample| sample * gain)
    }
}

/// A gain that falls smoothly from one to zero over `length` samples.
fn fade(position: usize, length: usize) -> f32 {
    if position < length { 0.5 + 0.5 * (PI * position as f32 / length as f32).cos() } else { 0.0 }
}
