//! Predicts the fate of footage by applying a change to a copy of its memory. Times are microseconds.

use weft_config::Paths;
use weft_proto::id::PathName;

use crate::retention::memory::{ChangeContext, FOREVER, RetentionMemory, RetentionSetting, Tier};

/// A change that may make a path's footage expire in one tier.
pub(super) struct RetentionChange<'a> {
    pub(super) path: &'a PathName,
    pub(super) tier: Tier,
    paths: [&'a Paths; 2],
    old: Option<RetentionSetting>,
    pub(super) new: RetentionSetting,
}

/// The memory of some footage on both sides of a change.
pub(super) struct Outlook {
    before: Option<RetentionMemory>,
    after: RetentionMemory,
}

/// The fate of a segment that is older than the new retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PredictedFate {
    Deleted,
    Held,
    HeldForEarlierCamera,
}

impl<'a> RetentionChange<'a> {
    pub(super) fn of(path: &'a PathName, tier: Tier, paths: [&'a Paths; 2]) -> Option<Self> {
        let [old, new] = paths.map(|paths| RetentionSetting::of(paths, path, tier));
        let new = new.filter(|new| new.effective_micros() != FOREVER && old.as_ref() != Some(new))?;
        // Even a longer value can end what an earlier one has promised.
        let may_end_promises = new.is_own(path) || old.as_ref().is_none_or(|old| !old.has_same_key(&new));
        Some(Self { path, tier, paths, old, new }).filter(|change| may_end_promises || change.is_shorter())
    }

    pub(super) fn is_shorter(&self) -> bool {
        self.old.as_ref().is_none_or(|old| old.effective_micros() > self.new.after_micros)
    }

    /// Whether a holder that cannot be asked should be expected to delete footage.
    pub(super) fn is_risky(&self) -> bool {
        self.old.is_some() && self.is_shorter() && self.outlook(None).after.promised_micros(0) <= self.new.after_micros
    }

    /// `memory` may have seen the change already, or not even the old setting.
    pub(super) fn outlook(&self, memory: Option<RetentionMemory>) -> Outlook {
        let follow = |memory: Option<RetentionMemory>, setting: &RetentionSetting, paths| {
            let mut memory =
                memory.unwrap_or_else(|| RetentionMemory::new(setting.clone(), 0).of_camera(self.path, paths));
            memory.update(setting.clone(), ChangeContext { path: self.path, paths, revision: u64::MAX });
            memory
        };
        let mut before = match (memory, &self.old) {
            (Some(after), _) if after.setting == self.new => {
                return Outlook { before: None, after: follow(Some(after), &self.new, self.paths[1]) };
            }
            (memory, Some(old)) => Some(follow(memory, old, self.paths[0])),
            (memory, None) => memory,
        };
        if let Some(memory) = &mut before
            && self.paths[0].lacks_name(self.path)
        {
            memory.vacate(self.path);
        }
        Outlook { after: follow(before.clone(), &self.new, self.paths[1]), before }
    }
}

impl Outlook {
    /// Returns `None` for a segment that is young enough, or had expired before.
    pub(super) fn fate(&self, date: i64, now: i64) -> Option<PredictedFate> {
        let age = now.saturating_sub(date);
        let keeps =
            |memory: &RetentionMemory| age < memory.setting.effective_micros().max(memory.promised_micros(date));
        if age < self.after.setting.after_micros || !self.before.as_ref().is_none_or(keeps) {
            return None;
        }
        Some(match (keeps(&self.after), self.after.is_inherited(date)) {
            (false, _) => PredictedFate::Deleted,
            (true, false) => PredictedFate::Held,
            (true, true) => PredictedFate::HeldForEarlierCamera,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use weft_config::Config;
    use weft_media::testing::cam;

    use super::*;
    use crate::retention::clock::{ClockLog, ClockView, Opinion};
    use crate::retention::notes::{ConfigHistory, RetentionNotes};
    use crate::retention::rules::{SegmentFacts, SegmentFate};

    const DAY: i64 = 86_400_000_000;
    const NOW: i64 = 21_000 * DAY;

    fn configs() -> Vec<Config> {
        let keys = ["", "recordDeleteAfter: 3d", "recordDeleteAfter: 9d", "recordDeleteAfter: 27d"];
        let entries =
            ["cam: {", "cam: {source: 'rtsp://a/', ", "cam: {record: no, ", "'~^c': {", "all_others: {", "other: {"];
        let mut all = Vec::new();
        for (defaults, own) in keys.iter().flat_map(|defaults| keys.map(|own| (defaults, own))) {
            let yaml = |entry| format!("pathDefaults: {{record: yes, {defaults}}}\npaths: {{{entry}{own}}}}}");
            all.extend(entries.map(|entry| weft_config::testing::config(&yaml(entry))));
        }
        all
    }

    #[test]
    fn footage_expires_exactly_as_forecast() {
        let configs = configs();
        let path = &cam();
        let clock = ClockView { log: ClockLog::new(NOW), opinion: Opinion::None };
        for seed in 0..1000 {
            let mut rng = StdRng::seed_from_u64(seed);
            let mut dates = [2, 5, 20, 40].map(|days| NOW - days * DAY).to_vec();
            let mut notes = RetentionNotes::default();
            let mut memory = None;
            let mut previous = configs.last().unwrap();
            for revision in 0..12 {
                let config = &configs[rng.random_range(0..configs.len())];
                let change = RetentionChange::of(path, Tier::Disk, [&previous.paths, &config.paths]);
                let history = ConfigHistory { previous, config, revision, removed: &BTreeSet::new() };
                let Some(applied) = notes.apply((path, ""), Tier::Disk, history, |it| it.path(path).is_some()) else {
                    continue;
                };
                let earlier = memory.replace(applied.rules.retention.clone());
                dates.retain(|date| {
                    let facts = SegmentFacts { date: *date, ..SegmentFacts::default() };
                    let is_deleted = applied.rules.judge(&facts, &clock) == SegmentFate::Delete;
                    for known in [&earlier, &memory] {
                        let fate = change.as_ref().and_then(|change| change.outlook(known.clone()).fate(*date, NOW));
                        assert_eq!(fate == Some(PredictedFate::Deleted), is_deleted, "seed {seed}, step {revision}");
                    }
                    !is_deleted
                });
                notes.settle((path, ""), 0, NOW);
                notes = serde_json::from_str(&serde_json::to_string(&notes).unwrap()).unwrap();
                previous = config;
            }
        }
    }
}
