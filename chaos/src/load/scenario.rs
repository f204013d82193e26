//! `weft-chaos load --scenario`: puts the same loads on Weft and on another server, and compares their cost.

use std::path::Path;

use serde::Serialize;

use super::server::LocalServer;
use super::{LoadError, Report, print, run};
use crate::cli::{LoadArgs, Scenario};
use crate::probe::protocol::Url;
use crate::sys::process;

struct LoadCase {
    name: &'static str,
    publishers: u32,
    readers: u32,
}

const CAMERAS: [LoadCase; 2] = [
    LoadCase { name: "100 cameras, one reader each", publishers: 100, readers: 100 },
    LoadCase { name: "200 cameras, no reader", publishers: 200, readers: 0 },
];
const FAN_OUT: [LoadCase; 1] = [LoadCase { name: "one stream, 500 readers", publishers: 1, readers: 500 }];

/// Takes a figure from a report, if it has one.
type ReadFigure = fn(&Report) -> Option<f64>;

const MEASURES: [(&str, ReadFigure); 5] = [
    ("CPU, % of a core", |report| Some(report.server.as_ref()?.cpu_percent)),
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
    pub(super) other: f64,
    /// Weft's figure divided by the other's, unless that is zero.
    pub(super) ratio: Option<f64>,
}

/// Runs each case on a new process of each server. The servers alternate, so that a change in the machine's speed
/// affects both.
pub(super) fn compare(scenario: Scenario, args: &LoadArgs) -> Result<Comparison, LoadError> {
    let cases = match scenario {
        Scenario::Cameras => &CAMERAS[..],
        Scenario::FanOut => &FAN_OUT[..],
    };
    let (weft, against) = (process::weft_program(args.comparison.weft.as_deref()), &args.comparison.against);
    let other = against.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let servers = [("Weft", weft), (other.as_str(), process::absolute_program(against))];
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for case in cases {
        let mut reports = [Vec::new(), Vec::new()];
        for round in 1..=args.comparison.rounds {
            for ((name, program), reports) in servers.iter().zip(&mut reports) {
                let label = format!("{}: {name}, round {round}", case.name);
                if !args.quiet {
                    print::announce(&label);
                }
                let report = measure(case, program, args)?;
                failures.extend(report.failures.iter().map(|failure| format!("{label}: {failure}")));
                reports.push(report);
            }
        }
        rows.extend(MEASURES.iter().filter_map(|(measure, read)| {
            let (weft, other) = (median(&reports[0], *read)?, median(&reports[1], *read)?);
            Some(ComparisonRow { case: case.name, measure, weft, other, ratio: (other > 0.0).then(|| weft / other) })
        }));
    }
    Ok(Comparison { other, rows, failures })
}

fn measure(case: &LoadCase, program: &Path, args: &LoadArgs) -> Result<Report, LoadError> {
    let cannot_start = |error| LoadError::Usage(format!("cannot start {}: {error}", program.display()));
    let server = LocalServer::start(program).map_err(cannot_start)?;
    let publish = format!("rtsp://{}/load", server.address)
        .parse::<Url>()
        .map_err(|error| LoadError::Usage(error.to_string()))?;
    let LoadCase { publishers, readers, .. } = *case;
    run(&LoadArgs { publish, publishers, readers, pid: vec![server.pid()], quiet: true, ..args.clone() })
}

/// The median, or the larger of the two middle values.
fn median(reports: &[Report], read: ReadFigure) -> Option<f64> {
    let mut figures: Vec<f64> = reports.iter().filter_map(read).collect();
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied()
}
