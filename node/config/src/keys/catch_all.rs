//! The entries of `paths` that match every name.

/// The name of the catch-all entry.
pub(crate) const ALL_OTHERS: &str = "all_others";

/// The entries that match every name. Only one of them is allowed.
pub(crate) const CATCH_ALLS: [&str; 3] = ["all", ALL_OTHERS, "~^.*$"];

/// Whether an entry matches every name.
pub(crate) fn is_catch_all(name: &str) -> bool {
    CATCH_ALLS.contains(&name)
}
