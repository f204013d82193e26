//! Keeps the log on the disk, through times in which the disk cannot be written.
//!
//! After a failed write nobody knows what of it is on the disk, nor what the system believes to be there. So from then on the log
//! is kept in memory, nothing of it counts, and it is written anew as a whole, into a file of its own that takes the place of the old
//! one: what was acknowledged before is in both. Where the node is alone nobody relies on it, and what comes meanwhile counts.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{error, info};

use super::DiskFaults;
use super::log_file::LogFile;
use crate::raft::{DiskFailure, DiskImage, Write, WriteCallback};

/// How often it is tried again: whoever has made room looks whether it helps.
const AGAIN: Duration = Duration::from_secs(1);

/// An attempt takes this part of the time at most: a log of 60 MB that finds no room is not written all the time.
const REST: u32 = 10;

/// What others may know of the disk.
#[derive(Debug, Default)]
pub(super) struct DiskHealth {
    alone: AtomicBool,
    cause: Mutex<Option<String>>,
    pub(super) faults: DiskFaults,
}

impl DiskHealth {
    pub(super) fn stand_alone(&self) {
        self.alone.store(true, Ordering::Release);
    }

    pub(super) fn failure(&self) -> Option<DiskFailure> {
        let cause = self.cause.lock().clone()?;
        Some(DiskFailure { cause, waits: !self.alone.load(Ordering::Acquire) })
    }
}

/// The log, in the file and in memory.
pub(super) struct DurableLog {
    path: PathBuf,
    /// Kept open while it cannot be written: no other process may take the folder meanwhile.
    file: LogFile,
    image: Option<DiskImage>,
    health: Arc<DiskHealth>,
    /// Those whose writes are not on the disk yet.
    waiting: Vec<WriteCallback>,
    /// When it is tried again; none while all is well.
    again_at: Option<Instant>,
}

impl DurableLog {
    pub(super) fn open(path: &Path, health: Arc<DiskHealth>) -> io::Result<Self> {
        let file = LogFile::open(path)?;
        // Of an attempt that a process did not live to end.
        let _ = fs::remove_file(fresh(path));
        Ok(Self { path: path.into(), file, image: None, health, waiting: Vec::new(), again_at: None })
    }

    /// What is there.
    pub(super) fn load(&mut self) -> io::Result<DiskImage> {
        Ok(self.image()?.clone())
    }

    fn image(&mut self) -> io::Result<&mut DiskImage> {
        if self.image.is_none() {
            self.image = Some(self.file.load()?);
        }
        self.image.as_mut().ok_or_else(|| io::Error::other("the Raft log is not loaded"))
    }

    /// Makes writes durable, all or none, and tells those who wait; where that cannot be, later.
    pub(super) fn commit(&mut self, writes: Vec<Write>, waiting: Vec<WriteCallback>) {
        let image = match self.image() {
            Ok(image) => image,
            Err(error) => return waiting.into_iter().for_each(|done| done(Err(io::Error::other(error.to_string())))),
        };
        writes.iter().for_each(|write| image.apply(write.clone()));
        self.waiting.extend(waiting);
        if self.again_at.is_none() {
            match self.file.write(writes, &self.health.faults) {
                Ok(()) => return self.tell(),
                Err(error) => self.fail(&error),
            }
        }
        if self.health.alone.load(Ordering::Acquire) {
            self.tell();
        }
        if self.again_at.is_some_and(|at| Instant::now() >= at) {
            self.mend();
        }
    }

    /// All that was written counts.
    fn tell(&mut self) {
        self.waiting.drain(..).for_each(|done| done(Ok(())));
    }

    fn fail(&mut self, cause: &io::Error) {
        let folder = self.path.parent().unwrap_or(&self.path).display();
        let meanwhile = match self.health.alone.load(Ordering::Acquire) {
            true => "publishers are accepted, but configuration changes are not",
            false => "streams continue, but this node accepts no new publishers",
        };
        error!(
            "the data folder {folder} cannot be written: {cause}. Free some space or repair the disk; the node \
             recovers by itself. Until then {meanwhile}"
        );
        *self.health.cause.lock() = Some(format!("the data folder cannot be written: {cause}"));
        self.again_at = Some(Instant::now() + AGAIN);
    }

    /// How long until it is to be tried again; `None` while all is well.
    pub(super) fn rest(&self) -> Option<Duration> {
        self.again_at.map(|at| at.saturating_duration_since(Instant::now()))
    }

    /// Tries to write the whole log anew.
    pub(super) fn mend(&mut self) {
        let begun = Instant::now();
        match self.rewrite() {
            Ok(file) => {
                self.file = file;
                self.again_at = None;
                *self.health.cause.lock() = None;
                info!("the data folder can be written again: the Raft log is complete");
                self.tell();
            }
            Err(_) => {
                let _ = fs::remove_file(fresh(&self.path));
                self.again_at = Some(Instant::now() + AGAIN.max(begun.elapsed() * REST));
            }
        }
    }

    fn rewrite(&mut self) -> io::Result<LogFile> {
        let path = fresh(&self.path);
        let _ = fs::remove_file(&path);
        let file = LogFile::open(&path)?;
        let faults = self.health.faults.clone();
        faults.around(|| file.fill(self.image()?))?;
        fs::rename(&path, &self.path)?;
        self.path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())?;
        Ok(file)
    }
}

/// Where the log is written anew.
fn fresh(path: &Path) -> PathBuf {
    path.with_extension("new")
}

#[cfg(test)]
#[path = "durable_log_test.rs"]
mod tests;
