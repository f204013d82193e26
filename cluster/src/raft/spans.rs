//! Tracing spans for committed entries. Only the leader records a commit, so each root span is unique and log replay
//! adds none.

use std::time::Duration;

use weft_proto::id::Epoch;

use crate::ownership::{ClaimId, Entry, EntryResponse, NodeId, State};
use crate::trace::{SpanKey, Trace};

/// Records on the leader that an entry was committed and applied in `took`.
pub(super) fn trace_commit(index: u64, entry: &Entry, answer: EntryResponse, state: &State, took: Duration) {
    let commit = |trace: Trace<'_>| trace.span("commit").set("weft.entry", entry).set("weft.result", answer).took(took);
    if let Some(epoch) = failover_epoch(index, entry, answer, state) {
        let root = Trace::Failover(epoch).root("failover").epoch(epoch).took(took);
        match entry {
            Entry::NodeDown { node, .. } => root.set("weft.reason", "node down").set("weft.peer", node),
            _ => root.set("weft.reason", "standby promoted"),
        };
        commit(Trace::Failover(epoch));
    }
    match (entry, answer) {
        (Entry::Claim { id, path, now_micros, .. }, _) => {
            if state.paths().get(path).is_some_and(|record| record.born_micros == *now_micros) {
                Trace::Path(path).root("path").named("path", path).took(took);
            }
            // A claim that the leader plans for another node has no span.
            let parent = if id.number < ClaimId::PLANNED { SpanKey::of_claim(*id) } else { SpanKey::ROOT };
            commit(Trace::Path(path)).child_of(parent);
        }
        (Entry::Release { path, .. } | Entry::AddStandby { path, .. } | Entry::RemoveStandby { path, .. }, _) => {
            commit(Trace::Path(path));
        }
        (_, EntryResponse::Revision(revision)) => {
            commit(Trace::Configuration(revision));
        }
        _ => {}
    }
}

/// Links a failover to the paths it assigned to this process, which started at `incarnation`. Runs on every node.
pub(crate) fn trace_failover(
    (node, incarnation): (NodeId, u64),
    index: u64,
    entry: &Entry,
    answer: EntryResponse,
    state: &State,
) {
    let Some(epoch) = failover_epoch(index, entry, answer, state) else { return };
    let mut changed: Vec<_> = state.paths().changed().iter().collect();
    changed.sort_unstable();
    changed.dedup();
    for path in changed {
        let owner = state.paths().get(path).filter(|record| record.epoch == epoch).and_then(|record| record.owner);
        if owner.is_some_and(|owner| owner.claim.node == node && owner.claim.incarnation >= incarnation) {
            let (life, failover) = (Trace::Path(path), Trace::Failover(epoch));
            // The limit on path spans applies to both.
            if life.span("new owner").epoch(epoch).link(failover).key().is_some() {
                failover.span("new owner").set("weft.path", path).link(life);
            }
        }
    }
}

/// The epoch that an entry assigns, if it is a failover and not a duplicate.
fn failover_epoch(index: u64, entry: &Entry, answer: EntryResponse, state: &State) -> Option<Epoch> {
    let epoch = state.epoch(index);
    match entry {
        Entry::NodeDown { .. } if answer == EntryResponse::Done => Some(epoch),
        Entry::Promote { .. } if answer == EntryResponse::Owned(epoch) => Some(epoch),
        _ => None,
    }
}
