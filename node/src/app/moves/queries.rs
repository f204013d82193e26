//! The requests between nodes that move sources. A node may also send one to itself.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::MovableGroup;
use weft_cluster::ownership::{NodeId, State};
use weft_proto::id::PathName;

use super::SourceMoves;
use super::rebalance::Rebalance;

/// A query that [`SourceMoves`] answers.
pub(super) trait MoveQuery: PeerQuery {
    fn answer(self, moves: &Arc<SourceMoves>, from: NodeId) -> impl Future<Output = Option<Self::Response>>;
}

/// Lists the sources that may move.
#[derive(Serialize, Deserialize)]
pub(super) struct MovableSources;

impl PeerQuery for MovableSources {
    const NAME: &str = "movableSources";
    const CALLERS: Callers = Callers::Core;
    type Response = Vec<ListedGroup>;
}

/// A [`MovableGroup`] on the wire.
#[derive(Serialize, Deserialize)]
pub(super) struct ListedGroup {
    targets: Vec<u64>,
    paths: Vec<String>,
    devices: Vec<String>,
}

impl From<MovableGroup> for ListedGroup {
    fn from(group: MovableGroup) -> Self {
        let names = |paths: &[PathName]| paths.iter().map(PathName::to_string).collect();
        let targets = group.targets.iter().map(|node| node.0).collect();
        Self { targets, paths: names(&group.paths), devices: names(&group.devices) }
    }
}

impl From<ListedGroup> for MovableGroup {
    fn from(group: ListedGroup) -> Self {
        let paths = |names: &[String]| names.iter().flat_map(|name| PathName::new(name)).collect();
        let targets = group.targets.into_iter().map(NodeId).collect();
        Self { targets, paths: paths(&group.paths), devices: paths(&group.devices) }
    }
}

impl MoveQuery for MovableSources {
    async fn answer(self, moves: &Arc<SourceMoves>, _: NodeId) -> Option<Self::Response> {
        Some(moves.mover.movable(&**moves).into_iter().map(Into::into).collect())
    }
}

/// Takes over a source unless its epoch has changed. The response is the error, if any. Without one, an exclusive
/// source has only begun to move.
#[derive(Serialize, Deserialize)]
pub(super) struct AdoptSource {
    pub(super) path: String,
    pub(super) epoch: u64,
}

impl PeerQuery for AdoptSource {
    const NAME: &str = "adoptSource";
    const CALLERS: Callers = Callers::Any;
    type Response = Option<String>;

    fn permits(&self, caller: &Caller, state: &State) -> bool {
        // Pool nodes and edges hand over only their own sources.
        caller.is_among(Callers::Core) || caller.owns(state, &self.path)
    }
}

impl MoveQuery for AdoptSource {
    async fn answer(self, moves: &Arc<SourceMoves>, _: NodeId) -> Option<Self::Response> {
        Some(moves.adopt(&PathName::new(&self.path).ok()?, self.epoch).await.err())
    }
}

/// Disconnects from a source so that the sender can connect. The response tells whether it may.
#[derive(Serialize, Deserialize)]
pub(super) struct SuspendSource {
    pub(super) path: String,
}

impl PeerQuery for SuspendSource {
    const NAME: &str = "suspendSource";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.path)
    }
}

impl MoveQuery for SuspendSource {
    async fn answer(self, moves: &Arc<SourceMoves>, from: NodeId) -> Option<Self::Response> {
        Some(moves.suspend(&PathName::new(&self.path).ok()?, from).await)
    }
}

/// Reports that the sender has failed to pull the suspended source.
#[derive(Serialize, Deserialize)]
pub(super) struct ResumeSource {
    pub(super) path: String,
}

impl PeerQuery for ResumeSource {
    const NAME: &str = "resumeSource";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.path)
    }
}

impl MoveQuery for ResumeSource {
    async fn answer(self, moves: &Arc<SourceMoves>, from: NodeId) -> Option<Self::Response> {
        moves.resume(&PathName::new(&self.path).ok()?, |(node, _)| node == from);
        Some(true)
    }
}

/// Has the receiver try the sender's source. The response is the error, if any.
#[derive(Serialize, Deserialize)]
pub(super) struct OfferSource {
    pub(super) path: String,
    /// The errors of the nodes that have tried it.
    pub(super) failures: Vec<(u64, String)>,
}

impl PeerQuery for OfferSource {
    const NAME: &str = "offerSource";
    const CALLERS: Callers = Callers::Any;
    type Response = Option<String>;

    fn permits(&self, caller: &Caller, state: &State) -> bool {
        caller.scope.contains(&self.path) && caller.owns(state, &self.path)
    }
}

impl MoveQuery for OfferSource {
    async fn answer(self, moves: &Arc<SourceMoves>, _: NodeId) -> Option<Self::Response> {
        let failures = self.failures.into_iter().map(|(node, error)| (NodeId(node), error)).collect();
        Some(moves.accept_offer(PathName::new(&self.path).ok()?, failures).await.err())
    }
}

/// Lists the errors of the nodes that the source was offered to.
#[derive(Serialize, Deserialize)]
pub(super) struct SourceAttempts {
    pub(super) path: String,
}

impl PeerQuery for SourceAttempts {
    const NAME: &str = "sourceAttempts";
    const CALLERS: Callers = Callers::Any;
    type Response = Vec<(u64, String)>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.path)
    }
}

impl MoveQuery for SourceAttempts {
    async fn answer(self, moves: &Arc<SourceMoves>, _: NodeId) -> Option<Self::Response> {
        let errors = moves.mover.failed_offers(&PathName::new(&self.path).ok()?);
        Some(errors.into_iter().map(|(node, error)| (node.0, error)).collect())
    }
}

/// Has the receiver listen for these sources for a while. The response lists those that have a sender.
#[derive(Serialize, Deserialize)]
pub(super) struct ListenForSources {
    pub(super) paths: Vec<String>,
}

impl PeerQuery for ListenForSources {
    const NAME: &str = "listenForSources";
    const CALLERS: Callers = Callers::Any;
    type Response = Vec<String>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        self.paths.iter().all(|path| caller.scope.contains(path))
    }
}

impl MoveQuery for ListenForSources {
    async fn answer(self, moves: &Arc<SourceMoves>, from: NodeId) -> Option<Self::Response> {
        Some(moves.listen(from, &self.paths).await)
    }
}

impl SourceMoves {
    pub(in crate::app) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        self.add::<MovableSources>(router);
        self.add::<AdoptSource>(router);
        self.add::<SuspendSource>(router);
        self.add::<ResumeSource>(router);
        self.add::<OfferSource>(router);
        self.add::<SourceAttempts>(router);
        self.add::<ListenForSources>(router);
        self.add::<Rebalance>(router);
    }

    /// Sends a query to a node, which may be this one.
    pub(super) async fn ask<Q: MoveQuery>(
        self: &Arc<Self>,
        node: NodeId,
        query: Q,
        within: Duration,
    ) -> Option<Q::Response> {
        if node == self.cluster.id() {
            return query.answer(self, node).await;
        }
        query::ask_slowly(&self.cluster, node, &query, within).await.ok()
    }

    fn add<Q: MoveQuery>(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |moves, caller, query: Q| query.answer(&moves, caller.node).await);
    }
}
