//! Prints the report and the progress lines.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "printing the report is this command's purpose")]

use std::fmt::Display;

use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;

use super::Snapshot;
use super::endpoint::{EndpointReport, HopLatency};
use super::outcome::Percentiles;
use super::report::{BaselineComparison, Report};
use super::scenario::{Comparison, ComparisonRow};

/// Prints the report to standard output.
pub(super) fn print<R: Serialize, T: Display>(report: &R, json: bool, table: fn(&R) -> T, failures: &[String]) {
    if json {
        match serde_json::to_string_pretty(report) {
            Ok(text) => println!("{text}"),
            Err(error) => print_error(&error.to_string()),
        }
        return;
    }
    println!("{}", table(report));
    for failure in failures {
        println!("FAILED  {failure}");
    }
}

/// Prints an error to standard error.
pub(super) fn print_error(text: &str) {
    eprintln!("weft-chaos: {text}");
}

/// Prints a progress line for the last second to standard error.
pub(super) fn progress(phase: &str, before: &Snapshot, now: &Snapshot, note: &str) {
    let seconds = (now.at_ns - before.at_ns) as f64 / 1e9;
    let gbit = (now.counts.bytes - before.counts.bytes) as f64 * 8.0 / 1e9 / seconds;
    let units = (now.counts.units - before.counts.units) as f64 / seconds;
    let own = (now.own_cpu - before.own_cpu).as_secs_f64() / seconds * 100.0;
    let mut line = format!("{phase:<8} {gbit:>7.3} Gbit/s {units:>7.0} units/s");
    line += &format!("  lost {} ended {}  own CPU {own:.0} %", now.counts.lost, now.counts.ended);
    if let (Some(from), Some(to)) = (before.server, now.server) {
        let cpu = (to.cpu.saturating_sub(from.cpu)).as_secs_f64() / seconds * 100.0;
        line += &format!("  server CPU {cpu:.0} % RSS {:.1} MB", to.rss as f64 / 1e6);
    }
    if !note.is_empty() {
        line += &format!("  {note}");
    }
    eprintln!("{line}");
}

/// Prints the progress of a scenario to standard error.
pub(super) fn announce(text: &str) {
    eprintln!("{text}");
}

pub(super) fn comparison_table(comparison: &Comparison) -> Table {
    rows_table(&comparison.other, &comparison.rows)
}

pub(super) fn rows_table(other: &str, rows: &[ComparisonRow]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED).set_header(["case", "measure", "Weft", other, "ratio", "bare loop"]);
    for ComparisonRow { case, measure, weft, other, ratio, bare } in rows {
        let other = other.map_or_else(|| "-".into(), |other| format!("{other:.1}"));
        let ratio = ratio.map_or_else(|| "-".into(), |ratio| format!("{ratio:.2}"));
        let bare = bare.map_or_else(String::new, |bare| format!("{bare:.1}"));
        table.add_row([case.to_string(), measure.to_string(), format!("{weft:.1}"), other, ratio, bare]);
    }
    table.column_iter_mut().skip(2).for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    table
}

pub(super) fn table(report: &Report) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED).set_header(["metric", "value", "details"]);
    let mut row = |what: &str, value: String, more: String| {
        table.add_row([what.to_owned(), value, more]);
    };
    let Report { asked, delivered, loss, times_ms, generator, .. } = report;
    row(
        "load",
        format!("{} -> {}", asked.publishers, asked.readers),
        format!(
            "publishers ({}) to readers ({}), {:.2} Mbit/s, {} fps, keyframe every {:.1} s, {}",
            asked.transport,
            asked.read_transport,
            asked.bitrate as f64 / 1e6,
            asked.fps,
            asked.gop_seconds,
            if asked.audio { "with audio" } else { "video only" }
        ),
    );
    row(
        "delivered",
        format!("{:.4} Gbit/s", delivered.gbit_per_second),
        format!(
            "{:.2} Gbit and {:.0} units/s in {:.1} s",
            delivered.gbit, delivered.units_per_second, report.window_seconds
        ),
    );
    row(
        "lost units",
        format!("{} of {}", loss.units_lost, loss.units + loss.units_lost),
        format!("{:.4} %; {} incomplete, {} missing at the end", loss.percent, loss.incomplete, loss.missing_at_end),
    );
    row(
        "other faults",
        format!("{}", loss.duplicates + loss.reordered + loss.late + loss.corrupt),
        format!(
            "{} duplicates, {} reordered, {} late, {} corrupt",
            loss.duplicates, loss.reordered, loss.late, loss.corrupt
        ),
    );
    row(
        "lost packets",
        loss.packets_lost.to_string(),
        format!(
            "{} repaired, {} reordered; audio frames lost {} of {}",
            loss.packets_repaired, loss.packets_reordered, loss.audio_lost, loss.audio_frames
        ),
    );
    if loss.parts > 0 {
        row("HLS parts", loss.parts.to_string(), "each fetched after a blocking playlist reload".to_owned());
    }
    row(
        "readers",
        format!("{}", u64::from(asked.readers) - loss.readers_refused),
        format!(
            "{} refused, {} disconnected, {} without video",
            loss.readers_refused, loss.readers_ended, loss.readers_without_picture
        ),
    );
    if let (Some(Percentiles { p50, p99, max }), Some(rate)) = (times_ms.joined, report.joins_per_second) {
        row("join time", format!("p50 {p50:.2} ms"), format!("p99 {p99:.2} ms, max {max:.2} ms; {rate:.1} a second"));
    }
    for (what, percentiles) in [
        ("first frame", times_ms.first_frame),
        ("behind live", times_ms.behind_live),
        ("latency", times_ms.latency),
        ("longest gap", times_ms.longest_gap),
    ] {
        match percentiles {
            Some(Percentiles { p50, p99, max }) => {
                row(what, format!("p50 {p50:.2} ms"), format!("p99 {p99:.2} ms, max {max:.2} ms"));
            }
            None => row(what, "-".into(), String::new()),
        }
    }
    for (of, track) in [("pictures", "video"), ("sound", "audio")] {
        let stalls = || report.stalls.iter().filter(|stall| stall.of == of);
        if let Some(longest) = stalls().max_by(|one, other| one.seconds.total_cmp(&other.seconds)) {
            let until = stalls().map(|stall| stall.begin_seconds + stall.seconds).fold(0.0, f64::max);
            let more =
                format!("longest {:.2} s, on path {}; the last ended at {until:.1} s", longest.seconds, longest.path);
            row(&format!("{track} stalls"), stalls().count().to_string(), more);
        }
    }
    let figure = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |value| format!("{value:.3}"));
    let kb = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |bytes| format!("{:.1} KB", bytes / 1e3));
    if report.endpoints.len() > 1 {
        for endpoint in &report.endpoints {
            row(&endpoint.url, read_at(endpoint), times_at(endpoint));
        }
    }
    if let Some(server) = &report.server {
        row(
            "server CPU",
            format!("{} Gbit/CPU-s", figure(server.gbit_per_cpu_second)),
            format!(
                "{:.2} CPU-s ({:.0} %), {} CPU-s per Gbit; ms per second: {} per reader, {} per publisher",
                server.cpu_seconds,
                server.cpu_percent,
                figure(server.cpu_seconds_per_gbit),
                figure(server.cpu_ms_per_second_per_reader),
                figure(server.cpu_ms_per_second_per_publisher)
            ),
        );
        row(
            "server memory",
            format!("{}/reader", kb(server.rss_bytes_per_reader)),
            format!(
                "{:.1} MB idle, {:.1} with publishers ({} each), {:.1} with readers",
                server.rss_idle_bytes as f64 / 1e6,
                server.rss_publishers_bytes as f64 / 1e6,
                kb(server.rss_bytes_per_publisher),
                server.rss_readers_bytes as f64 / 1e6
            ),
        );
    }
    for BaselineComparison { bare, server_share } in &report.bare {
        let share = server_share.map_or(String::new(), |share| format!("; the server reaches {share:.3} of it"));
        let pace = bare.fps.map_or("continuously".to_owned(), |fps| format!("at {fps} frames/s"));
        row(
            "bare",
            format!("{:.3} Gbit/CPU-s", bare.gbit_per_cpu_second),
            format!("one thread writing {pace}: {:.2} Gbit, {:.2} CPU-s{share}", bare.gbit, bare.cpu_seconds),
        );
    }
    let share = generator.share_of_server.map_or(String::new(), |share| format!(", {share:.2} of the server's"));
    row(
        "this generator",
        format!("{} CPU-s/Gbit", figure(generator.cpu_seconds_per_gbit)),
        format!(
            "{:.2} CPU-s ({:.0} %), reading {:.2}{share}",
            generator.cpu_seconds, generator.cpu_percent, generator.reader_cpu_seconds
        ),
    );
    if let Some(column) = table.column_mut(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

fn read_at(endpoint: &EndpointReport) -> String {
    let EndpointReport { joined, readers, gbit_per_second, .. } = endpoint;
    format!("{joined} of {readers}, {gbit_per_second:.4} Gbit/s")
}

fn times_at(endpoint: &EndpointReport) -> String {
    let percentiles = |percentiles: Option<Percentiles>| match percentiles {
        Some(Percentiles { p50, p99, max }) => format!("p50 {p50:.2} ms, p99 {p99:.2} ms, max {max:.2} ms"),
        None => "not measured".to_owned(),
    };
    let first = endpoint.times_ms.first_frame.map_or_else(|| "-".to_owned(), |first| format!("{:.1} ms", first.p99));
    let mut line = format!("latency {}; first frame p99 {first}", percentiles(endpoint.times_ms.latency));
    line += &format!("; lost {} of {}", endpoint.units_lost, endpoint.units + endpoint.units_lost);
    if endpoint.ended > 0 {
        line += &format!("; {} disconnected", endpoint.ended);
    }
    if let Some(HopLatency { after, p50_ms, p99_ms }) = &endpoint.hop {
        line += &format!("; hop after {after}: p50 {p50_ms:+.2} ms, p99 {p99_ms:+.2} ms");
    }
    line
}
