//! Standby takeover: a standby's own log, and appending it to the path's.
//!
//! A standby with the very same frames continues the path at a [seam](super::seam). Any other is spliced in with its newest
//! group, after a gap.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::MutexGuard;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{Tracks, Unit};
use weft_proto::time::{Now, WallClock};

use super::seam::Seam;
use super::{Budget, Entry, HistoryHold, LogLimits, Stream, StreamSettings, TimeOrigin, Writer};

/// The history in which a standby and its path are compared, besides their two newest groups. It outlasts a failover
/// whose election needs a second round.
const COMPARED_HISTORY: Duration = Duration::from_secs(6);

/// How a standby's frames relate to those of its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StandbyMatch {
    /// They differ, or have no keyframe in common yet.
    Differs,
    /// They are the same, but this node has yet to learn how the path numbers its segments.
    LacksNumbers,
    /// The standby can continue with the next frame.
    Continues,
}

/// Why a standby cannot continue a path with its next frame. The message continues "because".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoSeam {
    /// Standbys of this kind of path are not compared with it.
    #[error("the path is transcoded, exclusive or on demand, or has a command or a filler")]
    NotCompared,
    /// The standby's node has none of the path's frames.
    #[error("the previous publisher's frames had not reached the node")]
    NoFrames,
    /// The tracks are described differently.
    #[error("the standby's tracks differ from the path's")]
    OtherTracks,
    /// The standby has no keyframe yet.
    #[error("the standby had no keyframe yet")]
    NoKeyframe,
    /// The content differs.
    #[error("the standby's frames differ from the path's, or are over 2 s behind")]
    OtherFrames,
    /// Readers on another node have had later frames.
    #[error("another node had frames that the standby's node could not fetch")]
    LogIsBehind,
    /// The node has not seen the start of the open segment.
    #[error("the node had not yet seen the start of a segment")]
    NumbersUnknown,
}

impl Stream {
    /// Creates a standby's private stream, which has the original timestamps. Unless it `is_compared` with the path, it
    /// keeps only its newest group.
    pub(crate) fn of_standby(
        path: PathName,
        tracks: Tracks,
        is_compared: bool,
        settings: &StreamSettings,
        budget: &Arc<Budget>,
    ) -> Arc<Self> {
        let log = LogLimits { keep: if is_compared { COMPARED_HISTORY } else { Duration::ZERO }, ..settings.log };
        let settings = StreamSettings { log, ..settings.clone() };
        let never = TimeOrigin::new(Now::from_micros(0), WallClock::default());
        let stream = Self::new(path, Epoch::default(), never, &settings, budget);
        stream.writer.lock().begin_waiting(tracks.clone());
        *stream.tracks.write() = Some(tracks);
        stream
    }

    /// The generation that pushes must carry.
    pub(crate) fn generation(&self) -> u32 {
        self.writer.lock().generation()
    }

    /// Whether the log has a decodable group.
    pub(crate) fn has_group(&self) -> bool {
        self.log.read().entry_point().is_some()
    }

    /// Returns the units of the newest group with their arrival times.
    pub(crate) fn group(&self) -> Vec<(Unit, Now)> {
        let log = self.log.read();
        let Some(point) = log.entry_point() else { return Vec::new() };
        log.from(point.index).map(|entry| (entry.unit.clone(), entry.arrived)).collect()
    }

    /// Keeps as much of the path as a comparison with a standby needs.
    pub(crate) fn hold_for_comparison(&self) -> HistoryHold {
        self.extend_history(COMPARED_HISTORY)
    }

    /// Identifies the stream of the last publisher. A standby that continues it inherits that.
    pub(crate) fn publisher_tag(&self) -> u64 {
        self.writer.lock().publisher
    }

    /// Compares the path with a standby's stream.
    pub(crate) fn compare(&self, standby: &Self) -> StandbyMatch {
        let own = self.entries();
        match Seam::find(&own, &standby.entries()) {
            None => StandbyMatch::Differs,
            Some(_) if check_numbers(&own, &self.writer.lock()).is_ok() => StandbyMatch::Continues,
            Some(_) => StandbyMatch::LacksNumbers,
        }
    }

    /// Makes a standby with the same frames the publisher, from the path's next frame on. Returns the generation that its
    /// pushes must carry, and the path time of the last keyframe before the seam.
    pub(crate) fn join(&self, standby: &Self, now: Now) -> Result<(u32, i64), NoSeam> {
        let mut stored = standby.entries();
        let tracks = stored.last().filter(|_| standby.has_group()).ok_or(NoSeam::NoKeyframe)?.tracks.clone();
        let mut writer = self.writer.lock();
        let own = self.entries();
        let keyframe = own.iter().rfind(|entry| entry.group_start).ok_or(NoSeam::NoFrames)?;
        if standby.tracks().as_ref() != Some(&tracks) || own.last().is_some_and(|last| last.tracks != tracks) {
            return Err(NoSeam::OtherTracks);
        }
        let seam = Seam::find(&own, &stored).ok_or(NoSeam::OtherFrames)?;
        check_numbers(&own, &writer)?;
        stored.retain(|entry| seam.is_new(entry) && entry.tracks == tracks);
        let generation = writer.begin_at_seam(tracks.clone(), seam);
        writer.resume_messages(&own);
        let units = stored.iter().map(|entry| (entry.unit.clone(), entry.arrived)).collect();
        self.append_stored(writer, tracks, units, now);
        Ok((generation, keyframe.dts_micros))
    }

    /// Starts a publisher with the group that it sent as a standby. Path time continues as if that group had been
    /// pushed on arrival. Returns the generation that its pushes must carry.
    pub(crate) fn splice(&self, tracks: Tracks, group: Vec<(Unit, Now)>, now: Now) -> u32 {
        let mut writer = self.writer.lock();
        let generation = writer.begin(tracks.clone());
        self.append_stored(writer, tracks, group, now);
        generation
    }

    fn append_stored(&self, mut writer: MutexGuard<'_, Writer>, tracks: Tracks, units: Vec<(Unit, Now)>, now: Now) {
        let inbound: usize = units.iter().map(|(unit, _)| unit.payload.len()).sum();
        self.counters.inbound_bytes.fetch_add(inbound as u64, Ordering::Relaxed);
        self.counters.takeovers.fetch_add(1, Ordering::Relaxed);
        let overdrawn = {
            let mut log = self.log.write();
            let before = log.bytes();
            writer.dating.skew_micros = self.skew_micros.load(Ordering::Relaxed);
            for (unit, came) in units {
                writer.write(unit, came, |mut entry| {
                    // Readers could not see these units earlier, so they must not count as late.
                    entry.arrived = now;
                    log.push(Arc::new(entry));
                });
            }
            self.budget.note(before, log.bytes())
        };
        *self.tracks.write() = Some(tracks);
        drop(writer);
        self.wakers.wake();
        if overdrawn {
            self.budget.enforce();
        }
    }

    fn entries(&self) -> Vec<Arc<Entry>> {
        self.log.read().from(0).cloned().collect()
    }
}

/// Checks that the log reaches as far as that of any node, in time and in epochs, and that the writer knows how to number
/// the next segment. After a partition, an earlier owner's log can be the longer one.
fn check_numbers(log: &[Arc<Entry>], writer: &Writer) -> Result<(), NoSeam> {
    let progress = writer.reached().ok_or(NoSeam::NoFrames)?;
    let is_furthest = log.iter().any(|entry| entry.dts_micros >= progress.path_micros)
        && log.last().is_some_and(|last| last.position.epoch >= progress.epoch);
    if !is_furthest {
        return Err(NoSeam::LogIsBehind);
    }
    if !writer.knows_numbers() {
        return Err(NoSeam::NumbersUnknown);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use weft_proto::media::marks::Cadence;

    use super::super::testing::{at, tracks, unit};
    use super::*;

    fn settings() -> StreamSettings {
        StreamSettings { log: LogLimits::default(), cadence: Cadence::default() }
    }

    fn path() -> PathName {
        PathName::new("cam").unwrap()
    }

    /// Returns a standby that has sent `frames` frames, with timestamps that start at ten hours.
    fn standby(budget: &Arc<Budget>, frames: u64, gop: u64) -> Arc<Stream> {
        let stream = Stream::of_standby(path(), tracks(), false, &settings(), budget);
        for n in 0..frames {
            let ticks = 36_000 * 90_000 + n as i64 * 3600;
            stream.push(stream.generation(), &mut vec![unit(0, ticks, n % gop == 0, 100)], at(n)).unwrap();
        }
        stream
    }

    fn entries(stream: &Stream) -> Vec<(u64, i64, u32)> {
        let log = stream.log.read();
        log.from(0).map(|entry| (entry.position.seq, entry.dts_micros, entry.generation)).collect()
    }

    #[test]
    fn standby_keeps_only_newest_group() {
        let budget = Budget::new(64 << 20);
        let stream = standby(&budget, 60, 25);
        let group = stream.group();
        assert_eq!((group.len(), group[0].1), (10, at(50)));
        assert!(group[0].0.random_access);
        assert_eq!(group[9].0.dts - group[0].0.dts, 9 * 3600, "timestamps are unchanged");
        drop((stream, group));
        assert_eq!(budget.held(), 0);
    }

    #[test]
    fn overgrown_group_cannot_be_spliced() {
        let budget = Budget::new(64 << 20);
        assert!(standby(&budget, 25 * 19, 10_000).has_group());
        assert!(!standby(&budget, 25 * 21, 10_000).has_group());
    }

    #[test]
    fn splice_preserves_intervals() {
        let budget = Budget::new(64 << 20);
        let stream = Stream::new(path(), Epoch(1), TimeOrigin::new(at(0), WallClock::default()), &settings(), &budget);
        let old = stream.begin(tracks());
        for n in 0..60 {
            stream.push(old, &mut vec![unit(0, n as i64 * 3600, n % 25 == 0, 100)], at(n)).unwrap();
        }
        let waits = standby(&budget, 60, 25);
        let generation = stream.splice(tracks(), waits.group(), at(60));
        assert!(stream.push(old, &mut vec![unit(0, 0, true, 10)], at(60)).is_err());
        let next = 36_000 * 90_000 + 60 * 3600;
        stream.push(generation, &mut vec![unit(0, next, false, 100)], at(60)).unwrap();
        let all = entries(&stream);
        let last = all.iter().rfind(|entry| entry.2 == old).copied().unwrap();
        let new: Vec<_> = all.iter().filter(|entry| entry.2 == generation).collect();
        assert_eq!(new.len(), 11);
        assert_eq!(new[0].1 - last.1, 200_000, "a gap separates the publishers");
        assert!(new.windows(2).all(|pair| pair[1].1 - pair[0].1 == 40_000 && pair[1].0 == pair[0].0 + 1));
    }

    #[test]
    fn splice_after_silence_uses_arrival() {
        let budget = Budget::new(64 << 20);
        let stream = Stream::new(path(), Epoch(1), TimeOrigin::new(at(0), WallClock::default()), &settings(), &budget);
        let old = stream.begin(tracks());
        stream.push(old, &mut vec![unit(0, 0, true, 100)], at(0)).unwrap();
        let waits = standby(&budget, 60, 25);
        stream.splice(tracks(), waits.group(), at(60));
        assert_eq!(entries(&stream)[1].1, 50 * 40_000);
    }
}
