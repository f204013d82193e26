//! A stream that is computed from another on the same node, such as one with converted audio.
//!
//! It has its own log, so its readers start and skip like any others. Unchanged units share their payload with the
//! source. Clocks, counters and keyframe requests are those of the source.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use weft_proto::id::Position;
use weft_proto::media::marks::Cadence;
use weft_proto::media::{Tracks, Unit};
use weft_proto::time::Now;

use super::log::ExpectedLiveEdge;
use super::{BacklogHold, Bookmark, Entry, Stream, StreamSettings, WorkerWaker};
use crate::metrics::SkipReason;

/// Each position of the source becomes this many, which limits the units that replace one entry.
const POSITIONS_PER_ENTRY: u64 = 256;

/// Entries per step, so that a backlog does not hold up the other tasks of the thread.
const STEP_ENTRIES_MAX: usize = 32;

/// How long the source keeps the entries that a slow transform has yet to read.
const BACKLOG_MAX: Duration = Duration::from_secs(15);

/// Computes a derived stream's units.
pub trait Transform {
    /// Appends the units that replace an entry, and returns the tracks that they belong to. `live_micros` is the
    /// source's live edge in path time.
    fn apply(&mut self, entry: &Entry, live_micros: i64, out: &mut Vec<Unit>) -> Tracks;

    /// Whether readers of the derived stream can start at this entry.
    fn starts_group(&self, entry: &Entry) -> bool {
        entry.group_start
    }

    /// Whether this entry's payload is needed. Entries that [lack theirs](Entry::is_omitted) are never applied.
    fn needs(&self, _: &Entry) -> bool {
        true
    }
}

/// A derived stream's link to its source.
#[derive(Debug)]
pub(super) struct Lineage {
    source: Arc<Stream>,
    /// The first position of the source that was transformed.
    start: OnceLock<Position>,
    /// The index of the source's next entry to transform; the maximum once the derivation has ended.
    next: AtomicU64,
}

/// Writes a derived stream.
#[derive(Debug)]
pub struct Derivation {
    source: Arc<Stream>,
    output: Arc<Stream>,
    waker: Arc<WorkerWaker>,
    next: u64,
    bookmark: Bookmark,
    last: Option<Position>,
    /// Entries were trimmed before they were read, so the next ones cannot be decoded.
    awaits_group: bool,
    /// A group started with an entry that yielded no unit.
    is_group_pending: bool,
    /// The next unit follows a loss, here or in the source.
    is_miss_pending: bool,
}

/// The units that a range of the source has become.
#[derive(Debug)]
pub struct DerivedUnits {
    /// The units of earlier positions of the source are missing.
    pub complete_from: Position,
    /// Each entry with the position of the one that it replaces.
    pub entries: Vec<(Position, Arc<Entry>)>,
}

impl Derivation {
    /// Starts a derived stream with the oldest entry of `source`.
    pub fn new(source: &Arc<Stream>) -> Self {
        let bookmark = source.holding_bookmark(BacklogHold::firm(BACKLOG_MAX));
        let (next, log) = {
            let log = source.log.read();
            (log.first(), log.limits())
        };
        let lineage = Lineage { source: source.clone(), start: OnceLock::new(), next: AtomicU64::new(next) };
        let (path, settings) = (source.path.clone(), StreamSettings { log, cadence: Cadence::default() });
        let output =
            Stream::with_lineage(path, source.epoch(), source.origin(), &settings, &source.budget, Some(lineage));
        let waker = WorkerWaker::new();
        source.wakers.add(&waker);
        Self {
            source: source.clone(),
            output,
            waker,
            next,
            bookmark,
            last: None,
            awaits_group: false,
            is_group_pending: false,
            is_miss_pending: false,
        }
    }

    /// The derived stream.
    pub const fn output(&self) -> &Arc<Stream> {
        &self.output
    }

    /// The position of the last entry that was read from the source.
    pub const fn reached(&self) -> Option<Position> {
        self.last
    }

    /// Waits until the source has new entries, or something else for its readers to notice.
    pub async fn changed(&self) {
        self.waker.rung(&mut Vec::new()).await;
    }

    /// Transforms some of the source's new entries and wakes the readers. Returns whether more are ready.
    pub fn step(&mut self, now: Now, transform: &mut impl Transform) -> bool {
        let log = self.source.log.read();
        if let skipped @ 1.. = log.first().saturating_sub(self.next) {
            SkipReason::Evicted.count(skipped);
            self.awaits_group = true;
            self.is_miss_pending = true;
        }
        self.next = self.next.max(log.first());
        let is_awaited = |index| log.awaits_payload(index) && log.get(index).is_some_and(|it| transform.needs(it));
        let ready = (self.next..log.head()).take(STEP_ENTRIES_MAX).take_while(|index| !is_awaited(*index)).count();
        let batch: Vec<Arc<Entry>> = log.from(self.next).take(ready).cloned().collect();
        self.next += ready as u64;
        self.bookmark.set(self.next);
        let (is_blocked, limits, live_micros) =
            (is_awaited(self.next), log.limits(), log.live_micros(now).unwrap_or(i64::MIN));
        let short_history = log.short_history();
        let has_more = self.next < log.head() && !is_blocked;
        // New readers wait for the payloads as they do for a relay's backlog.
        let blocked_edge = log.last_position().filter(|_| is_blocked);
        let expected =
            log.expected(now).or(blocked_edge.map(|newest| ExpectedLiveEdge { live_micros, at: now, newest }));
        drop(log);

        let mut entries = Vec::with_capacity(batch.len());
        batch.iter().for_each(|entry| self.derive(entry, live_micros, transform, &mut entries));
        if let Some(last) = entries.last() {
            *self.output.tracks.write() = Some(last.tracks.clone());
        }
        let mut log = self.output.log.write();
        let before = log.bytes();
        log.set_limits(limits);
        log.shorten_history(short_history);
        if let Some(expected) = expected {
            log.expect(ExpectedLiveEdge { newest: derived_position(expected.newest), ..expected });
        }
        entries.into_iter().for_each(|entry| log.push_derived(Arc::new(entry), now));
        let is_overdrawn = self.output.budget.note(before, log.bytes());
        drop(log);
        self.publish_progress(self.next);
        if is_overdrawn {
            self.output.budget.enforce();
        }
        has_more
    }

    fn derive(&mut self, entry: &Entry, live_micros: i64, transform: &mut impl Transform, out: &mut Vec<Entry>) {
        self.last = Some(entry.position);
        if let Some(lineage) = &self.output.lineage {
            lineage.start.get_or_init(|| entry.position);
        }
        if entry.is_omitted() {
            self.awaits_group |= transform.needs(entry);
            return;
        }
        if entry.unit.is_message() {
            self.is_miss_pending |= entry.missed;
            // It takes the tracks of its neighbours, or readers would see a change.
            let tracks = out.last().map(|last| last.tracks.clone()).or_else(|| self.output.tracks());
            return out.extend(tracks.map(|tracks| Entry {
                position: derived_position(entry.position),
                group: entry.group.saturating_mul(POSITIONS_PER_ENTRY),
                missed: false,
                tracks,
                ..entry.clone()
            }));
        }
        let starts_group = transform.starts_group(entry);
        self.awaits_group &= !starts_group;
        let is_dependent = entry.tracks.get(entry.unit.track).is_some_and(|track| track.codec.has_dependent_units());
        if self.awaits_group && is_dependent {
            return;
        }
        self.is_group_pending |= starts_group;
        self.is_miss_pending |= entry.missed;
        let mut units = Vec::new();
        let tracks = transform.apply(entry, live_micros, &mut units);
        let first = derived_position(entry.position);
        out.extend((0..POSITIONS_PER_ENTRY).zip(units).map(|(offset, unit)| Entry {
            position: Position { seq: first.seq.saturating_add(offset), ..first },
            dts_micros: tracks.get(unit.track).map_or(entry.dts_micros, |track| track.clock_rate.to_micros(unit.dts)),
            unit,
            marks: None,
            group_start: std::mem::take(&mut self.is_group_pending),
            group: entry.group.saturating_mul(POSITIONS_PER_ENTRY),
            missed: std::mem::take(&mut self.is_miss_pending),
            tracks: tracks.clone(),
            ..*entry
        }));
    }

    fn publish_progress(&self, next: u64) {
        if let Some(lineage) = &self.output.lineage {
            lineage.next.store(next, Ordering::Release);
        }
        self.output.wakers.wake();
    }
}

impl Drop for Derivation {
    fn drop(&mut self) {
        self.source.wakers.remove(&self.waker);
        self.publish_progress(u64::MAX);
    }
}

impl Stream {
    /// The stream that publishers write to: this one, or the first of its sources.
    pub(super) fn root(&self) -> &Self {
        self.lineage.as_ref().map_or(self, |lineage| lineage.source.root())
    }

    /// Whether this is a derived stream whose source has entries that it will still get.
    pub fn is_behind_source(&self) -> bool {
        let is_behind = |Lineage { source, next, .. }: &Lineage| {
            source.is_behind_source() || next.load(Ordering::Acquire) < source.bounds().1
        };
        self.lineage.as_ref().is_some_and(is_behind)
    }

    /// Whether the log holds this position, and a publisher on this node wrote it or a later one.
    pub fn has_published_from(&self, position: Position) -> bool {
        let log = self.log.read();
        let mut rest = log.from(log.after(position).map_or_else(|| log.head(), |after| after.saturating_sub(1)));
        rest.any(|entry| entry.position >= position && !entry.is_relayed)
    }

    /// Returns the entries that replace the source's from `first` to `last`, or `None` if nothing has been derived.
    pub fn derived_between(&self, first: Position, last: Position) -> Option<DerivedUnits> {
        let start = *self.lineage.as_ref()?.start.get()?;
        let log = self.log.read();
        let all = log.from(log.first()).map(|entry| (source_position(entry.position), entry));
        let complete_from = match log.get(log.first()).map(|oldest| source_position(oldest.position)) {
            Some(oldest) if log.first() > 0 => Position { seq: oldest.seq + 1, ..oldest },
            _ => start,
        };
        let wanted = all.filter(|(position, _)| (first..=last).contains(position));
        Some(DerivedUnits {
            complete_from,
            entries: wanted.map(|(position, entry)| (position, entry.clone())).collect(),
        })
    }
}

const fn derived_position(source: Position) -> Position {
    Position { seq: source.seq.saturating_mul(POSITIONS_PER_ENTRY), ..source }
}

const fn source_position(derived: Position) -> Position {
    Position { seq: derived.seq / POSITIONS_PER_ENTRY, ..derived }
}

#[cfg(test)]
mod tests {
    use weft_proto::id::{Epoch, PathName};
    use weft_proto::time::WallClock;

    use super::super::testing::{at, tracks, unit};
    use super::super::{Budget, Cursor, Join, LogLimits, Start, StartLimits, TimeOrigin, Times};
    use super::*;

    /// Keeps video, and replaces each audio unit with two.
    struct DoubleAudio;

    impl Transform for DoubleAudio {
        fn apply(&mut self, entry: &Entry, _: i64, out: &mut Vec<Unit>) -> Tracks {
            out.extend(vec![entry.unit.clone(); 1 + usize::from(entry.unit.track.0)]);
            entry.tracks.clone()
        }
    }

    fn source() -> (Arc<Stream>, u32) {
        let settings = StreamSettings { log: LogLimits::default(), cadence: Cadence::default() };
        let origin = TimeOrigin::new(at(0), WallClock::default());
        let stream = Stream::new(PathName::new("a").unwrap(), Epoch(1), origin, &settings, &Budget::new(1 << 30));
        let generation = stream.begin(tracks());
        (stream, generation)
    }

    fn position(seq: u64) -> Position {
        Position { epoch: Epoch(1), seq }
    }

    #[test]
    fn units_keep_their_source_position() {
        let (source, generation) = source();
        source.push(generation, &mut vec![unit(0, 0, true, 10), unit(1, 0, true, 10)], at(0)).unwrap();
        let mut derivation = Derivation::new(&source);
        let output = derivation.output().clone();
        assert!(output.is_behind_source() && !derivation.step(at(0), &mut DoubleAudio) && !output.is_behind_source());
        let derived = output.derived_between(position(0), position(1)).unwrap();
        let seqs = derived.entries.iter().map(|(source, entry)| (source.seq, entry.position.seq, entry.group_start));
        assert_eq!(seqs.collect::<Vec<_>>(), [(0, 0, true), (1, 256, false), (1, 257, false)]);
        assert_eq!(derived.complete_from, position(0));
        assert!(source.has_published_from(position(1)) && !source.has_published_from(position(2)));
        output.want_keyframe();
        assert!(source.take_keyframe_wanted());
    }

    /// Reads a derived stream that computes nothing between its first frame and the end of `frames`.
    fn read_after_stall(frames: i64, times: Times) -> Vec<(u64, bool)> {
        let (source, _) = source();
        // Silence for an audio track would take positions too.
        let video = tracks().iter().take(1).map(|(_, track)| track.clone()).collect();
        let generation = source.begin(Tracks::new(video).unwrap());
        let mut derivation = Derivation::new(&source);
        let output = derivation.output().clone();
        let mut cursor = Cursor::new(Join { from: Start::Everything, times, pace: None }, StartLimits::default());
        let mut read = Vec::new();
        for n in 0..frames {
            let now = at(n as u64);
            let frame = Unit { discardable: n % 2 == 1, ..unit(0, n * 3600, n % 70 == 0, 10) };
            source.push(generation, &mut vec![frame], now).unwrap();
            if n == 0 || n == frames - 1 {
                while derivation.step(now, &mut DoubleAudio) {}
                while output.read(&mut cursor, now, None, &mut read).more {}
            }
        }
        read.iter().map(|delivery| (source_position(delivery.entry.position).seq, delivery.entry.missed)).collect()
    }

    #[test]
    fn slow_derivation_costs_its_readers_nothing() {
        let all: Vec<_> = (0..300).map(|n| (n, false)).collect();
        assert_eq!(read_after_stall(300, Times::True), all);
        assert_eq!(read_after_stall(300, Times::Squeezed), all);
    }

    #[test]
    fn stalled_derivation_reports_its_loss() {
        let read = read_after_stall(500, Times::True);
        assert_eq!(read[..3], [(0, false), (140, true), (141, false)], "it resumes at a keyframe");
        assert_eq!(read.len(), 361);
    }
}
