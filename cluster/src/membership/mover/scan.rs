//! Decides for each source again and again, and starts the moves that are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};
use weft_proto::id::{Epoch, PathName};

use super::decision::{Decision, MoveReason, SourceState, decide};
use super::host::{MovableGroup, Move, MoveHost};
use super::queue::{MoveQueue, WantedMove};
use super::survey::{LocalSources, Survey};
use crate::membership::paths::source_rules::SourceRules;
use crate::ownership::NodeId;
use crate::raft::SharedState;
use crate::task::spawn_local;

/// The sources are checked this often. A request or a response brings the next check forward, to the shorter interval.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);
const SCAN_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Decides and paces the moves that one node asks for.
pub struct Mover {
    me: NodeId,
    state: SharedState,
    rules: SourceRules,
    moves: Mutex<MoveState>,
    wake: Notify,
}

#[derive(Default)]
struct MoveState {
    queue: MoveQueue,
    requests: BTreeMap<PathName, Request>,
    /// The sources that an operator has moved here. Rebalancing leaves them alone.
    pins: BTreeSet<PathName>,
}

struct Request {
    to: NodeId,
    reason: MoveReason,
    epoch: Option<Epoch>,
    /// Dropped if the move is not tried.
    result: oneshot::Sender<Result<(), String>>,
}

impl Mover {
    pub(crate) fn new(me: NodeId, state: SharedState, rules: SourceRules) -> Arc<Self> {
        Arc::new(Self { me, state, rules, moves: Mutex::default(), wake: Notify::new() })
    }

    /// Runs for as long as the node does.
    pub async fn run(self: Arc<Self>, host: Arc<impl MoveHost>) {
        loop {
            self.scan(&host);
            sleep(SCAN_INTERVAL_MIN).await;
            let _ = timeout(SCAN_INTERVAL - SCAN_INTERVAL_MIN, self.wake.notified()).await;
        }
    }

    /// Asks for one attempt to move a source, which may be another node's. With an `epoch`, the path must still have
    /// that. The move happens even if the returned future is dropped.
    pub fn request(
        &self,
        path: &PathName,
        epoch: Option<Epoch>,
        to: NodeId,
        reason: MoveReason,
    ) -> impl Future<Output = Result<(), String>> + use<> {
        let (result, outcome) = oneshot::channel();
        let requests = &mut self.moves.lock().requests;
        if requests.get(path).is_none_or(|earlier| reason <= earlier.reason) {
            requests.insert(path.clone(), Request { to, reason, epoch, result });
        }
        self.wake.notify_one();
        async { outcome.await.unwrap_or_else(|_| Err("another move comes first, or there is no quorum".to_owned())) }
    }

    /// Lists this node's sources that may move to even out the load.
    pub fn movable(&self, host: &impl MoveHost) -> Vec<MovableGroup> {
        let local = local_sources(host);
        let moves = self.moves.lock();
        let is_held = |path: &PathName| moves.pins.contains(path) || moves.queue.target(path).is_some();
        self.survey(|survey| survey.movable(&local, is_held))
    }

    /// The errors of the nodes that one of this node's unreachable sources was offered to.
    pub fn failed_offers(&self, path: &PathName) -> Vec<(NodeId, String)> {
        self.moves.lock().queue.failed_offers(path)
    }

    pub(super) fn survey<R>(&self, read: impl FnOnce(&Survey<'_>) -> R) -> R {
        read(&Survey { me: self.me, state: &self.state.read(), rules: &self.rules })
    }

    fn scan(self: &Arc<Self>, host: &Arc<impl MoveHost>) {
        let (local, has_quorum) = (local_sources(&**host), host.has_quorum());
        let moves = &mut *self.moves.lock();
        moves.pins.retain(|path| local.sources.contains_key(path) || moves.queue.target(path).is_some());
        if !has_quorum {
            // No claim could be committed.
            return moves.requests.clear();
        }
        let now = Instant::now();
        for step in self.survey(|survey| moves.plan(survey, &local, now)) {
            if step.reason == MoveReason::Operator {
                moves.pins.insert(step.path.clone());
            }
            let request = moves.requests.remove(&step.path);
            spawn_local(self.clone().carry_out(host.clone(), step, request));
        }
    }

    async fn carry_out(self: Arc<Self>, host: Arc<impl MoveHost>, step: Move, request: Option<Request>) {
        let result = host.carry_out(&step).await;
        let Move { path, reason, .. } = &step;
        let to = self.state.read().members().get(step.to).map(|member| member.facts.name.clone());
        match &result {
            Ok(()) => info!(%path, to, "source moved, because {reason}"),
            // Most unreachable cameras are off, and the source reports that by itself.
            Err(error) if *reason == MoveReason::Unreachable => debug!(%path, to, "cannot move the source: {error}"),
            Err(error) => warn!(%path, to, "cannot move the source, although {reason}: {error}"),
        }
        self.moves.lock().queue.finish(path, step.to, &result, Instant::now());
        self.wake.notify_one();
        if let Some(request) = request {
            let _ = request.result.send(result);
        }
    }
}

impl MoveState {
    /// Returns the moves that begin now.
    fn plan(&mut self, survey: &Survey<'_>, local: &LocalSources, now: Instant) -> Vec<Move> {
        let wanted = self.wanted(survey, local);
        let mut steps = Vec::new();
        // Sources with the same choice of nodes are placed together, which spreads them evenly.
        let mut by_choice = BTreeMap::<Vec<NodeId>, Vec<(PathName, MoveReason)>>::new();
        for (path, WantedMove { reason, mut to, .. }) in self.queue.next_wave(wanted, now) {
            if let Some(request) = self.requests.get(&path) {
                steps.push((path, request.to, reason));
                continue;
            }
            // The rest of its device may have left with an earlier wave.
            let mut siblings = survey.rules.siblings(&path).into_iter();
            if let Some(node) = siblings.find_map(|it| self.queue.target(&it)).filter(|node| to.contains(node)) {
                to = vec![node];
            }
            by_choice.entry(to).or_default().push((path, reason));
        }
        for (nodes, sources) in by_choice {
            let picks = survey.pick(&Vec::from_iter(sources.iter().map(|(path, _)| path)), &nodes);
            steps.extend(sources.into_iter().zip(picks).filter_map(|((path, reason), to)| Some((path, to?, reason))));
        }
        let begin = |(path, to, reason): (PathName, NodeId, MoveReason)| {
            self.queue.begin(&path, to, now);
            let current = survey.state.paths().get(&path).map(|record| record.epoch);
            let epoch = self.requests.get(&path).and_then(|request| request.epoch).or(current).unwrap_or_default();
            Move { path, epoch, to, reason }
        };
        steps.into_iter().map(begin).collect()
    }

    /// Decides for each source, and drops the requests that lose to another reason.
    fn wanted(&mut self, survey: &Survey<'_>, local: &LocalSources) -> BTreeMap<PathName, WantedMove> {
        let mut wanted = BTreeMap::new();
        for path in local.sources.keys().chain(self.requests.keys()) {
            let request = self.requests.get(path).map(|request| (request.reason, request.to));
            if let Decision::Move { to, reason } = decide(&SourceState { request, ..survey.describe(path, local) }) {
                let is_requested = request.is_some_and(|(requested, _)| requested == reason);
                let source = if is_requested { None } else { local.sources.get(path).copied() };
                wanted.insert(path.clone(), WantedMove { reason, to, source });
            }
        }
        self.requests.retain(|path, _| wanted.get(path).is_some_and(|wanted| wanted.source.is_none()));
        wanted
    }
}

fn local_sources(host: &impl MoveHost) -> LocalSources {
    LocalSources { sources: host.sources(), is_draining: host.is_draining() }
}
