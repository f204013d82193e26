//! Responds to the requests of other nodes, or passes them to Raft.

use tokio::sync::oneshot;
use weft_proto::wire::control::{ControlRequest, ControlResponse};

use crate::membership::member::Member;
use crate::membership::{fleet, pool};
use crate::mesh::Transport;
use crate::ownership::NodeId;
use crate::task::spawn_local;

impl<T: Transport> Member<T> {
    /// Responds to a request. The caller may be gone by then.
    pub(super) fn answer(&self, from: NodeId, request: ControlRequest, mut reply: oneshot::Sender<ControlResponse>) {
        let request = match self.answer_now(from, request) {
            Ok(response) => return drop(reply.send(response)),
            Err(request) => *request,
        };
        let member = self.clone();
        spawn_local(async move {
            let response = match (request, member.as_core()) {
                (ControlRequest::View(request), Some(core)) => tokio::select! {
                    biased;
                    () = reply.closed() => return,
                    view = core.serve_view(from, request) => view.map_or(ControlResponse::Unable(()), ControlResponse::View),
                },
                (ControlRequest::IsInPool(()), Some(core)) => core.confirm_pool_node(from).await,
                (request, _) => member.consensus().answer(from, request).await,
            };
            let _ = reply.send(response);
        });
    }

    /// Returns the response, or the request if it takes time.
    fn answer_now(&self, from: NodeId, request: ControlRequest) -> Result<ControlResponse, Box<ControlRequest>> {
        let events = &self.shared.events;
        let (is_from_core, is_from_edge) = {
            let state = self.shared.consensus.state().read();
            if let Some(refusal) = fleet::guard::refusal(&state, from, &request, |path| events.source_rule(path)) {
                return Ok(refusal);
            }
            if let Some(refusal) = pool::guard::refusal(&state, from, &request) {
                return Ok(refusal);
            }
            (state.is_core(from), state.is_edge(from))
        };
        let accepted =
            |is_accepted| if is_accepted { ControlResponse::Accepted(()) } else { ControlResponse::Unable(()) };
        Ok(match request {
            ControlRequest::Reached(path) => ControlResponse::Reached(events.reached(&path)),
            // The question is whether to accept the node's Raft requests, and only core nodes make any.
            ControlRequest::IsMember(node) => ControlResponse::IsMember(
                self.is_known_member(node) && !node.is_pool() && !self.shared.consensus.state().read().is_edge(node),
            ),
            ControlRequest::Links(reports) => self.take_reports(from, reports),
            ControlRequest::DialBack(()) => {
                let is_member = self.knows(from);
                if is_member {
                    events.dial_back(from);
                }
                accepted(is_member)
            }
            ControlRequest::Demand(path) => accepted(self.knows(from) && events.demanded(&path)),
            ControlRequest::Holder(()) => ControlResponse::Holder(self.incarnation()),
            ControlRequest::BoxRefused(refused) if is_from_core => {
                if let Some(core) = self.as_core() {
                    core.role.refusals.lock().record(*refused, self.now());
                }
                accepted(true)
            }
            ControlRequest::View(_) | ControlRequest::ViewPart(_) if !is_from_edge || self.is_edge() => accepted(false),
            ControlRequest::ViewPart(request) => {
                self.as_core().map_or(accepted(false), |core| core.role.feed.part(from, request))
            }
            request @ (ControlRequest::View(_) | ControlRequest::IsInPool(())) => return Err(request.into()),
            request => return self.refuses(from, &request).ok_or_else(|| Box::new(request)),
        })
    }
}
