//! Starts readers that derive the frame rate from the first timestamps, as libavformat does.
//!
//! They get the newest group at once. In a long group, the frames that they probe keep their spacing, and the rest are
//! compressed towards the live edge. Audio starts there, so a player that follows the audio is live at once. Only
//! the probed frames of a long group have their audio too, because the probe may end before it gets to the live edge.

use std::time::Duration;

use weft_proto::time::Now;

use super::super::entry::Entry;
use super::super::log::{EntryPoint, Log};
use super::super::start::{BURST, TimeCompression, Times};
use super::Cursor;

/// libavformat probes 29 frames over RTSP, and 41 in FLV. The rest is for B-frames.
const PROBED_FRAMES: usize = 44;

/// The spacing of compressed frames. FLV and Matroska count milliseconds.
const FRAME_SPACING: Duration = Duration::from_millis(1);

/// libavformat's buffer for UDP. It reads only as fast as it decodes, and would lose much of a longer burst.
pub(super) const RECEIVE_BUFFER_BYTES: usize = 384 << 10;

impl Cursor {
    /// Whether the group that starts at this time is too old to keep all its timestamps.
    pub(super) fn is_long_group(&self, log: &Log, start_micros: i64, now: Now) -> bool {
        let Times::Probed { whole } = self.join.times else { return false };
        // Audio may be ahead of the video.
        let newest_frame = || Some(log.get(log.frame_forecast()?.index)?.dts_micros);
        let end = if log.expected(now).is_some() { log.live_micros(now) } else { newest_frame() };
        let age = end.and_then(|end| u64::try_from(end.saturating_sub(start_micros)).ok());
        age.is_some_and(|age| Duration::from_micros(age) > whole)
    }

    /// Whether more of a group must arrive before its timestamps can be chosen.
    pub(super) fn lacks_probed_frames(&self, log: &Log, point: EntryPoint, now: Now) -> bool {
        self.is_long_group(log, point.dts_micros, now) && probe_end(log, point.index).is_none()
    }

    /// Chooses the timestamps of a burst that starts with `first`.
    pub(super) fn compress_after_probe(&mut self, log: &Log, first: &Entry, now: Now) {
        let Some(live) = log.live_micros(now) else { return };
        self.audio_from = live - BURST.as_micros() as i64;
        self.audio_is_true = true;
        self.squeeze = None;
        self.probed_audio = 0..0;
        if !self.is_long_group(log, first.dts_micros, now) {
            return;
        }
        self.audio_from = first.dts_micros;
        let Some(probe_end) = probe_end(log, self.next) else { return };
        let interval = ((probe_end - first.dts_micros) / PROBED_FRAMES as i64).max(1);
        let frames = u32::try_from((live - probe_end) / interval + 1).unwrap_or(0);
        self.squeeze = TimeCompression::new(probe_end, live, BURST.max(FRAME_SPACING * frames));
        self.audio_from = self.squeeze.map_or(first.dts_micros, |squeeze| squeeze.audio_from());
        self.probed_audio = first.dts_micros..probe_end;
    }
}

/// The time of the first frame that is not probed, in the group that starts at `index`.
fn probe_end(log: &Log, index: u64) -> Option<i64> {
    let track = log.get(index)?.unit.track;
    log.from(index).filter(|entry| entry.unit.track == track).nth(PROBED_FRAMES).map(|entry| entry.dts_micros)
}

#[cfg(test)]
#[path = "probed_tests.rs"]
mod tests;
