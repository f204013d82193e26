//! The log file. It is rotated by size, and reopened if a tool such as logrotate moves it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use weft_base::sys::fs::is_named;
use weft_config::LogRotation;

pub(super) struct LogFile {
    path: PathBuf,
    rotation: Option<LogRotation>,
    file: File,
    bytes: u64,
    checked_at: Instant,
}

impl LogFile {
    /// Opens the file for appending, creating it if necessary.
    pub(super) fn open(path: &Path, rotation: Option<LogRotation>) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).open(path)?;
        // Only rotate regular files: `/dev/stdout` is a symlink and must not be renamed.
        let rotation = rotation.filter(|_| fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_file()));
        Ok(Self { path: path.to_owned(), rotation, bytes: file.metadata()?.len(), file, checked_at: Instant::now() })
    }

    /// Appends a line. If reopening or rotating fails, it keeps writing to the old file.
    pub(super) fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.checked_at.elapsed() >= CHECK_INTERVAL {
            self.checked_at = Instant::now();
            let _ = self.follow_changes();
        }
        let is_full = |rotation: &LogRotation| self.bytes > 0 && self.bytes + line.len() as u64 > rotation.bytes_max;
        if let Some(rotation) = self.rotation.filter(is_full) {
            let _ = self.rotate(rotation.keep);
        }
        self.bytes += line.len() as u64;
        self.file.write_all(line)
    }

    fn follow_changes(&mut self) -> io::Result<()> {
        self.bytes = self.file.metadata()?.len();
        if !is_named(&self.file, &self.path) {
            *self = Self::open(&self.path, self.rotation)?;
        }
        Ok(())
    }

    fn rotate(&mut self, keep: u32) -> io::Result<()> {
        let older = |number: u32| self.path.with_added_extension(number.to_string());
        // Shift only up to the first unused number, so that repeated failures delete nothing.
        let last = (1..keep).find(|number| !older(*number).exists()).unwrap_or(keep);
        (1..last).rev().try_for_each(|number| fs::rename(older(number), older(number + 1)))?;
        fs::rename(&self.path, older(1))?;
        *self = Self::open(&self.path, self.rotation)?;
        Ok(())
    }
}

/// How often to check whether the file was moved. A few extra lines in the old file are harmless.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    fn contents(path: &Path) -> [String; 4] {
        ["", "1", "2", "3"].map(|number| fs::read_to_string(path.with_added_extension(number)).unwrap_or_default())
    }

    #[test]
    fn reopens_moved_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("weft.log");
        let mut log = LogFile::open(&path, None).unwrap();
        log.write(b"one").unwrap();
        fs::rename(&path, path.with_added_extension("1")).unwrap();
        log.checked_at -= CHECK_INTERVAL;
        log.write(b"two").unwrap();
        assert_eq!(contents(&path), ["two", "one", "", ""]);
    }

    #[test]
    fn rotates_whole_lines_across_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("weft.log");
        for lines in [&["aa", "bb", "cc"][..], &["dd", "too long", "ee"]] {
            let mut log = LogFile::open(&path, Some(LogRotation { bytes_max: 5, keep: 2 })).unwrap();
            lines.iter().for_each(|line| log.write(line.as_bytes()).unwrap());
        }
        assert_eq!(contents(&path), ["ee", "too long", "ccdd", ""]);
    }
}
