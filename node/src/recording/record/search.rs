//! Finds this node's segments by name. There is no index, so other programs may move or delete files. Blocks.
//!
//! Symbolic links to folders are followed, unless they lead back to where the search came from.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tracing::debug;
use weft_proto::id::PathName;
use weft_proto::recording::{FileTemplate, NamedSegment};
use weft_proto::time::WallClock;

use crate::base::limits::RECORDING_SEARCH_ENTRIES_MAX;
use crate::base::sys::{file_names, time_zone};
use crate::config::Config;

/// A file whose name fits its path's template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FoundSegment {
    /// According to its name, until [`zone::correct`](super::zone::correct) is applied.
    pub(super) start: WallClock,
    pub(super) file: String,
    /// Whether the search reached it through a symbolic link below the root.
    pub(super) is_linked: bool,
}

impl FoundSegment {
    /// Replaces the start with the time of the last write, for segments that are named by a publisher's clock.
    pub(super) fn date_by_last_write(&mut self) -> io::Result<()> {
        let written = fs::metadata(&self.file)?.modified()?.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        self.start = WallClock::from_unix_micros(i64::try_from(written.as_micros()).unwrap_or(i64::MAX));
        Ok(())
    }
}

/// A folder that remains to be searched.
struct PendingFolder {
    /// Empty, or with a trailing slash.
    name: String,
    depth: usize,
    /// The real paths of the folders in which a link was followed on the way here.
    link_origins: Vec<PathBuf>,
}

/// Returns the path's template, if the path is configured and the template is valid.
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

/// Visits the segments of all configured paths, in any order. An unreadable root does not affect the others.
pub(super) fn visit_all(config: &Config, mut visit: impl FnMut(PathName, FoundSegment)) {
    // One walk finds all paths of a template. It is narrowed if only one named path uses the template.
    let mut searches: BTreeMap<&FileTemplate, Option<PathName>> = BTreeMap::new();
    for (name, record) in config.paths.records() {
        let Ok(template) = &record.template else { continue };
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

/// Fails if the root exists but is unreadable. Skips unreadable folders below it, such as `lost+found`.
fn walk(
    template: &FileTemplate,
    only: Option<&PathName>,
    mut visit: impl FnMut(PathName, FoundSegment),
) -> io::Result<()> {
    let root = template.root(only);
    if file_names::check_case(Path::new(&template.root(None).folder), Path::new(&root.folder)).is_err() {
        // The folder belongs to another path.
        return Ok(());
    }
    let mut folders = VecDeque::from([PendingFolder { name: root.folder, depth: 0, link_origins: Vec::new() }]);
    let mut entries_left = RECORDING_SEARCH_ENTRIES_MAX;
    while let Some(PendingFolder { name: folder, depth, link_origins }) = folders.pop_back() {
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
            let may_descend = root.depth.is_none_or(|deepest| depth < deepest);
            if kind.is_dir() && may_descend {
                folders.push_back(PendingFolder {
                    name: file + "/",
                    depth: depth + 1,
                    link_origins: link_origins.clone(),
                });
            } else if kind.is_symlink()
                && may_descend
                && let Some(link_origins) = follow_link(&folder, &file, &link_origins)
            {
                // Searched last, so that a link to a huge tree cannot use up the limit for the real folders.
                folders.push_front(PendingFolder { name: file + "/", depth: depth + 1, link_origins });
            } else if kind.is_file()
                && let Some(NamedSegment { path, start }) = template.parse(&file, only, time_zone::offset_seconds)
            {
                visit(path, FoundSegment { start, file, is_linked: !link_origins.is_empty() });
            }
        }
    }
    Ok(())
}

/// Returns the link origins below `link`, or `None` if it is not a folder or would form a loop.
fn follow_link(folder: &str, link: &str, origins: &[PathBuf]) -> Option<Vec<PathBuf>> {
    let target = fs::canonicalize(link).ok().filter(|target| target.is_dir())?;
    let origins = [origins, &[fs::canonicalize(format!("{folder}.")).ok()?]].concat();
    (!origins.iter().any(|origin| origin.starts_with(&target))).then_some(origins)
}
