//! Healthy networks of any latency: the timings adapt, and the leader stays.

use std::time::Duration;

use tokio::time::sleep;

use super::net::NetConditions;
use super::world::{Options, World, run_scenario};

/// Time for the timings to adapt after the latency has changed, and for the cluster to recover from the change.
const ADAPT: Duration = Duration::from_secs(10);

/// Longer than the delay before timings are shortened again, so that oscillation would show.
const OBSERVE: Duration = Duration::from_secs(25);

/// Without clients, because replication also renews the leader's lease and would hide lost heartbeats.
const IDLE: Options = Options { verbose: false, lying_disks: false, idle: true, adaptive_timings: true };

/// Each node's term and incarnation. An election changes the first, a false `NodeDown` the second.
fn terms_and_incarnations(world: &World) -> Vec<(u64, u64)> {
    world.members().map(|member| (member.consensus().raft_status().term, member.incarnation())).collect()
}

/// Whether a cluster stays undisturbed with round trips between `rtt` and `rtt + jitter`.
fn is_stable(seed: u64, rtt: Duration, jitter: Duration) -> bool {
    let mut is_stable = false;
    let report = run_scenario(seed, IDLE, async |world| {
        world.form().await;
        world.net.set_conditions(NetConditions { delay: rtt / 2, jitter: jitter / 2, ..NetConditions::default() });
        sleep(ADAPT).await;
        let before = terms_and_incarnations(world);
        sleep(OBSERVE).await;
        is_stable = world.is_healthy() && terms_and_incarnations(world) == before;
    });
    assert!(report.violations.is_empty(), "{rtt:?} with jitter {jitter:?}: {:#?}", report.violations);
    is_stable
}

#[test]
fn no_elections_at_any_round_trip() {
    let unstable: Vec<_> = (1..=400)
        .step_by(3)
        .map(|rtt| (rtt, [10, 30, rtt / 2, rtt / 10][rtt as usize % 4]))
        .filter(|&(rtt, jitter)| !is_stable(rtt, Duration::from_millis(rtt), Duration::from_millis(jitter)))
        .collect();
    assert_eq!(unstable, [], "round trip and jitter in ms");
}
