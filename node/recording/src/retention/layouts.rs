//! Finds the earlier layouts of a folder in its notes, which outlast the data folder and move with a disk. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use weft_proto::id::PathName;

use super::notes::RetentionNotes;
use crate::local::{Places, Series};

/// Returns each `recordPath` below the roots of `places` that has had footage of one of this node's cameras.
pub(super) fn noted_layouts(places: &Places, notes: &BTreeMap<PathBuf, RetentionNotes>) -> BTreeSet<String> {
    let paths = &places.config.paths;
    let mut layouts = BTreeSet::new();
    for (root, notes) in notes {
        let here: Vec<_> = places.all.iter().filter(|place| place.root == *root).collect();
        let Some(first) = here.first() else { continue };
        let folder = first.template.root(None).folder;
        let is_searched = |pattern: &str| here.iter().any(|place| place.pattern == pattern);
        for (name, series) in &notes.paths {
            let Ok(path) = PathName::new(name) else { continue };
            let patterns = series.keys().filter_map(|key| Series::place_pattern(key));
            // Another installation may share the folder, and a catch-all entry would match its cameras too.
            let is_own =
                paths.has_name(&path) || paths.renamed_to(&path).is_some() || patterns.clone().any(is_searched);
            if is_own {
                layouts.extend(patterns.filter(|it| stays_below_root(it)).map(|pattern| format!("{folder}{pattern}")));
            }
        }
    }
    layouts
}

/// Anybody who can write the folder can edit its notes, and must not have files deleted elsewhere.
fn stays_below_root(pattern: &str) -> bool {
    !pattern.starts_with(['/', '\\'])
        && pattern.get(1..2) != Some(":")
        && !pattern.split(['/', '\\']).any(|part| part == "..")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_cannot_leave_the_folder() {
        assert!(stays_below_root("%path/%Y-%m-%d/%H-%M-%S-%f"));
        for pattern in ["../%path/%s", "%path/../../%s", r"%path\..\..\%s", "/srv/%path/%s", "C:/%path/%s"] {
            assert!(!stays_below_root(pattern), "{pattern}");
        }
    }
}
