//! Turns path names into folder names that this system keeps apart.
//!
//! Windows reserves some names, drops trailing dots and ignores case. The first two are escaped. Case is kept, so that
//! recordings stay where MediaMTX puts them; of two paths that differ only in case, the first one gets the folder.
//! The rule on case also holds on macOS.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use weft_proto::id::PathName;
use weft_proto::recording::{FileTemplate, TemplateError, windows_name};

use super::fs::HAS_WINDOWS_NAMES;

/// Whether the system's default file system ignores case.
const IGNORES_CASE: bool = cfg!(any(windows, target_os = "macos"));

/// Reads a `recordPath` by this system's rules.
pub fn template(text: &str, extension: &str) -> Result<FileTemplate, TemplateError> {
    if HAS_WINDOWS_NAMES { FileTemplate::for_windows(text, extension) } else { FileTemplate::new(text, extension) }
}

/// The relative folder of a path.
pub fn folder_of(path: &PathName) -> Cow<'_, str> {
    if HAS_WINDOWS_NAMES { windows_name(path) } else { path.as_str().into() }
}

/// Writes a file's name with this system's separator, for other programs.
pub fn native(file: &str) -> String {
    file.replace('/', std::path::MAIN_SEPARATOR_STR)
}

/// Fails with `InvalidFilename` if a part of `folder` below `root` exists with different case. Blocks.
pub fn check_case(root: &Path, folder: &Path) -> io::Result<()> {
    match IGNORES_CASE.then(|| other_case(root, folder)).flatten() {
        Some(other) => Err(io::Error::new(
            io::ErrorKind::InvalidFilename,
            format!("the folder `{other}` has the same name apart from case, which this system ignores"),
        )),
        None => Ok(()),
    }
}

fn other_case(root: &Path, folder: &Path) -> Option<String> {
    let mut parent = if root == Path::new("") { Path::new(".") } else { root }.to_owned();
    for part in folder.strip_prefix(root).ok()? {
        let names = parent.read_dir().ok()?.flatten().map(|entry| entry.file_name());
        let similar: Vec<_> = names.filter(|name| name.eq_ignore_ascii_case(part)).collect();
        if !similar.iter().any(|name| name == part) {
            return Some(similar.first()?.to_string_lossy().into_owned());
        }
        parent.push(part);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_folder_with_other_case() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("Yard/Gate")).unwrap();
        let other = |folder| other_case(root.path(), &root.path().join(folder));
        assert_eq!(other("yard/Gate").as_deref(), Some("Yard"));
        assert_eq!(other("Yard/GATE/2026").as_deref(), Some("Gate"));
        assert_eq!(["Yard/Gate", "Yard/Gate/2026", "Yard/door", ""].map(other), [const { None }; 4]);
    }
}
