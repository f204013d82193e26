//! The names of user accounts, for messages.

use std::path::Path;

/// The account of this process.
pub fn current() -> String {
    std::env::var("USERNAME").unwrap_or_else(|_| "of this process".to_owned())
}

/// Always `None`, because a file's access list decides, and not its owner.
pub const fn owner(_: &Path) -> Option<String> {
    None
}
