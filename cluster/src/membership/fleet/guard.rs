//! The requests that core nodes accept from an edge, which may have been stolen. Performs no I/O.
//!
//! Everything that is not listed here is refused. An edge may speak for itself and for its own paths, and nothing else.

use weft_proto::id::PathName;
use weft_proto::wire::control::{ControlRequest, ControlResponse, ProposeResponse};

use crate::ownership::{Entry, EntryRefusal, EntryResponse, NodeId, SourceRule, State};

/// Returns the response to a request that its sender may not make, because of its role or its scope.
/// `rule` looks up the rule of a path that has a source.
pub(crate) fn refusal(
    state: &State,
    edge: NodeId,
    request: &ControlRequest,
    rule: impl Fn(&PathName) -> Option<SourceRule>,
) -> Option<ControlResponse> {
    match request {
        ControlRequest::Reached(path) | ControlRequest::Demand(path) if !state.may_use(edge, path) => {
            Some(ControlResponse::Unable(()))
        }
        _ if !state.is_edge(edge) => None,
        ControlRequest::ReadIndex(())
        | ControlRequest::View(_)
        | ControlRequest::ViewPart(_)
        | ControlRequest::IsMember(_)
        | ControlRequest::Reached(_)
        | ControlRequest::Links(_)
        | ControlRequest::DialBack(())
        | ControlRequest::Demand(_) => None,
        ControlRequest::Propose(entry) if may_propose(state, edge, entry, rule) => None,
        ControlRequest::Propose(_) => {
            let answer = EntryResponse::Refused(EntryRefusal::NotFromEdge);
            Some(ControlResponse::Proposed(ProposeResponse::Done { index: 0, answer }))
        }
        _ => Some(ControlResponse::Unable(())),
    }
}

fn may_propose(state: &State, edge: NodeId, entry: &Entry, rule: impl Fn(&PathName) -> Option<SourceRule>) -> bool {
    let owns = |path| state.paths().get(path).is_some_and(|record| record.owner_node() == Some(edge));
    let may_feed =
        |path| state.may_use(edge, path) && rule(path).is_none_or(|rule| rule.is_hosted || rule.permits(state, edge));
    match entry {
        Entry::Drain { node, .. } => *node == edge,
        Entry::Claim { id, path, .. } | Entry::AddStandby { id, path, .. } => id.node == edge && may_feed(path),
        Entry::RemoveStandby { id, .. } => id.node == edge,
        // A release names an epoch, which the edge could guess for an entry that is not applied yet.
        Entry::Release { path, epoch } | Entry::Promote { path, epoch, .. } => {
            owns(path) && state.paths().get(path).is_some_and(|record| record.epoch == *epoch)
        }
        Entry::SourceFound { path, node, .. } => *node == edge && owns(path),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::id::Epoch;
    use weft_proto::wire::rekey::Rekey;

    use super::*;
    use crate::ownership::tests::sites::{CORE, EDGE, claim, path, site};
    use crate::ownership::{MemberInfo, TokenHash, TokenSigningKey};

    fn is_refused(state: &State, request: &ControlRequest) -> bool {
        let rule = |path: &PathName| match path.as_str() {
            "own" => Some(SourceRule { zone: "shop".into(), ..SourceRule::default() }),
            "central" => Some(SourceRule::default()),
            _ => None,
        };
        refusal(state, EDGE, request, rule).is_some()
    }

    #[test]
    fn edge_speaks_only_for_itself() {
        let mut state = site();
        state.apply(20, &claim(EDGE, "own"));
        state.apply(21, &claim(CORE, "central"));
        let release = |name, index| Entry::Release { path: path(name), epoch: Epoch(index) };
        let allowed = [claim(EDGE, "own"), claim(EDGE, "pushed"), release("own", 20)];
        let refused = [
            claim(EDGE, "central"),
            claim(CORE, "pushed"),
            release("central", 21),
            release("own", 22),
            Entry::Remove { node: CORE },
            Entry::NodeDown { node: CORE, incarnation: 1, plan: Vec::new() },
            // It could displace the box that holds its identity.
            Entry::NodeUp { node: EDGE, incarnation: 9, facts: MemberInfo::default() },
            Entry::NodeUp { node: CORE, incarnation: 9, facts: MemberInfo::default() },
            Entry::Drain { node: CORE, incarnation: 1, drained: true },
            Entry::Join { node: NodeId(9), facts: MemberInfo::default(), token: None },
            Entry::AddToken { hash: TokenHash([1; 32]), expires_micros: 1 },
            Entry::AddEdgeToken { hash: TokenHash([1; 32]), expires_micros: 1 },
            Entry::Configure { expected: 0, document: String::new() },
            Entry::Amend(std::sync::Arc::default()),
            Entry::Seal { key: TokenSigningKey([1; 32]) },
            Entry::RaiseBase { base: u64::MAX },
            Entry::SourceFound { path: path("central"), node: EDGE, failures: Vec::new() },
        ];
        for (entries, expected) in [(allowed.as_slice(), false), (&refused, true)] {
            for entry in entries {
                assert_eq!(is_refused(&state, &ControlRequest::Propose(entry.clone())), expected, "{entry}");
            }
        }
    }

    #[test]
    fn edge_takes_no_part_in_raft_or_keys() {
        use weft_proto::wire::raft::{AppendRequest, Vote, VoteRequest};
        let vote = Vote { term: 99, node: EDGE, committed: true };
        let requests = [
            ControlRequest::Append(AppendRequest { vote, previous: None, entries: Vec::new(), committed: None }),
            ControlRequest::Vote(VoteRequest { vote, last: None, leadership_transfer: true }),
            ControlRequest::AuthorityKey(()),
            ControlRequest::Rekey(Rekey::Finish),
        ];
        assert!(requests.iter().all(|request| is_refused(&site(), request)));
    }
}
