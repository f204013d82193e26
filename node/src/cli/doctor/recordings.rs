//! Describes all recordings: how many paths are recorded, and how much the disks hold.

use serde_json::json;
use weft_base::text::{count, size};
use weft_recording::status::{DiskStatus, RecordingStatus};

use super::{CheckStatus, Diagnosis};
use crate::cli::client::ApiClient;
use crate::cli::recordings::status;
use crate::cli::table::age;

/// A node that does not answer is reported by the check of the cluster.
pub(super) fn describe(api: &ApiClient, has_error: bool) -> Vec<Diagnosis> {
    let status = status::fetch(api).unwrap_or_default();
    if status.paths.is_empty() {
        return Vec::new();
    }
    let mut found = vec![(if has_error { CheckStatus::Note } else { CheckStatus::Ok }, summarize(&status))];
    found.extend(status.disks.iter().map(|disk| (CheckStatus::Note, describe_disk(disk))));
    found
}

fn summarize(RecordingStatus { paths, .. }: &RecordingStatus) -> String {
    let in_state = |state: &str| paths.iter().filter(|path| path.recorder.state == state).count();
    let bytes = paths.iter().map(|path| path.local.bytes).sum();
    let mut parts =
        vec![format!("{} being recorded, with {} on disks", count(in_state("recording"), "path"), size(bytes))];
    parts.extend(
        Some(in_state("waiting")).filter(|paths| *paths > 0).map(|paths| format!("{paths} without a publisher")),
    );
    let oldest = paths.iter().filter_map(|path| path.oldest.as_ref()).min();
    parts.extend(oldest.map(|oldest| format!("the oldest footage is {} old", age(&json!(oldest)))));
    let backlog: u64 = paths.iter().map(|path| path.upload_backlog.bytes).sum();
    parts.extend((backlog > 0).then(|| format!("{} await their upload", size(backlog))));
    parts.join("; ")
}

fn describe_disk(disk: &DiskStatus) -> String {
    let rate = size(disk.bytes_per_day);
    let days = disk.days.map(|days| format!(", and holds {days:.1} days at {rate} a day")).unwrap_or_default();
    format!("{} on node {} has {} free{days}", disk.folder, disk.node, size(disk.free_bytes))
}
