//! This node's paths.
//!
//! `claims` and `demand` acquire them, and `leaving` gives them away. `owned` compares them with the replicated state, and
//! `reconcile` acts on the differences. `source_rules` and `transcoders` decide where a source may run, and
//! `offline` what runs without a quorum.

mod claims;
mod demand;
pub(super) mod history;
mod leaving;
pub(super) mod offline;
pub(super) mod owned;
mod progress;
mod reconcile;
pub(super) mod source_rules;
mod source_standbys;
mod transcoders;
