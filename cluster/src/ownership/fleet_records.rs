//! The replicated state of protocol level 5: the edges' scopes, their tokens, and the edges that await approval.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use weft_proto::wire::entry::{MemberInfo, NodeId, TokenHash};

use super::scope::PathScope;

/// Empty until an edge or a token needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Fleet {
    /// Edges without a record have the default one.
    pub(super) edges: BTreeMap<NodeId, EdgeRecord>,
    /// The scopes of unused single-use tokens.
    pub(super) token_scopes: BTreeMap<TokenHash, PathScope>,
    pub(super) shared_tokens: BTreeMap<TokenHash, SharedToken>,
    pub(super) returning: BTreeMap<NodeId, ReturningEdge>,
    /// The edge whose place the last join took, which may be the joining one itself.
    pub(super) replaced: Option<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct EdgeRecord {
    pub(super) scope: PathScope,
    pub(super) is_metered: bool,
    /// It may have been a Raft learner, and so have seen the cluster's signing key.
    pub(super) has_had_log: bool,
}

impl Default for EdgeRecord {
    fn default() -> Self {
        Self { scope: PathScope::all().clone(), is_metered: false, has_had_log: true }
    }
}

/// A token that admits several edges.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct SharedToken {
    pub(super) expires_micros: i64,
    pub(super) uses: u32,
    /// The edges that it has admitted, each with the digest of its request.
    pub(super) admitted: BTreeMap<NodeId, [u8; 32]>,
}

/// An edge of the backup from which the cluster was restored. It may have been stolen and removed since.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReturningEdge {
    /// The information that it advertised.
    pub facts: MemberInfo,
    /// The scope that it had.
    pub scope: PathScope,
}

/// A join token that can still be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenToken {
    /// The token's hash.
    pub hash: TokenHash,
    /// The expiry time in microseconds since 1970.
    pub expires_micros: i64,
    /// The number of nodes that it admits in total.
    pub uses: u32,
    /// The number of nodes that it has admitted.
    pub used: u32,
    /// The scope of the edges that it admits, or `None` if it admits a core node.
    pub scope: Option<PathScope>,
}

impl Fleet {
    pub(super) fn without_tokens(&self) -> Self {
        Self { edges: self.edges.clone(), returning: self.returning.clone(), ..Self::default() }
    }
}
