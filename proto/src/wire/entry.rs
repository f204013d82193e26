//! Raft log entries and their results.
//!
//! A released variant is never changed. Changes need a new variant at the end, which is only proposed once every member
//! supports it ([`Entry::RaiseLevel`]). The cluster's state machine defines what each entry does.

use core::fmt;
use std::sync::Arc;

use bincode::{Decode, Encode};

use crate::id::{Epoch, PathName};

/// A node's permanent ID, chosen at random when it joins and never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct NodeId(pub u64);

impl NodeId {
    /// The upper half of every pool node's ID. Other nodes take theirs from a UUID, where it begins with the bits `10`.
    const POOL_PREFIX: u64 = 0xf000_0001;

    /// Returns the ID of a pool node.
    pub const fn in_pool(number: u32) -> Self {
        Self(Self::POOL_PREFIX << 32 | number as u64)
    }

    /// Whether the ID is reserved for pool nodes. A certificate names the ID, so it shows this role even to a node that
    /// has not heard of its holder, or has forgotten it.
    pub const fn is_pool(self) -> bool {
        self.0 >> 32 == Self::POOL_PREFIX
    }
}

impl From<u64> for NodeId {
    fn from(id: u64) -> Self {
        Self(id)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Identifies one incarnation's request to own a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct ClaimId {
    /// The claiming node.
    pub node: NodeId,
    /// The claiming node's incarnation.
    pub incarnation: u64,
    /// The claim's sequence number. Claims that a planner makes for the node start at [`ClaimId::PLANNED`].
    pub number: u64,
}

impl ClaimId {
    /// The first number for claims made on a node's behalf, so that they never collide with its own.
    pub const PLANNED: u64 = 1 << 63;
}

/// The information that a node advertises about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct MemberInfo {
    /// A human-readable name, which need not be unique.
    pub name: String,
    /// The address that other nodes connect to.
    pub address: String,
    /// The host name advertised to clients.
    pub public_host: String,
    /// Rack, site or region.
    pub zone: String,
    /// The software version, for display.
    pub version: String,
    /// The highest protocol level that the node supports.
    pub level: u32,
    /// Whether the node only votes and carries no media.
    pub witness: bool,
}

/// The kind of publisher that feeds a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PublisherKind {
    /// A client that pushes media. Only the client can restore the stream, by reconnecting.
    Pushed,
    /// A source that any node can pull.
    Pulled,
}

/// The SHA-256 of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct TokenHash(pub [u8; 32]);

/// A join token as presented in one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PresentedToken {
    /// The token's hash.
    pub hash: TokenHash,
    /// The SHA-256 of the accompanying certificate request. It distinguishes a retry after a lost response from another
    /// node that reuses the token.
    pub request: [u8; 32],
    /// The proposer's wall clock, in microseconds since 1970.
    pub now_micros: i64,
}

/// A command in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Entry {
    /// Raises the lower bound for epochs. Proposed at formation, restore and forced recovery with at least the current
    /// time in microseconds since 1970, so that no epoch is reused even though the log restarts.
    RaiseBase {
        /// The new lower bound.
        base: u64,
    },
    /// Activates a protocol level.
    RaiseLevel {
        /// The new level, which every member must support.
        level: u32,
    },
    /// Adds a node to the cluster.
    Join {
        /// The node's self-chosen ID, which must be unused.
        node: NodeId,
        /// The information that the node advertises.
        facts: MemberInfo,
        /// The join token; `None` for founding members.
        token: Option<PresentedToken>,
    },
    /// Removes a node from the cluster.
    Remove {
        /// The node to remove.
        node: NodeId,
    },
    /// Records that a member has started, and releases the paths of its earlier incarnations.
    NodeUp {
        /// The member that started.
        node: NodeId,
        /// Its new incarnation.
        incarnation: u64,
        /// The information that it now advertises.
        facts: MemberInfo,
    },
    /// Declares a member down after a majority has lost contact with it. Has no effect if it has since restarted.
    NodeDown {
        /// The unreachable member.
        node: NodeId,
        /// The unreachable incarnation.
        incarnation: u64,
        /// The new owners of its paths. Part of the entry, so that the plan survives if the proposer also fails.
        plan: Vec<PathMove>,
    },
    /// Stops or resumes accepting new publishers on a member.
    Drain {
        /// The member to drain or resume.
        node: NodeId,
        /// Its current incarnation.
        incarnation: u64,
        /// Whether it is drained from now on.
        drained: bool,
    },
    /// Requests ownership of a path for a local publisher.
    Claim {
        /// Stays the same across retries.
        id: ClaimId,
        /// The path to claim.
        path: PathName,
        /// The kind of publisher.
        kind: PublisherKind,
        /// The claimant's wall clock in microseconds since 1970. Becomes the creation time of a new path.
        now_micros: i64,
        /// Whether to take the path from its current owner, if any.
        take_over: bool,
    },
    /// Gives up ownership of a path.
    Release {
        /// The path to release.
        path: PathName,
        /// The epoch being released.
        epoch: Epoch,
    },
    /// Removes a path without publishers or readers, including its creation time.
    Forget {
        /// The path to remove.
        path: PathName,
        /// The path's last epoch.
        epoch: Epoch,
    },
    /// Registers a standby publisher.
    AddStandby {
        /// The claim that is granted when the standby takes over.
        id: ClaimId,
        /// The standby's path.
        path: PathName,
        /// The takeover order; lower ranks go first.
        rank: u8,
    },
    /// Unregisters a standby that has disconnected.
    RemoveStandby {
        /// The standby's claim.
        id: ClaimId,
        /// The standby's path.
        path: PathName,
    },
    /// Hands a path from a suspect owner to a standby. Has no effect if the owner has changed.
    Promote {
        /// The path to hand over.
        path: PathName,
        /// The epoch being replaced.
        epoch: Epoch,
        /// The standby's claim.
        id: ClaimId,
    },
    /// Adds a single-use join token.
    AddToken {
        /// The token's hash. The token itself is not stored.
        hash: TokenHash,
        /// The expiry time in microseconds since 1970.
        expires_micros: i64,
    },
    /// Replaces the shared configuration.
    Configure {
        /// The revision that the author saw; 0 for the first.
        expected: u64,
        /// The complete configuration, which the cluster does not interpret.
        document: String,
    },
    /// Sets the key with which all nodes sign and verify client tokens. Only the first such entry takes effect.
    Seal {
        /// A random key.
        key: TokenSigningKey,
    },
    /// Adds a single-use join token that makes its node an edge for good. Level 3.
    AddEdgeToken {
        /// The token's hash.
        hash: TokenHash,
        /// The expiry time in microseconds since 1970.
        expires_micros: i64,
    },
    /// Records that a node has reached a source that others could not. Level 3.
    SourceFound {
        /// The path that the source feeds.
        path: PathName,
        /// The node that reached it.
        node: NodeId,
        /// The nodes that tried before, each with its error.
        failures: Vec<(NodeId, String)>,
    },
    /// Changes single items of the shared configuration. Level 4.
    Amend(Arc<Amendment>),
    /// Changes an edge's rights, or the tokens for edges. Level 5.
    Fleet(Arc<FleetChange>),
    /// Admits a pool node, or changes the tokens for them. Level 6.
    Pool(Arc<PoolChange>),
    /// A no-op that stands in for a future release's entry in rolling upgrade tests.
    #[cfg(debug_assertions)]
    NextLevel(super::next_level::NextLevelEntry),
}

impl Entry {
    /// Whether the entry changes the shared configuration.
    pub const fn is_configuration(&self) -> bool {
        matches!(self, Self::Configure { .. } | Self::Amend(_))
    }
}

/// A change to the edges or their tokens. A scope is a list of patterns for path names.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum FleetChange {
    /// Adds a single-use token for an edge with a scope.
    AddScopedToken {
        /// The token's hash.
        hash: TokenHash,
        /// The expiry time in microseconds since 1970.
        expires_micros: i64,
        /// The scope of the edge that joins with it.
        scope: Vec<String>,
    },
    /// Adds a token that admits several edges, each with an empty scope.
    AddSharedToken {
        /// The token's hash.
        hash: TokenHash,
        /// The expiry time in microseconds since 1970.
        expires_micros: i64,
        /// The number of edges that it admits.
        uses: u32,
    },
    /// Revokes a join token of any kind, or all of them.
    RevokeTokens(Option<TokenHash>),
    /// Replaces an edge's scope.
    SetScope {
        /// The edge.
        node: NodeId,
        /// Its new scope.
        scope: Vec<String>,
    },
    /// Records whether an edge's line is metered.
    SetMetered {
        /// The edge.
        node: NodeId,
        /// Whether the voters monitor it at the slow pace.
        is_metered: bool,
    },
    /// Makes a box with a valid certificate a member again, after a restore.
    Approve {
        /// The id in its certificate.
        node: NodeId,
        /// Its name and zone.
        facts: MemberInfo,
        /// Its scope.
        scope: Vec<String>,
    },
}

/// A change to the pool nodes or their tokens. A pool node leaves by [`Entry::Remove`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PoolChange {
    /// Adds a token that admits any number of pool nodes.
    AddToken {
        /// The token's hash.
        hash: TokenHash,
        /// The expiry time in microseconds since 1970.
        expires_micros: i64,
    },
    /// Revokes a token, and removes the nodes that it has admitted.
    RevokeToken(TokenHash),
    /// Adds a pool node.
    Join {
        /// The node's self-chosen ID.
        node: NodeId,
        /// The information that the node advertises.
        facts: MemberInfo,
        /// The token's hash; `None` if the proposer has checked the cluster's secret instead.
        token: Option<TokenHash>,
        /// The SHA-256 of the certificate request, by which a retry is recognized.
        request: [u8; 32],
        /// The proposer's wall clock, in microseconds since 1970.
        now_micros: i64,
    },
}

/// A change to the items of the shared configuration. The cluster interprets neither their keys nor their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Amendment {
    /// The revision that the author saw; 0 for the first.
    pub expected: u64,
    /// Whether it conflicts with every concurrent change, instead of only those that touch the same items.
    pub is_exclusive: bool,
    /// The ID and fingerprint of each request that it carries out. The first ID identifies the amendment itself.
    pub requests: Vec<(String, String)>,
    /// A description for the history.
    pub note: String,
    /// The changed items.
    pub items: Vec<ItemChange>,
}

/// An item's key and value. `None` means that the item does not exist.
pub type ItemChange = (Arc<str>, Option<Arc<str>>);

impl Amendment {
    /// Returns its approximate encoded size.
    pub fn bytes(&self) -> usize {
        let items = self.items.iter().map(|(key, value)| key.len() + value.as_deref().map_or(0, str::len));
        let requests = self.requests.iter().map(|(id, fingerprint)| id.len() + fingerprint.len());
        // A length prefix takes one byte for a short string, and three for a long one.
        self.note.len() + items.chain(requests).map(|bytes| bytes + 5).sum::<usize>()
    }
}

/// A shared secret for signing client tokens. It does not grant access to the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct TokenSigningKey(pub [u8; 32]);

impl fmt::Debug for TokenSigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenSigningKey(<redacted>)")
    }
}

/// The reassignment of a failed node's path to a new owner.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PathMove {
    /// The path to move.
    pub path: PathName,
    /// The epoch that the planner saw. If it has changed, the path is left without an owner.
    pub epoch: Epoch,
    /// The new owner.
    pub to: NodeId,
    /// The new owner's claim: a standby's, or one that the planner created for a pulled source.
    pub claim: ClaimId,
}

/// The result of applying an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum EntryResponse {
    /// The entry was applied.
    Done,
    /// The claim was granted with this epoch.
    Owned(Epoch),
    /// The configuration has this revision.
    Revision(u64),
    /// The entry was rejected and changed nothing.
    Refused(EntryRefusal),
}

/// The reason an entry was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Encode, Decode)]
#[non_exhaustive]
pub enum EntryRefusal {
    /// No such member.
    #[error("the node is not a member of the cluster")]
    NotAMember,
    /// The id has been used.
    #[error("the node's id has been used before")]
    IdUsed,
    /// The member has restarted, or the entry refers to another incarnation.
    #[error("the node's incarnation has changed")]
    OtherIncarnation,
    /// The member is down or drained.
    #[error("the node does not accept publishers")]
    NotServing,
    /// Another node owns the path.
    #[error("another node owns the path")]
    Owned(NodeId),
    /// The path has a different epoch, or no owner.
    #[error("the path's epoch has changed")]
    OtherEpoch,
    /// The claim is too old for its outcome to be remembered.
    #[error("the claim has expired")]
    Expired,
    /// A cluster-wide limit has been reached.
    #[error("a limit of the cluster has been reached")]
    TooMany,
    /// The token is unknown, already used or expired.
    #[error("the token is not valid")]
    BadToken,
    /// A member does not support the level, or it is not higher than the current one.
    #[error("the cluster cannot be raised to that protocol level")]
    BadLevel,
    /// The configuration was changed concurrently, and is now at this revision.
    #[error("the configuration has changed: it is now at revision {0}")]
    OtherRevision(u64),
    /// An older incarnation is still alive: the newer process is a duplicate, or has only just started.
    #[error("an older process of the node is still running")]
    OlderLives,
    /// The node's version does not support the cluster's protocol level.
    #[error("the node does not support the cluster's protocol level: upgrade it to a newer version of Weft")]
    TooOld,
    /// An edge's name must be unique, because `sourceNodes` refers to it.
    #[error("another member has this name")]
    NameUsed,
    /// Only a core node may propose this entry.
    #[error("an edge node may not make this change")]
    NotFromEdge,
    /// The same, in response to a pool node.
    #[error("a pool node may not make this change")]
    NotFromPool,
}

/// Formats a short description for logs.
impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RaiseBase { base } => write!(f, "base {base}"),
            Self::RaiseLevel { level } => write!(f, "level {level}"),
            Self::Join { node, .. } => write!(f, "{node} joins"),
            Self::Remove { node } => write!(f, "{node} is removed"),
            Self::NodeUp { node, incarnation, .. } => write!(f, "{node}.{incarnation} is up"),
            Self::NodeDown { node, incarnation, .. } => write!(f, "{node}.{incarnation} is down"),
            Self::Drain { node, drained: true, .. } => write!(f, "{node} is drained"),
            Self::Drain { node, drained: false, .. } => write!(f, "{node} is no longer drained"),
            Self::Claim { id, path, .. } => write!(f, "{id} claims {path}"),
            Self::Release { path, epoch: Epoch(epoch) } => write!(f, "{path} is released under {epoch}"),
            Self::Forget { path, .. } => write!(f, "{path} is forgotten"),
            Self::AddStandby { id, path, .. } => write!(f, "{id} is a standby for {path}"),
            Self::RemoveStandby { id, path } => write!(f, "{id} is no longer a standby for {path}"),
            Self::Promote { path, id, .. } => write!(f, "{id} takes over {path}"),
            Self::AddToken { .. } => f.write_str("join token"),
            Self::Configure { expected, .. } => write!(f, "configuration based on revision {expected}"),
            Self::Amend(amendment) => write!(f, "configuration change based on revision {}", amendment.expected),
            Self::Fleet(change) => change.fmt(f),
            Self::Pool(change) => change.fmt(f),
            Self::Seal { .. } => f.write_str("token signing key"),
            Self::AddEdgeToken { .. } => f.write_str("join token for an edge"),
            Self::SourceFound { path, node, .. } => write!(f, "{node} reaches the source of {path}"),
            #[cfg(debug_assertions)]
            Self::NextLevel(entry) => write!(f, "an entry of the next level in term {}", entry.term),
        }
    }
}

/// Formats a short description for logs.
impl fmt::Display for FleetChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddScopedToken { .. } => f.write_str("join token for an edge with a scope"),
            Self::AddSharedToken { uses, .. } => write!(f, "join token for {uses} edges"),
            Self::RevokeTokens(Some(_)) => f.write_str("a join token is revoked"),
            Self::RevokeTokens(None) => f.write_str("all join tokens are revoked"),
            Self::SetScope { node, .. } => write!(f, "{node} has a new scope"),
            Self::SetMetered { node, is_metered: true } => write!(f, "{node} is metered"),
            Self::SetMetered { node, is_metered: false } => write!(f, "{node} is no longer metered"),
            Self::Approve { node, .. } => write!(f, "{node} is approved"),
        }
    }
}

/// Formats a short description for logs.
impl fmt::Display for PoolChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddToken { .. } => f.write_str("join token for pool nodes"),
            Self::RevokeToken(_) => f.write_str("a token for pool nodes is revoked"),
            Self::Join { node, .. } => write!(f, "{node} joins the pool"),
        }
    }
}

impl fmt::Display for ClaimId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.node, self.incarnation, self.number)
    }
}

/// Formats a short description for logs.
impl fmt::Display for EntryResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Owned(Epoch(epoch)) => write!(f, "owned under {epoch}"),
            Self::Revision(revision) => write!(f, "revision {revision}"),
            Self::Refused(refusal) => write!(f, "refused: {refusal}"),
        }
    }
}
