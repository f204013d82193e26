//! Chaos experiments: a file says what to publish, what to break and what must hold; a run gives a verdict.
//!
//! [`schema`] reads the file and [`schedule`] turns it and a seed into times. A [`run`] starts the [`workload`] on a
//! [`target`] and injects [`faults`], while [`observe`] records what clients and nodes see. [`verdict`] judges the record.
//! The [`guardian`] undoes what is left if the tool dies.
//!
//! Each client, watcher and fault is a thread that blocks. Times are nanoseconds of [`crate::probe::clock::now_ns`].

pub(crate) mod command;
mod faults;
pub(crate) mod guardian;
mod library;
mod measure;
pub(crate) mod observe;
mod run;
mod schedule;
pub(crate) mod schema;
mod select;
mod suite;
mod target;
mod verdict;
mod workload;

/// Every error here ends as a sentence for the operator, on the terminal or in the journal.
type Result<T> = std::result::Result<T, String>;

const SECOND_NS: u64 = 1_000_000_000;

fn nanos(time: std::time::Duration) -> u64 {
    time.as_nanos() as u64
}

fn millis(nanos: u64) -> f64 {
    (nanos / 10_000) as f64 / 100.0
}
