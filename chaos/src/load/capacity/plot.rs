//! The report as text: a plot of latency against viewers for each row, and the table of capacities.

use comfy_table::{CellAlignment, Table, presets};

use super::CapacityReport;
use super::search::{CapacityLimit, CapacityStep};

/// The length of the longest bar, and the latency that it stands for.
const BAR_WIDTH: usize = 30;
const BAR_MS: f64 = 600.0;

pub(in crate::load) fn text(report: &CapacityReport) -> String {
    let mut lines = Vec::new();
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED).set_header(["case", "server", "viewers", "next step", "limit"]);
    for row in &report.rows {
        lines.push(format!("{}: {}", row.case, row.server));
        lines.extend(row.steps.iter().map(step_line));
        lines.extend(row.error.iter().map(|error| format!("last error: {error}")));
        lines.push(String::new());
        let tried = row.tried.map(|viewers| viewers.to_string()).unwrap_or_default();
        table.add_row([&row.case, &row.server, &row.viewers.to_string(), &tried, limit_text(row.limit)]);
    }
    table.column_iter_mut().skip(2).take(2).for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    lines.push(table.to_string());
    lines.join("\n")
}

/// One step, with a bar for its latency.
pub(super) fn step_line(step: &CapacityStep) -> String {
    let CapacityStep { viewers, latency_p99_ms, generator_cpu_percent, .. } = step;
    let bar = "█".repeat(((latency_p99_ms / BAR_MS * BAR_WIDTH as f64).ceil() as usize).min(BAR_WIDTH));
    let mut notes = Vec::new();
    notes.extend(step.server_cpu_percent.map(|cpu| format!("server {cpu:.0} %")));
    notes.push(format!("generator {generator_cpu_percent:.0} %"));
    let faults = [
        (u64::from(step.asked - viewers), "refused"),
        (step.units_lost, "frames lost"),
        (step.viewers_without_video, "without video"),
    ];
    notes.extend(faults.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}")));
    format!("{viewers:>7} viewers {bar:<BAR_WIDTH$} p99 {latency_p99_ms:>4.0} ms; {}", notes.join(", "))
}

const fn limit_text(limit: CapacityLimit) -> &'static str {
    match limit {
        CapacityLimit::Loss => "frames are lost",
        CapacityLimit::Delay => "frames are late",
        CapacityLimit::Refusal => "viewers are refused",
        CapacityLimit::Generator => "this generator; the server may serve more",
        CapacityLimit::ViewersMax => "--viewers-max",
        CapacityLimit::Error => "an error",
    }
}
