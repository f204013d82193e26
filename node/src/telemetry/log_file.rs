//! The log file: rotated by size, and opened anew when somebody has moved it away, as logrotate does.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::config::LogRotation;
use crate::sys::fs::is_same_file;

pub(super) struct LogFile {
    path: PathBuf,
    rotation: Option<LogRotation>,
    file: File,
    bytes: u64,
    looked_at: Instant,
}

impl LogFile {
    /// Opens it at its end, and makes it if it is not there.
    pub(super) fn open(path: &Path, rotation: Option<LogRotation>) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).open(path)?;
        // `/dev/stdout` is a link, and is not to be renamed.
        let rotation = rotation.filter(|_| fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_file()));
        Ok(Self { path: path.to_owned(), rotation, bytes: file.metadata()?.len(), file, looked_at: Instant::now() })
    }

    /// Where no new file can be had, the old one is better than none.
    pub(super) fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.looked_at.elapsed() >= LOOK_EVERY {
            self.looked_at = Instant::now();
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
        let own = self.file.metadata()?;
        self.bytes = own.len();
        if !fs::metadata(&self.path).is_ok_and(|there| is_same_file(&own, &there)) {
            *self = Self::open(&self.path, self.rotation)?;
        }
        Ok(())
    }

    fn rotate(&mut self, keep: u32) -> io::Result<()> {
        let older = |number: u32| self.path.with_added_extension(number.to_string());
        // Up to the first free number only, so that a rotation that fails again and again deletes nothing.
        let last = (1..keep).find(|number| !older(*number).exists()).unwrap_or(keep);
        (1..last).rev().try_for_each(|number| fs::rename(older(number), older(number + 1)))?;
        fs::rename(&self.path, older(1))?;
        *self = Self::open(&self.path, self.rotation)?;
        Ok(())
    }
}

/// A line more in a file that was moved does no harm.
const LOOK_EVERY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    fn contents(path: &Path) -> [String; 4] {
        ["", "1", "2", "3"].map(|number| fs::read_to_string(path.with_added_extension(number)).unwrap_or_default())
    }

    #[test]
    fn a_file_that_was_moved_away_is_begun_anew() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("weft.log");
        let mut log = LogFile::open(&path, None).unwrap();
        log.write(b"one").unwrap();
        fs::rename(&path, path.with_added_extension("1")).unwrap();
        log.looked_at -= LOOK_EVERY;
        log.write(b"two").unwrap();
        assert_eq!(contents(&path), ["two", "one", "", ""]);
    }

    #[test]
    fn a_full_file_is_rotated_between_lines_and_across_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("weft.log");
        for lines in [&["aa", "bb", "cc"][..], &["dd", "too long", "ee"]] {
            let mut log = LogFile::open(&path, Some(LogRotation { bytes_max: 5, keep: 2 })).unwrap();
            lines.iter().for_each(|line| log.write(line.as_bytes()).unwrap());
        }
        assert_eq!(contents(&path), ["ee", "too long", "ccdd", ""]);
    }
}
