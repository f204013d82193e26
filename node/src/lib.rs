//! The internals of the `weft` program: protocol servers, HTTP API, configuration and command line.
//!
//! This is not a library. It exports only what `main.rs` and the benchmarks need, and those items may change in any
//! release. To embed Weft in another program, use `weft_cluster`.
//!
//! The modules form layers, which `tests/tests/house_rules.rs` lists and enforces.

#![allow(unreachable_pub, reason = "all modules are private, so `pub` means visible to the layers above")]

mod admin;
mod app;
mod auth;
mod base;
mod cli;
mod config;
mod hooks;
mod io;
mod media;
mod protocols;
mod recording;
mod serve;

pub use app::{greet, serve};
pub use base::exit::Exit;
pub use base::sys::run_main;
pub use cli::{complain, run};
pub use io::telemetry::{heap, logs, panics};

/// What the benchmarks measure.
#[doc(hidden)]
pub mod benchmarks {
    pub use crate::media::egress::rtp::{PackedUnit, RtpEgress};
}
