//! A healthy cluster for the tests of the checks.

use weft_admin::problems::ProblemFinding;
use weft_cluster::membership::{MemberStatus, NodeStatus};
use weft_cluster::ownership::{MemberInfo, MemberState, NodeId};
use weft_cluster::raft::RaftStatus;

use super::members::Members;

/// The voters `a`, `b` and `c` with the ids 0 to 2, of which `a` leads.
pub(super) fn healthy() -> MemberStatus {
    let ids = [0, 1, 2].map(NodeId);
    let node = |(id, name): (NodeId, &str)| NodeStatus {
        id,
        facts: MemberInfo { name: name.into(), address: format!("{name}:8700"), ..MemberInfo::default() },
        incarnation: 1,
        state: MemberState::Up,
        suspect: false,
        has_stopped: false,
        voter: true,
        owned: 0,
        link: None,
        edge: false,
        reaches: ids.into_iter().filter(|other| *other != id).collect(),
        is_dialable: Some(true),
        via: None,
        is_lagging: false,
        stores_log: true,
        load: None,
    };
    MemberStatus {
        quorum: true,
        nodes: ids.into_iter().zip(["a", "b", "c"]).map(node).collect(),
        level: 5,
        interruptions: 0,
        keeps_stalling: false,
        raft_status: RaftStatus { leader: Some(ids[0]), voters: ids.into(), ..RaftStatus::default() },
        is_up: true,
        behind: None,
        detours: Vec::new(),
    }
}

/// The view of the node with this index.
pub(super) fn seen_by(status: &MemberStatus, index: usize) -> Members<'_> {
    let node = &status.nodes[index];
    Members { status, me: node.id, name: &node.facts.name }
}

/// Each finding as `code subject: cause`.
pub(super) fn described(findings: impl IntoIterator<Item = ProblemFinding>) -> Vec<String> {
    findings.into_iter().map(|it| format!("{} {}: {}", it.code.name(), it.subject, it.cause)).collect()
}
