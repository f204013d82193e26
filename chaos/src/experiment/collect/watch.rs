//! Threads that poll each node for its status, path owners and metrics.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::experiment::observe::{ClusterView, DECLARED_DOWN, DESCRIPTORS, HEAP, MEMORY, PANICS};
use crate::experiment::state::Run;
use crate::experiment::target::{ClusterStatus, Node};
use crate::probe::clock::now_ns;

/// Status polling interval. Cluster timings such as `down-time` are overestimated by up to this much.
const POLL: Duration = Duration::from_millis(50);
const OWNER_POLL: Duration = Duration::from_millis(100);
const POLLS_PER_SAMPLE: u64 = 20;

pub(in crate::experiment) fn start(run: &Arc<Run>) {
    for node in run.target.nodes() {
        run.seen.lock().nodes.insert(node.name.clone(), Default::default());
        let name = node.name.clone();
        run.spawn(move |run| {
            for (node, poll) in polls(run, &name, POLL).zip(0..) {
                if poll % POLLS_PER_SAMPLE == 0 {
                    sample(run, &node);
                }
                note_status(run, &node, node.api.status().ok().as_ref());
            }
        });
        // Use a separate thread, because a node without a leader is slow to answer these requests.
        run.spawn(move |run| {
            polls(run, &node.name, OWNER_POLL).fold(BTreeSet::new(), |before, node| poll_owners(run, &node, &before));
        });
    }
}

/// Yields the node with its current address after every `pause`, until the run is over.
fn polls(run: &Run, name: &str, pause: Duration) -> impl Iterator<Item = Arc<Node>> {
    std::iter::from_fn(move || run.over.sleep(pause).then(|| run.node(name).ok())?)
}

/// Reads the metrics of all nodes now.
pub(in crate::experiment) fn sample_all(run: &Run) {
    run.running_nodes().iter().for_each(|node| sample(run, node));
}

fn sample(run: &Run, node: &Node) {
    let asked: Vec<&str> = run.experiment.probes().filter_map(|probe| probe.metric.as_deref()).collect();
    // Request only Weft's own series if possible: a busy node's full page is large.
    let route = if asked.iter().all(|series| series.starts_with("weft_")) { "/metrics?type=weft" } else { "/metrics" };
    let Some(Ok(page)) = node.metrics.as_ref().map(|metrics| metrics.text(route)) else { return };
    let watched = [&[MEMORY, HEAP, DESCRIPTORS, PANICS, DECLARED_DOWN][..], &asked].concat();
    run.seen.lock().nodes.entry(node.name.clone()).or_default().note_metrics(&page, &watched, now_ns());
}

fn note_status(run: &Run, node: &Node, status: Option<&ClusterStatus>) {
    let view = status.map(|status| {
        let with_state = |state| status.nodes.iter().filter(move |member| member.state == state);
        ClusterView {
            is_whole: status.quorum && status.leader.is_some() && with_state("up").count() >= run.target.nodes().len(),
            lacks_quorum: !status.quorum,
            down: with_state("down").map(|member| member.name.clone()).collect(),
        }
    });
    let mut seen = run.seen.lock();
    let record = seen.nodes.entry(node.name.clone()).or_default();
    record.note_view(view.unwrap_or_default(), now_ns());
    record.applied = status.and_then(|status| status.log[1]).or(record.applied);
    record.detours = status.map_or(0, |status| status.detours.iter().filter(|one| one["via"].is_string()).count());
    if let Some(ClusterStatus { leader: Some(leader), term, .. }) = status {
        seen.leaders.entry(*term).or_insert_with(|| (leader.clone(), now_ns()));
    }
}

/// Polls the owners and returns the paths for which the node reported one. `before` is the previous poll's result.
fn poll_owners(run: &Run, node: &Node, before: &BTreeSet<String>) -> BTreeSet<String> {
    let mut answered = BTreeSet::new();
    for path in run.experiment.workload.streams.iter().map(|stream| run.path(&stream.path)) {
        let Ok(status) = node.api.path(&path) else { continue };
        let mut seen = run.seen.lock();
        let record = seen.nodes.entry(node.name.clone()).or_default();
        record.with_standby.remove(&path);
        record.with_standby.extend((!status.standbys.is_empty()).then(|| path.clone()));
        if let Some(ownership) = status.ownership() {
            record.note_owner(&path, ownership, before.contains(&path), now_ns());
            answered.insert(path);
        }
    }
    answered
}
