//! The cluster thread, which isolates membership from work that could delay it.
//!
//! Heartbeats, Raft and claims run on a dedicated thread. The rest of the node sends it requests through [`Cluster`]
//! and reads the replicated state directly from [`SharedState`].

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;
use tracing::error;
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::WallClock;
use weft_proto::wire::hello::ClusterId;

use super::bootstrap::{
    Bootstrap, BootstrapError, BootstrapOptions, IdentityFiles, JoinServer, RekeyCommand, RekeyError, RekeySender,
    accept_outdated, mark_outdated,
};
use super::config::MemberConfig;
use super::fleet::SettingsProjector;
use super::health::loads::LoadBoard;
use super::leader::voters::VoterPlanner;
use super::level::LevelError;
use super::member::{Member, MemberExit};
use super::paths::source_rules::SourceRules;
use super::status::MemberStatus;
use super::transport::NodeTransport;
use crate::fitness::{Fitness, Task};
use crate::identity::TlsIdentity;
use crate::mesh::{AddressBook, EdgeLine, Incoming, IncomingQuery, Mesh, PeerStatus};
use crate::ownership::{
    ClaimError, ClaimFuture, Entry, EntryResponse, NoTranscoder, NodeId, OwnersChanged, OwnershipClient, PathOwnership,
    PathScope, ProgressFuture, PublisherKind, ServesFuture, SourceRule, StandbyFuture,
};
use crate::query::QueryClient;
use crate::raft::{ProposeError, SharedState, StartError};
use crate::task::spawn_local;
use crate::topology::Topology;

/// How a node enters a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinMode {
    /// Found a cluster with epochs above this base, unless the node is already in one.
    Found(u64),
    /// The node is, or was, admitted by existing members.
    Admitted,
}

/// The configuration of the cluster thread.
pub struct ClusterConfig {
    /// How the node bootstraps.
    pub bootstrap: BootstrapOptions,
    /// The member configuration. The transport comes from the bootstrap.
    pub member: MemberConfig<()>,
}

/// The settings that concern edges.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct EdgeOptions {
    /// The kind of this node's uplink, if it is an edge.
    pub line: EdgeLine,
    /// Derives the edges' settings, if this node is a core node. Without it, they get none.
    pub projector: Option<Arc<dyn SettingsProjector>>,
}

type Job = Box<dyn FnOnce(Member<NodeTransport>) + Send>;

/// A handle to the cluster thread. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    pub(super) id: NodeId,
    jobs: mpsc::UnboundedSender<Job>,
    pub(super) state: SharedState,
    pub(super) rules: SourceRules,
    topology: Topology,
    pub(super) loads: LoadBoard,
    query_client: QueryClient<NodeTransport>,
    /// The node's TLS identity and trusted CAs, or `None` if standalone.
    identity: Option<TlsIdentity>,
    /// The channel for this node's key rotation steps.
    rekey_sender: Option<RekeySender>,
}

/// The startup timeout for a standalone node, which only needs a few disk writes.
const FOUND_TIMEOUT: Duration = Duration::from_secs(10);

impl Cluster {
    /// Starts the thread. If the node stops participating, the reason is sent to `ended`.
    pub async fn start(config: ClusterConfig, ended: oneshot::Sender<MemberExit>) -> Result<Self, BootstrapError> {
        Self::start_with(config, EdgeOptions::default(), ended).await
    }

    /// Like [`Self::start`]. An edge has started once it has a view, which it may have stored.
    pub async fn start_with(
        config: ClusterConfig,
        edges: EdgeOptions,
        ended: oneshot::Sender<MemberExit>,
    ) -> Result<Self, BootstrapError> {
        let (started, start) = oneshot::channel();
        thread::Builder::new().name("cluster".into()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            match runtime {
                Ok(runtime) => LocalSet::new().block_on(&runtime, run(config, edges, started, ended)),
                Err(error) => drop(started.send(Err(error.into()))),
            }
        })?;
        start.await.unwrap_or_else(|_| Err(io::Error::other("the cluster thread has stopped").into()))
    }

    /// This node's id.
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The node's TLS identity, or `None` if standalone.
    pub const fn identity(&self) -> Option<&TlsIdentity> {
        self.identity.as_ref()
    }

    /// The addresses of the other nodes, or `None` if standalone.
    pub fn address_book(&self) -> Option<AddressBook> {
        self.query_client.transport().address_book()
    }

    /// The connections to the other nodes, or `None` if standalone.
    pub fn mesh(&self) -> Option<Mesh> {
        self.query_client.transport().mesh().cloned()
    }

    /// Whether this node is an edge.
    pub fn is_edge(&self) -> bool {
        self.state.read().is_edge(self.id)
    }

    /// Whether this node is a pool node.
    pub const fn is_pool(&self) -> bool {
        self.id.is_pool()
    }

    /// Whether this node is neither an edge nor a pool node.
    pub fn is_core(&self) -> bool {
        !self.is_pool() && !self.is_edge()
    }

    /// Whether this node started its cluster by itself, so that all others have joined an existing one.
    pub async fn is_sole_founder(&self) -> bool {
        self.ask(|member| async move { member.shared.inner.lock().remembered.is_empty() }).await == Some(true)
    }

    /// Returns the paths that this node may use.
    pub fn scope(&self) -> PathScope {
        let state = self.state.read();
        if state.is_edge(self.id) { state.scope(self.id) } else { PathScope::all() }.clone()
    }

    /// Tells which nodes can do what.
    pub const fn fitness(&self) -> &Fitness {
        &self.rules.fitness
    }

    /// The nodes that can do a task now, in an order on which all nodes agree.
    pub fn nodes_fit_for(&self, task: Task) -> Vec<NodeId> {
        let state = self.state.read();
        state.members().iter().map(|(node, _)| node).filter(|node| self.fitness().is_fit(&state, *node, task)).collect()
    }

    /// Whether this node's role lets it do a task at all.
    pub fn suits(&self, task: Task) -> bool {
        task.suits(&self.state.read(), self.id)
    }

    /// Returns where a path's source may run.
    pub fn source_rule(&self, path: &PathName) -> SourceRule {
        self.rules.of(path)
    }

    /// The control connections to the other nodes.
    pub fn mesh_peers(&self) -> Vec<PeerStatus> {
        match self.query_client.transport() {
            NodeTransport::Alone => Vec::new(),
            NodeTransport::Mesh(mesh) => mesh.peers(),
        }
    }

    /// Whether there is a control connection to any other node.
    pub fn reaches_a_peer(&self) -> bool {
        matches!(self.query_client.transport(), NodeTransport::Mesh(mesh) if mesh.has_link())
    }

    /// This node's copy of the replicated state.
    pub const fn state(&self) -> &SharedState {
        &self.state
    }

    /// The client for querying other nodes' local state.
    pub const fn query_client(&self) -> &QueryClient<NodeTransport> {
        &self.query_client
    }

    /// Incoming queries from other nodes, for the rest of this node to answer.
    pub fn queries(&self) -> mpsc::Receiver<IncomingQuery> {
        self.query_client.transport().queries()
    }

    /// Runs a closure on the cluster thread. Returns `None` if the thread has stopped.
    pub async fn ask<R, F>(&self, question: impl FnOnce(Member<NodeTransport>) -> F + Send + 'static) -> Option<R>
    where
        F: Future<Output = R> + 'static,
        R: Send + 'static,
    {
        let (reply, answer) = oneshot::channel();
        let job: Job = Box::new(move |member| {
            let asked = question(member);
            spawn_local(async move {
                // The caller may be gone.
                let _ = reply.send(asked.await);
            });
        });
        self.jobs.send(job).ok()?;
        answer.await.ok()
    }

    /// Proposes an entry; see [`Consensus::propose`](crate::raft::Consensus::propose).
    pub async fn propose(&self, entry: Entry, within: Duration) -> Result<(u64, EntryResponse), ProposeError> {
        let asked = self.ask(move |member| async move { member.consensus().propose(entry, within).await });
        asked.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Waits until this node has applied everything committed before the call.
    pub async fn catch_up(&self, within: Duration) -> Result<(), ProposeError> {
        let asked = self.ask(move |member| async move { member.consensus().catch_up(within).await });
        asked.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Waits until the cluster takes changes of its configuration, its edges and its pool.
    pub async fn wait_for_level(&self, within: Duration) -> Result<(), LevelError> {
        let asked = self.ask(move |member| async move { member.wait_for_level(within).await });
        asked.await.unwrap_or(Err(ProposeError::Stopped.into()))
    }

    /// Returns this node's view of the cluster.
    pub async fn status(&self) -> Option<MemberStatus> {
        self.ask(|member| async move { member.status() }).await
    }

    /// Serializes this node's copy of the replicated state; see [`crate::raft::read_backup`].
    pub fn backup(&self) -> Vec<u8> {
        crate::raft::backup(&self.state.read())
    }

    /// Rotates the keys of the running cluster, revoking the old ones. Returns the member count.
    pub async fn rekey(&self) -> Result<usize, RekeyError> {
        let rekey_sender = self.rekey_sender.clone().ok_or(RekeyError::Alone)?;
        let asked = self.ask(move |member| async move { member.rekey(rekey_sender).await });
        asked.await.unwrap_or(Err(RekeyError::Alone))
    }

    /// Signals that the set of sources changed. If this node is the leader, it assigns them immediately.
    pub fn sources_changed(&self) {
        // Nothing to do if the thread has stopped.
        let _ = self.jobs.send(Box::new(|member| {
            if let Some(core) = member.as_core() {
                core.place_sources();
            }
        }));
    }

    /// Announces shutdown to the other nodes so that they need not wait for failure detection.
    pub async fn leave(&self) {
        // Nothing to do if the thread has stopped.
        let _ = self.ask(|member| async move { member.leave().await }).await;
    }

    /// Waits until the replicated state shows this node as up. Returns false on timeout.
    pub async fn is_up(&self, within: Duration) -> bool {
        let asked = self.ask(move |member| async move {
            let up = async {
                loop {
                    // Read the index before checking, so that any later entry ends the wait.
                    let seen = member.consensus().state().applied();
                    if member.is_up() {
                        return;
                    }
                    member.consensus().state().wait_for_change(seen).await;
                }
            };
            tokio::time::timeout(within, up).await.is_ok()
        });
        asked.await.unwrap_or(false)
    }
}

async fn run(
    config: ClusterConfig,
    edges: EdgeOptions,
    started: oneshot::Sender<Result<Cluster, BootstrapError>>,
    ended: oneshot::Sender<MemberExit>,
) {
    let progress = config.bootstrap.progress.clone();
    let storage = config.bootstrap.storage.clone();
    let begun = tokio::select! {
        biased;
        () = progress.port_failure.raised() => Err(BootstrapError::Ended(MemberExit::PortFailed)),
        begun = begin(config, edges) => begun,
    };
    let (member, incoming, join_server) = match begun {
        Ok(begun) => begun,
        Err(error) => return drop(started.send(Err(error))),
    };
    let identity = join_server.as_ref().map(|((_, identity_files, _), _)| identity_files.current.clone());
    if let (Some(_), Some(storage)) = (&identity, &storage)
        && let Err(error) = accept_outdated(storage)
    {
        error!(%error, "cannot remove the file `outdated` from the data folder: remove it before the next start");
    }
    let rekey_sender = join_server.as_ref().map(|((join_server, ..), _)| join_server.rekey_sender.clone());
    if let Some(((mut join_server, identity_files, taken), cluster)) = join_server {
        let rejoin = join_server.rejoin.take();
        spawn_local(join_server.keep(member.clone(), cluster));
        if let NodeTransport::Mesh(mesh) = member.transport() {
            spawn_local(identity_files.maintain(mesh.clone(), member.clone(), taken, rejoin));
        }
    }
    let (jobs, mut queue) = mpsc::unbounded_channel::<Job>();
    let (id, state) = (member.id(), member.consensus().state().clone());
    let query_client = QueryClient::new(id, state.clone(), member.transport().clone());
    let (rules, topology) = (member.shared.rules.clone(), member.shared.topology.clone());
    let loads = member.shared.loads.clone();
    let cluster = Cluster { id, jobs, state, rules, topology, loads, query_client, identity, rekey_sender };
    let mut life = std::pin::pin!(async {
        tokio::select! {
            biased;
            () = progress.port_failure.raised() => MemberExit::PortFailed,
            why = member.run(incoming) => why,
        }
    });
    let exit = match member.as_edge() {
        Some(edge) => tokio::select! {
            biased;
            () = edge.knows_itself(&progress) => None,
            why = &mut life => Some(why),
        },
        None => None,
    };
    if started.send(exit.map_or(Ok(cluster), |why| Err(BootstrapError::Ended(why)))).is_err() || exit.is_some() {
        return;
    }
    loop {
        tokio::select! {
            biased;
            why = &mut life => {
                error!("{why}: this node no longer takes part in the cluster");
                if let (MemberExit::Outdated, Some(storage)) = (why, &storage) {
                    member.consensus().shut_down().await;
                    mark_outdated(storage).await;
                }
                let _ = ended.send(why);
                break;
            }
            job = queue.recv() => match job {
                Some(job) => job(member.clone()),
                // All handles were dropped: the node is shutting down.
                None => break,
            },
        }
    }
    member.consensus().shut_down().await;
}

/// The components that run alongside the member.
type BackgroundParts = (JoinServer, IdentityFiles, mpsc::Receiver<RekeyCommand>);

type StartedMember = (Member<NodeTransport>, mpsc::Receiver<Incoming>, Option<(BackgroundParts, ClusterId)>);

async fn begin(config: ClusterConfig, edges: EdgeOptions) -> Result<StartedMember, BootstrapError> {
    let ClusterConfig { mut bootstrap, member: mut part } = config;
    bootstrap.redeem_token(&part.facts).await?;
    part.id = bootstrap.state.id;
    let storage = bootstrap.storage.clone();
    let image = part.disk.load()?;
    let is_new = image.vote.is_none() && image.log.is_empty() && image.snapshot.is_none();
    let Bootstrap { link, joining, incoming, join_server, members } =
        bootstrap.take(&part.facts, part.clock, is_new).await?;
    match link.mesh() {
        Some(mesh) => mesh.set_line(edges.line),
        None => part.disk.stand_alone(),
    }
    let member = Member::start(part.over(link.clone()), &image).await?;
    member.remember(&members);
    edges.projector.into_iter().for_each(|projector| member.project_with(projector));
    match joining {
        JoinMode::Found(base) if is_new => {
            let voters = VoterPlanner::first(member.id(), members.iter().map(|(node, _)| *node));
            let founding = tokio::time::timeout(FOUND_TIMEOUT, member.found(base, &voters)).await;
            founding.map_err(|_| StartError::Raft("cannot bootstrap the cluster".into()))??;
        }
        // A sole voter need not wait for an election timeout.
        _ if matches!(link, NodeTransport::Alone) => member.consensus().campaign().await,
        _ => {}
    }
    let cluster = storage.and_then(|storage| storage.recall().ok()).and_then(|state| state.cluster);
    // A pool node stores nothing.
    let cluster = cluster.or_else(|| link.mesh().map(Mesh::cluster));
    Ok((member, incoming, join_server.zip(cluster)))
}

impl OwnershipClient for Cluster {
    fn claim(&self, path: &PathName, take_over: bool) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this
                .ask(move |member| async move { member.claim(&path, PublisherKind::Pushed, take_over).await })
                .await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn claim_source(&self, path: &PathName, take_over: bool) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this
                .ask(move |member| async move { member.claim(&path, PublisherKind::Pulled, take_over).await })
                .await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn demand_source(&self, path: &PathName) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this.ask(move |member| async move { member.demand(&path).await }).await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn transcoder_vacancy(&self, path: &PathName) -> Result<(), NoTranscoder> {
        self.check_transcoder(path)
    }

    fn is_pool_node(&self) -> bool {
        self.is_pool()
    }

    fn may_pull(&self, rule: &SourceRule) -> bool {
        rule.permits(&self.state.read(), self.id)
    }

    fn allowance(&self) -> Duration {
        self.topology.read().commit_allowance(self.id)
    }

    fn held(&self, path: &PathName) -> ClaimFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let held = this.ask(move |member| async move { member.held(&path) }).await.flatten();
            held.ok_or(ClaimError::NotServing)
        })
    }

    fn serves(&self, path: &PathName) -> ServesFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move { this.ask(move |member| async move { member.is_serving(&path) }).await == Some(true) })
    }

    fn reached(&self, path: &PathName) -> ProgressFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move { this.ask(move |member| async move { member.reached(&path).await }).await.flatten() })
    }

    fn let_go(&self, path: &PathName) {
        let path = path.clone();
        // Nothing to do if the thread has stopped.
        let _ = self.jobs.send(Box::new(move |member| member.let_go(&path)));
    }

    fn standing(&self, path: &PathName) -> PathOwnership {
        PathOwnership::of(&self.state.read(), self.id, path)
    }

    fn birth_time(&self, path: &PathName) -> Option<WallClock> {
        self.state.read().paths().get(path).map(|ownership| WallClock::from_unix_micros(ownership.born_micros))
    }

    fn restarts(&self) -> u64 {
        let state = self.state.read();
        let voters = state.members().iter().filter(|(node, _)| Task::Vote.suits(&state, *node));
        voters.map(|(_, member)| member.incarnation.saturating_sub(1)).max().unwrap_or(0)
    }

    fn applied_index(&self) -> Option<u64> {
        self.state.applied()
    }

    fn changed(&self) -> OwnersChanged {
        let state = self.state.clone();
        let seen = state.applied();
        Box::pin(async move { state.wait_for_change(seen).await })
    }

    fn awaited(&self) -> Vec<PathName> {
        self.state.read().paths().with_standbys_concerning(self.id).cloned().collect()
    }

    fn stand_by(&self, path: &PathName, rank: u8) -> StandbyFuture {
        let (this, path) = (self.clone(), path.clone());
        Box::pin(async move {
            let asked = this.ask(move |member| async move { member.stand_by(&path, rank).await }).await;
            asked.unwrap_or(Err(ClaimError::NotServing))
        })
    }

    fn stand_down(&self, path: &PathName) {
        let path = path.clone();
        // Nothing to do if the thread has stopped.
        let _ = self.jobs.send(Box::new(move |member| member.spawn_stand_down(path)));
    }

    fn hand_over(&self, path: &PathName) {
        let path = path.clone();
        let _ = self.jobs.send(Box::new(move |member| {
            member.hand_over(&path);
        }));
    }

    fn owner(&self, path: &PathName) -> Option<(String, Epoch)> {
        let state = self.state.read();
        let ownership = state.paths().get(path)?;
        let member = state.members().get(ownership.owner_node()?)?;
        Some((member.facts.name.clone(), ownership.epoch))
    }

    fn elsewhere(&self) -> Option<String> {
        /// Redirects clients round-robin.
        static TURN: AtomicUsize = AtomicUsize::new(0);
        let state = self.state.read();
        let zone = state.members().get(self.id).map(|me| me.facts.zone.as_str());
        let others = state.members().iter().filter(|(node, member)| {
            let takes =
                [Task::StandIn, Task::TakeViewers].iter().all(|task| self.fitness().is_fit(&state, *node, *task));
            takes && *node != self.id && !member.facts.public_host.is_empty()
        });
        let (full, open): (Vec<_>, Vec<_>) =
            others.partition(|(node, _)| self.loads.of(*node).is_some_and(|load| load.is_full()));
        let others = if open.is_empty() { full } else { open };
        let (near, far): (Vec<_>, Vec<_>) =
            others.into_iter().map(|(_, member)| &member.facts).partition(|facts| Some(facts.zone.as_str()) == zone);
        let hosts = if near.is_empty() { far } else { near };
        let turn = TURN.fetch_add(1, Ordering::Relaxed).checked_rem(hosts.len())?;
        hosts.get(turn).map(|facts| facts.public_host.clone())
    }
}
