//! The Raft log on disk: a redb file with one table for entries and one for metadata.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::ops::Bound;
use std::path::Path;

use redb::backends::{FileBackend, InMemoryBackend};
use redb::{
    Database, DatabaseError, Durability, ReadableDatabase, ReadableTable, StorageBackend as _, StorageError,
    TableDefinition,
};

use super::LOST_LOG_ADVICE;
use super::health::DiskHealth;
use super::reserve::{DiskReserve, ReserveBackend};
use crate::failpoints::NO_FSYNC;
use crate::raft::{DiskImage, Write};
use crate::sys;

const ENTRIES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("entries");
const REST: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("rest");

const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";
const SNAPSHOT: &str = "snapshot";

/// The page cache size. The log is read once at startup and then only appended to, so more would go unused.
const CACHE_BYTES: usize = 4 << 20;

/// The open file. Locked against other processes by redb.
pub(super) struct LogFile {
    database: Database,
    /// A commit index that has not been written yet.
    deferred: Option<Write>,
}

impl LogFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let reserve = DiskReserve::in_folder(path.parent().unwrap_or(path));
        let open = || sys::private_file_options().read(true).write(true).create(true).truncate(false).open(path);
        let file = reserve.retry(open)?;
        let is_new = file.metadata()?.len() == 0;
        let backend = ReserveBackend { file: FileBackend::new(file), reserve };
        let builder = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(backend);
        let database = builder.map_err(|error| opening(path, error)).inspect_err(|error| {
            // A file that a full disk has left unfinished would look damaged at the next start.
            if is_new && error.kind() != io::ErrorKind::ResourceBusy {
                let _ = fs::remove_file(path);
            }
        })?;
        Ok(Self { database, deferred: None })
    }

    /// Reads the log without writing to its file. It works on a copy in memory, because redb must repair a file that was
    /// not closed.
    pub(super) fn read_copy(path: &Path) -> io::Result<DiskImage> {
        let mut file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(DiskImage::default()),
            file => file?,
        };
        // redb locks ranges of bytes, which a lock on the whole file would not notice.
        let lock = FileBackend::new(file.try_clone()?);
        if matches!(lock.try_lock_shared_range(Bound::Unbounded, Bound::Unbounded), Ok(false)) {
            return Err(opening(path, DatabaseError::DatabaseAlreadyOpen));
        }
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let copy = InMemoryBackend::new();
        copy.set_len(bytes.len() as u64)?;
        copy.write(0, &bytes)?;
        drop(bytes);
        let builder = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(copy);
        Self { database: builder.map_err(|error| opening(path, error))?, deferred: None }.load()
    }

    pub(super) fn load(&self) -> io::Result<DiskImage> {
        self.read().map_err(io::Error::other)
    }

    fn read(&self) -> Result<DiskImage, redb::Error> {
        let mut image = DiskImage::default();
        let transaction = self.database.begin_read()?;
        match transaction.open_table(REST) {
            Ok(rest) => {
                let get = |key: &str| Ok::<_, redb::Error>(rest.get(key)?.map(|value| value.value().to_vec()));
                image.vote = get(VOTE)?;
                image.committed = get(COMMITTED)?;
                image.purged = get(PURGED)?;
                image.snapshot = get(SNAPSHOT)?;
            }
            // A new file has no tables.
            Err(redb::TableError::TableDoesNotExist(_)) => return Ok(image),
            Err(error) => return Err(error.into()),
        }
        for entry in transaction.open_table(ENTRIES)?.iter()? {
            let (index, bytes) = entry?;
            image.log.insert(index.value(), bytes.value().to_vec());
        }
        Ok(image)
    }

    /// Commits the writes atomically. After a failure the file's state is unknown, and it must not be written again.
    pub(super) fn write(&mut self, mut writes: Vec<Write>, health: &DiskHealth) -> io::Result<()> {
        // The commit index is deferred until the next durable write. A non-durable transaction would not survive a
        // crash either, and would use the CPU just when a claim is being answered.
        if writes.iter().all(|write| matches!(write, Write::Committed(_))) {
            self.deferred = writes.pop().or(self.deferred.take());
            return Ok(());
        }
        writes.splice(..0, self.deferred.take());
        let is_awaited = writes.iter().any(|write| match write {
            Write::Committed(_) => false,
            Write::Append(_) => !NO_FSYNC.is_on(),
            _ => true,
        });
        let commit = |durability| self.commit(writes, durability).map_err(io::Error::other);
        if is_awaited { health.write(|| commit(Durability::Immediate)) } else { commit(Durability::None) }
    }

    /// Whether a commit index waits for the next durable write.
    pub(super) const fn has_deferred(&self) -> bool {
        self.deferred.is_some()
    }

    /// Writes that commit index now.
    pub(super) fn flush(&mut self, health: &DiskHealth) -> io::Result<()> {
        let Some(committed) = self.deferred.take() else { return Ok(()) };
        health.write(|| self.commit(vec![committed], Durability::Immediate).map_err(io::Error::other))
    }

    /// Durably writes a whole log into an empty file.
    pub(super) fn fill(&self, image: &DiskImage) -> io::Result<()> {
        self.put(image).map_err(io::Error::other)
    }

    fn put(&self, image: &DiskImage) -> Result<(), redb::Error> {
        let mut transaction = self.database.begin_write()?;
        transaction.set_durability(Durability::Immediate)?;
        {
            let mut entries = transaction.open_table(ENTRIES)?;
            for (index, bytes) in &image.log {
                entries.insert(index, bytes.as_slice())?;
            }
            let mut rest = transaction.open_table(REST)?;
            let DiskImage { vote, committed, purged, snapshot, .. } = image;
            for (key, value) in [(VOTE, vote), (COMMITTED, committed), (PURGED, purged), (SNAPSHOT, snapshot)] {
                if let Some(value) = value {
                    rest.insert(key, value.as_slice())?;
                }
            }
        }
        transaction.commit()?;
        Ok(())
    }

    fn commit(&self, writes: Vec<Write>, durability: Durability) -> Result<(), redb::Error> {
        let mut transaction = self.database.begin_write()?;
        transaction.set_durability(durability)?;
        {
            let mut entries = transaction.open_table(ENTRIES)?;
            let mut rest = transaction.open_table(REST)?;
            for write in writes {
                match write {
                    Write::Append(appended) => {
                        for (index, bytes) in appended {
                            entries.insert(index, bytes.as_slice())?;
                        }
                    }
                    Write::TruncateAfter(last) => {
                        entries.retain_in(last.map_or(0, |last| last + 1).., |_, _| false)?;
                    }
                    Write::Purge(upto, name) => {
                        entries.retain_in(..=upto, |_, _| false)?;
                        rest.insert(PURGED, name.as_slice())?;
                    }
                    Write::Vote(vote) => drop(rest.insert(VOTE, vote.as_slice())?),
                    Write::Committed(committed) => drop(rest.insert(COMMITTED, committed.as_slice())?),
                    Write::Snapshot(snapshot) => drop(rest.insert(SNAPSHOT, snapshot.as_slice())?),
                }
            }
        }
        transaction.commit()?;
        Ok(())
    }
}

impl Drop for LogFile {
    fn drop(&mut self) {
        if let Some(committed) = self.deferred.take() {
            // If this fails, the next process learns the commit index from the leader.
            let _ = self.commit(vec![committed], Durability::Immediate);
        }
    }
}

fn opening(path: &Path, error: DatabaseError) -> io::Error {
    match error {
        DatabaseError::DatabaseAlreadyOpen => {
            io::Error::new(io::ErrorKind::ResourceBusy, "another process uses this data folder")
        }
        other if is_damage(&other) => io::Error::other(format!("{}: {other}: {LOST_LOG_ADVICE}", path.display())),
        DatabaseError::Storage(StorageError::Io(error)) => error,
        other => io::Error::other(format!("{}: {other}", path.display())),
    }
}

fn is_damage(error: &DatabaseError) -> bool {
    match error {
        DatabaseError::Storage(StorageError::Corrupted(_)) => true,
        DatabaseError::Storage(StorageError::Io(error)) => {
            matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
        }
        _ => false,
    }
}
