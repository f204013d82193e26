//! The HTML report of a run: a self-contained page without scripts.

use super::journal::{Journal, ProbeResult};
use super::readers::ReaderSummary;
use super::{escape, number, picture};
use crate::experiment::schema::ReaderGroup;

const STYLE: &str = include_str!("report.css");
const LEGEND: &str = "<p class=legend><span><i class=flow></i>frames arrive</span> <span><i class=gap></i>gap</span> \
    <span><i class=muted></i>gap while the reader's own node is away, or a fault that did not happen</span> \
    <span><i class=mark></i>disconnected</span></p>";

pub(super) fn page(journal: &Journal) -> String {
    let weft = &journal.weft;
    let (name, verdict) = (escape(&weft.name), journal.verdict());
    let class = if journal.has_passed() { "good" } else { "bad" };
    let description = escape(journal.experiment["metadata"]["description"].as_str().unwrap_or_default());
    let facts = format!("{:.19} UTC · {} · seed {}", journal.start.replace('T', " "), weft.target, weft.seed);
    let problems: String = journal.problems().iter().map(|problem| format!("<li>{}</li>", escape(problem))).collect();
    let timeline = match weft.timeline.roles.is_empty() {
        true => String::new(),
        false => {
            format!("<section class=wide><div class=scroll>{}</div>{LEGEND}</section>", picture::svg(&weft.timeline))
        }
    };
    let sections = [
        results("This experiment", &weft.probes),
        readers(journal),
        journal.weft.readers.as_ref().map(all_readers).unwrap_or_default(),
        results("Built-in rules", &weft.rules),
        results("Steady state at the end", journal.last_steady_state()),
        faults(journal),
        table(
            "",
            "Steps",
            &["Kind", "Count"],
            weft.steps.iter().map(|(kind, count)| ("", vec![kind.clone(), count.to_string()])),
        ),
    ];
    let (sections, source) = (sections.concat(), escape(&format!("{:#}", journal.experiment)));
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width,initial-scale=1'>\
         <title>{name}: {verdict}</title><style>{STYLE}</style>\
         <header><h1>{name} <span class={class}>{verdict}</span></h1><p>{description}</p><p class=facts>{facts}</p>\
         <ul>{problems}</ul></header><main>{timeline}{sections}</main>\
         <details><summary>The experiment</summary><pre>{source}</pre></details></html>\n"
    )
}

fn results(title: &str, results: &[ProbeResult]) -> String {
    let row = |result: &ProbeResult| {
        let activity = &result.activity;
        let aim = activity.aim.map(|aim| format!(", aim {aim}")).unwrap_or_default();
        let cells = vec![activity.name.clone(), result.value(), format!("{}{aim}", activity.tolerance)];
        (if result.tolerance_met { "met" } else { "unmet" }, cells)
    };
    table("", title, &["Probe", "Measured", "Allowed"], results.iter().map(row))
}

fn readers(journal: &Journal) -> String {
    let protocols = &journal.weft.protocols;
    let rows = protocols.iter().map(|(protocol, figures)| {
        let [max, p99] = [figures.gap_max_ms, figures.gap_p99_ms].map(|time| format!("{time:.0} ms"));
        ("", vec![protocol.title().into(), max, p99, number(figures.frames_lost), number(figures.disconnects)])
    });
    let title = match protocols.values().all(|figures| figures.readers == ReaderGroup::Spared) {
        true => "Readers on unaffected nodes",
        false => "Readers (every node was affected)",
    };
    table("", title, &["Protocol", "Longest gap", "Gap p99", "Frames lost", "Disconnects"], rows)
}

fn all_readers(summary: &ReaderSummary) -> String {
    let rows = summary.protocols.iter().map(|figures| {
        let freeze = format!("{:.0} ms ({})", figures.gap_max_ms, figures.gap_max_at);
        ("", vec![figures.title(), freeze, figures.frames_lost.to_string(), figures.disconnects.to_string()])
    });
    let figures = table("", "Readers on all nodes", &["Protocol", "Longest gap", "Frames lost", "Disconnects"], rows);
    let unjudged = summary.unjudged_lines().into_iter().map(|line| ("", vec![line]));
    figures + &table("", "Not judged for freezes", &["Readers"], unjudged)
}

fn faults(journal: &Journal) -> String {
    let rows = journal.weft.timeline.faults.iter();
    let mut all: Vec<_> = rows.flat_map(|row| row.intervals.iter().map(|interval| (&row.name, interval))).collect();
    all.sort_by(|(_, one), (_, other)| one.from.total_cmp(&other.from));
    let rows = all.into_iter().map(|(name, fault)| {
        let time = format!("{:.1} to {:.1} s", fault.from, fault.to);
        (
            if fault.is_muted { "unmet" } else { "met" },
            vec![name.clone(), time, fault.label.clone(), fault.detail.clone()],
        )
    });
    table("wide", "Faults", &["Step", "Time", "Nodes", "Evidence"], rows)
}

/// Renders a table from rows of a CSS class and cell texts. Returns an empty string if there are no rows.
fn table(
    class: &str,
    title: &str,
    columns: &[&str],
    rows: impl Iterator<Item = (&'static str, Vec<String>)>,
) -> String {
    let cells = |cells: Vec<String>| cells.iter().map(|cell| format!("<td>{}", escape(cell))).collect::<String>();
    let body: String = rows.map(|(class, row)| format!("<tr class='{class}'>{}", cells(row))).collect();
    if body.is_empty() {
        return body;
    }
    let head = columns.join("<th>");
    format!(
        "<section class='{class}'><h2>{title}</h2><div class=scroll><table><tr><th>{head}{body}</table></div></section>"
    )
}
