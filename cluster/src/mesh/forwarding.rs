//! Passes calls between two nodes that have no link through a core node that has one with both.
//!
//! The node in the middle vouches for the origin, so an edge never forwards. Keys are only sent directly.

use std::time::Duration;

use quinn::Connection;
use weft_proto::wire::WireFrame;
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::links::ForwardedCall;

use super::{CallError, Shared, calls};
use crate::limits::{ANSWER_DEADLINE, CALL_BYTES_MAX};
use crate::topology::allowance;

/// Whether a request may pass through a third node.
pub(crate) const fn is_forwardable(request: &ControlRequest) -> bool {
    !matches!(
        request,
        ControlRequest::AuthorityKey(())
            | ControlRequest::Rekey(_)
            | ControlRequest::Links(_)
            | ControlRequest::View(_)
            | ControlRequest::ViewPart(_)
            | ControlRequest::Forward(_)
            | ControlRequest::Forwarded(_)
    )
}

impl Shared {
    /// Calls a node, through another one if necessary. The deadline grows with the round trip.
    pub(super) async fn call(
        &self,
        to: NodeId,
        request: ControlRequest,
        within: Duration,
    ) -> Result<ControlResponse, CallError> {
        let me = self.me.read().node;
        let (via, round_trip) = {
            let map = self.topology.read();
            (map.via(me, to).filter(|_| is_forwardable(&request)), map.round_trip(me, to))
        };
        let (connection, request) = match via {
            Some(via) => {
                (self.connection(via), ControlRequest::Forward(ForwardedCall { node: to, frame: request.encode() }))
            }
            None => (self.connection(to), request),
        };
        let round_trip = connection.as_ref().map_or(round_trip, |connection| connection.rtt().max(round_trip));
        calls::call(self, connection, request, within.saturating_add(allowance(round_trip))).await
    }

    pub(super) fn connection(&self, to: NodeId) -> Option<Connection> {
        self.table.lock().link(to).map(|link| link.connection.clone())
    }

    /// Passes a request on to its destination. The origin enforces the deadline by cancelling its call.
    pub(super) async fn forward(&self, from: NodeId, call: ForwardedCall) -> ControlResponse {
        let request = ControlRequest::Forwarded(ForwardedCall { node: from, frame: call.frame });
        let response = calls::call(self, self.connection(call.node), request, ANSWER_DEADLINE).await;
        response.unwrap_or(ControlResponse::Unable(()))
    }

    /// Returns the origin and the request of a call that `via` has passed on.
    pub(super) fn unwrap_forwarded(&self, via: NodeId, call: ForwardedCall) -> Option<(NodeId, ControlRequest)> {
        if !self.table.lock().is_core_peer(via) {
            return None;
        }
        let frame = WireFrame::read(call.frame.into(), CALL_BYTES_MAX).ok()?;
        let request = ControlRequest::decode(&frame).ok()??;
        is_forwardable(&request).then_some((call.node, request))
    }
}
