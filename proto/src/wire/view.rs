//! The requests with which an edge follows its view: its part of the replicated state.
//!
//! The edge says what it has, and a core node responds once that is out of date. The core node keeps nothing that the
//! next request depends on, so the edge can turn to another at any time. The cluster defines the bytes of an update.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};

use super::entry::NodeId;

/// The Raft roles that an edge needs to know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct CentreStatus {
    /// The leader, if the sender is in contact with a quorum.
    pub leader: Option<NodeId>,
    /// The current term.
    pub term: u64,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
}

/// The version of a view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ViewCursor {
    /// The cluster's epoch base. Indexes with different bases cannot be compared.
    pub base: u64,
    /// The log index up to which the view is current.
    pub index: u64,
    /// A digest of the scope that it was made for, or zeros if the edge needs a whole view.
    pub scope: [u8; 16],
    /// A digest of its settings, or zeros if it has none.
    pub settings: [u8; 16],
}

/// Asks for the changes to a view. The response waits until there are any.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ViewRequest {
    /// The view that the edge has.
    pub cursor: ViewCursor,
    /// An index that the edge is waiting for. Reaching it counts as a change.
    pub wanted: u64,
    /// The roles that the edge knows.
    pub centre: CentreStatus,
    /// Whether the edge has already replaced its Raft log with a view.
    pub has_view: bool,
}

/// The response to a [`ViewRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ViewResponse {
    /// The current roles.
    pub centre: CentreStatus,
    /// The view's version once the update is applied.
    pub cursor: ViewCursor,
    /// The size of the update, which is 0 if only the version has changed.
    pub total: u64,
    /// The update's first bytes.
    pub bytes: Vec<u8>,
}

/// Asks for more bytes of the latest update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ViewPartRequest {
    /// The version that the update leads to.
    pub cursor: ViewCursor,
    /// The number of bytes that the edge has.
    pub offset: u64,
}
