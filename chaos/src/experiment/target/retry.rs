//! Waits for a cluster to reach a state.

use std::time::{Duration, Instant};

use crate::experiment::Result;
use crate::sys::process;

/// Retries until `attempt` succeeds. Returns the last error on timeout or if the operator interrupts the tool.
pub(in crate::experiment) fn retry<T>(within: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < within && !process::is_interrupted() => {
                std::thread::sleep((began.elapsed() / 10).clamp(Duration::from_millis(5), Duration::from_millis(250)));
            }
            last => return last,
        }
    }
}
