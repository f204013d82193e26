//! With `fillerFor`, a forward starts with the publisher, and carries the filler for a limited time after it.

use std::time::{Duration, Instant};

use serde_json::json;
use weft_proto::rtmp::message::kind;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::{NumberedPublisher, numbers_in_file};
use weft_tests::publisher::claim;
use weft_tests::server::Server;
use weft_tests::{assert_timing, wait};

use super::sink::{RtmpSink, SinkConnection, SinkMessage};
use super::wait_state;

/// The keys of a path with a filler, and a forward for each sink with this `fillerFor`.
fn keys(forwards: &[(&RtmpSink, &str)]) -> String {
    let entry =
        |(sink, limit): &(&RtmpSink, &str)| format!("{{dest: '{}', fillerFor: '{limit}'}}", sink.url("live#key"));
    let entries: Vec<_> = forwards.iter().map(entry).collect();
    format!("alwaysAvailable: yes, alwaysAvailableTracks: [{{codec: H264}}], forward: [{}]", entries.join(", "))
}

/// The video without its sequence headers.
fn frames(connection: &SinkConnection) -> impl DoubleEndedIterator<Item = &SinkMessage> {
    connection.of(kind::VIDEO).filter(|message| message.body[1] == 1)
}

/// The publisher of a frame; `None` for the filler.
fn publisher_of(frame: &SinkMessage) -> Option<u8> {
    numbers_in_file(&frame.body).first().map(|(who, _)| *who)
}

fn says_goodbye(connection: &SinkConnection) -> bool {
    connection.commands.iter().any(|words| words[0].as_str() == Some("FCUnpublish"))
}

/// Waits until the latest connection carries this publisher, or else the filler. Returns its index.
fn wait_carried(sink: &RtmpSink, who: Option<u8>) -> usize {
    let since = Instant::now();
    wait::until(format_args!("frames of publisher {who:?}"), 30, || {
        let all = sink.connections();
        let frame = frames(all.last()?).next_back()?;
        (frame.at > since && publisher_of(frame) == who).then_some(all.len() - 1)
    })
}

/// Waits until the broadcast has ended, and returns its last connection.
fn wait_end(sink: &RtmpSink) -> SinkConnection {
    wait::until("the end of the broadcast", 40, || {
        sink.connections().pop().filter(|it| it.is_closed && says_goodbye(it))
    })
}

#[test]
fn broadcast_starts_and_ends_with_the_show() {
    let _limit = Deadline::seconds(120);
    let [always, limited, never] = [(); 3].map(|()| RtmpSink::start());
    let paths = |limit| format!("  stage: {{{}}}\n", keys(&[(&always, ""), (&limited, limit), (&never, "0s")]));
    let server = Server::with_paths("", &paths("1h"));
    always.wait_flowing();
    wait_state(&server, "stage", 1, "idle");
    assert!(limited.connections().is_empty() && never.connections().is_empty());

    let publish = |who| NumberedPublisher::start(server.rtsp_address(), "stage", who).unwrap();
    let publisher = publish(1);
    for sink in [&limited, &never] {
        wait_carried(sink, Some(1));
        assert!(frames(&sink.connections()[0]).all(|frame| publisher_of(frame) == Some(1)));
    }
    drop(publisher);
    wait_end(&never);
    wait_carried(&limited, None);

    // Neither the next publisher nor a new limit ends the broadcast.
    let publisher = publish(2);
    assert_eq!((wait_carried(&limited, Some(2)), wait_carried(&never, Some(2))), (0, 1));
    server.rewrite(&(server.ports().configuration("") + &paths("2s")));
    wait::until("the reload", 30, || {
        (server.api("/v3/config/paths/get/stage").json()["forward"][1]["fillerFor"] == "2s").then_some(())
    });
    assert_eq!(wait_carried(&limited, Some(2)), 0);
    let left = Instant::now();
    drop(publisher);
    let carried = frames(&wait_end(&limited)).next_back().unwrap().at - left;
    assert_timing!((1.5..3.0).contains(&carried.as_secs_f64()), "the filler was sent for {carried:?}");
    wait_state(&server, "stage", 1, "idle");
    assert_eq!((always.wait_flowing(), limited.connections().len()), (0, 1));
}

#[test]
fn broadcast_does_not_open_with_the_filler() {
    let _limit = Deadline::seconds(120);
    let [always, limited] = [(); 2].map(|()| RtmpSink::start());
    let server = Server::with_paths("", &format!("  stage: {{{}}}\n", keys(&[(&always, ""), (&limited, "1h")])));
    always.wait_flowing();

    // An encoder connects some time before its first frame.
    let _silent = claim(server.rtsp_address(), "stage").unwrap();
    wait::until("the stream to pause", 30, || {
        let last = frames(&always.connections()[0]).next_back()?.at;
        (last.elapsed() > Duration::from_millis(500)).then_some(())
    });
    assert!(limited.connections().is_empty());
    let _publisher = NumberedPublisher::start(server.rtsp_address(), "stage", 1).unwrap();
    wait_carried(&limited, Some(1));
    assert!(frames(&limited.connections()[0]).all(|frame| publisher_of(frame) == Some(1)));
}

#[test]
fn long_time_runs_on_through_a_reconnect_a_death_and_drains() {
    const LIMIT: Duration = Duration::from_secs(12);
    let _limit = Deadline::seconds(180);
    let [always, sink] = [(); 2].map(|()| RtmpSink::start());
    let keys = keys(&[(&always, ""), (&sink, &format!("{}s", LIMIT.as_secs()))]);
    let mut cluster =
        Cluster::with_real_timers(&["a", "b", "c"].map(|name| Setup::new(name).with_path("stage", &keys)));
    let move_filler = |cluster: &Cluster| {
        let owner = cluster.wait_owned("stage");
        let node = &cluster.nodes[owner];
        let before = always.wait_flowing();
        assert_eq!(node.send("POST", &format!("/cluster/nodes/{}/drain", node.name), &json!({})).status, 200);
        cluster.wait("another owner", |cluster| cluster.owner_of("stage").is_some_and(|new| new != owner));
        wait::until("its forward", 30, || (always.wait_flowing() > before).then_some(()));
        assert_eq!(node.send("POST", &format!("/cluster/nodes/{}/undrain", node.name), &json!({})).status, 200);
        cluster.wait("the node to be ready", |_| node.ready() == Some(200));
    };
    move_filler(&cluster);
    assert!(sink.connections().is_empty(), "a move has started a broadcast");

    // The encoder reconnects to another node.
    let publisher = cluster.publish_numbered(0, "stage", 1);
    wait_carried(&sink, Some(1));
    drop(publisher);
    wait_carried(&sink, None);
    let _publisher = cluster.publish_numbered(1, "stage", 2);
    wait_carried(&sink, Some(2));

    // The show outlasts the limit, so only the owner's reports let its successor continue.
    let begun = Instant::now();
    wait::until("a long show", 60, || {
        (frames(sink.connections().last()?).next_back()?.at > begun + LIMIT).then_some(())
    });
    let killed = cluster.nodes[1].kill();
    let successor = wait_carried(&sink, None);
    wait::until("part of the filler", 30, || {
        (frames(&sink.connections()[successor]).next_back()?.at > killed + LIMIT / 4).then_some(())
    });
    move_filler(&cluster);
    let carried = frames(&wait_end(&sink)).next_back().unwrap().at - killed;
    assert_timing!(carried.abs_diff(LIMIT) < Duration::from_secs(2), "the filler was sent for {carried:?}");
    let connections = sink.connections();
    assert!(connections.len() > successor + 1, "the drain has not moved the forward");
    assert_eq!(connections.iter().filter(|it| says_goodbye(it)).count(), 1);

    move_filler(&cluster);
    assert_eq!(sink.connections().len(), connections.len(), "a move has restarted the broadcast");
}
