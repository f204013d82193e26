//! Pool nodes: Raft learners without a disk, which serve viewers and are forgotten when they go. Performs no I/O.
//!
//! `guard` limits their requests, and `absences` decides when they are forgotten.

pub(super) mod absences;
pub(super) mod guard;
