//! Simulated cameras, and the nodes' side of the real [`Mover`]. A move takes as long as it does with a real camera, and
//! ends with a real claim.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::load::{LoadReport, RecordReport};

use super::net::{Net, SimTransport};
use super::registry::record_folder;
use crate::membership::{
    Balancer, LOAD_INTERVAL, LocalSource, Member, MovableGroup, Move, MoveHost, MoveReason, Mover, OwnershipEvents,
    SourceCondition,
};
use crate::ownership::{Entry, NodeId, PublisherKind, SourceRule};

/// The timeout of a move's claim, and of an attempt to connect.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(900);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// Three cameras, and two recorders with three channels. The part before the slash is the device.
pub(super) fn camera_paths() -> Vec<PathName> {
    let names = ["a/1", "b/1", "c/1", "nvr1/1", "nvr1/2", "nvr1/3", "nvr2/1", "nvr2/2", "nvr2/3"];
    names.map(|name| PathName::new(name).expect("a valid name")).into()
}

pub(super) fn device_of(path: &PathName) -> String {
    path.as_str().split('/').take(1).collect()
}

/// What all nodes share.
pub(super) struct Cameras {
    rng: Mutex<SmallRng>,
    nodes: Mutex<BTreeMap<NodeId, Weak<CameraNode>>>,
    /// The devices that a node cannot connect to.
    pub(super) out_of_reach: Mutex<BTreeSet<(NodeId, String)>>,
    /// The moves that have succeeded.
    pub(super) moves: Mutex<Vec<Move>>,
}

/// The sources that one process pulls, or is connecting to for a move.
#[derive(Default)]
pub(super) struct PulledCameras(Mutex<BTreeSet<PathName>>);

pub(super) struct CameraNode {
    pub(super) member: Member<SimTransport>,
    pub(super) mover: Arc<Mover>,
    pub(super) balancer: Arc<Balancer>,
    pub(super) is_draining: AtomicBool,
    pub(super) is_disk_full: AtomicBool,
    cameras: Arc<Cameras>,
    pulled: Arc<PulledCameras>,
    net: Net,
}

impl Cameras {
    pub(super) fn new(seed: u64) -> Self {
        let rng = Mutex::new(SmallRng::seed_from_u64(seed));
        Self { rng, nodes: Mutex::default(), out_of_reach: Mutex::default(), moves: Mutex::default() }
    }

    /// Starts the mover and the reports of a process.
    pub(super) fn connect(self: Arc<Self>, member: Member<SimTransport>, pulled: Arc<PulledCameras>, net: Net) {
        let mover = member.mover();
        let node = Arc::new(CameraNode {
            balancer: Balancer::new(mover.clone()),
            mover,
            member,
            is_draining: AtomicBool::new(false),
            is_disk_full: AtomicBool::new(false),
            cameras: self.clone(),
            pulled,
            net,
        });
        self.nodes.lock().insert(node.member.id(), Arc::downgrade(&node));
        spawn_local(node.mover.clone().run(node.clone()));
        spawn_local(node.balancer.clone().run(node.clone()));
        spawn_local(async move {
            loop {
                let full_folders = node.is_disk_full.load(Ordering::Relaxed).then(record_folder);
                node.member.send_recordings(RecordReport::of(full_folders), None);
                node.member.send_load(LoadReport::default());
                sleep(LOAD_INTERVAL).await;
            }
        });
    }

    pub(super) fn node(&self, id: NodeId) -> Arc<CameraNode> {
        self.nodes.lock()[&id].upgrade().expect("the node runs")
    }
}

impl CameraNode {
    pub(super) fn reaches(&self, path: &PathName) -> bool {
        !self.cameras.out_of_reach.lock().contains(&(self.member.id(), device_of(path)))
    }

    pub(super) fn owner(&self, path: &PathName) -> Option<(NodeId, Epoch)> {
        let state = self.member.consensus().state().read();
        let record = state.paths().get(path)?;
        Some((record.owner_node()?, record.epoch))
    }

    /// Connects to the camera, waits for its next keyframe, and claims the path.
    async fn take(&self, step: &Move) -> Result<(), String> {
        let (drops_packets, keyframe_millis) = {
            let mut rng = self.cameras.rng.lock();
            (rng.random_bool(0.5), rng.random_range(0..2_000))
        };
        if !self.reaches(&step.path) {
            sleep(if drops_packets { CONNECT_TIMEOUT } else { Duration::ZERO }).await;
            return Err("cannot connect".to_owned());
        }
        // Without media on the path, there is no keyframe to wait for.
        sleep(Duration::from_millis(if step.reason == MoveReason::Unreachable { 1_000 } else { keyframe_millis }))
            .await;
        if self.owner(&step.path).is_some_and(|(_, epoch)| epoch > step.epoch) {
            return Err("another node was faster".to_owned());
        }
        let claim = timeout(CLAIM_TIMEOUT, self.member.claim(&step.path, PublisherKind::Pulled, true));
        claim.await.map_err(|_| "no quorum".to_owned())?.map_err(|error| error.to_string())?;
        self.cameras.moves.lock().push(step.clone());
        if step.reason == MoveReason::Unreachable {
            let found = Entry::SourceFound { path: step.path.clone(), node: step.to, failures: Vec::new() };
            let _ = self.member.consensus().propose(found, CLAIM_TIMEOUT).await;
        }
        Ok(())
    }
}

impl MoveHost for CameraNode {
    fn sources(&self) -> BTreeMap<PathName, LocalSource> {
        let describe = |path: &PathName| {
            let unreachable = SourceCondition::Unreachable { has_worked: true };
            let condition = if self.reaches(path) { SourceCondition::Online } else { unreachable };
            (path.clone(), LocalSource { condition, is_exclusive: false, is_tied: false, is_on_demand: false })
        };
        self.pulled.0.lock().iter().map(describe).collect()
    }

    fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    fn has_quorum(&self) -> bool {
        self.member.consensus().raft_status().leader.is_some()
    }

    async fn leads(&self) -> bool {
        self.member.consensus().raft_status().leader == Some(self.member.id())
    }

    fn rebalance_delay(&self) -> Option<Duration> {
        Some(Duration::from_secs(4))
    }

    async fn movable(self: &Arc<Self>, owner: NodeId) -> Vec<MovableGroup> {
        self.net.carry(self.member.id(), owner, true).await;
        let owner = self.cameras.node(owner);
        owner.mover.movable(&*owner)
    }

    async fn carry_out(self: &Arc<Self>, step: &Move) -> Result<(), String> {
        self.net.carry(self.member.id(), step.to, true).await;
        let target = self.cameras.node(step.to);
        if !target.pulled.0.lock().insert(step.path.clone()) {
            return Err("it is taking the source already".to_owned());
        }
        let result = target.take(step).await;
        if result.is_err() {
            target.pulled.0.lock().remove(&step.path);
            target.member.let_go(&step.path);
        }
        self.net.carry(step.to, self.member.id(), true).await;
        result
    }
}

impl OwnershipEvents for PulledCameras {
    fn lost(&self, path: &PathName, _: Epoch, _: Option<NodeId>) {
        self.0.lock().remove(path);
    }

    fn renewed(&self, _: &PathName, _: Epoch) {}

    fn assigned(&self, path: &PathName, _: Epoch) -> bool {
        self.0.lock().insert(path.clone());
        true
    }

    fn is_assigned(&self, path: &PathName) -> bool {
        self.0.lock().contains(path)
    }

    fn sources(&self) -> Arc<[PathName]> {
        camera_paths().into()
    }

    fn device_paths(&self, path: &PathName) -> Vec<PathName> {
        camera_paths().into_iter().filter(|other| device_of(other) == device_of(path)).collect()
    }

    fn source_rule(&self, path: &PathName) -> Option<SourceRule> {
        Some(SourceRule { recording: Some(record_folder().target(path)), ..SourceRule::default() })
    }
}
