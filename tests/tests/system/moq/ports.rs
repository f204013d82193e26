//! The server's ports and its certificate.

use std::net::{SocketAddr, UdpSocket};

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::NumberedPublisher;
use weft_tests::server::Server;
use weft_tests::{http, problems, wait};

use super::{MoqPorts, read, wait_items};

#[test]
fn listens_only_when_switched_on() {
    let _limit = Deadline::seconds(60);
    let moq = MoqPorts::free();
    let server = Server::configured(|ports| moq.configuration(ports, "", "").replace("moq: yes\n", ""));
    for port in [moq.web, moq.quic] {
        UdpSocket::bind(("127.0.0.1", port)).unwrap();
    }
    assert_eq!(server.api("/v3/moqsessions/list").status, 404);
    assert_eq!(http::fetch(server.hls_address(), "GET", "/cam/moq.json", "", 20).unwrap().status, 404);
}

#[test]
fn taken_port_is_a_problem_until_a_reload() {
    let _limit = Deadline::seconds(120);
    let moq = MoqPorts::free();
    let _holder = UdpSocket::bind(("127.0.0.1", moq.quic)).unwrap();
    let server = Server::configured(|ports| moq.configuration(ports, "", ""));
    problems::wait_start(server.api_address(), "portTaken", &["moqQUICAddress"]);
    let _publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    let mut earlier = read(&moq.webtransport("cam"), "");
    wait_items(&mut earlier, "video0", 5);

    let moved = MoqPorts { quic: weft_tests::ports::udp(), ..moq };
    server.rewrite(&moved.configuration(&server.ports(), "", ""));
    problems::wait_end(server.api_address(), "portTaken");
    for url in [moved.native("cam"), moved.webtransport("cam")] {
        wait_items(&mut read(&url, ""), "video0", 5);
    }
    wait_items(&mut earlier, "video0", 5);
}

#[test]
fn switching_off_ends_sessions_and_frees_the_ports() {
    let _limit = Deadline::seconds(120);
    let (server, moq) = MoqPorts::server("", "");
    let _publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    let mut reader = read(&moq.native("cam"), "");
    wait_items(&mut reader, "video0", 5);

    let on = moq.configuration(&server.ports(), "", "");
    server.rewrite(&on.replace("moq: yes", "moq: no"));
    reader.wait(20);
    wait::until("the port to be free", 20, || UdpSocket::bind(("127.0.0.1", moq.quic)).ok().map(drop));
    server.rewrite(&on);
    wait::until("the server", 20, || (server.api("/v3/moqsessions/list").status == 200).then_some(()));
    wait_items(&mut read(&moq.native("cam"), ""), "video0", 5);
}

#[test]
fn pages_learn_the_port_and_the_fingerprint() {
    let _limit = Deadline::seconds(60);
    let (server, moq) = MoqPorts::server("", "");
    let fingerprint = moq.fingerprint();
    assert_eq!(fingerprint.len(), 64, "{fingerprint}");
    for address in [server.hls_address(), server.webrtc_address()] {
        let answer = http::fetch(address, "GET", "/live/cam/moq.json", "", 20).unwrap();
        let body: Value = serde_json::from_slice(&answer.body).unwrap();
        assert_eq!(body, json!({"port": moq.web, "fingerprint": fingerprint}));
    }
    let pages = SocketAddr::from(([127, 0, 0, 1], moq.web));
    assert_eq!(http::fetch(pages, "GET", "/cam/?user=a&pass=b", "", 20).unwrap().status, 307, "it is not HTTPS");
}

#[test]
fn garbage_does_not_disturb_a_reader() {
    let _limit = Deadline::seconds(120);
    let (server, moq) = MoqPorts::server("", "");
    let _publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    let mut reader = read(&moq.native("cam"), "");
    wait_items(&mut reader, "video0", 5);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for number in 0..2000_usize {
        // Every other one has the header of an initial packet.
        let mut packet = Vec::from_iter((0..1200).map(|index| (index * number / 7) as u8));
        packet[..6].copy_from_slice(if number % 2 == 0 { b"\xc0\0\0\0\x01\x08" } else { b"\x40weft!" });
        socket.send_to(&packet, ("127.0.0.1", [moq.web, moq.quic][number / 2 % 2])).unwrap();
    }
    wait_items(&mut reader, "video0", 25);
    wait_items(&mut read(&moq.webtransport("cam"), ""), "video0", 5);
}
