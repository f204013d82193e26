//! The built-in rules that apply to every experiment, and the verdict of a run.

use super::measure::{figure, offenders};
use super::observe::Observations;
use super::schema::{Action, Experiment, Measure, Probe, Protocol, ReaderGroup, Step, Tolerance};
use super::{Result, freezes};
use crate::report::journal::{Journal, ProbeResult, ProtocolFigures};

/// Returns the probes that check that the cluster is serving its workload.
pub(super) fn steady_state(experiment: &Experiment) -> Vec<Probe> {
    let has_standbys = experiment.workload.streams.iter().any(|stream| stream.standby_on.is_some());
    let mut probes = zeros(&[
        (true, Measure::NodesUnready, "nodes that do not see a whole cluster"),
        (has_readers(experiment), Measure::ReadersStalled, "readers without live frames"),
        (has_standbys, Measure::StandbysMissing, "streams without their standby"),
    ]);
    probes.extend(experiment.steady_state.probes.clone());
    probes
}

/// Returns the safety rules, which must hold under any fault.
fn rules(experiment: &Experiment, has_metrics: bool) -> Vec<Probe> {
    let (workload, has_readers) = (&experiment.workload, has_readers(experiment));
    zeros(&[
        (has_readers, Measure::FramesMixed, "fencing: frames of two owners mixed"),
        (has_readers, Measure::FramesDuplicated, "order: frames that came twice"),
        (has_readers, Measure::FramesCorrupt, "integrity: frames that were altered"),
        (true, Measure::OwnerConflicts, "ownership: epochs that fell or had two owners"),
        (workload.claims.is_some(), Measure::ClaimsOutOfOrder, "linearizability: claims out of order"),
        (workload.changes.is_some(), Measure::ChangesLost, "durability: acknowledged changes lost"),
        (has_metrics, Measure::Panics, "panics"),
    ])
}

fn zeros(probes: &[(bool, Measure, &str)]) -> Vec<Probe> {
    probes.iter().filter(|(applies, ..)| *applies).map(|(_, measure, name)| Probe::zero(*measure, name)).collect()
}

fn has_readers(experiment: &Experiment) -> bool {
    experiment.workload.streams.iter().any(|stream| stream.read.as_ref().is_none_or(|read| !read.is_empty()))
}

pub(super) fn evaluate(probes: &[Probe], seen: &Observations, now_ns: u64) -> Vec<ProbeResult> {
    let judge = |probe| {
        let mut result = ProbeResult::of(probe, figure(probe, seen, now_ns));
        if !result.tolerance_met {
            result.readers.extend(offenders(probe, seen, now_ns));
        }
        result
    };
    probes.iter().map(judge).collect()
}

pub(super) fn all_met(results: &[ProbeResult]) -> Result<()> {
    results.iter().find(|result| !result.tolerance_met).map_or(Ok(()), |result| Err(result.to_string()))
}

/// Writes the results of a run to its journal.
pub(super) fn conclude(experiment: &Experiment, seen: &Observations, now_ns: u64, journal: &mut Journal) {
    let has_metrics = figure(&Probe::zero(Measure::Panics, ""), seen, now_ns).is_some();
    journal.weft.rules = evaluate(&rules(experiment, has_metrics), seen, now_ns);
    journal
        .weft
        .rules
        .extend(experiment.method.iter().enumerate().filter_map(|(index, step)| missed(seen, index, step)));
    journal.weft.probes = evaluate(&experiment.verdict.probes, seen, now_ns);
    let readers =
        if seen.readers(ReaderGroup::Spared, None).is_empty() { ReaderGroup::Hit } else { ReaderGroup::Spared };
    for protocol in Protocol::ALL {
        let of = |measure| {
            let mut probe = Probe::zero(measure, "");
            probe.readers = Some(readers);
            probe.protocol = Some(protocol);
            figure(&probe, seen, now_ns)
        };
        let Some(gap_max_ms) = of(Measure::GapMax) else { continue };
        let rest = [Measure::GapP99, Measure::FramesLost, Measure::Disconnects, Measure::FirstFrameP50];
        let [gap_p99_ms, frames_lost, disconnects, first_frame_ms] =
            rest.map(|measure| of(measure).unwrap_or_default());
        let figures = ProtocolFigures { readers, gap_max_ms, gap_p99_ms, frames_lost, disconnects, first_frame_ms };
        journal.weft.protocols.insert(protocol, figures);
    }
    journal.weft.readers = Some(freezes::summarize(experiment, seen, now_ns));
    journal.record(experiment, seen, now_ns);
}

/// Reports a step whose injections left no evidence. A repeating step may miss half of them, because an overlapping
/// fault may have stopped its node.
fn missed(seen: &Observations, index: usize, step: &Step) -> Option<ProbeResult> {
    let injections = || seen.faults.iter().filter(|fault| fault.step == index);
    let failures: Vec<&String> = injections().filter_map(|fault| fault.evidence.as_ref().err()).collect();
    let (what, allowed) =
        if step.action == Action::Check { ("did not hold", 0) } else { ("did not happen", injections().count() / 2) };
    let name = format!("{} {what} ({})", step.name(), failures.last()?);
    let tolerance = if allowed == 0 { Tolerance::Exactly(0.0) } else { Tolerance::Between([0.0, allowed as f64]) };
    Some(ProbeResult::count(name, failures.len(), tolerance))
}
