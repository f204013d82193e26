//! `weft recordings status`.

use serde_json::{Value, json};
use weft_base::text::{sanitize, size};
use weft_recording::Amount;
use weft_recording::problems::RecordingProblem;
use weft_recording::status::{DiskStatus, PathFootage, RecordingStatus, StorageStatus};

use crate::cli::client::{ApiClient, ApiClientError};
use crate::cli::table::{age, table, wrapped};
use crate::cli::{complain, problems, say};

const ROUTE: &str = "/v3/recordings/status";

pub(super) fn run(api: &ApiClient) -> Result<(), ApiClientError> {
    if api.json {
        say(&api.get::<Value>(ROUTE)?.to_string());
        return Ok(());
    }
    let status = fetch(api)?;
    say(&render(&status));
    if !status.missing_nodes.is_empty() {
        complain(&sanitize(&format!("no answer from: {}", status.missing_nodes.join(", "))));
    }
    Ok(())
}

pub(in crate::cli) fn fetch(api: &ApiClient) -> Result<RecordingStatus, ApiClientError> {
    api.get(ROUTE)
}

/// Formats the tables of paths, disks and storages, and then the problems.
pub(in crate::cli) fn render(status: &RecordingStatus) -> String {
    let heads = ["PATH", "RECORDER", "OLDEST", "ON DISKS", "STORED", "TO UPLOAD", "HELD"];
    let mut blocks = vec![table(&heads, status.paths.iter().map(path_row))];
    if !status.disks.is_empty() {
        let heads = ["DISK", "NODE", "FREE", "RECORDINGS", "PER DAY", "DAYS THAT FIT"];
        blocks.push(table(&heads, status.disks.iter().map(disk_row)));
    }
    if !status.storages.is_empty() {
        let row = |it: &StorageStatus| {
            let state = format!("{}{}", it.state, if it.earlier { ", earlier" } else { "" });
            vec![it.location.clone(), state, amount(it.stored.unwrap_or_default())]
        };
        blocks.push(table(&["STORAGE", "STATE", "STORED"], status.storages.iter().map(row)));
    }
    let line = |problem: &RecordingProblem| {
        wrapped(problems::label(problem.severity), &format!("node {}: {}", problem.node, problem.message))
    };
    if !status.problems.is_empty() {
        blocks.push(status.problems.iter().map(line).collect::<Vec<_>>().join("\n"));
    }
    blocks.join("\n\n")
}

fn path_row(path: &PathFootage) -> Vec<String> {
    let state = format!("{}{}", path.recorder.state, if path.missing_copies > 0 { ", no copy" } else { "" });
    let amounts = [path.local, path.stored.unwrap_or_default(), path.upload_backlog, path.held].map(amount);
    [path.name.clone(), state, age(&json!(path.oldest))].into_iter().chain(amounts).collect()
}

fn disk_row(disk: &DiskStatus) -> Vec<String> {
    let sizes = [disk.free_bytes, disk.recorded_bytes, disk.bytes_per_day].map(size);
    let days = disk.days.map_or("-".to_owned(), |days| format!("{days:.1}"));
    [disk.folder.clone(), disk.node.clone()].into_iter().chain(sizes).chain([days]).collect()
}

fn amount(amount: Amount) -> String {
    if amount.segments == 0 { "-".to_owned() } else { size(amount.bytes) }
}
