//! The cluster's replicated state machine. Pure: it uses no clock, randomness or network.
//!
//! [`State::apply`] is the only entry point, except on an edge, which applies the updates to its view. The same entries at the same indexes produce the same state and the same
//! [`EntryResponse`]s on every node. Other modules decide which entries to propose and when. These invariants hold for
//! any sequence of entries:
//!
//! - A path has at most one owner, and every change of owner has a higher epoch than all earlier ones, even after a
//!   restore.
//! - A claim id is granted at most once. Proposing it again returns the original result.
//! - An owner is a member in the incarnation that made the claim. Paths of earlier incarnations are released.
//! - An entry that refers to an outdated epoch or incarnation has no effect.

mod claims;
mod client;
mod config_items;
mod fleet;
mod fleet_records;
mod index;
pub(crate) mod levels;
mod members;
mod minor;
mod paths;
mod pool;
mod pool_records;
mod record;
mod scope;
mod sites;
mod source_rule;
mod state;
#[cfg(test)]
pub(crate) mod tests;
mod tokens;
mod view;

#[cfg(test)]
pub(crate) use client::LocalOwnership;
pub use client::{
    ClaimError, ClaimFuture, NoTranscoder, OwnedBy, OwnershipClient, PathOwnership, ProgressFuture, StandbyFuture,
};
pub(crate) use client::{OwnersChanged, ServesFuture};
pub use config_items::ConfigItems;
pub use fleet_records::{OpenToken, ReturningEdge};
pub use members::{MemberRecord, MemberState, Members};
pub use paths::Paths;
pub use pool_records::PoolToken;
pub use record::{Owner, PathRecord, Standby};
pub use scope::{PathScope, ScopeError};
pub use sites::SourceFind;
pub use source_rule::SourceRule;
pub use state::State;
pub use view::EdgeSettings;
pub(crate) use view::{StateChanges, ViewUpdate};
#[cfg(test)]
pub(crate) use weft_proto::wire::entry::PresentedToken;
pub use weft_proto::wire::entry::{
    Amendment, Entry, EntryRefusal, EntryResponse, FleetChange, ItemChange, MemberInfo, NodeId, PoolChange,
    PublisherKind, TokenHash, TokenSigningKey,
};
pub(crate) use weft_proto::wire::entry::{ClaimId, PathMove};

pub(crate) use crate::epochs::LOCAL_EPOCH;
