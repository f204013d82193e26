//! Ends the reading sessions of a command that is being stopped.
//!
//! Readers are held when their publisher leaves, and an interrupt does not wake ffmpeg from a blocked read. It would be
//! killed with its file unfinished.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_base::sys::process::ProcessGroupId;
use weft_cluster::task::spawn_blocking;
use weft_config::Config;
use weft_proto::id::PathName;

/// The time for all lookups. Each takes milliseconds, and behind a proxy all readers are local.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(1);

/// Ends a session.
pub(crate) type SessionStopper = Arc<dyn Fn() + Send + Sync>;

/// A reader's path, and its number in the order of arrival.
pub(super) type LocalReaderKey = (PathName, u64);

/// The readers with a loopback address.
#[derive(Default)]
pub(super) struct LocalReaders {
    readers: Mutex<BTreeMap<LocalReaderKey, (SocketAddr, SessionStopper)>>,
    next: AtomicU64,
}

impl LocalReaders {
    /// Returns `None` if the reader is on another machine.
    pub(super) fn add(&self, path: &PathName, peer: SocketAddr, stop: SessionStopper) -> Option<LocalReaderKey> {
        if !peer.ip().to_canonical().is_loopback() {
            return None;
        }
        let key = (path.clone(), self.next.fetch_add(1, Ordering::Relaxed));
        self.readers.lock().insert(key.clone(), (peer, stop));
        Some(key)
    }

    pub(super) fn remove(&self, key: &LocalReaderKey) {
        self.readers.lock().remove(key);
    }

    /// Ends the readers of a path whose TCP connection is that of these processes.
    pub(super) async fn end(&self, path: &PathName, group: ProcessGroupId, config: &Config) {
        let of_path = (path.clone(), 0)..=(path.clone(), u64::MAX);
        let readers: Vec<_> = self.readers.lock().range(of_path).map(|(_, reader)| reader.clone()).collect();
        if readers.is_empty() {
            return;
        }
        let ports: Vec<u16> = config.listeners().iter().map(|listener| listener.address.port).collect();
        let lookup = spawn_blocking(move || {
            let began = Instant::now();
            for (peer, stop) in readers {
                if began.elapsed() < LOOKUP_TIME_MAX && group.has_connection(peer, &ports) {
                    stop();
                }
            }
        });
        // A panic has been logged.
        let _ = lookup.await;
    }
}
