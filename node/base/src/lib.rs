//! Time, text, state files, queries between nodes, exit codes and operating system calls, for all crates of a node.
//!
//! Start with [`sys`]: it holds all code that differs between Linux and Windows.

pub mod clock;
pub mod exit;
pub mod json;
pub mod query;
pub mod rate;
pub mod state;
pub mod sys;
pub mod text;
pub mod unreadable;
