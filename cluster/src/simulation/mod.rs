//! Deterministic simulation of whole clusters in one process, with fault injection for the network, disks and clocks.
//!
//! The members, the consensus layer and openraft are real, as is the decision logic of the registry and path actors
//! (`path::RegistryCore`, `path::Core`, `EpochGuard`). The actix mailboxes are replaced, because actix has its
//! own runtime and clock, which cannot be paused or replayed. A media frame is just an epoch that a reader accepts or
//! rejects. Each node is a `LocalSet`, so a crash or pause affects all its tasks at once. Time is tokio's paused clock,
//! which jumps to the next timer when all tasks are idle. All randomness comes from one seed, so a seed reproduces its
//! run exactly.
//!
//! `Checker` observes every applied entry, client response and accepted frame. At the end all faults are healed, and
//! the cluster must recover within a deadline. The scenarios in `progress_test`, `partial_faults_test` and
//! `operator_test` ask for more: that it works while a fault lasts.
//!
//! `WEFT_SEEDS=10000 tests/run measure drawn_seeds` runs more seeds than the default.
//! `WEFT_SEED=17` runs one seed and prints its events; add `RUST_LOG=openraft=debug` for Raft's logs.

mod cameras;
mod checker;
mod clients;
mod disk;
mod distance_test;
mod failover;
mod faults;
mod fleet;
mod fleet_test;
mod joining;
mod links;
mod moves_test;
mod net;
mod node;
mod operator_test;
mod partial_faults_test;
mod pool_test;
mod process;
mod progress;
mod progress_test;
mod registry;
mod scale_test;
mod sites;
mod tests;
mod unknown_peers_test;
mod world;
