//! One run of one experiment: steady state, method, steady state, verdict.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::collect::{TraceCollector, download, recording, watch};
use super::guardian::Guardian;
use super::schedule::{self, Planned};
use super::schema::Experiment;
use super::state::{Latch, Run};
use super::target::{Node, TargetSpec, retry};
use super::{Result, faults, nanos, verdict, workload};
use crate::access::AccessArgs;
use crate::probe::clock::now_ns;
use crate::report::journal::{Journal, RunStatus, SteadyStateResult};
use crate::sys::process;

/// Delay after the last fault, so that the steady state is evaluated on fresh observations.
const SETTLE: Duration = Duration::from_secs(1);
/// Interval between checks for an abort.
const ABORT_CHECK: Duration = Duration::from_millis(100);

/// Options for a single run.
pub(super) struct RunOptions<'a> {
    pub(super) target: &'a TargetSpec,
    pub(super) access: &'a AccessArgs,
    pub(super) seed: u64,
    pub(super) progress: fn(&str),
}

/// Runs the experiment. Errors are recorded in the returned journal.
pub(super) fn run(experiment: &Experiment, options: &RunOptions<'_>) -> Journal {
    let mut journal = Journal::begin(experiment, options.seed, options.target.kind());
    if let Some(reason) = options.target.unsupported_reason(experiment) {
        journal.stop(RunStatus::Skipped, reason);
    } else if let Err(error) = options.target.within_reach(|| open_and_execute(experiment, options, &mut journal)) {
        journal.stop(RunStatus::Failed, error);
    }
    if process::is_interrupted() {
        journal.stop(RunStatus::Interrupted, "stopped by the operator".into());
    }
    journal.finish()
}

fn open_and_execute(experiment: &Experiment, options: &RunOptions<'_>, journal: &mut Journal) -> Result<()> {
    let schedule = schedule::plan(&experiment.method, options.seed)?;
    let (guardian, seen) = (Guardian::start(options.access)?, Arc::default());
    let collector = experiment.needs_traces().then(|| TraceCollector::start(&seen)).transpose()?;
    let run = Arc::new(Run {
        experiment: experiment.clone(),
        target: options.target.open(
            experiment,
            options.access,
            &guardian,
            collector.as_ref().map(TraceCollector::url),
        )?,
        guardian,
        prefix: format!("weft-chaos/{:08x}/", rand::random::<u32>()),
        seen,
        encoders: Mutex::default(),
        stopped: Mutex::default(),
        aborted: Latch::default(),
        over: Latch::default(),
        threads: Mutex::default(),
        progress: options.progress,
    });
    if run.target.nodes().len() < experiment.cluster.nodes() {
        journal.stop(RunStatus::Skipped, format!("it needs {} nodes (cluster.nodes)", experiment.cluster.nodes()));
        return Ok(());
    }
    let outcome = run.execute(&schedule, journal);
    journal.logs = run.logs();
    run.end();
    outcome
}

impl Run {
    fn execute(self: &Arc<Self>, schedule: &[Planned], journal: &mut Journal) -> Result<()> {
        let needs_faults = self.experiment.method.iter().any(|step| step.action.is_leased());
        if let Some(node) = self.target.nodes().iter().find(|node| needs_faults && !node.allows_faults) {
            return Err(format!(
                "node {} does not allow network or disk faults: start it with `chaos: yes`",
                node.name
            ));
        }
        watch::start(self);
        retry(self.experiment.steady_state.within.0, || self.seen.lock().whole_cluster())?;
        workload::start(self, journal.weft.seed)?;
        let before = journal.steady_states.before.insert(self.await_steady_state());
        if !before.steady_state_met {
            let hint = self.seen.lock().last_error.take().map(|error| format!("; last client error: {error}"));
            return Err(format!("no steady state, so nothing was injected{}", hint.unwrap_or_default()));
        }

        self.seen.lock().begin(now_ns());
        self.log_progress("steady state reached");
        if let Err(reason) = self.inject_all(schedule) {
            journal.stop(RunStatus::Aborted, reason);
        }
        thread::sleep(SETTLE);
        journal.steady_states.after = Some(self.await_steady_state());
        workload::changes::verify(self);
        watch::sample_all(self);
        recording::check(self);
        download::fetch_all(self);
        let logs = self.logs();
        let mut seen = self.seen.lock();
        seen.logged_panics = logs.iter().map(|(_, log)| log.matches(" panicked at ").count()).sum();
        verdict::conclude(&self.experiment, &seen, now_ns(), journal);
        Ok(())
    }

    /// Starts each fault on schedule and waits for all of them to end. An error gives the reason for an abort.
    fn inject_all(self: &Arc<Self>, schedule: &[Planned]) -> Result<()> {
        let (began_ns, mut waiting) = (self.seen.lock().began_ns(), schedule.iter().peekable());
        let until = |planned: &Planned| Duration::from_nanos((began_ns + nanos(planned.at)).saturating_sub(now_ns()));
        thread::scope(|scope| {
            let mut active: Vec<(usize, thread::ScopedJoinHandle<'_, ()>)> = Vec::new();
            while waiting.peek().is_some() || !active.is_empty() {
                self.check_abort().inspect_err(|_| self.aborted.set())?;
                active.retain(|(_, fault)| !fault.is_finished());
                // A node may take longer than planned to come back, so a sequential step waits for its predecessor.
                let may_begin = |planned: &Planned| {
                    let follows = self.experiment.method[planned.step].at.is_none();
                    until(planned).is_zero() && !(follows && active.iter().any(|(step, _)| step + 1 == planned.step))
                };
                match waiting.next_if(|planned| may_begin(planned)) {
                    Some(planned) => active.push((planned.step, scope.spawn(|| faults::inject(self, planned)))),
                    None => thread::sleep(
                        waiting.peek().map_or(ABORT_CHECK, |next| until(next)).clamp(ABORT_CHECK / 20, ABORT_CHECK),
                    ),
                }
            }
            Ok(())
        })
    }

    fn check_abort(&self) -> Result<()> {
        if process::is_interrupted() {
            return Err("interrupted".into());
        }
        let results = verdict::evaluate(&self.experiment.abort_on.probes, &self.seen.lock(), now_ns());
        let left = results.iter().find(|result| result.output.is_some() && !result.tolerance_met);
        left.map_or(Ok(()), |result| Err(format!("abortOn: {result}")))
    }

    fn await_steady_state(&self) -> SteadyStateResult {
        let (probes, mut last) = (verdict::steady_state(&self.experiment), Vec::new());
        let met = retry(self.experiment.steady_state.within.0, || {
            last = verdict::evaluate(&probes, &self.seen.lock(), now_ns());
            verdict::all_met(&last)
        });
        SteadyStateResult { steady_state_met: met.is_ok(), probes: last }
    }

    /// Returns the name and log of each local node.
    fn logs(&self) -> Vec<(String, String)> {
        let log = |node: &Arc<Node>| Some((node.name.clone(), self.target.local()?.read(&node.name, "log").ok()?));
        self.target.nodes().iter().filter_map(log).collect()
    }

    fn end(&self) {
        self.over.set();
        if let Some(local) = self.target.local() {
            local.stop();
        }
        // Threads spawn other threads, so the list may grow while it is drained.
        for thread in std::iter::from_fn(|| self.threads.lock().pop()) {
            let _ = thread.join();
        }
    }
}
