//! Renders a suite's summary table in Markdown.

use super::journal::{Journal, RunStatus};
use super::{number, quantile, terminal};
use crate::experiment::schema::Protocol;

/// With at least this many runs, the table shows the 99th percentile instead of the maximum.
const PERCENTILE_RUNS: usize = 100;

const LEGEND: &str = "Figures are median / worst over the runs, or median / p99 with 100 runs or more.\n\
    Each protocol column shows the longest gap in ms and, in brackets, the most frames lost by one reader.\n\
    Readers on a node that was taken out of service count only if all nodes were.\n";

/// Renders one row per experiment, followed by the runs that had an unexpected result, judged no reader or were skipped.
pub(crate) fn markdown(experiments: &[Vec<Journal>]) -> String {
    let protocols = Protocol::ALL.map(Protocol::title).join(" | ");
    let mut text = format!(
        "| Experiment | As expected | {protocols} | Against its aims |\n{}|\n",
        "|---".repeat(3 + Protocol::ALL.len())
    );
    let (skipped, run): (Vec<_>, Vec<_>) = experiments.iter().partition(|runs| runs[0].status == RunStatus::Skipped);
    for runs in &run {
        let good = runs.iter().filter(|run| run.is_as_expected()).count();
        let tally = strong(format!("{good}/{}", runs.len()), good < runs.len());
        let readers = Protocol::ALL.map(|protocol| readers(runs, protocol).unwrap_or_else(|| "–".into())).join(" | ");
        text += &format!("| {} | {tally} | {readers} | {} |\n", runs[0].weft.name, aims(runs));
    }
    let unjudged = run.iter().filter_map(|runs| runs.iter().find(|run| run.has_passed_unjudged()));
    let unexpected = run.iter().copied().flatten().filter(|run| !run.is_as_expected());
    let notes = unexpected.chain(unjudged).chain(skipped.into_iter().map(|runs| &runs[0]));
    format!("{text}\n{LEGEND}{}", notes.map(|run| format!("\n- {}", terminal::headline(run))).collect::<String>())
}

fn readers(runs: &[Journal], protocol: Protocol) -> Option<String> {
    let figures = || runs.iter().filter_map(|run| run.weft.protocols.get(&protocol));
    let (gaps, _) = spread(&figures().map(|figures| figures.gap_max_ms).collect::<Vec<_>>())?;
    Some(format!("{gaps} ({})", figures().map(|figures| figures.frames_lost).fold(0.0, f64::max)))
}

fn aims(runs: &[Journal]) -> String {
    let probes = runs.iter().map(|run| &run.weft.probes).max_by_key(|probes| probes.len()).into_iter().flatten();
    let aims = probes.map(|probe| &probe.activity).enumerate().filter_map(|(index, activity)| {
        let values: Vec<f64> = runs.iter().filter_map(|run| run.weft.probes.get(index)?.output).collect();
        let (aim, (figures, worst)) = (activity.aim?, spread(&values)?);
        let (name, missed) = (activity.name.replace(['|', '\n', '<'], " "), if worst > aim { ", missed" } else { "" });
        Some(strong(format!("{name} {figures} (aim {aim}{missed})"), worst > aim))
    });
    aims.collect::<Vec<_>>().join("; ")
}

/// Returns the formatted median and worst value, along with the worst value as a number.
fn spread(values: &[f64]) -> Option<(String, f64)> {
    let of = |share| quantile(values.iter().copied(), share);
    let (median, worst) = (of(0.5)?, of(if values.len() < PERCENTILE_RUNS { 1.0 } else { 0.99 })?);
    Some((if values.len() == 1 { number(worst) } else { format!("{} / {}", number(median), number(worst)) }, worst))
}

fn strong(text: String, is_strong: bool) -> String {
    if is_strong { format!("**{text}**") } else { text }
}
