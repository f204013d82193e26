//! Finds this node's segments by their names. There is no index: files may be moved or deleted by anybody. Blocks.
//!
//! Symbolic links are followed only in the part of a name that has no unknown variable.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};

use tracing::debug;
use weft_proto::id::PathName;
use weft_proto::recording::{FileTemplate, NamedSegment};
use weft_proto::time::WallClock;

use crate::config::Config;
use crate::limits::RECORDING_SEARCH_ENTRIES_MAX;
use crate::sys::time_zone;

/// A file whose name fits its path's template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FoundSegment {
    pub(super) start: WallClock,
    pub(super) file: String,
}

/// The template of a path that is configured and has a usable one.
pub(super) fn template_of<'a>(config: &'a Config, path: &PathName) -> Option<&'a FileTemplate> {
    config.path(path)?.1.record.template.as_ref().ok()
}

/// The segments of one path, oldest first.
pub(super) fn segments_of(config: &Config, path: &PathName) -> io::Result<Vec<FoundSegment>> {
    let mut found = Vec::new();
    if let Some(template) = template_of(config, path) {
        walk(template, Some(path), |_, segment| found.push(segment))?;
    }
    found.sort_unstable();
    Ok(found)
}

/// Visits the segments of all configured paths, in no order. A root that cannot be read hides no other.
pub(super) fn visit_all(config: &Config, mut visit: impl FnMut(PathName, FoundSegment)) {
    // One walk finds all paths of a template. It is spared only where a template is that of a single name.
    let mut searches: BTreeMap<&FileTemplate, Option<PathName>> = BTreeMap::new();
    for (name, path) in config.paths.iter() {
        let Ok(template) = &path.record.template else { continue };
        let only = PathName::new(name).ok().filter(|_| !matches!(name, "all" | "all_others"));
        searches.entry(template).and_modify(|only| *only = None).or_insert(only);
    }
    for (template, only) in searches {
        let walked = walk(template, only.as_ref(), |path, segment| {
            if template_of(config, &path) == Some(template) {
                visit(path, segment);
            }
        });
        if let Err(error) = walked {
            debug!("cannot search for recordings: {error}");
        }
    }
}

/// The paths that have segments.
pub(super) fn paths(config: &Config) -> BTreeSet<PathName> {
    let mut paths = BTreeSet::new();
    visit_all(config, |path, _| paths.extend([path]));
    paths
}

/// Fails if the root is there and cannot be read. Folders below it that cannot be read, such as `lost+found`, are passed over.
fn walk(
    template: &FileTemplate,
    only: Option<&PathName>,
    mut visit: impl FnMut(PathName, FoundSegment),
) -> io::Result<()> {
    let root = template.root(only);
    let (mut folders, mut entries_left) = (vec![(root.folder, 0)], RECORDING_SEARCH_ENTRIES_MAX);
    while let Some((folder, depth)) = folders.pop() {
        let entries = match fs::read_dir(if folder.is_empty() { "." } else { &folder }) {
            Ok(entries) => entries,
            Err(error) if depth > 0 || matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                continue;
            }
            Err(error) => return Err(io::Error::new(error.kind(), format!("{folder}: {error}"))),
        };
        for entry in entries.map_while(Result::ok) {
            entries_left = entries_left.checked_sub(1).ok_or_else(|| io::Error::other("too many files"))?;
            let (Ok(kind), Ok(name)) = (entry.file_type(), entry.file_name().into_string()) else { continue };
            let file = format!("{folder}{name}");
            if kind.is_dir() && root.depth.is_none_or(|deepest| depth < deepest) {
                folders.push((file + "/", depth + 1));
            } else if kind.is_file()
                && let Some(NamedSegment { path, start }) = template.parse(&file, only, time_zone::offset_seconds)
            {
                visit(path, FoundSegment { start, file });
            }
        }
    }
    Ok(())
}
