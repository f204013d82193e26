//! Keeps the files of running downloads open between their reads, so that deleting a segment does not cut them off.
//!
//! Reads come as separate requests, possibly from other nodes, so a file counts as in use for a while after each.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_base::sys::descriptors;

use crate::limits::{RECORDING_HELD_FILES_DIVISOR, RECORDING_HELD_FILES_MAX};

/// How long a file stays open after a read. The disk space of a deleted file is freed that much later.
const HOLD: Duration = Duration::from_secs(30);

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A file whose position belongs to the holder of the lock.
pub(super) type SharedFile = Arc<Mutex<File>>;

/// The files of running downloads. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct HeldFiles(Arc<Mutex<HeldState>>);

#[derive(Default)]
struct HeldState {
    /// The files and the times of their last use, by name.
    files: BTreeMap<String, (SharedFile, Instant)>,
    is_sweeping: bool,
}

impl HeldFiles {
    /// Opens a file and holds it. If it has been deleted, returns the held one. Blocks.
    pub(super) fn open(&self, name: &str) -> io::Result<SharedFile> {
        let opened = File::open(name);
        let mut held = self.0.lock();
        let file = match (opened, held.files.get(name)) {
            (Ok(file), _) => Arc::new(Mutex::new(file)),
            (Err(error), Some((file, _))) if error.kind() == ErrorKind::NotFound => file.clone(),
            (Err(error), _) => return Err(error),
        };
        if !held.is_sweeping {
            let files = self.clone();
            held.is_sweeping = thread::Builder::new().name("held-files".into()).spawn(move || files.sweep()).is_ok();
        }
        let replaced = held.is_sweeping.then(|| held.files.insert(name.to_owned(), (file.clone(), Instant::now())));
        let is_full = held.files.len() > held_files_max();
        let oldest =
            is_full.then(|| held.files.iter().min_by_key(|(_, (_, used))| *used).map(|(name, _)| name.clone()));
        let evicted = oldest.flatten().and_then(|name| held.files.remove(&name));
        // Closing a deleted file frees its blocks, which takes time.
        drop(held);
        drop((replaced, evicted));
        Ok(file)
    }

    /// Gives up the files that have been deleted, which frees their space. Blocks.
    pub(crate) fn close_deleted(&self) {
        let names: Vec<_> = self.0.lock().files.keys().cloned().collect();
        for name in names.iter().filter(|name| !Path::new(name).exists()) {
            // It is closed outside the lock.
            let _file = self.0.lock().files.remove(name);
        }
    }

    /// Closes unused files until none is left.
    fn sweep(&self) {
        loop {
            thread::sleep(SWEEP_INTERVAL);
            let mut held = self.0.lock();
            let unused: Vec<_> = held.files.extract_if(.., |_, (_, used)| used.elapsed() >= HOLD).collect();
            let is_empty = held.files.is_empty();
            held.is_sweeping = !is_empty;
            drop(held);
            drop(unused);
            if is_empty {
                return;
            }
        }
    }
}

/// One client can read many files within [`HOLD`], and must not take the descriptors that recorders need.
fn held_files_max() -> usize {
    let share = descriptors::limit().unwrap_or(u64::MAX) / RECORDING_HELD_FILES_DIVISOR;
    share.min(RECORDING_HELD_FILES_MAX as u64) as usize
}
