//! Queries that are repeated all day. They spare the edges whose lines are metered.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{NodeResponse, QueryClient, QueryResponses, QueryTargets, round, round_among};
use crate::mesh::Transport;
use crate::ownership::{NodeId, State};

/// The latest responses of metered edges to one repeated query.
#[derive(Debug)]
pub struct MeteredResponses {
    lifetime: Duration,
    known: Mutex<BTreeMap<NodeId, KeptResponse>>,
}

#[derive(Debug)]
struct KeptResponse {
    question: Vec<u8>,
    response: NodeResponse,
    received: Instant,
}

impl MeteredResponses {
    /// Each response is used for this long.
    pub const fn new(lifetime: Duration) -> Self {
        Self { lifetime, known: Mutex::new(BTreeMap::new()) }
    }

    /// Takes the nodes whose responses can be used again out of `nodes`, and returns those responses.
    fn reuse(&self, question: &[u8], nodes: &mut Vec<NodeId>) -> Vec<NodeResponse> {
        let mut known = self.known.lock();
        known.retain(|_, kept| kept.received.elapsed() < self.lifetime && kept.question == question);
        let reused = nodes.extract_if(.., |node| known.contains_key(node));
        reused.map(|node| known[&node].response.clone()).collect()
    }

    fn keep(&self, state: &State, question: &[u8], responses: &[NodeResponse]) {
        let kept = responses.iter().filter(|response| state.is_metered(response.node)).map(|response| {
            let (question, received) = (question.to_vec(), Instant::now());
            (response.node, KeptResponse { question, response: response.clone(), received })
        });
        self.known.lock().extend(kept);
    }
}

impl<T: Transport> QueryClient<T> {
    /// Like [`Self::query_all`], without the metered edges.
    pub async fn query_unmetered(&self, question: &[u8], within: Duration) -> QueryResponses {
        let QueryTargets { ask, missing } = {
            let state = self.state.read();
            round_among(self.me, &state, |node| !state.is_metered(node))
        };
        let asked = ask.into_iter().map(|(node, name)| (node, name, question.to_vec())).collect();
        self.gather(asked, missing, within).await
    }

    /// Like [`Self::query_all`], but a metered edge is only asked if `kept` has no response from it.
    pub async fn poll_all(&self, question: &[u8], within: Duration, kept: &MeteredResponses) -> QueryResponses {
        let QueryTargets { ask, missing } = round(self.me, &self.state.read());
        let nodes = ask.into_iter().map(|(node, _)| node).collect();
        self.poll_with(nodes, question, kept, |questions| self.gather(self.named(questions), missing, within)).await
    }

    /// Like [`Self::poll_all`] for the given nodes, in the manner of [`Self::query_slowly`].
    pub async fn poll_slowly(
        &self,
        nodes: Vec<NodeId>,
        question: &[u8],
        within: Duration,
        kept: &MeteredResponses,
    ) -> QueryResponses {
        self.poll_with(nodes, question, kept, |questions| self.query_slowly(questions, within)).await
    }

    async fn poll_with<F: Future<Output = QueryResponses>>(
        &self,
        mut nodes: Vec<NodeId>,
        question: &[u8],
        kept: &MeteredResponses,
        ask: impl FnOnce(Vec<(NodeId, Vec<u8>)>) -> F,
    ) -> QueryResponses {
        let reused = kept.reuse(question, &mut nodes);
        let mut responses = ask(nodes.into_iter().map(|node| (node, question.to_vec())).collect()).await;
        kept.keep(&self.state.read(), question, &responses.parts);
        responses.parts.extend(reused);
        responses
    }
}
