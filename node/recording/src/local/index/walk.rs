//! Visits the folders of a `recordPath`. Blocks.
//!
//! Symbolic links to folders are followed, unless they lead back to where the search came from.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use weft_base::sys::file_names;
use weft_proto::id::PathName;
use weft_proto::recording::FileTemplate;

use super::folder::Subfolder;
use super::{SegmentIndex, SharedFolder};
use crate::limits::RECORDING_SEARCH_ENTRIES_MAX;

/// A cautious walk ends after this many entries in folders without segments.
const CAUTIOUS_ENTRIES_MAX: usize = 50_000;

/// The most slashes in the name of a path that a cautious walk finds.
const CAUTIOUS_SLASHES_MAX: usize = 3;

/// The folders that a walk visits.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WalkScope<'a> {
    /// The folders that may have segments of one path.
    Path(&'a PathName),
    All,
    /// Like `All`, below a root that may hold anything else. It follows no links, and gives up early.
    Cautious,
}

impl<'a> WalkScope<'a> {
    pub(super) const fn only(self) -> Option<&'a PathName> {
        if let Self::Path(path) = self { Some(path) } else { None }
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

impl SegmentIndex {
    /// Visits the root and the wanted folders below it in the order of their names, and reports whether each was
    /// reached through a link. Fails if the root exists but is unreadable. Skips unreadable folders below it, such as
    /// `lost+found`.
    pub(super) fn walk(
        &self,
        template: &FileTemplate,
        scope: WalkScope<'_>,
        is_wanted: impl Fn(&str) -> bool,
        mut visit: impl FnMut(&SharedFolder, bool),
    ) -> io::Result<()> {
        let is_cautious = matches!(scope, WalkScope::Cautious);
        let root = template.root(scope.only());
        let cautious_depth = || template.to_string()[root.folder.len()..].matches('/').count() + CAUTIOUS_SLASHES_MAX;
        let deepest = root.depth.or_else(|| is_cautious.then(cautious_depth));
        if file_names::check_case(Path::new(&template.root(None).folder), Path::new(&root.folder)).is_err() {
            // The folder belongs to another path.
            return Ok(());
        }
        let mut pending = VecDeque::from([PendingFolder { name: root.folder, depth: 0, link_origins: Vec::new() }]);
        let mut entries_left = if is_cautious { CAUTIOUS_ENTRIES_MAX } else { RECORDING_SEARCH_ENTRIES_MAX };
        while let Some(PendingFolder { name, depth, link_origins }) = pending.pop_back() {
            if depth > 0 && !is_wanted(&name) {
                continue;
            }
            let folder = match self.folder(template, &name) {
                Ok(folder) => folder,
                Err(error) if is_cautious || matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                    continue;
                }
                Err(error) => {
                    if !name.ends_with("lost+found/") {
                        self.unreadable.lock().insert(name.clone(), error.to_string());
                    }
                    if depth > 0 {
                        continue;
                    }
                    return Err(io::Error::new(error.kind(), format!("{name}: {error}")));
                }
            };
            let may_descend = deepest.is_none_or(|deepest| depth < deepest);
            let (entries, subfolders) = {
                let folder = folder.lock();
                let entries = if is_cautious && folder.paths().next().is_some() { 0 } else { folder.entries() };
                (entries, if may_descend { folder.subfolders().to_vec() } else { Vec::new() })
            };
            entries_left = entries_left.checked_sub(entries).ok_or_else(|| io::Error::other("too many files"))?;
            visit(&folder, !link_origins.is_empty());
            for Subfolder { name: own, is_link } in subfolders.into_iter().rev() {
                let (below, depth) = (format!("{name}{own}/"), depth + 1);
                if !is_link {
                    pending.push_back(PendingFolder { name: below, depth, link_origins: link_origins.clone() });
                } else if !is_cautious && let Some(link_origins) = follow_link(&name, &below, &link_origins) {
                    // Searched last, so that a link to a huge tree cannot use up the limit for the real folders.
                    pending.push_front(PendingFolder { name: below, depth, link_origins });
                }
            }
        }
        Ok(())
    }
}

/// Returns the link origins below `link`, or `None` if it is not a folder or would form a loop.
fn follow_link(folder: &str, link: &str, origins: &[PathBuf]) -> Option<Vec<PathBuf>> {
    let target = fs::canonicalize(link).ok().filter(|target| target.is_dir())?;
    let origins = [origins, &[fs::canonicalize(format!("{folder}.")).ok()?]].concat();
    (!origins.iter().any(|origin| origin.starts_with(&target))).then_some(origins)
}
