//! Remembers the earlier names of paths, so that a camera's older footage follows its retention and pages can lead to it.
//! It grants no access.

use serde::{Deserialize, Serialize};
use weft_proto::id::PathName;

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

impl PathRename {
    /// The two names, unless one is a pattern.
    pub(crate) fn names(&self) -> Option<(PathName, PathName)> {
        PathName::new(&self.from).ok().zip(PathName::new(&self.to).ok())
    }
}

impl Records {
    /// The renames that still hold, oldest first.
    pub fn renames(&self, shared: &SharedConfig) -> Vec<PathRename> {
        let holds = |it: &&PathRename| shared.paths.contains_key(&it.to) && !shared.paths.contains_key(&it.from);
        self.renames.iter().filter(holds).cloned().collect()
    }

    /// A rollback or an import that undoes one of the `earlier` renames has renamed the path back.
    pub(crate) fn reverse_undone_renames(&mut self, earlier: &[PathRename], shared: &SharedConfig) {
        for PathRename { from, to } in earlier {
            if shared.paths.contains_key(from) && !shared.paths.contains_key(to) {
                // A name leads to the path that had it last.
                self.renames.retain(|known| known.from != *to);
                self.renames.push(PathRename { from: to.clone(), to: from.clone() });
            }
        }
    }

    /// Updates the renames after an edit, which may have `renamed` paths.
    pub(crate) fn update_renames(&mut self, shared: &SharedConfig, renamed: &[(&str, &str)]) {
        for &(from, to) in renamed {
            for earlier in self.renames.iter_mut().filter(|earlier| earlier.to == from) {
                to.clone_into(&mut earlier.to);
            }
            self.renames.push(PathRename { from: from.to_owned(), to: to.to_owned() });
        }
        self.renames = self.renames(shared);
        self.renames.drain(..self.renames.len().saturating_sub(RENAMES_MAX));
    }
}
