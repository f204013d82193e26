//! Weft's chaos tool: load, probes and experiments against any media server.
//!
//! This crate is the library behind the `weft-chaos` binary.

pub mod access;
pub mod baseline;
pub mod cli;
mod experiment;
pub mod load;
pub mod probe;
mod report;
mod sys;
