//! DTS estimation for streams that carry only a PTS.

use bytes::Bytes;
use smallvec::SmallVec;

use super::{FrameRate, h264, h265};
use crate::media::Codec;

/// Derives decoding times for streams that carry only presentation times (RTP).
///
/// With a reorder depth of n, at most n of the frames decoded before a frame are shown after it. A frame's DTS is
/// therefore the (n + 1)-th highest PTS so far. The depth comes from the SPS and grows if a frame needs more. If the
/// SPS does not specify it, the depth starts at 0 and the DTS does not immediately follow a forward jump of the PTS,
/// because the skipped frames may still arrive.
///
/// The DTS never exceeds `pts`. It only decreases if `pts` falls below an earlier DTS: after a restart (a step back
/// of more than ten seconds or sixteen frames), or when frames are reordered more than the SPS declared.
#[derive(Clone, Debug)]
pub struct DtsEstimator {
    depth: ReorderDepth,
    /// The highest presentation times so far, highest first.
    highest: SmallVec<i64, { DEPTH_MAX + 1 }>,
    last: Option<LastTimestamps>,
    /// The SPS from which the depth was read.
    sps: Bytes,
}

#[derive(Clone, Copy, Debug)]
struct ReorderDepth {
    frames: usize,
    /// Whether the SPS declares the depth. Otherwise it is an estimate that can grow.
    certain: bool,
    /// Estimated frame duration in ticks.
    step: i64,
}

#[derive(Clone, Copy, Debug)]
struct LastTimestamps {
    pts: i64,
    dts: i64,
    /// The difference between this PTS and the previous one.
    leap: i64,
}

/// The maximum reorder depth of H.264 and H.265, in frames.
const DEPTH_MAX: usize = 16;

/// Ticks per second. Streams without a DTS arrive over RTP, where video uses a 90 kHz clock (RFC 3551 section 5).
const SECOND: i64 = 90_000;

/// A larger PTS jump counts as a restart.
const JUMP: i64 = 10 * SECOND;

/// The default frame duration in ticks: 1/60 s, the shortest in common use.
const STEP: i64 = SECOND / 60;

impl DtsEstimator {
    /// Creates an estimator from the codec's current parameter sets.
    pub fn new(codec: &Codec) -> Self {
        let sps = sps_of(codec).cloned().unwrap_or_default();
        Self { depth: ReorderDepth::of(codec), highest: SmallVec::new(), last: None, sps }
    }

    /// Returns the DTS of the next unit in decoding order. `codec` must include any changes that this unit brings.
    pub fn dts(&mut self, pts: i64, random_access: bool, codec: &Codec) -> i64 {
        match codec {
            Codec::H264(_) | Codec::H265(_) => {}
            // Each RTP packet of such a frame is a unit.
            Codec::Opaque(config) if config.mpeg_standard().is_some() => match self.last {
                Some(last) if last.pts == pts => return last.dts,
                _ => {}
            },
            _ => return pts,
        }
        if random_access {
            self.follow(codec);
        }
        let jumped = self.last.is_some_and(|last| pts.saturating_sub(last.pts).saturating_abs() > JUMP);
        if jumped || self.later_than(pts) > DEPTH_MAX {
            self.restart(codec);
        }
        let dts = self.next(pts).min(pts);
        let leap = self.last.map_or(0, |last| pts.saturating_sub(last.pts));
        self.last = Some(LastTimestamps { pts, dts, leap });
        dts
    }

    /// Applies a changed SPS. Keeps the estimated depth if the new SPS does not declare one.
    fn follow(&mut self, codec: &Codec) {
        if let Some(sps) = sps_of(codec).filter(|sps| **sps != self.sps) {
            self.sps = sps.clone();
            let depth = ReorderDepth::of(codec);
            self.depth = ReorderDepth { frames: if depth.certain { depth.frames } else { self.depth.frames }, ..depth };
        }
    }

    fn restart(&mut self, codec: &Codec) {
        self.depth = ReorderDepth::of(codec);
        self.highest.clear();
        self.last = None;
    }

    /// Counts the frames seen so far that are shown after `pts`.
    fn later_than(&self, pts: i64) -> usize {
        self.highest.partition_point(|high| *high > pts)
    }

    fn next(&mut self, pts: i64) -> i64 {
        let later = self.later_than(pts);
        self.highest.truncate(DEPTH_MAX);
        self.highest.insert(later, pts);
        let grown = later > self.depth.frames;
        self.depth.frames = self.depth.frames.max(later);
        let Some(last) = self.last else {
            return pts.saturating_sub(self.depth.step * self.depth.frames as i64);
        };
        let leaps = !self.depth.certain && self.leaps(pts, last);
        let step_on = last.dts.saturating_add(self.depth.step);
        let dts = match self.highest.get(self.depth.frames) {
            Some(shown) if !leaps && !grown => *shown,
            // Too few frames so far, or a jump: advance one frame, but not past the frame being shown.
            Some(shown) => step_on.min(*shown),
            None => step_on.min(self.highest.last().copied().unwrap_or(pts)),
        };
        dts.max(last.dts)
    }

    /// Whether `pts` skips frames that may still arrive. Two forward steps in a row update the frame duration instead.
    fn leaps(&mut self, pts: i64, last: LastTimestamps) -> bool {
        let leap = pts.saturating_sub(last.pts);
        if leap > 0 && last.leap > 0 {
            self.depth.step = last.leap;
        }
        self.depth.frames == 0 && leap > self.depth.step.saturating_add(self.depth.step / 2)
    }
}

impl ReorderDepth {
    fn of(codec: &Codec) -> Self {
        let (frames, rate) = match codec {
            Codec::H264(config) => match config.sps.first().and_then(|sps| h264::Sps::parse(sps).ok()) {
                Some(sps) => (sps.reorder_frames, sps.frame_rate),
                None => (None, None),
            },
            Codec::H265(config) => match config.sps.first().and_then(|sps| h265::Sps::parse(sps).ok()) {
                Some(sps) => (Some(sps.reorder_pictures), sps.frame_rate),
                None => (None, None),
            },
            _ => (None, None),
        };
        Self {
            frames: frames.map_or(0, |frames| usize::from(frames).min(DEPTH_MAX)),
            certain: frames.is_some(),
            step: rate.and_then(step_of).unwrap_or(STEP),
        }
    }
}

/// Returns the frame duration in ticks if the rate is plausible: 1 to 240 frames per second.
fn step_of(rate: FrameRate) -> Option<i64> {
    let step = i64::from(rate.den) * SECOND / i64::from(rate.num);
    (SECOND / 240..=SECOND).contains(&step).then_some(step)
}

fn sps_of(codec: &Codec) -> Option<&Bytes> {
    match codec {
        Codec::H264(config) => config.sps.first(),
        Codec::H265(config) => config.sps.first(),
        _ => None,
    }
}

#[cfg(test)]
#[path = "dts_tests.rs"]
mod tests;
