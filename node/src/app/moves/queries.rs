//! The requests between nodes that move sources. A node may also send one to itself.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::{NodeId, State};
use weft_proto::id::PathName;

use super::{MOVE_TIMEOUT, MovableGroup, SourceMoves};

/// A query that [`SourceMoves`] answers.
pub(super) trait MoveQuery: PeerQuery {
    fn answer(self, moves: &Arc<SourceMoves>, from: NodeId) -> impl Future<Output = Option<Self::Response>> + Send;
}

/// Lists the sources that may move.
#[derive(Serialize, Deserialize)]
pub(super) struct MovableSources;

impl PeerQuery for MovableSources {
    const NAME: &str = "movableSources";
    const CALLERS: Callers = Callers::Core;
    type Response = Vec<MovableGroup>;
}

impl MoveQuery for MovableSources {
    async fn answer(self, moves: &Arc<SourceMoves>, _: NodeId) -> Option<Self::Response> {
        Some(moves.movable())
    }
}

/// Takes over a source unless its epoch has changed. The response is the error, if any. Without one, an exclusive
/// source has only begun to move.
#[derive(Serialize, Deserialize)]
struct AdoptSource {
    path: String,
    epoch: u64,
}

impl PeerQuery for AdoptSource {
    const NAME: &str = "adoptSource";
    const CALLERS: Callers = Callers::Any;
    type Response = Option<String>;

    fn permits(&self, caller: &Caller, state: &State) -> bool {
        // A pool node hands over its own transcoded outputs, and an edge the sources that it cannot record.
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

impl SourceMoves {
    pub(in crate::app) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        self.add::<MovableSources>(router);
        self.add::<AdoptSource>(router);
        self.add::<SuspendSource>(router);
        self.add::<ResumeSource>(router);
    }

    /// Asks a node to take over a source that still has this epoch.
    pub(super) async fn move_to(self: &Arc<Self>, node: NodeId, path: &PathName, epoch: u64) -> Result<(), String> {
        match self.ask(node, AdoptSource { path: path.to_string(), epoch }, MOVE_TIMEOUT).await {
            Some(None) => Ok(()),
            Some(Some(error)) => Err(error),
            None => Err("the node did not answer".to_owned()),
        }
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
