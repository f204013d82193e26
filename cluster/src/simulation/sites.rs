//! The faults of clusters across sites: NAT, thin lines, and an edge that loses its uplink.

use std::time::Duration;

use rand::RngExt;
use tokio::time::sleep;
use weft_proto::id::PathName;

use super::net::SimTransport;
use super::world::{EPOCH_MICROS, World, facts};
use crate::membership::{Member, SettingsFuture, SettingsProjector};
use crate::ownership::{
    Amendment, EdgeSettings, Entry, EntryResponse, LOCAL_EPOCH, NodeId, PresentedToken, SourceRule, TokenHash,
};
use crate::raft::SharedState;

/// The id of the edge in runs with random faults. Further edges have higher ids.
pub(super) const EDGE: NodeId = NodeId(1000);

/// The host that runs a copy of that edge.
pub(super) const COPY: NodeId = NodeId(9000);

/// The node that runs on a host.
pub(super) fn node_on(host: NodeId) -> NodeId {
    if host == COPY { EDGE } else { host }
}

/// Gives an edge the whole configuration.
pub(super) struct SimProjector;

impl SettingsProjector for SimProjector {
    fn project(&self, state: SharedState, _: NodeId) -> SettingsFuture {
        Box::pin(async move {
            sleep(Duration::from_millis(1)).await;
            let state = state.read();
            let items = state.config_items().and_then(|items| items.at(state.revision())).unwrap_or_default();
            let items = items.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
            Some(EdgeSettings::new(state.revision(), items).into())
        })
    }
}

pub(super) const PROPOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Longer than an edge waits before it starts its sources, and than the voters wait before they declare it down.
const OUTAGE: Duration = Duration::from_millis(4500);

/// The always-on source that names the edge alone.
pub(super) fn site_source() -> PathName {
    PathName::new("site").expect("a valid name")
}

pub(super) fn site_rule() -> SourceRule {
    SourceRule { nodes: vec![facts(EDGE).name], ..SourceRule::default() }
}

impl World {
    pub(super) fn edge(&self) -> Option<Member<SimTransport>> {
        self.members().find(|member| member.id() == EDGE)
    }

    /// Whether the edge, if there is one, serves its source under the epoch that the cluster has granted.
    pub(super) fn is_site_served(&self) -> bool {
        self.edge().is_none_or(|edge| {
            let state = edge.consensus().state().read().clone();
            let record = state.paths().get(&site_source()).filter(|record| record.owner_node() == Some(EDGE));
            record.is_some_and(|record| edge.held(&site_source()) == Some(record.epoch))
        })
    }

    /// Restarts a node behind NAT, so that it has to dial all its connections.
    pub(super) fn move_behind_nat(&mut self, n: usize, lose: bool) {
        self.net.put_behind_nat(self.machines[n].id);
        self.kill(n, lose);
        self.start(n);
        self.checker.count("nodes behind NAT");
    }

    /// Adds a node behind NAT, and checks that it works without becoming a voter.
    pub(super) async fn join_behind_nat(&mut self) {
        self.net.heal();
        if self.machines.len() != 4 || !self.is_healthy() {
            return;
        }
        let n = self.add_machine();
        let node = self.machines[n].id;
        self.net.put_behind_nat(node);
        self.let_in(node).await;
        self.start(n);
        self.wait_until("a node behind NAT is up", |world| world.members().any(|it| it.id() == node && it.is_up()))
            .await;
        sleep(Duration::from_millis(1500)).await;
        if self.members().any(|member| member.consensus().raft_status().voters.contains(&node)) {
            self.checker.violation(format_args!("{node} became a voter behind NAT"));
        }
        self.checker.count("joins behind NAT");
    }

    /// Thins a node's line and commits a configuration that takes seconds to cross it.
    pub(super) async fn thin_line(&mut self, n: usize) {
        self.net.heal();
        if !self.is_healthy() {
            return;
        }
        let node = self.machines[n].id;
        let leader = self.members().find(|member| member.consensus().raft_status().leads && member.id() != node);
        let Some(leader) = leader else { return };
        let rate = self.rng.random_range(20_000..200_000);
        self.net.limit_rate(node, rate);
        let expected = leader.consensus().state().read().revision();
        let items = vec![("large".into(), Some(format!("{expected:x<60000}").into()))];
        let entry = Entry::Amend(Amendment { expected, items, ..Amendment::default() }.into());
        let Ok((index, EntryResponse::Revision(_))) = leader.consensus().propose(entry, PROPOSE_TIMEOUT).await else {
            return;
        };
        let has_it = |member: Member<_>| member.id() == node && member.consensus().state().applied() >= Some(index);
        self.wait_until("a node on a thin line catches up", |world| world.members().any(has_it)).await;
        self.checker.count("thin lines");
    }

    /// Adds the edge, unless the run has it. Returns its machine.
    pub(super) async fn add_edge(&mut self) -> Option<usize> {
        if let Some(n) = self.machines.iter().position(|machine| machine.id == EDGE) {
            return Some(n);
        }
        self.join_edge(EDGE).await
    }

    /// Admits and starts an edge. Returns its machine.
    pub(super) async fn join_edge(&mut self, node: NodeId) -> Option<usize> {
        let hash = TokenHash(self.rng.random());
        let core = self.members().next()?;
        let add = Entry::AddEdgeToken { hash, expires_micros: i64::MAX };
        core.consensus().propose(add, PROPOSE_TIMEOUT).await.ok()?;
        let token = Some(PresentedToken { hash, request: [0; 32], now_micros: EPOCH_MICROS });
        let join = Entry::Join { node, facts: facts(node), token };
        // The join must not be left undecided, or the cluster would have a member without a machine.
        while !matches!(core.consensus().propose(join.clone(), PROPOSE_TIMEOUT).await, Ok((_, EntryResponse::Done))) {
            if core.consensus().raft_status().stopped.is_some() {
                return None;
            }
        }
        let n = self.add_machine();
        (self.machines[n].id, self.machines[n].remembered) = (node, core.addresses());
        self.start(n);
        self.checker.count("edges");
        Some(n)
    }

    /// Cuts the edge off, and perhaps restarts it. Its source must run all the same.
    pub(super) async fn cut_uplink(&mut self, restarts: bool) {
        self.remove_copy();
        self.net.heal();
        if !self.is_healthy() {
            return;
        }
        let Some(n) = self.add_edge().await else { return };
        self.wait_until("the edge pulls its source", |world| world.edge().is_some() && world.is_site_served()).await;
        self.image.get_or_insert_with(|| self.machines[n].disk.copy());
        let before = self.edge().and_then(|edge| edge.held(&site_source()));
        for machine in self.machines.iter().filter(|machine| machine.id != EDGE) {
            self.net.block_link(EDGE, machine.id);
            self.net.block_link(machine.id, EDGE);
        }
        if restarts {
            self.kill(n, false);
            self.start(n);
        }
        sleep(OUTAGE).await;
        let (held, expected) =
            (self.edge().and_then(|edge| edge.held(&site_source())), if restarts { Some(LOCAL_EPOCH) } else { before });
        if held != expected {
            self.checker.violation(format_args!("the cut-off edge serves its source under {held:?}, not {expected:?}"));
        }
        self.checker.count(if restarts { "edges restarted without an uplink" } else { "uplinks cut" });
        if self.rng.random_bool(0.5) {
            self.net.heal();
        }
    }
}

/// Whether a machine runs an edge, or a copy of one.
pub(super) fn is_edge_host(host: NodeId) -> bool {
    host >= EDGE && !host.is_pool()
}
