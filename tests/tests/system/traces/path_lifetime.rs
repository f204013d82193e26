//! ffmpeg publishes on one node, Chromium reads on another, the first is killed, and a standby on the third takes over.

use opentelemetry_proto::tonic::trace::v1::Span;
use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::camera::Cameras;
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::numbered::StrictReader;
use weft_tests::urls::Urls as _;
use weft_tests::{assert_timing, wait};

use super::collector::{Collector, ancestors, attribute};

#[test]
fn trace_spans_three_nodes_and_failover() {
    let _limit = Deadline::seconds(240);
    let collector = Collector::start();
    let nodes = [("a", "grpc"), ("b", "http/protobuf"), ("c", "grpc")];
    let mut cluster =
        Cluster::with_real_timers(&nodes.map(|(name, protocol)| collector.node(name, protocol).with_all_protocols()));
    let media = Media::new(Video::Vp8, Audio::Opus);
    let _publisher = Ffmpeg.publish_looping(&cluster.nodes[0], Tcp, "cam?key=hunter2", media);
    collector.wait("path cam > publish@a > claim@a > commit");
    collector.wait("path cam > publish@a > first frame@a");

    let reader =
        Browser::open_webrtc(Role::Read, &format!("{}/cam/", cluster.nodes[2].webrtc()), &screenshot("traced"));
    reader.wait_for("video frames", 60, |state| number(state, "shown") > 0.0);
    collector.wait("path cam > viewer@c > subscribe@c > open relay@c > serve relay@a");
    collector.wait("path cam > viewer@c > subscribe@c > first frame out@c");
    collector.wait("path cam > viewer@c > first keyframe@c");

    let _standby = Ffmpeg.publish_looping(&cluster.nodes[1], Tcp, "cam?standby=1", media);
    collector.wait_where("path cam > commit", |span| attribute(span, "weft.entry").contains("is a standby for"));
    cluster.nodes[0].kill();
    collector.wait("path cam > takeover@b");
    collector.wait("path cam > open relay@c > serve relay@b");
    collector.wait_where("path cam > open relay@c", |span| attribute(span, "weft.peer") == "b");
    collector.wait("path cam > open relay@c > first frame relayed@c");
    let shown = number(&reader.state().unwrap(), "shown");
    reader.wait_for("video from the standby", 60, |state| number(state, "shown") > shown + 10.0);

    let (life, failover) = (collector.wait("path cam"), collector.wait("failover from a > outage cam@b"));
    assert_eq!((&failover.links[0].trace_id, &failover.links[0].span_id), (&life.trace_id, &life.span_id));
    collector
        .wait_where("path cam > new owner@b", |span| span.links.iter().any(|link| link.trace_id == failover.trace_id));
    assert_one_failover(&collector, &failover);
    wait::until(format_args!("one connected trace:\n{collector}"), 30, || {
        let spans = collector.spans();
        let mut of_path =
            spans.iter().filter(|span| attribute(span, "weft.path") == "cam" && span.trace_id != failover.trace_id);
        of_path.all(|span| span.trace_id == life.trace_id && ancestors(span, &spans)[0] != "?").then_some(())
    });
    let everything = format!("{:?}", collector.spans());
    assert!(!everything.contains("hunter2") && !everything.contains("place."), "{everything}");
    print_figure(&collector.to_string());
}

#[test]
fn outage_starts_at_last_relayed_frame() {
    let _limit = Deadline::seconds(120);
    let collector = Collector::start();
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(|name| collector.node(name, "grpc")));
    let _publishers = [cluster.publish_numbered(0, "cam", 1), cluster.publish_numbered(1, "cam?standby=1", 2)];
    cluster.wait_standby("cam", 1);
    let mut reader = StrictReader::start(cluster.nodes[1].rtsp_address(), "cam");
    reader.read_from(1, 10).unwrap();
    cluster.nodes[0].kill();
    assert_eq!(attribute(&collector.wait("failover from a > outage cam@b"), "weft.since"), "last frame");
}

#[test]
fn failover_names_the_paths_that_stay_silent() {
    let _limit = Deadline::seconds(120);
    let collector = Collector::start();
    let cameras = Cameras::start();
    let setup = |name| collector.node(name, "grpc").with_path("pulled", &format!("source: {}", cameras.url("one")));
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    cluster.wait_readable("pulled");
    let owner = cluster.wait_owned("pulled");
    let other = (owner + 1) % 3;
    let _publishers = [(owner, "pushed"), (owner, "kept"), (other, "kept?standby=1")]
        .map(|(node, path)| cluster.publish_numbered(node, path, 1));
    cluster.wait_standby("kept", other);
    cameras.turn_off();
    cluster.nodes[owner].kill();

    let root = format!("failover from {}", ["a", "b", "c"][owner]);
    collector.wait(&format!("{root} > outage kept"));
    for (path, reason) in [("pushed", "no publisher"), ("pulled", "its source delivers nothing")] {
        let span = collector.wait(&format!("{root} > not resumed {path}"));
        assert!(span.status.unwrap().message.contains(reason));
    }
    assert_eq!(collector.spans().iter().filter(|span| span.name.starts_with("not resumed")).count(), 2, "{collector}");
}

/// Asserts that promoting the standby and declaring the node down share a trace, and that the steps fill the outage.
fn assert_one_failover(collector: &Collector, outage: &Span) {
    let is_down = |span: &Span| span.trace_id == outage.trace_id && attribute(span, "weft.entry").ends_with(" is down");
    assert!(attribute(&collector.wait_where("failover from a > commit", is_down), "weft.entry").starts_with("a."));
    let roots =
        collector.spans().into_iter().filter(|span| span.name == "failover from a" && span.trace_id == outage.trace_id);
    let [root] = &roots.collect::<Vec<_>>()[..] else { panic!("not one root:\n{collector}") };
    for span in [root, outage] {
        assert!(attribute(span, "weft.peer") == "a" && !span.status.as_ref().unwrap().message.is_empty(), "{span:?}");
    }
    let steps = ["detection", "commit", "takeover"]
        .map(|step| collector.wait(&format!("failover from a > outage cam > {step}")));
    let length = |span: &Span| span.end_time_unix_nano - span.start_time_unix_nano;
    let unexplained = length(outage).abs_diff(steps.iter().map(length).sum());
    assert_timing!(length(&steps[0]) > 0 && unexplained < 50_000_000, "{outage:?}\n{steps:?}");
}
