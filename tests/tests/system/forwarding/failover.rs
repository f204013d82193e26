//! A forward follows its path's owner, and two nodes never send for more than a second.

use std::time::Duration;

use weft_proto::rtmp::message::kind;
use weft_tests::assert_timing;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;

use super::sink::{RtmpSink, SinkConnection};
use super::{forward_key, start_nginx};

#[test]
fn owner_moves_is_cut_off_and_is_killed() {
    let (_limit, sink, folder) = (Deadline::seconds(180), RtmpSink::start(), tempfile::tempdir().unwrap());
    let (_nginx, nginx) = start_nginx(folder.path());
    let key = forward_key(&[&sink.url("live#key"), &format!("{nginx}#key")]);
    let unfenced = RtmpSink::start();
    let unfenced_keys = forward_key(&[&unfenced.url("live#key")]) + ", forwardExclusive: no";
    let setup = |name| Setup::new(name).with_path("cam", &key).with_path("local", &unfenced_keys);
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    // Returns the ids, which any node reports.
    let wait_forwarded = |cluster: &Cluster, by: &str, asked: usize| {
        let ids = cluster.wait_for(&format!("{by} to forward"), |cluster| {
            let list = cluster.nodes[asked].get("/v3/paths/forward/list?path=cam")?;
            let id = |item: &serde_json::Value| {
                (item["node"] == by && item["state"] == "forwarding").then(|| item["id"].clone())
            };
            Some([id(&list["items"][0])?, id(&list["items"][1])?])
        });
        sink.wait_flowing();
        ids
    };
    let _first = cluster.publish_numbered(0, "cam", 1);
    let ids = wait_forwarded(&cluster, "a", 2);

    let _second = cluster.publish_numbered(1, "cam", 2);
    wait_forwarded(&cluster, "b", 0);

    let _standby = cluster.publish_numbered(2, "cam?standby=1", 3);
    cluster.wait_standby("cam", 2);
    let _local = cluster.publish_numbered(1, "local", 5);
    unfenced.wait_flowing();
    cluster.nodes[1].cut_off("*");
    wait_forwarded(&cluster, "c", 0);
    cluster.wait("b to report why it stopped", |cluster| cluster.nodes[1].log().contains("cut off from its cluster"));
    assert_eq!(unfenced.wait_flowing(), 0);
    cluster.nodes[1].heal();
    cluster.wait_formed();

    // The publisher on b has become a standby.
    cluster.wait_standby("cam", 1);
    cluster.nodes[2].kill();
    assert_eq!(wait_forwarded(&cluster, "b", 0), ids);

    let says_goodbye = |it: &SinkConnection| it.commands.iter().any(|words| words[0].as_str() == Some("FCUnpublish"));
    assert!(!sink.connections().iter().any(says_goodbye), "a platform would end the broadcast");

    let spans: Vec<_> =
        sink.connections().iter().filter_map(|it| Some((it.of(kind::VIDEO).next()?.at, it.media.last()?.at))).collect();
    assert!(spans.len() >= 4);
    for pair in spans.windows(2) {
        let ((_, ended), (begun, _)) = (pair[0], pair[1]);
        let (overlap, gap) = (ended.saturating_duration_since(begun), begun.saturating_duration_since(ended));
        #[expect(clippy::print_stdout, reason = "prints measurements")]
        let () = println!("overlap {overlap:.0?}, gap {gap:.0?}");
        assert_timing!(overlap < Duration::from_secs(1), "two nodes forwarded for {overlap:?}");
    }
}

/// The leader grants a claim before the claiming node has applied it. A slow disk widens that interval.
#[test]
fn new_owner_forwards_after_its_state_catches_up() {
    let (_limit, sink) = (Deadline::seconds(120), RtmpSink::start());
    let key = forward_key(&[&sink.url("live#key")]);
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", &key)));
    let (leader, mut publishers) = (cluster.leader(), Vec::new());
    for (who, follower) in (1..=4).zip([(leader + 1) % 3, (leader + 2) % 3].into_iter().cycle()) {
        let node = &cluster.nodes[follower];
        let starts = || node.log().matches("forward started").count();
        let before = starts();
        node.slow_disk(500);
        publishers.push(cluster.publish_numbered(follower, "cam", who));
        node.heal();
        cluster.wait(&format!("publisher {who} to be forwarded"), |_| starts() > before);
        cluster.wait_owner("cam", Some(&node.name));
    }
    sink.wait_flowing();
}
