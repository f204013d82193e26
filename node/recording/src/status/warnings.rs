//! Warns before a disk costs footage.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_base::text::size;
use weft_cluster::task::spawn_blocking;
use weft_config::Config;
use weft_problems::{ProblemCode, Problems, SubjectKind};

use super::{DiskStatus, StatusReporter};
use crate::problems::replace;
use crate::retention::{FootageUsage, Retention};
use crate::write::WriteContext;

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Counting the files for a forecast takes at most this fraction of the time.
const COUNT_SHARE: u32 = 500;
const FIRST_COUNT_SHARE: u32 = 50;

const NOT_FREED_REMEDY: &str =
    "remove the hard links or snapshots that keep the files, or end the programs that have them open";

/// The latest forecast, and the settings and the count that it is based on.
#[derive(Default)]
struct StandingForecast {
    disks: Vec<DiskStatus>,
    config: Weak<Config>,
    usage: Weak<FootageUsage>,
}

impl StatusReporter {
    /// Runs until the node stops.
    pub(crate) async fn watch_disks(&self, context: &WriteContext) {
        let problems = &context.files.problems;
        // A count reads the size of every file, so it costs more than a survey. A large archive is spared that at the start.
        let started = Instant::now();
        self.retention.first_survey().await;
        let mut next_count = started + started.elapsed() * FIRST_COUNT_SHARE;
        let mut forecast = StandingForecast::default();
        loop {
            sleep(CHECK_EVERY).await;
            let (free_bytes, stopped) = context.readings.summary();
            let is_in_use = free_bytes.is_some() || forecast.disks.iter().any(|disk| disk.bytes_per_day > 0);
            if is_in_use
                && next_count <= Instant::now()
                && let Some(inventory) = self.inventory().await
            {
                next_count = Instant::now() + inventory.cost * COUNT_SHARE;
            }
            if is_in_use {
                forecast.update(&self.retention).await;
            }
            // A recording that has stopped already is a problem of its own.
            report_forecast(problems, if stopped == 0 { &forecast.disks } else { &[] });

            for disk in &forecast.disks {
                report_shrinking(context, disk).await;
            }
            let requests = context.space_requests.clone();
            let mut causes = BTreeMap::new();
            for (folder, bytes) in spawn_blocking(move || requests.unreturned()).await.unwrap_or_default() {
                let folder = folder.display().to_string();
                let cause =
                    format!("deleting {} of recordings has freed no space on the disk of {folder}", size(bytes));
                causes.insert(folder, cause);
            }
            replace(problems, ProblemCode::SpaceNotFreed, SubjectKind::File, causes, NOT_FREED_REMEDY);
        }
    }
}

impl StandingForecast {
    async fn update(&mut self, retention: &Arc<Retention>) {
        let config = Arc::downgrade(&retention.files.config.load());
        let usage = Arc::downgrade(&retention.usage.load());
        if !config.ptr_eq(&self.config) || !usage.ptr_eq(&self.usage) {
            let retention = retention.clone();
            let disks = spawn_blocking(move || retention.forecast()).await.unwrap_or_default();
            *self = Self { disks, config, usage };
        }
    }
}

/// Reports a disk that has given up as much footage as it still has.
async fn report_shrinking(context: &WriteContext, DiskStatus { folder, recorded_bytes, .. }: &DiskStatus) {
    let requests = context.space_requests.clone();
    let location = PathBuf::from(folder);
    let disk = spawn_blocking(move || requests.disk_of(&location)).await.ok().flatten();
    if let Some(lost) = disk.and_then(|disk| disk.take_loss_of(*recorded_bytes)) {
        let left = size(*recorded_bytes);
        let cause =
            format!("{} of unexpired footage in {folder} were deleted for space, and {left} were left", size(lost));
        context.files.gaps.note_shrunk_disk(folder, cause);
    }
}

fn report_forecast(problems: &Problems, disks: &[DiskStatus]) {
    let stops = disks.iter().filter_map(|disk| Some((disk.folder.clone(), disk.stop_cause()?)));
    replace(problems, ProblemCode::RecordingWillStop, SubjectKind::File, stops.collect(), DiskStatus::REMEDY);
    let short =
        disks.iter().flat_map(|disk| disk.short_paths.iter().map(|path| (path.clone(), disk.short_cause(path))));
    replace(problems, ProblemCode::RetentionShort, SubjectKind::Path, short.collect(), DiskStatus::REMEDY);
}
