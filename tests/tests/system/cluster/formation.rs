//! Nodes bootstrap with a shared secret, others join with a single-use token, and removed nodes stay out.

use std::time::{Duration, Instant};

use weft_tests::cluster::{Cluster, Setup, Timers, state_of};
use weft_tests::deadline::Deadline;
use weft_tests::wait;

/// Waits for a node to exit and returns its output.
fn refused(cluster: &mut Cluster, at: usize) -> String {
    let (_, running) = cluster.nodes.split_at_mut(at);
    let node = &mut running[0];
    let limit = Instant::now() + Duration::from_secs(20);
    loop {
        if let Some(said) = node.ended() {
            return said;
        }
        assert!(Instant::now() < limit, "a refused node is still running; its log:\n{}", node.log());
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn id(cluster: &Cluster, name: &str) -> Option<String> {
    let status = cluster.nodes[0].status()?;
    let nodes = status["nodes"].as_array()?;
    // If several nodes share the name, only the newest is up.
    let up = nodes.iter().find(|node| node["name"] == name && node["state"] == "up")?;
    Some(up["id"].as_str()?.to_owned())
}

#[test]
fn join_token_is_single_use() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let token = cluster.nodes[1].token(60);
    let fourth = cluster.add(&Setup::new("d"));
    cluster.nodes[fourth].start_with(&["--join", &token]);
    cluster.wait_formed();
    let fifth = cluster.add(&Setup::new("e"));
    cluster.nodes[fifth].start_with(&["--join", &token]);
    let said = refused(&mut cluster, fifth);
    assert!(said.contains("cannot join the cluster"), "{said}");
    cluster.nodes[fifth].kill();
    // A member can restart with its used token still on the command line.
    cluster.nodes[fourth].kill();
    cluster.nodes[fourth].start_with(&["--join", &token]);
    cluster.wait_formed();
}

#[test]
fn token_survives_crash_during_join() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    for run in 0..3 {
        let token = cluster.nodes[0].token(60);
        let asked = |cluster: &Cluster| {
            cluster.nodes.iter().map(|node| node.log().matches("join request received").count()).sum::<usize>()
        };
        let before = asked(&cluster);
        let joins = cluster.add(&Setup::new(&format!("d{run}")));
        cluster.nodes[joins].start_with(&["--join", &token]);
        while asked(&cluster) == before {
            std::thread::yield_now();
        }
        cluster.nodes[joins].kill();
        // The retry with the same token succeeds whether or not the first attempt was admitted.
        cluster.nodes[joins].start_with(&["--join", &token]);
        cluster.wait("the node to be up", |cluster| cluster.sees(0, joins, "up"));
    }
}

#[test]
fn expired_or_foreign_token_is_rejected() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a"]);
    let old = cluster.nodes[0].token(1);
    // Wait for the token's one-second lifetime to pass.
    std::thread::sleep(Duration::from_millis(1200));
    let late = cluster.add(&Setup::new("late"));
    cluster.nodes[late].start_with(&["--join", &old]);
    let said = refused(&mut cluster, late);
    assert!(said.contains("cannot join the cluster"), "{said}");
    // With a token from a cluster that no longer exists, the node logs that it finds no peer and keeps retrying. (The
    // mesh tests cover rejecting a node from another CA.)
    let stranger = Cluster::form(&["x"]);
    let foreign = stranger.nodes[0].token(60);
    drop(stranger);
    let lost = cluster.add(&Setup::new("lost"));
    cluster.nodes[lost].start_with(&["--join", &foreign]);
    wait::until("the node to log that it finds no peer", 20, || {
        cluster.nodes[lost].log().contains("not in a cluster yet").then_some(())
    });
}

#[test]
fn removed_node_stays_out_wiped_gets_new_id() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    // The leader also removes a dead node whose name and address were reused. If it wins the race, wipe c again.
    let now = (0..5).find_map(|_| {
        cluster.wait_formed();
        let before = cluster.wait_for("c to be up", |cluster| id(cluster, "c"));
        // After the wipe it rejoins with the secret, as a new node with the same name.
        cluster.nodes[2].kill();
        cluster.nodes[2].wipe();
        cluster.nodes[2].start();
        let now = cluster.wait_for("c to be up as another node", |cluster| id(cluster, "c").filter(|id| *id != before));
        let old = cluster.nodes[0].send("DELETE", &format!("/cluster/nodes/{before}?force=true"), &().into());
        assert!(matches!(old.status, 200 | 404 | 409), "{}", old.body);
        (old.status == 200).then_some(now)
    });
    let now = now.expect("the API removes a dead node");
    let removed = cluster.nodes[0].send("DELETE", &format!("/cluster/nodes/{now}?force=true"), &().into());
    assert_eq!(removed.status, 200, "{}", removed.body);
    cluster.wait("c to be gone", |cluster| {
        cluster.nodes[0].status().is_some_and(|status| state_of(&status, "c").is_none())
    });
    let said = refused(&mut cluster, 2);
    assert!(said.contains("removed"), "{said}");
    cluster.nodes[2].start();
    let said = refused(&mut cluster, 2);
    assert!(said.contains("removed"), "{said}");
}

#[test]
fn duplicate_removal_succeeds() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let leader = cluster.leader();
    // The delay makes both nodes see the leader as a member before either proposal reaches it.
    let others = [1, 2].map(|step| &cluster.nodes[(leader + step) % 3]);
    others.iter().for_each(|node| node.delay(50));
    let route = format!("/cluster/nodes/{}?force=true", cluster.nodes[leader].name);
    let answers = std::thread::scope(|scope| {
        let asking = others.map(|node| scope.spawn(|| node.send("DELETE", &route, &().into())));
        asking.map(|thread| thread.join().expect("an answer"))
    });
    // A busy machine may hold one request until the other is done.
    assert!(matches!([answers[0].status, answers[1].status], [200, 200 | 404] | [404, 200]), "{answers:?}");
}

#[test]
fn cluster_survives_early_founder_death() {
    let _limit = Deadline::seconds(120);
    // Wait only until the founder first reports ready.
    let mut cluster = Cluster::begin(Timers::Real, &Setup::named(&["a", "b", "c"]));
    let founder = wait::until("a founder that is ready", 20, || {
        let founds = |at: &usize| cluster.nodes[*at].log().contains("this node bootstraps the cluster");
        (0..3).find(founds).filter(|at| cluster.nodes[*at].ready() == Some(200))
    });
    cluster.nodes[founder].kill();
    let (other, third) = ((founder + 1) % 3, (founder + 2) % 3);
    let publisher = cluster.publish(other, "cam");
    let name = cluster.nodes[other].name.clone();
    cluster.wait_owner("cam", Some(&name));
    cluster.wait("the third to be up", |cluster| cluster.sees(other, third, "up"));
    cluster.nodes[founder].start();
    cluster.wait_formed();
    assert!(publisher.is_connected());
}

#[test]
fn restarted_founder_resumes_bootstrap() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::begin(Timers::Real, &Setup::named(&["a", "b", "c"]));
    let founder = wait::until("a founder", 20, || {
        (0..3).find(|at| cluster.nodes[*at].log().contains("this node bootstraps the cluster"))
    });
    cluster.nodes[founder].kill();
    cluster.nodes[founder].start();
    cluster.wait_formed();
    let _publisher = cluster.publish(founder, "cam");
}
