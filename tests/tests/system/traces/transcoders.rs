//! A transcoder appears in the trace of its original.

use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::rtsp::Player;
use weft_tests::signal;
use weft_tests::urls::Urls as _;

use super::collector::{Collector, attribute};

#[test]
fn start_is_a_span() {
    let _limit = Deadline::seconds(120);
    let collector = Collector::start();
    let setup = collector.node("a", "grpc").with("transcodeEncoder: software").with_path("cam", "transcode: [60p]");
    let cluster = Cluster::with(&[setup]);
    let (node, options) = (&cluster.nodes[0], format!("{} -an -f rtsp -rtsp_transport tcp", signal::H264));
    let _publisher = signal::publish(&options, 1, &node.rtsp("cam"));
    cluster.wait_readable("cam");
    let _reader = Player::start(node.rtsp_address(), &node.rtsp("cam?rendition=60p"));
    assert_eq!(collector.wait("path cam > viewer@a > start transcoder@a").links.len(), 1);
    let span = collector.wait("path cam > transcode@a");
    assert_eq!([attribute(&span, "weft.outputs"), attribute(&span, "weft.encoder")], ["60p", "libx264"]);
}
