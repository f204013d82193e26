//! A node's simulated publishers, standbys and readers.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;

use super::checker::{Checker, paths};
use super::failover::FailoverDriver;
use super::net::{Net, SimTransport};
use super::registry::{Effects, SimRegistry};
use crate::membership::Member;
use crate::ownership::{ClaimError, Entry, EntryResponse, Fence, NodeId, PublisherKind};
use crate::path::SessionId;

/// Each node's reader and the process it runs in.
pub(super) type Readers = Rc<RefCell<BTreeMap<NodeId, (u64, Fence)>>>;

/// The clients of one process.
#[derive(Clone)]
pub(super) struct SimClients {
    pub(super) member: Member<SimTransport>,
    pub(super) registry: Arc<SimRegistry>,
    pub(super) net: Net,
    pub(super) checker: Checker,
    pub(super) readers: Readers,
}

impl SimClients {
    /// Starts all clients.
    pub(super) fn start(&self, seed: u64) {
        for n in 0..3 {
            let (clients, rng) = (self.clone(), SmallRng::seed_from_u64(seed ^ n << 32));
            spawn_local(async move { clients.publisher(n, rng).await });
        }
        let (clients, rng) = (self.clone(), SmallRng::seed_from_u64(seed.rotate_left(17)));
        spawn_local(async move { clients.viewer(rng).await });
        let (clients, rng) = (self.clone(), SmallRng::seed_from_u64(!seed));
        spawn_local(async move { clients.admin_client(rng).await });
        let clients = self.clone();
        spawn_local(async move { clients.puller().await });
        FailoverDriver {
            member: self.member.clone(),
            node: self.registry.failover.clone(),
            checker: self.checker.clone(),
        }
        .start(seed);
    }

    async fn publisher(&self, who: u64, mut rng: SmallRng) {
        let paths = paths();
        loop {
            sleep(Duration::from_millis(rng.random_range(1..400))).await;
            let path = &paths[rng.random_range(0..paths.len())];
            if rng.random_range(0..5) == 0 && !self.member.is_serving(path) {
                self.wait(path, &mut rng).await;
                continue;
            }
            let kind = if rng.random_range(0..4) == 0 { PublisherKind::Pulled } else { PublisherKind::Pushed };
            let acked_index = self.checker.acked_index();
            let take_over = self.registry.ask(path);
            match self.member.claim(path, kind, take_over).await {
                Ok(epoch) => {
                    let (accepted, is_new, effects) =
                        self.registry.claimed(path, epoch, who, self.now(), &self.checker);
                    if is_new {
                        self.checker.owns(acked_index, self.member.id(), path, epoch);
                    }
                    self.carry_out(path, &effects);
                    let until = Instant::now() + Duration::from_millis(rng.random_range(10..1500));
                    if let Some(id) = accepted {
                        self.publish(path, id, until).await;
                    }
                }
                Err(error) => {
                    self.registry.refused(path);
                    if error == ClaimError::NoQuorum {
                        self.checker.count("claims without quorum");
                    }
                }
            }
        }
    }

    fn now(&self) -> Now {
        self.member.now()
    }

    /// Applies effects as the path actor and registry would.
    fn carry_out(&self, path: &PathName, effects: &Effects) {
        if effects.let_go {
            self.member.let_go(path);
        }
        if let Some(at) = effects.timer {
            let (this, path) = (self.clone(), path.clone());
            spawn_local(async move {
                sleep(at.since(this.now())).await;
                let effects = this.registry.timer(&path, this.now(), &this.checker);
                this.carry_out(&path, &effects);
            });
        }
    }

    /// A local reader. The node keeps owning a path while it has readers.
    async fn viewer(&self, mut rng: SmallRng) {
        let paths = paths();
        loop {
            sleep(Duration::from_millis(rng.random_range(1..300))).await;
            let path = &paths[rng.random_range(0..paths.len())];
            let (attached, effects) = self.registry.subscribe(path, self.now(), &self.checker);
            self.carry_out(path, &effects);
            if let Some(id) = attached {
                sleep(Duration::from_millis(rng.random_range(10..2000))).await;
                let effects = self.registry.gone(path, id, false, self.now(), &self.checker);
                self.carry_out(path, &effects);
            }
        }
    }

    async fn wait(&self, path: &PathName, rng: &mut SmallRng) {
        if self.member.stand_by(path, rng.random_range(0..3)).await.is_ok() {
            self.checker.count("standbys");
            sleep(Duration::from_millis(rng.random_range(10..2000))).await;
            if !self.member.is_serving(path) {
                self.member.stand_down(path).await;
            }
        }
    }

    /// Sends frames until the publisher leaves or loses the path.
    async fn publish(&self, path: &PathName, id: SessionId, until: Instant) {
        let mut last = None;
        while Instant::now() < until {
            let Some(epoch) = self.registry.publishes(path, id) else {
                self.checker.count("publishers replaced");
                break;
            };
            if last.replace(epoch).is_some_and(|last| last != epoch) {
                self.checker.count("paths reclaimed");
            }
            self.send(path, epoch);
            sleep(Duration::from_millis(40)).await;
        }
        let effects = self.registry.gone(path, id, true, self.now(), &self.checker);
        self.carry_out(path, &effects);
    }

    /// Sends a frame to the readers on every node.
    fn send(&self, path: &PathName, epoch: Epoch) {
        let me = self.member.id();
        let nodes: Vec<NodeId> = self.readers.borrow().keys().copied().collect();
        for node in nodes {
            let (this, path) = (self.clone(), path.clone());
            spawn_local(async move {
                if node == me || this.net.carry(me, node, true).await {
                    this.receive(node, &path, epoch);
                }
            });
        }
    }

    fn receive(&self, node: NodeId, path: &PathName, epoch: Epoch) {
        let mut readers = self.readers.borrow_mut();
        let Some((process, fence)) = readers.get_mut(&node) else { return };
        if fence.admit(path, epoch) {
            self.checker.taken(*process, path, epoch);
        } else {
            self.checker.count("frames fenced off");
        }
    }

    /// Pulls the sources that the cluster assigns to the node.
    async fn puller(&self) {
        loop {
            sleep(Duration::from_millis(10)).await;
            for (path, epoch) in self.registry.take_assigned() {
                self.checker.count("paths assigned");
                let (accepted, effects) = self.registry.pull(&path, epoch, self.now(), &self.checker);
                self.carry_out(&path, &effects);
                let Some(id) = accepted else { continue };
                let this = self.clone();
                spawn_local(async move {
                    let until = Instant::now() + Duration::from_millis(700);
                    this.publish(&path, id, until).await;
                });
            }
        }
    }

    /// Performs linearizable reads and configuration writes.
    async fn admin_client(&self, mut rng: SmallRng) {
        loop {
            sleep(Duration::from_millis(rng.random_range(50..800))).await;
            let acked_index = self.checker.acked_index();
            if self.member.consensus().catch_up(Duration::from_secs(1)).await.is_err() {
                continue;
            }
            let applied = self.member.consensus().state().applied();
            self.checker.has_read(acked_index, applied.unwrap_or(0));
            if rng.random_range(0..3) == 0 {
                self.configure(&mut rng).await;
            }
        }
    }

    async fn configure(&self, rng: &mut SmallRng) {
        let state = self.member.consensus().state();
        let (expected, number) = (state.read().revision(), rng.random_range(0..u32::MAX));
        let entry = if state.read().level() < weft_proto::wire::SCALE_LEVEL {
            Entry::Configure { expected, document: format!("paths: {number}") }
        } else {
            let items = vec![((number % 3).to_string().into(), Some(number.to_string().into()))];
            let requests = vec![(number.to_string(), String::new())];
            Entry::Amend(crate::ownership::Amendment { expected, requests, items, ..Default::default() }.into())
        };
        let acked_index = self.checker.acked_index();
        if let Ok((index, answer @ EntryResponse::Revision(_))) =
            self.member.consensus().propose(entry.clone(), Duration::from_secs(2)).await
        {
            self.checker.answered(acked_index, index, entry, answer);
        }
    }
}
