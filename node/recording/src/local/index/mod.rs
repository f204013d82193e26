//! An index of this node's segments, in memory. The files remain the truth, so other programs may move or delete them.
//! Blocks.
//!
//! A query compares each folder that it needs with the disk, which takes one `stat`, and reads only those that have
//! changed. Nothing is stored: after a start, the first query or the cleaner's first round rebuilds the index.
//!
//! | File | Job |
//! |---|---|
//! | `folder` | The segments of one folder by start, and the rules for reading it again |
//! | `walk` | Visits the folders of a `recordPath` |
//! | `summaries` | Remembers the headers of files that have not changed |

mod folder;
mod summaries;
#[cfg(test)]
mod tests;
mod walk;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_proto::id::PathName;
use weft_proto::recording::{FileTemplate, SegmentSummary};

use self::folder::IndexedFolder;
use self::summaries::SummaryCache;
pub(crate) use self::walk::WalkScope;
use crate::files::FoundSegment;
use crate::limits::{RECORDING_INDEX_FOLDERS_MAX, SEGMENT_MICROS_MAX};

/// How long a recorder waits for a folder that is being read. After that, the next query finds its new file.
const CHANGE_WAIT: Duration = Duration::from_millis(20);

type SharedFolder = Arc<Mutex<IndexedFolder>>;

/// Folders by name, with the time of their last visit.
type VisitedFolders = HashMap<String, (SharedFolder, Instant)>;

/// The folders that queries have visited.
#[derive(Default)]
pub(crate) struct SegmentIndex {
    folders: Mutex<BTreeMap<FileTemplate, VisitedFolders>>,
    summaries: Mutex<SummaryCache>,
    /// The folders that walks could not read, with the cause.
    unreadable: Mutex<BTreeMap<String, String>>,
}

/// Selects segments of one path by their start.
#[derive(Clone, Debug)]
pub(crate) struct SegmentSelection {
    /// In Unix microseconds.
    pub(crate) starts: Range<i64>,
    /// The number of segments before `starts` to include.
    pub(crate) earlier: usize,
    /// The size of a page. Segments with the same start are never split, and may exceed it.
    pub(crate) limit: usize,
    /// If the dates of the files are not known by then, the page is empty and the query must be repeated.
    pub(crate) deadline: Option<Instant>,
}

/// The first segments of a selection.
#[derive(Debug, Default)]
pub(crate) struct SegmentPage {
    /// Oldest first, with their true start.
    pub(crate) segments: Vec<FoundSegment>,
    /// The start from which the selection continues, or `None` if it is complete.
    pub(crate) next: Option<i64>,
}

/// A change that this node makes to a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileChange {
    Create,
    Remove,
}

impl SegmentSelection {
    /// Selects all segments that start in an interval, in one page.
    pub(crate) const fn all(starts: Range<i64>) -> Self {
        Self { starts, earlier: 0, limit: usize::MAX, deadline: None }
    }
}

impl SegmentIndex {
    /// Returns the first page of a selection. Fails if the path's root exists but is unreadable.
    pub(crate) fn page(
        &self,
        template: &FileTemplate,
        path: &PathName,
        selection: &SegmentSelection,
    ) -> io::Result<SegmentPage> {
        let SegmentSelection { starts: Range { start: from, end }, earlier, limit, deadline } = *selection;
        let (until, mut starts, mut folders) = (Cell::new(end), Vec::new(), Vec::new());
        let is_wanted = |folder: &str| {
            let times = template.folder_times(folder, path);
            times.is_some_and(|times| times.start < until.get() && times.end > from.saturating_sub(SEGMENT_MICROS_MAX))
        };
        // The end of the page is estimated by names first, so that only the files near it need to be dated.
        self.walk(template, WalkScope::Path(path), is_wanted, |folder, is_linked| {
            if limit < usize::MAX {
                starts.extend(folder.lock().starts(path, &(from..until.get())).take(limit + 1));
                until.set(page_end(&mut starts, limit).unwrap_or(end).min(until.get()));
            }
            folders.push((folder.clone(), is_linked));
        })?;
        let (range, mut segments) = (from..until.get(), Vec::new());
        for (folder, is_linked) in folders {
            let mut folder = folder.lock();
            if !folder.date(path, &range, earlier, deadline) {
                return Ok(SegmentPage { segments: Vec::new(), next: Some(from) });
            }
            segments.extend(folder.segments(path, &range, earlier, is_linked));
        }
        segments.sort_unstable();
        let start = |segment: &FoundSegment| segment.start.unix_micros();
        segments.drain(..segments.partition_point(|it| start(it) < from).saturating_sub(earlier));
        let mut starts = segments.iter().map(start).filter(|start| *start >= from).collect();
        let until = page_end(&mut starts, limit).unwrap_or(range.end);
        segments.retain(|it| start(it) < until.max(from));
        Ok(SegmentPage { segments, next: (until < end).then_some(until) })
    }

    /// Visits the segments of all paths or of one, in any order, with the start that their name gives. `visit` may
    /// change the files.
    pub(crate) fn visit(
        &self,
        template: &FileTemplate,
        scope: WalkScope<'_>,
        mut visit: impl FnMut(PathName, FoundSegment),
    ) -> io::Result<()> {
        let only = scope.only();
        self.walk(template, scope, every_folder, |folder, is_linked| {
            let found = folder.lock().named_segments(only, is_linked);
            found.into_iter().for_each(|(path, segment)| visit(path, segment));
        })
    }

    /// Adds the paths that have segments to `paths`.
    pub(crate) fn find_paths(
        &self,
        template: &FileTemplate,
        scope: WalkScope<'_>,
        paths: &mut BTreeSet<PathName>,
    ) -> io::Result<()> {
        let only = scope.only();
        self.walk(template, scope, every_folder, |folder, _| {
            paths.extend(folder.lock().paths().filter(|path| only.is_none_or(|only| only == *path)).cloned());
        })
    }

    /// Describes a segment. Its file is read only if it has changed.
    pub(crate) fn summary(&self, segment: FoundSegment) -> io::Result<SegmentSummary> {
        summaries::summarize(&self.summaries, segment)
    }

    /// Creates or removes `file` by calling `change`. A large folder then need not be read again.
    pub(crate) fn change<T>(
        &self,
        template: &FileTemplate,
        file: &str,
        kind: FileChange,
        change: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        self.summaries.lock().forget(file);
        let (folder, name) = file.split_at(file.rfind('/').map_or(0, |slash| slash + 1));
        let known =
            self.folders.lock().get(&template.for_search()).and_then(|folders| Some(folders.get(folder)?.0.clone()));
        match known.as_ref().and_then(|folder| folder.try_lock_for(CHANGE_WAIT)) {
            Some(mut folder) => folder.change(name, kind, change),
            None => change(),
        }
    }

    /// Compares the large folders that have been used since the last call with the disk, name by name. This finds
    /// changes that left the folder's modification time as it was.
    pub(crate) fn audit(&self) {
        let folders: Vec<SharedFolder> =
            self.folders.lock().values().flat_map(HashMap::values).map(|(folder, _)| folder.clone()).collect();
        folders.iter().for_each(|folder| folder::audit(folder));
    }

    /// Returns the folders that could not be read since the last call, with the cause.
    pub(crate) fn take_unreadable(&self) -> BTreeMap<String, String> {
        std::mem::take(&mut self.unreadable.lock())
    }

    /// Forgets the folders that have not been visited since `since`, because they are gone or no longer configured.
    pub(crate) fn forget_unvisited(&self, since: Instant) {
        self.folders.lock().retain(|_, folders| {
            folders.retain(|_, (_, visited)| *visited >= since);
            !folders.is_empty()
        });
    }

    /// Returns a folder's current content.
    fn folder(&self, template: &FileTemplate, name: &str) -> io::Result<SharedFolder> {
        let stamp = folder::stamp_of(name)?;
        let folder = self.entry(template, name);
        folder.lock().refresh(stamp)?;
        Ok(folder)
    }

    fn entry(&self, template: &FileTemplate, name: &str) -> SharedFolder {
        let mut all = self.folders.lock();
        if let Some((folder, visited)) = all.get_mut(template).and_then(|folders| folders.get_mut(name)) {
            *visited = Instant::now();
            return folder.clone();
        }
        let folder = Arc::new(Mutex::new(IndexedFolder::new(template.clone(), name.to_owned())));
        if all.values().map(HashMap::len).sum::<usize>() < RECORDING_INDEX_FOLDERS_MAX {
            all.entry(template.clone()).or_default().insert(name.to_owned(), (folder.clone(), Instant::now()));
        }
        folder
    }
}

const fn every_folder(_: &str) -> bool {
    true
}

/// Returns the first start beyond a page of `limit`, if there is one, and drops all later ones.
fn page_end(starts: &mut Vec<i64>, limit: usize) -> Option<i64> {
    if starts.len() <= limit {
        return None;
    }
    starts.sort_unstable();
    starts.truncate(limit + 1);
    Some(starts[limit].max(starts[0].saturating_add(1)))
}
