//! A hard time limit for a test.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// Exits the test process if the test exceeds its limit. Dropping it cancels the limit.
#[derive(Debug)]
#[must_use]
pub struct Deadline(#[expect(dead_code, reason = "dropping it cancels the deadline")] Sender<()>);

impl Deadline {
    /// Gives the running test `seconds` to end. Its children die with it.
    pub fn seconds(seconds: u64) -> Self {
        let name = std::thread::current().name().unwrap_or("a test").to_owned();
        let (alive, gone) = channel();
        std::thread::spawn(move || {
            if gone.recv_timeout(Duration::from_secs(seconds)) == Err(RecvTimeoutError::Timeout) {
                crate::failure::report_fatal(&format!("{name} did not end within {seconds} s"));
                crate::process::print_tails();
                std::process::exit(124);
            }
        });
        Self(alive)
    }
}
