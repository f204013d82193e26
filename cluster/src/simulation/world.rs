//! A cluster and its machines.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, sleep};
use weft_proto::id::PathName;

use super::cameras::{Cameras, PulledCameras};
use super::checker::{Checker, Coverage, paths, sources};
use super::clients::{Readers, SimClients};
use super::disk::{DiskCopy, SimDisk};
use super::faults;
use super::net::{Net, SimTransport};
use super::node::SimNode;
use super::process::Process;
use super::registry::SimRegistry;
use super::sites::{COPY, EDGE, SimProjector, is_edge_host, node_on};
use crate::clock::Clock;
use crate::membership::{AdaptiveTimings, Incarnations, Member, MemberConfig, MemberExit, MemberTimings, levels};
use crate::mesh::PeerAddress;
use crate::ownership::{ClaimError, MemberInfo, MemberState, NodeId, PublisherKind};
use crate::raft::{Disk, RaftTimings};

/// Options that differ from a default run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Options {
    /// Prints every event.
    pub(super) verbose: bool,
    /// Disks acknowledge before they write.
    pub(super) lying_disks: bool,
    /// No clients run.
    pub(super) idle: bool,
    /// The user has set no timings, so they follow the measured round trips.
    pub(super) adaptive_timings: bool,
}

impl Options {
    fn timings(self) -> MemberTimings {
        let follow = AdaptiveTimings { raft: self.adaptive_timings, liveness: self.adaptive_timings };
        let raft = if self.adaptive_timings { RaftTimings::PATIENT } else { RaftTimings::default() };
        MemberTimings { raft, voter_replace_after: Duration::from_secs(3), follow, ..MemberTimings::default() }
    }
}

/// The result of a run.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) violations: Vec<String>,
    pub(super) coverage: Coverage,
    pub(super) fingerprint: (u64, u64),
}

/// A machine. Its disk and clock outlive its process.
pub(super) struct SimMachine {
    pub(super) id: NodeId,
    pub(super) disk: SimDisk,
    pub(super) wall_start: &'static AtomicI64,
    pub(super) process: Option<Process>,
    pub(super) stopped: bool,
    /// Whether its disk was put back to an earlier state, which its process is expected to find out.
    pub(super) is_restored: bool,
    /// The members' addresses when the cluster formed or this machine joined.
    pub(super) remembered: Vec<(NodeId, String)>,
    /// If set, the machine founds the cluster with these voters, unless it already has.
    pub(super) founds: Option<BTreeSet<NodeId>>,
    /// The registry of its latest process.
    pub(super) registry: Arc<SimRegistry>,
    /// The information that it advertises, if that is not the usual.
    pub(super) facts: Option<MemberInfo>,
    pub(super) member: Rc<RefCell<Option<Member<SimTransport>>>>,
}

pub(super) struct World {
    pub(super) rng: SmallRng,
    pub(super) checker: Checker,
    pub(super) net: Net,
    pub(super) machines: Vec<SimMachine>,
    pub(super) next_id: u64,
    /// The machine that runs a copy of the edge. It is no member of its own.
    pub(super) copy: Option<SimMachine>,
    /// An earlier state of the edge's disk.
    pub(super) image: Option<DiskCopy>,
    /// If set, the nodes pull these cameras instead of the usual sources, and move them.
    pub(super) cameras: Option<Arc<Cameras>>,
    readers: Readers,
    processes: u64,
    options: Options,
}

/// The initial wall clock time of all machines.
pub(super) const EPOCH_MICROS: i64 = 1_700_000_000_000_000;

/// Runs a cluster for some simulated seconds under faults.
pub(super) fn run(seed: u64, options: Options) -> Report {
    // Most users set no timings.
    run_scenario(seed, Options { adaptive_timings: !seed.is_multiple_of(4), ..options }, World::live)
}

/// Runs a scenario on machines that have not been started yet.
pub(super) fn run_scenario(seed: u64, options: Options, scenario: impl AsyncFnOnce(&mut World)) -> Report {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime");
    crate::raft::seed(seed);
    LocalSet::new().block_on(&runtime, async move {
        let mut world = World::new(seed, options);
        scenario(&mut world).await;
        let World { checker, net, .. } = world;
        net.violations().into_iter().for_each(|what| checker.violation(what));
        Report { violations: checker.violations(), coverage: checker.coverage(), fingerprint: checker.fingerprint() }
    })
}

struct SimIncarnations(SimDisk);

impl Incarnations for SimIncarnations {
    fn next(&self) -> std::pin::Pin<Box<dyn Future<Output = std::io::Result<u64>> + Send + '_>> {
        Box::pin(async { Ok(self.0.next_incarnation()) })
    }
}

impl World {
    fn new(seed: u64, options: Options) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let net = Net::new(rng.random());
        let mut world = Self {
            rng,
            checker: Checker::new(options.verbose),
            net,
            machines: Vec::new(),
            next_id: 1,
            copy: None,
            image: None,
            cameras: None,
            readers: Readers::default(),
            processes: 0,
            options,
        };
        let count = [3, 3, 3, 4, 5][world.rng.random_range(0..5)];
        for _ in 0..count {
            world.add_machine();
        }
        world
    }

    /// Adds a machine without starting it and returns its index.
    pub(super) fn add_machine(&mut self) -> usize {
        let id = NodeId(self.next_id);
        self.next_id += 1;
        let machine = SimMachine {
            id,
            disk: SimDisk::new(self.rng.random(), self.options.lying_disks),
            // Leaked because clocks are `Copy`. It costs only a few bytes per run.
            wall_start: Box::leak(Box::new(AtomicI64::new(EPOCH_MICROS))),
            process: None,
            stopped: false,
            is_restored: false,
            remembered: Vec::new(),
            founds: None,
            registry: Arc::default(),
            facts: None,
            member: Rc::default(),
        };
        self.machines.push(machine);
        self.machines.len() - 1
    }

    async fn live(&mut self) {
        if self.rng.random_bool(0.3) {
            self.run_previous_release();
        }
        self.form().await;
        if !self.checker.violations().is_empty() {
            return;
        }
        faults::storm(self).await;
        self.heal();
        self.settles().await;
        self.check_failover().await;
        self.check_sources();
        self.checker.nothing_is_lost();
    }

    /// Starts the process of a machine.
    pub(super) fn start(&mut self, n: usize) {
        self.processes += 1;
        let process = self.processes;
        let seed = self.rng.random();
        let machine = &mut self.machines[n];
        let (host, id) = (machine.id, node_on(machine.id));
        let incarnation = machine.disk.next_incarnation();
        self.checker.event(format_args!("{id}.{incarnation} starts"));
        let receivers = self.net.open(host, process, incarnation);
        let registry = Arc::new(SimRegistry::of(id));
        self.readers.borrow_mut().insert(host, (process, registry.clone()));
        machine.registry = registry.clone();
        let cameras = self.cameras.clone().map(|cameras| (cameras, Arc::<PulledCameras>::default()));
        let config = MemberConfig {
            id,
            facts: machine.facts.clone().unwrap_or_else(|| facts(id)),
            incarnation,
            incarnations: Arc::new(SimIncarnations(machine.disk.clone())),
            timings: self.options.timings(),
            disk: Arc::new(machine.disk.clone()),
            transport: SimTransport { node: host, net: self.net.clone() },
            clock: Clock::simulated(machine.wall_start),
            events: match &cameras {
                Some((_, pulled)) => pulled.clone(),
                None => registry.clone(),
            },
            observer: Some(self.checker.observer(id)),
        };
        let (disk, place, founds) = (machine.disk.clone(), machine.member.clone(), machine.founds.clone());
        let (remembered, idle) = (machine.remembered.clone(), self.options.idle || host == COPY || host.is_pool());
        let (net, checker, readers) = (self.net.clone(), self.checker.clone(), self.readers.clone());
        let is_restored = machine.is_restored;
        machine.stopped = false;
        machine.process = Some(Process::start(async move {
            spawn_local(disk.clone().run());
            let transport = config.transport.clone();
            let Some(links) = transport.links() else { return };
            let (incoming, removed) = links.start(receivers, checker.clone());
            let greeted = remembered.iter().filter(|(node, _)| *node != id && !is_edge_host(id));
            let peer =
                |(node, address): &(_, String)| (*node, PeerAddress { address: address.clone(), incarnation: 0 });
            links.set_peers(greeted.map(peer).collect());
            let image = disk.load().unwrap_or_default();
            let member = match Member::start(config, &image).await {
                Ok(member) => member,
                Err(error) => return checker.violation(format_args!("{id} does not start: {error}")),
            };
            member.remember(&remembered);
            member.project_with(Arc::new(SimProjector));
            let told = member.clone();
            spawn_local(async move {
                removed.notified().await;
                told.was_removed();
            });
            let is_new = image.vote.is_none() && image.log.is_empty() && image.snapshot.is_none();
            if let Some(voters) = founds.filter(|_| is_new) {
                let founding = member.clone();
                spawn_local(async move {
                    let base = u64::try_from(EPOCH_MICROS).unwrap_or_default();
                    if let Err(error) = founding.found(base, &voters).await {
                        panic!("cannot bootstrap the cluster: {error}");
                    }
                });
            }
            *place.borrow_mut() = Some(member.clone());
            if let Some((cameras, pulled)) = cameras {
                cameras.connect(member.clone(), pulled, net);
            } else if !idle {
                let node = SimNode { member: member.clone(), registry, checker: checker.clone() };
                SimClients { node, net, readers }.start(seed);
            }
            let ended = member.run(incoming).await;
            checker.event(format_args!("{id} ends: {ended}"));
            if ended == MemberExit::Removed {
                checker.count("processes that were removed");
            } else if matches!(ended, MemberExit::Forgotten | MemberExit::Abandoned)
                || is_restored && ended == MemberExit::Outdated
            {
                place.take();
            } else {
                checker.violation(format_args!("{id} ended although it was the only process of its node: {ended}"));
            }
            member.consensus().shut_down().await;
        }));
    }

    /// Kills a machine's process. Pending writes may be lost.
    pub(super) fn kill(&mut self, n: usize, lose: bool) {
        let machine = &mut self.machines[n];
        if machine.process.take().is_none() {
            return;
        }
        self.checker.count("kills");
        self.checker.event(format_args!("{} is killed", machine.id));
        machine.member.borrow_mut().take();
        if machine.disk.crash(lose) {
            self.checker.count("kills that lost writes");
        }
        self.readers.borrow_mut().remove(&machine.id);
        self.net.close(machine.id);
    }

    /// Erases a machine's disk and bootstrap state.
    pub(super) fn forget(&mut self, n: usize) {
        self.machines[n].disk.wipe();
        self.machines[n].is_restored = false;
        self.machines[n].founds = None;
        self.machines[n].facts = None;
        self.machines[n].remembered.clear();
    }

    /// The members whose processes are running.
    pub(super) fn members(&self) -> impl Iterator<Item = Member<SimTransport>> + '_ {
        let running = self.machines.iter().filter(|machine| !machine.stopped);
        running.filter_map(|machine| machine.member.borrow().clone())
    }

    pub(super) fn heal(&mut self) {
        self.checker.event("all faults healed");
        self.net.heal();
        self.remove_copy();
        for n in 0..self.machines.len() {
            let machine = &mut self.machines[n];
            machine.disk.set_latency(Duration::from_millis(2));
            machine.disk.set_full(false);
            machine.disk.set_hung(false);
            machine.stopped = false;
            if let Some(process) = &machine.process {
                process.resume();
            }
            let stopped = machine
                .member
                .borrow()
                .as_ref()
                .is_some_and(|member| member.consensus().raft_status().stopped.is_some());
            if stopped || machine.facts.take().is_some() {
                self.kill(n, true);
            }
            if self.machines[n].process.is_none() {
                self.start(n);
            }
        }
    }

    /// Checks that the cluster converges and serves all paths.
    pub(super) async fn settles(&mut self) {
        for n in 0..self.machines.len() {
            self.let_in(self.machines[n].id).await;
        }
        // A disk that was hung still has to finish its write.
        let can_write = |world: &Self| world.members().all(|it| it.consensus().raft_status().stalled.is_none());
        self.wait_until("the cluster recovers", |world| world.is_healthy() && can_write(world)).await;
        let Some(member) = self.members().next() else { return };
        for path in paths() {
            // Clients keep taking paths from each other, but every claim must get a response.
            if member.is_serving(&path) {
                continue;
            }
            let acked_index = self.checker.acked_index();
            match member.claim(&path, PublisherKind::Pushed, true).await {
                Ok(epoch) => self.checker.owns(acked_index, member.id(), &path, epoch),
                // A later claim from one of this node's clients superseded it.
                Err(ClaimError::Owned(node)) if node == member.id() => {}
                Err(error) => self.checker.violation(format_args!("cannot claim {path} after recovery: {error}")),
            }
            member.let_go(&path);
        }
        self.wait_until("every owner serves or releases its paths", |world| {
            world.members().all(|member| member.is_settled())
        })
        .await;
        self.wait_until("each source is pulled by exactly one node", |world| {
            let pull = |source: &PathName| world.members().filter(|member| member.is_serving(source)).count();
            sources().iter().all(|source| pull(source) == 1) && world.is_site_served()
        })
        .await;
    }

    /// Whether all members are up and agree on the leader and a complete voter set, with no change in progress.
    pub(super) fn is_healthy(&self) -> bool {
        let members: Vec<_> = self.members().collect();
        let Some(first) = members.first() else { return false };
        let raft_status = first.consensus().raft_status();
        let all_up = members.iter().all(|member| {
            let state = member.consensus().state().read();
            let mut permanent = state.members().iter().filter(|(node, _)| !node.is_pool());
            permanent.clone().count() == self.machines.len()
                && permanent.all(|(_, member)| member.state == MemberState::Up)
        });
        if raft_status.voters.last() >= Some(&EDGE) {
            self.checker.violation("an edge or a pool node is a voter");
        }
        let cores = self.machines.iter().filter(|machine| machine.id < EDGE).count();
        let wanted = cores - (cores + 1) % 2;
        let agree = members.iter().all(|member| {
            let theirs = member.consensus().raft_status();
            let is_settled = theirs.changing_to.is_none() && theirs.voters == raft_status.voters;
            theirs.leader.is_some() && theirs.leader == raft_status.leader && is_settled
        });
        let incarnations = members.iter().all(|member| {
            let state = first.consensus().state().read();
            state.members().get(member.id()).is_some_and(|known| known.incarnation == member.incarnation())
        });
        members.len() == self.machines.len() && all_up && agree && incarnations && raft_status.voters.len() == wanted
    }

    pub(super) async fn wait_until(&self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        while !is_so(self) {
            if Instant::now() > deadline {
                let statuses: BTreeMap<_, _> = self
                    .members()
                    .map(|member| (member.id(), (member.consensus().raft_status(), member.incarnation())))
                    .collect();
                let members = self.members().next().map(|member| {
                    let state = member.consensus().state().read();
                    state
                        .members()
                        .iter()
                        .map(|(id, member)| (id, member.incarnation, member.state))
                        .collect::<Vec<_>>()
                });
                self.checker.violation(format_args!("not in {RECOVERY_TIMEOUT:?}: {what}: {statuses:?} {members:?}"));
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Moves the wall clock of a machine.
    pub(super) fn jump(&self, n: usize, micros: i64) {
        self.machines[n].wall_start.fetch_add(micros, Ordering::Relaxed);
    }
}

/// The deadline for recovery after all faults are healed.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) fn facts(node: NodeId) -> MemberInfo {
    MemberInfo { name: format!("n{}", node.0), address: node.0.to_string(), level: levels().1, ..MemberInfo::default() }
}
