//! The events that this node keeps for searches. Blocks.
//!
//! Each name of a path has a folder below `events/store`, with the file `name` and two files for each day. `DAY.json` has a
//! line for each version of an event. `DAY.index` has a record of fixed size for each event, which leads to its latest line,
//! so a search reads only the lines that it returns.

mod day;
mod event;
mod search;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use weft_base::state::DataFolder;
use weft_base::state::files::EVENTS;
use weft_base::sys::{self, ReadAccess};
use weft_proto::id::PathName;

use self::day::{DayFiles, position_of, records_in};
pub use self::event::EventLabel;
pub(crate) use self::event::{EventPosition, StoredEvent, day_dates};
pub(crate) use self::search::{EventPage, EventSearch, EventSource};
use super::event_log::folder_of;

const STORE_FOLDER: &str = "store";
const NAME_FILE: &str = "name";

/// The number of events for each name and day.
pub(crate) type EventCounts = BTreeMap<PathName, BTreeMap<i64, usize>>;

/// The events of all paths.
pub(crate) struct EventStore {
    data_folder: DataFolder,
    /// Read from the disk at the first use. Writers hold the lock, so that they take turns.
    counts: Mutex<Option<EventCounts>>,
}

impl EventStore {
    pub(crate) fn new(data_folder: &DataFolder) -> Self {
        Self { data_folder: data_folder.clone(), counts: Mutex::default() }
    }

    /// Adds an event, or a later version of it. Returns `false` if its day is full.
    pub(crate) fn add(&self, name: &PathName, event: &StoredEvent) -> io::Result<bool> {
        let root = self.data_folder.writable(EVENTS).ok_or_else(|| io::Error::other("there is no data folder"))?;
        let folder = folder_of(&root.join(STORE_FOLDER), name);
        let mut counts = self.counts();
        if !counts.contains_key(name) {
            sys::fs::create_folders(&folder, ReadAccess::Owner)?;
            let mut file =
                sys::fs::private_file().create(true).write(true).truncate(true).open(folder.join(NAME_FILE))?;
            file.write_all(name.as_str().as_bytes())?;
            // Without its name, no event in the folder would be found.
            file.sync_all()?;
        }
        let Some(count) = DayFiles::new(&folder, event.day()).add(event)? else { return Ok(false) };
        counts.entry(name.clone()).or_default().insert(event.day(), count);
        Ok(true)
    }

    /// Adds those of another node's events of one day that this node lacks.
    pub(crate) fn add_missing(&self, name: &PathName, day: i64, events: &[StoredEvent]) -> io::Result<()> {
        let Some(folder) = self.folder(name) else { return Ok(()) };
        let index = DayFiles::new(&folder, day).read_index()?;
        let known: HashSet<_> = records_in(&index).iter().map(|record| position_of(record).id).collect();
        // Oldest first, as they would have arrived. One that has changed may be known in an earlier version.
        for event in events.iter().rev().filter(|event| event.version > 0 || !known.contains(&event.id)) {
            self.add(name, event)?;
        }
        Ok(())
    }

    /// Removes the events of one day.
    pub(crate) fn remove(&self, name: &PathName, day: i64) -> io::Result<()> {
        let Some(folder) = self.folder(name) else { return Ok(()) };
        let mut counts = self.counts();
        let Some(days) = counts.get_mut(name) else { return Ok(()) };
        DayFiles::new(&folder, day).remove()?;
        days.remove(&day);
        if days.is_empty() {
            counts.remove(name);
            fs::remove_dir_all(folder)?;
        }
        Ok(())
    }

    /// Returns a number for each day, which is the same on two nodes if they have the same events.
    pub(crate) fn digests(&self, name: &PathName) -> io::Result<BTreeMap<i64, u64>> {
        let Some(folder) = self.folder(name) else { return Ok(BTreeMap::new()) };
        let days = self.counts().get(name).cloned().unwrap_or_default();
        let digest = |day| {
            let index = DayFiles::new(&folder, day).read_index()?;
            // Ids are random, and a sum does not depend on the order in which the events arrived.
            let ids = records_in(&index).iter().map(|record| position_of(record).id.as_u64_pair().1);
            Ok((day, ids.fold(0, u64::wrapping_add)))
        };
        days.into_keys().map(digest).collect()
    }

    pub(crate) fn counts(&self) -> MappedMutexGuard<'_, EventCounts> {
        MutexGuard::map(self.counts.lock(), |counts| counts.get_or_insert_with(|| self.load_counts()))
    }

    fn load_counts(&self) -> EventCounts {
        let folders = self.root().into_iter().flat_map(fs::read_dir).flatten().flatten();
        folders.filter_map(|folder| read_folder(&folder.path())).collect()
    }

    fn root(&self) -> Option<PathBuf> {
        Some(self.data_folder.path()?.join(EVENTS).join(STORE_FOLDER))
    }

    fn folder(&self, name: &PathName) -> Option<PathBuf> {
        Some(folder_of(&self.root()?, name))
    }
}

fn read_folder(folder: &Path) -> Option<(PathName, BTreeMap<i64, usize>)> {
    let name = PathName::new(&fs::read_to_string(folder.join(NAME_FILE)).ok()?).ok()?;
    Some((name, fs::read_dir(folder).ok()?.flatten().filter_map(|file| day::count_in(&file)).collect()))
}
