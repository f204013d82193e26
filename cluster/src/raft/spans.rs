//! Tracing spans for committed entries. Only the leader records a commit, so each root span is unique and log replay
//! adds none.

use std::time::Duration;

use weft_proto::id::Epoch;

use super::state_machine::SharedState;
use crate::ownership::{ClaimId, Entry, EntryResponse, State};
use crate::trace::failover::{self, NodeProcess};
use crate::trace::{self, SpanKey, Trace};

/// The process whose failure an entry deals with. Must be called before the entry is applied.
pub(super) fn failed_process(entry: &Entry, state: &SharedState) -> Option<NodeProcess> {
    match entry {
        Entry::NodeDown { node, incarnation, .. } => Some((*node, *incarnation)),
        Entry::Promote { path, .. } => {
            let owner = state.read().paths().get(path)?.owner?;
            Some(process_of(owner.claim)).filter(|owner| failover::is_suspected(*owner))
        }
        _ => None,
    }
}

/// Records on the leader that an entry was committed and applied in `took`.
pub(super) fn trace_commit(
    (index, entry, answer): (u64, &Entry, EntryResponse),
    failed: Option<NodeProcess>,
    state: &State,
    took: Duration,
) {
    let commit = |trace: Trace<'_>| trace.span("commit").set("weft.entry", entry).set("weft.result", answer).took(took);
    // Pool nodes are expected to go.
    let is_routine = failed.is_some_and(|(node, _)| node.is_pool()) && state.paths().displaced().is_empty();
    if !is_routine && let Some(epoch) = failover_epoch(index, entry, answer, state) {
        let root = match failed {
            Some(failed) => failover::root(failed, state.members().with_names(&failed.0.to_string()), took),
            None => Trace::Failover(epoch).root("failover").took(took),
        };
        let reason = if matches!(entry, Entry::NodeDown { .. }) { "node down" } else { "standby promoted" };
        root.epoch(epoch).set("weft.reason", reason);
        commit(failed.map_or(Trace::Failover(epoch), failover::trace_of));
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

/// Starts the outages of the paths that an entry took from a failed node, and links a failover to the paths that it
/// assigned to this process, which started at `incarnation`. Runs on every node.
pub(crate) fn trace_failover(
    (node, incarnation): NodeProcess,
    index: u64,
    entry: &Entry,
    answer: EntryResponse,
    state: &State,
) {
    if !trace::is_installed() {
        return;
    }
    let epoch = failover_epoch(index, entry, answer, state);
    for (path, before) in state.paths().displaced() {
        let failed = Some(process_of(*before)).filter(|before| failover::is_suspected(*before));
        match failed {
            Some(failed) => failover::path_lost(path, failed),
            None => failover::path_settled(path),
        }
        let owner = state.paths().get(path).and_then(|record| record.owner);
        let is_new_owner =
            owner.is_some_and(|owner| owner.claim.node == node && owner.claim.incarnation >= incarnation);
        let Some(epoch) = epoch.filter(|_| is_new_owner) else { continue };
        let (life, failover) = (Trace::Path(path), failed.map_or(Trace::Failover(epoch), failover::trace_of));
        // The limit on path spans applies to both. After a failure, the outage links back instead.
        if life.span("new owner").epoch(epoch).link(failover).key().is_some() && failed.is_none() {
            failover.span("new owner").set("weft.path", path).link(life);
        }
    }
    for path in state.paths().changed() {
        if state.paths().get(path).is_none_or(|record| record.owner_node().is_some_and(|owner| owner != node)) {
            failover::path_settled(path);
        }
    }
}

const fn process_of(claim: ClaimId) -> NodeProcess {
    (claim.node, claim.incarnation)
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
