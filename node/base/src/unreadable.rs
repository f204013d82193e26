//! Tells a file that is absent from one that cannot be reached, and explains the second case. Blocks.

use std::io::{self, ErrorKind};
use std::path::{Path, absolute};

use crate::sys::account;

/// Whether a name certainly leads nowhere. `Path::exists` would say that of a file in a closed folder too, and of a link
/// to a disk that is not mounted.
pub fn is_absent(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory))
}

/// Describes why this process cannot use `path`, and what to do about it. `verb` is what it tried, such as "read".
pub fn explain(verb: &str, path: &Path, error: &io::Error) -> String {
    let path = absolute(path).unwrap_or_else(|_| path.to_owned());
    format!("cannot {verb} {} as the user {}: {error}; {}", path.display(), account::current(), remedy(&path, error))
}

/// Returns advice for an error. The path must be absolute.
pub fn remedy(path: &Path, error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::PermissionDenied => {
            // Everything below a closed folder is invisible, so the last visible name is the one that refuses.
            let obstacle = path.ancestors().find(|path| path.metadata().is_ok()).unwrap_or(path);
            let contents = if obstacle.is_dir() { " and its files" } else { "" };
            let user = account::current();
            let advice = format!("give {user} access to {}{contents}", obstacle.display());
            match account::owner(obstacle) {
                Some(owner) if owner != user => format!("{advice}, or run Weft as its owner, {owner}"),
                _ => advice,
            }
        }
        ErrorKind::NotFound if !is_absent(path) => "restore the target of this link, or mount its disk".to_owned(),
        ErrorKind::NotFound => "check its name".to_owned(),
        ErrorKind::InvalidData | ErrorKind::IsADirectory => "repair it, or delete it to do without it".to_owned(),
        ErrorKind::ReadOnlyFilesystem => "repair its disk, or mount that for writing".to_owned(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free some space".to_owned(),
        _ => "check it and its disk".to_owned(),
    }
}
