//! The health of the other nodes, and the timings and elections that follow from it.
//!
//! `heartbeats` detects failures, `links` and `gossip` keep the link map, `loads` the load reports, and `lag` this node's
//! distance from the leader. `adaptive_timings` applies the results of `rtt_scaler` and `elections` to Raft.

pub(super) mod adaptive_timings;
pub(super) mod elections;
pub(super) mod gossip;
pub(super) mod heartbeats;
pub(super) mod lag;
pub(super) mod links;
pub(super) mod loads;
pub(super) mod rtt_scaler;
mod rtt_window;
