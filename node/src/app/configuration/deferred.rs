//! Forwards ownership events from the cluster thread to the fabric.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::watch;
use weft_cluster::membership::OwnershipEvents;
use weft_cluster::ownership::{NodeId, SourceRule};
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::relay::PathProgress;

/// Forwards ownership events to the fabric. The fabric starts just after the cluster, before any path is owned.
///
/// A path can be assigned to this node right after the entry that configures it, before that revision is applied
/// here. Such an assignment is accepted and deferred until the revision is applied.
pub(in crate::app) struct DeferredOwnershipEvents {
    host: OnceLock<Arc<dyn OwnershipEvents>>,
    agreed: watch::Receiver<u64>,
    in_force: watch::Receiver<u64>,
    deferred: Mutex<Vec<(PathName, Epoch)>>,
    isolated: watch::Sender<bool>,
    is_clustered: AtomicBool,
}

impl DeferredOwnershipEvents {
    /// Takes receivers for the committed revision and the applied one.
    pub(in crate::app) fn new(agreed: watch::Receiver<u64>, in_force: watch::Receiver<u64>) -> Self {
        let (host, deferred, isolated, is_clustered) = Default::default();
        Self { host, agreed, in_force, deferred, isolated, is_clustered }
    }

    /// Watches whether this node is cut off from a majority of the voters.
    pub(in crate::app) fn isolation(&self) -> watch::Receiver<bool> {
        self.isolated.subscribe()
    }

    pub(in crate::app) fn set(&self, host: Arc<dyn OwnershipEvents>, is_clustered: bool) {
        self.is_clustered.store(is_clustered, Ordering::Relaxed);
        // Set once, at the start.
        let _ = self.host.set(host);
    }

    /// Retries the deferred assignments after a revision was applied. Returns the paths that still cannot be served.
    pub(in crate::app) fn retry_deferred(&self) -> Vec<PathName> {
        // Hold the lock throughout, so that a path lost in the meantime is not assigned afterwards.
        let mut deferred = self.deferred.lock();
        let is_unserved = |(path, epoch): &(PathName, Epoch)| !self.assign(path, *epoch);
        deferred.drain(..).filter(is_unserved).map(|(path, _)| path).collect()
    }

    fn assign(&self, path: &PathName, epoch: Epoch) -> bool {
        self.host.get().is_some_and(|host| host.assigned(path, epoch))
    }

    fn forget(&self, path: &PathName) {
        self.deferred.lock().retain(|(waits, _)| waits != path);
    }
}

impl OwnershipEvents for DeferredOwnershipEvents {
    fn lost(&self, path: &PathName, epoch: Epoch, owner: Option<NodeId>) {
        self.forget(path);
        if let Some(host) = self.host.get() {
            host.lost(path, epoch, owner);
        }
    }

    fn passed(&self, path: &PathName) {
        self.forget(path);
        if let Some(host) = self.host.get() {
            host.passed(path);
        }
    }

    fn renewed(&self, path: &PathName, epoch: Epoch) {
        if let Some(host) = self.host.get() {
            host.renewed(path, epoch);
        }
    }

    fn assigned(&self, path: &PathName, epoch: Epoch) -> bool {
        {
            // Check under the lock, so that the next retry is certain to see this assignment.
            let mut deferred = self.deferred.lock();
            if *self.in_force.borrow() < *self.agreed.borrow() {
                deferred.push((path.clone(), epoch));
                return true;
            }
        }
        self.assign(path, epoch)
    }

    fn is_assigned(&self, path: &PathName) -> bool {
        let is_deferred = self.deferred.lock().iter().any(|(deferred, _)| deferred == path);
        is_deferred || self.host.get().is_some_and(|host| host.is_assigned(path))
    }

    fn sources(&self) -> Arc<[PathName]> {
        // Until a cluster has chosen its configuration, the other nodes would decline the sources of this node's file.
        let is_forming = self.is_clustered.load(Ordering::Relaxed) && *self.in_force.borrow() == 0;
        self.host.get().filter(|_| !is_forming).map(|host| host.sources()).unwrap_or_default()
    }

    fn device_paths(&self, path: &PathName) -> Vec<PathName> {
        self.host.get().map(|host| host.device_paths(path)).unwrap_or_default()
    }

    fn source_rule(&self, path: &PathName) -> Option<SourceRule> {
        self.host.get()?.source_rule(path)
    }

    fn demanded(&self, path: &PathName) -> bool {
        self.host.get().is_some_and(|host| host.demanded(path))
    }

    fn isolated(&self, is_isolated: bool) {
        self.isolated.send_if_modified(|known| std::mem::replace(known, is_isolated) != is_isolated);
    }

    fn dial_back(&self, node: NodeId) {
        if let Some(host) = self.host.get() {
            host.dial_back(node);
        }
    }

    fn unseen(&self, nodes: BTreeSet<NodeId>) {
        if let Some(host) = self.host.get() {
            host.unseen(nodes);
        }
    }

    fn quorum(&self, there: bool) {
        if let Some(host) = self.host.get() {
            host.quorum(there);
        }
    }

    fn reached(&self, path: &PathName) -> Option<PathProgress> {
        self.host.get()?.reached(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Serves one path.
    struct SinglePathEvents(PathName, Mutex<Vec<PathName>>);

    impl OwnershipEvents for SinglePathEvents {
        fn lost(&self, _: &PathName, _: Epoch, _: Option<NodeId>) {}
        fn passed(&self, _: &PathName) {}
        fn renewed(&self, _: &PathName, _: Epoch) {}
        fn assigned(&self, path: &PathName, _: Epoch) -> bool {
            self.1.lock().push(path.clone());
            *path == self.0
        }
        fn sources(&self) -> Arc<[PathName]> {
            Arc::new([self.0.clone()])
        }
        fn quorum(&self, _: bool) {}
        fn reached(&self, _: &PathName) -> Option<PathProgress> {
            None
        }
    }

    #[test]
    fn forming_cluster_places_no_sources() {
        let sources = |revision, is_clustered| {
            let host = DeferredOwnershipEvents::new(watch::channel(revision).1, watch::channel(revision).1);
            host.set(Arc::new(SinglePathEvents(PathName::new("cam").unwrap(), Mutex::default())), is_clustered);
            host.sources().len()
        };
        assert_eq!([sources(0, true), sources(1, true), sources(0, false)], [0, 1, 1]);
    }

    #[test]
    fn assignment_waits_for_its_revision() {
        let [(agreed, agrees), (in_force, is_in_force)] = [watch::channel(4), watch::channel(3)];
        let [new, gone, lost] = ["new", "gone", "lost"].map(|name| PathName::new(name).unwrap());
        let serves = Arc::new(SinglePathEvents(new.clone(), Mutex::default()));
        let host = DeferredOwnershipEvents::new(agrees, is_in_force);
        host.set(serves.clone(), true);
        assert!([&new, &gone, &lost].into_iter().all(|path| host.assigned(path, Epoch(9))));
        host.lost(&lost, Epoch(10), None);
        assert_eq!(*serves.1.lock(), [], "assignments are deferred");
        assert_eq!([&new, &lost].map(|path| host.is_assigned(path)), [true, false]);
        in_force.send_replace(4);
        assert_eq!(host.retry_deferred(), std::slice::from_ref(&gone));
        assert_eq!(*serves.1.lock(), [new, gone.clone()], "the order is preserved");
        assert!(!host.assigned(&gone, Epoch(11)), "assignments are no longer deferred");
        drop(agreed);
    }
}
