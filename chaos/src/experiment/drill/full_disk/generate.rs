//! Chooses random turns on a full disk.

use std::collections::BTreeSet;

use super::step::{DiskSetup, DiskStep, DiskTurn, FullPolicy, LAYOUTS, MISTYPED_STORAGE, NAMES, WORKING_STORAGE};
use crate::experiment::schedule::Seeded;

/// The arms of [`DiskTurnGenerator::step`].
const STEP_CHOICES: usize = 28;

/// One change in this many is undone.
const UNDO_EVERY: usize = 4;

/// Little is deleted under `stop`, so it ends after about this many turns.
const STOPPED_TURNS: usize = 3;

/// The first two make a part of the archive expire.
const RETENTION_DAYS: [u16; 4] = [10, 15, 30, 90];

pub(crate) struct DiskTurnGenerator {
    random: Seeded,
    setup: DiskSetup,
    /// The last unique number. The drill begins with cameras 0 and 1.
    serial: u16,
}

impl DiskTurnGenerator {
    pub(crate) fn new(seed: u64) -> Self {
        Self { random: Seeded::new(seed), setup: DiskSetup::new(), serial: 1 }
    }

    /// The names of all steps.
    pub(crate) fn kinds() -> BTreeSet<String> {
        let mut any = Self::new(0);
        (0..STEP_CHOICES).flat_map(|choice| DiskTurn { step: any.step(choice), undo: true }.kinds()).collect()
    }

    fn choose(&mut self) -> DiskTurn {
        if self.setup.policy == FullPolicy::Stop && self.one_in(STOPPED_TURNS) {
            return DiskTurn { step: DiskStep::WhenFull { policy: FullPolicy::DeleteOldest }, undo: false };
        }
        loop {
            let choice = self.random.below(STEP_CHOICES);
            let step = self.step(choice);
            let undo = step.changes_settings() && self.one_in(UNDO_EVERY);
            let turn = DiskTurn { step, undo };
            if self.setup.allows(&turn) {
                return turn;
            }
        }
    }

    /// A step that is seldom possible has more arms.
    fn step(&mut self, choice: usize) -> DiskStep {
        let path = self.pick(&NAMES).to_owned();
        match choice {
            0..3 => DiskStep::AddCamera { path, camera: self.serial },
            3..9 => DiskStep::RenameCamera { path, to: self.pick(&NAMES).into() },
            9 => DiskStep::DeleteCamera { path },
            10..13 => DiskStep::RecordPath { path, layout: self.random.below(LAYOUTS.len()) },
            13 => DiskStep::Retention { path: None, days: self.pick(&RETENTION_DAYS) },
            14 => DiskStep::Retention { path: Some(path), days: self.pick(&RETENTION_DAYS) },
            15 => DiskStep::WhenFull { policy: FullPolicy::Stop },
            16..18 => DiskStep::Storage { path, storage: Some(MISTYPED_STORAGE.into()) },
            18..20 => DiskStep::Storage { path, storage: Some(WORKING_STORAGE.into()) },
            20..22 => DiskStep::Storage { path, storage: None },
            22..24 => DiskStep::Forget { storage: self.pick(&[WORKING_STORAGE, MISTYPED_STORAGE]).into() },
            24..26 => DiskStep::Protect,
            26 => DiskStep::PauseDisk,
            _ => DiskStep::Restart { kill: self.one_in(2) },
        }
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.random.below(values.len())]
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.random.below(count) == 0
    }
}

impl Iterator for DiskTurnGenerator {
    type Item = DiskTurn;

    fn next(&mut self) -> Option<DiskTurn> {
        self.serial += 1;
        let turn = self.choose();
        self.setup.apply(&turn);
        Some(turn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_seeds_take_every_kind_of_step() {
        let mut seen = BTreeSet::new();
        for turn in (0..10).flat_map(|seed| DiskTurnGenerator::new(seed).take(20)) {
            assert_eq!(serde_json::from_value::<DiskTurn>(serde_json::json!(turn)).unwrap(), turn);
            seen.extend(turn.kinds());
        }
        assert_eq!(seen, DiskTurnGenerator::kinds());
    }
}
