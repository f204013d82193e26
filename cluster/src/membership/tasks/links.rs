//! Keeps the link map up to date: exchanges link reports, probes peers and tells followers that they are behind.

use std::time::Duration;

use tracing::info;
use weft_proto::time::Now;
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::links::{LinkReport, ReportedLink};

use crate::fitness::Task;
use crate::membership::member::{Member, MemberTask};
use crate::mesh::Transport;
use crate::ownership::NodeId;
use crate::raft::RaftStatus;

/// The timeout for sending reports.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);

impl<T: Transport> Member<T> {
    /// Updates this node's report, and starts the exchanges and probes that are due. Called on every tick.
    pub(crate) fn review_links(&self, raft_status: &RaftStatus, now: Now) {
        let (addresses, estimates) = (self.transport().remote_addresses(), self.transport().round_trips());
        let allowance = self.consensus().allowance();
        let state = self.consensus().state().read();
        let mut inner = self.shared.inner.lock();
        let mut linked = inner.heartbeats.linked(now);
        linked.retain(|node, _| state.members().get(*node).is_some());
        let link = |node: &NodeId| {
            let measured = inner.heartbeats.shortest_round_trip(*node);
            let round_trip = measured.or_else(|| estimates.get(node).copied()).unwrap_or_default();
            let round_trip_millis = u32::try_from(round_trip.as_millis()).unwrap_or(u32::MAX);
            let address = addresses.get(node).copied();
            ReportedLink { node: *node, address, round_trip_millis, is_dialable: None, carries_media: true }
        };
        let links = linked.keys().map(link).collect();
        let applied = raft_status.applied.unwrap_or(0);
        inner.lag.update(applied, allowance, now);
        // A stalled disk is not cured by more bandwidth.
        let is_lagging = inner.lag.behind(applied).is_some() && raft_status.stalled.is_none();
        let me = (self.id(), inner.incarnation);
        inner.gossip.set_peers(&linked);
        inner.gossip.report(&mut self.shared.topology.write(), me, links, is_lagging, now);
        let due = inner.gossip.due(&self.shared.topology.read(), self.id(), now);
        let mut probes = inner.gossip.probes_due(now);
        probes.retain(|node| raft_status.voters.contains(&self.id()) && Task::Vote.suits(&state, *node));
        drop((inner, state));

        for (node, reports) in due {
            let incarnation = linked.get(&node).copied().unwrap_or_default();
            self.once(MemberTask::Gossip(node), |member| member.send_reports((node, incarnation), reports));
        }
        for node in probes {
            self.once(MemberTask::Probe(node), |member| member.probe(node));
        }
    }

    async fn send_reports(self, to: (NodeId, u64), reports: Vec<LinkReport>) {
        let response = self.transport().call(to.0, ControlRequest::Links(reports.clone()), SEND_TIMEOUT).await;
        let is_accepted = response == Ok(ControlResponse::Accepted(()));
        self.shared.inner.lock().gossip.sent(to, &reports, is_accepted, self.now());
    }

    async fn probe(self, node: NodeId) {
        let is_dialable = self.transport().can_dial(node).await;
        if self.shared.inner.lock().gossip.probed(node, is_dialable, self.now()) {
            info!(%node, "the peer accepts no inbound connections: it works through its own, but cannot become a voter");
        }
    }

    /// Stores the reports that a peer has sent. Refuses them all if one is about an unknown node, so that the peer sends
    /// them again once this node has caught up.
    pub(crate) fn take_reports(&self, from: NodeId, reports: Vec<LinkReport>) -> ControlResponse {
        let state = self.consensus().state().read();
        let is_known = |node| state.members().get(node).is_some();
        let is_complete = is_known(from) && reports.iter().all(|report| is_known(report.node));
        let is_credible =
            |report: &LinkReport| report.node != self.id() && (report.node == from || state.is_core(from));
        let mut map = self.shared.topology.write();
        for report in reports.into_iter().filter(|report| is_known(report.node) && is_credible(report)) {
            map.insert(report);
        }
        if is_complete { ControlResponse::Accepted(()) } else { ControlResponse::Unable(()) }
    }

    /// On the leader, tells a follower how far the log has got, if it has not acknowledged that much.
    pub(crate) fn announce_progress(&self, raft_status: &RaftStatus, to: NodeId) {
        let replicated = raft_status.replicated.iter().find(|(node, _)| *node == to);
        if let (Some((_, replicated)), Some(applied)) = (replicated, raft_status.applied)
            && raft_status.leads
            && *replicated < Some(applied)
        {
            self.transport().signal(to, Signal::Behind(applied));
        }
    }
}
