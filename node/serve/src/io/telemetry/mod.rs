//! Logging, tracing and runtime diagnostics.

pub mod heap;
mod lines;
mod log_file;
pub mod logs;
pub mod panics;
pub mod refusals;
mod repeats;
mod system_log;
pub mod traces;
mod writer;
