//! Runs a set of experiments repeatedly. Each run's journal is saved to a file, so an interrupted suite can resume.

use std::path::{Path, PathBuf};
use std::thread;

use parking_lot::Mutex;

use super::Result;
use super::run::{RunOptions, run};
use super::schema::Experiment;
use super::target::TargetSpec;
use crate::access::AccessArgs;
use crate::report::journal::{Journal, RunStatus};
use crate::report::{self, terminal};
use crate::sys::process;

const RUNS: u32 = 10;

pub(super) struct Suite<'a> {
    pub(super) experiments: &'a [Experiment],
    /// Each target executes one run at a time.
    pub(super) targets: &'a [TargetSpec],
    pub(super) access: &'a AccessArgs,
    pub(super) runs: Option<u32>,
    pub(super) folder: &'a Path,
    pub(super) progress: fn(&str),
}

impl Suite<'_> {
    /// Executes the missing runs and returns the journals, grouped by experiment.
    pub(super) fn complete(&self) -> Result<Vec<Vec<Journal>>> {
        let all =
            self.experiments.iter().flat_map(|experiment| self.turns(experiment).map(move |turn| (turn, experiment)));
        let mut missing: Vec<_> = all.filter(|(turn, experiment)| self.earlier(experiment, *turn).is_none()).collect();
        // Interleave the experiments, so that a partial table is already useful.
        missing.sort_by_key(|(turn, _)| *turn);
        let (total, queue) = (missing.len(), Mutex::new(missing.into_iter().zip(1..)));
        let work = |target| {
            while let Some(((turn, experiment), number)) =
                { queue.lock().next() }.filter(|_| !process::is_interrupted())
            {
                let seed = experiment.seed.wrapping_add(turn.into());
                let journal = run(experiment, &RunOptions { target, access: self.access, seed, progress: |_| {} });
                let mut lines = vec![format!("[{number}/{total}] {}", terminal::headline(&journal))];
                lines.extend(terminal::readers(&journal));
                (self.progress)(&lines.join("\n"));
                report::save(&journal, &self.stem(experiment, turn))?;
            }
            Ok(())
        };
        thread::scope(|scope| {
            let jobs: Vec<_> = self.targets.iter().map(|target| scope.spawn(|| work(target))).collect();
            jobs.into_iter().try_for_each(|job| job.join().unwrap_or_else(|_| Err("a run panicked".to_owned())))
        })?;
        let journals = |experiment| self.turns(experiment).filter_map(|turn| self.saved(experiment, turn)).collect();
        Ok(self.experiments.iter().map(journals).filter(|journals: &Vec<_>| !journals.is_empty()).collect())
    }

    fn turns(&self, experiment: &Experiment) -> std::ops::Range<u32> {
        let is_possible = self.targets[0].unsupported_reason(experiment).is_none();
        0..if is_possible { self.runs.or(experiment.runs).unwrap_or(RUNS) } else { 1 }
    }

    fn stem(&self, experiment: &Experiment, turn: u32) -> PathBuf {
        self.folder.join(&experiment.metadata.name).join(experiment.seed.wrapping_add(turn.into()).to_string())
    }

    /// Loads the saved journal of this run, unless the experiment has been edited since.
    fn saved(&self, experiment: &Experiment, turn: u32) -> Option<Journal> {
        let journal: Journal =
            serde_json::from_slice(&std::fs::read(self.stem(experiment, turn).with_added_extension("json")).ok()?)
                .ok()?;
        let is_same = journal.experiment == experiment.source && journal.weft.target == self.targets[0].kind();
        (is_same && journal.status != RunStatus::Interrupted).then_some(journal)
    }

    /// Like `saved`, but only if the run reached a verdict. A run that never started is retried.
    fn earlier(&self, experiment: &Experiment, turn: u32) -> Option<Journal> {
        self.saved(experiment, turn).filter(Journal::has_verdict)
    }
}
