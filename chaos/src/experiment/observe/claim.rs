//! The record of one claim.

use std::ops::Range;

/// A claim of a path by a node. Each node claims a path at most once.
#[derive(Clone, Debug)]
pub(crate) struct ClaimRecord {
    pub(crate) path: String,
    pub(crate) node: String,
    /// Interval from the RECORD request to its response.
    pub(crate) time: Range<u64>,
    pub(crate) is_granted: bool,
    /// The owner and epoch that the node reported right afterwards. A competing claim may already have won.
    pub(crate) ownership: Option<(String, u64)>,
    /// When `ownership` was read. The claim only counts as returned at this time, because a node may renew its epoch.
    pub(crate) read_ns: u64,
}

impl ClaimRecord {
    pub(super) fn epoch(&self) -> Option<u64> {
        self.ownership.as_ref().filter(|(owner, _)| self.is_granted && *owner == self.node).map(|(_, epoch)| *epoch)
    }
}
