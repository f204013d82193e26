//! The stream log: one bounded ring per stream, one writer, any number of cursors.
//!
//! Each reader keeps its own index, so trimming affects only the reader that is too slow. A reader can postpone
//! trimming only within the log's limits. Pure: time comes from the entries.

use std::cell::LazyCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use weft_proto::id::Position;
use weft_proto::time::Now;

use super::entry::Entry;
use super::history::{BacklogHold, Bookmark, Bookmarks, History, HoldingBookmarks};
use super::message_notes::MessageNotes;

/// Entries this young are kept with any [`History`], so that a joining reader can see the order of some frames.
const HISTORY_MIN: Duration = Duration::from_millis(500);

/// Retention limits of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLimits {
    /// Units younger than this are kept, within the budget. Older ones are kept only in the two newest groups, or in
    /// the newest one if this is zero.
    pub keep: Duration,
    /// A group larger than this is no longer an entry point.
    pub group_bytes_max: usize,
    /// A group older than this is no longer an entry point.
    pub group_age_max: Duration,
}

impl Default for LogLimits {
    /// `groupMaxBytes` of 32 MB or 20 s, and 4 s kept.
    fn default() -> Self {
        Self { keep: Duration::from_secs(4), group_bytes_max: 32 << 20, group_age_max: Duration::from_secs(20) }
    }
}

/// A position at which a reader can start decoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryPoint {
    /// Index of the group's first entry.
    pub index: u64,
    /// Its decoding time in path time, microseconds.
    pub dts_micros: i64,
    /// Bytes from there to the head.
    pub bytes: usize,
}

/// The newest video frame, and how close the next one is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameForecast {
    /// The newest frame's index.
    pub index: u64,
    /// The time between the arrival of the newest entry and the expected arrival of the next frame, in either direction.
    pub distance: Duration,
}

#[derive(Clone, Copy, Debug)]
struct NewestFrame {
    index: u64,
    dts_micros: i64,
    /// Assumes that the last interval repeats.
    next_due: Now,
}

/// The ring buffer of one stream's entries.
#[derive(Debug)]
pub struct Log {
    limits: LogLimits,
    history: History,
    /// If set, only the newest group and entries up to this age are kept for joining readers.
    short_history: Option<Duration>,
    /// The estimated size of the log with its whole history, from the last complete group.
    history_cost: usize,
    /// When the present publisher's first entry arrived, unless a relay joined that publisher later.
    publisher_since: Option<Now>,
    bookmarks: Bookmarks,
    holders: HoldingBookmarks,
    entries: VecDeque<Arc<Entry>>,
    /// When each entry of a derived stream was computed. Empty in other logs.
    derived_at: VecDeque<Now>,
    /// Index of the first entry kept.
    first: u64,
    bytes: usize,
    newest_group: Option<Group>,
    /// The first entry of that group, for still images. It outlives the group, and is not counted in `bytes`.
    newest_group_start: Option<Arc<Entry>>,
    /// The start of the previous group, if it is retained. HLS must start with a complete segment, and would have none
    /// when keyframes are rare.
    complete_group: Option<u64>,
    /// Largest decoding time of any entry so far.
    live_micros: i64,
    expected: Option<ExpectedLiveEdge>,
    newest_frame: Option<NewestFrame>,
    pub(super) messages: MessageNotes,
}

/// The parent's live edge, while the entries before it are still in transit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpectedLiveEdge {
    /// Decoding time of the live edge, microseconds of path time.
    pub live_micros: i64,
    /// The time of this measurement. The edge advances in real time from then.
    pub at: Now,
    /// The last entry before the edge. Its arrival ends the wait.
    pub newest: Position,
}

/// Expected entries that take longer than this are assumed lost.
const EXPECTATION_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug)]
struct Group {
    index: u64,
    dts_micros: i64,
    arrived: Now,
    bytes: usize,
    /// The group exceeded its limits and is no longer an entry point.
    overgrown: bool,
}

impl Group {
    /// The size of `span` at the bitrate of this group, which ended at `end_micros`. It is at least that of the group.
    fn bytes_within(self, span: Duration, end_micros: i64) -> usize {
        // A keyframe that soon follows another would suggest a far higher bitrate.
        let length = Duration::from_micros(end_micros.abs_diff(self.dts_micros)).max(HISTORY_MIN);
        (self.bytes as f64 * span.div_duration_f64(length).max(1.0)) as usize
    }
}

impl Log {
    /// An empty log.
    pub const fn new(limits: LogLimits) -> Self {
        Self {
            limits,
            history: History::Everything,
            short_history: None,
            history_cost: 0,
            publisher_since: None,
            bookmarks: Bookmarks::new(),
            holders: HoldingBookmarks::new(),
            entries: VecDeque::new(),
            derived_at: VecDeque::new(),
            first: 0,
            bytes: 0,
            newest_group: None,
            newest_group_start: None,
            complete_group: None,
            live_micros: i64::MIN,
            expected: None,
            newest_frame: None,
            messages: MessageNotes::new(),
        }
    }

    /// Changes the retention limits, starting with the next entry.
    pub(crate) const fn set_limits(&mut self, limits: LogLimits) {
        self.limits = limits;
    }

    /// Changes what is kept for joining readers, starting with the next entry.
    pub(super) const fn set_history(&mut self, history: History) {
        self.history = history;
    }

    /// Limits the history to the newest group and entries up to this age, or lifts that limit.
    pub(super) const fn shorten_history(&mut self, age_max: Option<Duration>) {
        self.short_history = age_max;
    }

    pub(super) const fn short_history(&self) -> Option<Duration> {
        self.short_history
    }

    /// The estimated size of the log with its whole history, even while that is shortened.
    pub(super) const fn history_cost(&self) -> usize {
        self.history_cost
    }

    /// Registers a reader.
    pub(super) fn bookmark(&mut self) -> Bookmark {
        self.bookmarks.add()
    }

    /// Registers a reader whose unread entries are kept for `hold`, within the size limit.
    pub(super) fn holding_bookmark(&mut self, hold: BacklogHold) -> Bookmark {
        self.holders.add(hold)
    }

    /// The retention limits.
    pub const fn limits(&self) -> LogLimits {
        self.limits
    }

    /// Appends an entry and trims what the limits no longer allow.
    pub fn push(&mut self, entry: Arc<Entry>) {
        let now = entry.arrived;
        self.append(entry, now);
    }

    /// Appends an entry of a derived stream. It keeps its source's arrival time, but its age in this log counts from `now`.
    pub(super) fn push_derived(&mut self, entry: Arc<Entry>, now: Now) {
        self.derived_at.push_back(now);
        self.append(entry, now);
    }

    /// When readers could first get the entry at `index`, if it is kept.
    pub(super) fn appended_at(&self, index: u64) -> Option<Now> {
        let offset = usize::try_from(index.checked_sub(self.first)?).ok()?;
        self.derived_at.get(offset).copied().or_else(|| Some(self.entries.get(offset)?.arrived))
    }

    fn append(&mut self, entry: Arc<Entry>, now: Now) {
        let weight = entry.weight();
        if self.entries.back().map_or(!entry.is_relayed, |last| last.generation != entry.generation) {
            self.publisher_since = Some(now);
        }
        if entry.group_start {
            let before = self.newest_group.filter(|group| !group.overgrown && !self.limits.keep.is_zero());
            self.complete_group = before.map(|group| group.index);
            self.history_cost = before.map_or(0, |group| group.bytes_within(self.limits.keep, entry.dts_micros));
            self.newest_group_start = Some(entry.clone());
            self.newest_group = Some(Group {
                index: self.head(),
                dts_micros: entry.dts_micros,
                arrived: entry.arrived,
                bytes: 0,
                overgrown: false,
            });
        }
        if let Some(group) = &mut self.newest_group {
            group.bytes += weight;
            group.overgrown |= group.bytes > self.limits.group_bytes_max
                || entry.arrived.since(group.arrived) > self.limits.group_age_max;
        }
        if entry.is_dependent() {
            let interval = self.newest_frame.map_or(0, |frame| entry.dts_micros.abs_diff(frame.dts_micros));
            let next_due = entry.arrived.after(Duration::from_micros(interval));
            self.newest_frame = Some(NewestFrame { index: self.head(), dts_micros: entry.dts_micros, next_due });
        }
        if entry.unit.is_message() {
            self.messages.add(self.head(), &entry);
        }
        self.live_micros = self.live_micros.max(entry.dts_micros);
        self.bytes += weight;
        self.entries.push_back(entry);
        self.trim(now);
        self.trim_unneeded(now);
    }

    /// Replaces an entry with one that has its payload.
    pub(super) fn replace(&mut self, index: u64, whole: Arc<Entry>) {
        let Some(entry) = index.checked_sub(self.first).and_then(|at| self.entries.get_mut(at as usize)) else {
            return;
        };
        let added = whole.weight() - entry.weight();
        self.bytes += added;
        if let Some(group) = self.newest_group.as_mut().filter(|group| group.index <= index) {
            group.bytes += added;
            if group.index == index {
                self.newest_group_start = Some(whole.clone());
            }
        }
        *entry = whole;
    }

    /// Index of the first entry kept.
    pub const fn first(&self) -> u64 {
        self.first
    }

    /// Index after the last entry.
    pub fn head(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// The total weight of the stored entries.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records that the live edge is ahead of the stored entries.
    pub const fn expect(&mut self, expected: ExpectedLiveEdge) {
        self.expected = Some(expected);
    }

    /// Returns the parent's live edge while entries before it are still expected.
    pub fn expected(&self, now: Now) -> Option<ExpectedLiveEdge> {
        self.expected.filter(|expected| {
            now.since(expected.at) < EXPECTATION_TIMEOUT
                && self.last_position().is_none_or(|last| last < expected.newest)
        })
    }

    /// The newest position that this node has, or has heard of from a parent.
    pub(crate) fn newest_known(&self) -> Option<Position> {
        self.last_position().max(self.expected.map(|expected| expected.newest))
    }

    /// The decode time of the live edge in microseconds of path time, or `None` before the first entry.
    pub fn live_micros(&self, now: Now) -> Option<i64> {
        let expected = self.expected(now).map(|expected| {
            let since = i64::try_from(now.since(expected.at).as_micros()).unwrap_or(i64::MAX);
            expected.live_micros.saturating_add(since)
        });
        expected.max((self.live_micros != i64::MIN).then_some(self.live_micros))
    }

    /// The newest entry point, or `None` if there is none or its group is overgrown.
    pub fn entry_point(&self) -> Option<EntryPoint> {
        let group = self.newest_group.filter(|group| !group.overgrown && group.index >= self.first)?;
        Some(EntryPoint { index: group.index, dts_micros: group.dts_micros, bytes: group.bytes })
    }

    /// The first entry of the newest group. It remains after the group was trimmed, unless the video has stopped.
    pub(super) fn newest_group_start(&self) -> Option<&Arc<Entry>> {
        let is_flowing = || self.frame_forecast().is_some_and(|next| next.distance <= self.limits.group_age_max);
        self.newest_group_start.as_ref().filter(|_| self.entry_point().is_some() || is_flowing())
    }

    /// Predicts the next video frame. Returns `None` before the first.
    pub(crate) fn frame_forecast(&self) -> Option<FrameForecast> {
        let (NewestFrame { index, next_due, .. }, now) = (self.newest_frame?, self.entries.back()?.arrived);
        Some(FrameForecast { index, distance: next_due.since(now).max(now.since(next_due)) })
    }

    /// The decode time of the newest video frame, in microseconds.
    pub(super) fn newest_frame_micros(&self) -> Option<i64> {
        self.newest_frame.map(|frame| frame.dts_micros)
    }

    /// Whether the newest group outgrew its bounds, so that new readers start live.
    pub(crate) fn is_overgrown(&self) -> bool {
        self.newest_group.is_some_and(|group| group.overgrown)
    }

    /// The entry at `index`, if it is kept.
    pub fn get(&self, index: u64) -> Option<&Arc<Entry>> {
        self.entries.get(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    /// The position of the last entry, or `None` if the log is empty.
    pub(crate) fn last_position(&self) -> Option<Position> {
        self.entries.back().map(|entry| entry.position)
    }

    /// The index of the first entry after `position`, or `None` if that position was trimmed.
    pub fn after(&self, position: Position) -> Option<u64> {
        let first = self.entries.front()?;
        let ahead = self.entries.partition_point(|entry| entry.position <= position);
        (first.position <= position).then(|| self.first + ahead as u64)
    }

    /// The entries from `index` on.
    pub fn from(&self, index: u64) -> impl DoubleEndedIterator<Item = &Arc<Entry>> {
        let skip = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX).min(self.entries.len());
        self.entries.range(skip..)
    }

    /// Drops the oldest entries until at most `target` bytes remain, even from the newest group.
    pub fn shed(&mut self, target: usize) {
        while self.bytes > target && self.entries.len() > 1 {
            self.drop_first();
        }
    }

    /// Like [`Self::shed`], but drops only the entries that nothing but a spare hold keeps.
    pub(super) fn shed_spare(&mut self, target: usize) {
        let Some(now) = self.appended_at(self.head().saturating_sub(1)) else { return };
        let pinned = self.pinned();
        while self.bytes > target && self.first < pinned && self.is_first_expired(now, |hold| !hold.is_spare) {
            self.drop_first();
        }
    }

    fn trim(&mut self, now: Now) {
        let pinned = self.pinned();
        while self.first < pinned && (self.bytes > self.bytes_max() || self.is_first_expired(now, |_| true)) {
            self.drop_first();
        }
    }

    /// The first entry that stays at any age: the start of the two newest groups, or else the newest entry.
    fn pinned(&self) -> u64 {
        let groups = self.entry_point().map_or(u64::MAX, |point| self.complete_group.unwrap_or(point.index));
        groups.min(self.head().saturating_sub(1))
    }

    /// Whether the first entry is older than the time limit, and than the hold of each reader that needs it and `counts`.
    fn is_first_expired(&self, now: Now, counts: impl Fn(&BacklogHold) -> bool) -> bool {
        let Some(appended_at) = self.appended_at(self.first) else { return false };
        let age = now.since(appended_at);
        age > self.limits.keep && self.holders.waiting_for(self.first).filter(counts).all(|hold| age > hold.length)
    }

    /// Drops the entries that neither a joining nor a present reader can use.
    fn trim_unneeded(&mut self, now: Now) {
        // Without video that the log understands, it cannot tell where a reader could start.
        let is_keyframe = |point: &EntryPoint| self.get(point.index).is_some_and(|entry| entry.is_dependent());
        let Some(newest) = self.entry_point().filter(is_keyframe) else { return };
        let cut_age = self.cut_age(now);
        let is_unneeded = |(index, entry): &(u64, &Arc<Entry>)| {
            let is_before_start = match self.history {
                History::Everything => false,
                History::WholeGroups => !entry.group_start,
                History::NewestGroup => *index < newest.index,
            };
            let age = now.since(self.appended_at(*index).unwrap_or(now));
            let is_cut = *index < newest.index && cut_age.is_some_and(|age_max| age > age_max);
            (is_before_start || is_cut) && age > HISTORY_MIN
        };
        let unread = LazyCell::new(|| self.bookmarks.oldest().min(self.holders.oldest()));
        let unneeded = (self.first..).zip(&self.entries).take_while(is_unneeded);
        for _ in 0..unneeded.take_while(|(index, _)| *index < *unread).count() {
            self.drop_first();
        }
    }

    /// The age from which older groups are dropped now, if any.
    ///
    /// Recorders and relays catch up after a change of publisher. A second video track has keyframes of its own, which may
    /// be older than the newest group.
    fn cut_age(&self, now: Now) -> Option<Duration> {
        let age_max = self.short_history?;
        let is_new = self.publisher_since.is_some_and(|since| now.since(since) <= self.limits.keep);
        let is_catching_up = self.history == History::Everything && is_new;
        let has_second_video = self.entries.back()?.tracks.video().nth(1).is_some();
        (!is_catching_up && !has_second_video).then_some(age_max)
    }

    /// Allows two groups of maximum size: the current one and the previous one, which a reader may still need.
    const fn bytes_max(&self) -> usize {
        self.limits.group_bytes_max * 2
    }

    fn drop_first(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes -= entry.weight();
            self.derived_at.pop_front();
            self.first += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{entry, entry_on};
    use super::*;

    /// A log of `frames` frames 40 ms apart with a group every `gop`.
    fn filled(limits: LogLimits, frames: u64, gop: u64, bytes: usize) -> Log {
        let mut log = Log::new(limits);
        for n in 0..frames {
            log.push(entry(n, n % gop == 0, bytes));
        }
        log
    }

    fn limits(keep_secs: u64) -> LogLimits {
        LogLimits { keep: Duration::from_secs(keep_secs), ..LogLimits::default() }
    }

    #[test]
    fn forecast_follows_video_only() {
        let mut log = Log::new(limits(4));
        log.push(entry_on(1, 0, true, 10));
        assert_eq!(log.frame_forecast(), None);
        // A frame every 120 ms, which then stalls.
        [1, 4].into_iter().for_each(|n| log.push(entry(n, true, 10)));
        for (n, millis) in [(5, 80), (6, 40), (7, 0), (10, 120)] {
            log.push(entry_on(1, n, true, 10));
            assert_eq!(log.frame_forecast(), Some(FrameForecast { index: 2, distance: Duration::from_millis(millis) }));
        }
    }

    #[test]
    fn newest_group_is_never_trimmed() {
        let log = filled(limits(1), 240, 250, 1000);
        assert_eq!(log.first(), 0);
        assert_eq!(log.entry_point().unwrap().index, 0);
    }

    #[test]
    fn older_groups_expire() {
        let log = filled(limits(1), 260, 50, 1000);
        assert_eq!(log.entry_point().unwrap().index, 250);
        assert_eq!(log.first(), 200, "the previous group is kept too");
        // 3 s is 75 frames, so frame 259 - 75 is the oldest that may stay.
        assert_eq!(filled(limits(3), 260, 50, 1000).first(), 184);
        assert_eq!(filled(limits(0), 260, 50, 1000).first(), 250, "zero retention keeps the newest group");
    }

    #[test]
    fn history_decides_what_a_joining_reader_finds() {
        let first = |history, entry_on: fn(u64) -> Arc<Entry>, frames| {
            let mut log = Log::new(limits(4));
            log.set_history(history);
            (0..frames).for_each(|n| log.push(entry_on(n)));
            log.first()
        };
        let video = |n| entry(n, n % 50 == 0, 10);
        let all = [History::Everything, History::WholeGroups, History::NewestGroup];
        assert_eq!(all.map(|history| first(history, video, 280)), [179, 200, 250]);
        assert_eq!(first(History::NewestGroup, video, 251), 238, "half a second is always kept");
        assert_eq!(first(History::NewestGroup, |n| entry(n, n == 0, 10), 600), 499, "no group to start with");
    }

    #[test]
    fn short_history_spares_a_new_publisher_and_present_readers() {
        let mut log = Log::new(limits(4));
        let mut frames = 0..;
        log.shorten_history(Some(Duration::from_secs(1)));
        let mut push = |log: &mut Log, count, generation| {
            for n in frames.by_ref().take(count) {
                log.push(Arc::new(Entry { generation, ..Arc::into_inner(entry(n, n % 50 == 0, 10)).unwrap() }));
            }
            log.first()
        };
        assert_eq!([100, 10, 30].map(|count| push(&mut log, count, 1)), [0, 84, 100]);
        assert_eq!([60, 90].map(|count| push(&mut log, count, 2)), [100, 250]);
        let _recorder = log.bookmark();
        assert_eq!(push(&mut log, 60, 2), 250);
    }

    #[test]
    fn start_of_a_relay_is_no_new_publisher() {
        let mut log = Log::new(limits(4));
        log.shorten_history(Some(Duration::from_secs(1)));
        for n in 0..100 {
            log.push(Arc::new(Entry { is_relayed: true, ..Arc::into_inner(entry(n, n % 50 == 0, 10)).unwrap() }));
        }
        assert_eq!(log.first(), 50);
    }

    #[test]
    fn present_reader_keeps_its_backlog_within_the_limits() {
        let mut log = Log::new(limits(4));
        log.set_history(History::NewestGroup);
        let (bookmark, mut frames) = (log.bookmark(), 0..);
        let mut push = |count| {
            frames.by_ref().take(count).for_each(|n| log.push(entry(n, n % 25 == 0, 10)));
            log.first()
        };
        assert_eq!(push(90), 0);
        bookmark.set(30);
        assert_eq!([push(1), push(149)], [30, 139]);
        drop(bookmark);
        assert_eq!(push(1), 225);
    }

    #[test]
    fn entry_fits_an_allocation_of_256_bytes() {
        assert!(size_of::<Entry>() + 2 * size_of::<usize>() <= 256, "{}", size_of::<Entry>());
    }

    #[test]
    fn overgrown_group_is_trimmed() {
        let log = filled(limits(4), 25 * 25, 10_000, 1000);
        assert!(log.is_overgrown());
        assert_eq!(log.entry_point(), None);
        assert!(log.head() - log.first() <= 4 * 25 + 1);
    }

    #[test]
    fn keyframe_outlives_its_group_while_video_flows() {
        let mut log = filled(limits(4), 25 * 25, 10_000, 1000);
        assert!(log.first() > 0 && log.newest_group_start().is_some_and(|entry| entry.dts_micros == 0));
        log.push(entry_on(1, 25 * 50, false, 10));
        assert!(log.newest_group_start().is_none());
    }

    #[test]
    fn group_exceeds_byte_limit() {
        let bounds = LogLimits { group_bytes_max: 100_000, ..limits(4) };
        let log = filled(bounds, 200, 10_000, 1000);
        assert!(log.is_overgrown());
        assert!(log.bytes() <= 200_000);
    }

    #[test]
    fn next_group_restores_entry_point() {
        let bounds = LogLimits { group_bytes_max: 100_000, ..limits(4) };
        let log = filled(bounds, 301, 150, 1000);
        assert_eq!(log.entry_point().unwrap().index, 300);
    }

    /// Otherwise a muxer that keeps a few seconds would keep a minute of every recorded stream.
    #[test]
    fn each_reader_has_its_own_hold() {
        let mut log = Log::new(limits(4));
        let _muxer = log.holding_bookmark(BacklogHold::firm(Duration::from_secs(8)));
        let recorder = log.holding_bookmark(BacklogHold { length: Duration::from_secs(60), is_spare: true });
        for n in 0..=500 {
            log.push(entry(n, n % 25 == 0, 10));
            recorder.set(n + 1);
        }
        assert_eq!(log.first(), 300);
    }

    #[test]
    fn shedding_drops_oldest_first() {
        let mut log = filled(limits(100), 60, 50, 1000);
        let half = log.bytes() / 2;
        log.shed(half);
        assert!(log.bytes() <= half);
        assert_eq!(log.entry_point().unwrap().index, 50);
        log.shed(0);
        assert_eq!(log.entry_point(), None);
        assert_eq!(log.head(), 60);
    }
}
