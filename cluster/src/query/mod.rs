//! Queries other nodes for their local state, such as their sessions or their view of a path.
//!
//! Requests and responses are opaque to this module. It decides which nodes to query and how long to wait. It also
//! names the nodes that did not respond, because a cluster-wide result is misleading without that list.

use std::cmp::Reverse;
use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until, timeout_at};
use weft_proto::wire::control::{ControlRequest, ControlResponse};

use crate::fitness::Task;
use crate::limits::{QUERIES_IN_FLIGHT_MAX, QUERY_BYTES_MAX};
use crate::mesh::Transport;
use crate::ownership::{MemberRecord, MemberState, NodeId, State};
use crate::raft::SharedState;
use crate::topology::allowance;

mod metered;
#[cfg(test)]
mod tests;

pub use self::metered::MeteredResponses;

/// Round trips within the same multiple of this count as equal.
const SAME_DISTANCE_MILLIS: u128 = 50;

/// One node's response to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeResponse<R = Bytes> {
    /// The responding node.
    pub node: NodeId,
    /// The node's label.
    pub name: String,
    /// The response body.
    pub answer: R,
}

/// The responses of the other nodes to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryResponses<R = Bytes> {
    /// The responses, in order of arrival.
    pub parts: Vec<NodeResponse<R>>,
    /// The sorted labels of the nodes that did not respond in time.
    pub missing: Vec<String>,
    /// The missing nodes that refused the query.
    pub refused: Vec<NodeId>,
}

impl<R> Default for QueryResponses<R> {
    fn default() -> Self {
        Self { parts: Vec::new(), missing: Vec::new(), refused: Vec::new() }
    }
}

/// Sends queries to other nodes. Cheap to clone, and usable on any thread with a tokio runtime.
#[derive(Clone)]
pub struct QueryClient<T> {
    me: NodeId,
    state: SharedState,
    transport: T,
    asking: Arc<Semaphore>,
    /// The queries that are past their deadline because a response is still arriving.
    overdue: Arc<Semaphore>,
}

impl<T> fmt::Debug for QueryClient<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueryClient").field("me", &self.me).finish_non_exhaustive()
    }
}

impl<T: Transport> QueryClient<T> {
    pub(crate) fn new(me: NodeId, state: SharedState, transport: T) -> Self {
        let turns = || Arc::new(Semaphore::new(QUERIES_IN_FLIGHT_MAX));
        Self { me, state, transport, asking: turns(), overdue: turns() }
    }

    pub(crate) const fn transport(&self) -> &T {
        &self.transport
    }

    /// Queries all other members and waits up to `within`, plus a few round trips to each. Members known to be down count as
    /// missing immediately.
    pub async fn query_all(&self, question: &[u8], within: Duration) -> QueryResponses {
        let QueryTargets { ask, missing } = round(self.me, &self.state.read());
        let asked = ask.into_iter().map(|(node, name)| (node, name, question.to_vec())).collect();
        self.gather(asked, missing, within).await
    }

    /// Like [`Self::query_all`], but only among core and pool nodes: for secrets, and answers that must be trustworthy.
    /// An edge asks nobody.
    pub async fn query_core(&self, question: &[u8], within: Duration) -> QueryResponses {
        let QueryTargets { ask, missing } = {
            let state = self.state.read();
            round_among(self.me, &state, |node| !state.is_edge(node) && !state.is_edge(self.me))
        };
        let asked = ask.into_iter().map(|(node, name)| (node, name, question.to_vec())).collect();
        self.gather(asked, missing, within).await
    }

    /// Returns the core nodes that this edge is connected to and can leave work to. The nearest come first, and
    /// witnesses and silent nodes last.
    pub fn nearest_cores(&self) -> Vec<NodeId> {
        let connected = self.transport.remote_addresses();
        let (state, topology) = (self.state.read(), self.transport.topology());
        let map = topology.read();
        let is_able = |(node, member): &(NodeId, &MemberRecord)| {
            let is_running = member.state.is_running();
            is_running && state.is_core(*node) && connected.contains_key(node)
        };
        let mut cores: Vec<_> = state.members().iter().filter(is_able).collect();
        // Among nodes at about the same distance, each edge has its own order.
        cores.sort_by_cached_key(|(node, _)| {
            let distance = map.round_trip(self.me, *node).as_millis() / SAME_DISTANCE_MILLIS;
            let ability = (Task::StandIn.suits(&state, *node), Task::StandIn.is_open_to(&state, *node));
            (!map.is_linked(self.me, *node), Reverse(ability), distance, self.me.0 ^ node.0)
        });
        cores.into_iter().map(|(node, _)| node).collect()
    }

    /// Sends each of the given nodes its own query.
    pub async fn query_each(&self, questions: Vec<(NodeId, Vec<u8>)>, within: Duration) -> QueryResponses {
        self.gather(self.named(questions), Vec::new(), within).await
    }

    /// Like [`Self::query_each`], for queries that take seconds and have small responses. They do not wait for other
    /// queries, nor delay them.
    pub async fn query_slowly(&self, questions: Vec<(NodeId, Vec<u8>)>, within: Duration) -> QueryResponses {
        gather(&self.transport, self.named(questions), Vec::new(), Instant::now() + within, pending()).await
    }

    fn named(&self, questions: Vec<(NodeId, Vec<u8>)>) -> Vec<QueryFuture> {
        let state = self.state.read();
        questions.into_iter().map(|(node, question)| (node, label(&state, node), question)).collect()
    }

    /// Queries that wait for a far node hold their turn longer, so those behind them may wait longer too.
    fn longest_allowance(&self, asked: &[QueryFuture]) -> Duration {
        let topology = self.transport.topology();
        let map = topology.read();
        allowance(asked.iter().map(|(node, ..)| map.round_trip(self.me, *node)).max().unwrap_or_default())
    }

    async fn gather(&self, asked: Vec<QueryFuture>, missing: Vec<String>, within: Duration) -> QueryResponses {
        let deadline = Instant::now() + within;
        if asked.is_empty() {
            return QueryResponses { missing, ..QueryResponses::default() };
        }
        let allowance = self.longest_allowance(&asked);
        let Ok(Ok(turn)) = timeout_at(deadline + allowance, self.asking.acquire()).await else {
            let names = asked.into_iter().map(|(_, name, _)| name);
            return QueryResponses { missing: sorted(missing.into_iter().chain(names)), ..QueryResponses::default() };
        };
        let deadline = deadline.max(Instant::now() + within / 2);
        // A slow node must not keep other queries from their turn.
        let cutoff = async {
            sleep_until(deadline + allowance).await;
            if let Ok(_overdue) = self.overdue.try_acquire() {
                drop(turn);
                pending::<()>().await;
            }
        };
        gather(&self.transport, asked, missing, deadline, cutoff).await
    }
}

type QueryFuture = (NodeId, String, Vec<u8>);

/// The nodes to query, with their labels, and the labels of the nodes already known to be missing.
#[derive(Debug, Default, PartialEq, Eq)]
struct QueryTargets {
    ask: Vec<(NodeId, String)>,
    missing: Vec<String>,
}

fn round(me: NodeId, state: &State) -> QueryTargets {
    round_among(me, state, |_| true)
}

fn round_among(me: NodeId, state: &State, is_asked: impl Fn(NodeId) -> bool) -> QueryTargets {
    let members = || state.members().iter().filter(|(node, _)| *node != me && is_asked(*node));
    let is_known_down = |state| state == MemberState::Down;
    let is_back = |name: &str| {
        state.members().iter().any(|(_, member)| member.facts.name == name && !is_known_down(member.state))
    };
    let mut round = QueryTargets::default();
    for (node, member) in members() {
        let name = member.facts.name.clone();
        match member.state {
            // A pool node has nothing but its sessions.
            MemberState::Joined | MemberState::Down if node.is_pool() => {}
            // A reinstalled machine is a new node with the same label. Its predecessor will never return.
            MemberState::Down if is_back(&name) => {}
            MemberState::Down => round.missing.push(name),
            MemberState::Joined | MemberState::Up | MemberState::Draining => round.ask.push((node, name)),
        }
    }
    round.missing = sorted(round.missing);
    round
}

fn label(state: &State, node: NodeId) -> String {
    state.members().get(node).map_or_else(|| node.to_string(), |member| member.facts.name.clone())
}

async fn gather(
    transport: &impl Transport,
    asked: Vec<QueryFuture>,
    missing: Vec<String>,
    deadline: Instant,
    cutoff: impl Future<Output = ()>,
) -> QueryResponses {
    let cutoff = &cutoff.shared();
    let ask = |(node, name, question): QueryFuture| async move {
        let within = deadline.saturating_duration_since(Instant::now());
        let response = tokio::select! {
            biased;
            response = transport.call(node, ControlRequest::Query(question), within) => response.ok(),
            () = cutoff.clone() => None,
        };
        (node, name, response)
    };
    let mut answers = QueryResponses { missing, ..QueryResponses::default() };
    let mut bytes = 0;
    let mut coming: FuturesUnordered<_> = asked.into_iter().map(ask).collect();
    while let Some((node, name, response)) = coming.next().await {
        match response {
            Some(ControlResponse::QueryResult(answer)) if bytes + answer.len() <= QUERY_BYTES_MAX => {
                bytes += answer.len();
                answers.parts.push(NodeResponse { node, name, answer: answer.into() });
            }
            Some(ControlResponse::Unsupported(())) => {
                answers.refused.push(node);
                answers.missing.push(name);
            }
            _ => answers.missing.push(name),
        }
    }
    answers.missing = sorted(answers.missing);
    answers
}

fn sorted(names: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut names: Vec<String> = names.into_iter().collect();
    names.sort_unstable();
    names.dedup();
    names
}
