//! Admission control: which connections a node takes, and which make way for them.
//!
//! A connection is half open until its first accepted request. Each port has its own places for those, and all ports
//! share the descriptors that the node does not need itself. At either limit the oldest half-open connection of a flood
//! is dropped, and only without one is the newcomer refused.
//!
//! `table` decides, with the order in `queues` and the descriptors in `budget`. This file has the lock and the guards.

mod budget;
mod port;
mod queues;
mod table;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_base::sys::descriptors;
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_proto::time::Now;

pub use self::port::{AdmissionLimit, ClientPort, PortAudience};
pub use self::queues::LoginStage;
use self::table::ConnectionTable;
use crate::limits::{PARTIAL_UNIT_BYTES, PARTIAL_UNIT_SHARED_BYTES_MAX, PARTIAL_UNIT_TIMEOUT};

/// The bounds of the pause between two counts of the open descriptors. The reserve covers what the node opens meanwhile.
const COUNT_PAUSE_MIN: Duration = Duration::from_millis(500);
const COUNT_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Within these bounds, the pause is this many times as long as a count.
const COUNT_PAUSE_FACTOR: u32 = 200;

/// Counts the connections of a node. The default one assumes that descriptors are unlimited.
#[derive(Debug, Default)]
pub struct Admission {
    table: Mutex<ConnectionTable>,
    /// Bytes of incomplete frames that publishers hold beyond their individual allowances.
    incomplete: AtomicUsize,
}

/// An admitted connection; counts until dropped.
#[derive(Debug)]
pub struct AdmissionGuard {
    admission: Arc<Admission>,
    port: ClientPort,
    id: u64,
    /// `None` once established. A copy of the table's, so that only a change takes the lock.
    stage: Option<LoginStage>,
    /// This connection's share of [`Admission::incomplete`], and when it first needed one.
    incomplete: (usize, Option<Now>),
}

/// A slot for a client that is waiting for the authenticator; released on drop.
#[derive(Debug)]
pub struct WaitGuard {
    admission: Arc<Admission>,
    address: IpAddr,
}

impl Admission {
    /// Creates the admission control of this process, and spawns a task that follows its open descriptors.
    pub fn start() -> Arc<Self> {
        let admission = Arc::new(Self::default());
        if descriptors::limit().is_some() {
            admission.count_descriptors();
            spawn_local(admission.clone().follow_descriptors());
        }
        admission
    }

    /// Counts the open descriptors now. Call this after binding ports and before accepting on them: a node's listeners
    /// can take more than the reserve, and clients must not be promised those until the next regular count.
    pub fn recount(&self) {
        if descriptors::limit().is_some() {
            self.count_descriptors();
        }
    }

    /// Admits a client whose first request has arrived with it, such as a call over UDP. It is never dropped.
    pub fn admit(self: &Arc<Self>, port: ClientPort, address: IpAddr) -> Result<AdmissionGuard, AdmissionLimit> {
        self.admit_at(port, address, LoginStage::Busy)
    }

    /// Admits a new connection and serves it in a task on this thread. The task is aborted if the connection has to make
    /// way while it is half open, so it must clean up in destructors.
    pub(super) fn spawn<F: Future<Output = ()> + 'static>(
        self: &Arc<Self>,
        port: ClientPort,
        address: IpAddr,
        serve: impl FnOnce(AdmissionGuard) -> F,
    ) -> Result<(), AdmissionLimit> {
        let admitted = self.admit_at(port, address, LoginStage::Silent)?;
        let id = admitted.id;
        let task = spawn_local(serve(admitted));
        self.table.lock().set_task(id, task.abort_handle());
        Ok(())
    }

    /// Whether a port must not accept until more of the dropped connections have closed.
    pub(super) fn must_pause(&self, port: ClientPort) -> bool {
        self.table.lock().must_pause(port)
    }

    /// Notes that a port cannot accept connections, because no descriptor is left at all.
    pub(super) fn note_exhausted(&self, port: ClientPort) {
        let mut table = self.table.lock();
        let limit = AdmissionLimit::OpenFiles(table.budget.limit);
        table.refusals.insert(port, limit);
    }

    /// The ports that have refused or dropped a connection since the last call, each with its latest reason.
    pub fn take_refusals(&self) -> BTreeMap<ClientPort, AdmissionLimit> {
        std::mem::take(&mut self.table.lock().refusals)
    }

    /// Lets a client wait for a slow decision, if the bounds allow it.
    pub fn wait(self: &Arc<Self>, address: IpAddr) -> Option<WaitGuard> {
        let may_wait = self.table.lock().start_waiting(address);
        may_wait.then(|| WaitGuard { admission: self.clone(), address })
    }

    /// Number of waiting clients.
    pub fn waiting(&self) -> u32 {
        self.table.lock().waiting()
    }

    fn admit_at(
        self: &Arc<Self>,
        port: ClientPort,
        address: IpAddr,
        stage: LoginStage,
    ) -> Result<AdmissionGuard, AdmissionLimit> {
        let id = self.table.lock().admit(port, address, stage)?;
        Ok(AdmissionGuard { admission: self.clone(), port, id, stage: Some(stage), incomplete: (0, None) })
    }

    async fn follow_descriptors(self: Arc<Self>) {
        let mut took = Duration::ZERO;
        loop {
            tokio::time::sleep((took * COUNT_PAUSE_FACTOR).clamp(COUNT_PAUSE_MIN, COUNT_PAUSE_MAX)).await;
            let admission = self.clone();
            took = spawn_blocking(move || admission.count_descriptors()).await.unwrap_or_default();
        }
    }

    /// Updates the budget, and returns how long that took. Blocks.
    ///
    /// The node's own use is measured rather than added up, so that no source, recorder or library has to report it.
    fn count_descriptors(&self) -> Duration {
        let begun = Instant::now();
        let limit = descriptors::limit().unwrap_or(u64::MAX);
        let clients_before = self.table.lock().descriptors();
        let open = descriptors::count();
        let mut table = self.table.lock();
        table.budget.limit = limit;
        // Counting may need a free descriptor. Without one, the last figure stays.
        if let Some(open) = open {
            // Clients come and go during the count. The lower number errs in the node's favour.
            let clients = clients_before.min(table.descriptors());
            table.budget.own = open.saturating_sub(clients);
        }
        begun.elapsed()
    }
}

impl Drop for WaitGuard {
    fn drop(&mut self) {
        self.admission.table.lock().stop_waiting(self.address);
    }
}

impl AdmissionGuard {
    /// Reports the progress of a half-open connection. Does nothing once it is established.
    pub fn set_stage(&mut self, stage: LoginStage) {
        if self.stage.is_some_and(|current| current != stage) {
            self.stage = Some(stage);
            self.admission.table.lock().set_stage(self.id, stage);
        }
    }

    /// The connection got past handshake and authentication: it is no longer half open.
    pub fn establish(&mut self) {
        if self.stage.take().is_some() {
            self.admission.table.lock().establish(self.id);
        }
    }

    /// Accounts for the bytes of incomplete frames that this connection buffers. Returns whether it may keep reading.
    /// This stops clients from exhausting memory with frames that they never complete.
    pub fn hold(&mut self, bytes: usize, now: impl FnOnce() -> Now) -> bool {
        let (held, since) = &mut self.incomplete;
        let wanted = bytes.saturating_sub(PARTIAL_UNIT_BYTES);
        if wanted <= *held {
            // All workers share the counter, so avoid writing to it for readers, which hold nothing.
            if wanted < *held {
                self.admission.incomplete.fetch_sub(*held - wanted, Ordering::Relaxed);
            }
            *held = wanted;
            if wanted == 0 {
                *since = None;
            }
            return true;
        }
        since.get_or_insert_with(now);
        let more = wanted - *held;
        if self.admission.incomplete.fetch_add(more, Ordering::Relaxed) + more > PARTIAL_UNIT_SHARED_BYTES_MAX {
            self.admission.incomplete.fetch_sub(more, Ordering::Relaxed);
            return false;
        }
        *held = wanted;
        true
    }

    /// Whether a large frame has been incomplete for too long.
    pub(crate) fn is_overdue(&self, now: Now) -> bool {
        self.incomplete.1.is_some_and(|since| now.since(since) > PARTIAL_UNIT_TIMEOUT)
    }
}

impl Drop for AdmissionGuard {
    fn drop(&mut self) {
        self.admission.incomplete.fetch_sub(self.incomplete.0, Ordering::Relaxed);
        self.admission.table.lock().release(self.id, self.port);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::testing::PORT;

    #[test]
    fn incomplete_frames_are_bounded() {
        let admission = Arc::new(Admission::default());
        let admit = || admission.admit(PORT, "10.0.0.1".parse().unwrap()).unwrap();
        let (mut greedy, mut modest) = (admit(), admit());
        let at = |seconds: u64| Now::from_micros(seconds * 1_000_000);
        assert!(greedy.hold(PARTIAL_UNIT_SHARED_BYTES_MAX, || at(1)));
        assert!(modest.hold(PARTIAL_UNIT_BYTES, || at(1)), "each has its own allowance");
        assert!(!modest.hold(PARTIAL_UNIT_BYTES + (1 << 20), || at(2)), "the rest is shared");
        assert!(!greedy.is_overdue(at(2)));
        assert!(greedy.is_overdue(at(30)));
        drop(greedy);
        assert!(modest.hold(PARTIAL_UNIT_BYTES + (1 << 20), || at(3)));
        assert!(modest.hold(0, || at(4)) && !modest.is_overdue(at(90)), "the frame was completed");
        assert_eq!(admission.incomplete.load(Ordering::Relaxed), 0);
    }
}
