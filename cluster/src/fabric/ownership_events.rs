//! Handles the cluster thread's notifications that this node has gained or lost a path.

use std::collections::BTreeSet;
use std::sync::Arc;

use tracing::warn;
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::relay::PathProgress;

use super::Inner;
use crate::failpoints::NO_DEMOTION;
use crate::membership::OwnershipEvents;
use crate::ownership::{NodeId, SourceRule};
use crate::path::{EndReason, Promoted, SourceAssigned, SourceDemand, SourceUnassigned, TakenOver};

impl OwnershipEvents for Inner {
    fn lost(&self, path: &PathName, _: Epoch, owner: Option<NodeId>) {
        if NO_DEMOTION.is_on() {
            return;
        }
        if self.directory.assignments.unassign(path) {
            self.registry.notify(SourceUnassigned { path: path.clone() });
        }
        let Some(shared) = self.directory.find(path) else { return };
        let Some(slot) = shared.publisher.lock().clone() else { return };
        if slot.rank > 0 && owner.is_some() {
            // A publisher that connected as a standby goes back to standing by.
            self.passed(path);
        } else {
            slot.end(EndReason::Replaced);
        }
    }

    fn renewed(&self, path: &PathName, epoch: Epoch) {
        if let Some(shared) = self.directory.find(path) {
            shared.stream.accept_grant(epoch);
        }
    }

    fn passed(&self, path: &PathName) {
        if NO_DEMOTION.is_on() {
            return;
        }
        if self.directory.assignments.unassign(path) {
            self.registry.notify(SourceUnassigned { path: path.clone() });
        }
        self.registry.notify(TakenOver { path: path.clone() });
    }

    fn assigned(&self, path: &PathName, epoch: Epoch) -> bool {
        if self.directory.find(path).is_some_and(|shared| !shared.standbys.lock().is_empty()) {
            self.registry.notify(Promoted { path: path.clone(), epoch });
            return true;
        }
        let Some(source) = self.directory.source_for_here(path) else {
            // This event can be delayed by a configuration change. The registry is not, so it may already have promoted
            // the standby.
            if self.directory.find(path).is_some_and(|shared| shared.active().is_some()) {
                return true;
            }
            warn!(%path, "releasing a path assigned to this node: it has no source or standby here");
            return false;
        };
        self.directory.assignments.assign(path, &source);
        self.registry.notify(SourceAssigned { path: path.clone(), epoch });
        true
    }

    fn is_assigned(&self, path: &PathName) -> bool {
        self.directory.assignments.of(path).is_some()
    }

    fn quorum(&self, there: bool) {
        self.quorum.send_if_modified(|known| std::mem::replace(known, there) != there);
    }

    fn sources(&self) -> Arc<[PathName]> {
        self.directory.policy.sources()
    }

    fn device_paths(&self, path: &PathName) -> Vec<PathName> {
        self.directory.policy.device_paths(path)
    }

    fn source_rule(&self, path: &PathName) -> Option<SourceRule> {
        self.directory.policy.source_rule(path).filter(|_| self.directory.is_clustered())
    }

    fn demanded(&self, path: &PathName) -> bool {
        let is_on_demand = self.directory.policy.path(path).is_some_and(|policy| policy.life.on_demand.is_some());
        let is_accepted = is_on_demand && self.directory.source_for_here(path).is_some();
        if is_accepted {
            self.registry.notify(SourceDemand { path: path.clone(), is_delegated: true });
        }
        is_accepted
    }

    fn dial_back(&self, node: NodeId) {
        if let Some(relays) = self.relays.get() {
            relays.dial_back(node);
        }
    }

    fn unseen(&self, nodes: BTreeSet<NodeId>) {
        if let Some(relays) = self.relays.get() {
            relays.set_unseen(nodes);
        }
    }

    fn reached(&self, path: &PathName) -> Option<PathProgress> {
        self.directory.find(path)?.stream.reached()
    }
}
