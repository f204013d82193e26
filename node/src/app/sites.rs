//! The API's messages about edges and source placement.

use weft_base::text::sanitize;
use weft_cluster::fitness::Task;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{NodeId, SourceRule, State};
use weft_proto::id::PathName;

use super::cluster_api::label;

const ENTRIES_NAMED_MAX: usize = 5;

/// If this node is an edge or a pool node, returns the message that refers changes to the core nodes.
pub(super) fn referral(cluster: &Cluster) -> Option<String> {
    if cluster.is_core() {
        return None;
    }
    let role = if cluster.is_pool() { "a pool node" } else { "an edge" };
    let state = cluster.state().read();
    let cores = state.members().iter().filter(|(node, _)| Task::StandIn.suits(&state, *node));
    let names = labels(&state, cores.map(|(node, _)| node));
    Some(format!("this node is {role} and makes no changes: send them to the API of a core node ({names})"))
}

/// The sorted labels of some nodes.
fn labels(state: &State, nodes: impl Iterator<Item = NodeId>) -> String {
    let mut labels: Vec<String> = nodes.map(|node| label(state, node)).collect();
    labels.sort_unstable();
    labels.join(", ")
}

/// Warns of entries of `paths` whose rule matches no member.
pub(super) fn describe_unplaceable(entries: &[&str]) -> Option<String> {
    let (named, more) = entries.split_at(entries.len().min(ENTRIES_NAMED_MAX));
    let more = if more.is_empty() { String::new() } else { format!(" and {} more", more.len()) };
    let advice = "correct the name, join that node, or add the path to its scope";
    let names = sanitize(&named.join(", "));
    (!named.is_empty()).then(|| format!("`sourceZone` and `sourceNodes` of {names}{more} match no member: {advice}"))
}

/// Explains where a path's source may run.
pub(super) fn describe_rule(state: &State, rule: &SourceRule, path: &PathName) -> String {
    let permitted =
        || state.members().iter().map(|(node, _)| node).filter(|node| rule.permits_path(state, *node, path));
    if rule.zone.is_empty() && rule.nodes.is_empty() {
        String::new()
    } else if permitted().next().is_none() && state.edges().iter().any(|edge| rule.permits(state, *edge)) {
        " It is not in the scope of the edge that should pull it: add it with `weft cluster scope`.".to_owned()
    } else if permitted().next().is_none() {
        " No member matches its `sourceZone` and `sourceNodes`.".to_owned()
    } else if rule.candidates_for(state, path).next().is_none() {
        format!(" Its source may only run on {}, and no such node is up.", labels(state, permitted()))
    } else {
        format!(" Its source may only run on {}.", labels(state, permitted()))
    }
}

/// Explains which node has reached a path's source after others failed.
pub(super) fn describe_find(state: &State, path: &PathName) -> String {
    let Some(find) = state.source_find(path) else { return String::new() };
    let failures = describe_attempts(state, &find.failures);
    format!("{failures} Node {} reached the source, and is preferred for it.", label(state, find.node))
}

/// Lists failed attempts to reach a source.
pub(super) fn describe_attempts(state: &State, attempts: &[(NodeId, String)]) -> String {
    attempts
        .iter()
        .map(|(node, error)| format!(" Node {} tried: {error}.", label(state, *node)))
        .collect::<Vec<_>>()
        .concat()
}
