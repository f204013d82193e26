//! Connections that send nothing make way for new clients, and for those that are logging in.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use weft_tests::deadline::Deadline;
use weft_tests::raw::Raw;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, http, problems, wait};

/// Opens silent connections from a hundred addresses, so that none reaches its own limit.
pub(super) fn flood(port: SocketAddr, count: usize) -> Vec<Raw> {
    let addresses = (1..=100).cycle().map(|host| Ipv4Addr::new(127, 0, 1, host));
    addresses.take(count).map(|own| Raw::connect_from(own, port).unwrap()).collect()
}

fn is_closed(connection: &mut Raw) -> bool {
    connection.is_closed_within(Duration::from_millis(1))
}

#[test]
fn flooded_ports_admit_new_clients() {
    let _limit = Deadline::seconds(120);
    // Without a capacity, a node that the flood slows down is full, and refuses the viewer.
    let server = Server::with("capacityReaders: 10000");
    let _publisher = ffmpeg::publish(&server, "cam", 1);
    server.wait_ready("cam");
    let mut floods = [server.hls_address(), server.webrtc_address()].map(|port| flood(port, 2200));
    wait::until("the flood to reach a limit", 8, || {
        let flood = &mut floods[1];
        (flood[..10].iter_mut().any(is_closed) || flood[2190..].iter_mut().any(is_closed)).then_some(())
    });
    Player::start(server.rtsp_address(), &server.rtsp("cam")).video(10);
    assert_eq!(http::get(server.hls_address(), "/cam/").unwrap().status, 200);

    let port = format!("HLS port {}", server.ports().hls);
    let problem =
        problems::wait_start(server.api_address(), "connectionsRefused", &[&port, "WebRTC port", "2048 connections"]);
    assert!(!problem.to_string().contains("RTSP"), "{problem}");
    problems::wait_end(server.api_address(), "connectionsRefused");
    let newest = floods[0].last_mut().unwrap();
    assert!(newest.is_closed_within(Duration::from_secs(10)), "the time for the first request is over");
}

/// The clients of a proxy share its address with the flood.
#[test]
fn logins_outlast_a_flood_from_their_address() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("rtmpTrustedProxies: [127.0.0.1]");
    let tls_address = SocketAddr::from((Ipv4Addr::LOCALHOST, server.ports().rtsps));
    let proxy_header = b"PROXY TCP4 192.0.2.1 127.0.0.1 5000 1935\r\n";
    // For each port, what precedes the bytes of every client, and the start of a login.
    let cases: [(SocketAddr, &[u8], &[u8]); 4] = [
        (server.rtsp_address(), b"", b"DESCRIBE rtsp://"),
        (tls_address, b"", b"\x16\x03\x01"),
        (server.hls_address(), b"", b"GET /cam/"),
        (server.rtmp_address(), proxy_header, b"\x03"),
    ];
    for (port, header, login) in cases {
        let connect = |first_bytes: &[u8]| {
            let mut connection = Raw::connect(port).unwrap();
            connection.send(&[header, first_bytes].concat());
            connection
        };
        let mut logging_in = connect(login);
        let mut silent: Vec<_> = (0..400).map(|_| connect(b"")).collect();
        // Which of the first goes depends on the order in which the workers accept them.
        let what = format!("an old connection to {port} to make way");
        wait::until(what, 8, || silent[..50].iter_mut().any(is_closed).then_some(()));
        assert!(!is_closed(&mut logging_in), "{port} dropped a login");
    }
}
