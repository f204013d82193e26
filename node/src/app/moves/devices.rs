//! Keeps the paths of one device on one node, so that they share its subscription.
//!
//! The leader places them together. Whatever moves one of them later, the node that has got it fetches the others. Each
//! move makes that node's claim newer. A node that is losing paths waits, so that no two take them from each other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use tracing::info;
use weft_cluster::Policy as _;
use weft_cluster::ownership::{NodeId, SourceRule};
use weft_proto::id::{Epoch, PathName};

use super::SourceMoves;

const SCAN_INTERVAL: Duration = Duration::from_millis(500);

/// A move needs media, so a channel without any stays behind, and is tried this often.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// How long a node that has lost a path fetches none of its device. Another node's attempts end after 10 s.
const YIELD_FOR: Duration = Duration::from_secs(12);

/// When this node last owned each path, for as long as that matters.
#[derive(Default)]
struct RecentOwnership(BTreeMap<PathName, Instant>);

impl RecentOwnership {
    fn update(&mut self, owned: &[PathName], now: Instant) {
        self.0.retain(|_, at| now - *at < YIELD_FOR);
        self.0.extend(owned.iter().map(|path| (path.clone(), now)));
    }

    fn has_lost_any(&self, paths: &[PathName], owns: impl Fn(&PathName) -> bool) -> bool {
        paths.iter().any(|path| self.0.contains_key(path) && !owns(path))
    }
}

/// A path of a device that has an owner.
struct OwnedChannel {
    path: PathName,
    rule: SourceRule,
    owner: NodeId,
    epoch: Epoch,
}

impl SourceMoves {
    /// Runs for as long as the node does.
    pub(super) async fn gather_devices(self: Arc<Self>) {
        let mut tried = BTreeMap::<(PathName, Epoch), Instant>::new();
        let mut recent = RecentOwnership::default();
        loop {
            sleep(SCAN_INTERVAL).await;
            tried.retain(|_, at| at.elapsed() < RETRY_INTERVAL);
            if !*self.fabric.quorum().borrow() {
                continue;
            }
            let mut own: Vec<PathName> = self.fabric.assignments().borrow().iter().map(|it| it.path.clone()).collect();
            own.retain(|path| self.policy.device_paths(path).len() > 1 && self.owns(path));
            recent.update(&own, Instant::now());
            let mut seen = BTreeSet::new();
            for path in own {
                if seen.contains(&path) || !self.fabric.is_online_here(&path) {
                    continue;
                }
                let paths = self.device_paths(&path);
                seen.extend(paths.iter().cloned());
                if recent.has_lost_any(&paths, |path| self.owns(path)) {
                    continue;
                }
                for OwnedChannel { path, epoch, .. } in self.strays(&paths) {
                    tried.entry((path, epoch)).or_insert_with_key(|(path, _)| {
                        info!(%path, "taking over a source, because this node has other paths of its device");
                        self.take(path, false);
                        Instant::now()
                    });
                }
            }
        }
    }

    /// The paths that move when this one does, including it. They are sorted, and have the same owner.
    pub(super) fn moving_with(&self, path: &PathName) -> Vec<PathName> {
        let owner = self.offers.owner(path);
        let mut paths = self.device_paths(path);
        paths.retain(|other| self.offers.owner(other) == owner);
        if paths.contains(path) { paths } else { vec![path.clone()] }
    }

    /// Paths that are pulled on demand are left out. They join their device when they next start.
    fn device_paths(&self, path: &PathName) -> Vec<PathName> {
        let config = self.policy.config.load();
        let mut paths = self.policy.device_paths(path);
        paths.retain(|path| config.path(path).is_some_and(|(_, path)| path.on_demand().is_none()));
        paths
    }

    /// The paths of a device that this node should fetch. The device belongs on the owner that may pull the most of
    /// them, and among those on the one with the newest claim.
    fn strays(&self, paths: &[PathName]) -> Vec<OwnedChannel> {
        let me = self.cluster.id();
        if paths.iter().all(|path| self.owns(path)) {
            return Vec::new();
        }
        let state = self.cluster.state().read();
        let owned = |path: &PathName| {
            let record = state.paths().get(path)?;
            Some(OwnedChannel {
                path: path.clone(),
                rule: self.cluster.source_rule(path),
                owner: record.owner_node()?,
                epoch: record.epoch,
            })
        };
        let mut channels: Vec<OwnedChannel> = paths.iter().filter_map(owned).collect();
        // A node that drains hands its paths over by itself.
        channels.retain(|channel| self.can_ingest(&state, channel.owner));
        let permits = |OwnedChannel { path, rule, owner, .. }: &OwnedChannel, node| {
            let fitness = |node| self.cluster.fitness().for_source(&state, node, rule);
            rule.permits_path(&state, node, path) && fitness(node) >= fitness(*owner)
        };
        let rank = |it: &&OwnedChannel| (channels.iter().filter(|other| permits(other, it.owner)).count(), it.epoch);
        let is_home = channels.iter().max_by_key(rank).is_some_and(|channel| channel.owner == me);
        channels.retain(|channel| is_home && channel.owner != me && permits(channel, me));
        channels
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A claim that times out in the middle of a move returns its path to the old node, with the newest epoch.
    #[test]
    fn node_that_is_losing_paths_yields() {
        let paths = ["a", "b"].map(|name| PathName::new(name).unwrap());
        let start = Instant::now();
        let mut recent = RecentOwnership::default();
        let yields = [(0, 2), (1, 1), (11, 1), (12, 1)].map(|(seconds, owned)| {
            recent.update(&paths[..owned], start + Duration::from_secs(seconds));
            recent.has_lost_any(&paths, |path| paths[..owned].contains(path))
        });
        assert_eq!(yields, [false, true, true, false]);
    }
}
