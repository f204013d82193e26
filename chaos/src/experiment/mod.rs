//! Chaos experiments. A file defines the workload, the faults and the pass criteria; running it produces a verdict.
//!
//! [`schema`] parses the file and [`schedule`] derives the fault times from it and a seed. A [`run`] starts the
//! [`workload`] on a [`target`] and injects [`faults`], which share its [`state`]. The clients and [`collect`] write
//! what they see to the records in [`observe`], and [`verdict`] evaluates those. The [`guardian`] cleans up if the tool
//! dies. A [`drill`] uses the same parts, but draws its own steps.
//!
//! Each client, watcher and fault runs on its own blocking thread. Times are in nanoseconds, as returned by
//! [`crate::probe::clock::now_ns`].

mod collect;
pub(crate) mod command;
mod drill;
mod encoder;
mod faults;
mod freezes;
pub(crate) mod guardian;
mod library;
mod measure;
pub(crate) mod observe;
mod run;
mod schedule;
pub(crate) mod schema;
mod select;
mod state;
mod suite;
pub(crate) mod target;
mod verdict;
mod workload;

/// Errors are plain strings because they are only shown to the operator, on the terminal or in the journal.
type Result<T> = std::result::Result<T, String>;

const SECOND_NS: u64 = 1_000_000_000;

fn nanos(time: std::time::Duration) -> u64 {
    time.as_nanos() as u64
}

fn millis(nanos: u64) -> f64 {
    (nanos / 10_000) as f64 / 100.0
}
