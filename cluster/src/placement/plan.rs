//! Rendezvous hashing, weighted by load and by zone.
//!
//! Each pair of node and path gets a score from a hash of their names, and the node with the highest score takes the
//! path. So adding or removing a node only moves the paths that it gains or loses, and no table is needed. Scores are
//! scaled down for busier nodes (Schindelhauer and Schomaker, "Weighted distributed hash tables", 2005) and for nodes
//! outside the source's zone.

use std::collections::BTreeMap;

use weft_proto::id::PathName;

use crate::ownership::NodeId;

/// A node that can pull sources.
#[derive(Clone, Debug, PartialEq)]
pub struct PlacementCandidate {
    /// The node's id.
    pub node: NodeId,
    /// The node's zone, or empty if it has none.
    pub zone: String,
    /// The node's utilization, from 0 to 1.
    pub load: f64,
}

/// A source that needs a node to pull it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The path that the source feeds.
    pub path: PathName,
    /// The preferred zone, or empty for no preference.
    pub zone: String,
}

/// Weight factor for nodes outside the preferred zone.
const OTHER_ZONE: f64 = 1.0 / 16.0;

/// Minimum weight, so that a fully loaded node still takes a source if no other node can.
const WEIGHT_MIN: f64 = 0.001;

/// How many more paths than the emptiest node a node may have and still get a source. Within that margin the hash
/// decides, so that nodes with slightly different views mostly agree.
const SLACK_MIN: f64 = 2.0;
const SLACK_SHARE: f64 = 0.03;

/// Picks the node that should pull a source, or `None` if there are no candidates.
pub fn place(source: &Source, candidates: &[PlacementCandidate]) -> Option<NodeId> {
    place_with(source, candidates.iter(), &BTreeMap::new(), 0.0)
}

/// Picks a node for each source, in order. Each placement adds `cost` to that node's load, so that a dead node's
/// sources spread over the remaining nodes before any of them reports a new load.
pub fn spread(sources: &[Source], candidates: &[PlacementCandidate], cost: f64) -> Vec<Option<NodeId>> {
    let mut placed = BTreeMap::new();
    let mut place_one = |source| {
        let node = place_with(source, candidates.iter(), &placed, cost)?;
        *placed.entry(node).or_insert(0u32) += 1;
        Some(node)
    };
    sources.iter().map(&mut place_one).collect()
}

/// Picks a node for each source from its own candidates, among those that have nearly the fewest paths. `owned` gives
/// a node's paths so far. A fully loaded node counts as having twice as many. `candidates` also gets the nodes of
/// the earlier sources.
pub(crate) fn spread_evenly<'a>(
    sources: &[Source],
    candidates: impl Fn(&Source, &[Option<NodeId>]) -> Vec<&'a PlacementCandidate>,
    owned: impl Fn(NodeId) -> usize,
) -> Vec<Option<NodeId>> {
    let mut placed = BTreeMap::<NodeId, usize>::new();
    let mut place_one = |source, earlier: &[Option<NodeId>]| {
        let paths = |candidate: &PlacementCandidate| {
            let count = owned(candidate.node) + placed.get(&candidate.node).copied().unwrap_or(0);
            count as f64 * (1.0 + candidate.load)
        };
        let candidates = candidates(source, earlier);
        let fewest = candidates.iter().map(|candidate| paths(candidate)).reduce(f64::min)?;
        let limit = fewest + (fewest * SLACK_SHARE).max(SLACK_MIN);
        let eligible = candidates.into_iter().filter(|candidate| paths(candidate) <= limit);
        let node = place_with(source, eligible, &BTreeMap::new(), 0.0)?;
        *placed.entry(node).or_default() += 1;
        Some(node)
    };
    let mut nodes = Vec::with_capacity(sources.len());
    for source in sources {
        nodes.push(place_one(source, &nodes));
    }
    nodes
}

fn place_with<'a>(
    source: &Source,
    candidates: impl Iterator<Item = &'a PlacementCandidate>,
    placed: &BTreeMap<NodeId, u32>,
    cost: f64,
) -> Option<NodeId> {
    let score = |candidate: &PlacementCandidate| {
        let more = placed.get(&candidate.node).map_or(0.0, |count| f64::from(*count) * cost);
        let free = (1.0 - candidate.load.clamp(0.0, 1.0) - more).max(WEIGHT_MIN);
        let near = source.zone.is_empty() || source.zone == candidate.zone;
        let weight = if near { free } else { free * OTHER_ZONE };
        -weight / unit(mix(source.path.as_str(), candidate.node)).ln()
    };
    let scored = candidates.map(|candidate| (score(candidate), candidate.node));
    // Ties are very unlikely. Break them by id, so that all nodes agree.
    scored.max_by(|(a, node_a), (b, node_b)| a.total_cmp(b).then(node_a.cmp(node_b))).map(|(_, node)| node)
}

/// Maps a hash to the open interval (0, 1).
fn unit(hash: u64) -> f64 {
    ((hash >> 11) as f64 + 0.5) / (1u64 << 53) as f64
}

/// A hash that is stable across nodes and releases: FNV-1a, followed by the SplitMix64 finalizer.
pub(crate) fn mix(path: &str, NodeId(node): NodeId) -> u64 {
    let bytes = path.bytes().chain(node.to_le_bytes());
    let fnv = bytes
        .fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3));
    let hash = (fnv ^ fnv >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let hash = (hash ^ hash >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ hash >> 31
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(loads: &[f64]) -> Vec<PlacementCandidate> {
        let node = |(id, load): (u64, &f64)| PlacementCandidate { node: NodeId(id), zone: String::new(), load: *load };
        (1..).zip(loads).map(node).collect()
    }

    fn sources(count: usize) -> Vec<Source> {
        let name = |n| PathName::new(&format!("cam/{n}")).unwrap();
        (0..count).map(|n| Source { path: name(n), zone: String::new() }).collect()
    }

    fn shares(sources: &[Source], candidates: &[PlacementCandidate]) -> BTreeMap<NodeId, usize> {
        let mut shares = BTreeMap::new();
        sources
            .iter()
            .filter_map(|source| place(source, candidates))
            .for_each(|node| *shares.entry(node).or_default() += 1);
        shares
    }

    #[test]
    fn shares_follow_free_capacity() {
        let even = shares(&sources(3000), &nodes(&[0.5, 0.5, 0.5]));
        assert!(even.values().all(|share| (900..1100).contains(share)), "{even:?}");
        let uneven = shares(&sources(3000), &nodes(&[0.0, 0.5, 0.5]));
        assert!((1400..1600).contains(&uneven[&NodeId(1)]), "{uneven:?}");
    }

    #[test]
    fn removing_node_moves_only_its_sources() {
        let sources = sources(1000);
        let before = nodes(&[0.2, 0.2, 0.2]);
        let after: Vec<PlacementCandidate> =
            before.iter().filter(|candidate| candidate.node != NodeId(2)).cloned().collect();
        for source in &sources {
            let (old, new) = (place(source, &before), place(source, &after));
            assert!(old == Some(NodeId(2)) || old == new);
        }
    }

    #[test]
    fn spread_accounts_for_placed_sources() {
        let placed = spread(&sources(200), &nodes(&[0.0, 0.9]), 0.01);
        let second = placed.iter().filter(|node| **node == Some(NodeId(2))).count();
        assert!(second > 50, "the first node was filled with {} of 200", 200 - second);
    }

    fn spread_over(count: usize, loads: &[f64], owned: &[usize]) -> Vec<usize> {
        let nodes = nodes(loads);
        let placed = spread_evenly(&sources(count), |_, _| nodes.iter().collect(), |node| owned[node.0 as usize - 1]);
        nodes.iter().map(|it| placed.iter().filter(|node| **node == Some(it.node)).count()).collect()
    }

    #[test]
    fn large_counts_still_matter() {
        assert_eq!(spread_over(500, &[0.0; 3], &[5000, 200, 1000]), [0, 500, 0]);
        let shares = spread_over(3000, &[0.0; 3], &[0; 3]);
        assert!(shares.iter().all(|share| (970..=1030).contains(share)), "{shares:?}");
    }

    #[test]
    fn busy_node_gets_half_as_many() {
        let shares = spread_over(300, &[0.0, 1.0], &[0; 2]);
        assert!((95..=105).contains(&shares[1]), "{shares:?}");
        assert_eq!(spread_over(3, &[1.0], &[0]), [3]);
    }

    #[test]
    fn sources_prefer_their_zone() {
        let zone = |name: &str, node, load| PlacementCandidate { node: NodeId(node), zone: name.into(), load };
        let here = Source { zone: "a".into(), ..sources(1).remove(0) };
        let all: Vec<Source> = sources(400).into_iter().map(|source| Source { zone: "a".into(), ..source }).collect();
        let at_home = shares(&all, &[zone("a", 1, 0.3), zone("b", 2, 0.3)])[&NodeId(1)];
        assert!(at_home > 360, "{at_home} of 400");
        assert_eq!(place(&here, &[zone("b", 2, 1.0)]), Some(NodeId(2)), "a full node in another zone is the fallback");
        assert_eq!(place(&here, &[]), None);
    }

    #[test]
    fn hash_is_stable() {
        // Nodes of different releases must agree, so this value must never change.
        assert_eq!(mix("cam/front", NodeId(1)), 0xeb4e_8d2a_3ecc_f185);
    }
}
