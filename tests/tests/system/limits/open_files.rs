//! At the limit of open files, clients are refused, and the recording and the API continue.

use std::io::{Read as _, Write as _};
use std::iter::from_fn;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use weft_proto::rtsp::Method;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::raw::Raw;
use weft_tests::rtsp::{Player, request};
use weft_tests::server::Server;
use weft_tests::{ffmpeg, problems, wait};

use super::silent_connections::flood;
use crate::recording::files;

const OPEN_FILES: u32 = 256;

/// Starts a node that records in segments of a second.
fn start_node() -> Server {
    // Each worker has its own listeners. Without a capacity, a slow machine would refuse viewers for another reason.
    let configuration = "workers: 2\ncapacityReaders: 10000\n\
                         pathDefaults: {record: yes, recordPartDuration: 200ms, recordSegmentDuration: 1s}";
    Server::with_open_files(OPEN_FILES, configuration)
}

fn start_recording() -> (Server, Process) {
    let server = start_node();
    let publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    (server, publisher)
}

fn assert_recording_continues(server: &Server) {
    let segments = || files(&server.folder().join("recordings/cam")).len();
    let before = segments();
    wait::until("two more segments", 20, || (segments() >= before + 2).then_some(()));
    assert!(!server.process.log().contains("Too many open files"), "the node ran out of descriptors");
}

/// Returns an established RTSP connection, or `None` if it is refused.
fn viewer(server: &Server) -> Option<Raw> {
    let mut viewer = Raw::connect(server.rtsp_address()).ok()?;
    let (status, _) = viewer.ask(&request(&Method::Describe, &server.rtsp("cam"), 1, ""));
    (status == 200).then_some(viewer)
}

/// Returns an established HTTP connection, or `None` if it is refused.
fn kept_alive(address: SocketAddr) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    stream.write_all(b"GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n").ok()?;
    stream.read_exact(&mut [0]).ok()?;
    Some(stream)
}

#[test]
fn viewers_spare_the_recording_and_the_api() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher) = start_recording();
    let viewers: Vec<_> = from_fn(|| viewer(&server)).take(OPEN_FILES as usize).collect();
    assert!(viewers.len() >= 64, "only {} viewers were admitted", viewers.len());
    assert_recording_continues(&server);
    assert_eq!(server.api("/ready").status, 200);
    let port = format!("RTSP port {}", server.ports().rtsp);
    problems::wait_start(server.api_address(), "connectionsRefused", &[&port, "256 open files", "LimitNOFILE"]);

    drop(viewers);
    wait::until("a place for a viewer", 20, || viewer(&server));
    problems::wait_end(server.api_address(), "connectionsRefused");
}

#[test]
fn api_clients_spare_the_recording() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher) = start_recording();
    let clients: Vec<_> = from_fn(|| kept_alive(server.api_address())).take(OPEN_FILES as usize).collect();
    assert!(clients.len() >= 64, "only {} clients were admitted", clients.len());
    assert_recording_continues(&server);
}

#[test]
fn silent_connections_give_up_descriptors() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher) = start_recording();
    let _floods = [server.hls_address(), server.api_address()].map(|address| flood(address, 500));
    problems::wait_start(server.api_address(), "connectionsRefused", &["HLS port", "256 open files"]);
    Player::start(server.rtsp_address(), &server.rtsp("cam")).video(10);
    assert_eq!(server.api("/ready").status, 200);
    assert_recording_continues(&server);
}

/// After a restart, clients arrive before the node has made its first regular count of its own descriptors.
#[test]
fn flood_at_the_start_leaves_descriptors() {
    let _limit = Deadline::seconds(120);
    let server = start_node();
    let _floods = [server.hls_address(), server.api_address()].map(|address| flood(address, 500));
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    assert_recording_continues(&server);
}
