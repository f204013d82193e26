//! The requests that other nodes accept from a pool node. Performs no I/O.
//!
//! Everything that is not listed here is refused, so a pool node takes no part in elections, and cannot add a member or
//! a token through which it would get another role.

use weft_proto::wire::control::{ControlRequest, ControlResponse, ProposeResponse};

use crate::ownership::{Entry, EntryRefusal, EntryResponse, NodeId, State};

/// Returns the response to a request that its sender may not make, because it is or was a pool node.
pub(crate) fn refusal(state: &State, from: NodeId, request: &ControlRequest) -> Option<ControlResponse> {
    if !from.is_pool() {
        return None;
    }
    let is_member = state.is_in_pool(from);
    match request {
        ControlRequest::IsInPool(()) => None,
        ControlRequest::ReadIndex(())
        | ControlRequest::IsMember(_)
        | ControlRequest::Reached(_)
        | ControlRequest::Links(_)
        | ControlRequest::DialBack(())
        | ControlRequest::Demand(_)
            if is_member =>
        {
            None
        }
        ControlRequest::Propose(entry) if is_member && may_propose(from, entry) => None,
        ControlRequest::Propose(_) => {
            let answer = EntryResponse::Refused(EntryRefusal::NotFromPool);
            Some(ControlResponse::Proposed(ProposeResponse::Done { index: 0, answer }))
        }
        _ => Some(ControlResponse::Unable(())),
    }
}

fn may_propose(from: NodeId, entry: &Entry) -> bool {
    match entry {
        Entry::NodeUp { node, .. } | Entry::Drain { node, .. } | Entry::Remove { node } => *node == from,
        Entry::Claim { id, path, .. } => id.node == from && path.is_transcoded(),
        Entry::Release { path, .. } => path.is_transcoded(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::wire::raft::{AppendRequest, Vote, VoteRequest};

    use super::*;
    use crate::ownership::tests::pool::{FIRST, pool};
    use crate::ownership::tests::sites::{CORE, claim};
    use crate::ownership::{MemberInfo, PoolChange, TokenHash, TokenSigningKey};

    #[test]
    fn pool_node_speaks_only_for_itself() {
        let is_refused = |entry: &Entry| refusal(&pool(), FIRST, &ControlRequest::Propose(entry.clone())).is_some();
        assert!(!is_refused(&Entry::Remove { node: FIRST }));
        let hash = TokenHash([9; 32]);
        for entry in [
            claim(FIRST, "cam"),
            Entry::Remove { node: CORE },
            Entry::Drain { node: CORE, incarnation: 1, drained: true },
            Entry::Join { node: NodeId(9), facts: MemberInfo::default(), token: None },
            Entry::AddToken { hash, expires_micros: 1 },
            Entry::Pool(PoolChange::AddToken { hash, expires_micros: 1 }.into()),
            Entry::Amend(std::sync::Arc::default()),
            Entry::Seal { key: TokenSigningKey([1; 32]) },
        ] {
            assert!(is_refused(&entry), "{entry}");
        }
    }

    #[test]
    fn no_raft_requests_even_when_forgotten() {
        let forgotten = NodeId::in_pool(99);
        for node in [FIRST, forgotten] {
            let vote = Vote { term: 99, node, committed: true };
            let requests = [
                ControlRequest::Append(AppendRequest { vote, previous: None, entries: Vec::new(), committed: None }),
                ControlRequest::Vote(VoteRequest { vote, last: None, leadership_transfer: true }),
            ];
            assert!(requests.iter().all(|request| refusal(&pool(), node, request).is_some()));
        }
        assert!(refusal(&pool(), forgotten, &ControlRequest::ReadIndex(())).is_some());
    }
}
