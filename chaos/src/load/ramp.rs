//! Connects readers at a fixed rate.

use std::io::ErrorKind;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use crate::cli::{LoadArgs, ReaderTarget};
use crate::probe::ProbeError;
use crate::probe::clock::{now_ns, sleep_until};
use crate::probe::protocol;
use crate::probe::reader::{ReaderId, ReaderThread, ReaderThreadHandle};

/// The limits on concurrent handshakes. The threads spend most of their time waiting for the server.
const JOIN_THREADS_MIN: u32 = 32;
const JOIN_THREADS_MAX: u32 = 512;

/// There are enough threads to keep up the rate while a handshake takes this many seconds.
const HANDSHAKE_SECONDS: f64 = 0.25;

/// A pool of threads that connect the readers.
pub(super) struct ReaderRamp {
    shared: Arc<RampState>,
    threads: Vec<JoinHandle<()>>,
}

struct RampState {
    args: LoadArgs,
    start_ns: u64,
    next: AtomicU32,
    joined: AtomicU32,
    /// The endpoint and error of each failed reader.
    failures: Mutex<Vec<(u16, ProbeError)>>,
    handles: Vec<ReaderThreadHandle>,
}

impl ReaderRamp {
    pub(super) fn start(args: &LoadArgs, readers: &[ReaderThread]) -> Self {
        let shared = Arc::new(RampState {
            args: args.clone(),
            start_ns: now_ns(),
            next: AtomicU32::new(0),
            joined: AtomicU32::new(0),
            failures: Mutex::default(),
            handles: readers.iter().map(ReaderThread::handle).collect(),
        });
        let count = ((args.join_rate * HANDSHAKE_SECONDS) as u32).clamp(JOIN_THREADS_MIN, JOIN_THREADS_MAX);
        let threads = (0..count.min(args.readers)).map(|_| Arc::clone(&shared));
        let threads = threads.map(|shared| thread::spawn(move || while shared.join_next() {})).collect();
        Self { shared, threads }
    }

    /// Returns a progress message, or `None` once every reader has connected or failed.
    pub(super) fn progress(&self) -> Option<String> {
        let joined = self.shared.joined.load(Ordering::Relaxed);
        let failed = self.shared.failures.lock().map_or(0, |failures| failures.len());
        let wanted = self.shared.args.readers;
        let done = joined + failed as u32 >= wanted;
        (!done).then(|| format!("joined {joined}/{wanted}, failed {failed}"))
    }

    /// Waits for the handshakes that have begun, and returns the failures. The other readers have failed too.
    pub(super) fn finish(self) -> Vec<(u16, ProbeError)> {
        let RampState { args, next, failures, .. } = &*self.shared;
        let untried = next.swap(args.readers, Ordering::Relaxed)..args.readers;
        for thread in self.threads {
            let _ = thread.join();
        }
        let mut failures = failures.lock().map(|mut failures| std::mem::take(&mut *failures)).unwrap_or_default();
        let too_late = || ProbeError::Io { what: "wait for the readers before it", source: ErrorKind::TimedOut.into() };
        failures.extend(untried.map(|index| (args.view(index).endpoint, too_late())));
        failures
    }
}

impl RampState {
    fn join_next(&self) -> bool {
        let index = self.next.fetch_add(1, Ordering::Relaxed);
        if index >= self.args.readers {
            return false;
        }
        sleep_until(self.start_ns + (f64::from(index) / self.args.join_rate * 1e9) as u64);
        let ReaderTarget { endpoint, path, turn, url } = self.args.view(index);
        match protocol::read(&url, self.args.read_transport(), self.args.rtcp()) {
            Ok(session) => {
                self.handles[index as usize % self.handles.len()].add(session, ReaderId { endpoint, path, turn });
                self.joined.fetch_add(1, Ordering::Relaxed);
            }
            Err(error) => {
                if let Ok(mut failures) = self.failures.lock() {
                    failures.push((endpoint, error));
                }
            }
        }
        true
    }
}
