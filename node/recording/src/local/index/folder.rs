//! The segments of one folder by start, and the rules for reading the folder again. Blocks.
//!
//! Creating, renaming or removing a file changes its folder's modification time, with two exceptions: within one tick
//! of the file system's clock, and on some FUSE mounts. A folder that was read within such a tick is therefore read
//! again. Small folders are also read again after some seconds, and large ones are [audited](audit) in the background.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::fs::{self, DirEntry};
use std::hash::{DefaultHasher, Hasher as _};
use std::io;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use weft_base::sys::time_zone;
use weft_proto::id::PathName;
use weft_proto::recording::{FileTemplate, NamedSegment};
use weft_proto::time::WallClock;

use super::FileChange;
use crate::files::zone::{self, ZONE_ERROR_MICROS_MAX, ZONE_STEP_MICROS};
use crate::files::{FALLBACK_SUFFIX, FoundSegment};
use crate::limits::RECORDING_SEARCH_ENTRIES_MAX;

/// A folder with more entries is large. Reading a smaller one takes a few milliseconds.
pub(super) const SMALL_ENTRIES_MAX: usize = 1000;

/// How long a small folder's modification time is believed.
const SMALL_TRUSTED_FOR: Duration = Duration::from_secs(10);

/// The tick of a file system's clock, if its times have fractions of a second, and if not.
const FINE_TICK: Duration = Duration::from_millis(50);
const COARSE_TICK: Duration = Duration::from_secs(2);

/// The number of files that a query dates even after its deadline, so that repeating it makes progress.
const DATED_MIN: usize = 64;

/// The number of files with a provisional date that a query checks again. Further ones keep their date.
const PROVISIONAL_MAX: usize = 64;

/// How far before a range a query first looks for the segments that precede it.
const LEAD_MICROS_MIN: i64 = 4_000_000;

const MINUTE_MICROS: i64 = 60_000_000;

/// The content of a folder, as far as it matters to one template.
pub(super) struct IndexedFolder {
    template: FileTemplate,
    /// Empty, or with a trailing slash.
    name: String,
    /// `None` if the next query must read the folder.
    stamp: Option<FolderStamp>,
    read_at: Instant,
    /// The number of all entries, and the sum of the hashes of their names.
    entries: usize,
    digest: u64,
    /// Whether a query has relied on the stamp since the last audit.
    needs_audit: bool,
    /// Sorted by name.
    subfolders: Vec<Subfolder>,
    /// Sorted, and never empty.
    segments: BTreeMap<PathName, VecDeque<IndexedSegment>>,
    /// The names of the segments that are marked as fallback footage.
    fallbacks: BTreeSet<Box<str>>,
}

/// The attributes of a folder that change with its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FolderStamp {
    modified: Option<SystemTime>,
    created: Option<SystemTime>,
    length: u64,
}

/// A folder or a symbolic link in a folder.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subfolder {
    pub(super) name: String,
    pub(super) is_link: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct IndexedSegment {
    /// The named start plus `zone_minutes`.
    start_micros: i64,
    /// Without the folder.
    name: Box<str>,
    zone_minutes: i16,
    dating: Dating,
}

/// How well the error of a name in local time is known.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Dating {
    Unknown,
    /// The file may still be being copied or written.
    Provisional,
    Final,
}

impl IndexedFolder {
    pub(super) fn new(template: FileTemplate, name: String) -> Self {
        Self {
            template,
            name,
            stamp: None,
            read_at: Instant::now(),
            entries: 0,
            digest: 0,
            needs_audit: false,
            subfolders: Vec::new(),
            segments: BTreeMap::new(),
            fallbacks: BTreeSet::new(),
        }
    }

    /// Reads the folder if it may have changed. `stamp` is its current one.
    pub(super) fn refresh(&mut self, stamp: FolderStamp) -> io::Result<()> {
        if self.stamp == Some(stamp) && (self.is_large() || self.read_at.elapsed() < SMALL_TRUSTED_FOR) {
            self.needs_audit = self.is_large();
            return Ok(());
        }
        // The stamp may have changed while this query waited for the lock.
        let stamp = stamp_of(&self.name)?;
        if self.stamp == Some(stamp) && self.is_large() { Ok(()) } else { self.read(stamp) }
    }

    pub(super) const fn entries(&self) -> usize {
        self.entries
    }

    pub(super) fn subfolders(&self) -> &[Subfolder] {
        &self.subfolders
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &PathName> {
        self.segments.keys()
    }

    /// The starts of a path's segments in a range, in order. They are certain only after [`Self::date`].
    pub(super) fn starts(&self, path: &PathName, range: &Range<i64>) -> impl Iterator<Item = i64> {
        let segments = self.segments.get(path).map(|segments| segments.range(positions(segments, range)));
        segments.into_iter().flatten().map(|segment| segment.start_micros)
    }

    /// Returns the segments of a path that start in a range, and up to `earlier` before them.
    pub(super) fn segments(
        &self,
        path: &PathName,
        range: &Range<i64>,
        earlier: usize,
        is_linked: bool,
    ) -> Vec<FoundSegment> {
        let Some(segments) = self.segments.get(path) else { return Vec::new() };
        let Range { start, end } = positions(segments, range);
        let selected = segments.range(start.saturating_sub(earlier)..end);
        selected.map(|segment| self.found(segment, segment.start_micros, is_linked)).collect()
    }

    /// Returns the segments of all paths or of one, with the start that their name gives.
    pub(super) fn named_segments(&self, only: Option<&PathName>, is_linked: bool) -> Vec<(PathName, FoundSegment)> {
        let paths = self.segments.iter().filter(|(path, _)| only.is_none_or(|only| only == *path));
        let all = paths.flat_map(|(path, segments)| segments.iter().map(move |segment| (path, segment)));
        all.map(|(path, segment)| (path.clone(), self.found(segment, segment.named_micros(), is_linked))).collect()
    }

    /// Finds the true start of the segments that may start in a range, or be among the `earlier` ones before it. Returns
    /// `false` if the deadline came first.
    pub(super) fn date(
        &mut self,
        path: &PathName,
        range: &Range<i64>,
        earlier: usize,
        deadline: Option<Instant>,
    ) -> bool {
        let mut lead = 0;
        loop {
            let from = range.start.saturating_sub(lead);
            if !self.date_range(path, &(from..range.end), deadline) {
                return false;
            }
            // With a whole step, every segment nearby has been dated.
            if lead >= ZONE_STEP_MICROS || self.starts(path, &(from..range.start)).take(earlier).count() == earlier {
                return true;
            }
            lead = (4 * lead).max(LEAD_MICROS_MIN);
        }
    }

    fn date_range(&mut self, path: &PathName, range: &Range<i64>, deadline: Option<Instant>) -> bool {
        let Some(segments) = self.segments.get_mut(path).filter(|_| self.template.is_local_time()) else { return true };
        let near = range.start.saturating_sub(ZONE_ERROR_MICROS_MAX)..range.end.saturating_add(ZONE_ERROR_MICROS_MAX);
        let (mut dated, mut provisional, mut has_moved, mut is_complete) = (0, 0, false, true);
        let near = positions(segments, &near);
        // Zones differ by whole steps, so a short range rules out most names. In a copied archive, each costs a read.
        let length = range.end.saturating_sub(range.start);
        let may_be_in_range = |start: i64| start.saturating_sub(range.start).rem_euclid(ZONE_STEP_MICROS) < length;
        for segment in
            segments.range_mut(near).filter(|it| it.dating != Dating::Final && may_be_in_range(it.start_micros))
        {
            if segment.dating == Dating::Unknown {
                if dated >= DATED_MIN && deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                    is_complete = false;
                    break;
                }
                dated += 1;
            }
            let named = segment.named_micros();
            let error = zone::measure(&format!("{}{}", self.name, segment.name), named);
            provisional += usize::from(!error.is_final);
            has_moved |= segment.start_micros != named + error.micros;
            segment.start_micros = named + error.micros;
            segment.zone_minutes = (error.micros / MINUTE_MICROS) as i16;
            segment.dating =
                if error.is_final || provisional > PROVISIONAL_MAX { Dating::Final } else { Dating::Provisional };
        }
        if has_moved {
            segments.make_contiguous().sort();
        }
        is_complete
    }

    /// Creates or removes the file `name` by calling `change`, and updates the entries if they were current.
    pub(super) fn change<T>(
        &mut self,
        name: &str,
        kind: FileChange,
        change: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        let is_current = self.is_large() && self.stamp.is_some() && self.stamp == stamp_of(&self.name).ok();
        self.stamp = None;
        let changed = change();
        if is_current {
            if changed.is_ok() {
                self.apply(name, kind);
            }
            self.stamp = stamp_of(&self.name).ok();
        }
        changed
    }

    const fn is_large(&self) -> bool {
        self.entries > SMALL_ENTRIES_MAX
    }

    fn apply(&mut self, name: &str, kind: FileChange) {
        (self.entries, self.digest) = match kind {
            FileChange::Create => (self.entries + 1, self.digest.wrapping_add(hash(name.as_bytes()))),
            FileChange::Remove => (self.entries - 1, self.digest.wrapping_sub(hash(name.as_bytes()))),
        };
        if let Some(marked) = name.strip_suffix(FALLBACK_SUFFIX) {
            match kind {
                FileChange::Create => self.fallbacks.insert(marked.into()),
                FileChange::Remove => self.fallbacks.remove(marked),
            };
        }
        let Some((path, segment)) = self.parse(name.into()) else { return };
        let segments = self.segments.entry(path.clone()).or_default();
        // A segment with a zone error is not at the position of its name.
        let known = segments.binary_search_by(|it| (it.start_micros, &*it.name).cmp(&(segment.start_micros, name)));
        match (kind, known) {
            (FileChange::Create, Ok(at)) => segments[at] = segment,
            (FileChange::Create, Err(at)) => segments.insert(at, segment),
            (FileChange::Remove, known) => {
                let at = known.ok().or_else(|| segments.iter().position(|it| *it.name == *name));
                at.and_then(|at| segments.remove(at));
            }
        }
        if segments.is_empty() {
            self.segments.remove(&path);
        }
    }

    /// Replaces the entries with those on the disk. Files that were known keep their dates.
    fn read(&mut self, stamp: FolderStamp) -> io::Result<()> {
        let is_settled = stamp.is_settled();
        let listing = entries_of(&self.name)?;
        let mut known: HashMap<Box<str>, (PathName, IndexedSegment)> = HashMap::with_capacity(self.entries);
        for (path, segments) in std::mem::take(&mut self.segments) {
            known.extend(segments.into_iter().map(|mut it| (std::mem::take(&mut it.name), (path.clone(), it))));
        }
        (self.stamp, self.entries, self.digest, self.subfolders) = (None, 0, 0, Vec::new());
        self.fallbacks.clear();
        for entry in listing {
            let entry = entry?;
            let name = entry.file_name();
            (self.entries, self.digest) = (self.entries + 1, self.digest.wrapping_add(hash(name.as_encoded_bytes())));
            let (Ok(kind), Ok(name)) = (entry.file_type(), name.into_string()) else { continue };
            if kind.is_dir() || kind.is_symlink() {
                self.subfolders.push(Subfolder { name, is_link: kind.is_symlink() });
            } else if let Some(marked) = name.strip_suffix(FALLBACK_SUFFIX) {
                self.fallbacks.insert(marked.into());
            } else if kind.is_file() {
                let kept = known.remove_entry(name.as_str());
                let kept = kept.map(|(name, (path, segment))| (path, IndexedSegment { name, ..segment }));
                let Some((path, segment)) = kept.or_else(|| self.parse(name.into())) else { continue };
                self.segments.entry(path).or_default().push_back(segment);
            }
        }
        self.subfolders.sort_unstable();
        for segments in self.segments.values_mut() {
            segments.make_contiguous().sort_unstable();
            segments.shrink_to_fit();
        }
        (self.stamp, self.read_at) = (is_settled.then_some(stamp), Instant::now());
        Ok(())
    }

    fn parse(&self, name: Box<str>) -> Option<(PathName, IndexedSegment)> {
        let file = format!("{}{name}", self.name);
        let NamedSegment { path, start } = self.template.parse(&file, None, time_zone::offset_seconds)?;
        Some((
            path,
            IndexedSegment { start_micros: start.unix_micros(), name, zone_minutes: 0, dating: Dating::Unknown },
        ))
    }

    fn found(&self, segment: &IndexedSegment, start_micros: i64, is_linked: bool) -> FoundSegment {
        let file = [self.name.as_str(), &segment.name].concat();
        let is_fallback = self.fallbacks.contains(&segment.name);
        FoundSegment { start: WallClock::from_unix_micros(start_micros), file, is_linked, is_fallback }
    }
}

impl IndexedSegment {
    fn named_micros(&self) -> i64 {
        self.start_micros - i64::from(self.zone_minutes) * MINUTE_MICROS
    }
}

impl FolderStamp {
    /// Whether any further change will get another modification time.
    fn is_settled(&self) -> bool {
        self.modified.is_some_and(is_settled)
    }
}

/// Whether the file system's clock has moved on since it produced this time.
pub(super) fn is_settled(modified: SystemTime) -> bool {
    let has_fraction = modified.duration_since(UNIX_EPOCH).is_ok_and(|since| since.subsec_nanos() > 0);
    let distance = modified.elapsed().unwrap_or_else(|ahead| ahead.duration());
    distance > if has_fraction { FINE_TICK } else { COARSE_TICK }
}

/// Fails if the folder cannot be read.
pub(super) fn stamp_of(folder: &str) -> io::Result<FolderStamp> {
    let folder = if folder.is_empty() { "." } else { folder };
    // Opening the folder also makes an NFS client refresh its attributes.
    drop(fs::read_dir(folder)?);
    let metadata = fs::metadata(folder)?;
    Ok(FolderStamp { modified: metadata.modified().ok(), created: metadata.created().ok(), length: metadata.len() })
}

/// Reads a large folder again if its names differ from the disk's. Queries continue while they are compared.
pub(super) fn audit(folder: &Mutex<IndexedFolder>) {
    let (name, before) = {
        let mut folder = folder.lock();
        if !std::mem::take(&mut folder.needs_audit) {
            return;
        }
        (folder.name.clone(), folder.digest)
    };
    let add = |sum: u64, entry: io::Result<DirEntry>| {
        entry.map(|entry| sum.wrapping_add(hash(entry.file_name().as_encoded_bytes())))
    };
    let digest = entries_of(&name).and_then(|mut entries| entries.try_fold(0, add));
    let mut folder = folder.lock();
    if !digest.is_ok_and(|digest| digest == before || digest == folder.digest) {
        folder.stamp = None;
        // The next query reports an error.
        let _ = stamp_of(&name).and_then(|stamp| folder.read(stamp));
    }
}

fn entries_of(folder: &str) -> io::Result<impl Iterator<Item = io::Result<DirEntry>> + use<>> {
    Ok(fs::read_dir(if folder.is_empty() { "." } else { folder })?.take(RECORDING_SEARCH_ENTRIES_MAX + 1))
}

/// The positions of the segments that start in a range.
fn positions(segments: &VecDeque<IndexedSegment>, range: &Range<i64>) -> Range<usize> {
    let before = |micros| segments.partition_point(|segment| segment.start_micros < micros);
    before(range.start)..before(range.end.max(range.start))
}

fn hash(name: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(name);
    hasher.finish()
}
