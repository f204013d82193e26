//! A stream that is fed by another node. Its log is a copy, with the same positions, timestamps and marks.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use weft_proto::id::{Epoch, Position};
use weft_proto::media::{Tracks, UnitDate};
use weft_proto::time::Now;
use weft_proto::wire::relay::{LiveEdge, ReceivedUnit, UnitMeta};

use super::log::ExpectedLiveEdge;
use super::{Entry, Replaced, Stream};

/// A unit from another node's log.
#[derive(Debug)]
pub(crate) struct RelayedUnit {
    pub(crate) position: Position,
    pub(crate) publication: u32,
    pub(crate) group: u64,
    /// Some earlier units did not reach this node.
    pub(crate) missed: bool,
    pub(crate) relayed: ReceivedUnit,
}

impl Entry {
    /// Describes the whole unit for another node.
    pub(crate) const fn relay_meta(&self) -> UnitMeta {
        let Self { position, marks, date, group_start, missed, .. } = *self;
        UnitMeta { seq: position.seq, marks, date: Some(date), group_start, missed, omitted_bytes: 0 }
    }
}

impl Stream {
    /// Starts accepting units from another node. Returns the generation that they must carry.
    pub(crate) fn begin_relay(&self, tracks: Tracks) -> u32 {
        let generation = self.writer.lock().begin_relay();
        *self.tracks.write() = Some(tracks);
        self.wakers.wake();
        generation
    }

    /// Appends relayed units in order and wakes the workers. `last` identifies the previous unit's publisher, and a
    /// change starts a new generation. Units at or before the end of the log are dropped.
    pub(crate) fn relay(
        &self,
        generation: &mut u32,
        last: &mut Option<(Epoch, u32)>,
        units: &mut Vec<RelayedUnit>,
        now: Now,
    ) -> Result<(), Replaced> {
        let mut writer = self.writer.lock();
        if writer.generation() != *generation {
            units.clear();
            return Err(Replaced);
        }
        let inbound: usize = units.iter().map(|unit| unit.relayed.unit.payload.len()).sum();
        self.counters.inbound_bytes.fetch_add(inbound as u64, Ordering::Relaxed);
        let mut tracks = None;
        let overdrawn = {
            let mut log = self.log.write();
            let before = log.bytes();
            writer.dating.skew_micros = self.skew_micros.load(Ordering::Relaxed);
            for unit in units.drain(..) {
                let is_known = log.last_position().is_some_and(|last| unit.position <= last);
                if is_known || self.epoch_guard().is_fenced_off(unit.position.epoch) {
                    continue;
                }
                if writer.withholds(&unit, &log, now) {
                    continue;
                }
                self.epochs.lock().note_relayed(unit.position.epoch);
                let publisher = (unit.position.epoch, unit.publication);
                if last.replace(publisher).is_some_and(|last| last != publisher) {
                    *generation = writer.begin_relay();
                }
                let owners_date = unit.relayed.date;
                let mut entry = entry(unit, *generation, now);
                writer.dating.follow(&mut entry, owners_date);
                writer.follow(&entry);
                self.relayed_micros.store(now.micros(), Ordering::Relaxed);
                tracks = Some(entry.tracks.clone());
                log.push(Arc::new(entry));
            }
            self.budget.note(before, log.bytes())
        };
        if let Some(tracks) = tracks
            && self.tracks.read().as_ref().is_none_or(|known| !known.is_same_list(&tracks))
        {
            *self.tracks.write() = Some(tracks);
        }
        drop(writer);
        self.wakers.wake();
        if overdrawn {
            self.budget.enforce();
        }
        Ok(())
    }

    /// Appends units that another node had beyond this node's relay.
    pub(crate) fn append_tail(&self, mut units: Vec<RelayedUnit>, now: Now) {
        let last = self.log.read().from(0).last().cloned();
        let Some(last) = last.filter(|last| last.is_relayed) else { return };
        let mut publisher = Some((last.position.epoch, last.publication));
        let mut generation = last.generation;
        // It fails if a local publisher has begun meanwhile.
        let _ = self.relay(&mut generation, &mut publisher, &mut units, now);
    }

    /// Stops a local publisher of an earlier epoch, so that the log ends where the owner of `epoch` continues.
    pub(crate) fn hand_over(&self, epoch: Epoch, now: Now) {
        if self.epoch() < epoch {
            self.writer.lock().hand_over(epoch, now);
        }
    }

    /// The whole entries after a position, or none if that was trimmed.
    pub(crate) fn tail(&self, after: Position) -> Vec<Arc<Entry>> {
        let log = self.log.read();
        let entries = log.from(log.after(after).unwrap_or_else(|| log.head()));
        entries.take_while(|entry| !entry.is_omitted()).cloned().collect()
    }

    /// The time since a relayed unit was last appended.
    pub(crate) fn since_relayed(&self, now: Now) -> Option<Duration> {
        let micros = self.relayed_micros.load(Ordering::Relaxed);
        (micros > 0).then(|| now.since(Now::from_micros(micros)))
    }

    /// Records the live edge that a parent measured `before` ago. New readers start at that edge.
    pub(crate) fn expect(&self, live: LiveEdge, before: Duration, now: Now) {
        let at = Now::from_micros(now.micros().saturating_sub(u64::try_from(before.as_micros()).unwrap_or(u64::MAX)));
        self.log.write().expect(ExpectedLiveEdge { live_micros: live.micros, at, newest: live.newest });
        self.wakers.wake();
    }

    /// Returns the live edge, either local or as reported by a parent. Returns `None` if neither is known.
    pub(crate) fn live(&self, now: Now) -> Option<LiveEdge> {
        let log = self.log.read();
        let newest = log.expected(now).map(|expected| expected.newest).or(log.last_position())?;
        Some(LiveEdge { micros: log.live_micros(now)?, newest })
    }

    /// Returns the log index at which an outgoing relay starts.
    pub(crate) fn find(&self, from: weft_proto::wire::relay::SubscribeFrom) -> u64 {
        use weft_proto::wire::relay::SubscribeFrom;
        let log = self.log.read();
        let newest = || log.entry_point().map_or_else(|| log.head(), |point| point.index);
        match from {
            // A new output has an extra keyframe, before which HLS needs the rest of the segment.
            SubscribeFrom::NewestGroup if self.path().is_transcoded() => {
                let begins_segment =
                    |entry: &Arc<Entry>| entry.group_start && entry.marks.is_some_and(|marks| marks.segment.is_some());
                (log.first()..=newest())
                    .rfind(|index| log.get(*index).is_some_and(begins_segment))
                    .unwrap_or_else(newest)
            }
            SubscribeFrom::NewestGroup => newest(),
            SubscribeFrom::Everything => log.first(),
            SubscribeFrom::After(position) => log.after(position).unwrap_or_else(newest),
        }
    }

    /// Visits the entries from `index` until `wants` rejects one. Returns the index of that entry or of the head, or
    /// `None` if `index` has been trimmed.
    pub(crate) fn look(&self, index: u64, mut wants: impl FnMut(&Arc<Entry>) -> bool) -> Option<u64> {
        let log = self.log.read();
        if index < log.first() {
            return None;
        }
        let wanted = log.from(index).take_while(|entry| wants(entry)).count();
        Some(index + wanted as u64)
    }

    /// The position of the last unit.
    pub(crate) fn newest(&self) -> Option<Position> {
        self.log.read().last_position()
    }

    /// The index and first entry of the newest decodable group.
    pub(crate) fn newest_group(&self) -> Option<(u64, Arc<Entry>)> {
        let log = self.log.read();
        let index = log.entry_point()?.index;
        Some((index, log.get(index)?.clone()))
    }

    /// Index of the oldest entry that is kept, and of the one after the newest.
    pub(crate) fn bounds(&self) -> (u64, u64) {
        let log = self.log.read();
        (log.first(), log.head())
    }
}

fn entry(unit: RelayedUnit, generation: u32, now: Now) -> Entry {
    let RelayedUnit { position, publication, group, missed, relayed } = unit;
    let ReceivedUnit { unit, marks, group_start, omitted_bytes, tracks, .. } = relayed;
    let dts_micros = tracks.get(unit.track).map_or(0, |track| track.clock_rate.to_micros(unit.dts));
    Entry {
        position,
        unit,
        dts_micros,
        arrived: now,
        date: UnitDate::default(),
        marks,
        group_start,
        group,
        generation,
        publication,
        missed,
        omitted_bytes,
        is_relayed: true,
        tracks,
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::id::PathName;
    use weft_proto::media::Marks;
    use weft_proto::media::marks::{Cadence, SegmentMark};
    use weft_proto::time::WallClock;

    use super::super::testing::{at, relayed_frames, tracks};
    use super::super::{Budget, LogLimits, StreamSettings, TimeOrigin};
    use super::*;

    /// Returns a function that relays units into a new stream, and returns the epoch and number of its newest one.
    fn relay_into_new_stream() -> impl FnMut(Vec<RelayedUnit>, Now) -> (u64, u64) {
        let settings = StreamSettings { log: LogLimits::default(), cadence: Cadence::default() };
        let born = TimeOrigin::new(at(0), WallClock::default());
        let stream = Stream::new(PathName::new("cam").unwrap(), Epoch(1), born, &settings, &Budget::new(64 << 20));
        let (mut generation, mut last) = (stream.begin_relay(tracks()), None);
        move |mut units, now| {
            stream.relay(&mut generation, &mut last, &mut units, now).unwrap();
            let newest = stream.newest().unwrap();
            (newest.epoch.0, newest.seq)
        }
    }

    /// The frames of an owner that continues its log within a group.
    fn continued_frames(epoch: u64, frames: std::ops::Range<u64>) -> Vec<RelayedUnit> {
        let mut units = relayed_frames(epoch, frames);
        units[0].relayed.marks = Some(Marks { segment: Some(SegmentMark::default()), part: None });
        units
    }

    /// The owner of epoch 1 was cut off during epoch 2, and returns with the frames that it has had meanwhile.
    #[test]
    fn continuation_of_another_log_starts_at_a_keyframe() {
        let mut relay = relay_into_new_stream();
        assert_eq!(relay(relayed_frames(2, 0..60), at(60)), (2, 59));
        assert_eq!(relay(continued_frames(3, 90..100), at(100)), (2, 59));
        assert_eq!(relay(relayed_frames(3, 100..110), at(110)), (3, 109));
        assert_eq!(relay(continued_frames(4, 110..112), at(112)), (4, 111), "this log is continued");
    }

    /// This node was partitioned for four seconds in an old epoch, and then receives the others' backlog at once.
    #[test]
    fn backlog_of_new_epoch_is_withheld() {
        let mut relay = relay_into_new_stream();
        assert_eq!(relay(relayed_frames(1, 0..110), at(110)), (1, 109));
        assert_eq!(relay(relayed_frames(2, 10..125), at(110)), (1, 109));
        assert_eq!(relay(relayed_frames(2, 125..130), at(111)), (2, 129));
        // A publisher with a different timeline is waited for briefly. Then its next group is accepted.
        assert_eq!(relay(relayed_frames(3, 0..26), at(130)), (2, 129));
        assert_eq!(relay(relayed_frames(3, 26..75), at(179)), (2, 129));
        assert_eq!(relay(relayed_frames(3, 75..76), at(180)), (3, 75));
    }
}
