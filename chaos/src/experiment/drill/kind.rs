//! The two kinds of drill, as the command runs, replays and reports them.

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::full_disk::{self, DiskSetup, DiskTurn, DiskTurnGenerator};
use super::generate::TurnGenerator;
use super::judge::DrillRule;
use super::model::Model;
use super::run::{self, DrillOutcome};
use super::site::DrillOptions;
use super::step::Turn;
use crate::experiment::Result;

/// One line in the file of a drill.
pub(super) trait DrillTurn: Clone + Serialize + DeserializeOwned {
    /// The prefix of the result files.
    const NAME: &str;
    const RULES: &[DrillRule];
    /// The key that a saved turn omits if it has its default.
    const OPTIONAL_KEY: &str;

    /// The names under which the report counts this turn.
    fn kinds(&self) -> Vec<String>;

    fn all_kinds() -> BTreeSet<String>;

    /// The index of the first turn that cannot follow the earlier ones.
    fn first_impossible(options: &DrillOptions, turns: &[Self]) -> Option<usize>;

    fn run_seed(options: &DrillOptions, progress: fn(&str), seed: u64, steps: u16) -> Result<DrillOutcome<Self>>;

    /// Takes the turns that are possible, and skips the others.
    fn replay(options: &DrillOptions, progress: fn(&str), turns: &[Self]) -> Result<DrillOutcome<Self>>;
}

impl DrillTurn for Turn {
    const NAME: &str = "drill";
    const RULES: &[DrillRule] = &[
        DrillRule::Works,
        DrillRule::NoSurprise,
        DrillRule::SameCamera,
        DrillRule::NoSilentGap,
        DrillRule::RightPeople,
        DrillRule::TrueExitCodes,
    ];
    const OPTIONAL_KEY: &str = "during";

    fn kinds(&self) -> Vec<String> {
        self.kinds()
    }

    fn all_kinds() -> BTreeSet<String> {
        TurnGenerator::kinds()
    }

    fn first_impossible(options: &DrillOptions, turns: &[Self]) -> Option<usize> {
        let mut model = Model::new(options.old_weft.is_some());
        for (index, turn) in turns.iter().enumerate() {
            if !model.allows(turn) {
                return Some(index);
            }
            // After a fault, the state depends on whether the step was refused.
            if turn.during.is_some() {
                break;
            }
            model = model.after(&turn.step);
        }
        None
    }

    fn run_seed(options: &DrillOptions, progress: fn(&str), seed: u64, steps: u16) -> Result<DrillOutcome<Self>> {
        let mut generator = TurnGenerator::new(seed);
        let mut left = 0..steps;
        run::run(options, progress, |model| left.next().map(|_| generator.next(model)))
    }

    fn replay(options: &DrillOptions, progress: fn(&str), turns: &[Self]) -> Result<DrillOutcome<Self>> {
        run::replay(options, progress, turns)
    }
}

impl DrillTurn for DiskTurn {
    const NAME: &str = "drill-full-disk";
    const RULES: &[DrillRule] = &[
        DrillRule::Works,
        DrillRule::LastMinute,
        DrillRule::OldestFirst,
        DrillRule::Undo,
        DrillRule::NoSurprise,
        DrillRule::SameCamera,
        DrillRule::NoSilentGap,
    ];
    const OPTIONAL_KEY: &str = "undo";

    fn kinds(&self) -> Vec<String> {
        self.kinds()
    }

    fn all_kinds() -> BTreeSet<String> {
        DiskTurnGenerator::kinds()
    }

    fn first_impossible(_: &DrillOptions, turns: &[Self]) -> Option<usize> {
        let mut setup = DiskSetup::new();
        for (index, turn) in turns.iter().enumerate() {
            if !setup.allows(turn) {
                return Some(index);
            }
            setup.apply(turn);
        }
        None
    }

    fn run_seed(options: &DrillOptions, progress: fn(&str), seed: u64, steps: u16) -> Result<DrillOutcome<Self>> {
        let turns: Vec<_> = DiskTurnGenerator::new(seed).take(steps.into()).collect();
        full_disk::run(options, progress, &turns)
    }

    fn replay(options: &DrillOptions, progress: fn(&str), turns: &[Self]) -> Result<DrillOutcome<Self>> {
        full_disk::run(options, progress, turns)
    }
}
