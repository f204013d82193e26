//! Decides which node pulls each source and which one gets a viewer: pure functions of members, loads and paths.
//!
//! `plan` places sources that have no node, `rebalance` evens out those that have one, `viewers` ranks nodes for a new
//! viewer, `copies` places the second copy of a recording, and `transcoders` the transcoded outputs.
//! Other modules apply the results.
//! The plan for a dead node's sources is part of the entry that declares it down.

mod copies;
mod plan;
mod rebalance;
mod transcoders;
mod viewers;

pub use copies::{CopyCandidate, place_copy};
pub use plan::{PlacementCandidate, Source, place, spread};
pub(crate) use plan::{mix, spread_evenly};
pub use rebalance::{SourceGroup, SourceMove, Tolerance, rebalance, rebalance_weighted};
pub(crate) use transcoders::{TranscoderNode, better_transcoder, place_transcoder};
pub use viewers::is_busy;
pub(crate) use viewers::{ViewerCandidate, rank_for_viewer};
