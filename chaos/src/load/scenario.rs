//! `weft-chaos load --scenario`: puts the same loads on Weft and on another server, and compares their cost.

use std::path::{Path, PathBuf};

use serde::Serialize;

use super::cases::LoadCase;
use super::server::{Contender, LocalServers, ViewerAdmission};
use super::{LoadError, Report, baseline_config, print, run};
use crate::baseline;
use crate::cli::{LoadArgs, Scenario};

/// Takes a figure from a report, if it has one.
type ReadFigure = fn(&Report) -> Option<f64>;

const CPU: &str = "CPU, % of a core";
const MEASURES: [(&str, ReadFigure); 5] = [
    (CPU, |report| Some(report.server.as_ref()?.cpu_percent)),
    ("resident memory, MB", |report| Some(report.server.as_ref()?.rss_readers_bytes as f64 / 1e6)),
    ("the same while idle", |report| Some(report.server.as_ref()?.rss_idle_bytes as f64 / 1e6)),
    ("latency p99, ms", |report| Some(report.times_ms.latency?.p99)),
    ("first frame p50, ms", |report| Some(report.times_ms.first_frame?.p50)),
];

/// The result of a scenario, and the structure of its `--json` output.
#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    /// The name of the other server's program.
    pub(super) other: String,
    pub(super) rows: Vec<ComparisonRow>,
    /// The failed checks of all runs on either server.
    pub(super) failures: Vec<String>,
}

/// The medians of one measure.
#[derive(Debug, Serialize)]
pub(super) struct ComparisonRow {
    pub(super) case: &'static str,
    pub(super) measure: &'static str,
    pub(super) weft: f64,
    /// `None` in a case that only Weft runs.
    pub(super) other: Option<f64>,
    /// Weft's figure divided by the other's, unless that is zero.
    pub(super) ratio: Option<f64>,
    /// In the CPU row of a fan-out case, what a loop that only writes to sockets needs for the same throughput.
    pub(super) bare: Option<f64>,
}

/// Measures each case, and prints its rows as progress.
pub(super) fn compare(scenario: Scenario, args: &LoadArgs) -> Result<Comparison, LoadError> {
    let against = args.comparison.against.first().map_or(Path::new("mediamtx"), PathBuf::as_path);
    let contenders = [Contender::weft(args.comparison.weft.as_deref()), Contender::other(against)];
    let mut comparison = Comparison { other: contenders[1].name.clone(), rows: Vec::new(), failures: Vec::new() };
    for case in LoadCase::select(scenario, &args.comparison.case).map_err(LoadError::Usage)? {
        let rows = compare_case(&case, &contenders, args, &mut comparison.failures)?;
        if !args.quiet {
            print::announce(&print::rows_table(&comparison.other, &rows).to_string());
        }
        comparison.rows.extend(rows);
    }
    Ok(comparison)
}

/// Runs a case on a new process of each server. The servers and the bare loop alternate, so that a change in the
/// machine's speed affects all of them.
fn compare_case(
    case: &LoadCase,
    contenders: &[Contender; 2],
    args: &LoadArgs,
    failures: &mut Vec<String>,
) -> Result<Vec<ComparisonRow>, LoadError> {
    let LoadCase { name, publishers, readers, setup } = *case;
    let args = LoadArgs { publishers, readers, read_transport: Some(setup.transport()), ..args.clone() };
    let contenders = if setup.is_compared() { &contenders[..] } else { &contenders[..1] };
    let (mut reports, mut bare_rates) = ([Vec::new(), Vec::new()], Vec::new());
    for round in 1..=args.comparison.rounds {
        for (contender, reports) in contenders.iter().zip(&mut reports) {
            let label = format!("{name}: {}, round {round}", contender.name);
            if !args.quiet {
                print::announce(&label);
            }
            let report = measure(case, contender, &args)?;
            failures.extend(report.failures.iter().map(|failure| format!("{label}: {failure}")));
            reports.push(report);
        }
        if publishers == 1 {
            bare_rates.push(baseline::measure(&baseline_config(&args, Some(args.fps)))?.gbit_per_cpu_second);
        }
    }
    let delivered = median(reports[0].iter().map(|report| report.delivered.gbit_per_second));
    let bare_cpu = delivered.zip(median(bare_rates)).map(|(delivered, rate)| delivered / rate * 100.0);
    let row = |&(measure, read): &(&'static str, ReadFigure)| {
        let [weft, other] = reports.each_ref().map(|reports| median(reports.iter().filter_map(read)));
        let weft = weft?;
        let ratio = other.filter(|other| *other > 0.0).map(|other| weft / other);
        let bare = if measure == CPU { bare_cpu } else { None };
        Some(ComparisonRow { case: name, measure, weft, other, ratio, bare })
    };
    Ok(MEASURES.iter().filter_map(row).collect())
}

fn measure(case: &LoadCase, contender: &Contender, args: &LoadArgs) -> Result<Report, LoadError> {
    let servers = LocalServers::start(contender, case.setup, ViewerAdmission::Everybody)?;
    run(&servers.aim(args))
}

/// The median, or the larger of the two middle values.
fn median(figures: impl IntoIterator<Item = f64>) -> Option<f64> {
    let mut figures: Vec<f64> = figures.into_iter().collect();
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied()
}
