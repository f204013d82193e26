//! Replicates [`crate::ownership::Entry`] values with Raft. All use of `openraft` is confined to this module.
//!
//! - [`Consensus`] is a node's Raft instance. It proposes, reads, handles peer requests and changes the voters.
//! - `LogStore` stores votes and entries, `StateMachine` applies committed entries, and `NetworkFactory` sends messages
//!   to peers.
//! - [`Disk`] provides durability. [`crate::Storage`] implements it, and the simulation has its own implementation.
//!
//! Everything runs on one thread, in a `LocalSet`; see [`runtime`].

mod acknowledged;
mod batch;
mod clock;
mod consensus;
mod disk;
mod lease;
mod log;
mod network;
mod removal;
mod requests;
mod rewrite;
mod runtime;
mod spans;
mod state_machine;
#[cfg(test)]
mod tests;
mod timings;
mod types;
mod watch;

#[cfg(test)]
pub(crate) use clock::NodeClock;
pub(crate) use consensus::{Consensus, ConsensusConfig};
pub use consensus::{ProposeError, RaftStatus, StartError};
pub(crate) use disk::WriteCallback;
pub use disk::{Disk, DiskFailure, DiskImage, DiskLatency, MemoryDisk, Write};
pub use rewrite::{backup, begin_alone, read_backup, replay_log};
pub use runtime::seed;
pub(crate) use spans::trace_failover;
pub use state_machine::{Observer, SharedState};
pub use timings::RaftTimings;
