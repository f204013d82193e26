//! An edge's check-in: the one request that it makes before it connects, to learn whether it holds its identity.
//!
//! A counter on disk cannot tell a restart from a copy of the disk. So the cluster assigns an edge's incarnation, and
//! only while no other box responds under the current one. The exchange follows the hellos of an
//! [acquaintance](super::hello::ConnectionPurpose::Acquaintance).

use core::net::SocketAddr;

use bincode::{Decode, Encode};

use super::entry::{MemberInfo, NodeId};
use super::hello::ClusterId;
use super::messages;
use super::view::CentreStatus;

messages! {
    /// The messages of a check-in.
    CheckInMessage {
        /// From the edge.
        1 => Request(CheckIn),
        /// From the core node.
        2 => Response(CheckInResponse),
    }
}

/// An edge's request for an incarnation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct CheckIn {
    /// The information that it advertises.
    pub facts: MemberInfo,
    /// The incarnation that this process was given earlier, or 0.
    pub held: u64,
    /// The lowest incarnation that it has certainly not used.
    pub floor: u64,
    /// Whether it has links with a majority of the voters. Without them, it would only be declared down again.
    pub is_linked: bool,
    /// Whether it has already replaced its Raft log with a view.
    pub has_view: bool,
    /// Whether it was refused as a copy, and still leaves the identity to an absent holder.
    pub is_copy: bool,
    /// Whether its line is metered.
    pub is_metered: bool,
}

/// The response to a [`CheckIn`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CheckInResponse {
    /// The process holds the identity.
    Granted(EdgeGrant),
    /// Only release 0.5.0 sends this, while a member holds the protocol level down. It counts as [`Self::NotNow`].
    UseLog,
    /// The cluster has no quorum, or does not know yet whether the holder is gone.
    NotNow,
    /// The box must stay out.
    Refused(EdgeRefusal),
}

/// An edge's incarnation, and all that it needs in order to connect.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EdgeGrant {
    /// The incarnation.
    pub incarnation: u64,
    /// The cluster's id, which changes with a recovery.
    pub cluster: ClusterId,
    /// The cluster's epoch base, which tells the logs before and after a recovery apart.
    pub base: u64,
    /// A log index at which the incarnation is committed.
    pub index: u64,
    /// The core nodes and their addresses.
    pub cores: Vec<(NodeId, String)>,
    /// The leader and the voters.
    pub centre: CentreStatus,
}

/// Why a box with a valid certificate is not let in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Encode, Decode)]
#[non_exhaustive]
pub enum EdgeRefusal {
    /// Another box responds under this identity.
    #[error("another box with the same data folder is running; give the copy its own name and a new token")]
    InUse,
    /// The other box has gone silent, and may be restarting.
    #[error("another box with the same data folder was running a moment ago; the copy takes over if it stays away")]
    Reserved,
    /// The data folder was started under another name than this one.
    #[error("the data folder belongs to the edge `{0}`; set `cluster.node` to that name, or use a new token")]
    Renamed(String),
    /// The cluster was restored from a backup, and does not count the box as a member.
    #[error("the cluster was restored from a backup; let the box in with `weft cluster approve`")]
    Unapproved,
    /// The edge was removed.
    #[error("the edge was removed from the cluster; it needs a new token")]
    Removed,
}

impl EdgeRefusal {
    /// A stable word for metrics and the API.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::InUse | Self::Reserved => "duplicate",
            Self::Renamed(_) => "renamed",
            Self::Unapproved => "unapproved",
            Self::Removed => "removed",
        }
    }
}

/// A box that a core node has refused. The core nodes tell each other, so that each can show it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusedBox {
    /// The id in its certificate.
    pub node: NodeId,
    /// The information that it advertises.
    pub facts: MemberInfo,
    /// The address that its request came from.
    pub address: SocketAddr,
    /// The reason.
    pub refusal: EdgeRefusal,
}
