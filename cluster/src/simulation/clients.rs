//! A node's simulated publishers, standbys and readers.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};
use weft_proto::id::{Epoch, PathName};

use super::checker::{paths, sources};
use super::net::Net;
use super::node::SimNode;
use super::registry::SimRegistry;
use crate::ownership::{Entry, EntryResponse, LOCAL_EPOCH, NodeId, PublisherKind};
use crate::path::SessionId;

/// Each node's process, and the registry that receives its frames.
pub(super) type Readers = Rc<RefCell<BTreeMap<NodeId, (u64, Arc<SimRegistry>)>>>;

/// How long an assigned source is pulled.
const PULL_TIME: Duration = Duration::from_millis(700);

/// The clients of one process.
#[derive(Clone)]
pub(super) struct SimClients {
    pub(super) node: SimNode,
    pub(super) net: Net,
    pub(super) readers: Readers,
}

impl SimClients {
    /// Starts the node's registry and all clients.
    pub(super) fn start(&self, seed: u64) {
        let clients = self.clone();
        self.node.start(seed.rotate_left(29), move |path, epoch| _ = spawn_local(clients.clone().pull(path, epoch)));
        for n in 0..3 {
            spawn_local(self.clone().publisher(SmallRng::seed_from_u64(seed ^ n << 32)));
        }
        spawn_local(self.clone().viewer(SmallRng::seed_from_u64(seed.rotate_left(17))));
        spawn_local(self.clone().admin_client(SmallRng::seed_from_u64(!seed)));
        spawn_local(self.node.clone().run_redundant_publisher(SmallRng::seed_from_u64(seed.rotate_left(41))));
    }

    async fn publisher(self, mut rng: SmallRng) {
        let paths = paths();
        loop {
            sleep(Duration::from_millis(rng.random_range(1..400))).await;
            let path = &paths[rng.random_range(0..paths.len())];
            let rank = if rng.random_range(0..5) == 0 { rng.random_range(1..4) } else { 0 };
            let kind = if rng.random_range(0..4) == 0 { PublisherKind::Pulled } else { PublisherKind::Pushed };
            if let Some(id) = self.node.publish(path, kind, rank).await {
                self.stay(path, id, Duration::from_millis(rng.random_range(10..1500))).await;
            }
        }
    }

    /// Pulls a source that the cluster has assigned to the node.
    async fn pull(self, path: PathName, epoch: Epoch) {
        self.node.checker.count("paths assigned");
        if let Some(id) = self.node.admit(&path, Some(epoch), 0).await {
            self.stay(&path, id, PULL_TIME).await;
        }
    }

    /// A local reader. The node keeps owning a path while it has readers.
    async fn viewer(self, mut rng: SmallRng) {
        let paths = [paths(), sources()].concat();
        loop {
            sleep(Duration::from_millis(rng.random_range(1..300))).await;
            let path = &paths[rng.random_range(0..paths.len())];
            if let Some(id) = self.node.subscribe(path) {
                sleep(Duration::from_millis(rng.random_range(10..2000))).await;
                self.node.unsubscribe(path, id);
            }
        }
    }

    /// Keeps a publisher connected for a while, and sends frames whenever it is the active one.
    async fn stay(&self, path: &PathName, id: SessionId, duration: Duration) {
        let until = Instant::now() + duration;
        let mut last = None;
        while Instant::now() < until {
            if !self.node.has_publisher(path, id) {
                return self.node.checker.count("publishers replaced");
            }
            if self.node.registry.active(path).is_some_and(|(active, publisher)| active == id && !publisher.is_leaving)
            {
                let epoch = self.send(path);
                if last.replace(epoch).is_some_and(|last| last != epoch) {
                    self.node.checker.count("paths reclaimed");
                }
            }
            sleep(Duration::from_millis(40)).await;
        }
        self.node.registry.end(path, id);
    }

    /// Sends a frame to the readers on every node, and returns its epoch.
    fn send(&self, path: &PathName) -> Epoch {
        let me = self.node.member.id();
        let epoch = self.node.registry.paths.lock().guard(path).current();
        // Without a quorum, a node continues in whatever epoch the path has.
        let is_own = |grants: &BTreeSet<Epoch>| grants.contains(&epoch) || grants.contains(&LOCAL_EPOCH);
        if !self.node.registry.paths.lock().grants.get(path).is_some_and(is_own) {
            self.node.checker.violation(format_args!("{path}: {me} publishes in {epoch:?}, which is another node's"));
        }
        for (node, (process, _)) in self.readers.borrow().iter() {
            if *node == me {
                self.node.checker.taken(*process, path, epoch);
            } else {
                spawn_local(self.clone().relay(*node, path.clone(), epoch));
            }
        }
        epoch
    }

    async fn relay(self, node: NodeId, path: PathName, epoch: Epoch) {
        if !self.net.carry(self.node.member.id(), node, true).await {
            return;
        }
        let readers = self.readers.borrow();
        let Some((process, registry)) = readers.get(&node) else { return };
        // A node with a publisher of its own has no relay.
        if registry.active(&path).is_some() {
            return;
        }
        let mut paths = registry.paths.lock();
        let guard = paths.guard(&path);
        if guard.is_fenced_off(epoch) {
            self.node.checker.count("frames fenced off");
        } else {
            guard.note_relayed(epoch);
            self.node.checker.taken(*process, &path, epoch);
        }
    }

    /// Performs linearizable reads and configuration writes.
    async fn admin_client(self, mut rng: SmallRng) {
        loop {
            sleep(Duration::from_millis(rng.random_range(50..800))).await;
            let acked_index = self.node.checker.acked_index();
            if self.node.member.consensus().catch_up(Duration::from_secs(1)).await.is_err() {
                continue;
            }
            let applied = self.node.member.consensus().state().applied();
            self.node.checker.has_read(acked_index, applied.unwrap_or(0));
            if rng.random_range(0..3) == 0 {
                self.configure(&mut rng).await;
            }
        }
    }

    async fn configure(&self, rng: &mut SmallRng) {
        let state = self.node.member.consensus().state();
        let (expected, number) = (state.read().revision(), rng.random_range(0..u32::MAX));
        let entry = if state.read().level() < crate::ownership::levels::SCALE_LEVEL {
            Entry::Configure { expected, document: format!("paths: {number}") }
        } else {
            let items = vec![((number % 3).to_string().into(), Some(number.to_string().into()))];
            let requests = vec![(number.to_string(), String::new())];
            Entry::Amend(crate::ownership::Amendment { expected, requests, items, ..Default::default() }.into())
        };
        let acked_index = self.node.checker.acked_index();
        if let Ok((index, answer @ EntryResponse::Revision(_))) =
            self.node.member.consensus().propose(entry.clone(), Duration::from_secs(2)).await
        {
            self.node.checker.answered(acked_index, index, entry, answer);
        }
    }
}
