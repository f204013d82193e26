//! The two files with the events of one name and day.
//!
//! A line is written before its record. After a crash, a line without a record is never read, and a record without its
//! line is skipped.

use std::fs::{self, DirEntry, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use uuid::Uuid;
use weft_base::sys;
use weft_config::users::id_of;

use super::event::{EventPosition, StoredEvent};
use crate::limits::{EVENT_STORE_DAY_BYTES_MAX, EVENTS_PER_DAY_MAX};

const INDEX_EXTENSION: &str = "index";

const RECORD_BYTES: usize = 32;

/// An event in the index, as big-endian numbers: the digest of its label (2 bytes), the length (2) and offset (4) of its
/// line, its date (8) and its id (16).
pub(super) type IndexRecord = [u8; RECORD_BYTES];

pub(super) struct DayFiles {
    lines: PathBuf,
    index: PathBuf,
}

impl DayFiles {
    pub(super) fn new(folder: &Path, day: i64) -> Self {
        Self { lines: folder.join(format!("{day}.json")), index: folder.join(format!("{day}.{INDEX_EXTENSION}")) }
    }

    /// Stores an event, unless a version as late is there. Returns the number of events, or `None` if the day is full.
    pub(super) fn add(&self, event: &StoredEvent) -> io::Result<Option<usize>> {
        let index = self.read_index()?;
        let records = records_in(&index);
        let known = records.iter().rposition(|record| record.ends_with(event.id.as_bytes()));
        if let Some(place) = known
            && self.read(&records[place])?.is_some_and(|stored| stored.version >= event.version)
        {
            return Ok(Some(records.len()));
        }
        let place = known.unwrap_or(records.len());
        let mut lines = sys::fs::private_file().create(true).append(true).open(&self.lines)?;
        let offset = lines.metadata()?.len();
        if place >= EVENTS_PER_DAY_MAX || offset > EVENT_STORE_DAY_BYTES_MAX {
            return Ok(None);
        }
        let mut line = serde_json::to_vec(event)?;
        line.push(b'\n');
        let length = u16::try_from(line.len()).map_err(io::Error::other)?;
        lines.write_all(&line)?;
        let record = [
            &label_digest(event.label_name().unwrap_or_default())[..],
            &length.to_be_bytes(),
            &(offset as u32).to_be_bytes(),
            &event.date.to_be_bytes(),
            event.id.as_bytes(),
        ];
        // A new record overwrites one that a crash has cut short.
        let mut index = sys::fs::private_file().create(true).write(true).truncate(false).open(&self.index)?;
        index.seek(SeekFrom::Start((place * RECORD_BYTES) as u64))?;
        index.write_all(&record.concat())?;
        Ok(Some(records.len().max(place + 1)))
    }

    /// Returns the input of [`records_in`].
    pub(super) fn read_index(&self) -> io::Result<Vec<u8>> {
        absent_as_default(fs::read(&self.index))
    }

    /// Returns `None` if a crash or a removal has taken the record's line.
    pub(super) fn read(&self, record: &IndexRecord) -> io::Result<Option<StoredEvent>> {
        let [_, _, l0, l1, o0, o1, o2, o3, ..] = *record;
        let mut line = Vec::new();
        let read = File::open(&self.lines).and_then(|mut file| {
            file.seek(SeekFrom::Start(u32::from_be_bytes([o0, o1, o2, o3]).into()))?;
            file.take(u16::from_be_bytes([l0, l1]).into()).read_to_end(&mut line)
        });
        absent_as_default(read)?;
        let event = serde_json::from_slice::<StoredEvent>(&line).ok();
        Ok(event.filter(|event| event.position() == position_of(record)))
    }

    pub(super) fn remove(&self) -> io::Result<()> {
        absent_as_default(fs::remove_file(&self.lines))?;
        absent_as_default(fs::remove_file(&self.index))
    }
}

/// The whole records of an index, in the order of their arrival.
pub(super) const fn records_in(index: &[u8]) -> &[IndexRecord] {
    index.as_chunks().0
}

/// The day of a file and its number of events, if it is an index.
pub(super) fn count_in(file: &DirEntry) -> Option<(i64, usize)> {
    let name = file.file_name();
    let (day, extension) = name.to_str()?.split_once('.')?;
    if extension != INDEX_EXTENSION {
        return None;
    }
    Some((day.parse().ok()?, file.metadata().ok()?.len() as usize / RECORD_BYTES))
}

/// Different labels may have the same.
pub(super) fn label_digest(label: &str) -> [u8; 2] {
    let [first, second, ..] = id_of(label).into_bytes();
    [first, second]
}

pub(super) const fn date_of(record: &IndexRecord) -> i64 {
    let [_, _, _, _, _, _, _, _, a, b, c, d, e, f, g, h, ..] = *record;
    i64::from_be_bytes([a, b, c, d, e, f, g, h])
}

pub(super) fn position_of(record: &IndexRecord) -> EventPosition {
    EventPosition { date: date_of(record), id: Uuid::from_bytes(record.last_chunk().copied().unwrap_or_default()) }
}

fn absent_as_default<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}
