//! Turns this node's publishers into files.
//!
//! | File | Job |
//! |---|---|
//! | `recorders` | Starts and stops a recorder for each publisher of this node, and for each copy |
//! | `publisher`, `recorder` | Select one publisher's units in the log; cut them |
//! | `events`, `protected` | Clips on request, with their pre-roll; the segments that they protect |
//! | `saved_events` | Keeps running events across a restart |
//! | `writer`, `synced_file` | Create, append to and close the files; sync them |
//! | `gap_watch` | Finds the dates of what a recorder has not stored |
//! | `space`, `space_requests` | Keep `recordMinFree` free; ask for files to be deleted |
//! | `disk_space` | Measures what deleting has freed |
//! | `probe` | Finds the folders that cannot be written, and tells the cluster |
//! | `report`, `stop` | Report what a recorder loses; a publisher that is not being recorded |
//! | `recovery` | Completes the files that a killed node left open |

mod disk_space;
mod events;
mod gap_watch;
mod probe;
mod protected;
mod publisher;
mod recorder;
#[cfg(test)]
mod recorder_test;
mod recorders;
mod recovery;
mod report;
mod run;
mod saved_events;
mod space;
mod space_requests;
mod stop;
mod synced_file;
mod writer;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use weft_base::sys::file_names;
use weft_cluster::DiskFaults;
use weft_proto::id::PathName;
use weft_proto::recording::{RecordingFormat, is_copy};
use weft_serve::hooks::Hooks;

pub(crate) use self::events::lead_of;
pub(crate) use self::probe::report_unwritable;
pub use self::recorder::BACKLOG_MAX;
pub(crate) use self::recorders::Recorders;
pub(crate) use self::saved_events::SavedEvents;
use self::space::SpaceReadings;
pub(crate) use self::space::volume_of;
pub(crate) use self::space_requests::{SpaceNeed, SpaceRequest, SpaceRequests};
#[cfg(test)]
pub(crate) use self::writer::{SegmentWriter, WriteError};
use crate::local::LocalFiles;
use crate::metrics::RecordMetrics;

/// What the writers of a node share.
pub(crate) struct WriteContext {
    pub(crate) files: Arc<LocalFiles>,
    pub(crate) metrics: Arc<RecordMetrics>,
    pub(crate) space_requests: Arc<SpaceRequests>,
    pub(crate) readings: SpaceReadings,
    /// Delays writes in chaos experiments.
    pub(crate) faults: OnceLock<DiskFaults>,
    hooks: Arc<Hooks>,
}

impl WriteContext {
    pub(crate) fn new(files: Arc<LocalFiles>, metrics: Arc<RecordMetrics>, hooks: Arc<Hooks>) -> Self {
        Self {
            files,
            metrics,
            space_requests: Arc::default(),
            readings: SpaceReadings::default(),
            faults: OnceLock::new(),
            hooks,
        }
    }

    fn has_rewind(&self, path: &PathName) -> bool {
        self.files.config.load().rewind_rule(path).is_some()
    }

    /// The names of the timed data that a path's recording has. Only MP4 keeps messages.
    fn stored_data_names(&self, path: &PathName, format: RecordingFormat) -> Vec<String> {
        if format == RecordingFormat::Fmp4 { self.files.config.load().data_names(path).to_vec() } else { Vec::new() }
    }

    /// Passes a finished segment to the uploader, and to the hooks unless it is a copy.
    fn announce_completed(&self, path: &PathName, file: &str, duration_micros: i64) {
        if let Some(target) = self.files.config.load().paths.record(path).and_then(|(_, record)| record.upload()) {
            self.files.ledger.add_finished(&target.identity(), path, file);
        } else {
            // The path may have had a storage when the segment began.
            self.files.ledger.offer(path, file);
        }
        if !is_copy(file) {
            let duration = Duration::from_micros(duration_micros.max(0).cast_unsigned());
            self.hooks.segment_completed(path, &file_names::native(file), duration);
        }
    }
}
