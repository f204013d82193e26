//! The join protocol, used by a node that has no valid certificate.

use bincode::{Decode, Encode};

use super::entry::{MemberInfo, NodeId};
use super::hello::ClusterId;
use super::messages;

messages! {
    /// The only message that a joining or returning node sends.
    JoinMessage {
        /// Requests membership with a join token.
        1 => Join(JoinRequest),
        /// Requests a new certificate for a member whose certificate has expired.
        2 => Renew(RenewalRequest),
        /// Requests membership as a pool node.
        3 => JoinPool(JoinRequest),
    }
}

messages! {
    /// The response to a [`JoinMessage`].
    JoinResponse {
        /// The request was accepted.
        1 => Joined(JoinAccepted),
        /// The request was rejected.
        2 => Refused(JoinRefusal),
    }
}

/// A join request.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct JoinRequest {
    /// The join token's secret.
    pub secret: [u8; 32],
    /// The ID that the node chose for itself.
    pub node: NodeId,
    /// A certificate signing request (PKCS #10, DER).
    pub csr: Vec<u8>,
    /// The information that the node advertises.
    pub facts: MemberInfo,
}

impl core::fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "JoinRequest {{ node: {}, facts: {:?}, .. }}", self.node, self.facts)
    }
}

/// A request to renew an expired certificate.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RenewalRequest {
    /// The expired certificate, DER.
    pub certificate: Vec<u8>,
    /// A certificate signing request (PKCS #10, DER), signed with the expired certificate's key.
    pub csr: Vec<u8>,
}

/// The credentials and member list for a new member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct JoinAccepted {
    /// The cluster's ID.
    pub cluster: ClusterId,
    /// The new member's certificate, DER.
    pub certificate: Vec<u8>,
    /// The authority's certificate, DER, which the join token pins.
    pub authority: Vec<u8>,
    /// The members and their addresses.
    pub members: Vec<(NodeId, String)>,
}

/// The reason a join request was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Encode, Decode)]
#[non_exhaustive]
pub enum JoinRefusal {
    /// The token is unknown, already used or expired.
    #[error("the token is not valid: it was already used, has expired or belongs to another cluster")]
    BadToken,
    /// The certificate signing request is invalid.
    #[error("invalid certificate request")]
    BadRequest,
    /// The id has been used.
    #[error("the node's id has been used before")]
    IdUsed,
    /// The cluster has reached its member limit.
    #[error("the cluster is full: it holds 64 core nodes, and 1,000 edges; remove a node first")]
    TooMany,
    /// The node does not support the cluster's protocol level.
    #[error(
        "this node does not support the cluster's protocol level: upgrade it to a newer version of Weft, and to 0.5.0 \
         first if it is older than that"
    )]
    Level,
    /// The cluster has no leader or is overloaded. The node should retry.
    #[error("the cluster cannot process join requests right now")]
    NotNow,
    /// The presented certificate does not belong to a member. Only sent in response to a renewal.
    #[error("the cluster does not know this node: it was removed, or belongs to another cluster")]
    NoMember,
    /// Another member has the name of the joining edge or pool node.
    #[error("another member has this node's name: give it a unique `cluster.node`, or remove the other member")]
    NameUsed,
    /// An absent member holds the protocol level down. The node should retry.
    #[error("a member that last ran a release before 0.5.0 holds the protocol level down: see `weft problems`")]
    PoolLevel,
    /// The remaining places are kept for core nodes. The node should retry.
    #[error("the pool is full: it grows until there are 60 core and pool nodes")]
    PoolFull,
}
