//! The spans of a viewer explain its wait for a late camera and a late authentication server.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use opentelemetry_proto::tonic::trace::v1::Span;
use weft_tests::auth_server::{AuthBehaviour, AuthServer};
use weft_tests::camera::Cameras;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::mock::MockServer;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{assert_timing, http, ports, signal};

use super::collector::{Collector, attribute};
use super::operations::TRACEPARENT;
use crate::cluster::edges::{play, receive};

const CAMERA_DELAY: Duration = Duration::from_secs(3);
const LOGIN_DELAY: Duration = Duration::from_secs(2);

#[test]
fn spans_add_up_to_the_wait() {
    let _limit = Deadline::seconds(120);
    let origin = Server::start();
    let _publisher =
        signal::publish(&format!("{} -an -f rtsp -rtsp_transport tcp", signal::H264), 1, &origin.rtsp("cam"));
    origin.wait_ready("cam");
    let camera = late_proxy(origin.rtsp_address());
    let logins = AuthServer::start();
    logins.behave(AuthBehaviour::Late(LOGIN_DELAY));
    let collector = Collector::start();
    let source =
        format!("source: rtsp://{}/cam, sourceOnDemand: yes, sourceNodes: [a], rtspTransport: tcp", camera.address());
    let auth = format!("authMethod: http\nauthHTTPAddress: {}\nauthHTTPExclude: [{{action: api}}]", logins.url("auth"));
    let cluster = Cluster::with(&["a", "b"].map(|name| {
        collector
            .node(name, "grpc")
            .with_all_protocols()
            .with(&auth)
            .with_path("one", &source)
            .with_path("two", &source)
    }));
    let node = &cluster.nodes[1];

    let begun = Instant::now();
    Player::start(node.rtsp_address(), &node.rtsp("one")).video(30);
    assert_explained(&collector, "one", ["describe", "first keyframe"], begun.elapsed());

    let begun = Instant::now();
    let get = |file: &str| http::fetch(node.hls_address(), "GET", &format!("/two/{file}"), TRACEPARENT, 30).unwrap();
    let index = get(get("index.m3u8").header("location").unwrap()).text();
    assert_eq!(get(index.lines().last().unwrap()).status, 200, "{index}");
    let viewer = assert_explained(&collector, "two", ["subscribe", "first playlist"], begun.elapsed());
    assert_eq!(viewer.links[0].trace_id, [0x11; 16]);
}

#[test]
fn each_viewer_learns_of_a_dead_camera() {
    let _limit = Deadline::seconds(90);
    let collector = Collector::start();
    let source =
        format!("source: 'rtsp://127.0.0.1:{}/', sourceOnDemand: yes, sourceOnDemandStartTimeout: 3s", ports::tcp());
    let cluster = Cluster::with(&[collector.node("a", "grpc").with_all_protocols().with_path("cam", &source)]);
    let hls = cluster.nodes[0].hls_address();
    for _ in 0..2 {
        thread::spawn(move || http::get(hls, "/cam/index.m3u8?cookieCheck=1"));
    }
    let line = "path cam > viewer > subscribe > start source";
    let first = collector.wait(line);
    let second = collector.wait_where(line, |span| span.parent_span_id != first.parent_span_id);
    assert_eq!(second.status.unwrap().message, "cannot connect: connection refused");
    assert_eq!(attribute(&collector.wait("path cam > viewer"), "weft.result"), "refused");
}

#[test]
fn audio_needs_no_keyframe() {
    let _limit = Deadline::seconds(90);
    let collector = Collector::start();
    let cameras = Cameras::start();
    let cluster =
        Cluster::with(&[collector.node("a", "grpc").with_path("radio", &format!("source: {}", cameras.url("one")))]);
    cluster.wait_readable("radio");
    for _ in 0..5 {
        receive(&mut play(&cluster.nodes[0], "radio"));
    }
    let served = || collector.spans().iter().filter(|span| attribute(span, "weft.result") == "served").count();
    cluster.wait("five listeners", |_| served() == 5);
}

/// Returns the viewer's span, of which two steps are named.
fn assert_explained(collector: &Collector, path: &str, [opening, last]: [&str; 2], measured: Duration) -> Span {
    let length = |span: &Span| Duration::from_nanos(span.end_time_unix_nano - span.start_time_unix_nano);
    let line = format!("path {path} > viewer@b");
    let viewer = collector.wait(&line);
    assert_eq!(attribute(&viewer, "weft.result"), "served");
    collector.wait_where(&format!("{line} > authenticate"), |span| length(span) >= LOGIN_DELAY);
    collector.wait(&format!("{line} > {last}"));
    let source = collector.wait(&format!("{line} > {opening} > open relay > serve relay@a > start source@a"));
    assert_timing!(length(&source) > CAMERA_DELAY * 9 / 10, "{source:?}");

    let steps: Duration =
        collector.spans().iter().filter(|span| span.parent_span_id == viewer.span_id).map(length).sum();
    print_figure(&format!("up to the {last}, the spans explain {steps:?} of {measured:?}"));
    assert_timing!(steps.abs_diff(measured) < measured / 10, "{collector}");
    viewer
}

/// Passes each connection on after [`CAMERA_DELAY`].
fn late_proxy(server: SocketAddr) -> MockServer {
    MockServer::start(move |client, _| {
        thread::sleep(CAMERA_DELAY);
        let server = TcpStream::connect(server)?;
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &client, &mut &server));
            io::copy(&mut &server, &mut &client).map(drop)
        })
    })
}
