//! Takes turns on a new site until a rule is broken.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::judge::{DrillRule, Judgement, Violation};
use super::machines::Machines;
use super::model::Model;
use super::site::{Credential, DrillOptions, DrillSite, login, require};
use super::step::{DrillFault, DrillStep, Turn};
use crate::experiment::Result;
use crate::experiment::target::retry;
use crate::sys::process;

/// Problems and deletions take a moment, so the last verdict comes after this long.
const AFTERMATH: Duration = Duration::from_secs(10);

/// A fault lasts at least this long.
const FAULT_TIME_MIN: Duration = Duration::from_secs(2);

pub(super) struct DrillOutcome<T> {
    /// The turns that were taken, with their times in seconds.
    pub(super) turns: Vec<(T, Range<f64>)>,
    pub(super) violation: Option<Violation>,
    pub(super) transcript: Vec<String>,
    pub(super) logs: Vec<(String, String)>,
}

impl<T> DrillOutcome<T> {
    /// Ends a run. A panic in a log fails it too.
    pub(super) fn collect(machines: &mut Machines, turns: Vec<(T, Range<f64>)>, verdict: Judgement) -> Self {
        if let Err((_, why)) = &verdict {
            machines.transcript.push(format!("# Then: {why}"));
        }
        let logs = machines.logs();
        let panicked = logs.iter().find(|(_, log)| log.contains("panicked"));
        let violation =
            verdict.err().or_else(|| panicked.map(|(node, _)| (DrillRule::Works, format!("node {node} has panicked"))));
        Self { turns, violation, transcript: std::mem::take(&mut machines.transcript.lines), logs }
    }
}

/// `next` returns a turn that the model allows. Fails if the first node does not start.
pub(super) fn run(
    options: &DrillOptions,
    progress: fn(&str),
    mut next: impl FnMut(&Model) -> Option<Turn>,
) -> Result<DrillOutcome<Turn>> {
    let mut site = DrillSite::new(options)?;
    let begun = Instant::now();
    let mut turns = Vec::new();
    site.start_lone_node()?;
    let mut verdict = site.judge();
    while verdict.is_ok() && !process::is_interrupted() {
        let Some(turn) = next(&site.model) else {
            std::thread::sleep(AFTERMATH);
            site.next_audit = Instant::now();
            verdict = site.judge();
            break;
        };
        let from = begun.elapsed().as_secs_f64();
        let described = serde_json::to_string(&turn).unwrap_or_default();
        progress(&format!("{from:6.1} s  {described}"));
        site.machines.transcript.push(format!("\n# {described}"));
        verdict = site.take(&turn);
        turns.push((turn, from..begun.elapsed().as_secs_f64()));
    }
    Ok(DrillOutcome::collect(&mut site.machines, turns, verdict))
}

/// Takes those of the turns that the model allows.
pub(super) fn replay(options: &DrillOptions, progress: fn(&str), turns: &[Turn]) -> Result<DrillOutcome<Turn>> {
    let mut turns = turns.iter();
    run(options, progress, |model| turns.find(|turn| model.allows(turn)).cloned())
}

impl DrillSite<'_> {
    fn take(&mut self, Turn { step, during }: &Turn) -> Judgement {
        self.turns += 1;
        let revision = DrillRule::Works.unless(retry(self.options.patience, || self.revision()))?;
        let next = self.model.after(step);
        let since = self.cameras.now();
        // A step that changes a camera or a node may disconnect the camera.
        let mut undisturbed = self.model.settings.paths.clone();
        undisturbed.retain(|path, entry| next.settings.paths.get(path) == Some(entry) && !step.is_on_nodes());
        undisturbed.retain(|path, _| self.model.live(path) == next.live(path));
        let outcome = match during {
            Some(fault) => DrillRule::Works.unless(self.perform_during(fault, step, &next))?,
            None => self.perform(step, &next),
        };
        let may_be_refused = !step.is_on_nodes() && during.as_ref().is_some_and(|fault| self.obstructs(fault, step));
        self.ledger.follow(&self.model.settings, self.cameras.now());
        // Events are in the data folders, and a backup does not have them.
        if *step == DrillStep::Restore {
            self.events.clear();
        }
        match (step, outcome) {
            (DrillStep::Mistake { .. }, outcome) => DrillRule::TrueExitCodes
                .unless(require(outcome.is_err(), || "a camera took the name of another".into()))?,
            (DrillStep::Export { path }, Ok(())) if !may_be_refused => {
                DrillRule::TrueExitCodes.unless(self.check_export(path))?;
            }
            (DrillStep::Replay(replay), Ok(())) => self.check_replay(replay, may_be_refused)?,
            (_, Ok(())) => self.advance(next, revision),
            (_, Err(_)) if may_be_refused => {}
            (_, Err(why)) => return Err((DrillRule::Works, why)),
        }
        // This fault ends with a change of the configuration.
        if matches!(during, Some(DrillFault::NoSpaceToRecord)) {
            self.model.note_revision();
        }
        if matches!(during, Some(DrillFault::NoSpaceToRecord | DrillFault::UnwritableRecordings { .. })) {
            self.model.excused.insert("footageGap");
        }
        self.judge()?;
        if matches!(during, Some(DrillFault::NoSpaceToRecord | DrillFault::PausingDisk { .. })) {
            DrillRule::NoSilentGap.unless(undisturbed.keys().try_for_each(|path| self.check_gaps(path, since)))?;
        }
        Ok(())
    }

    /// Whether a fault is a reason to refuse a step.
    fn obstructs(&self, fault: &DrillFault, step: &DrillStep) -> bool {
        match fault {
            DrillFault::SlowDisks | DrillFault::StallingNode { .. } => false,
            _ if matches!(step, DrillStep::Protect { .. } | DrillStep::Export { .. } | DrillStep::Label { .. }) => true,
            _ if matches!(step, DrillStep::Replay(_)) => true,
            DrillFault::NodeDown { .. } => self.model.cores.len() < 3,
            DrillFault::FullDisk { .. } | DrillFault::PausingDisk { .. } => true,
            _ => false,
        }
    }

    fn perform(&mut self, step: &DrillStep, next: &Model) -> Result<()> {
        if step.is_on_nodes() { self.change_nodes(step, next) } else { self.change_settings(step, next) }
    }

    /// The inner result is that of the step.
    fn perform_during(&mut self, fault: &DrillFault, step: &DrillStep, next: &Model) -> Result<Result<()>> {
        let codes = self.begin_fault(fault)?;
        std::thread::sleep(FAULT_TIME_MIN);
        retry(self.options.patience, || self.check_named(codes))?;
        self.judge_during(fault)?;
        let outcome = self.perform(step, next);
        self.end_fault(fault)?;
        if !step.is_on_nodes() && outcome.as_ref().is_err_and(|why| why.contains(" may ")) {
            // The node says that the change may still be applied. After another attempt it is, one way or the other.
            let is_settled = |why: &String| !why.contains("503") && !why.contains("quorum") && !why.contains(" may ");
            let again = retry(self.options.patience, || {
                self.perform(step, next).map(Ok).or_else(|why| if is_settled(&why) { Ok(Err(why)) } else { Err(why) })
            })?;
            return Ok(
                if matches!(step, DrillStep::AddLink { .. } | DrillStep::SaveLogin { .. } | DrillStep::Mistake { .. }) {
                    again
                } else {
                    Ok(())
                },
            );
        }
        Ok(outcome)
    }

    /// `revision` is that before the step.
    fn advance(&mut self, next: Model, revision: u64) {
        let before = std::mem::replace(&mut self.model, next);
        self.ledger.follow(&self.model.settings, self.cameras.now());
        self.revisions.resize(self.model.history.len(), revision);
        for (name, user) in &before.settings.users {
            if self.model.settings.users.get(name).is_none_or(|now| now.password != user.password) {
                self.ended.extend(
                    user.rights
                        .last()
                        .map(|(right, path)| (Credential::Login(login(name, user)), *right, path.clone())),
                );
            }
        }
        for (token, user) in
            before.saved_logins.iter().filter(|(token, _)| !self.model.saved_logins.contains_key(token))
        {
            let right = before.settings.users[user].rights.last().cloned();
            self.ended.extend(right.map(|(right, path)| (Credential::Saved(*token), right, path)));
        }
        let ended = before.links.into_iter().filter(|(number, _)| !self.model.links.contains_key(number));
        self.ended.extend(ended.map(|(number, link)| (Credential::Link(number), link.right, link.path)));
    }
}
