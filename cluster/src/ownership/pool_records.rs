//! The replicated state of protocol level 6: the tokens for pool nodes, and how each such node was admitted.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use weft_proto::wire::entry::{NodeId, TokenHash};

/// Empty unless there is a pool node or a token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Pool {
    pub(super) tokens: BTreeMap<TokenHash, PoolToken>,
    pub(super) admissions: BTreeMap<NodeId, PoolAdmission>,
}

/// A token that admits any number of pool nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PoolToken {
    /// The expiry time in microseconds since 1970.
    pub expires_micros: i64,
    /// The number of nodes that it has admitted.
    pub used: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct PoolAdmission {
    /// `None` if the node had the cluster's secret.
    pub(super) token: Option<TokenHash>,
    /// The digest of its certificate request.
    pub(super) request: [u8; 32],
}
