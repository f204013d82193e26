//! Checks that the cluster does its work while a fault lasts, and runs generated scenarios.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_proto::id::PathName;

use super::checker::sources;
use super::net::SimTransport;
use super::world::{Options, World, run_scenario};
use crate::membership::Member;
use crate::ownership::{NodeId, PublisherKind};

/// A node without a `cluster` timing in its file.
pub(super) const DEFAULT_TIMINGS: Options =
    Options { verbose: false, lying_disks: false, idle: false, adaptive_timings: true };

/// Runs a scenario with the first `seeds` seeds, or as many as `WEFT_SEEDS` says, or only with `WEFT_SEED`.
pub(super) fn check_seeds(seeds: u64, options: Options, scenario: impl AsyncFnOnce(&mut World) + Copy) {
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    let only = number("WEFT_SEED");
    let seeds = only.map_or(0..number("WEFT_SEEDS").unwrap_or(seeds), |seed| seed..seed + 1);
    for seed in seeds {
        let report = run_scenario(seed, Options { verbose: only.is_some(), ..options }, scenario);
        assert!(report.violations.is_empty(), "WEFT_SEED={seed} breaks rules: {:#?}", report.violations);
    }
}

impl World {
    /// The running member of a node.
    pub(super) fn member(&self, node: NodeId) -> Option<Member<SimTransport>> {
        self.members().find(|member| member.id() == node)
    }

    /// Checks that a publisher on this node, which tries again when it is refused, gets a path within the limit.
    pub(super) async fn expect_claim(&self, node: NodeId, limit: Duration) {
        let member = self.member(node).expect("the node runs");
        let begun = Instant::now();
        let path = PathName::new(&format!("probe{}", self.checker.fingerprint().1)).expect("a valid name");
        while let Err(error) = member.claim(&path, PublisherKind::Pushed, false).await {
            if begun.elapsed() > limit {
                let status = member.consensus().raft_status();
                return self.checker.violation(format_args!("{node} gets no path in {limit:?}: {error}: {status:?}"));
            }
            sleep(Duration::from_millis(10)).await;
        }
        member.let_go(&path);
        if begun.elapsed() > limit {
            self.checker.violation(format_args!("{node} got a path after {:?}, not {limit:?}", begun.elapsed()));
        }
    }

    /// Checks that one of these nodes pulls each source within the limit. A simulated source ends after a moment, and is
    /// then assigned anew.
    pub(super) async fn expect_sources(&self, nodes: &[NodeId], limit: Duration) {
        let deadline = Instant::now() + limit;
        let mut dark = sources();
        while !dark.is_empty() {
            if Instant::now() > deadline {
                return self.checker.violation(format_args!("none of {nodes:?} pulls {dark:?} within {limit:?}"));
            }
            sleep(Duration::from_millis(20)).await;
            let members: Vec<_> = nodes.iter().filter_map(|node| self.member(*node)).collect();
            dark.retain(|source| !members.iter().any(|member| member.is_serving(source)));
        }
    }
}
