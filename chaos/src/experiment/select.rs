//! Resolves a selector to nodes, using the cluster's current state.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::Result;
use super::schedule::Seeded;
use super::schema::{Mode, Role, Selector};
use super::state::Run;
use super::target::{Node, PathStatus};

impl Run {
    /// Returns the matching nodes, including stopped ones.
    pub(super) fn matching(&self, selector: &Selector) -> Result<Vec<Arc<Node>>> {
        let holders = selector.role.as_ref().map(|role| self.holders(role)).transpose()?;
        let excepted = selector.except.as_ref().map(|except| self.matching(except)).transpose()?.unwrap_or_default();
        let mut nodes = self.target.nodes();
        nodes.retain(|node| {
            describes(selector, node)
                && holders.as_ref().is_none_or(|holders| holders.contains(&node.name))
                && excepted.iter().all(|other| other.name != node.name)
        });
        Ok(nodes)
    }

    fn holders(&self, role: &Role) -> Result<BTreeSet<String>> {
        let leader = self.seen.lock().leader().ok_or("no node knows a leader")?.to_owned();
        // Query the leader first, since it has the latest state. Fall back to other nodes if it is unavailable.
        let ask = |path: &str, query: &str| {
            let (mut nodes, route) = (self.running_nodes(), format!("/cluster/why/{}{query}", self.path(path)));
            nodes.sort_by_key(|node| node.name != leader);
            nodes
                .iter()
                .find_map(|node| node.api.get::<PathStatus>(&route).ok())
                .ok_or_else(|| format!("no node knows the path {path}"))
        };
        Ok(match role {
            Role::RaftLeader => [leader].into(),
            Role::RaftFollower => {
                self.target.nodes().iter().map(|node| node.name.clone()).filter(|name| *name != leader).collect()
            }
            Role::PublisherOf(path) if let Some(encoder) = self.encoders_of(&self.path(path)).first() => {
                [encoder.state.lock().node.clone()].into()
            }
            Role::OwnerOf(path) | Role::PublisherOf(path) => ask(path, "?local=1")?.node.into_iter().collect(),
            Role::TranscoderOf(path) => {
                let described: Value = self.node(&leader)?.api.get(&format!("/v3/paths/get/{}", self.path(path)))?;
                let renditions = described["renditions"].as_array().into_iter().flatten();
                renditions.filter_map(|it| it["transcoder"]["node"].as_str()).map(str::to_owned).collect()
            }
            Role::StandbyOf(path) => ask(path, "?local=1")?.standbys.into_iter().collect(),
            Role::RelayOf(path) => relays(&ask(path, "")?),
        })
    }
}

fn describes(selector: &Selector, node: &Node) -> bool {
    let allows = |list: &[String], value: &String| list.is_empty() || list.contains(value);
    let is_here = |namespace: &String| node.namespace.as_ref().is_none_or(|own| own == namespace);
    allows(&selector.nodes, &node.name)
        && allows(&selector.zones, &node.zone)
        && selector.label_selectors.iter().all(|(key, value)| node.labels.get(key) == Some(value))
        && (selector.namespaces.is_empty() || selector.namespaces.iter().any(is_here))
        && (selector.pods.is_empty()
            || selector.pods.iter().any(|(namespace, pods)| is_here(namespace) && pods.contains(&node.name)))
}

/// Returns the intermediate relay nodes or, if there are none, the nodes that receive the stream from the owner.
fn relays(path: &PathStatus) -> BTreeSet<String> {
    let ends = |end: &str| -> BTreeSet<String> {
        let names = path.relays.iter().filter_map(|relay| relay[end].as_str());
        names.filter(|name| Some(*name) != path.node.as_deref()).map(str::to_owned).collect()
    };
    Some(ends("from")).filter(|between| !between.is_empty()).unwrap_or_else(|| ends("to"))
}

/// Picks as many candidates as `mode` requires in a cluster of `size` nodes.
pub(super) fn choose<T>(
    mut candidates: Vec<T>,
    (mode, value): (Mode, Option<usize>),
    size: usize,
    random: &mut Seeded,
) -> Result<Vec<T>> {
    let value = value.unwrap_or(1);
    let wanted = match mode {
        Mode::One => 1,
        Mode::All => candidates.len(),
        Mode::Fixed => value,
        Mode::FixedPercent => (candidates.len() * value).div_ceil(100),
        Mode::RandomMaxPercent => (candidates.len() * (random.below(value) + 1)).div_ceil(100),
        Mode::Minority => (size - 1) / 2,
        Mode::Majority => size / 2 + 1,
    };
    while candidates.len() > wanted {
        candidates.remove(random.below(candidates.len()));
    }
    if candidates.is_empty() { Err("the selector matches no running node".into()) } else { Ok(candidates) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_follows_mode_and_seed() {
        let chosen = |mode, seed| choose(vec![1, 2, 3, 4, 5], (mode, Some(30)), 5, &mut Seeded::new(seed)).unwrap();
        let modes = [Mode::One, Mode::All, Mode::Fixed, Mode::FixedPercent, Mode::Minority, Mode::Majority];
        assert_eq!(modes.map(|mode| chosen(mode, 1).len()), [1, 5, 5, 2, 2, 3]);
        assert_eq!(chosen(Mode::Minority, 3), chosen(Mode::Minority, 3));
        assert_eq!((0..50).map(|seed| chosen(Mode::One, seed)).collect::<BTreeSet<_>>().len(), 5);
        assert!(choose(Vec::<u8>::new(), (Mode::All, None), 3, &mut Seeded::new(0)).is_err());
    }
}
