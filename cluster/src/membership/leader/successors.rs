//! Detects nodes that have replaced dead ones. A container without a volume restarts with the same name and address but
//! an empty data folder, and so becomes a new node.

use crate::ownership::{Entry, MemberRecord, MemberState, NodeId, State};

/// Returns removals for dead members whose name and address a live member now has. Their data is gone, so they cannot
/// return and would otherwise hold their votes and member slots forever.
pub(super) fn replaced(state: &State) -> impl Iterator<Item = Entry> {
    let members = state.members();
    let is_successor = |(_, member): (NodeId, &MemberRecord), dead: &MemberRecord| {
        member.state.is_running() && member.facts.name == dead.facts.name && member.facts.address == dead.facts.address
    };
    // Edges at different sites can have the same address, and a stolen one must not displace anybody.
    let cores = move || members.iter().filter(|(node, _)| state.is_core(*node));
    let dead = cores().filter(|(_, member)| member.state == MemberState::Down);
    let replaced = dead.filter(move |(_, dead)| cores().any(|one| is_successor(one, dead)));
    replaced.map(|(node, _)| Entry::Remove { node })
}

#[cfg(test)]
mod tests {
    use weft_proto::wire::entry::MemberInfo;

    use super::*;

    fn cluster(nodes: &[(u64, &str, &str)]) -> State {
        let mut state = State::default();
        let entry = |node: NodeId, name: &str, address: &str| {
            let facts = MemberInfo { name: name.into(), address: address.into(), level: 1, ..MemberInfo::default() };
            [Entry::Join { node, facts: facts.clone(), token: None }, Entry::NodeUp { node, incarnation: 1, facts }]
        };
        let entries = nodes.iter().flat_map(|(id, name, address)| entry(NodeId(*id), name, address));
        for (index, entry) in (1..).zip(entries) {
            state.apply(index, &entry);
        }
        state
    }

    #[test]
    fn dead_node_replaced_by_name_and_address() {
        let mut state = cluster(&[(1, "a", "a:1"), (2, "b", "b:1"), (3, "b", "b:1"), (4, "c", "b:1"), (5, "b", "d:1")]);
        assert_eq!(replaced(&state).count(), 0, "two live duplicates need an operator");
        state.apply(50, &Entry::NodeDown { node: NodeId(2), incarnation: 1, plan: vec![] });
        state.apply(51, &Entry::NodeDown { node: NodeId(5), incarnation: 1, plan: vec![] });
        assert_eq!(replaced(&state).collect::<Vec<_>>(), [Entry::Remove { node: NodeId(2) }]);
    }
}
