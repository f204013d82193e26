//! How much of a camera's footage its disk holds, which may be far less than its retention.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;
use weft_recording::status::{PathFootage, RecordingStatus};

/// The footage that fits at the present rate of all cameras.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct DiskAllowance {
    seconds: u64,
    /// Whether recording stops then. Otherwise the oldest footage goes.
    stops_recording: bool,
}

impl DiskAllowance {
    /// By the name of each path whose disk has a forecast.
    pub(super) fn of_all(status: &RecordingStatus) -> BTreeMap<String, Self> {
        status.paths.iter().filter_map(|path| Some((path.name.clone(), Self::of(path, status)?))).collect()
    }

    fn of(path: &PathFootage, status: &RecordingStatus) -> Option<Self> {
        // The status does not tell which of a node's disks a path is on, so the fullest counts.
        let disks = || status.disks.iter().filter(|disk| path.node.as_ref().is_none_or(|node| *node == disk.node));
        let times = disks().filter_map(|disk| match disk.short_paths.contains(&path.name) {
            true => Some(disk.short_seconds),
            false => disk.days.map(|days| (days * 86_400.0) as u64),
        });
        Some(Self { seconds: times.min()?, stops_recording: disks().any(|disk| disk.stops_in_seconds.is_some()) })
    }
}
