//! Raft: how the nodes come to agree on [`crate::ownership::Entry`]s. Everything of the `openraft` library stays in here.
//!
//! - [`Consensus`] is one node's part in it: it proposes, reads, answers the other nodes, and changes who votes.
//! - `LogStore` keeps votes and entries, `StateMachine` applies what is committed, `NetworkFactory` speaks to the
//!   others.
//! - [`Disk`] is where it must all be before it counts; [`crate::Storage`] is one, and simulations have their own.
//!
//! All of it runs on one thread, in a `LocalSet`: see [`runtime`].

mod clock;
mod consensus;
mod disk;
mod log;
mod network;
mod rewrite;
mod runtime;
mod spans;
mod state_machine;
#[cfg(test)]
mod tests;
mod types;
mod watch;

#[cfg(test)]
pub(crate) use clock::NodeClock;
pub use consensus::{Consensus, ConsensusConfig, ProposeError, RaftStatus, RaftTimings, StartError};
pub use disk::{Disk, DiskFailure, DiskImage, MemoryDisk, Write, WriteCallback};
pub use rewrite::{backup, begin_alone, everything, read_backup};
pub use runtime::seed;
pub(crate) use spans::trace_failover;
pub use state_machine::{Observer, SharedState};

/// The released name of [`WriteCallback`].
#[deprecated(note = "renamed to `WriteCallback`")]
pub type Done = WriteCallback;

/// The released name of [`DiskImage`].
#[deprecated(note = "renamed to `DiskImage`")]
pub type Image = DiskImage;
