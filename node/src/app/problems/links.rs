//! Checks the links between running nodes. The relay port is blamed only if control messages pass and media does not.

use std::collections::{BTreeMap, BTreeSet};

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_cluster::membership::{Detour, NodeStatus};
use weft_cluster::ownership::NodeId;

use super::members::{Members, is_running};

/// The missing links. An edge reports only its own.
pub(super) fn check(members: &Members<'_>) -> Vec<ProblemFinding> {
    let is_edge = members.is_edge();
    find(members, |detour| !is_edge || has_end(detour, members.me)).collect()
}

/// Describes the missing links of this node that leave its streams unreadable on another, or that a firewall causes.
pub(in crate::app) fn troubles(members: &Members<'_>) -> Vec<String> {
    let blocked =
        |detour: &Detour| members.get(detour.between.0).is_some_and(|a| a.reaches.contains(&detour.between.1));
    sentences(members, |detour| detour.via.is_none() || blocked(detour))
}

/// Describes the missing links of this node that leave its streams unreadable on another.
pub(in crate::app) fn unreadable(members: &Members<'_>) -> Vec<String> {
    sentences(members, |detour| detour.via.is_none())
}

fn sentences(members: &Members<'_>, is_wanted: impl Fn(&Detour) -> bool) -> Vec<String> {
    let found = find(members, |detour| has_end(detour, members.me) && is_wanted(detour));
    found.map(|ProblemFinding { subject, cause, remedy, .. }| format!("{subject}: {cause}; {remedy}")).collect()
}

fn find<'a>(members: &Members<'a>, is_wanted: impl Fn(&Detour) -> bool) -> impl Iterator<Item = ProblemFinding> {
    let running: BTreeMap<NodeId, &NodeStatus> =
        members.status.nodes.iter().filter(|node| is_running(node)).map(|node| (node.id, node)).collect();
    // Pool nodes get their streams through the other nodes anyway.
    let permanent: BTreeSet<NodeId> = members.status.permanent_nodes().map(|node| node.id).collect();
    let matters =
        move |Detour { between: (a, b), via }: &Detour| via.is_none() || permanent.contains(a) || permanent.contains(b);
    let wanted = members.status.detours.iter().filter(move |detour| is_wanted(detour) && matters(detour));
    wanted.filter_map(move |Detour { between, via }| {
        describe([running.get(&between.0)?, running.get(&between.1)?], via.is_some())
    })
}

fn has_end(detour: &Detour, node: NodeId) -> bool {
    detour.between.0 == node || detour.between.1 == node
}

fn describe(mut ends: [&NodeStatus; 2], has_detour: bool) -> Option<ProblemFinding> {
    ends.sort_by_key(|node| &node.facts.name);
    let [a, b] = ends;
    let subject = format!("{} to {}", a.facts.name, b.facts.name);
    let effect =
        if has_detour { "their streams pass through another node" } else { "streams cannot pass between them" };
    if a.reaches.contains(&b.id) {
        let cause = format!("control messages pass, but no relay connection can be opened; {effect}");
        let ports: BTreeSet<String> = ends.into_iter().filter(|node| !node.edge).filter_map(relay_port).collect();
        let remedy = format!("allow UDP to port {}", Vec::from_iter(ports).join(" or "));
        return Some(ProblemFinding::new(ProblemCode::RelayBlocked, SubjectKind::Link, subject, cause, remedy));
    }
    // Two nodes behind NAT routers are not meant to have a link.
    if has_detour && ends.iter().all(|node| node.is_dialable == Some(false)) {
        return None;
    }
    let cause = format!("both run, but they do not hear each other; {effect}");
    Some(ProblemFinding::new(
        ProblemCode::LinkDown,
        SubjectKind::Link,
        subject,
        cause,
        "check the network and the firewalls between them",
    ))
}

/// The relay port follows the cluster port.
fn relay_port(node: &NodeStatus) -> Option<String> {
    let (_, port) = node.facts.address.rsplit_once(':')?;
    Some(port.parse::<u16>().ok()?.checked_add(1)?.to_string())
}

#[cfg(test)]
mod tests {
    use super::super::testing::{described, healthy, seen_by};
    use super::*;

    #[test]
    fn udp_is_blamed_only_with_evidence() {
        let mut status = healthy();
        status.detours = vec![Detour { between: (NodeId(0), NodeId(1)), via: None }];
        assert!(troubles(&seen_by(&status, 0))[0].ends_with("allow UDP to port 8701"));
        assert_eq!(troubles(&seen_by(&status, 2)), [""; 0]);

        status.nodes[0].reaches.clear();
        let expected = "linkDown a to b: both run, but they do not hear each other; streams cannot pass between them";
        assert_eq!(described(check(&seen_by(&status, 2))), [expected]);

        // Without a quorum, a dead node is only suspected.
        status.nodes[1].suspect = true;
        assert_eq!(check(&seen_by(&status, 0)), []);
        assert_eq!(unreadable(&seen_by(&status, 0)), [""; 0]);
    }

    #[test]
    fn detour_between_pool_nodes_is_normal() {
        let mut status = healthy();
        let [one, other] = [1, 2].map(|number| NodeId(0xf000_0001_0000_0000 + number));
        for id in [one, other] {
            status.nodes.push(NodeStatus { id, voter: false, reaches: vec![NodeId(0)], ..status.nodes[0].clone() });
        }
        status.detours = vec![Detour { between: (one, other), via: Some(NodeId(0)) }];
        assert_eq!(check(&seen_by(&status, 0)), []);
        status.detours[0].between.0 = NodeId(1);
        assert_eq!(check(&seen_by(&status, 0)).len(), 1);
    }

    #[test]
    fn detour_between_nodes_behind_nat_is_normal() {
        let mut status = healthy();
        status.detours = vec![Detour { between: (NodeId(1), NodeId(2)), via: Some(NodeId(0)) }];
        for node in &mut status.nodes[1..] {
            node.reaches = vec![NodeId(0)];
            node.is_dialable = Some(false);
        }
        assert_eq!(check(&seen_by(&status, 0)), []);
    }
}
