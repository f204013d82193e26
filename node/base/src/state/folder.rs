//! A node's data folder: where it is, whether it may be written, and which of its files have failed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf, absolute};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tracing::warn;
use weft_cluster::state_files::{self, Importance, StateEntry};

use crate::unreadable::{self, is_absent};

/// A handle to a data folder. Clones share it. The default is that of an ephemeral node, which has no folder: every file
/// is absent, and writes succeed without any effect.
#[derive(Clone, Debug, Default)]
pub struct DataFolder(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// Absolute, so that messages can be understood from any working directory.
    path: Option<PathBuf>,
    unwritable: OnceLock<Unwritable>,
    faults: Mutex<BTreeMap<&'static str, StateFault>>,
}

/// The treatment of writes in a folder that could not be written when the node started.
#[derive(Clone, Copy, Debug)]
enum Unwritable {
    /// It has state, and a change would be undone by the next start.
    Refuse,
    /// It has none, so the node runs like an ephemeral one.
    Discard,
}

/// The latest failure of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateFault {
    /// The file or folder.
    pub path: PathBuf,
    /// The operation and its error.
    pub cause: String,
    /// The advice for the operator.
    pub remedy: String,
    /// Whether it has content that this process has not seen, and therefore must not replace.
    is_unread: bool,
}

impl DataFolder {
    /// Refers to a folder, which need not exist.
    pub fn at(path: &Path) -> Self {
        let path = absolute(path).unwrap_or_else(|_| path.to_owned());
        Self(Arc::new(Shared { path: Some(path), ..Shared::default() }))
    }

    /// Where it is; `None` on an ephemeral node.
    pub fn path(&self) -> Option<&Path> {
        self.0.path.as_deref()
    }

    /// Tries to read every entry, before a node starts. Fails for a vital one, and remembers the others. Blocks.
    pub fn check(&self) -> io::Result<()> {
        let Some(folder) = self.path() else { return Ok(()) };
        for entry in stateful_entries() {
            let path = folder.join(entry);
            let Err(error) = try_to_read(&path, folder) else { continue };
            if entry.importance == Importance::Vital {
                return Err(io::Error::new(error.kind(), unreadable::explain("read", &path, &error)));
            }
            self.note_read_failure(entry, &error);
        }
        Ok(())
    }

    /// Whether any node has left state here. Blocks.
    pub fn has_state(&self) -> bool {
        self.path().is_some_and(|folder| stateful_entries().any(|entry| !is_absent(&folder.join(entry))))
    }

    /// Makes all further writes fail.
    pub fn refuse_writes(&self) {
        let _ = self.0.unwritable.set(Unwritable::Refuse);
    }

    /// Makes all further writes succeed without any effect.
    pub fn discard_writes(&self) {
        let _ = self.0.unwritable.set(Unwritable::Discard);
    }

    /// The path of an entry that its owner writes by itself; `None` if nothing may be written.
    pub fn writable(&self, entry: StateEntry) -> Option<PathBuf> {
        self.destination(entry).ok().flatten()
    }

    /// The entries whose latest use has failed.
    pub fn faults(&self) -> Vec<StateFault> {
        self.0.faults.lock().values().cloned().collect()
    }

    /// Notes the result of a write by an entry's owner. A failure is a problem until the next success.
    pub fn note_write(&self, entry: StateEntry, result: &io::Result<()>) {
        match result {
            Ok(()) => self.note_success(entry),
            Err(error) => self.note_write_failure(entry, error),
        }
    }

    /// Where an entry is written; `None` if the write is to be discarded.
    pub(super) fn destination(&self, entry: StateEntry) -> io::Result<Option<PathBuf>> {
        match self.0.unwritable.get() {
            None => Ok(self.path().map(|folder| folder.join(entry))),
            Some(Unwritable::Discard) => Ok(None),
            Some(Unwritable::Refuse) => {
                Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "the data folder is read-only"))
            }
        }
    }

    pub(super) fn is_unread(&self, entry: StateEntry) -> bool {
        self.0.faults.lock().get(entry.name).is_some_and(|fault| fault.is_unread)
    }

    pub(super) fn note_read_failure(&self, entry: StateEntry, error: &io::Error) {
        let is_damaged = error.kind() == io::ErrorKind::InvalidData;
        self.note_failure(entry, "read", error, !is_damaged);
    }

    /// The failures of a read-only folder and of an unread file have been reported already.
    pub(super) fn note_write_failure(&self, entry: StateEntry, error: &io::Error) {
        if self.0.unwritable.get().is_none() && !self.is_unread(entry) {
            self.note_failure(entry, "write", error, false);
        }
    }

    pub(super) fn note_success(&self, entry: StateEntry) {
        self.0.faults.lock().remove(entry.name);
    }

    fn note_failure(&self, entry: StateEntry, verb: &str, error: &io::Error, is_unread: bool) {
        let Some(folder) = self.path() else { return };
        let path = folder.join(entry);
        // A write replaces the file, which takes access to the folder.
        let mut remedy = unreadable::remedy(if verb == "write" { folder } else { &path }, error);
        if verb == "read" {
            remedy += ", and restart the node";
        }
        let cause = format!("the user {} cannot {verb} it: {error}", crate::sys::account::current());
        let fault = StateFault { path, cause, remedy, is_unread };
        let previous = self.0.faults.lock().insert(entry.name, fault.clone());
        if previous.is_none() {
            warn!("{}: {}; {}", fault.path.display(), fault.cause, fault.remedy);
        }
    }
}

fn stateful_entries() -> impl Iterator<Item = StateEntry> {
    state_files::ALL.iter().copied().filter(|entry| entry.importance != Importance::Scratch)
}

fn try_to_read(path: &Path, folder: &Path) -> io::Result<()> {
    if is_absent(path) {
        // A link to a disk that is not mounted hides everything.
        return if is_absent(folder) { Ok(()) } else { folder.metadata().map(drop) };
    }
    if path.is_dir() { fs::read_dir(path).map(drop) } else { File::open(path)?.read(&mut [0]).map(drop) }
}
