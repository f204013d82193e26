//! The health of the other nodes, and what follows from it. Performs no I/O.
//!
//! `heartbeats` detects failures, `gossip` keeps the link map, `loads` the load reports, and `lag` this node's distance from
//! the leader. `rtt_scaler` and `elections` derive Raft's timings, and `peer_verdicts` judges unknown peers.

pub(super) mod elections;
pub(super) mod gossip;
pub(super) mod heartbeats;
pub(super) mod lag;
pub(super) mod loads;
pub(super) mod peer_verdicts;
pub(super) mod rtt_scaler;
pub(super) mod rtt_window;
