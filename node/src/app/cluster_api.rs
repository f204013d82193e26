//! Implements the backend of the `/cluster` routes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::FutureExt;
use weft_admin::api::{
    ClusterBackup, ClusterError, ClusterFuture, ClusterSource, ConfigSource as _, DetourView, LoadView, MoveTarget,
    NamedNode, NodeChange, NodeView, PathView, RelayLinkView, StatusView, Timestamp, WhyView,
};
use weft_cluster::fitness::Task;
use weft_cluster::membership::{Cluster, Detour, MemberStatus, NodeStatus, OwnershipHistory, PathHistory};
use weft_cluster::ownership::{
    Entry, EntryRefusal, EntryResponse, MemberState, NodeId, PathRecord, PublisherKind, State,
};
use weft_cluster::raft::ProposeError;
use weft_cluster::relay::{LinkDirection, RelayLink, Relays};
use weft_config::ChangeEffect;
use weft_config::policy::unplaceable;
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::WallClock;

use super::configuration::ConfigManager;
use super::key_holders::is_last_holder;
use super::moves::SourceMoves;
use super::problems::links;
use super::problems::members::{self, Members};
use super::sites;

/// Serves this node's view of the cluster.
pub(super) struct ClusterApi {
    pub(super) cluster: Cluster,
    pub(super) history: Arc<OwnershipHistory>,
    node: String,
    /// `None` on a standalone node.
    relays: Option<Relays>,
    moves: Arc<SourceMoves>,
    pub(super) config: Arc<ConfigManager>,
}

/// How long a read waits to catch up with the leader before it falls back to local state.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(200);

/// How long a source may take to move. The new node gives up slightly later.
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How often to check whether a move is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a change may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The most refused boxes that are described among the troubles.
const REFUSALS_DESCRIBED_MAX: usize = 20;

impl ClusterApi {
    pub(super) fn new(
        cluster: Cluster,
        history: Arc<OwnershipHistory>,
        node: String,
        relays: Option<Relays>,
        moves: Arc<SourceMoves>,
        config: Arc<ConfigManager>,
    ) -> Self {
        Self { cluster, history, node, relays, moves, config }
    }

    /// Refers a change to the core nodes, unless this node is one.
    pub(super) fn require_core(&self) -> Result<(), ClusterError> {
        sites::referral(&self.cluster).map_or(Ok(()), |referral| Err(ClusterError::Conflict(referral)))
    }

    fn links(&self) -> Vec<RelayLink> {
        self.relays.as_ref().map(Relays::links).unwrap_or_default()
    }

    /// Describes settings that do not do what they seem to.
    fn warnings(&self) -> Vec<String> {
        let config = &self.config.in_force().config;
        let placement = sites::describe_unplaceable(&unplaceable(config, &self.cluster.state().read(), None));
        config.auth.ignored_paths.iter().map(|(_, warning)| warning.clone()).chain(placement).collect()
    }

    pub(super) async fn member_status(&self) -> Result<MemberStatus, ClusterError> {
        let gone = || ClusterError::Unavailable("this node no longer takes part in the cluster".into());
        self.cluster.status().await.ok_or_else(gone)
    }

    /// Catches up with the leader, if that is possible quickly.
    pub(super) async fn refresh(&self) {
        let _ = self.cluster.catch_up(CATCH_UP_TIMEOUT).await;
    }

    fn path_view(state: &State, path: &PathName, ownership: &PathRecord) -> PathView {
        PathView {
            name: path.to_string(),
            node: ownership.owner_node().map(|node| label(state, node)),
            epoch: ownership.epoch.0.to_string(),
            kind: ownership.owner.map(|owner| match owner.kind {
                PublisherKind::Pushed => "pushed",
                PublisherKind::Pulled => "pulled",
            }),
            standbys: ownership.standbys.iter().map(|standby| label(state, standby.claim.node)).collect(),
            born: timestamp(WallClock::from_unix_micros(ownership.born_micros)),
        }
    }

    /// Returns the path if the node with this id or label owns it.
    fn owned_by(&self, path: &PathName, node: &str) -> Option<PathView> {
        let state = self.cluster.state().read();
        let ownership = state.paths().get(path)?;
        let owner = ownership.owner_node()?;
        let is_owner = owner.to_string() == node || label(&state, owner) == node;
        is_owner.then(|| Self::path_view(&state, path, ownership))
    }

    fn sentence(&self, state: &State, path: &PathName, ownership: &PathRecord) -> String {
        let Epoch(epoch) = ownership.epoch;
        let path_history = self.history.of(path);
        let since = path_history
            .as_ref()
            .map(|path_history| format!(" since {}", timestamp(path_history.since)))
            .unwrap_or_default();
        let now = match ownership.owner {
            Some(owner) => {
                let how = match owner.kind {
                    PublisherKind::Pushed => "a client publishes it there",
                    PublisherKind::Pulled => "it pulls the source",
                };
                let node = label(state, owner.claim.node);
                format!("{path}: node {node} owns it{since} under epoch {epoch}; {how}.")
            }
            None => format!("{path}: nobody owns it{since}; its last epoch was {epoch}, and it waits for a publisher."),
        };
        let before = path_history.as_ref().and_then(|path_history| before(state, path_history)).unwrap_or_default();
        let standbys: Vec<String> = ownership.standbys.iter().map(|standby| label(state, standby.claim.node)).collect();
        let next = match standbys.as_slice() {
            [] => String::new(),
            waiting => format!(" Next in line: {}.", waiting.join(", ")),
        };
        now + &before + &next
    }
}

fn before(state: &State, path_history: &PathHistory) -> Option<String> {
    let (node, reason) = path_history.before?;
    Some(format!(" Node {} owned it before and lost it because {}.", label(state, node), reason.as_str()))
}

/// Returns a node's label, or its id if it is no longer a member.
pub(super) fn label(state: &State, node: NodeId) -> String {
    state.members().get(node).map_or_else(|| node.to_string(), |member| member.facts.name.clone())
}

pub(super) fn timestamp(at: WallClock) -> Timestamp {
    let micros = u64::try_from(at.unix_micros()).unwrap_or(0);
    Timestamp(SystemTime::UNIX_EPOCH + Duration::from_micros(micros))
}

fn link_view(link: &RelayLink) -> RelayLinkView {
    let share = |part: u64, whole: u64| if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 };
    RelayLinkView {
        way: match link.way {
            LinkDirection::From => "from",
            LinkDirection::To => "to",
        },
        worker: link.worker,
        round_trip_ms: link.round_trip.as_secs_f64() * 1e3,
        sent_bits_per_second: link.sent_bits,
        received_bits_per_second: link.received_bits,
        loss_percent: share(link.lost, link.packets).min(100.0),
        window_bytes: link.window,
        packet_bytes: link.packet_bytes,
        waiting_tracks: link.waiting,
        longest_wait_ms: link.longest_wait.as_secs_f64() * 1e3,
    }
}

fn name_in(status: &MemberStatus, id: NodeId) -> String {
    status.nodes.iter().find(|node| node.id == id).map_or_else(|| id.to_string(), |node| node.facts.name.clone())
}

fn detour_view(status: &MemberStatus, Detour { between: (a, b), via }: Detour) -> DetourView {
    let (a, b) = (name_in(status, a), name_in(status, b));
    let (from, to) = if a <= b { (a, b) } else { (b, a) };
    DetourView { from, to, via: via.map(|via| name_in(status, via)) }
}

const fn state_name(node: &NodeStatus) -> &'static str {
    match node.state {
        MemberState::Joined => "joined",
        MemberState::Up if node.suspect => "suspect",
        MemberState::Up => "up",
        MemberState::Draining => "draining",
        MemberState::Down => "down",
    }
}

fn node_view(state: &State, status: &MemberStatus, node: &NodeStatus, links: &[RelayLink]) -> NodeView {
    let mut reaches: Vec<String> = node.reaches.iter().map(|other| name_in(status, *other)).collect();
    reaches.sort_unstable();
    // The last measurement says nothing about a node that is silent.
    let link = if node.suspect || node.state == MemberState::Down { None } else { node.link };
    NodeView {
        id: node.id.to_string(),
        name: node.facts.name.clone(),
        zone: node.facts.zone.clone(),
        state: state_name(node),
        has_stopped: node.has_stopped,
        role: node.role(),
        scope: node.edge.then(|| state.scope(node.id).patterns()),
        remote_address: None,
        metered: state.is_metered(node.id),
        version: node.facts.version.clone(),
        address: node.facts.address.clone(),
        incarnation: node.incarnation,
        paths: node.owned,
        round_trip_ms: link.map(|link| link.round_trip.as_secs_f64() * 1e3),
        clock_offset_ms: link.map(|link| link.offset_micros as f64 / 1e3),
        relay_links: links.iter().filter(|link| link.node == node.id).map(link_view).collect(),
        reaches,
        accepts_connections: node.is_dialable,
        via: node.via.map(|via| name_in(status, via)),
        lagging: node.is_lagging,
        needed_for_quorum: status.needs_vote_of(node.id),
        load: node.load.as_deref().map(LoadView::of),
    }
}

pub(super) fn unavailable(error: ProposeError) -> ClusterError {
    ClusterError::Unavailable(error.to_string())
}

impl ClusterSource for ClusterApi {
    fn status(&self) -> ClusterFuture<'_, StatusView> {
        async {
            let status = self.member_status().await?;
            let links = self.links();
            let refusals = members::refusals(&self.cluster).await;
            let mut troubles = links::troubles(&Members { status: &status, me: self.cluster.id(), name: &self.node });
            troubles.extend(refusals.into_iter().take(REFUSALS_DESCRIBED_MAX).map(|refusal| refusal.cause));
            let leader = status.nodes.iter().find(|node| Some(node.id) == status.raft_status.leader);
            let mut nodes: Vec<_> = status
                .nodes
                .iter()
                .map(|node| node_view(&self.cluster.state().read(), &status, node, &links))
                .collect();
            let peers = self.cluster.mesh_peers().into_iter();
            let remotes: BTreeMap<_, _> = peers.filter_map(|peer| Some((peer.node, peer.link?.remote))).collect();
            for (view, edge) in nodes.iter_mut().zip(&status.nodes).filter(|(_, node)| node.edge) {
                view.remote_address = remotes.get(&edge.id).map(ToString::to_string);
            }
            nodes.sort_by(|a, b| a.name.cmp(&b.name));
            // Without a quorum, dead nodes still count as running.
            let detours = status.detours.iter().filter(|_| status.quorum);
            Ok(StatusView {
                leader: leader.map(|node| node.facts.name.clone()).filter(|_| status.quorum),
                quorum: status.quorum,
                spare_voters: status.spare_voters(),
                level: status.level,
                node: self.node.clone(),
                term: status.raft_status.term,
                log: [status.raft_status.last, status.raft_status.applied],
                nodes,
                troubles,
                refused: self.refused_boxes().await,
                warnings: self.warnings(),
                detours: detours.map(|detour| detour_view(&status, *detour)).collect(),
            })
        }
        .boxed()
    }

    fn paths(&self) -> ClusterFuture<'_, Vec<PathView>> {
        async {
            self.refresh().await;
            let state = self.cluster.state().read();
            let listed = state.paths().iter().filter(|(path, _)| !path.is_companion());
            Ok(listed.map(|(path, ownership)| Self::path_view(&state, path, ownership)).collect())
        }
        .boxed()
    }

    fn why(&self, path: PathName) -> ClusterFuture<'_, WhyView> {
        async move {
            self.refresh().await;
            let (attempts, rule) = (self.moves.failed_offers(&path).await, self.cluster.source_rule(&path));
            let state = self.cluster.state().read();
            let placement = sites::describe_rule(&state, &rule, &path);
            let nobody = || {
                let end = if placement.is_empty() { "" } else { "." };
                ClusterError::NotFound(format!(
                    "{path}: it has no owner, and had none in the last minute{end}{placement}"
                ))
            };
            let ownership = state.paths().get(&path).ok_or_else(nobody)?;
            let search = if attempts.is_empty() {
                sites::describe_find(&state, &path)
            } else {
                sites::describe_attempts(&state, &attempts)
            };
            let why = self.sentence(&state, &path, ownership) + &placement + &search;
            Ok(WhyView { path: Self::path_view(&state, &path, ownership), why, relays: Vec::new() })
        }
        .boxed()
    }

    fn mover(&self, path: PathName, node: String) -> ClusterFuture<'_, MoveTarget> {
        async move {
            self.require_core()?;
            self.refresh().await;
            let status = self.member_status().await?;
            let known = named(&status, &node)?;
            let (rule, state) = (self.cluster.source_rule(&path), self.cluster.state().read());
            let mut tasks = [Task::Ingest].into_iter().chain(rule.recording.map(Task::Record));
            let fitness = tasks.try_for_each(|task| self.cluster.fitness().check(&state, known.id, task));
            fitness.map_err(|unfit| ClusterError::Conflict(format!("node {node} cannot pull {path}: it {unfit}")))?;
            if !rule.permits(&state, known.id) {
                return Err(ClusterError::Conflict(format!(
                    "{path}: its `sourceZone` and `sourceNodes` do not permit node {node}"
                )));
            }
            if !state.may_use(known.id, &path) {
                return Err(ClusterError::Conflict(format!("{path} is not in the scope of the edge {node}")));
            }
            let owner = state.paths().get(&path).and_then(|ownership| ownership.owner);
            if let Some(owner) = owner.filter(|owner| owner.kind == PublisherKind::Pushed) {
                return Err(ClusterError::NotFound(format!(
                    "{path}: no node pulls it, because a client publishes it to node {}; connect that client to node {node}",
                    label(&state, owner.claim.node)
                )));
            }
            let owner = owner.ok_or_else(|| ClusterError::NotFound(format!("{path}: no node pulls it")))?;
            if owner.claim.node == known.id {
                return Ok(MoveTarget::Owner);
            }
            Ok(if known.id == self.cluster.id() { MoveTarget::This } else { MoveTarget::Other(known.id) })
        }
        .boxed()
    }

    fn moved(&self, path: PathName, node: String) -> ClusterFuture<'_, PathView> {
        async move {
            let end = tokio::time::Instant::now() + MOVE_TIMEOUT;
            while tokio::time::Instant::now() < end {
                self.refresh().await;
                if let Some(view) = self.owned_by(&path, &node) {
                    return Ok(view);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Err(ClusterError::Conflict(format!("node {node} cannot pull {path}: the source stays on its current node")))
        }
        .boxed()
    }

    fn remove(&self, node: String, force: bool) -> ClusterFuture<'_, NodeView> {
        async move {
            self.require_core()?;
            let status = self.member_status().await?;
            let known = named(&status, &node)?;
            refuse_last_node(&status, known)?;
            if !force && !can_spare(&status, known) {
                let message = format!("removing {node} would leave the cluster without a quorum");
                return Err(ClusterError::Conflict(message + "; `--force` removes it anyway"));
            }
            if !force && is_last_holder(&self.cluster, &self.config.in_force().config.data_dir, known.id).await {
                let message = format!("only {node} has the cluster's CA key so far: try again in a moment");
                return Err(ClusterError::Conflict(message));
            }
            let links = self.links();
            let view = node_view(&self.cluster.state().read(), &status, known, &links);
            let (_, answer) =
                self.cluster.propose(Entry::Remove { node: known.id }, CHANGE_TIMEOUT).await.map_err(unavailable)?;
            match answer {
                // A leader that removes itself may stop before it responds, so its successor gets the retry.
                EntryResponse::Refused(EntryRefusal::NotAMember) => Ok(view),
                EntryResponse::Refused(refusal) => Err(ClusterError::Conflict(refusal.to_string())),
                _ => Ok(view),
            }
        }
        .boxed()
    }

    fn plan(&self, node: String, change: NodeChange) -> ClusterFuture<'_, Vec<ChangeEffect>> {
        self.plan_change(node, change).boxed()
    }

    fn named(&self, node: String) -> ClusterFuture<'_, NamedNode> {
        async move {
            let status = self.member_status().await?;
            let known = named(&status, &node)?;
            if known.id != self.cluster.id() {
                self.require_core()?;
            }
            Ok(NamedNode { id: known.id, name: known.facts.name.clone(), here: known.id == self.cluster.id() })
        }
        .boxed()
    }

    fn rekey(&self) -> ClusterFuture<'_, usize> {
        async {
            self.require_core()?;
            self.cluster.rekey().await.map_err(|error| ClusterError::Conflict(error.to_string()))
        }
        .boxed()
    }

    fn backup(&self) -> ClusterFuture<'_, ClusterBackup> {
        async {
            if self.cluster.is_edge() {
                return Err(ClusterError::Conflict("an edge has only a part of the state: back up a core node".into()));
            }
            let caught_up = self.cluster.catch_up(CHANGE_TIMEOUT).await;
            // A node that has never received the configuration has nothing worth saving.
            if self.cluster.identity().is_some() && self.cluster.state().read().revision() == 0 {
                caught_up.map_err(unavailable)?;
            }
            Ok(ClusterBackup { bytes: self.config.backup().await, is_confirmed: caught_up.is_ok() })
        }
        .boxed()
    }
}

/// Finds the single node with this id or label.
pub(super) fn named<'a>(status: &'a MemberStatus, node: &str) -> Result<&'a NodeStatus, ClusterError> {
    let named: Vec<&NodeStatus> =
        status.nodes.iter().filter(|known| known.id.to_string() == node || known.facts.name == node).collect();
    match named.as_slice() {
        [] => {
            let mut names: Vec<&str> = status.nodes.iter().map(|known| known.facts.name.as_str()).collect();
            names.sort_unstable();
            Err(ClusterError::NotFound(format!("no node is called {node}; the nodes are {}", names.join(", "))))
        }
        [known] => Ok(*known),
        several => {
            let describe = |node: &&NodeStatus| format!("{} ({} at {})", node.id, state_name(node), node.facts.address);
            let ids: Vec<String> = several.iter().map(describe).collect();
            let message = format!("several nodes are called {node}; name one by its id: {}", ids.join(", "));
            Err(ClusterError::Conflict(message))
        }
    }
}

/// Whether a majority of the remaining voters works. The only voter hands its vote to another core node.
pub(super) fn can_spare(status: &MemberStatus, node: &NodeStatus) -> bool {
    let others = status.nodes.iter().filter(|other| other.id != node.id && other.suits(Task::Vote));
    let voters = others.clone().filter(|other| other.voter);
    match voters.clone().count() {
        0 => others.clone().any(is_working),
        count => voters.filter(|voter| is_working(voter)).count() > count / 2,
    }
}

fn is_working(node: &NodeStatus) -> bool {
    node.state.is_running() && !node.suspect && !node.is_lagging
}

pub(super) fn refuse_last_node(status: &MemberStatus, node: &NodeStatus) -> Result<(), ClusterError> {
    if status.permanent_nodes().any(|other| other.id != node.id) {
        return Ok(());
    }
    Err(ClusterError::Conflict(format!("{} is the only node and cannot be removed: stop it instead", node.facts.name)))
}
