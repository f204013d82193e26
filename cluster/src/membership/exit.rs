//! Why a node stops taking part in its cluster.

/// Why a node stopped participating in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemberExit {
    /// A newer process with this node's id has come up.
    #[error("another process with this node's id has started")]
    Superseded,
    /// An older process with this node's id is still running.
    #[error("another process with this node's id is running")]
    Duplicate,
    /// A peer knows a later state of this node than its data folder has.
    #[error(
        "this node's data folder is outdated, as after a restore from a disk snapshot: the node has forgotten votes or \
         entries, so it must join again as a new member"
    )]
    Outdated,
    /// Raft's task has panicked.
    #[error(
        "Raft has crashed on this node. If that happens again, its log contradicts the cluster's, as after other nodes \
         were restored from disk snapshots: run `weft cluster leave --force` here, and let the node join again"
    )]
    Crashed,
    /// The node was removed.
    #[error("the node was removed from the cluster")]
    Removed,
    /// The cluster uses a protocol level that this release does not support.
    #[error("this node does not support the cluster's protocol level: upgrade it to a newer version of Weft")]
    TooOld,
    /// The control port or the relay port no longer receives.
    #[error("a UDP port of the cluster has failed: restart the node")]
    PortFailed,
    /// This pool node is no longer a member.
    #[error("the cluster has forgotten this pool node: it was cut off or removed, or its token was revoked")]
    Forgotten,
    /// This pool node cannot tell whether it is still a member.
    #[error("this pool node has reached no core node for a minute")]
    Abandoned,
}
