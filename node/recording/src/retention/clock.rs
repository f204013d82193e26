//! The age of footage when the wall clock cannot be trusted. Sans-IO; times are microseconds.
//!
//! **Running time** passes while the node runs, and during short pauses. The log divides it into stretches in which the
//! wall clock kept step with it. Footage is as old as the running time since its stretch, so neither a jump of the clock
//! nor a long pause, which looks the same, makes it older. Once others confirm the clock, the dates count again, except
//! those of stretches in which the clock was probably wrong.

use serde::{Deserialize, Serialize};

const SECOND: i64 = 1_000_000;

/// The start of 2025. A clock that shows an earlier time has not been set, whatever others say.
pub(super) const EARLIEST_MICROS: i64 = 1_735_689_600_000_000;

/// A smaller step of the running clock is ignored.
const STEP_MIN: i64 = 5 * SECOND;

/// A shorter pause counts as running time, and a smaller step casts no doubt on dates.
const JUMP_MIN: i64 = 3600 * SECOND;

/// Clocks that differ by less agree. S3 services refuse requests beyond it.
const AGREEMENT: i64 = 900 * SECOND;

/// A segment can be dated this much outside its stretch, by a rounded name or an initial burst.
const BACKDATING_MAX: i64 = 10 * SECOND;

/// The log is saved this often, so a stretch may have lasted that much longer than it says, and a moment more.
pub(super) const SAVE_EVERY_SECONDS: i64 = 600;
const UNSAVED_MAX: i64 = (SAVE_EVERY_SECONDS + 60) * SECOND;

/// Three years of a machine that is off each night. Beyond it, the oldest pause counts as running time.
const STRETCHES_MAX: usize = 1024;

/// The history of a node's wall clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ClockLog {
    /// In the order in which they happened.
    earlier: Vec<Stretch>,
    present: Stretch,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stretch {
    /// The wall clock at its ends.
    start: i64,
    end: i64,
    /// The wall clock less the running time.
    skew: i64,
    trust: ClockTrust,
    /// All earlier dates count as its own.
    covers_past: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum ClockTrust {
    Confirmed,
    Unknown,
    Doubtful,
}

/// Dates that were given while the clock was behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SlowInterval {
    start_micros: i64,
    end_micros: i64,
    behind_micros: i64,
}

/// What other clocks say about this node's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Opinion {
    #[default]
    None,
    Confirms,
    /// They are ahead by this much.
    Differs(i64),
}

/// The result of checking a date that this process has assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DateVerdict {
    Unknown,
    Right,
    /// Adding this gives the true date.
    OffBy(i64),
}

/// The clocks at one moment.
#[derive(Clone, Debug)]
pub(super) struct ClockView {
    pub(super) log: ClockLog,
    pub(super) opinion: Opinion,
}

impl ClockLog {
    /// For a node without a history, which can only believe its clock.
    pub(super) const fn new(wall: i64) -> Self {
        Self {
            earlier: Vec::new(),
            present: Stretch { start: wall, end: wall, skew: 0, trust: ClockTrust::Unknown, covers_past: true },
        }
    }

    /// Continues the log in a new process. Returns the jump, if the clock has made one.
    pub(super) fn resume(&mut self, wall: i64) -> Option<i64> {
        let pause = wall.saturating_sub(self.present.end);
        let jump = Some(pause).filter(|pause| !(-STEP_MIN..=JUMP_MIN).contains(pause));
        // The new stretch is separate even without a jump, because the clock of a machine without a battery is set later.
        self.begin_stretch(wall, jump.unwrap_or(0));
        jump
    }

    /// Reads the clock after `elapsed` of running time. Returns the step, if it has made one.
    pub(super) fn advance(&mut self, wall: i64, elapsed: i64) -> Option<i64> {
        let expected = self.present.end.saturating_add(elapsed);
        let step = Some(wall.saturating_sub(expected)).filter(|step| step.saturating_abs() > STEP_MIN);
        self.present.end = if step.is_some() { expected } else { wall };
        if step? > JUMP_MIN && self.present.trust == ClockTrust::Unknown {
            self.present.trust = ClockTrust::Doubtful;
        }
        self.begin_stretch(wall, step?);
        step
    }

    /// Takes in what other clocks say now.
    pub(super) fn hear(&mut self, opinion: Opinion) {
        match opinion {
            Opinion::None => {}
            Opinion::Differs(_) => self.present.trust = ClockTrust::Doubtful,
            Opinion::Confirms => {
                self.earlier.retain(|stretch| stretch.trust == ClockTrust::Doubtful);
                self.earlier.iter_mut().for_each(|stretch| stretch.covers_past = false);
                self.present = Stretch { trust: ClockTrust::Confirmed, covers_past: true, ..self.present };
            }
        }
    }

    /// The intervals whose footage is younger than its dates.
    pub(super) fn slow_intervals(&self) -> impl Iterator<Item = SlowInterval> {
        let doubtful = self.earlier.iter().filter(|stretch| stretch.trust == ClockTrust::Doubtful);
        let intervals = doubtful.map(|stretch| SlowInterval {
            start_micros: stretch.start,
            end_micros: stretch.end,
            behind_micros: self.present.skew.saturating_sub(stretch.skew),
        });
        intervals.filter(|interval| interval.behind_micros > JUMP_MIN)
    }

    /// The skew of the clock that has just given a date. It may have made a step since.
    pub(super) fn skew_near(&self, date: i64) -> i64 {
        let previous = self.earlier.last().filter(|it| it.end.abs_diff(date) < self.present.end.abs_diff(date));
        previous.unwrap_or(&self.present).skew
    }

    /// Judges a date from a clock with this skew. Without other clocks, only the step from an unset clock is believed.
    pub(super) fn check_date(&self, date: i64, skew: i64) -> DateVerdict {
        let shift = self.present.skew.saturating_sub(skew);
        let has_been_set = date < EARLIEST_MICROS && self.present.end >= EARLIEST_MICROS;
        match self.present.trust == ClockTrust::Confirmed || has_been_set {
            false => DateVerdict::Unknown,
            true if shift.saturating_abs() <= AGREEMENT => DateVerdict::Right,
            true => DateVerdict::OffBy(shift),
        }
    }

    /// Returns a log that believes all dates, except those of a clock that was not set.
    pub(super) fn released(&self) -> Self {
        let mut log = Self::new(self.present.end);
        log.present.skew = self.present.skew;
        self.slow_intervals().filter(|interval| interval.end_micros < EARLIEST_MICROS).for_each(|it| log.restore(it));
        log
    }

    /// Takes in an interval from a log that has been lost.
    pub(super) fn restore(&mut self, SlowInterval { start_micros, end_micros, behind_micros }: SlowInterval) {
        let skew = self.present.skew.saturating_sub(behind_micros);
        let stretch =
            Stretch { start: start_micros, end: end_micros, skew, trust: ClockTrust::Doubtful, covers_past: false };
        if self.earlier.len() < STRETCHES_MAX {
            self.earlier.insert(0, stretch);
        }
    }

    /// Takes in the age of a date that another node's slow clock has given.
    pub(super) fn adopt(&mut self, date: i64, age: i64) {
        let behind_micros = self.present.end.saturating_sub(date).saturating_sub(age.max(0));
        let skew = self.present.skew.saturating_sub(behind_micros);
        let is_same_clock =
            |it: &&mut Stretch| it.trust == ClockTrust::Doubtful && it.skew.abs_diff(skew) < AGREEMENT.cast_unsigned();
        match self.earlier.iter_mut().find(is_same_clock) {
            Some(same) => *same = Stretch { start: same.start.min(date), end: same.end.max(date), ..*same },
            None => self.restore(SlowInterval { start_micros: date, end_micros: date, behind_micros }),
        }
    }

    fn begin_stretch(&mut self, wall: i64, jump: i64) {
        let last = self.present;
        let is_doubtful = |stretch: &Stretch| stretch.trust == ClockTrust::Doubtful;
        match self.earlier.last_mut() {
            Some(before) if before.skew == last.skew && is_doubtful(before) == is_doubtful(&last) => {
                before.end = last.end;
                before.covers_past |= last.covers_past;
            }
            _ => self.earlier.push(last),
        }
        if self.earlier.len() > STRETCHES_MAX {
            self.earlier[0].covers_past |= self.earlier.remove(0).covers_past;
        }
        let trust = if is_doubtful(&last) || jump < -JUMP_MIN { ClockTrust::Doubtful } else { ClockTrust::Unknown };
        self.present =
            Stretch { start: wall, end: wall, skew: last.skew.saturating_add(jump), trust, covers_past: false };
    }

    /// The least running time that may have passed since a date, and the likely one.
    fn running_age(&self, date: i64) -> Option<[i64; 2]> {
        let stretches = || self.earlier.iter().chain([&self.present]);
        let since = |date: i64, stretch: &Stretch| {
            self.present.end.saturating_sub(date).saturating_sub(self.present.skew.saturating_sub(stretch.skew))
        };
        let inside = stretches().filter(|stretch| stretch.has(date)).map(|stretch| since(date, stretch)).min();
        // The clock has jumped over the date, so the footage was there when it landed.
        let next = || stretches().filter(|stretch| stretch.start > date).min_by_key(|stretch| stretch.start);
        inside
            .map(|age| [age; 2])
            .or_else(|| next().map(|stretch| [stretch.start, date].map(|date| since(date, stretch))))
    }
}

impl Stretch {
    const fn has(&self, date: i64) -> bool {
        let margin = if matches!(self.trust, ClockTrust::Doubtful) { UNSAVED_MAX } else { BACKDATING_MAX };
        (self.covers_past || self.start.saturating_sub(BACKDATING_MAX) <= date)
            && date <= self.end.saturating_add(margin)
    }
}

impl Opinion {
    /// Judges by how far the clocks of the responding peers and of buckets are ahead. The cluster has `members` core nodes.
    pub(super) fn of(peers: &[i64], members: usize, buckets: &[i64]) -> Self {
        let differing =
            |offsets: &[i64]| offsets.iter().copied().filter(|it| it.saturating_abs() > AGREEMENT).collect::<Vec<_>>();
        let [differing_peers, differing_buckets] = [peers, buckets].map(differing);
        let agreeing = 1 + peers.len() - differing_peers.len();
        let is_confirmed = agreeing > 1 && 2 * agreeing > members || differing_buckets.len() < buckets.len();
        let outvoting = differing_peers.iter().filter(|_| differing_peers.len() >= agreeing);
        match (is_confirmed, outvoting.chain(&differing_buckets).min()) {
            (true, None) => Self::Confirms,
            (false, Some(offset)) => Self::Differs(*offset),
            _ => Self::None,
        }
    }
}

impl ClockView {
    /// The wall clock.
    pub(super) const fn now(&self) -> i64 {
        self.log.present.end
    }

    /// The age by the wall clock.
    pub(super) const fn apparent_age(&self, date: i64) -> i64 {
        self.now().saturating_sub(date)
    }

    /// The age that footage has for certain.
    pub(super) fn age(&self, date: i64) -> i64 {
        let apparent = self.apparent_age(date);
        let by_others =
            if let Opinion::Differs(offset) = self.opinion { apparent.saturating_add(offset) } else { apparent };
        self.log.running_age(date).map_or(apparent, |[least, _]| least).min(apparent).min(by_others)
    }

    /// The likely age, which orders footage on a full disk. Unlike [`Self::age`], it does not err on the young side.
    pub(super) fn likely_age(&self, date: i64) -> i64 {
        match self.log.running_age(date) {
            Some([_, likely]) => likely,
            // The log knows nothing of the time before this clock was reset.
            None if self.now() < EARLIEST_MICROS && date >= EARLIEST_MICROS && self.log.earlier.is_empty() => {
                i64::MAX - date
            }
            None => self.apparent_age(date),
        }
    }

    /// Whether a date is from a clock that was not set. There is no doubt then that it is wrong.
    pub(super) fn is_unset(&self, date: i64) -> bool {
        date < EARLIEST_MICROS && self.is_misdated(date)
    }

    /// Whether a date may be from a time when this clock was behind, so that other nodes would take it for older.
    pub(super) fn is_misdated(&self, date: i64) -> bool {
        let has_date = |interval: SlowInterval| {
            let dates =
                interval.start_micros.saturating_sub(BACKDATING_MAX)..=interval.end_micros.saturating_add(UNSAVED_MAX);
            dates.contains(&date)
        };
        matches!(self.opinion, Opinion::Differs(1..)) || self.log.slow_intervals().any(has_date)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400 * SECOND;

    fn ages<const N: usize>(log: &ClockLog, days: [i64; N]) -> [i64; N] {
        days.map(|day| ClockView { log: log.clone(), opinion: Opinion::None }.age(day * DAY) / DAY)
    }

    #[test]
    fn jump_ahead_ages_nothing_until_it_is_confirmed() {
        let mut log = ClockLog::new(100 * DAY);
        assert_eq!(log.resume(140 * DAY), Some(40 * DAY));
        assert_eq!(log.advance(142 * DAY, 2 * DAY), None);
        assert_eq!(ages(&log, [95, 120, 141]), [7, 2, 1]);
        log.hear(Opinion::Confirms);
        assert_eq!(ages(&log, [95, 120, 141]), [47, 22, 1]);
    }

    #[test]
    fn footage_of_a_slow_clock_stays_young() {
        let mut log = ClockLog::new(100 * DAY);
        log.resume(40 * DAY);
        log.advance(42 * DAY, 2 * DAY);
        log.advance(103 * DAY, DAY);
        log.hear(Opinion::Confirms);
        assert_eq!(ages(&log, [41, 95]), [2, 8]);
        let mut new_log = ClockLog::new(104 * DAY);
        log.slow_intervals().for_each(|interval| new_log.restore(interval));
        assert_eq!(ages(&new_log, [41, 95]), [3, 9], "after the loss of the data folder");
        let view = ClockView { log, opinion: Opinion::Confirms };
        assert_eq!([41, 95].map(|day| view.is_misdated(day * DAY)), [true, false]);
    }

    #[test]
    fn footage_since_the_last_save_of_a_slow_clock_stays_young() {
        let mut log = ClockLog::new(0);
        log.hear(Opinion::Differs(100 * DAY));
        log.resume(100 * DAY);
        log.advance(101 * DAY, DAY);
        log.hear(Opinion::Confirms);
        let (view, last) = (ClockView { log, opinion: Opinion::Confirms }, SAVE_EVERY_SECONDS * SECOND);
        assert!(view.age(last) <= DAY && view.is_misdated(last));
    }

    #[test]
    fn plausible_date_is_corrected_only_when_confirmed() {
        let now = 21_000 * DAY;
        for (date, alone) in [(0, DateVerdict::OffBy(now)), (now - DAY, DateVerdict::Unknown)] {
            let mut log = ClockLog::new(date);
            assert_eq!(log.check_date(date, 0), DateVerdict::Unknown);
            log.advance(now + SECOND, SECOND);
            let [before, after] = [date, now].map(|date| log.skew_near(date));
            assert_eq!(log.released().check_date(date, before), alone);
            log.hear(Opinion::Confirms);
            assert_eq!(log.check_date(date, before), DateVerdict::OffBy(now - date));
            assert_eq!(log.check_date(now, after), DateVerdict::Right);
        }
    }

    #[test]
    fn adopted_dates_stay_misdated() {
        let mut log = ClockLog::new(21_000 * DAY);
        log.adopt(0, 3 * DAY);
        log.adopt(2 * DAY, DAY);
        log.hear(Opinion::Confirms);
        let view = ClockView { log: log.released(), opinion: Opinion::Confirms };
        assert_eq!((view.log.earlier.len(), ages(&view.log, [0, 2])), (1, [3, 1]));
        assert!(view.is_unset(DAY));
    }

    #[test]
    fn restarts_do_not_grow_the_log() {
        let mut log = ClockLog::new(0);
        (1..2000).for_each(|minute| assert_eq!(log.resume(minute * 60 * SECOND), None));
        assert_eq!((log.earlier.len(), ages(&log, [-1])), (1, [2]));
    }

    #[test]
    fn most_clocks_decide() {
        assert_eq!(Opinion::of(&[], 1, &[]), Opinion::None);
        assert_eq!(Opinion::of(&[SECOND, 40 * DAY], 3, &[]), Opinion::Confirms);
        assert_eq!(Opinion::of(&[SECOND], 5, &[]), Opinion::None);
        assert_eq!(Opinion::of(&[-40 * DAY, -40 * DAY], 3, &[]), Opinion::Differs(-40 * DAY));
        assert_eq!(Opinion::of(&[], 1, &[SECOND]), Opinion::Confirms);
        assert_eq!(Opinion::of(&[], 1, &[-DAY]), Opinion::Differs(-DAY));
        assert_eq!(Opinion::of(&[0, 0], 3, &[-DAY]), Opinion::None, "the nodes may share one machine's clock");
    }
}
