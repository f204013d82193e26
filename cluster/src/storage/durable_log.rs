//! Keeps the log durable across periods in which the disk cannot be written.
//!
//! After a failed write, the state of both the file and the page cache is unknown. The log is then kept in memory and
//! no write is acknowledged until the whole log has been rewritten to a new file that replaces the old one. Both files
//! contain every earlier acknowledged write. A standalone node keeps acknowledging, because no peer relies on it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::{error, info, warn};

use super::health::DiskHealth;
use super::log_file::LogFile;
use crate::raft::{DiskImage, Write, WriteCallback};

/// The retry interval. It is short because an operator who frees space expects a prompt recovery.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Retries take at most a tenth of the time, so that a 60 MB log is not rewritten continuously on a full disk.
const RETRY_BACKOFF: u32 = 10;

/// An idle log stores its commit index after this long. A node that restarts without a quorum applies only that much.
const FLUSH_AFTER: Duration = Duration::from_secs(2);

/// The log, in the file and in memory.
pub(super) struct DurableLog {
    path: PathBuf,
    /// Stays open after a failure, so that its lock keeps other processes out of the folder.
    file: LogFile,
    image: Option<DiskImage>,
    health: Arc<DiskHealth>,
    /// The callbacks of writes that are not durable yet.
    waiting: Vec<WriteCallback>,
    /// The time of the next retry, or `None` while the disk works.
    retry_at: Option<Instant>,
}

impl DurableLog {
    pub(super) fn open(path: &Path, health: Arc<DiskHealth>) -> io::Result<Self> {
        let file = LogFile::open(path)?;
        // Remove the leftover of an interrupted rewrite.
        let _ = fs::remove_file(fresh(path));
        Ok(Self { path: path.into(), file, image: None, health, waiting: Vec::new(), retry_at: None })
    }

    /// Like [`Self::open`] for an edge, whose log is only a cache: a damaged one is replaced with an empty one.
    pub(super) fn open_or_discard(path: &Path, health: &Arc<DiskHealth>) -> io::Result<Self> {
        let open = || {
            let mut log = Self::open(path, health.clone())?;
            log.image()?;
            Ok::<_, io::Error>(log)
        };
        match open() {
            Ok(log) => return Ok(log),
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => return Err(error),
            Err(_) => warn!("{} cannot be read, and is replaced: an edge does not need it", path.display()),
        }
        fs::remove_file(path)?;
        open()
    }

    /// Replaces the log with an empty file, unless it is empty. Deleted entries would stay in the old file's free pages.
    pub(super) fn erase(&mut self) -> io::Result<()> {
        if *self.image()? == DiskImage::default() && self.retry_at.is_none() {
            return Ok(());
        }
        let before = self.image.replace(DiskImage::default());
        self.file = self.rewrite().inspect_err(|_| self.image = before)?;
        self.retry_at = None;
        self.health.set_failure(None);
        self.acknowledge();
        Ok(())
    }

    /// Returns the stored log.
    pub(super) fn load(&mut self) -> io::Result<DiskImage> {
        Ok(self.image()?.clone())
    }

    fn image(&mut self) -> io::Result<&mut DiskImage> {
        if self.image.is_none() {
            self.image = Some(self.file.load()?);
        }
        self.image.as_mut().ok_or_else(|| io::Error::other("the Raft log is not loaded"))
    }

    /// Commits the writes atomically and runs their callbacks. After a failure, the callbacks wait for the rewrite.
    pub(super) fn commit(&mut self, writes: Vec<Write>, waiting: Vec<WriteCallback>) {
        let image = match self.image() {
            Ok(image) => image,
            Err(error) => return waiting.into_iter().for_each(|done| done(Err(io::Error::other(error.to_string())))),
        };
        writes.iter().for_each(|write| image.apply(write.clone()));
        self.waiting.extend(waiting);
        if self.retry_at.is_none() {
            match self.file.write(writes, &self.health) {
                Ok(()) => return self.acknowledge(),
                Err(error) => self.fail(&error),
            }
        }
        if self.health.is_alone() {
            self.acknowledge();
        }
        if self.retry_at.is_some_and(|at| Instant::now() >= at) {
            self.recover();
        }
    }

    /// Acknowledges all pending writes.
    fn acknowledge(&mut self) {
        self.waiting.drain(..).for_each(|done| done(Ok(())));
    }

    fn fail(&mut self, cause: &io::Error) {
        let folder = self.path.parent().unwrap_or(&self.path).display();
        let meanwhile = match self.health.is_alone() {
            true => "publishers are accepted, but configuration changes are not",
            false => "streams continue, but this node accepts no new publishers",
        };
        error!(
            "the data folder {folder} cannot be written: {cause}. Free some space or repair the disk; the node \
             recovers by itself. Until then {meanwhile}"
        );
        self.health.set_failure(Some(format!("the data folder cannot be written: {cause}")));
        self.retry_at = Some(Instant::now() + RETRY_INTERVAL);
    }

    /// The time until the next retry, or `None` while the disk works.
    pub(super) fn retry_in(&self) -> Option<Duration> {
        self.retry_at.map(|at| at.saturating_duration_since(Instant::now()))
    }

    /// How long the log may be idle before [`Self::on_idle`] is due.
    pub(super) fn idle_timeout(&self) -> Option<Duration> {
        self.retry_in().or_else(|| self.file.has_deferred().then_some(FLUSH_AFTER))
    }

    pub(super) fn on_idle(&mut self) {
        if self.retry_at.is_some() {
            self.recover();
        } else if let Err(error) = self.file.flush(&self.health) {
            self.fail(&error);
        }
    }

    /// Tries to rewrite the whole log.
    fn recover(&mut self) {
        let begun = Instant::now();
        match self.rewrite() {
            Ok(file) => {
                self.file = file;
                self.retry_at = None;
                self.health.set_failure(None);
                info!("the data folder can be written again: the Raft log is complete");
                self.acknowledge();
            }
            Err(_) => {
                let _ = fs::remove_file(fresh(&self.path));
                self.retry_at = Some(Instant::now() + RETRY_INTERVAL.max(begun.elapsed() * RETRY_BACKOFF));
            }
        }
    }

    fn rewrite(&mut self) -> io::Result<LogFile> {
        let path = fresh(&self.path);
        let _ = fs::remove_file(&path);
        let file = LogFile::open(&path)?;
        let health = self.health.clone();
        health.write(|| file.fill(self.image()?))?;
        crate::sys::replace_file(&path, &self.path)?;
        Ok(file)
    }
}

/// Returns the path of the temporary file for a rewrite.
fn fresh(path: &Path) -> PathBuf {
    path.with_extension("new")
}

#[cfg(test)]
#[path = "durable_log_test.rs"]
mod tests;
