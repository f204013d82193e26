//! Who lives: what one observer saw of the others, and what a majority of observers makes of it. Pure.
//!
//! False alarms are the trap: a pause of the observer looks like the silence of everybody else. So each observer looks
//! through a [`FailureDetector`] that begins anew whenever its own tick came late, and only [`HealthVotes`] of a
//! majority, each from an uninterrupted window and about the same incarnation, end in a node's being down.

mod detector;
mod votes;

pub use detector::{FailureDetector, LivenessTimings, PeerHealth};
pub use votes::HealthVotes;
