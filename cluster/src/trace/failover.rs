//! The trace of a failed node: a root from the leader, and an `outage` for each path from its new owner.
//!
//! The new owner measures all steps on its own clock. The outage starts at the last frame that was relayed to it. If it
//! was not receiving the path, the failed node's last heartbeat stands in for that frame. Nothing is kept unless spans are recorded.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_proto::id::PathName;
use weft_proto::wire::control::HealthReport;
use weft_proto::wire::entry::NodeId;

use super::recorder::is_installed;
use super::{Trace, TraceSpan};

/// A node and its incarnation.
pub(crate) type NodeProcess = (NodeId, u64);

static PEERS: Mutex<BTreeMap<NodeId, PeerSilence>> = Mutex::new(BTreeMap::new());

/// The paths that lost their owner and have not had a frame since, as long as this node may be the next owner.
static OUTAGES: Mutex<BTreeMap<PathName, Outage>> = Mutex::new(BTreeMap::new());

/// A frame that precedes the last heartbeat by more than this says nothing about the failure: its relay had ended.
const LAST_FRAME_AGE_MAX: Duration = Duration::from_secs(1);

/// A path that has no frame this long after it lost its owner is named in the trace.
const RESUME_TIMEOUT: Duration = Duration::from_secs(10);

/// The events since a peer's last heartbeat.
#[derive(Clone, Copy, Debug)]
struct PeerSilence {
    incarnation: u64,
    heard: Instant,
    /// When a node first suspected it.
    suspected: Option<Instant>,
    /// When a node first voted it down.
    voted_down: Option<Instant>,
    /// Whether it announced its end.
    has_stopped: bool,
    /// Whether this node has recorded the root span for this incarnation.
    has_root: bool,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    failed: NodeProcess,
    heard: Instant,
    detected: Instant,
    committed: Instant,
    /// Whether this node has recorded the trace's root.
    has_root: bool,
    is_overdue: bool,
}

impl Outage {
    /// Returns what marks the start, and the times at which detection, commit and takeover began.
    fn steps(self, last_frame: Option<Instant>) -> (&'static str, [Instant; 3]) {
        let last_frame = last_frame.filter(|at| *at + LAST_FRAME_AGE_MAX >= self.heard);
        let (since, began) = last_frame.map_or(("last heartbeat", self.heard), |at| ("last frame", at));
        // Media can outlast the heartbeats.
        (since, [began, self.detected.max(began), self.committed.max(began)])
    }
}

/// Records a peer's heartbeat.
pub(crate) fn heard((node, incarnation): NodeProcess) {
    if is_installed() {
        let mut peers = PEERS.lock();
        let has_root = peers.get(&node).is_some_and(|peer| peer.incarnation == incarnation && peer.has_root);
        peers.insert(
            node,
            PeerSilence {
                incarnation,
                heard: Instant::now(),
                suspected: None,
                voted_down: None,
                has_stopped: false,
                has_root,
            },
        );
    }
}

/// Records that a peer announced its end.
pub(crate) fn stopped(process: NodeProcess) {
    with_peer(process, |peer| peer.has_stopped = true);
}

/// Records the suspicions of this node or another.
pub(crate) fn reported(reports: &[HealthReport]) {
    for report in reports {
        with_peer((report.node, report.incarnation), |peer| {
            peer.suspected.get_or_insert_with(Instant::now);
            if report.down {
                peer.voted_down.get_or_insert_with(Instant::now);
            }
        });
    }
}

/// Whether a process has been suspected since its last heartbeat.
pub(crate) fn is_suspected(process: NodeProcess) -> bool {
    with_peer(process, |peer| peer.suspected.is_some()) == Some(true)
}

/// Starts the root span on the leader, from the last heartbeat on. Only the first call for a process has an effect.
pub(crate) fn root(failed: NodeProcess, name: impl Display, at_least: Duration) -> TraceSpan {
    let peer = with_peer(failed, |peer| std::mem::replace(peer, PeerSilence { has_root: true, ..*peer }));
    if peer.is_some_and(|peer| peer.has_root) {
        return TraceSpan::NONE;
    }
    OUTAGES.lock().values_mut().for_each(|outage| outage.has_root |= outage.failed == failed);
    let root = trace_of(failed).root("failover").named("failover from", &name).set("weft.peer", &name);
    let root = root.took(peer.map_or(at_least, |peer| peer.heard.elapsed().max(at_least)));
    if peer.is_some_and(|peer| peer.has_stopped) { root } else { root.fail("the node stopped responding") }
}

/// The trace of a failed process.
pub(crate) const fn trace_of((node, incarnation): NodeProcess) -> Trace<'static> {
    Trace::NodeFailure(node, incarnation)
}

/// Records that a committed entry took a path from a suspected process.
pub(crate) fn path_lost(path: &PathName, failed: NodeProcess) {
    with_peer(failed, |peer| {
        let committed = Instant::now();
        let detected = peer.voted_down.or(peer.suspected).unwrap_or(committed);
        let PeerSilence { heard, has_root, .. } = *peer;
        OUTAGES.lock().insert(path.clone(), Outage { failed, heard, detected, committed, has_root, is_overdue: false });
    });
}

/// Records that the next frame of a path is not this node's to report.
pub(crate) fn path_settled(path: &PathName) {
    OUTAGES.lock().remove(path);
}

/// Records the outage of a path, if it had one, now that a publisher on this node feeds it.
/// `since_relayed` is the time since the path's last frame from another node.
pub(crate) fn path_resumed(path: &PathName, since_relayed: Option<Duration>) {
    let Some(lost @ Outage { failed, .. }) = OUTAGES.lock().remove(path) else { return };
    let (since, [began, detected, committed]) =
        lost.steps(since_relayed.and_then(|ago| Instant::now().checked_sub(ago)));
    let trace = trace_of(failed);
    let outage =
        trace.path_span("outage", path).named("outage", path).set("weft.peer", failed.0).set("weft.since", since);
    let outage = outage.link(Trace::Path(path)).fail("no media: the path lost its node").took(began.elapsed());
    let Some(key) = outage.key() else { return };
    let steps =
        [("detection", began, detected), ("commit", detected, committed), ("takeover", committed, Instant::now())];
    for (name, from, to) in steps {
        trace.span(name).child_of(key).between(from, to);
    }
}

/// Names the paths that have not come back, once. A path's new owner does that, or else the node with the root span.
pub(super) fn record_silent_paths(has_owner: impl Fn(&PathName) -> bool) {
    for (path, outage) in OUTAGES.lock().iter_mut() {
        if outage.is_overdue || outage.committed.elapsed() < RESUME_TIMEOUT {
            continue;
        }
        outage.is_overdue = true;
        // A path of another node has been settled, so an owner is this node.
        let reason = match has_owner(path) {
            true => "no media: the path has a new node, but its source delivers nothing",
            false if outage.has_root => "no media: no publisher has returned",
            false => continue,
        };
        let span = trace_of(outage.failed).path_span("not resumed", path).named("not resumed", path);
        span.link(Trace::Path(path)).fail(reason).took(outage.heard.elapsed());
    }
}

fn with_peer<R>((node, incarnation): NodeProcess, change: impl FnOnce(&mut PeerSilence) -> R) -> Option<R> {
    PEERS.lock().get_mut(&node).filter(|peer| peer.incarnation == incarnation).map(change)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_starts_at_last_frame() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let outage = Outage {
            failed: (NodeId(1), 1),
            heard: at(5000),
            detected: at(5200),
            committed: at(5300),
            has_root: false,
            is_overdue: false,
        };
        assert_eq!(outage.steps(Some(at(4900))), ("last frame", [4900, 5200, 5300].map(at)));
        assert_eq!(outage.steps(Some(at(5250))), ("last frame", [5250, 5250, 5300].map(at)));
        for unrelated in [None, Some(at(0))] {
            assert_eq!(outage.steps(unrelated), ("last heartbeat", [5000, 5200, 5300].map(at)));
        }
    }
}
