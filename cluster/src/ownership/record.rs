//! The replicated record of one path.

use bincode::{Decode, Encode};
use weft_proto::id::Epoch;
use weft_proto::wire::entry::{ClaimId, NodeId, PublisherKind};

/// A node that owns a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Owner {
    /// The claim that was granted, with the node and its incarnation.
    pub claim: ClaimId,
    /// The kind of publisher that feeds the path.
    pub kind: PublisherKind,
}

/// A publisher that is waiting to take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Standby {
    /// The claim that is granted when it takes over.
    pub claim: ClaimId,
    /// Lower ranks take over first. Ties go to the earlier registration.
    pub rank: u8,
}

/// The replicated state of one path.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PathRecord {
    /// The epoch of the last change of owner.
    pub epoch: Epoch,
    /// The owner, or `None` while the record is only kept for its origin time.
    pub owner: Option<Owner>,
    /// The origin (zero) of the path time, in Unix microseconds.
    pub born_micros: i64,
    /// The standbys, in takeover order.
    pub standbys: Vec<Standby>,
}

impl PathRecord {
    /// Returns the first eligible node that has a standby. A source should move there: that node is connected already, and
    /// the camera may not allow a third connection.
    pub fn standby_among(&self, is_eligible: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        self.standbys.iter().map(|standby| standby.claim.node).find(|node| is_eligible(*node))
    }

    /// Returns the owning node.
    pub fn owner_node(&self) -> Option<NodeId> {
        self.owner.map(|owner| owner.claim.node)
    }
}
