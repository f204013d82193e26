//! A stream: the live media of one path on this node. Log, cursors, start and skip rules, budget, wake-ups.

mod arrival;
mod audience;
mod audio_filler;
mod budget;
mod cursor;
mod date_queue;
mod dating;
mod derived;
mod entry;
mod event_rate;
mod history;
mod history_budget;
mod lead;
mod log;
mod message_notes;
mod messages;
mod omitted;
mod posting;
mod relayed;
mod retained;
mod seam;
mod segment_dates;
mod splice;
mod stalled_video;
mod start;
#[cfg(test)]
pub(crate) mod testing;
mod time_origin;
mod timestamps;
mod wake;
mod writer;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::dates::CLOCK_STEP_MICROS;
use weft_proto::media::marks::Cadence;
use weft_proto::media::{Tracks, Unit};
use weft_proto::time::{Now, WallClock};
use weft_proto::wire::relay::PathProgress;

use crate::epochs::EpochGuard;
use crate::metrics::SkipReason;

pub use audience::{WakeReader, WorkerReaders};
pub use budget::{Budget, Holder};
pub use cursor::{Cursor, Delivery, ReadState};
pub use date_queue::DateQueue;
pub use derived::{Derivation, DerivedUnits, Transform};
pub use entry::Entry;
pub use event_rate::EventRate;
pub use history::History;
pub use history_budget::HistoryHold;
pub(crate) use log::FrameForecast;
pub use log::{EntryPoint, Log, LogLimits};
pub use messages::{MESSAGE_AGE_MAX, MESSAGE_LEAD_MAX, MessageRate, PostError, PostedMessage};
pub use start::{Join, Start, StartLimits, StartMode, TimeCompression, Times};
pub use time_origin::TimeOrigin;
pub use wake::{StreamKey, WorkerWaker};
pub use writer::Writer;

pub(crate) use arrival::ArrivalEstimator;
pub(crate) use history::{BacklogHold, Bookmark};
pub(crate) use history_budget::share_history_budget;
pub(crate) use relayed::RelayedUnit;
pub use splice::NoSeam;
pub(crate) use splice::StandbyMatch;
pub(crate) use wake::StreamWakers;

/// The history of a path before this node became its owner.
#[derive(Clone, Debug)]
pub(crate) enum PriorProgress {
    /// The path is new.
    Nothing,
    /// The path existed, but no node knows its progress.
    Unknown,
    /// The progress that other nodes reported.
    Reached(PathProgress),
}

/// Totals since the stream was created.
#[derive(Debug, Default)]
pub struct Counters {
    /// Payload bytes pushed by publishers.
    pub inbound_bytes: AtomicU64,
    /// Bytes sent to readers, as their protocols count them.
    pub outbound_bytes: AtomicU64,
    /// Units lost or damaged on the way in.
    pub inbound_units_in_error: AtomicU64,
    /// The number of timestamp jumps that were corrected.
    pub clock_leaps: AtomicU64,
    /// How often a standby has taken over here.
    pub takeovers: AtomicU64,
    /// `outbound_bytes` at the last measurement of the node's load.
    pub(crate) metered_bytes: AtomicU64,
}

impl Counters {
    /// Starts from the bytes that an earlier stream has sent of the same show, which are no load now.
    pub(crate) fn continue_sending(&self, bytes: u64) {
        self.outbound_bytes.store(bytes, Ordering::Relaxed);
        self.metered_bytes.store(bytes, Ordering::Relaxed);
    }
}

/// The live media of one path on this node.
#[derive(Debug)]
pub struct Stream {
    key: StreamKey,
    path: PathName,
    /// Changed only while `writer` is locked.
    epochs: Mutex<EpochGuard>,
    origin: Mutex<TimeOrigin>,
    /// The wall clock minus the monotonic clock at the last push, in microseconds.
    skew_micros: AtomicI64,
    /// When a relayed unit was last appended, in microseconds of the monotonic clock; 0 before the first.
    relayed_micros: AtomicU64,
    /// Readers on different workers share the lock, and wait only for an append.
    log: RwLock<Log>,
    /// Locked before `log`.
    history_demand: Mutex<history_budget::HistoryDemand>,
    writer: Mutex<Writer>,
    tracks: RwLock<Option<Tracks>>,
    wakers: StreamWakers,
    keyframe_wanted: AtomicBool,
    counters: Counters,
    budget: Arc<Budget>,
    /// Set if this stream is [derived](Derivation) from another.
    lineage: Option<derived::Lineage>,
}

/// The settings of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamSettings {
    /// The log's retention limits.
    pub log: LogLimits,
    /// The target durations of segments and parts.
    pub cadence: Cadence,
}

/// A publisher pushed although another one has taken its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("another publisher has taken over the path")]
pub struct Replaced;

impl Stream {
    pub(crate) fn new(
        path: PathName,
        epoch: Epoch,
        origin: TimeOrigin,
        settings: &StreamSettings,
        budget: &Arc<Budget>,
    ) -> Arc<Self> {
        Self::with_lineage(path, epoch, origin, settings, budget, None)
    }

    fn with_lineage(
        path: PathName,
        epoch: Epoch,
        origin: TimeOrigin,
        settings: &StreamSettings,
        budget: &Arc<Budget>,
        lineage: Option<derived::Lineage>,
    ) -> Arc<Self> {
        static KEYS: AtomicU64 = AtomicU64::new(1);
        let key = StreamKey(KEYS.fetch_add(1, Ordering::Relaxed));
        let stream = Arc::new(Self {
            key,
            path,
            epochs: Mutex::new(EpochGuard::new(epoch)),
            origin: Mutex::new(origin),
            skew_micros: AtomicI64::new(origin.skew_micros()),
            relayed_micros: AtomicU64::new(0),
            log: RwLock::new(Log::new(settings.log)),
            writer: Mutex::new(Writer::new(epoch, origin, settings.cadence)),
            history_demand: Mutex::default(),
            tracks: RwLock::new(None),
            wakers: StreamWakers::new(key),
            keyframe_wanted: AtomicBool::new(false),
            counters: Counters::default(),
            budget: budget.clone(),
            lineage,
        });
        let holder: Weak<Self> = Arc::downgrade(&stream);
        budget.register(holder);
        stream
    }

    /// The key that identifies this stream to workers.
    pub const fn key(&self) -> StreamKey {
        self.key
    }

    /// The path it belongs to.
    pub const fn path(&self) -> &PathName {
        &self.path
    }

    /// The current ownership epoch, or zero if this node has not owned the path.
    pub fn epoch(&self) -> Epoch {
        self.epoch_guard().current()
    }

    /// Returns a copy of the guard.
    pub(crate) fn epoch_guard(&self) -> EpochGuard {
        *self.root().epochs.lock()
    }

    /// Assigns future units to an epoch that was granted to this node, unless [the guard](EpochGuard::accept_grant) refuses
    /// it. Returns whether the node may publish.
    pub(crate) fn accept_grant(&self, grant: Epoch) -> bool {
        let mut writer = self.writer.lock();
        let before = self.epoch();
        let is_accepted = self.epochs.lock().accept_grant(grant);
        if self.epoch() > before {
            writer.set_epoch(grant);
        }
        is_accepted
    }

    /// Path time zero on the monotonic clock, clamped to that clock's start. Use [`Self::age`] for the path's age.
    pub fn born(&self) -> Now {
        self.origin().at()
    }

    /// The path's age, which is its live edge in path time.
    pub fn age(&self, now: Now) -> Duration {
        self.origin().age(now)
    }

    /// The path's creation time. It is shown to users, and dates the segments of nodes that stamp no wall clock.
    pub fn origin(&self) -> TimeOrigin {
        *self.root().origin.lock()
    }

    /// The wall clock at path time zero for the newest unit, unless its publisher has only just begun.
    pub fn zero(&self) -> Option<WallClock> {
        self.root().log.read().from(0).next_back()?.date.after_burst()
    }

    /// The date of a recent frame with this path time. A frame of a burst is dated like the first one after it.
    pub fn date_of(&self, pts_micros: i64) -> WallClock {
        let log = self.root().log.read();
        let later = log.from(0).rev().take_while(|entry| entry.dts_micros >= pts_micros);
        let zero = later.filter_map(|entry| entry.date.after_burst()).last();
        let newest = || log.from(0).next_back().map_or_else(|| self.origin().wall(), |entry| entry.date.zero);
        WallClock::from_unix_micros(zero.unwrap_or_else(newest).unix_micros().saturating_add(pts_micros))
    }

    /// Records a simultaneous reading of both clocks, so that dates follow steps of the wall clock.
    pub(crate) fn sync_clocks(&self, now: Now, wall: WallClock) {
        let skew = TimeOrigin::new(now, wall).skew_micros();
        let moved = skew.saturating_sub(self.skew_micros.swap(skew, Ordering::Relaxed));
        if moved.saturating_abs() > CLOCK_STEP_MICROS {
            self.origin.lock().correct(moved);
        }
    }

    /// Adopts the creation time that the cluster has stored. Has no effect after the first unit.
    pub(crate) fn set_origin(&self, origin: TimeOrigin) {
        if self.writer.lock().set_origin(origin) {
            *self.origin.lock() = origin;
        }
    }

    /// The path's progress on this node, or `None` before its first unit.
    pub(crate) fn reached(&self) -> Option<PathProgress> {
        self.writer.lock().reached()
    }

    /// Makes this node's timestamps and numbers continue after the path's history.
    pub(crate) fn resume_after(&self, before: &PriorProgress, now: Now) {
        match before {
            PriorProgress::Nothing => self.writer.lock().begin_new(now),
            PriorProgress::Unknown => self.writer.lock().resume_without_progress(now),
            PriorProgress::Reached(reached) => self.writer.lock().reached_elsewhere(reached),
        }
    }

    /// The current tracks, or `None` before the first publisher.
    pub fn tracks(&self) -> Option<Tracks> {
        self.tracks.read().clone()
    }

    /// The stream's traffic totals.
    pub fn counters(&self) -> &Counters {
        &self.root().counters
    }

    /// Changes the log's retention limits. Segment and part durations never change, because players require a playlist
    /// to keep its initial target durations.
    pub(crate) fn set_limits(&self, limits: LogLimits) {
        self.log.write().set_limits(limits);
    }

    /// Changes what the log keeps for joining readers.
    pub(crate) fn set_history(&self, history: History) {
        self.log.write().set_history(history);
    }

    /// Sets whether another video track leads while the first is silent.
    pub(crate) fn set_lead_changes(&self, may_change: bool) {
        self.writer.lock().lead_changes = may_change;
    }

    /// Sets whether units are dated by their publisher's clock.
    pub(crate) fn set_uses_capture_time(&self, uses: bool) {
        self.writer.lock().dating.uses_capture_time = uses;
    }

    /// Declares that the publisher's fast clock is being held back, so that its dates must follow its delay.
    pub(crate) fn follow_delay(&self) {
        self.writer.lock().dating.follow_delay();
    }

    /// Gives the next segment at least this number, because an earlier owner used the lower ones while it was cut off.
    pub fn skip_segments_to(&self, number: u64) {
        self.writer.lock().skip_to(number);
    }

    /// Sets how often the cluster has restarted. Call it before the first unit.
    pub(crate) fn set_restarts(&self, restarts: u64) {
        self.writer.lock().restarts = restarts;
    }

    /// Keeps the entries that a new reader has yet to read.
    pub(crate) fn bookmark(&self) -> Bookmark {
        self.log.write().bookmark()
    }

    /// Like [`Self::bookmark`], and keeps unread entries for `hold`, even if the log's own time limit is shorter.
    pub(crate) fn holding_bookmark(&self, hold: BacklogHold) -> Bookmark {
        self.log.write().holding_bookmark(hold)
    }

    /// The budget for the stream's log and all output derived from it.
    pub const fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// The memory that the log uses, in bytes.
    pub(crate) fn log_bytes(&self) -> usize {
        self.log.read().bytes()
    }

    /// Whether the newest group outgrew `groupMaxBytes`, so that new readers start live.
    pub(crate) fn is_overgrown(&self) -> bool {
        self.log.read().is_overgrown()
    }

    /// Predicts the next video frame. Returns `None` before the first.
    pub(crate) fn frame_forecast(&self) -> Option<FrameForecast> {
        self.log.read().frame_forecast()
    }

    /// Starts a new publisher. Returns the generation that its pushes must carry.
    pub(crate) fn begin(&self, tracks: Tracks) -> u32 {
        let generation = self.writer.lock().begin(tracks.clone());
        *self.tracks.write() = Some(tracks);
        self.wakers.wake();
        generation
    }

    /// Makes the running publisher's timestamps the path time.
    pub(crate) fn keep_timestamps(&self, generation: u32) {
        let mut writer = self.writer.lock();
        if writer.generation() == generation {
            writer.keep_timestamps();
        }
    }

    /// See [`Writer::set_extra_keyframe`].
    pub(crate) fn set_extra_keyframe(&self, generation: u32, dts: i64) {
        let mut writer = self.writer.lock();
        if writer.generation() == generation {
            writer.set_extra_keyframe(dts);
        }
    }

    /// Changes the running publisher's tracks.
    pub(crate) fn set_tracks(&self, generation: u32, tracks: Tracks) -> Result<(), Replaced> {
        let mut writer = self.writer.lock();
        if writer.generation() != generation {
            return Err(Replaced);
        }
        writer.set_tracks(tracks.clone());
        *self.tracks.write() = Some(tracks);
        Ok(())
    }

    /// Appends a batch that arrived at once.
    #[cfg(test)]
    pub(crate) fn push(&self, generation: u32, units: &mut Vec<Unit>, now: Now) -> Result<(), Replaced> {
        self.append(generation, units, |_| now)
    }

    /// Appends a batch and wakes each worker that reads the stream, once. `arrival` is asked for each unit in order.
    pub(crate) fn append(
        &self,
        generation: u32,
        units: &mut Vec<Unit>,
        mut arrival: impl FnMut(&Unit) -> Now,
    ) -> Result<(), Replaced> {
        let mut writer = self.writer.lock();
        if writer.generation() != generation {
            units.clear();
            return Err(Replaced);
        }
        let inbound: usize = units.iter().map(|unit| unit.payload.len()).sum();
        self.counters.inbound_bytes.fetch_add(inbound as u64, Ordering::Relaxed);
        let overdrawn = {
            let mut log = self.log.write();
            let before = log.bytes();
            writer.dating.skew_micros = self.skew_micros.load(Ordering::Relaxed);
            for unit in units.drain(..) {
                let arrived = arrival(&unit);
                writer.write(unit, arrived, |entry| log.push(Arc::new(entry)));
            }
            self.budget.note(before, log.bytes())
        };
        self.counters.inbound_units_in_error.fetch_add(u64::from(writer.take_strays()), Ordering::Relaxed);
        self.counters.clock_leaps.fetch_add(u64::from(writer.take_leaps()), Ordering::Relaxed);
        drop(writer);
        self.wakers.wake();
        if overdrawn {
            self.budget.enforce();
        }
        Ok(())
    }

    /// Counts units that were lost on the way in and leaves a hole for them.
    pub(crate) fn lose(&self, generation: u32, units: u32) {
        self.counters.inbound_units_in_error.fetch_add(SkipReason::InboundLoss.count(units.into()), Ordering::Relaxed);
        let mut writer = self.writer.lock();
        if writer.generation() == generation {
            writer.lose(units);
        }
    }

    /// Reads the next batch for a cursor.
    pub(crate) fn read(
        &self,
        cursor: &mut Cursor,
        now: Now,
        room: Option<usize>,
        out: &mut Vec<Delivery>,
    ) -> ReadState {
        let state = cursor.read(&self.log.read(), now, room, out);
        if state.keyframe_wanted {
            self.want_keyframe();
        }
        state
    }

    /// Reads only independent units for a cursor.
    pub(crate) fn read_independent(&self, cursor: &mut Cursor, out: &mut Vec<Delivery>) -> ReadState {
        cursor.read_independent(&self.log.read(), out)
    }

    /// Moves a cursor to the newest random access point.
    pub(crate) fn repair(&self, cursor: &mut Cursor, now: Now, again: bool, bytes_max: usize) -> bool {
        cursor.repair(&self.log.read(), now, again, bytes_max)
    }

    /// Notes that a reader waits for a random access point; requests are coalesced until the publisher takes them.
    pub(crate) fn want_keyframe(&self) {
        self.root().keyframe_wanted.store(true, Ordering::Release);
    }

    /// Takes the coalesced keyframe request.
    pub(crate) fn take_keyframe_wanted(&self) -> bool {
        self.keyframe_wanted.load(Ordering::Relaxed) && self.keyframe_wanted.swap(false, Ordering::AcqRel)
    }

    /// Whether a reader is waiting for a random access point.
    pub(crate) fn is_keyframe_wanted(&self) -> bool {
        self.keyframe_wanted.load(Ordering::Relaxed)
    }

    pub(crate) const fn wakers(&self) -> &StreamWakers {
        &self.wakers
    }
}

impl Holder for Stream {
    fn held(&self) -> usize {
        self.log_bytes()
    }

    fn shed(&self, bytes: usize) {
        let mut log = self.log.write();
        let before = log.bytes();
        log.shed(before.saturating_sub(bytes));
        self.budget.note(before, log.bytes());
    }

    fn shed_spare(&self, bytes: usize) {
        let mut log = self.log.write();
        let before = log.bytes();
        log.shed_spare(before.saturating_sub(bytes));
        self.budget.note(before, log.bytes());
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.budget.note(self.log.get_mut().bytes(), 0);
    }
}

#[cfg(test)]
mod tests {
    use super::testing::{at, tracks, unit};
    use super::*;

    fn stream(name: &str, budget: &Arc<Budget>) -> Arc<Stream> {
        let settings = StreamSettings { log: LogLimits::default(), cadence: Cadence::default() };
        Stream::new(
            PathName::new(name).unwrap(),
            Epoch(1),
            TimeOrigin::new(at(0), WallClock::default()),
            &settings,
            budget,
        )
    }

    #[test]
    fn replaced_publisher_cannot_push() {
        let budget = Budget::new(1 << 20);
        let stream = stream("a", &budget);
        let old = stream.begin(tracks());
        let new = stream.begin(tracks());
        assert_eq!(stream.push(old, &mut vec![unit(0, 0, true, 10)], at(0)), Err(Replaced));
        assert_eq!(stream.push(new, &mut vec![unit(0, 0, true, 10)], at(0)), Ok(()));
    }

    #[test]
    fn largest_stream_is_trimmed_first() {
        let budget = Budget::new(1 << 20);
        let (small, large) = (stream("small", &budget), stream("large", &budget));
        let generation = small.begin(tracks());
        small.push(generation, &mut vec![unit(0, 0, true, 100_000)], at(0)).unwrap();
        let held = small.log_bytes();
        let generation = large.begin(tracks());
        for n in 0..100 {
            large.push(generation, &mut vec![unit(0, n * 3600, n == 0, 20_000)], at(n as u64)).unwrap();
        }
        assert!(budget.held() <= budget.max());
        assert_eq!(small.log_bytes(), held);
        drop((small, large));
        assert_eq!(budget.held(), 0);
    }

    #[test]
    fn other_holders_share_the_budget() {
        #[derive(Debug)]
        struct MockHolder(AtomicU64);
        impl Holder for MockHolder {
            fn held(&self) -> usize {
                self.0.load(Ordering::Relaxed) as usize
            }
            fn shed(&self, bytes: usize) {
                self.0.fetch_sub(bytes as u64, Ordering::Relaxed);
            }
        }
        let budget = Budget::new(1 << 20);
        let mock = Arc::new(MockHolder(AtomicU64::new(1_000_000)));
        let holder: Weak<MockHolder> = Arc::downgrade(&mock);
        budget.register(holder);
        budget.note(0, mock.held());
        let stream = stream("a", &budget);
        let generation = stream.begin(tracks());
        stream.push(generation, &mut vec![unit(0, 0, true, 100_000)], at(0)).unwrap();
        assert!(mock.held() < 1_000_000, "the larger holder is trimmed");
        assert!(stream.log_bytes() > 100_000);
    }

    #[test]
    fn spare_backlog_goes_before_a_larger_log() {
        let budget = Budget::new(4_000_000);
        let (live, waiting) = (stream("live", &budget), stream("waiting", &budget));
        let _recorder = waiting.holding_bookmark(BacklogHold { length: Duration::from_secs(60), is_spare: true });
        let generations = [&live, &waiting].map(|stream| stream.begin(tracks()));
        for n in 0..1000 {
            for (stream, generation, bytes) in [(&live, generations[0], 25_000), (&waiting, generations[1], 2_000)] {
                stream.push(generation, &mut vec![unit(0, n as i64 * 3600, n % 25 == 0, bytes)], at(n)).unwrap();
            }
            let frames = live.log_bytes() / 25_000;
            assert!(frames as u64 > n.min(99), "{frames} frames are kept at frame {n}");
        }
        let backlog = waiting.log_bytes();
        assert!((500_000..1_500_000).contains(&backlog), "{backlog}");
    }
}
