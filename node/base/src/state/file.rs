//! One file of the data folder, and the two kinds of content.

use std::marker::PhantomData;
use std::{fs, io};

use serde::Serialize;
use serde::de::DeserializeOwned;
use weft_cluster::DiskReserve;
use weft_cluster::state_files::{Importance, StateEntry};
use weft_cluster::sys::{private_file_options, replace_file, write_whole};
use weft_cluster::task::{BlockingTask, spawn_blocking};

use super::DataFolder;
use crate::{json, unreadable};

/// A file of the data folder that holds a `T`: JSON, or plain bytes for `[u8]`. Only the node's user can read it. All
/// methods block, except [`Self::save_in_background`].
#[derive(Debug)]
pub struct StateFile<T: ?Sized> {
    folder: DataFolder,
    entry: StateEntry,
    content: PhantomData<fn(&T)>,
}

/// How a value is stored.
pub trait StateContent {
    /// The result of reading it.
    type Owned;

    /// Returns the file's content.
    fn encode(&self) -> io::Result<Vec<u8>>;

    /// Invalid content is [`io::ErrorKind::InvalidData`].
    fn decode(bytes: Vec<u8>) -> io::Result<Self::Owned>;
}

impl<T: StateContent + ?Sized> StateFile<T> {
    /// Refers to a file, which need not exist.
    pub fn new(folder: &DataFolder, entry: StateEntry) -> Self {
        Self { folder: folder.clone(), entry, content: PhantomData }
    }

    /// Reads a file that the caller cannot do without. An error names the file, the account and the remedy.
    pub fn read(&self) -> io::Result<Option<T::Owned>> {
        self.read_content().map_err(|error| {
            let path = self.folder.path().map(|folder| folder.join(self.entry)).unwrap_or_default();
            io::Error::new(error.kind(), unreadable::explain("read", &path, &error))
        })
    }

    /// Reads a file that the caller can do without. A failure becomes a problem.
    pub fn load(&self) -> Option<T::Owned> {
        self.read_content().inspect_err(|error| self.folder.note_read_failure(self.entry, error)).ok().flatten()
    }

    /// Replaces the file, whole or not at all. The caller reports a failure.
    pub fn write(&self, value: &T) -> io::Result<()> {
        self.write_bytes(&value.encode()?)
    }

    /// Like [`Self::write`], but a failure becomes a problem. Returns whether the write has succeeded.
    pub fn save(&self, value: &T) -> bool {
        self.save_encoded(value.encode())
    }

    /// Like [`Self::save`], on another thread. The result need not be awaited.
    pub fn save_in_background(&self, value: &T) -> BlockingTask<bool> {
        let file = StateFile::<[u8]>::new(&self.folder, self.entry);
        let bytes = value.encode();
        spawn_blocking(move || file.save_encoded(bytes))
    }

    /// Deletes the file, if it exists.
    pub fn remove(&self) -> io::Result<()> {
        let Some(path) = self.folder.destination(self.entry)? else { return Ok(()) };
        if !unreadable::is_absent(&path) {
            fs::remove_file(path)?;
        }
        self.folder.note_success(self.entry);
        Ok(())
    }

    /// Keeps the file under a name with this further extension, so that the next write does not destroy it.
    pub fn set_aside(&self, extension: &str) -> io::Result<()> {
        let Some(path) = self.folder.destination(self.entry)? else { return Ok(()) };
        replace_file(&path, &path.with_added_extension(extension))
    }

    /// Opens a file that has been written, to append to it; `None` if nothing may be written.
    pub fn open_to_append(&self) -> Option<fs::File> {
        fs::File::options().append(true).open(self.folder.writable(self.entry)?).ok()
    }

    fn read_content(&self) -> io::Result<Option<T::Owned>> {
        let Some(folder) = self.folder.path() else { return Ok(None) };
        json::read_bytes(&folder.join(self.entry))?.map(T::decode).transpose()
    }

    fn save_encoded(&self, bytes: io::Result<Vec<u8>>) -> bool {
        let written = bytes.and_then(|bytes| self.write_bytes(&bytes));
        written.inspect_err(|error| self.folder.note_write_failure(self.entry, error)).is_ok()
    }

    fn write_bytes(&self, bytes: &[u8]) -> io::Result<()> {
        let Some(path) = self.folder.destination(self.entry)? else { return Ok(()) };
        if self.folder.is_unread(self.entry) {
            return Err(io::Error::other(format!("{} could not be read, and is left alone", path.display())));
        }
        let write = || write_whole(&path, bytes, private_file_options(), self.entry.durability);
        match (self.entry.importance, self.folder.path()) {
            (Importance::Vital, Some(folder)) => DiskReserve::in_folder(folder).retry(write)?,
            _ => write()?,
        }
        self.folder.note_success(self.entry);
        Ok(())
    }
}

impl<T: ?Sized> Clone for StateFile<T> {
    fn clone(&self) -> Self {
        Self { folder: self.folder.clone(), entry: self.entry, content: PhantomData }
    }
}

impl<T: Serialize + DeserializeOwned> StateContent for T {
    type Owned = T;

    fn encode(&self) -> io::Result<Vec<u8>> {
        Ok(serde_json::to_vec(self)?)
    }

    fn decode(bytes: Vec<u8>) -> io::Result<T> {
        json::parse(&bytes)
    }
}

impl StateContent for [u8] {
    type Owned = Vec<u8>;

    fn encode(&self) -> io::Result<Vec<u8>> {
        Ok(self.to_vec())
    }

    fn decode(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        Ok(bytes)
    }
}
