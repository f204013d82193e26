//! Notices when paths or users from the API are lost with the file that took them over. Performs no I/O.
//!
//! A change through the API ends once the file agrees with it. If that file was only tried, such as an export, going back
//! to the usual one takes those paths and users away.

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_config::{EffectiveConfig, PathOrUser};

/// A sample is enough to recognize the loss.
const ENTRIES_MAX: usize = 100;

/// The last time that a file had paths or users which the API had added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileHistory(Option<Handover>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Handover {
    file: Uuid,
    /// The revision that has the entries as changes through the API.
    revision: u64,
    entries: Vec<PathOrUser>,
    next_file: Option<Uuid>,
}

impl FileHistory {
    /// Returns the revision that brings back what was lost.
    pub(super) fn update(&mut self, config: &EffectiveConfig) -> Option<u64> {
        let file = config.local.fingerprint();
        // After a change through the API, the entries may have been deleted on purpose.
        self.0.take_if(|handover| handover.revision != config.settings_revision && !config.follows_settling());
        if let Some(handover) = self.0.as_mut().filter(|handover| handover.file != file) {
            let is_next_file = *handover.next_file.get_or_insert(file) == file;
            if is_next_file && handover.is_lost(config) {
                return Some(handover.revision);
            }
            self.0 = None;
        }
        if self.0.is_none() {
            let entries: Vec<_> = config.added_entries_of_file().take(ENTRIES_MAX).collect();
            let revision = config.settings_revision;
            self.0 = (!entries.is_empty()).then_some(Handover { file, revision, entries, next_file: None });
        }
        None
    }
}

impl Handover {
    fn is_lost(&self, config: &EffectiveConfig) -> bool {
        // A file that still has some of the entries was edited, not replaced.
        !self.entries.iter().any(|entry| entry.is_in(&config.local.shared))
            && self.entries.iter().any(|entry| !entry.is_in(&config.shared))
    }
}
