//! Remembers the earlier names of paths, so that pages can lead from a camera to its older footage. It grants no access.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::keys::shared::SharedConfig;
use crate::limits::RENAMES_MAX;

/// The key.
pub(crate) const RENAMES: &str = "renamedPaths";

/// An entry of `renamedPaths`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathRename {
    /// A name that no entry has now.
    pub from: String,
    /// The path's present name.
    pub to: String,
}

impl PathRename {
    /// The renames that still hold, oldest first.
    pub fn all(config: &SharedConfig) -> Vec<Self> {
        stored(config).filter(|rename| rename.holds(config)).collect()
    }

    fn holds(&self, config: &SharedConfig) -> bool {
        config.paths.contains_key(&self.to) && !config.paths.contains_key(&self.from)
    }
}

/// Updates the key after an edit, which may have `renamed` a path.
pub(crate) fn update(config: &mut SharedConfig, renamed: Option<(&str, &str)>) {
    let before: Vec<_> = stored(config).collect();
    let mut renames = before.clone();
    if let Some((from, to)) = renamed {
        for earlier in renames.iter_mut().filter(|earlier| earlier.to == from) {
            to.clone_into(&mut earlier.to);
        }
        renames.push(PathRename { from: from.to_owned(), to: to.to_owned() });
    }
    renames.retain(|rename| rename.holds(config));
    if renames == before {
        return;
    }
    match &renames[renames.len().saturating_sub(RENAMES_MAX)..] {
        [] => config.global.remove(RENAMES),
        newest => config.global.insert(RENAMES.to_owned(), json!(newest)),
    };
}

fn stored(config: &SharedConfig) -> impl Iterator<Item = PathRename> {
    config.global.get(RENAMES).and_then(Json::as_array).into_iter().flatten().flat_map(PathRename::deserialize)
}
