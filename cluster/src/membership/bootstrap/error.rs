//! Why a node cannot bootstrap.

use std::io;

use crate::identity::IdentityError;
use crate::membership::exit::MemberExit;
use crate::mesh::JoinError;
use crate::raft::StartError;
use crate::storage::LOST_LOG_ADVICE;

/// Why a node cannot bootstrap.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BootstrapError {
    /// The join request failed.
    #[error("cannot join the cluster: {0}")]
    Join(#[from] JoinError),
    /// The node is a member, but its certificate is invalid and could not be renewed.
    #[error(
        "this node no longer has a valid certificate ({0}). If it is still a member, start it once with `weft --join \
         TOKEN`, using a token from `weft cluster token`; if it was removed, give it a new data folder as well"
    )]
    Renewal(JoinError),
    /// A key rotation step arrived out of order.
    #[error("the previous step of the key rotation is missing")]
    NoStep,
    /// A key or certificate is invalid.
    #[error("cannot set up this node's certificate: {0}")]
    Identity(#[from] IdentityError),
    /// A disk or network error.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// Raft failed to start.
    #[error("{0}")]
    Start(#[from] StartError),
    /// The node already has data, and clusters never merge.
    #[error(
        "this node already has data and cannot join another cluster by itself: it has footage, settings from the API, \
         or other members. Let the others join this node, or run `weft cluster leave` here first"
    )]
    HasData,
    /// A core node has forgotten its votes and entries. It could undo a decision, or found its cluster a second time.
    #[error("the Raft log in the data folder is missing or empty: {LOST_LOG_ADVICE}")]
    LostLog,
    /// A peer has seen that the node's log or incarnation went back, and the node has no means to join again.
    #[error(
        "this node's data folder is outdated, as after a restore from a disk snapshot: start it once with `weft --join \
         TOKEN`, using a token from `weft cluster token`. It then joins as a new member, and keeps its recordings"
    )]
    Outdated,
    /// The node stopped being a member before it was ready, for example an edge that was turned away for good.
    #[error("{0}")]
    Ended(MemberExit),
    /// The node has no writable data folder.
    #[error("a cluster node needs a writable data folder")]
    NoDisk,
    /// A pool node has no means to join.
    #[error("a pool node needs `--join` with a token from `weft cluster token --pool`, or `cluster.bootstrap`")]
    NoPoolToken,
    /// The cluster does not accept a pool node's token or secret.
    #[error(
        "cannot join the pool: the token or secret was revoked, has expired or belongs to another cluster; `weft cluster \
         token --pool` creates a token"
    )]
    BadPoolToken,
}
