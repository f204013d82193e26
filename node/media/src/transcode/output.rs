//! Publishes one output: the video from its current process, and the original's other tracks and messages in step with it.

use std::collections::VecDeque;
use std::sync::Arc;

use weft_cluster::Publication;
use weft_cluster::stream::{Entry, Replaced, Stream};
use weft_config::transcode::TranscodeProfile;
use weft_proto::id::Position;
use weft_proto::media::{Codec, Kind, TimedMessage, Track, TrackId, TrackTags, Tracks, Unit};
use weft_proto::time::ClockRate;

use super::run::OutputFrame;

/// Audio waits for the video of its time for at most this long, in microseconds.
const AUDIO_WAIT_MICROS: i64 = 500_000;

/// The most units that wait, whatever their timestamps say.
const WAITING_UNITS_MAX: usize = 512;

/// One output of an original.
pub(super) struct Output {
    pub(super) profile: TranscodeProfile,
    pub(super) publication: Option<Publication>,
    /// The process whose frames are published.
    pub(super) run: Option<u64>,
    /// A later process that is making frames too. It takes over at a keyframe.
    successor: Option<u64>,
    /// The time of the last frame, in ticks.
    last_ticks: Option<i64>,
    codec: Option<Codec>,
    /// The original's tracks, as the publication has them.
    original: Tracks,
    waiting: VecDeque<Arc<Entry>>,
    /// The messages that follow the staged units.
    staged_messages: Vec<TimedMessage>,
    /// The last entry that came with the backlog.
    copied: Option<Position>,
    /// The first frames. They are published together, so that readers start at their end.
    pub(super) backlog: Vec<OutputFrame>,
}

impl Output {
    pub(super) const fn new(profile: TranscodeProfile, original: Tracks) -> Self {
        Self {
            profile,
            publication: None,
            run: None,
            successor: None,
            last_ticks: None,
            codec: None,
            original,
            waiting: VecDeque::new(),
            staged_messages: Vec::new(),
            copied: None,
            backlog: Vec::new(),
        }
    }

    /// Decides whether a frame is the next one. All processes have the original's keyframes, so a change loses nothing.
    pub(super) fn accepts(&mut self, OutputFrame { run, unit, .. }: &OutputFrame) -> bool {
        let is_new = Some(unit.pts) > self.last_ticks;
        if Some(*run) > self.run {
            self.successor = self.successor.max(Some(*run));
            if unit.random_access && is_new && self.successor == Some(*run) {
                self.run = self.successor.take();
                self.backlog.clear();
            }
        } else if Some(*run) == self.run && unit.random_access && self.successor.is_some() {
            self.run = None;
        }
        self.run == Some(*run) && is_new
    }

    /// Notes that a process has ended.
    pub(super) fn forget(&mut self, run: u64) {
        self.run.take_if(|own| *own == run);
        self.successor.take_if(|own| *own == run);
    }

    /// Its tracks, if its video has this codec.
    pub(super) fn tracks(&self, codec: Codec) -> Option<Tracks> {
        let others = self.original.iter().filter(|(_, track)| track.kind() != Kind::Video);
        let others = others.map(|(id, track)| (track.clone(), self.original.tags(id)));
        let video = (Track { codec, clock_rate: ClockRate::VIDEO }, TrackTags::default());
        Tracks::tagged([video].into_iter().chain(others)).ok()
    }

    /// Publishes the backlog, with the audio that the original has stored for its time.
    pub(super) fn begin(&mut self, publication: Publication, original: &Stream) -> Result<(), Replaced> {
        // An earlier transcoder may have published some of it.
        let reached = publication.reached_micros();
        let is_new = |frame: &OutputFrame| Some(ClockRate::VIDEO.to_micros(frame.unit.pts)) > reached;
        let first_new = self.backlog.iter().position(|frame| frame.unit.random_access && is_new(frame));
        let start = first_new.or_else(|| self.backlog.iter().rposition(|frame| frame.unit.random_access));
        let frames = std::mem::take(&mut self.backlog).split_off(start.unwrap_or(0));
        if let Some(extra) = frames.iter().skip(1).rfind(|frame| is_extra_keyframe(&frame.unit, original)) {
            publication.set_extra_keyframe(extra.unit.dts);
        }
        self.publication = Some(publication);
        self.waiting = original.read_log(|log| log.from(0).filter(|entry| is_copied(entry)).cloned().collect());
        self.copied = self.waiting.back().map(|entry| entry.position);
        for frame in frames {
            self.stage_video(frame)?;
        }
        self.flush()
    }

    /// Publishes a frame that it [accepts](Self::accepts), and the audio up to its time.
    pub(super) fn push_video(&mut self, frame: OutputFrame) -> Result<(), Replaced> {
        self.stage_video(frame)?;
        self.flush()
    }

    fn stage_video(&mut self, OutputFrame { unit, codec, .. }: OutputFrame) -> Result<(), Replaced> {
        let micros = ClockRate::VIDEO.to_micros(unit.pts);
        if self.codec.is_none() {
            // Audio of the first frame's time began before it, but a message of that time describes it.
            self.waiting
                .retain(|entry| entry.dts_micros > micros || entry.dts_micros == micros && entry.unit.is_message());
        }
        self.last_ticks = Some(unit.pts);
        if self.codec.replace(codec.clone()).is_some_and(|known| known != codec) {
            self.update_tracks()?;
        }
        self.publication.iter_mut().for_each(|it| it.push(Unit { track: TrackId(0), ..unit.clone() }));
        self.release(micros)
    }

    /// Adds an entry of the original, unless it is video.
    pub(super) fn push_other(&mut self, entry: &Arc<Entry>) -> Result<(), Replaced> {
        if self.publication.is_none() || !is_copied(entry) || Some(entry.position) <= self.copied {
            return Ok(());
        }
        self.waiting.push_back(entry.clone());
        let video_micros = self.last_ticks.map_or(i64::MIN, |ticks| ClockRate::VIDEO.to_micros(ticks));
        let excess = self.waiting.iter().rev().skip(WAITING_UNITS_MAX).map(|entry| entry.dts_micros).max();
        let overdue = entry.dts_micros.saturating_sub(AUDIO_WAIT_MICROS).max(excess.unwrap_or(i64::MIN));
        self.release(video_micros.max(overdue))?;
        self.flush()
    }

    /// Ends the publication. The next frame starts another.
    pub(super) fn unpublish(&mut self) {
        *self = Self::new(self.profile.clone(), self.original.clone());
    }

    fn release(&mut self, until_micros: i64) -> Result<(), Replaced> {
        while self.waiting.front().is_some_and(|it| it.dts_micros <= until_micros) {
            let Some(entry) = self.waiting.pop_front() else { break };
            if entry.unit.is_message() {
                self.staged_messages.extend(entry.message());
                continue;
            }
            if !entry.tracks.is_same_list(&self.original) {
                self.original = entry.tracks.clone();
                self.update_tracks()?;
            }
            let earlier = entry.tracks.iter().take(entry.unit.track.0.into());
            let track = TrackId(1 + earlier.filter(|(_, track)| track.kind() != Kind::Video).count() as u8);
            self.publication.iter_mut().for_each(|it| it.push(Unit { track, ..entry.unit.clone() }));
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Replaced> {
        let Some(publication) = &mut self.publication else { return Ok(()) };
        publication.flush()?;
        self.staged_messages.drain(..).for_each(|message| publication.copy_message(&message));
        Ok(())
    }

    fn update_tracks(&mut self) -> Result<(), Replaced> {
        let tracks = self.codec.clone().and_then(|codec| self.tracks(codec));
        self.publication.as_mut().zip(tracks).map_or(Ok(()), |(publication, tracks)| publication.set_tracks(tracks))
    }
}

/// Whether an output has a keyframe where the original has another frame.
fn is_extra_keyframe(unit: &Unit, original: &Stream) -> bool {
    let has_same_time = |entry: &Entry| {
        let track = entry.tracks.get(entry.unit.track);
        track.is_some_and(|track| track.clock_rate.convert(entry.unit.pts, ClockRate::VIDEO) == unit.pts)
    };
    unit.random_access
        && original.read_log(|log| log.from(0).any(|entry| !entry.unit.random_access && has_same_time(entry)))
}

fn is_copied(entry: &Entry) -> bool {
    entry.tracks.get(entry.unit.track).is_some_and(|track| track.kind() != Kind::Video)
}

#[cfg(test)]
mod tests {
    use weft_proto::media::H264Config;

    use super::*;
    use crate::testing::{frame, tracks};

    /// Each frame is a process, a number and whether it is a keyframe. Returns those that are published.
    fn published(frames: &[(u64, i64, bool)]) -> Vec<(u64, i64)> {
        let profile = TranscodeProfile::default();
        let mut output = Output::new(profile, tracks());
        let is_published = |&&(run, pts, random_access): &&(u64, i64, bool)| {
            let (unit, codec) = (Unit { pts, random_access, ..frame(0) }, Codec::H264(H264Config::default()));
            let frame = OutputFrame { run, index: 0, unit, codec, is_backlog: false };
            output.accepts(&frame) && output.push_video(frame).is_ok()
        };
        frames.iter().filter(is_published).map(|(run, number, _)| (*run, *number)).collect()
    }

    #[test]
    fn successor_takes_over_at_a_keyframe_without_a_gap() {
        let start = [(1, 0, true), (1, 1, false), (2, 1, true), (1, 2, false), (2, 2, false)];
        for end in [[(1, 3, true), (2, 3, true)], [(2, 3, true), (1, 3, true)]] {
            let frames = [&start[..], &end, &[(1, 4, false), (2, 4, false)]].concat();
            assert_eq!(published(&frames), [(1, 0), (1, 1), (1, 2), (2, 3), (2, 4)]);
        }
    }
}
