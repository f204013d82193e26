//! This node's paths. Performs no I/O.
//!
//! `owned` compares them with the replicated state, and `history` remembers their owners. `source_rules` decides where a
//! source may run, and `outage` when it starts without a quorum.

pub(super) mod history;
pub(super) mod outage;
pub(super) mod owned;
pub(super) mod source_rules;
