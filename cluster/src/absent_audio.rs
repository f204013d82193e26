//! Fills an audio track with silence while its publisher sends only video. Pure.
//!
//! Players of MP4, FLV, MPEG-TS and HLS wait for every track that is announced. The silence enters the owner's log, so
//! all outputs and nodes have the same frames, and readers hear the audio when it returns.

use weft_proto::bitstream::silence::SilentFrame;
use weft_proto::media::{Payload, Track, TrackId, Tracks, Unit};
use weft_proto::time::Now;

/// Audio is absent after this much video without it. Publishers bundle up to about a second of audio.
const WAIT_MICROS: i64 = 2_000_000;

/// The most that one frame adds to the wait, because the audio may have paused with the video.
const STEP_MICROS_MAX: i64 = 1_000_000;

/// Audio that was moved forward and gets this far ahead of the video was only late.
const LEAD_MICROS_MAX: i64 = 1_500_000;

/// Timestamps that are further apart belong to different clocks.
const JUMP_MICROS: i64 = 10_000_000;

/// Watches the audio tracks of one publisher. All timestamps are the publisher's.
#[derive(Debug, Default)]
pub(crate) struct AbsentAudio {
    tracks: Vec<WatchedAudio>,
    /// The latest decode time of the video.
    video_micros: Option<i64>,
}

#[derive(Debug)]
struct WatchedAudio {
    id: TrackId,
    track: Track,
    silence: SilentFrame,
    /// The end of the last frame, in ticks.
    end: Option<i64>,
    /// The end of the publisher's last frame, by its own timestamps.
    own_end: Option<i64>,
    /// Added to the timestamps of a publisher whose clock stood still while it sent no audio.
    shift_ticks: i64,
    /// The publisher's next frame may overlap what has been passed on.
    may_overlap: bool,
    /// Grows if the audio turns out to be late rather than absent.
    wait_micros: i64,
    /// How far the last bundle of audio was behind the video. Silence stays as far behind, to leave room for the next.
    lag_micros: i64,
    gap: Option<AudioGap>,
}

/// The time since the publisher's last audio.
#[derive(Debug)]
struct AudioGap {
    since: Now,
    video_micros: i64,
    filled_micros: i64,
    /// The audio's clock minus the video's.
    offset_micros: i64,
}

impl AbsentAudio {
    /// Follows a new list of tracks. Unchanged ones keep their state.
    pub(crate) fn set_tracks(&mut self, tracks: &Tracks) {
        self.tracks.retain(|audio| tracks.get(audio.id) == Some(&audio.track));
        for (id, track) in tracks {
            if self.tracks.iter().all(|audio| audio.id != id) {
                self.tracks.extend(WatchedAudio::new(id, track));
            }
        }
    }

    /// Inserts silence into a batch, and removes audio whose time was filled already.
    pub(crate) fn fill(&mut self, units: &mut Vec<Unit>, tracks: &Tracks, now: Now) {
        let Some((video_id, video)) = tracks.video().next() else { return };
        let mut index = 0;
        while let Some(unit) = units.get_mut(index) {
            if unit.track == video_id {
                let silence = self.follow_video(video.clock_rate.to_micros(unit.dts), now);
                let count = silence.len();
                if count > 0 {
                    units.splice(index..index, silence);
                }
                index += count + 1;
            } else if self.tracks.iter_mut().all(|audio| audio.id != unit.track || audio.admit(unit, self.video_micros))
            {
                index += 1;
            } else {
                units.remove(index);
            }
        }
    }

    fn follow_video(&mut self, micros: i64, now: Now) -> Vec<Unit> {
        let step = self.video_micros.replace(micros).map_or(0, |last| micros.saturating_sub(last));
        let mut silence = Vec::new();
        for audio in &mut self.tracks {
            audio.follow_video(micros, step, now, &mut silence);
        }
        silence
    }
}

impl WatchedAudio {
    fn new(id: TrackId, track: &Track) -> Option<Self> {
        let silence = SilentFrame::of(track)?;
        Some(Self {
            id,
            track: track.clone(),
            silence,
            end: None,
            own_end: None,
            shift_ticks: 0,
            may_overlap: false,
            wait_micros: WAIT_MICROS,
            lag_micros: 0,
            gap: None,
        })
    }

    /// Notes a frame of the publisher. Returns false if silence has taken its place.
    fn admit(&mut self, unit: &mut Unit, video_micros: Option<i64>) -> bool {
        let duration = self.silence.duration_of(&self.track.codec, &unit.payload);
        self.shift(unit, duration, video_micros);
        if let (Some(_), Some(video_micros)) = (self.gap.take(), video_micros) {
            let lag = video_micros.saturating_sub(self.track.clock_rate.to_micros(unit.dts));
            self.lag_micros = if lag < JUMP_MICROS { lag.max(0) } else { 0 };
        }
        if self.may_overlap
            && let Some(end) = self.end
        {
            let overlap = self.track.clock_rate.to_micros(end.saturating_sub(unit.dts));
            if (1..JUMP_MICROS).contains(&overlap) {
                self.wait_micros = self.wait_micros.max(WAIT_MICROS + overlap);
                return false;
            }
        }
        self.may_overlap = false;
        self.end = Some(unit.dts.saturating_add(duration));
        true
    }

    /// Moves audio that resumes exactly where it stopped to the end of the silence, and back if it then catches up.
    fn shift(&mut self, unit: &mut Unit, duration: i64, video_micros: Option<i64>) {
        let own_end = self.own_end.replace(unit.dts.saturating_add(duration));
        let resumes = own_end.is_some_and(|end| end.abs_diff(unit.dts) <= duration.unsigned_abs());
        if resumes && self.gap.as_ref().is_some_and(|gap| gap.filled_micros > 0) {
            self.shift_ticks = self.end.map_or(0, |end| end.saturating_sub(unit.dts).max(0));
        }
        if self.shift_ticks == 0 {
            return;
        }
        let micros = self.track.clock_rate.to_micros(unit.dts.saturating_add(self.shift_ticks));
        if video_micros.is_some_and(|video| micros.saturating_sub(video) > LEAD_MICROS_MAX) {
            self.shift_ticks = 0;
            self.may_overlap = true;
        }
        unit.dts = unit.dts.saturating_add(self.shift_ticks);
        unit.pts = unit.pts.saturating_add(self.shift_ticks);
    }

    fn follow_video(&mut self, micros: i64, step: i64, now: Now, out: &mut Vec<Unit>) {
        let rate = self.track.clock_rate;
        let end = self.end.get_or_insert_with(|| rate.from_micros(micros));
        let gap = self.gap.get_or_insert_with(|| {
            let offset = rate.to_micros(*end).saturating_sub(micros.saturating_sub(step));
            let offset_micros = if offset.saturating_abs() > JUMP_MICROS { offset } else { 0 };
            AudioGap { since: now, video_micros: 0, filled_micros: 0, offset_micros }
        });
        let until = rate.from_micros(micros.saturating_add(gap.offset_micros).saturating_sub(self.lag_micros));
        if !(-STEP_MICROS_MAX..JUMP_MICROS).contains(&step) {
            *end = until;
        }
        // A backlog may have seconds of video before its audio, so the time must also have passed.
        let elapsed_micros = now.since(gap.since).as_micros() as i64;
        gap.video_micros += step.clamp(0, STEP_MICROS_MAX);
        if gap.video_micros.min(elapsed_micros) < self.wait_micros {
            return;
        }
        // Timestamps that race ahead must not multiply the publisher's units.
        let budget_micros = (2 * elapsed_micros + JUMP_MICROS - gap.filled_micros).min(2 * JUMP_MICROS);
        *end = until.saturating_sub(rate.from_micros(budget_micros.max(0))).max(*end);
        while *end < until {
            out.push(Unit {
                track: self.id,
                pts: *end,
                dts: *end,
                captured: None,
                random_access: true,
                discardable: true,
                marker: false,
                payload: Payload::single(self.silence.data.clone()),
            });
            *end = end.saturating_add(self.silence.ticks);
            gap.filled_micros += rate.to_micros(self.silence.ticks);
            self.may_overlap = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use weft_proto::media::{AudioLayout, Codec, G711Law, H264Config};
    use weft_proto::time::ClockRate;

    use super::*;
    use crate::stream::testing::unit;

    /// Publishes a video frame and a range of audio frames in each of 500 steps. All are numbered in steps of 20 ms.
    /// Returns the audio frames that result, as runs of real ones and of silence.
    fn publish(step: impl Fn(i64) -> (Option<i64>, Range<i64>)) -> Vec<(&'static str, Range<i64>)> {
        let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
        let codec = Codec::G711(G711Law::A, AudioLayout { sample_rate: 8_000, channels: 1 });
        let tracks = Tracks::new(vec![video, Track { codec, clock_rate: ClockRate::new(8_000).unwrap() }]).unwrap();
        let mut absent = AbsentAudio::default();
        let mut runs: Vec<(&str, Range<i64>)> = Vec::new();
        for number in 0..500 {
            let (video, audio) = step(number);
            let mut units = Vec::from_iter(video.map(|frame| unit(0, frame * 1_800, true, 10)));
            units.extend(audio.map(|frame| unit(1, frame * 160, true, 160)));
            absent.set_tracks(&tracks);
            absent.fill(&mut units, &tracks, Now::from_micros(number as u64 * 20_000));
            for unit in units.iter().filter(|unit| unit.track == TrackId(1)) {
                let kind = if unit.is_filled_silence(&tracks) { "silence" } else { "real" };
                let frame = unit.dts / 160;
                match runs.last_mut() {
                    Some((last, run)) if *last == kind && run.end == frame => run.end += 1,
                    _ => runs.push((kind, frame..frame + 1)),
                }
            }
        }
        runs
    }

    fn without_audio(gap: Range<i64>) -> Vec<(&'static str, Range<i64>)> {
        publish(|n| (Some(n), n..n + i64::from(!gap.contains(&n))))
    }

    #[test]
    fn silence_fills_long_gaps() {
        assert_eq!(without_audio(0..500), [("silence", 0..499)]);
        assert_eq!(without_audio(0..200), [("silence", 0..200), ("real", 200..500)]);
        assert_eq!(without_audio(50..300), [("real", 0..50), ("silence", 50..300), ("real", 300..500)]);
        assert_eq!(without_audio(50..140), [("real", 0..50), ("real", 140..500)]);
    }

    #[test]
    fn audio_that_trails_the_video_returns_whole() {
        let runs = publish(|n| (Some(n + 20), n..n + i64::from(!(50..300).contains(&n))));
        assert_eq!(runs, [("real", 0..50), ("silence", 50..300), ("real", 300..500)]);
    }

    #[test]
    fn audio_ends_in_sync_whether_its_clock_stood_still_or_it_was_late() {
        for was_late in [false, true] {
            let runs = publish(|n| match n {
                50..300 => (Some(n), 0..0),
                300 if was_late => (Some(n), 50..301),
                300.. if !was_late => (Some(n), n - 250..n - 249),
                _ => (Some(n), n..n + 1),
            });
            assert_eq!(runs, [("real", 0..50), ("silence", 50..300), ("real", 300..500)]);
        }
    }

    #[test]
    fn shared_pause_is_not_filled() {
        let runs = publish(|n| if (50..300).contains(&n) { (None, 0..0) } else { (Some(n), n..n + 1) });
        assert_eq!(runs, [("real", 0..50), ("real", 300..500)]);
    }

    #[test]
    fn long_bundles_extend_the_wait() {
        let runs = publish(|n| (Some(n), if n % 150 == 0 { (n - 150).max(0)..n } else { 0..0 }));
        assert_eq!(runs, [("silence", 0..150), ("real", 150..450)]);
    }

    #[test]
    fn silence_follows_clock_jumps() {
        let runs = publish(|n| (Some(if n < 200 { n + 9_000 } else { n }), 0..0));
        assert_eq!(runs, [("silence", 9_000..9_199), ("silence", 200..499)]);
    }

    #[test]
    fn racing_timestamps_are_bounded() {
        let frames: usize = publish(|n| (Some(n * 400), 0..0)).into_iter().map(|(_, run)| run.count()).sum();
        assert!(frames <= 1_500, "{frames}");
    }
}
