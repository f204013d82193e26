//! Notices when an earlier file returns after another has taken over paths or users from the API. Performs no I/O.
//!
//! A change through the API ends once the file agrees with it. If that file was only tried, such as an export, going back
//! to the usual one takes those paths and users away.

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_config::EffectiveConfig;

/// The node's file, and the changes through the API on top of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileState {
    file: Uuid,
    revision: u64,
    /// How many paths and users have such changes.
    edits: usize,
}

/// The last state of the present file and of the one before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct FileHistory {
    present: Option<FileState>,
    previous: Option<FileState>,
    /// The revision that still has what the present file lacks.
    lost_revision: Option<u64>,
}

impl FileState {
    pub(super) fn of(config: &EffectiveConfig) -> Self {
        Self {
            file: config.local.fingerprint(),
            revision: config.settings_revision,
            edits: config.edited_paths_and_users(),
        }
    }
}

impl FileHistory {
    /// Returns the revision that brings back what was lost. `follows_settling` means that the node has made the latest
    /// revision itself, to end the changes that its file agreed with.
    pub(super) fn update(&mut self, now: FileState, follows_settling: bool) -> Option<u64> {
        let last = self.present.replace(now)?;
        if last.file != now.file {
            let same_file = self.previous.replace(last).filter(|earlier| earlier.file == now.file);
            // After a change through the API, the missing paths may have been deleted on purpose.
            let was_taken_over = |earlier: &FileState| {
                now.edits < earlier.edits && (follows_settling || now.revision == earlier.revision)
            };
            self.lost_revision = same_file.filter(was_taken_over).map(|earlier| earlier.revision);
        } else if last != now {
            self.lost_revision = None;
        }
        self.lost_revision
    }
}

#[cfg(test)]
mod tests {
    use weft_config::users::id_of;

    use super::*;

    /// Each step has the file, the revision, the number of edits, and whether the node has made that revision.
    fn lost_revision(steps: &[(&str, u64, usize, bool)]) -> Option<u64> {
        let mut history = FileHistory::default();
        steps.iter().fold(None, |_, &(file, revision, edits, follows_settling)| {
            history.update(FileState { file: id_of(file), revision, edits }, follows_settling)
        })
    }

    #[test]
    fn returning_file_is_listed_until_a_change() {
        let steps = [("usual", 4, 3, false), ("export", 4, 3, false), ("export", 5, 0, true), ("usual", 5, 0, true)];
        let then = |step| lost_revision(&[&steps[..], &[step]].concat());
        assert_eq!(then(("usual", 5, 0, true)), Some(4));
        assert_eq!(then(("usual", 6, 3, false)), None);
        assert_eq!(then(("edited", 5, 0, true)), None);
    }

    #[test]
    fn deletion_through_the_api_is_no_loss() {
        assert_eq!(lost_revision(&[("usual", 4, 3, false), ("other", 5, 2, false), ("usual", 5, 2, false)]), None);
        assert_eq!(lost_revision(&[("usual", 4, 3, false), ("other", 4, 3, false), ("usual", 4, 3, false)]), None);
    }
}
