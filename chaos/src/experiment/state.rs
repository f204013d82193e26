//! The state that the clients, watchers and faults of a run share.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::Result;
use super::encoder::Encoder;
use super::guardian::Guardian;
use super::observe::Observations;
use super::schema::Experiment;
use super::target::{Node, Target};
use crate::probe::clock::now_ns;

/// Delay between a client's connection attempts. It is included in every gap that involves a reconnect.
pub(super) const RECONNECT: Duration = Duration::from_millis(50);

/// State shared by all threads of a run.
pub(super) struct Run {
    pub(super) experiment: Experiment,
    pub(super) target: Box<dyn Target>,
    pub(super) guardian: Guardian,
    /// Prefix of all workload paths, which keeps them from colliding with existing ones.
    pub(super) prefix: String,
    pub(super) seen: Arc<Mutex<Observations>>,
    pub(super) encoders: Mutex<Vec<Arc<Encoder>>>,
    /// Nodes that are currently stopped by a fault.
    pub(super) stopped: Mutex<BTreeSet<String>>,
    /// Set to end all faults early.
    pub(super) aborted: Latch,
    /// Set to stop the clients and watchers.
    pub(super) over: Latch,
    pub(super) threads: Mutex<Vec<thread::JoinHandle<()>>>,
    pub(super) progress: fn(&str),
}

impl Run {
    /// Spawns a client or watcher thread. `work` must return soon after [`Self::over`] is set.
    pub(super) fn spawn(self: &Arc<Self>, work: impl FnOnce(&Arc<Self>) + Send + 'static) {
        let (run, mut threads) = (self.clone(), self.threads.lock());
        threads.retain(|thread| !thread.is_finished());
        threads.push(thread::spawn(move || work(&run)));
    }

    pub(super) fn node(&self, name: &str) -> Result<Arc<Node>> {
        self.target.nodes().into_iter().find(|node| node.name == name).ok_or_else(|| format!("there is no node {name}"))
    }

    /// The nodes that no fault has stopped.
    pub(super) fn running_nodes(&self) -> Vec<Arc<Node>> {
        self.target.nodes().into_iter().filter(|node| !self.stopped.lock().contains(&node.name)).collect()
    }

    /// Maps a workload stream's name to its path in the cluster. Other names are returned unchanged.
    pub(super) fn path(&self, name: &str) -> String {
        if self.experiment.stream(Some(name)).is_some() { format!("{}{name}", self.prefix) } else { name.into() }
    }

    /// Returns the path's primary publisher, followed by its standby.
    pub(super) fn encoders_of(&self, path: &str) -> Vec<Arc<Encoder>> {
        self.encoders.lock().iter().filter(|encoder| encoder.path == path).cloned().collect()
    }

    /// Prints a progress line.
    pub(super) fn log_progress(&self, words: &str) {
        let seconds = self.seen.lock().seconds(now_ns());
        (self.progress)(&format!("{seconds:7.1} s  {words}"));
    }
}

/// A one-shot flag that wakes all waiting threads when it is set.
#[derive(Default)]
pub(super) struct Latch(Mutex<bool>, Condvar);

impl Latch {
    pub(super) fn set(&self) {
        *self.0.lock() = true;
        self.1.notify_all();
    }

    pub(super) fn is_set(&self) -> bool {
        *self.0.lock()
    }

    /// Sleeps for `time`. Returns false as soon as the latch is set, and true otherwise.
    pub(super) fn sleep(&self, time: Duration) -> bool {
        let mut is_set = self.0.lock();
        self.1.wait_while_until(&mut is_set, |is_set| !*is_set, Instant::now() + time);
        !*is_set
    }

    pub(super) fn sleep_until(&self, at_ns: u64) -> bool {
        self.sleep(Duration::from_nanos(at_ns.saturating_sub(now_ns())))
    }
}
