//! Pauses a process again and again, as a CPU limit or a busy host does.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::process::{Signal, signal};

const PAUSED: Duration = Duration::from_millis(200);
const RUNNING: Duration = Duration::from_millis(400);

/// The stalls last until this is dropped. The process must not be waited for before that, or its id may be reused.
#[derive(Debug)]
pub struct Stalls(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl Stalls {
    /// Pauses the process for 200 ms of every 600.
    pub fn begin(pid: u32) -> Self {
        let (sender, ended) = mpsc::channel();
        let thread = thread::spawn(move || {
            while ended.recv_timeout(RUNNING) == Err(RecvTimeoutError::Timeout) {
                signal(pid, Signal::Stop);
                thread::sleep(PAUSED);
                signal(pid, Signal::Continue);
            }
        });
        Self(Some((sender, thread)))
    }
}

impl Drop for Stalls {
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.0.take() {
            drop(sender);
            let _ = thread.join();
        }
    }
}
