//! The journal of a run, in Chaos Toolkit's format. Additional data goes under the `weft` key.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::number;
use super::readers::ReaderSummary;
use super::timeline::Timeline;
use crate::experiment::observe::Observations;
use crate::experiment::schema::{Expectation, Experiment, Probe, Protocol, ReaderGroup, Tolerance};
use crate::sys::process;
use crate::sys::sampler::stolen_time;

/// Minimum CPU steal time that a failed run reports: five frames at 25 fps.
const STOLEN_MS_MIN: u64 = 200;

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Journal {
    #[serde(rename = "chaoslib-version")]
    version: String,
    platform: String,
    node: String,
    pub(crate) experiment: Value,
    pub(crate) status: RunStatus,
    deviated: bool,
    pub(super) start: String,
    end: String,
    /// Duration of the run in seconds.
    duration: f64,
    pub(crate) steady_states: SteadyStates,
    run: Vec<Value>,
    /// Always empty: each fault ends by itself.
    rollbacks: Vec<Value>,
    pub(crate) weft: Findings,
    /// The name and log of each local node.
    #[serde(skip)]
    pub(crate) logs: Vec<(String, String)>,
    #[serde(skip)]
    stolen_before: Duration,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RunStatus {
    /// The whole method ran; `deviated` has the verdict.
    #[default]
    Completed,
    /// An `abortOn` probe ended the run.
    Aborted,
    /// The method never began.
    Failed,
    Interrupted,
    /// The target cannot run it.
    Skipped,
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct SteadyStates {
    pub(crate) before: Option<SteadyStateResult>,
    pub(crate) after: Option<SteadyStateResult>,
    during: Vec<SteadyStateResult>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct SteadyStateResult {
    pub(crate) steady_state_met: bool,
    pub(crate) probes: Vec<ProbeResult>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Findings {
    pub(super) name: String,
    pub(crate) seed: u64,
    pub(crate) target: String,
    pub(super) expect: Expectation,
    /// The reason why the run did not complete.
    pub(super) reason: Option<String>,
    /// Results of the built-in rules.
    pub(crate) rules: Vec<ProbeResult>,
    /// Results of the experiment's own probes.
    pub(crate) probes: Vec<ProbeResult>,
    pub(crate) protocols: BTreeMap<Protocol, ProtocolFigures>,
    /// Missing if the method never began, and in journals that were stored before 0.4.0.
    pub(crate) readers: Option<ReaderSummary>,
    pub(super) timeline: Timeline,
    /// CPU steal time on the tool's virtual machine during the run, summed over all cores.
    #[serde(default)]
    stolen_ms: u64,
    /// How often a drill has taken each kind of step.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) steps: BTreeMap<String, usize>,
}

/// Results for the readers of one protocol.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct ProtocolFigures {
    /// The readers measured: the spared ones if there are any, otherwise those that were hit.
    pub(crate) readers: ReaderGroup,
    pub(crate) gap_max_ms: f64,
    pub(crate) gap_p99_ms: f64,
    /// Frames lost by the worst affected reader.
    pub(crate) frames_lost: f64,
    pub(crate) disconnects: f64,
    pub(crate) first_frame_ms: f64,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct ProbeResult {
    pub(super) activity: ProbeActivity,
    /// `failed` if nothing was measured.
    status: String,
    pub(crate) output: Option<f64>,
    pub(crate) tolerance_met: bool,
    /// The readers that violated the tolerance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) readers: Vec<String>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "type", rename = "probe")]
pub(super) struct ProbeActivity {
    pub(super) name: String,
    pub(super) tolerance: Tolerance,
    pub(super) unit: String,
    pub(super) aim: Option<f64>,
}

impl Journal {
    pub(crate) fn begin(experiment: &Experiment, seed: u64, target: &str) -> Self {
        let mut journal = Self::named(experiment.metadata.name.clone(), seed, target);
        journal.experiment = experiment.source.clone();
        journal.weft.expect = experiment.verdict.expect;
        journal
    }

    pub(crate) fn named(name: String, seed: u64, target: &str) -> Self {
        Self {
            version: concat!("weft-chaos ", env!("CARGO_PKG_VERSION")).into(),
            platform: format!("{}-{}", std::env::consts::OS, std::env::consts::ARCH),
            node: process::host_name(),
            start: format!("{:.6}", Timestamp::now()),
            weft: Findings { name, seed, target: target.into(), ..Findings::default() },
            stolen_before: stolen_time(),
            ..Self::default()
        }
    }

    pub(crate) fn stop(&mut self, status: RunStatus, reason: String) {
        (self.status, self.weft.reason) = (status, Some(reason));
    }

    /// Fills in the faults and the timeline from the run's observations.
    pub(crate) fn record(&mut self, experiment: &Experiment, seen: &Observations, now_ns: u64) {
        let now = Timestamp::now();
        let wall = |at_ns: u64| format!("{:.6}", now - Duration::from_nanos(now_ns - at_ns));
        for fault in &seen.faults {
            let (Ok(output) | Err(output)) = &fault.evidence;
            let provider = json!({"type": "weft", "func": fault.action, "arguments": {"nodes": fault.nodes}});
            self.run.push(json!({
                "activity": {"type": "action", "name": experiment.method[fault.step].name(), "provider": provider},
                "status": activity_status(fault.evidence.is_ok()),
                "output": output,
                "start": wall(fault.time.start),
                "end": wall(fault.time.end),
                "duration": Duration::from_nanos(fault.time.end - fault.time.start).as_secs_f64(),
            }));
        }
        self.weft.timeline = Timeline::of(experiment, seen, now_ns);
    }

    pub(crate) fn finish(mut self) -> Self {
        let now = Timestamp::now();
        self.end = format!("{now:.6}");
        self.duration = self.start.parse().map_or(0.0, |start| now.duration_since(start).as_secs_f64());
        self.weft.stolen_ms = stolen_time().saturating_sub(self.stolen_before).as_millis() as u64;
        self.deviated = self.has_verdict() && !self.has_passed();
        self
    }

    pub(crate) fn has_verdict(&self) -> bool {
        matches!(self.status, RunStatus::Completed | RunStatus::Aborted)
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.status == RunStatus::Completed && self.results().all(|result| result.tolerance_met)
    }

    /// An experiment that is expected to fail must still satisfy the built-in rules and recover.
    pub(crate) fn is_as_expected(&self) -> bool {
        let is_sound = self.weft.rules.iter().chain(self.last_steady_state()).all(|result| result.tolerance_met);
        self.has_verdict() && is_sound && self.has_passed() == (self.weft.expect == Expectation::Pass)
    }

    /// Whether it passed although no probe would have noticed a frozen reader.
    pub(super) fn has_passed_unjudged(&self) -> bool {
        self.has_passed() && self.weft.readers.as_ref().is_some_and(|readers| readers.judged == 0)
    }

    pub(super) fn verdict(&self) -> &'static str {
        match self.status {
            RunStatus::Completed if self.has_passed_unjudged() => "passed, but judged no reader for freezes",
            RunStatus::Completed if self.has_passed() => "passed",
            RunStatus::Completed if self.is_as_expected() => "failed, as expected",
            RunStatus::Completed => "failed",
            RunStatus::Aborted => "aborted",
            RunStatus::Failed => "not run",
            RunStatus::Interrupted => "interrupted",
            RunStatus::Skipped => "skipped",
        }
    }

    /// Returns the reasons why the run did not pass, most severe first.
    pub(super) fn problems(&self) -> Vec<String> {
        let unmet = self.results().filter(|result| !result.tolerance_met).map(ToString::to_string);
        let stolen = (self.has_verdict() && !self.is_as_expected() && self.weft.stolen_ms >= STOLEN_MS_MIN)
            .then(|| format!("note: the VM's host took {} ms of CPU time (steal time)", self.weft.stolen_ms));
        self.weft.reason.iter().cloned().chain(unmet).chain(stolen).collect()
    }

    pub(super) fn results(&self) -> impl Iterator<Item = &ProbeResult> {
        self.weft.rules.iter().chain(self.last_steady_state()).chain(&self.weft.probes)
    }

    pub(super) fn last_steady_state(&self) -> &[ProbeResult] {
        self.steady_states.after.as_ref().or(self.steady_states.before.as_ref()).map_or(&[], |state| &state.probes)
    }
}

impl ProbeResult {
    pub(crate) fn of(probe: &Probe, output: Option<f64>) -> Self {
        let unit = probe.probe.unit().into();
        Self::judge(ProbeActivity { name: probe.name(), tolerance: probe.tolerance, unit, aim: probe.aim }, output)
    }

    pub(crate) fn count(name: String, count: usize, tolerance: Tolerance) -> Self {
        Self::judge(ProbeActivity { name, tolerance, unit: String::new(), aim: None }, Some(count as f64))
    }

    fn judge(activity: ProbeActivity, output: Option<f64>) -> Self {
        let tolerance_met = output.is_some_and(|value| activity.tolerance.allows(value));
        Self { activity, status: activity_status(output.is_some()).into(), output, tolerance_met, readers: Vec::new() }
    }

    /// Formats the value with its unit.
    pub(super) fn value(&self) -> String {
        self.output
            .map_or("not measured".into(), |value| format!("{} {}", number(value), self.activity.unit).trim().into())
    }
}

impl fmt::Display for ProbeResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.activity.name, self.value())?;
        if !self.tolerance_met {
            write!(f, " (allowed: {})", self.activity.tolerance)?;
        }
        if self.readers.is_empty() { Ok(()) } else { write!(f, " at {}", self.readers.join(", ")) }
    }
}

const fn activity_status(has_worked: bool) -> &'static str {
    if has_worked { "succeeded" } else { "failed" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steal_time_reported_only_on_failure() {
        let mut journal = Journal::default();
        journal.weft.stolen_ms = 1450;
        assert_eq!((journal.verdict(), journal.problems().len()), ("passed", 0));
        journal.weft.probes.push(ProbeResult::count("frames-lost".into(), 22, Tolerance::Exactly(0.0)));
        assert_eq!(journal.verdict(), "failed");
        assert!(journal.problems()[1].contains("host took 1450 ms"), "{:?}", journal.problems());
    }
}
