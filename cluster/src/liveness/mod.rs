//! Failure detection: local observations and the majority vote on them. Sans-IO.
//!
//! The main risk is false positives, because to a paused observer all other nodes appear silent. Each observer's
//! [`FailureDetector`] therefore does not count its own pauses as silence. A node is only declared down when
//! [`HealthVotes`] has a majority for the same incarnation.

mod detector;
mod stalls;
mod votes;

pub use detector::LivenessTimings;
pub(crate) use detector::{EDGE_HEARTBEAT_INTERVAL, FailureDetector, METERED_HEARTBEAT_INTERVAL, PeerHealth};
pub(crate) use votes::HealthVotes;
