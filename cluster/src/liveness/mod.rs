//! Failure detection: local observations and the majority vote on them. Sans-IO.
//!
//! The main risk is false positives, because to a paused observer all other nodes appear silent. Each observer's
//! [`FailureDetector`] therefore restarts its observation window after a late tick. A node is only declared down when
//! [`HealthVotes`] has a majority for the same incarnation, with each vote based on an uninterrupted window.

mod detector;
mod votes;

pub use detector::{EDGE_HEARTBEAT_INTERVAL, FailureDetector, LivenessTimings, METERED_HEARTBEAT_INTERVAL, PeerHealth};
pub use votes::HealthVotes;
