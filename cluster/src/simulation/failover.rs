//! A path with a redundant publisher on every node. The publishers connect, stall and leave.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::SmallRng;
use tokio::time::sleep;
use weft_proto::id::PathName;

use super::node::SimNode;
use super::world::World;
use crate::ownership::{OwnedBy, PublisherKind};
use crate::path::{PathView, RETURN_AFTER};

/// The path under test. No other client uses it.
pub(super) fn failover_path() -> PathName {
    PathName::new("redundant").expect("a valid name")
}

impl SimNode {
    pub(super) async fn run_redundant_publisher(self, mut rng: SmallRng) {
        let path = failover_path();
        let mut session = None;
        while !self.registry.paths.lock().is_frozen {
            match session.filter(|id| self.has_publisher(&path, *id)) {
                None => session = self.publish(&path, PublisherKind::Pushed, rng.random_range(1..4)).await,
                Some(id) if rng.random_bool(0.6) => self.registry.end(&path, id),
                Some(id) => {
                    self.registry.change(&path, id, |publisher| publisher.is_stalled = true);
                    sleep(Duration::from_millis(rng.random_range(50..600))).await;
                    self.registry.change(&path, id, |publisher| publisher.is_stalled = false);
                }
            }
            sleep(Duration::from_millis(rng.random_range(10..1500))).await;
        }
    }
}

impl World {
    /// Checks after the faults that the path has one active publisher, and that a standby takes over whenever it
    /// leaves.
    pub(super) async fn check_failover(&mut self) {
        let path = failover_path();
        self.machines.iter().for_each(|machine| machine.registry.paths.lock().is_frozen = true);
        if self.rng.random_bool(0.1) {
            // The path may return to a better publisher meanwhile.
            sleep(RETURN_AFTER + Duration::from_secs(2)).await;
        }
        for _ in &self.machines {
            self.wait_until("one publisher is active and the others are registered", Self::is_failover_settled).await;
            if !self.is_failover_settled() {
                let views: Vec<_> = self.sim_nodes().map(|node| node.view(&path)).collect();
                return self.checker.violation(format_args!("the nodes have {views:?}"));
            }
            for node in self.sim_nodes() {
                if let Some((id, _)) = node.registry.active(&path) {
                    self.checker.event(format_args!("the active publisher leaves {}", node.member.id()));
                    // A reader keeps the path open, so it has to be handed over.
                    node.subscribe(&path);
                    node.registry.end(&path, id);
                }
            }
        }
    }

    /// Checks that no node pulls a source that it does not serve. It would never hear that the path has moved.
    pub(super) fn check_sources(&self) {
        for node in self.sim_nodes() {
            let sources = node.registry.paths.lock().sources.clone();
            for path in sources.iter().filter(|path| !node.member.is_serving(path)) {
                self.checker.violation(format_args!("{} pulls {path} without serving it", node.member.id()));
            }
        }
    }

    pub(super) fn sim_nodes(&self) -> impl Iterator<Item = SimNode> {
        self.members().filter_map(|member| {
            let machine = self.machines.iter().find(|machine| machine.id == member.id())?;
            Some(SimNode { member, registry: machine.registry.clone(), checker: self.checker.clone() })
        })
    }

    fn is_failover_settled(&self) -> bool {
        let views: Vec<_> = self.sim_nodes().map(|node| node.view(&failover_path())).collect();
        let is_as_agreed = |view: &PathView| {
            let may_publish = view.agreed.owner == OwnedBy::This && !view.is_leaving;
            view.agreed.registered == view.ready_rank && (may_publish || view.active_rank.is_none())
        };
        let active = views.iter().filter(|view| view.active_rank.is_some()).count();
        let is_unused = active == 0 && !views.iter().any(|view| view.has_standbys);
        views.iter().all(is_as_agreed) && (active == 1 || is_unused)
    }
}
