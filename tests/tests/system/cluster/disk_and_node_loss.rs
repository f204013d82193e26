//! Recovery from a full disk and from the permanent loss of a node, a majority or the whole cluster.

use std::fs;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::{Publisher, Refused, claim};
use weft_tests::{tools, wait};

#[test]
fn full_disk_is_reported_and_streams_continue() {
    let _limit = Deadline::seconds(180);
    let cluster = Cluster::with(&[Setup::new("a"), Setup::new("b"), Setup::new("c").on_small_disk(8)]);
    let going = cluster.publish(2, "before");
    cluster.wait_owner("before", Some("c"));
    cluster.nodes[2].fill_disk();
    // Once its last log page is full, the node cannot store new entries. The others commit without it, even if it led.
    let mut count = 0;
    wait::until("the node to find its disk full", 60, || {
        count += 1;
        let claimed = claim(cluster.nodes[count % 2].rtsp_address(), &format!("cam{count}"));
        assert!(matches!(claimed, Ok(_) | Err(Refused::Status(503))), "{claimed:?}");
        cluster.nodes[2].log().contains("No space left").then_some(())
    });
    cluster.wait("another node to lead", |cluster| {
        cluster.nodes[0].status().is_some_and(|status| status["leader"].is_string() && status["leader"] != "c")
    });
    // It now refuses publishers and logs why. Earlier claims may still have been committed by the others.
    let mut count = 0;
    wait::until("the node to refuse", 20, || {
        count += 1;
        matches!(cluster.try_publish(2, &format!("late{count}")), Err(Refused::Status(503))).then_some(())
    });
    let refused = cluster.try_publish(2, "later");
    assert!(matches!(refused, Err(Refused::Status(503))), "{refused:?}");
    wait::until("the refusal to be logged", 5, || {
        let log = cluster.nodes[2].log();
        log.lines()
            .any(|line| {
                line.contains("publisher refused") && line.contains("was removed, or cannot write its data folder")
            })
            .then_some(())
    });
    let owner = |cluster: &Cluster| (0..2).filter_map(|at| cluster.owner(at, "later")).next();
    assert!(owner(&cluster).is_none(), "a refused path has no owner");
    let after = cluster.publish(0, "after");
    assert!(going.is_connected() && after.is_connected(), "streams continue");
    assert!(cluster.nodes[2].is_running());
    assert_eq!(cluster.nodes[2].ready(), Some(503));
    // Freeing disk space is enough to recover.
    cluster.nodes[2].free_disk();
    let again = cluster.publish(2, "again");
    cluster.wait_owner("again", Some("c"));
    assert!(again.is_connected() && going.is_connected());
    wait::until("the node to be ready", 20, || (cluster.nodes[2].ready() == Some(200)).then_some(()));
}

#[test]
fn core_node_with_a_lost_log_is_told_the_way_out() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a", "b"]);
    // One of them is the founder.
    for node in &mut cluster.nodes {
        let log = node.data().join("raft.redb");
        wait::until("the log to be in use", 20, || log.with_extension("used").exists().then_some(()));
        node.kill();
        let whole = fs::read(&log).unwrap();
        for (left, cause) in [(&whole[..0], "missing or empty"), (&whole[..9000], "corrupted"), (b"text", "raft.redb")]
        {
            fs::write(&log, left).unwrap();
            node.start();
            let said = wait::until("the node to exit", 20, || node.ended());
            let last = said.trim_end().lines().last().unwrap();
            assert!(last.contains(cause) && last.contains("join it again with a new data folder"), "{said}");
        }
    }
}

#[test]
fn standalone_accepts_publishers_with_full_disk() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::with(&[Setup::new("a").on_small_disk(8).with("mode: standalone")]);
    cluster.nodes[0].fill_disk();
    let mut count = 0;
    wait::until("the node to find its disk full", 60, || {
        count += 1;
        assert!(claim(cluster.nodes[0].rtsp_address(), &format!("cam{count}")).is_ok());
        cluster.nodes[0].log().contains("No space left").then_some(())
    });
    let _publisher = Publisher::start(cluster.nodes[0].rtsp_address(), "cam").expect("publishing needs no disk space");
    assert_eq!(cluster.nodes[0].ready(), Some(200));
}

#[test]
fn witness_preserves_quorum() {
    let _limit = Deadline::seconds(120);
    let mut cluster =
        Cluster::with_real_timers(&[Setup::new("a"), Setup::new("b"), Setup::new("w").with("mode: witness")]);
    let refused = Publisher::start(cluster.nodes[2].rtsp_address(), "cam");
    assert!(matches!(refused, Err(Refused::Status(503))), "{refused:?}");
    wait::until("the witness to log the reason", 5, || {
        cluster.nodes[2]
            .log()
            .contains("publisher refused: the node does not accept publishers: it is a witness")
            .then_some(())
    });
    let _lost = cluster.publish(0, "cam");
    let first = cluster.wait_owner("cam", Some("a"));
    cluster.nodes[0].kill();
    let publisher = cluster.publish(1, "cam");
    assert!(cluster.wait_owner("cam", Some("b")) > first);
    assert!(publisher.is_connected());
}

#[test]
fn survivor_recovers_after_majority_loss() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let lost = cluster.publish(1, "cam");
    let first = cluster.wait_owner("cam", Some("b"));
    cluster.nodes.iter_mut().for_each(|node| {
        node.kill();
    });
    drop(lost);
    let mut recover = cluster.nodes[0].command();
    let said = tools::run(recover.args(["cluster", "recover", "--force"]));
    assert!(said.contains("is now the only member"), "{said}");
    cluster.nodes[0].start();
    cluster.wait("the survivor to be ready", |cluster| cluster.nodes[0].ready() == Some(200));
    let _publisher = cluster.publish(0, "cam");
    assert!(cluster.wait_owner("cam", Some("a")) > first, "epochs keep increasing");
    // Lost nodes that return with their old data are refused.
    cluster.nodes[1].start();
    wait::until("a lost node to be refused", 20, || {
        cluster.nodes[0].log().contains("cluster connection refused").then_some(())
    });
    assert_eq!(cluster.nodes[0].ready(), Some(200));
    cluster.nodes[1].kill();
    // They can rejoin with an empty data folder and a token.
    cluster.nodes[1].wipe();
    let token = cluster.nodes[0].token(60);
    let again = cluster.add(&Setup::new("b"));
    cluster.nodes[again].start_with(&["--join", &token]);
    cluster.wait("b to be up again", |cluster| {
        cluster.nodes[0].status().is_some_and(|status| {
            let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
            nodes.iter().any(|node| node["name"] == "b" && node["state"] == "up")
        })
    });
}

#[test]
fn backup_restores_into_new_cluster() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let publisher = cluster.publish(1, "cam");
    let first = cluster.wait_owner("cam", Some("b"));
    let file = cluster.nodes[0].data().join("../backup");
    let api = format!("http://{}", cluster.nodes[0].api_address());
    let said = tools::run(cluster.nodes[0].command().args(["cluster", "backup", "--api", &api]).arg(&file));
    assert!(said.contains("written"), "{said}");
    let piped = file.with_extension("piped");
    let output = fs::File::create(&piped).expect("make a file");
    tools::run(cluster.nodes[0].command().args(["cluster", "backup", "-", "--api", &api]).stdout(output));
    drop(publisher);
    for node in &mut cluster.nodes {
        node.kill();
    }
    let from_pipe = cluster.add(&Setup::new("p"));
    tools::run(cluster.nodes[from_pipe].command().args(["cluster", "restore"]).arg(&piped));
    let new = cluster.add(&Setup::new("r"));
    let mut restore = cluster.nodes[new].command();
    let said = tools::run(restore.args(["cluster", "restore"]).arg(&file));
    assert!(said.contains("restored"), "{said}");
    cluster.nodes[new].start();
    let _publisher = cluster.publish(new, "cam");
    assert!(cluster.wait_owner("cam", Some("r")) > first, "epochs keep increasing");
    let token = cluster.nodes[new].token(60);
    let other = cluster.add(&Setup::new("s"));
    cluster.nodes[other].start_with(&["--join", &token]);
    cluster.wait("s to be up", |cluster| cluster.sees(new, other, "up"));
}
