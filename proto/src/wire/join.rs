//! What a node says that wants to join, before it has a certificate, and what it is told.

use bincode::{Decode, Encode};

use super::entry::{MemberInfo, NodeId};
use super::hello::ClusterId;
use super::messages;

messages! {
    /// From the node that wants to join, or to come back: one message, and no other.
    JoinMessage {
        /// Let me in.
        1 => Join(JoinRequest),
        /// I am a member whose certificate has run out.
        2 => Renew(RenewalRequest),
    }
}

messages! {
    /// To it.
    JoinResponse {
        /// You are in.
        1 => Joined(JoinAccepted),
        /// You are not.
        2 => Refused(JoinRefusal),
    }
}

/// A join request.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct JoinRequest {
    /// The secret of its token.
    pub secret: [u8; 32],
    /// The id that it has drawn for itself.
    pub node: NodeId,
    /// A request for a certificate (PKCS #10, DER).
    pub csr: Vec<u8>,
    /// What it says of itself.
    pub facts: MemberInfo,
}

impl core::fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "JoinRequest {{ node: {}, facts: {:?}, .. }}", self.node, self.facts)
    }
}

/// A request for another certificate.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RenewalRequest {
    /// The one that has run out, DER.
    pub certificate: Vec<u8>,
    /// A request for the next one (PKCS #10, DER), signed with the key of the old one.
    pub csr: Vec<u8>,
}

/// All that a new member needs.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct JoinAccepted {
    /// Which cluster it is in.
    pub cluster: ClusterId,
    /// Its certificate, DER.
    pub certificate: Vec<u8>,
    /// The authority's certificate, DER: the one that its token pins.
    pub authority: Vec<u8>,
    /// The members and where they are.
    pub members: Vec<(NodeId, String)>,
}

/// Why a node is not let in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Encode, Decode)]
#[non_exhaustive]
pub enum JoinRefusal {
    /// No such token, or it has been used, or its time is over.
    #[error("the token is not valid: it was already used, has expired or belongs to another cluster")]
    BadToken,
    /// The request for a certificate is none.
    #[error("invalid certificate request")]
    BadRequest,
    /// The id has been used.
    #[error("the node's id has been used before")]
    IdUsed,
    /// As many members as there may be are there.
    #[error("the cluster has reached its maximum number of members")]
    TooMany,
    /// The cluster speaks a level that the node does not know.
    #[error("this node does not support the cluster's protocol level: upgrade it to a newer version of Weft")]
    Level,
    /// The cluster cannot decide now: it has no leader, or too much to do. Worth another try.
    #[error("the cluster cannot process join requests right now")]
    NotNow,
    /// What was shown is no certificate of a member. Said only to those who show one.
    #[error("the cluster does not know this node: it was removed, or belongs to another cluster")]
    NoMember,
}
