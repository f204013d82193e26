//! Completes the log of a path's new owner, so that it continues after the last unit that any reader has had.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, join_all};
use tokio::time::timeout;
use weft_proto::id::{Epoch, Position};
use weft_proto::wire::WireFrame;
use weft_proto::wire::relay::{GroupHead, LogTail, ReceivedUnit, TailRequest, TailWriter, decode_tail};

use super::{CallingEdge, Relays, RequestHandler};
use crate::limits::RELAY_MESSAGE_BYTES_MAX;
use crate::ownership::NodeId;
use crate::path::RegistryHandle;
use crate::raft::SharedState;
use crate::stream::{RelayedUnit, Stream};

/// Readers wait for this long if a node is silent, but not suspected yet.
const TAIL_TIMEOUT: Duration = Duration::from_millis(250);

/// A second of the fastest stream. A node that is further behind starts at a keyframe.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// Stops the previous owner if it is still running, and appends the longest tail of the other nodes' logs.
pub(super) async fn fetch(relays: Relays, stream: Arc<Stream>, epoch: Epoch) {
    let Some(after) = stream.newest() else { return };
    let path = stream.path();
    let request = TailRequest::Tail(LogTail { path: path.clone(), epoch, after }).encode();
    let mut nodes = relays.others(path);
    // The previous owner may be an edge.
    let previous = relays.0.above.lock().get(path).and_then(|above| above.first().copied());
    nodes.extend(previous.filter(|previous| !nodes.contains(previous)));
    nodes.retain(|node| !relays.0.unseen.lock().0.contains(node));

    let ask = |node| relays.ask(node, request.clone(), TAIL_TIMEOUT, RESPONSE_BYTES_MAX);
    let responses = join_all(nodes.into_iter().map(ask)).await;
    let tracks = stream.tracks();
    let tails = responses.into_iter().flatten().filter_map(|response| decode_tail(&response, tracks.as_ref()));
    let Some(longest) = tails.max_by_key(Vec::len) else { return };
    let units = longest.into_iter().filter(|(head, _)| head.epoch < epoch).map(relayed_unit);
    stream.append_tail(units.collect(), relays.0.clock.now());
}

fn relayed_unit((head, relayed): (GroupHead, ReceivedUnit)) -> RelayedUnit {
    let position = Position { epoch: head.epoch, seq: relayed.seq };
    RelayedUnit { position, publication: head.publication, group: head.group, missed: relayed.missed, relayed }
}

/// Serves the tails of this node's logs.
#[derive(Clone)]
pub(crate) struct TailResponder {
    registry: Weak<RegistryHandle>,
    state: SharedState,
}

fn decode(question: Bytes) -> Option<LogTail> {
    let frame = WireFrame::read(question, RELAY_MESSAGE_BYTES_MAX).ok()?;
    let TailRequest::Tail(request) = TailRequest::decode(&frame).ok()??;
    Some(request)
}

impl TailResponder {
    pub(crate) fn new(relays: &Relays, registry: Weak<RegistryHandle>) -> Self {
        Self { registry, state: relays.0.state.clone() }
    }

    /// Resolves once this node knows whether `node` was granted the request's epoch. The request may overtake the commit.
    async fn is_owner(&self, node: NodeId, request: &LogTail) -> bool {
        loop {
            let seen = self.state.applied();
            if let Some(record) = self.state.read().paths().get(&request.path).filter(|it| it.epoch >= request.epoch) {
                return record.epoch == request.epoch && record.owner_node() == Some(node);
            }
            self.state.wait_for_change(seen).await;
        }
    }

    fn respond(&self, LogTail { path, epoch, after }: LogTail) -> Option<Vec<Bytes>> {
        let registry = self.registry.upgrade()?;
        let stream = registry.stream(&path)?;
        stream.hand_over(epoch, registry.now());
        let mut tail = TailWriter::default();
        for entry in stream.tail(after) {
            let head = GroupHead {
                subscription: 0,
                epoch: entry.position.epoch,
                publication: entry.publication,
                group: entry.group,
                track: entry.unit.track.0,
            };
            tail.push(&head, entry.relay_meta(), &entry.unit, &entry.tracks);
        }
        Some(vec![tail.finish().into()])
    }
}

impl RequestHandler for TailResponder {
    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        std::future::ready(decode(question).and_then(|request| self.respond(request))).boxed_local()
    }

    /// A request stops the path's publisher, so an edge must prove that the path is now its own.
    fn answer_edge(&self, edge: &CallingEdge, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let (this, node) = (self.clone(), edge.node);
        Box::pin(async move {
            let request = decode(question)?;
            let is_owner = timeout(TAIL_TIMEOUT, this.is_owner(node, &request)).await.ok()?;
            if is_owner { this.respond(request) } else { None }
        })
    }
}
