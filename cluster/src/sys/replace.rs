//! The one way to write a small file: whole or not at all. Blocks.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;

use super::{inherit_owner, replace_file, sync_file};
use crate::state_files::Durability;

/// The extension of a file that is still being written.
const DRAFT_EXTENSION: &str = "new";

/// Replaces `file` with one that has these bytes, and the permissions that `options` give it. Other threads and nodes
/// may do the same at the same time.
pub fn write_whole(file: &Path, bytes: &[u8], mut options: OpenOptions, durability: Durability) -> io::Result<()> {
    let draft = file.with_added_extension(format!("{:016x}.{DRAFT_EXTENSION}", rand::random::<u64>()));
    let mut out = options.write(true).create_new(true).open(&draft)?;
    inherit_owner(&out, file);
    let written = out.write_all(bytes).and_then(|()| match durability {
        Durability::Synced => {
            sync_file(&out)?;
            // Windows cannot rename an open file.
            drop(out);
            replace_file(&draft, file)
        }
        Durability::Unsynced => {
            drop(out);
            fs::rename(&draft, file)
        }
    });
    if written.is_err() {
        let _ = fs::remove_file(&draft);
    }
    written
}

/// Removes the drafts of these files that a crash has left in a folder. No other process may be writing there.
pub(crate) fn remove_drafts(folder: &Path, is_own: impl Fn(&str) -> bool) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let stem = name.to_str().and_then(|name| name.strip_suffix(DRAFT_EXTENSION)?.strip_suffix('.'));
        if stem.and_then(|stem| stem.rsplit_once('.')).is_some_and(|(file, _)| is_own(file)) {
            // A draft that stays only takes some space.
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn failed_write_leaves_no_draft() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir_all(folder.path().join("taken/inside")).unwrap();
        for durability in [Durability::Synced, Durability::Unsynced] {
            write_whole(&folder.path().join("taken"), b"x", OpenOptions::new(), durability).unwrap_err();
            write_whole(&folder.path().join("free"), b"x", OpenOptions::new(), durability).unwrap();
            assert_eq!(names(folder.path()), ["free", "taken"]);
        }
    }

    #[test]
    fn only_own_drafts_are_removed() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["node.key", "node.key.00ff.new", "weft.yml.new"] {
            fs::write(folder.path().join(name), "").unwrap();
        }
        remove_drafts(folder.path(), |name| name == "node.key");
        assert_eq!(names(folder.path()), ["node.key", "weft.yml.new"]);
    }
}
