//! Decides which node pulls each source: a pure function from members, loads and paths to a desired layout.
//!
//! Another module applies the layout, and can be rerun at any time. The plan for a dead node's sources is part of the
//! entry that declares it down.

mod plan;

pub use plan::{PlacementCandidate, Source, place, spread};
pub(crate) use plan::{mix, spread_among};
