//! What the nodes of a cluster agree on, and how each agreed entry changes it. Pure: no clock, no randomness, no
//! network.
//!
//! [`State::apply`] is the whole of it: the same entries at the same indexes make the same state on every node, and
//! each entry's [`EntryResponse`]. Who proposes entries, and when, is decided elsewhere. The rules that always hold,
//! whatever is proposed in whatever order:
//!
//! - A path has at most one owner, and each change of owner has a higher epoch than all before, also after a restore.
//! - A claim id is granted once. Asked again it gets the answer that it got.
//! - An owner is a member in the incarnation in which it claimed; what an earlier incarnation owned is released.
//! - What names an epoch or an incarnation that has passed changes nothing.

mod claims;
mod client;
mod fence;
mod index;
mod members;
mod paths;
mod state;
#[cfg(test)]
mod tests;
mod tokens;

#[cfg(test)]
pub(crate) use client::LocalOwnership;
pub use client::{ClaimError, ClaimFuture, OwnedBy, OwnershipClient, PathOwnership, ProgressFuture, StandbyFuture};
pub use fence::Fence;
pub use members::{MemberRecord, MemberState, Members};
pub use paths::{Owner, PathRecord, Paths, Standby};
pub use state::State;
pub use weft_proto::wire::entry::{
    ClaimId, Entry, EntryRefusal, EntryResponse, MemberInfo, NodeId, PathMove, PresentedToken, PublisherKind,
    TokenHash, TokenSigningKey,
};

// The released name. `#[deprecated]` has no effect on a re-export.
#[doc(hidden)]
pub use self::OwnershipClient as Claimant;

/// The released name of [`PathOwnership`].
#[deprecated(note = "renamed to `PathOwnership`")]
pub type Standing = PathOwnership;

/// The released name of [`ClaimFuture`].
#[deprecated(note = "renamed to `ClaimFuture`")]
pub type Claiming = ClaimFuture;

/// The released name of [`StandbyFuture`].
#[deprecated(note = "renamed to `StandbyFuture`")]
pub type Registering = StandbyFuture;

/// The released name of [`ProgressFuture`].
#[deprecated(note = "renamed to `ProgressFuture`")]
pub type Reaching = ProgressFuture;
