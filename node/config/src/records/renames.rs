//! Remembers the earlier names of paths, so that pages can lead from a camera to its older footage. It grants no access.

use serde::{Deserialize, Serialize};

use super::Records;
use crate::keys::shared::SharedConfig;
use crate::limits::RENAMES_MAX;

/// The record of a rename.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathRename {
    /// A name that no entry has now.
    pub from: String,
    /// The path's present name.
    pub to: String,
}

impl Records {
    /// The renames that still hold, oldest first.
    pub fn renames(&self, shared: &SharedConfig) -> Vec<PathRename> {
        let holds = |it: &&PathRename| shared.paths.contains_key(&it.to) && !shared.paths.contains_key(&it.from);
        self.renames.iter().filter(holds).cloned().collect()
    }

    /// Updates the renames after an edit, which may have `renamed` a path.
    pub(crate) fn update_renames(&mut self, shared: &SharedConfig, renamed: Option<(&str, &str)>) {
        if let Some((from, to)) = renamed {
            for earlier in self.renames.iter_mut().filter(|earlier| earlier.to == from) {
                to.clone_into(&mut earlier.to);
            }
            self.renames.push(PathRename { from: from.to_owned(), to: to.to_owned() });
        }
        self.renames = self.renames(shared);
        self.renames.drain(..self.renames.len().saturating_sub(RENAMES_MAX));
    }
}
