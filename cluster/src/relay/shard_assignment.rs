//! Assigns each relayed path to a shard, and thus to one of the connections to its parent. Pure.
//!
//! Each shard has its own connection to a parent, with its own congestion controller. On a slow link, two connections
//! compete and one may starve for many seconds. So all paths from a parent share one connection, whose sender schedules
//! them fairly. The next shard is only used once that connection approaches the capacity of one core, which implies a
//! fast link.

use std::collections::HashMap;

use weft_proto::id::PathName;
use weft_proto::wire::entry::NodeId;

use crate::limits::RELAY_SHARD_BITS;
use crate::placement::mix;

/// Tracks the shard of each relayed path and the load from each parent.
#[derive(Debug, Default)]
pub(super) struct ShardAssignment {
    shards: usize,
    places: HashMap<PathName, AssignedShard>,
    loads: HashMap<(NodeId, usize), ShardLoad>,
}

/// The assignment of one path.
#[derive(Debug)]
struct AssignedShard {
    parent: NodeId,
    shard: usize,
    /// Number of requests for the path that its shard has not finished with.
    requests: u32,
    /// Whether the path has lost its readers since the last request.
    is_forgotten: bool,
}

/// The load from one parent on one shard's connection.
#[derive(Debug, Default)]
struct ShardLoad {
    /// Bits received in the last second.
    bits: u64,
    /// Paths placed since the last measurement and in the second before it, which `bits` does not fully reflect yet.
    placed: [u64; 2],
}

/// The assumed bitrate of a path until it is measured, typical for a camera.
const BITS_EXPECTED: u64 = 2_000_000;

impl ShardAssignment {
    /// Adds a shard and returns its index.
    pub(super) fn open(&mut self) -> usize {
        self.shards += 1;
        self.shards - 1
    }

    /// Requests a path from `parent`. Returns the shard that should relay it, which is its current shard if it has one,
    /// or `None` if there are no shards.
    pub(super) fn want(&mut self, path: &PathName, parent: NodeId) -> Option<usize> {
        if !self.places.contains_key(path) {
            let shard = self.choose(parent)?;
            self.places.insert(path.clone(), AssignedShard { parent, shard, requests: 0, is_forgotten: false });
        }
        let place = self.places.get_mut(path)?;
        place.requests += 1;
        place.is_forgotten = false;
        Some(place.shard)
    }

    /// Records that a path has no readers left. Returns its shard.
    pub(super) fn forget(&mut self, path: &PathName) -> Option<usize> {
        let place = self.places.get_mut(path)?;
        place.is_forgotten = true;
        Some(place.shard)
    }

    /// The shard that carries a path.
    #[cfg(test)]
    pub(super) fn shard_of(&self, path: &PathName) -> Option<usize> {
        self.places.get(path).map(|place| place.shard)
    }

    /// Records that a shard has finished with one request for the path.
    pub(super) fn done(&mut self, path: &PathName) {
        if let Some(place) = self.places.get_mut(path) {
            place.requests = place.requests.saturating_sub(1);
            if place.requests == 0 {
                self.places.remove(path);
            }
        }
    }

    /// Whether the path must leave its shard now that it has this parent. It must if another shard handles that parent,
    /// because staying would open a second connection to it.
    pub(super) fn must_move(&mut self, path: &PathName, parent: NodeId) -> bool {
        let Some((before, shard)) = self.places.get(path).map(|place| (place.parent, place.shard)) else {
            return false;
        };
        if before == parent {
            return false;
        }
        let moves = self.choose_from(parent).is_some_and(|other| other != shard);
        if !moves {
            self.settle(path, parent, shard);
        }
        moves
    }

    /// Moves the path to the shard that handles `parent`. Returns `None` if the path has no readers.
    pub(super) fn move_to(&mut self, path: &PathName, parent: NodeId) -> Option<usize> {
        if self.places.get(path).is_none_or(|place| place.is_forgotten) {
            return None;
        }
        let shard = self.choose_from(parent)?;
        self.settle(path, parent, shard);
        Some(shard)
    }

    /// Records the bits that a shard received from each parent in the last second.
    pub(super) fn measured(&mut self, shard: usize, received: &HashMap<NodeId, u64>) {
        for ((parent, _), load) in self.loads.iter_mut().filter(|((_, at), _)| *at == shard) {
            load.bits = received.get(parent).copied().unwrap_or(0);
            load.placed = [0, load.placed[0]];
        }
        for (parent, bits) in received {
            self.loads.entry((*parent, shard)).or_default().bits = *bits;
        }
        self.loads.retain(|(parent, at), load| *at != shard || received.contains_key(parent) || load.placed != [0, 0]);
    }

    fn choose(&mut self, parent: NodeId) -> Option<usize> {
        let shard = self.choose_from(parent)?;
        self.loads.entry((parent, shard)).or_default().placed[0] += 1;
        Some(shard)
    }

    /// Picks the first shard that is not full, starting from the parent's default shard, or else the least loaded one.
    pub(super) fn choose_from(&self, parent: NodeId) -> Option<usize> {
        let first = mix("", parent) as usize % self.shards.max(1);
        let mut order = (0..self.shards).map(|n| (first + n) % self.shards);
        let load = |shard: &usize| self.loads.get(&(parent, *shard)).map_or(0, ShardLoad::bits);
        order.clone().find(|shard| load(shard) < RELAY_SHARD_BITS).or_else(|| order.by_ref().min_by_key(load))
    }

    fn settle(&mut self, path: &PathName, parent: NodeId, shard: usize) {
        self.loads.entry((parent, shard)).or_default().placed[0] += 1;
        if let Some(place) = self.places.get_mut(path) {
            (place.parent, place.shard) = (parent, shard);
        }
    }
}

impl ShardLoad {
    fn bits(&self) -> u64 {
        self.bits + self.placed.iter().sum::<u64>() * BITS_EXPECTED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(n: usize) -> PathName {
        PathName::new(&format!("cam/{n}")).unwrap()
    }

    fn assignment(shards: usize) -> ShardAssignment {
        let mut assignment = ShardAssignment::default();
        (0..shards).for_each(|shard| assert_eq!(assignment.open(), shard));
        assignment
    }

    /// Requests these paths in order and returns their shards.
    fn placed(assignment: &mut ShardAssignment, parent: u64, paths: std::ops::Range<usize>) -> Vec<usize> {
        paths.map(|n| assignment.want(&path(n), NodeId(parent)).unwrap()).collect()
    }

    #[test]
    fn paths_of_parent_share_one_shard() {
        let mut assignment = assignment(8);
        let shards = placed(&mut assignment, 1, 0..100);
        assert!(shards.iter().all(|shard| *shard == shards[0]), "{shards:?}");
    }

    #[test]
    fn several_parents_use_several_shards() {
        let mut assignment = assignment(4);
        let mut shards: Vec<usize> =
            (1..40).map(|parent| placed(&mut assignment, parent, parent as usize..parent as usize + 1)[0]).collect();
        shards.sort_unstable();
        shards.dedup();
        assert_eq!(shards, [0, 1, 2, 3]);
    }

    #[test]
    fn full_shard_overflows_to_next() {
        let mut assignment = assignment(3);
        let first = placed(&mut assignment, 1, 0..1)[0];
        assignment.measured(first, &HashMap::from([(NodeId(1), RELAY_SHARD_BITS)]));
        let next = (first + 1) % 3;
        assert_eq!(placed(&mut assignment, 1, 0..3), [first, next, next], "existing paths do not move");
        // Once its load drops, the first shard takes new paths again.
        assignment.measured(first, &HashMap::from([(NodeId(1), RELAY_SHARD_BITS / 2)]));
        assert_eq!(placed(&mut assignment, 1, 3..4), [first]);
    }

    #[test]
    fn unmeasured_paths_are_spread() {
        let mut assignment = assignment(2);
        let paths = (RELAY_SHARD_BITS / BITS_EXPECTED) as usize;
        let shards = placed(&mut assignment, 1, 0..paths * 4);
        let first = shards.iter().filter(|shard| **shard == shards[0]).count();
        assert_eq!(first, paths * 2, "full shards are filled evenly");
        // Measurements replace the estimates.
        for _ in 0..2 {
            (0..2).for_each(|shard| assignment.measured(shard, &HashMap::from([(NodeId(1), 1_000_000)])));
        }
        assert_eq!(placed(&mut assignment, 1, paths * 4..paths * 4 + 1), [shards[0]]);
    }

    #[test]
    fn assignment_lasts_until_requests_finish() {
        let mut assignment = assignment(4);
        let shard = placed(&mut assignment, 1, 0..1)[0];
        assert_eq!(assignment.forget(&path(0)), Some(shard));
        // A new request before the shard has finished keeps the same shard, whatever its parent.
        assert_eq!(assignment.want(&path(0), NodeId(2)), Some(shard));
        assignment.done(&path(0));
        assert_eq!(assignment.forget(&path(0)), Some(shard));
        assignment.done(&path(0));
        assert_eq!(assignment.forget(&path(0)), None);
        assert!(assignment.places.is_empty());
    }

    #[test]
    fn path_follows_new_parent() {
        let mut assignment = assignment(4);
        let shards: Vec<usize> = (1..5).map(|parent| assignment.choose_from(NodeId(parent)).unwrap()).collect();
        let other = (2..5).find(|parent| shards[*parent as usize - 1] != shards[0]).map(NodeId).unwrap();
        assignment.want(&path(0), NodeId(1));
        assert!(!assignment.must_move(&path(0), NodeId(1)));
        assert!(assignment.must_move(&path(0), other));
        let shard = assignment.move_to(&path(0), other).unwrap();
        assert_eq!((shard, assignment.forget(&path(0))), (shards[other.0 as usize - 1], Some(shard)));
        assert_eq!(assignment.move_to(&path(0), NodeId(1)), None, "the path has no readers");
    }

    #[test]
    fn closed_connection_leaves_no_load() {
        let mut assignment = assignment(2);
        let shard = placed(&mut assignment, 1, 0..1)[0];
        assignment.measured(shard, &HashMap::from([(NodeId(1), 5)]));
        assignment.measured(shard, &HashMap::new());
        assignment.measured(shard, &HashMap::new());
        assert!(assignment.loads.is_empty());
    }

    #[test]
    fn no_assignment_without_shards() {
        assert_eq!(ShardAssignment::default().want(&path(0), NodeId(1)), None);
    }
}
