//! A core node's side of the check-in: it decides which box holds an edge's identity.
//!
//! The replicated incarnation names the holder, because only one process ever learns that it was granted. The holder
//! keeps the identity while it responds, and until it is known to be gone.

use std::net::SocketAddr;
use std::time::Duration;

use weft_proto::wire::check_in::{CheckIn, CheckInResponse, EdgeGrant, EdgeRefusal, RefusedBox};
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::view::CentreStatus;

use crate::membership::in_role::CoreMember;
use crate::membership::member::Member;
use crate::mesh::Transport;
use crate::ownership::{Entry, EntryResponse, FleetChange, MemberRecord, NodeId};
use crate::raft::RaftStatus;

/// The timeout for each of the read, the question to the holder and the commits. The edge waits five seconds in all.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for the question if the holder's process seems to have ended. Every restart waits for it.
const LAST_CALL_TIMEOUT: Duration = Duration::from_millis(100);

/// An edge must not be able to use up its incarnations.
const FLOOR_MAX: u64 = 1 << 40;

impl<T: Transport> CoreMember<T> {
    /// Responds to a check-in.
    pub(crate) async fn admit_edge(&self, node: NodeId, address: SocketAddr, request: CheckIn) -> CheckInResponse {
        let response = self.decide(node, &request).await.unwrap_or(CheckInResponse::NotNow);
        if let CheckInResponse::Refused(refusal) = &response {
            self.announce_refusal(&RefusedBox { node, facts: request.facts, address, refusal: refusal.clone() });
        }
        response
    }

    /// Returns `None` if it cannot be decided now.
    async fn decide(&self, node: NodeId, request: &CheckIn) -> Option<CheckInResponse> {
        if node.is_pool() {
            return None;
        }
        self.consensus().catch_up(STEP_TIMEOUT).await.ok()?;
        let refused = |refusal| Some(CheckInResponse::Refused(refusal));
        let member = {
            let state = self.consensus().state().read();
            match state.members().get(node) {
                None if state.members().was_removed(node) => return refused(EdgeRefusal::Removed),
                None => return refused(EdgeRefusal::Unapproved),
                Some(_) if !state.is_edge(node) => return None,
                Some(member) => member.clone(),
            }
        };
        if member.facts.name != request.facts.name {
            return refused(EdgeRefusal::Renamed(member.facts.name));
        }
        let is_running = member.state.is_running();
        if request.held != 0 && request.held == member.incarnation {
            self.record_line(node, request.is_metered).await?;
            // Without links, it only needs to learn where the voters are.
            let is_unchanged = is_running || !request.is_linked;
            let incarnation = if is_unchanged { request.held } else { self.incarnate(node, &member, request).await? };
            return Some(self.grant(incarnation));
        }
        let has_ended = self.shared.inner.lock().heartbeats.has_ended(node, member.incarnation);
        if self.is_held(node, member.incarnation, if has_ended { LAST_CALL_TIMEOUT } else { STEP_TIMEOUT }).await {
            return refused(EdgeRefusal::InUse);
        }
        if request.is_copy {
            return refused(EdgeRefusal::Reserved);
        }
        if is_running && !has_ended {
            return None;
        }
        Some(self.grant(self.incarnate(node, &member, request).await?))
    }

    /// Whether the process with this incarnation responds.
    async fn is_held(&self, node: NodeId, incarnation: u64, within: Duration) -> bool {
        let response = self.transport().call(node, ControlRequest::Holder(()), within).await;
        response == Ok(ControlResponse::Holder(incarnation))
    }

    /// Commits the edge's next incarnation. Of two boxes that check in at the same moment, at most one keeps its own.
    async fn incarnate(&self, node: NodeId, member: &MemberRecord, request: &CheckIn) -> Option<u64> {
        self.record_line(node, request.is_metered).await?;
        // The peers refuse an incarnation below one that they have seen, even if that one never came up.
        let heard = self.shared.inner.lock().heartbeats.incarnation_of(node).unwrap_or(0);
        let incarnation = (member.incarnation + 1).max(request.floor.max(heard.saturating_add(1)).min(FLOOR_MAX));
        let up = Entry::NodeUp { node, incarnation, facts: request.facts.clone() };
        let (index, answer) = self.consensus().propose(up, STEP_TIMEOUT).await.ok()?;
        (answer == EntryResponse::Done).then_some(())?;
        tokio::time::timeout(STEP_TIMEOUT + self.consensus().allowance(), self.consensus().state().wait_for(index))
            .await
            .ok()?;
        Some(incarnation)
    }

    async fn record_line(&self, node: NodeId, is_metered: bool) -> Option<()> {
        if self.is_line_misrecorded(node, is_metered) {
            let change = Entry::Fleet(FleetChange::SetMetered { node, is_metered }.into());
            self.consensus().propose(change, STEP_TIMEOUT).await.ok()?;
        }
        Some(())
    }

    fn grant(&self, incarnation: u64) -> CheckInResponse {
        let (state, cores) = (self.consensus().state(), self.addresses());
        let (index, base) = (state.applied().unwrap_or(0), state.read().base());
        let RaftStatus { leader, term, voters, .. } = self.consensus().raft_status();
        let centre = CentreStatus { leader, term, voters };
        CheckInResponse::Granted(EdgeGrant { incarnation, cluster: ClusterId::NONE, base, index, cores, centre })
    }
}

impl<T: Transport> Member<T> {
    pub(crate) fn is_line_misrecorded(&self, node: NodeId, is_metered: bool) -> bool {
        let state = self.consensus().state().read();
        state.has_supported_level() && state.is_metered(node) != is_metered
    }
}
