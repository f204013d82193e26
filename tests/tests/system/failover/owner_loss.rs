//! Nodes are killed, frozen and restarted. Paths continue on some node under a higher epoch, and no committed state is
//! lost.

use std::time::Instant;

use serde_json::Value;
use weft_tests::assert_timing;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::wait;

fn others(at: usize) -> [usize; 2] {
    [(at + 1) % 3, (at + 2) % 3]
}

/// Returns the incarnation of node `of` as seen by `by`. Missed heartbeats can raise it without a restart.
fn incarnation(cluster: &Cluster, by: usize, of: usize) -> u64 {
    let status = cluster.nodes[by].ask("/cluster/status");
    let mut nodes = status["nodes"].as_array().into_iter().flatten();
    let node = nodes.find(|node| node["name"] == cluster.nodes[of].name.as_str());
    node.and_then(|node| node["incarnation"].as_u64()).expect("a member has an incarnation")
}

#[test]
fn takeover_raises_epoch() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let _lost = cluster.publish(0, "cam");
    let first = cluster.wait_owner("cam", Some("a"));
    let killed = cluster.nodes[0].kill();
    let publisher = cluster.publish(1, "cam");
    let second = cluster.wait_owner("cam", Some("b"));
    assert!(second > first, "{second} after {first}");
    assert_timing!(killed.elapsed().as_secs() < 10, "the takeover took {:?}", killed.elapsed());
    cluster.wait("the monitor to see both owners", |cluster| {
        [first, second].map(|epoch| cluster.logged_owner("cam", epoch)) == [Some("a".into()), Some("b".into())]
    });
    let mut lives = cluster.incarnations();
    lives.remove("a");
    cluster.nodes[0].start();
    cluster.wait_formed();
    let after = cluster.wait_owner("cam", Some("b"));
    cluster.assert_if_undisturbed(&lives, after == second, "the path stays on its new owner");
    assert!(publisher.is_connected());
}

#[test]
fn path_unowned_until_republished() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let _lost = cluster.publish(0, "cam");
    let first = cluster.wait_owner("cam", Some("a"));
    let before = incarnation(&cluster, 1, 0);
    cluster.nodes[0].kill();
    cluster.wait_owner("cam", None);
    // Even if it restarts within 100 ms, it is a new incarnation and owns nothing.
    cluster.nodes[0].start();
    cluster.wait_formed();
    cluster.wait("a new incarnation", |cluster| incarnation(cluster, 1, 0) > before);
    let _publisher = cluster.publish(0, "cam");
    assert!(cluster.wait_owner("cam", Some("a")) > first);
}

#[test]
fn instant_restart_drops_ownership() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    // Retry if a busy machine makes the restart too slow.
    for _ in 0..10 {
        let _lost = cluster.publish(0, "cam");
        let first = cluster.wait_owner("cam", Some("a"));
        let before = incarnation(&cluster, 1, 0);
        let killed = cluster.nodes[0].kill();
        cluster.nodes[0].start();
        let is_soon = killed.elapsed().as_millis() < 100;
        cluster.wait("a to be up again", |cluster| cluster.sees(1, 0, "up") && incarnation(cluster, 1, 0) > before);
        cluster.wait_owner("cam", None);
        if is_soon {
            let _publisher = cluster.publish(0, "cam");
            assert!(cluster.wait_owner("cam", Some("a")) > first);
            return;
        }
    }
    cluster.fail("no restart finished within 100 ms");
}

#[test]
fn thawed_owner_reclaims_free_path() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    for at in [cluster.leader(), others(cluster.leader())[0]] {
        let (name, [other, _]) = (cluster.nodes[at].name.clone(), others(at));
        let path = format!("cam-{name}");
        let publisher = cluster.publish(at, &path);
        let first = cluster.wait_owner(&path, Some(&name));
        let before = incarnation(&cluster, other, at);
        cluster.nodes[at].freeze();
        cluster.wait("the stopped node to be down", |cluster| cluster.sees(other, at, "down"));
        cluster.wait("its path to have no owner", |cluster| cluster.is_unowned(other, &path));
        cluster.nodes[at].thaw();
        assert!(cluster.wait_owner(&path, Some(&name)) > first);
        assert!(incarnation(&cluster, other, at) > before);
        assert!(publisher.is_connected(), "its publisher notices nothing");
    }
}

#[test]
fn thawed_owner_drops_replaced_publisher() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let old = cluster.publish(0, "cam");
    let first = cluster.wait_owner("cam", Some("a"));
    cluster.nodes[0].freeze();
    let new = cluster.publish(1, "cam");
    cluster.nodes[0].thaw();
    let second = cluster.wait_owner("cam", Some("b"));
    assert!(second > first);
    wait::until("the old publisher to be disconnected", 20, || (!old.is_connected()).then_some(()));
    assert!(new.is_connected());
    let log = cluster.nodes[0].log();
    assert!(log.contains("replaced") || log.contains("took over"), "{log}");
}

#[test]
fn claims_work_after_leader_dies() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let leader = cluster.leader();
    let [other, third] = others(leader);
    let going = cluster.publish(other, "before");
    let epoch = cluster.wait_owner("before", Some(&cluster.nodes[other].name.clone()));
    cluster.nodes[leader].kill();
    let _new = cluster.publish(third, "after");
    assert!(cluster.wait_owner("after", Some(&cluster.nodes[third].name.clone())) > epoch);
    assert!(going.is_connected());
    cluster.nodes[leader].start();
    cluster.wait_formed();
}

#[test]
fn committed_state_survives_full_crash() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let publishers: Vec<_> = (0..10).map(|n| cluster.publish(n % 3, &format!("cam{n}"))).collect();
    let highest = (0..10).map(|n| cluster.wait_owner(&format!("cam{n}"), Some(["a", "b", "c"][n % 3]))).max();
    let members = |status: &Value| -> Vec<(String, String)> {
        let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
        let text = |node: &Value, key: &str| node[key].as_str().unwrap_or_default().to_owned();
        nodes.iter().map(|node| (text(node, "id"), text(node, "name"))).collect()
    };
    let before = members(&cluster.nodes[0].ask("/cluster/status"));
    let lives: Vec<u64> = (0..3).map(|at| incarnation(&cluster, 0, at)).collect();
    let at = Instant::now();
    for node in &mut cluster.nodes {
        node.kill();
    }
    assert_timing!(at.elapsed().as_millis() < 1000, "all at once");
    drop(publishers);
    cluster.nodes.iter_mut().for_each(weft_tests::cluster::Node::start);
    cluster.wait_formed();
    // The stored state shows the old incarnations as up until the new ones announce themselves.
    cluster
        .wait("all nodes to have new incarnations", |cluster| (0..3).all(|at| incarnation(cluster, 0, at) > lives[at]));
    assert_eq!(members(&cluster.nodes[0].ask("/cluster/status")), before);
    let _publisher = cluster.publish(2, "cam0");
    assert!(Some(cluster.wait_owner("cam0", Some("c"))) > highest, "epochs keep increasing");
}

#[test]
fn node_missing_after_restart_is_down() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let publisher = cluster.publish(2, "cam");
    cluster.wait_owner("cam", Some("c"));
    for node in &mut cluster.nodes {
        node.kill();
    }
    drop(publisher);
    cluster.nodes[0].start();
    cluster.nodes[1].start();
    cluster.wait("the missing node to be down", |cluster| cluster.sees(0, 2, "down"));
    cluster.wait_owner("cam", None);
}

#[test]
fn death_right_after_start_is_detected() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    for _ in 0..5 {
        let before = incarnation(&cluster, 0, 2);
        cluster.nodes[2].kill();
        cluster.nodes[2].start();
        cluster.measure("it to be up", Instant::now(), |cluster| incarnation(cluster, 0, 2) > before);
        cluster.nodes[2].kill();
        cluster.wait("the node to be down", |cluster| cluster.sees(0, 2, "down"));
    }
}
