//! Chooses random turns that the model allows.

use std::collections::BTreeSet;

use super::model::Model;
use super::step::{
    API_USERS, CORES, DrillFault, DrillStep, EDGE, FILE_USERS, PATHS, POOL, ReplayStep, Right, SCOPES, STORAGES, Turn,
};
use crate::experiment::schedule::Seeded;

/// The arms of [`TurnGenerator::step`] and [`TurnGenerator::fault`].
const STEP_CHOICES: usize = 49;
const FAULT_CHOICES: usize = 11;

/// One turn in this many has a fault.
const FAULT_EVERY: usize = 5;

/// The attempts to find arguments for a kind of step, so that a kind with few valid ones is not rare.
const ATTEMPTS: usize = 30;

pub(super) struct TurnGenerator {
    random: Seeded,
    /// The last unique number. The model begins with cameras 0 and 1.
    serial: u16,
}

impl TurnGenerator {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: Seeded::new(seed), serial: 1 }
    }

    /// The names of all steps and faults.
    pub(super) fn kinds() -> BTreeSet<String> {
        let mut any = Self::new(0);
        (0..STEP_CHOICES)
            .flat_map(|choice| Turn { step: any.step(choice), during: Some(any.fault(choice)) }.kinds())
            .collect()
    }

    pub(super) fn next(&mut self, model: &Model) -> Turn {
        self.serial += 1;
        loop {
            let step = self.below(STEP_CHOICES);
            let fault = Some(self.below(FAULT_CHOICES * FAULT_EVERY)).filter(|choice| *choice < FAULT_CHOICES);
            for _ in 0..ATTEMPTS {
                let turn = Turn { step: self.step(step), during: fault.map(|choice| self.fault(choice)) };
                if model.allows(&turn) {
                    return turn;
                }
            }
        }
    }

    fn step(&mut self, choice: usize) -> DrillStep {
        let node = self.pick(&[&CORES[..], &[EDGE]].concat());
        let user = self.pick(&[FILE_USERS, API_USERS].concat());
        let path = self.pick(&PATHS);
        let storage = (self.below(3) > 0).then(|| self.pick(&STORAGES));
        let flag = self.below(2) == 1;
        let right = if flag { Right::Read } else { Right::Playback };
        match choice {
            0 | 1 => DrillStep::Grow { node, used: flag },
            2 => DrillStep::ScalePool { nodes: self.below(POOL.len() + 1), kill: flag },
            3 => DrillStep::Drain { node },
            4 | 5 => DrillStep::RemoveNode { node },
            6 => DrillStep::ReplaceNode { node },
            7 => DrillStep::Upgrade { node },
            8 => DrillStep::KillLeader,
            9 => DrillStep::AddEdge,
            10 => DrillStep::Scope { paths: self.pick(&SCOPES) },
            11 => DrillStep::Restore,
            12 | 13 => DrillStep::AddCamera { path, camera: self.serial, storage },
            14 => DrillStep::RenameCamera { path, to: self.pick(&PATHS) },
            15 => DrillStep::ReplaceCamera { path, camera: self.serial },
            16 => DrillStep::DisableCamera { path, disabled: flag },
            17 => DrillStep::DeleteCamera { path },
            18 => DrillStep::Retention { path, short: flag },
            19 => DrillStep::Copies { path, copies: 1 + u8::from(flag) },
            20 | 21 => DrillStep::Storage { path, storage },
            22 => DrillStep::Protect { path },
            23 => DrillStep::Export { path },
            24 => DrillStep::AddUser { user, path },
            25 => DrillStep::Permission { user, right, path },
            26 => DrillStep::Password { user, password: self.serial },
            27 => DrillStep::RemoveUser { user },
            28 | 29 => DrillStep::AddLink { link: self.serial, user, right, path },
            38 => DrillStep::Label { path },
            30 | 37 => DrillStep::RemoveLink { link: self.below(self.serial.into()) as u16 },
            42 | 43 => DrillStep::SaveLogin { token: self.serial, user },
            44 | 45 => DrillStep::RevokeLogin { token: self.below(self.serial.into()) as u16 },
            31 => DrillStep::EditFile { user },
            32 => DrillStep::Import { path, camera: self.serial },
            33 => DrillStep::RollBack { changes: 1 + self.below(4) },
            34 => DrillStep::Mistake { path, to: self.pick(&PATHS) },
            35 | 36 => DrillStep::Bootstrap { used: flag },
            39 => DrillStep::RoundTrip,
            40 => DrillStep::Undo { path },
            46 => DrillStep::Rewind { path, allowed: flag },
            47 | 48 => DrillStep::Replay(self.replay(user, path)),
            _ => DrillStep::Wait,
        }
    }

    fn replay(&mut self, user: String, path: String) -> ReplayStep {
        let node = self.pick(&[&CORES[..], &POOL, &[EDGE]].concat());
        let to = [0, 5][self.below(2)];
        // The longest reaches back before the first footage.
        let length = [10, 40, 3_600][self.below(3)];
        ReplayStep { node, user, path, from: to + length, to }
    }

    fn fault(&mut self, choice: usize) -> DrillFault {
        match choice {
            0 => DrillFault::NodeDown { node: self.pick(&CORES) },
            1 => DrillFault::EdgeCutOff,
            2 => DrillFault::SlowDisks,
            3 => DrillFault::FullDisk { node: self.pick(&CORES) },
            4 => DrillFault::AbsentStorage,
            5 => DrillFault::NoSpaceToRecord,
            6 => DrillFault::StallingNode { node: self.pick(&CORES) },
            7 => DrillFault::UnwritableRecordings { node: self.pick(&CORES) },
            8 => DrillFault::ClosedRelayPort { node: self.pick(&CORES) },
            9 => DrillFault::PausingDisk { node: self.pick(&CORES) },
            _ => DrillFault::CameraOutage { path: self.pick(&PATHS) },
        }
    }

    fn pick(&mut self, names: &[&str]) -> String {
        names[self.below(names.len())].to_owned()
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random.below(limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thirty_seeds_take_every_kind_of_step() {
        let mut seen = BTreeSet::new();
        for seed in 0..30 {
            let mut generator = TurnGenerator::new(seed);
            let mut model = Model::new(false);
            for _ in 0..40 {
                let turn = generator.next(&model);
                assert_eq!(serde_json::from_value::<Turn>(serde_json::json!(turn)).unwrap(), turn);
                model = model.after(&turn.step);
                seen.extend(turn.kinds());
            }
        }
        assert_eq!(seen, TurnGenerator::kinds());
    }
}
