//! Deletes the segments on this node that began more than `recordDeleteAfter` ago.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tracing::{debug, warn};
use weft_proto::recording::FileTemplate;

use super::metrics::METRICS;
use super::search::{self, FoundSegment};
use super::writer::OpenFiles;
use crate::clock::from_unix_micros;
use crate::config::Config;

/// Rounds are half the shortest `recordDeleteAfter` apart, within these bounds.
const ROUND_MIN: Duration = Duration::from_secs(1);
const ROUND_MAX: Duration = Duration::from_secs(30 * 60);

/// A node that was away learns first whether its cluster keeps recordings for longer now.
const FIRST_ROUND_WITHIN: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(super) struct Cleaner {
    pub(super) config: Arc<ArcSwap<Config>>,
    pub(super) open_files: OpenFiles,
}

impl Cleaner {
    /// Cleans for as long as the node lives. `reconfigured` has it look at the time of its next round again.
    pub(super) async fn run(self, reconfigured: Arc<Notify>) {
        let (mut last, mut longest) = (Instant::now(), FIRST_ROUND_WITHIN);
        loop {
            let shortest = self.config.load().paths.iter().filter_map(|(_, path)| path.record.delete_after).min();
            let Some(shortest) = shortest else {
                reconfigured.notified().await;
                continue;
            };
            if timeout_at(last + (shortest / 2).clamp(ROUND_MIN, longest), reconfigured.notified()).await.is_err() {
                let cleaner = self.clone();
                // A panic has been logged.
                let _ = tokio::task::spawn_blocking(move || cleaner.clean(SystemTime::now())).await;
                (last, longest) = (Instant::now(), ROUND_MAX);
            }
        }
    }

    /// One round. Blocks.
    pub(super) fn clean(&self, now: SystemTime) {
        let (config, mut first_failure) = (self.config.load_full(), None);
        search::visit_all(&config, |path, FoundSegment { start, file }| {
            let Some((_, settings)) = config.path(&path) else { return };
            let (Some(after), Ok(template)) = (settings.record.delete_after, &settings.record.template) else { return };
            let age = now.duration_since(from_unix_micros(start.unix_micros())).unwrap_or_default();
            if age < after || self.open_files.lock().contains(&file) {
                return;
            }
            match remove_segment(template, &file) {
                Ok(()) => {
                    METRICS.expired.inc();
                    debug!(%path, file, "expired segment deleted");
                }
                // Another node that shares the folder was faster.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => {
                    METRICS.errors.inc();
                    first_failure.get_or_insert((file, error));
                }
            }
        });
        if let Some((file, error)) = first_failure {
            warn!("cannot delete expired recordings: {file}: {error}: let this node's user write its folder");
        }
    }
}

/// Deletes a segment, and the folders below the template's root that are empty then.
pub(super) fn remove_segment(template: &FileTemplate, file: &str) -> io::Result<()> {
    fs::remove_file(file)?;
    let root = template.root(None).folder;
    let mut folders = Path::new(file).ancestors().skip(1).take_while(|folder| folder.as_os_str().len() > root.len());
    // The first that is not empty ends it.
    let _ = folders.try_for_each(fs::remove_dir);
    Ok(())
}
