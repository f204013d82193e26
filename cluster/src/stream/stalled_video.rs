//! Lets audio carry the marks while the video has stalled, so that HLS playlists keep growing. Pure.

use weft_proto::time::Now;

use crate::limits::VIDEO_STALL;

/// Slow video has stalled after this many of its intervals.
const STALL_INTERVALS: i64 = 3;

/// The most that one audio frame adds to a stall, because the audio may have paused with the video.
const STEP_MICROS_MAX: i64 = 500_000;

/// Whether segment and part marks are placed on a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MarkRole {
    /// The unit gets no marks.
    Follows,
    /// The unit gets the marks that are due.
    Leads,
    /// The unit's track takes over from another track, and starts a segment.
    TakesLead,
}

/// Follows the leading video track and the first audio track of a publisher. Times are path time in microseconds.
#[derive(Debug, Default)]
pub(super) struct StalledVideo {
    /// The decode time and the arrival of the last frame.
    frame: Option<(i64, Now)>,
    interval: i64,
    /// The last audio since that frame.
    audio: Option<i64>,
    /// The length of the audio since that frame.
    audio_length: i64,
    /// The last audio that has led, until the video has passed it.
    led_until: Option<i64>,
}

impl StalledVideo {
    pub(super) fn video(&mut self, micros: i64, now: Now) -> MarkRole {
        self.interval = self.frame.replace((micros, now)).map_or(0, |(last, _)| micros.saturating_sub(last));
        self.audio = None;
        self.audio_length = 0;
        match self.led_until {
            None => MarkRole::Leads,
            // Marks never go back in time.
            Some(audio) if micros <= audio => MarkRole::Follows,
            Some(_) => {
                self.led_until = None;
                MarkRole::TakesLead
            }
        }
    }

    pub(super) fn audio(&mut self, micros: i64, now: Now) -> MarkRole {
        let Some((frame, arrived)) = self.frame else { return MarkRole::Follows };
        let step = self.audio.replace(micros).map_or(0, |last| micros.saturating_sub(last));
        self.audio_length += step.clamp(0, STEP_MICROS_MAX);
        // A backlog may have seconds of audio before its video, so the time must also have passed.
        let stall = self.audio_length.min(now.since(arrived).as_micros() as i64);
        let stall_min = self.interval.saturating_mul(STALL_INTERVALS).max(VIDEO_STALL.as_micros() as i64);
        if stall < stall_min || micros <= frame {
            return MarkRole::Follows;
        }
        if self.led_until.replace(micros).is_some() { MarkRole::Leads } else { MarkRole::TakesLead }
    }
}
