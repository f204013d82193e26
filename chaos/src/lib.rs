//! Weft's chaos tool: load, probes and experiments against any media server.
//!
//! This crate is the library behind the `weft-chaos` binary. The harness of the whole-system tests uses parts of it.

pub mod access;
pub mod baseline;
pub mod cli;
mod experiment;
pub mod load;
pub mod probe;
mod report;
mod sys;

pub use experiment::target::ports::PortBlock;
pub use sys::blocked_folder::{block_folder, unblock_folder};
pub use sys::disk::with_small_disk;
pub use sys::process::{Signal, kill_with_parent, signal};
pub use sys::stalls::Stalls;
