//! Adds silence where a publisher with video sends no audio. Pure; all times are path time in microseconds.
//!
//! Players of MP4, FLV, MPEG-TS and HLS wait for every track that is announced. The silence enters the owner's log, so
//! that all those outputs have the same frames on all nodes. Audio that comes after its time was filled enters the log
//! too, marked as [covered](Unit::is_covered_audio): recordings and RTP readers take it instead of the silence.

use weft_proto::bitstream::continuous_audio::ContinuousAudio;
use weft_proto::media::{Codec, TrackId, Tracks, Unit};
use weft_proto::time::Now;

/// Audio is absent after this much video without it. Publishers bundle up to about a second of audio.
const WAIT_MICROS: i64 = 2_000_000;

/// The most that one frame adds to the wait, because the audio may have paused with the video.
const STEP_MICROS_MAX: i64 = 1_000_000;

/// A shorter hole between two frames may be an inexact timestamp. Those of Opus are exact.
const HOLE_MICROS_MIN: i64 = 300_000;

/// If all tracks lack this much, the publisher has paused. HLS cuts a pause out instead.
const PAUSE_MICROS: i64 = 500_000;

/// Audio that returns further behind the video than this has a clock that stood still.
const LAG_MICROS_MAX: i64 = 10_000_000;

/// Audio that was anchored again, and then gets this far ahead of the video, was only late.
const LEAD_MICROS_MAX: i64 = 1_500_000;

/// The most silence at once. The allowance returns at twice real time, so racing timestamps cannot multiply units.
const ALLOWANCE_MICROS_MAX: i64 = 20_000_000;

/// Watches the audio tracks of one publisher.
#[derive(Debug, Default)]
pub(super) struct AudioFiller {
    tracks: Vec<WatchedAudio>,
    video: Option<VideoProgress>,
}

#[derive(Clone, Copy, Debug)]
struct VideoProgress {
    /// The first frame after the last pause.
    resumed: i64,
    latest: i64,
}

#[derive(Debug)]
struct WatchedAudio {
    id: TrackId,
    audio: ContinuousAudio,
    /// How far the last bundle of audio was behind the video. Silence stays as far behind, to leave space for the next.
    lag: i64,
    gap: Option<AudioGap>,
    /// Added to the timestamps of a clock that stood still.
    shift_ticks: i64,
    last_dts: i64,
    allowance: i64,
    allowance_at: Now,
}

/// The time since the publisher's last audio.
#[derive(Debug)]
struct AudioGap {
    since: Now,
    video_length: i64,
    is_filling: bool,
}

impl AudioFiller {
    /// Follows a new list of tracks. Unchanged ones keep their state.
    pub(super) fn set_tracks(&mut self, tracks: &Tracks) {
        self.tracks.retain(|watched| tracks.get(watched.id) == Some(watched.audio.track()));
        for (id, track) in tracks {
            if self.tracks.iter().all(|watched| watched.id != id) {
                self.tracks.extend(ContinuousAudio::new(track).map(|audio| WatchedAudio::new(id, audio)));
            }
        }
    }

    /// Returns the silence that precedes a unit, or `None` if the unit would take its track back in time.
    pub(super) fn fill_before(&mut self, unit: &mut Unit, tracks: &Tracks, now: Now) -> Option<Vec<Unit>> {
        let mut silence = Vec::new();
        let Some((video_id, video_track)) = tracks.video().next() else { return Some(silence) };
        if unit.track == video_id {
            let latest = video_track.clock_rate.to_micros(unit.dts);
            let video = self.video.get_or_insert(VideoProgress { resumed: latest, latest });
            let step = latest.saturating_sub(video.latest);
            video.latest = latest;
            if step > PAUSE_MICROS {
                video.resumed = latest;
            }
            for watched in &mut self.tracks {
                watched.follow_video(latest, step, now, &mut silence);
            }
        } else if let Some(watched) = self.tracks.iter_mut().find(|watched| watched.id == unit.track) {
            if let Some(video) = self.video {
                watched.anchor(unit, video.latest)?;
                watched.follow_audio(unit, video, now, &mut silence);
            }
            watched.audio.add(unit);
        }
        Some(silence)
    }
}

impl WatchedAudio {
    fn new(id: TrackId, audio: ContinuousAudio) -> Self {
        Self {
            id,
            audio,
            lag: 0,
            gap: None,
            shift_ticks: 0,
            last_dts: i64::MIN,
            allowance: ALLOWANCE_MICROS_MAX,
            allowance_at: Now::default(),
        }
    }

    fn follow_video(&mut self, video: i64, step: i64, now: Now, out: &mut Vec<Unit>) {
        let until = video.saturating_sub(self.lag);
        let gap = self.gap.get_or_insert(AudioGap { since: now, video_length: 0, is_filling: false });
        gap.video_length += step.clamp(0, STEP_MICROS_MAX);
        let end = match self.audio.end_micros() {
            Some(end) if step < LAG_MICROS_MAX => end,
            // Silence starts with the video, and again after a jump.
            _ => return self.audio.skip_to(until),
        };
        // A backlog may have seconds of video before its audio, so the time must also have passed.
        let waited = gap.video_length.min(now.since(gap.since).as_micros() as i64);
        // Audio in long bundles is missing only once the next bundle is overdue.
        gap.is_filling |= waited >= WAIT_MICROS && until.saturating_sub(end) >= WAIT_MICROS / 2;
        if gap.is_filling {
            self.fill(until, now, out);
        }
    }

    /// Fills a hole before a frame, such as those of Opus with DTX. No audio can come for that time any more.
    fn follow_audio(&mut self, frame: &Unit, video: VideoProgress, now: Now, out: &mut Vec<Unit>) {
        let track = self.audio.track();
        let start = track.clock_rate.to_micros(frame.dts);
        if self.gap.take().is_some() {
            self.lag = video.latest.saturating_sub(start).clamp(0, LAG_MICROS_MAX);
        }
        let has_begun = std::mem::replace(&mut self.last_dts, frame.dts) != i64::MIN;
        let end = self.audio.end_micros().unwrap_or(start);
        let hole = start.saturating_sub(end);
        let is_hole = has_begun && (hole >= HOLE_MICROS_MIN || matches!(track.codec, Codec::Opus(_)));
        let has_video = video.resumed <= end && start.saturating_sub(video.latest) < PAUSE_MICROS;
        if hole > 0 && (is_hole || self.audio.ends_with_silence()) && (hole < PAUSE_MICROS || has_video) {
            self.fill(start, now, out);
        }
    }

    /// Moves audio whose clock stood still to the video, and back if it then races ahead. Returns `None` until it has
    /// passed the frames that were moved in error.
    fn anchor(&mut self, frame: &mut Unit, video: i64) -> Option<()> {
        let rate = self.audio.track().clock_rate;
        let lag = video.saturating_sub(rate.to_micros(frame.dts.saturating_add(self.shift_ticks)));
        if lag > LAG_MICROS_MAX && self.audio.ends_with_silence() {
            self.shift_ticks = rate.from_micros(video).saturating_sub(frame.dts);
        } else if lag < -LEAD_MICROS_MAX && self.gap.is_some() {
            // Only a new video frame shows that the video has not stalled.
            self.shift_ticks = 0;
        }
        frame.dts = frame.dts.saturating_add(self.shift_ticks);
        frame.pts = frame.pts.saturating_add(self.shift_ticks);
        (frame.dts >= self.last_dts).then_some(())
    }

    fn fill(&mut self, until: i64, now: Now, out: &mut Vec<Unit>) {
        let passed = now.since(self.allowance_at).as_micros() as i64;
        self.allowance = self.allowance.saturating_add(passed.saturating_mul(2)).min(ALLOWANCE_MICROS_MAX);
        self.allowance_at = self.allowance_at.max(now);
        self.audio.skip_to(until.saturating_sub(self.allowance));
        let from = self.audio.end_micros().unwrap_or(until);
        self.audio.fill(self.id, until, out);
        self.allowance -= self.audio.end_micros().unwrap_or(from) - from;
    }
}

#[cfg(test)]
#[path = "audio_filler_test.rs"]
mod tests;
