//! The audit trail's files. Each class has a current and a previous one, with a line of JSON for each entry. Blocks.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use weft_base::unreadable::is_absent;
use weft_cluster::sys::{create_private_folder, private_file_options};

use super::AuditEntry;
use super::journal::EntryClass;
use crate::limits::AUDIT_FILE_BYTES_MAX;

/// The files of one class.
pub(super) struct AuditFiles<'a> {
    folder: &'a Path,
    current: PathBuf,
    previous: PathBuf,
}

impl<'a> AuditFiles<'a> {
    pub(super) fn new(folder: &'a Path, class: EntryClass) -> Self {
        let file = |extension| folder.join(class.name()).with_extension(extension);
        Self { folder, current: file("jsonl"), previous: file("old.jsonl") }
    }

    /// Appends all entries or none. If they do not fit, the current file replaces the previous one.
    pub(super) fn append<'e>(&self, entries: impl Iterator<Item = &'e AuditEntry>) -> io::Result<()> {
        let mut lines = Vec::new();
        for entry in entries {
            serde_json::to_writer(&mut lines, entry)?;
            lines.push(b'\n');
        }
        create_private_folder(self.folder)?;
        if self.current.metadata().is_ok_and(|file| file.len() + lines.len() as u64 >= AUDIT_FILE_BYTES_MAX) {
            fs::rename(&self.current, &self.previous)?;
        }
        // Windows cannot truncate a file that is open for appending.
        let mut file = private_file_options().read(true).write(true).create(true).open(&self.current)?;
        let length = file.seek(SeekFrom::End(0))?;
        if length > 0 && !ends_with_newline(&mut file)? {
            lines.insert(0, b'\n');
        }
        file.write_all(&lines).inspect_err(|_| drop(file.set_len(length)))
    }

    /// Adds the selected entries to `found`, newest first, until it has `limit`. Damaged lines are skipped.
    pub(super) fn find(
        &self,
        is_selected: impl Fn(&AuditEntry) -> bool,
        limit: usize,
        found: &mut Vec<AuditEntry>,
    ) -> io::Result<()> {
        for file in [&self.current, &self.previous] {
            if found.len() >= limit || is_absent(file) {
                continue;
            }
            let mut bytes = Vec::new();
            File::open(file)?.take(2 * AUDIT_FILE_BYTES_MAX).read_to_end(&mut bytes)?;
            let entries = bytes.rsplit(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
            found.extend(entries.filter(&is_selected).take(limit - found.len()));
        }
        Ok(())
    }
}

/// A power cut can leave half a line. Afterwards, the file's position is at its end.
fn ends_with_newline(file: &mut File) -> io::Result<bool> {
    let mut last = [0];
    file.seek(SeekFrom::End(-1))?;
    file.read_exact(&mut last)?;
    Ok(last == *b"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(files: &AuditFiles<'_>, numbers: std::ops::Range<u64>) {
        let entries = numbers.map(|count| AuditEntry { count, detail: "x".repeat(1000), ..AuditEntry::default() });
        files.append(Vec::from_iter(entries).iter()).unwrap();
    }

    fn all(files: &AuditFiles<'_>) -> Vec<u64> {
        let mut found = Vec::new();
        files.find(|_| true, usize::MAX, &mut found).unwrap();
        found.iter().rev().map(|entry| entry.count).collect()
    }

    #[test]
    fn class_keeps_its_newest_entries_within_its_size() {
        let folder = tempfile::tempdir().unwrap();
        let [staff, viewing] = [EntryClass::Staff, EntryClass::Viewing].map(|it| AuditFiles::new(folder.path(), it));
        append(&staff, 0..1);
        (0..50).for_each(|batch| append(&viewing, batch * 100..(batch + 1) * 100));
        let kept = all(&viewing);
        assert!((1..3300).contains(&kept[0]) && kept.iter().copied().eq(kept[0]..5000));
        assert!([&viewing.current, &viewing.previous].iter().all(|it| it.metadata().unwrap().len() <= 2_000_000));
        assert_eq!(all(&staff), [0]);
    }

    #[test]
    fn torn_line_costs_only_itself() {
        let folder = tempfile::tempdir().unwrap();
        let files = AuditFiles::new(folder.path(), EntryClass::Staff);
        append(&files, 0..2);
        File::options().write(true).open(&files.current).unwrap().set_len(1500).unwrap();
        append(&files, 2..3);
        assert_eq!(all(&files), [0, 2]);
    }
}
