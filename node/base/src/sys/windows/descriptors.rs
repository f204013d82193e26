//! Windows has no limit on open handles that a node could reach.

use std::io;

/// Returns `None`, because there is no limit.
pub const fn limit() -> Option<u64> {
    None
}

/// Returns `None`, because the number matters only under a limit.
pub const fn count() -> Option<u64> {
    None
}

/// Returns false.
pub const fn are_exhausted(_: &io::Error) -> bool {
    false
}
