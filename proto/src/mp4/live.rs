//! Times the fragments of a live stream that have one frame each.
//!
//! A frame is sent before the next one shows how long it lasts, and browsers drop video up to the next keyframe if a
//! duration is much too short. Each frame is therefore decoded at the previous one's time, and lasts until its own.

use crate::media::{Kind, Track};

/// A longer step between two frames, in microseconds, is a gap.
const FRAME_MICROS_MAX: i64 = 2_000_000;

/// The same for a reader that gets only keyframes.
const KEYFRAME_MICROS_MAX: i64 = 60_000_000;

/// Follows one video track. Audio has durations of its own, and may pass through it.
#[derive(Clone, Copy, Debug)]
pub struct FrameTiming {
    last_dts: Option<i64>,
    frame_micros_max: i64,
}

/// The decoding times of a fragment's frame, in ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameSpan {
    /// When it is decoded.
    pub dts: i64,
    /// When it ends, if that is known; see [`durations`](super::durations()).
    pub next_dts: Option<i64>,
}

impl FrameTiming {
    /// Creates the timing for all frames of a track, or for its keyframes.
    pub const fn new(has_only_keyframes: bool) -> Self {
        Self {
            last_dts: None,
            frame_micros_max: if has_only_keyframes { KEYFRAME_MICROS_MAX } else { FRAME_MICROS_MAX },
        }
    }

    /// Whether it has timed a frame of video since the last restart.
    pub const fn has_begun(&self) -> bool {
        self.last_dts.is_some()
    }

    /// Forgets the last frame.
    pub const fn restart(&mut self) {
        self.last_dts = None;
    }

    /// Times the next frame of a track.
    pub fn span(&mut self, track: &Track, dts: i64) -> FrameSpan {
        if track.kind() != Kind::Video {
            return FrameSpan { dts, next_dts: None };
        }
        let is_recent = |last: &i64| (0..=self.frame_micros_max).contains(&track.clock_rate.to_micros(dts - last));
        let last_dts = self.last_dts.filter(is_recent);
        self.last_dts = Some(dts);
        match last_dts {
            Some(last_dts) => FrameSpan { dts: last_dts, next_dts: Some(dts) },
            // A first frame needs a decoding time before that of the second, which is its own.
            None => FrameSpan { dts: dts - 1, next_dts: None },
        }
    }
}
