//! Keeps the [log of the clock](super::clock) in the data folder, and feeds it with this node's clocks.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use tracing::warn;
use weft_base::clock::{rfc3339_millis, unix_micros};
use weft_base::state::files::RECORDING_CLOCK;
use weft_base::state::{DataFolder, StateFile};
use weft_base::text::length;
use weft_problems::{ProblemCode, Problems, SubjectKind};

use super::clock::{ClockLog, ClockView, EARLIEST_MICROS, Opinion, SAVE_EVERY_SECONDS, SlowInterval};

/// A node that is killed loses this much of its log, which is well below the pause that looks like a jump.
const SAVE_EVERY: Duration = Duration::from_secs(SAVE_EVERY_SECONDS as u64);

/// After a step of the clock, the offsets of peers are from before it for a moment.
const PEERS_SETTLE_TIME: Duration = Duration::from_secs(10);

/// A smaller step is not logged.
const LOGGED_STEP_MIN: Duration = Duration::from_secs(60);

pub(super) struct Timekeeper {
    file: StateFile<ClockLog>,
    state: Mutex<TimekeeperState>,
    problems: Arc<Problems>,
}

struct TimekeeperState {
    view: ClockView,
    read_at: Instant,
    stepped_at: Option<Instant>,
    /// `None` while the file is out of date.
    saved_at: Option<Instant>,
    /// A node that has never had footage keeps no file.
    is_used: bool,
    /// There was no file, and the notes beside the footage have not been looked at yet.
    is_new: bool,
}

impl Timekeeper {
    /// Blocks.
    pub(super) fn load(folder: &DataFolder, problems: Arc<Problems>) -> Self {
        let file = StateFile::<ClockLog>::new(folder, RECORDING_CLOCK);
        let mut log = file.load();
        let now = unix_micros(SystemTime::now());
        if let Some(jump) = log.as_mut().and_then(|log| log.resume(now)) {
            report_jump(jump, "since this node last ran");
        }
        let is_used = log.is_some();
        let view = ClockView { log: log.unwrap_or(ClockLog::new(now)), opinion: Opinion::None };
        let state = TimekeeperState {
            view,
            read_at: Instant::now(),
            stepped_at: None,
            saved_at: None,
            is_used,
            is_new: !is_used,
        };
        Self { file, state: Mutex::new(state), problems }
    }

    pub(super) fn read(&self) -> ClockView {
        let mut state = self.state.lock();
        state.advance();
        state.view.clone()
    }

    /// Takes in how far the clocks of peers are ahead, and the times of buckets. Returns whether they have an opinion.
    pub(super) fn hear(&self, peer_offsets: &[i64], members: usize, buckets: &[SystemTime]) -> bool {
        let mut state = self.state.lock();
        state.advance();
        let is_settled = state.stepped_at.is_none_or(|at| at.elapsed() >= PEERS_SETTLE_TIME);
        let buckets: Vec<i64> = buckets.iter().map(|time| unix_micros(*time) - state.view.now()).collect();
        let heard = Opinion::of(if is_settled { peer_offsets } else { &[] }, members, &buckets);
        let opinion = unset_clock(state.view.now()).unwrap_or(heard);
        state.view.log.hear(opinion);
        if std::mem::discriminant(&std::mem::replace(&mut state.view.opinion, opinion))
            != std::mem::discriminant(&opinion)
        {
            state.saved_at = None;
        }
        let warning = match heard {
            Opinion::Differs(offset) if state.is_used => Some(format!(
                "this node's clock is {} {} those of its peers or its bucket, so recordings expire by the slower one: run NTP",
                length(Duration::from_micros(offset.unsigned_abs())),
                if offset < 0 { "ahead of" } else { "behind" }
            )),
            _ if state.is_used && state.view.now() < EARLIEST_MICROS => Some(format!(
                "this node's clock has not been set, so new recordings get dates like {}: run NTP",
                rfc3339_millis(SystemTime::now())
            )),
            _ => None,
        };
        let remedy = "all nodes need the same time";
        self.problems.set(ProblemCode::ClockWrong, SubjectKind::Node, self.problems.node(), warning, remedy);
        heard != Opinion::None
    }

    /// Believes the present clock and all plausible dates from now on.
    pub(super) fn release(&self) {
        let mut state = self.state.lock();
        state.advance();
        state.view.log = state.view.log.released();
        state.saved_at = None;
    }

    /// Takes in what the notes have kept of a lost log. Only the first call counts.
    pub(super) fn restore<'a>(&self, intervals: impl Iterator<Item = &'a SlowInterval>) {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_new) {
            intervals.for_each(|interval| state.view.log.restore(*interval));
        }
    }

    /// See [`ClockLog::adopt`]. Blocks.
    pub(super) fn adopt(&self, date: i64, age: i64) {
        self.state.lock().view.log.adopt(date, age);
        self.save();
    }

    /// Reports that there is footage.
    pub(super) fn mark_used(&self) {
        self.state.lock().is_used = true;
    }

    /// Whether the file should be saved.
    pub(super) fn is_due(&self) -> bool {
        let state = self.state.lock();
        state.is_used && state.saved_at.is_none_or(|at| at.elapsed() >= SAVE_EVERY)
    }

    /// Blocks.
    pub(super) fn save(&self) {
        self.state.lock().saved_at = Some(Instant::now());
        self.file.save(&self.read().log);
    }
}

impl TimekeeperState {
    fn advance(&mut self) {
        let now = Instant::now();
        let elapsed = now - std::mem::replace(&mut self.read_at, now);
        if let Some(step) = self.view.log.advance(unix_micros(SystemTime::now()), elapsed.as_micros() as i64) {
            self.view.opinion = Opinion::None;
            self.stepped_at = Some(now);
            self.saved_at = None;
            if self.is_used {
                report_jump(step, "in one step");
            }
        }
        if let Some(opinion) = unset_clock(self.view.now()) {
            self.view.log.hear(opinion);
            self.view.opinion = opinion;
        }
    }
}

fn unset_clock(wall: i64) -> Option<Opinion> {
    (wall < EARLIEST_MICROS).then(|| Opinion::Differs(EARLIEST_MICROS - wall))
}

/// A clock that goes back expires nothing.
fn report_jump(micros: i64, when: &str) {
    if let Some(jump) = u64::try_from(micros).ok().map(Duration::from_micros).filter(|jump| *jump >= LOGGED_STEP_MIN) {
        let effect = "recordings do not age by that until other nodes or a bucket confirm the time";
        warn!("the clock has advanced by {} {when}: {effect}", length(jump));
    }
}
