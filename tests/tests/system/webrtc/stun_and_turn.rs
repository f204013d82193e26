//! WebRTC sessions with a node that is reachable only at addresses obtained through STUN or TURN.

use std::net::UdpSocket;

use serde_json::Value;
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::rtc::Aiortc;
use weft_tests::server::{Ports, Server};
use weft_tests::turn::{PASSWORD, Turn};
use weft_tests::urls::Urls as _;
use weft_tests::wait;

/// Returns a configuration with these ICE servers. With `hosts`, the node also offers its host candidates.
fn configuration(ports: &Ports, servers: &str, hosts: bool) -> String {
    let own = "webrtcIPsFromInterfaces: no\nwebrtcAdditionalHosts: [127.0.0.1]\n";
    let udp = |address| format!("webrtcLocalUDPAddress: {address}:{}\n", ports.ice);
    // A busy client may start its audio late, and a track that misses this timeout is dropped permanently.
    let gather_timeout = "webrtcTrackGatherTimeout: 10s\n";
    let plain = ports.configuration(&format!("{gather_timeout}webrtcICEServers2: [{servers}]\n"));
    assert!(plain.contains(own) && plain.contains(&udp("127.0.0.1")));
    if hosts { plain } else { plain.replace(own, "webrtcIPsFromInterfaces: no\n").replace(&udp("127.0.0.1"), &udp("")) }
}

/// Starts a node that offers no host candidates.
fn without_host_candidates(servers: &str) -> Server {
    Server::configured(|ports| configuration(ports, servers, false))
}

/// Publishes a stream over RTSP that aiortc can play.
fn publish(server: &Server) -> Process {
    let publisher = Ffmpeg9.publish_looping(server, Tcp, "cam", Media::new(Video::Vp8, Audio::Opus));
    server.wait_ready("cam");
    publisher
}

/// Waits until the first session's local candidate is of this type.
fn wait_kind(server: &Server, kind: &str) -> Value {
    wait::until(format_args!("a session over {kind}"), 20, || {
        let found = server.webrtc_sessions().into_iter().next()?;
        found["localCandidate"].as_str()?.starts_with(&format!("{kind}/udp/")).then_some(found)
    })
}

/// Returns the candidates in the SDP answer that a client received.
fn candidates(client: &Aiortc) -> Vec<String> {
    let status = client.wait_for("an SDP answer", 20, |status| status["answer"].is_string());
    let answer = status["answer"].as_str().expect("a text").to_owned();
    answer.lines().filter_map(|line| line.strip_prefix("a=candidate:")).map(str::to_owned).collect()
}

#[test]
fn reachable_at_stun_address() {
    let _limit = Deadline::seconds(120);
    let stun = Turn::start();
    let server = without_host_candidates(&stun.stun());
    let _publisher = publish(&server);
    let reader = Aiortc::read(&server.whep("cam"));
    let offered = candidates(&reader);
    let [only] = &offered[..] else { panic!("{offered:?}") };
    let (at, base) = (format!(" 127.0.0.1 {} typ srflx", server.ports().ice), format!("rport {}", server.ports().ice));
    assert!(only.contains(&at) && only.ends_with(&base) && only.contains(" raddr 127.0.0.1 "), "{only}");
    reader.wait_for("video frames", 30, |status| status["frames"].as_u64() >= Some(50));
    wait_kind(&server, "srflx");
}

#[test]
fn client_only_servers_are_not_contacted() {
    let _limit = Deadline::seconds(60);
    let stun = UdpSocket::bind("127.0.0.1:0").expect("bind a port");
    stun.set_nonblocking(true).expect("set an option");
    let url = format!("stun:{}", stun.local_addr().expect("an address"));
    let server = Server::configured(|ports| configuration(ports, &format!("{{url: '{url}', clientOnly: yes}}"), true));
    let _publisher = publish(&server);
    let reader = Aiortc::read(&server.whep("cam"));
    reader.wait_for("video frames", 30, |status| status["frames"].as_u64() >= Some(25));
    wait_kind(&server, "host");
    let received = stun.recv_from(&mut [0; 100]).map_err(|error| error.kind());
    assert_eq!(received, Err(std::io::ErrorKind::WouldBlock), "the node contacted the STUN server");
}

#[test]
fn ice_servers_are_reloaded() {
    let _limit = Deadline::seconds(120);
    let stun = Turn::start();
    let server = Server::configured(|ports| configuration(ports, "", false));
    let _publisher = publish(&server);
    server.rewrite(&configuration(&server.ports(), &stun.stun(), false));
    server.wait_log(&["the public media address is"]);
    let reader = Aiortc::read(&server.whep("cam"));
    assert!(candidates(&reader).iter().any(|one| one.contains("typ srflx")));
}

fn check_relayed(more: &str) {
    let _limit = Deadline::seconds(150);
    let turn = Turn::start();
    let server = without_host_candidates(&turn.turn(more, PASSWORD));
    let publisher = Aiortc::publish(&server.whip("cam"), "h264", "opus");
    server.wait_ready("cam");
    let offered = candidates(&publisher);
    assert!(
        matches!(&offered[..], [only] if only.contains(" udp ") && only.contains(" typ relay raddr ")),
        "{offered:?}"
    );
    wait_kind(&server, "relay");
    let reader = Aiortc::read(&server.whep("cam"));
    let frames = reader.wait_played(50, 30)["frames"].as_u64().unwrap_or_default();
    let bytes = |counter: &str| server.webrtc_sessions().iter().filter_map(|one| one[counter].as_u64()).max();
    let before = (bytes("inboundBytes"), bytes("outboundBytes"));
    reader.wait_played(frames + 50, 30);
    assert!(bytes("inboundBytes") > before.0 && bytes("outboundBytes") > before.1, "{:?}", server.webrtc_sessions());
    let all = server.webrtc_sessions();
    let is_relayed =
        |one: &Value| one["localCandidate"].as_str().is_some_and(|local| local.starts_with("relay/udp/127.0.0.1/"));
    assert!(all.len() == 2 && all.iter().all(is_relayed), "{all:?}");
    let log = turn.log();
    assert!(log.contains("CHANNEL_BIND processed, success"), "media should use TURN channels; coturn's log:\n{log}");
}

#[test]
fn turn_relays_both_directions() {
    check_relayed("");
}

#[test]
fn turn_over_tcp() {
    check_relayed("?transport=tcp");
}

#[test]
fn turn_rejection_is_logged_and_harmless() {
    let _limit = Deadline::seconds(120);
    let turn = Turn::start();
    let server = Server::configured(|ports| configuration(ports, &turn.turn("", "a guess"), true));
    let _publisher = publish(&server);
    let url = format!("turn:127.0.0.1:{}", turn.port());
    server.wait_log(&["WAR", &url, "wrong user or password"]);
    let reader = Aiortc::read(&server.whep("cam"));
    reader.wait_for("video frames", 30, |status| status["frames"].as_u64() >= Some(50));
    wait_kind(&server, "host");
    let offered = candidates(&reader);
    assert!(offered.iter().all(|one| one.contains("typ host")), "{offered:?}");
}

#[test]
fn reallocates_after_turn_restart() {
    let _limit = Deadline::seconds(180);
    let mut turn = Turn::start();
    let server = without_host_candidates(&turn.turn("", PASSWORD));
    let _publisher = publish(&server);
    let first = Aiortc::read(&server.whep("cam"));
    first.wait_for("video frames", 30, |status| status["frames"].as_u64() >= Some(50));
    let allocated = || server.process.log().matches("media is relayed at").count();
    assert_eq!(allocated(), 1, "one allocation for all sessions");
    turn.kill();
    server.wait_log(&["TURN server", "will retry"]);
    turn.start_again();
    wait::until("another allocation", 60, || (allocated() == 2).then_some(()));
    let second = Aiortc::read(&server.whep("cam"));
    second.wait_for("video frames", 30, |status| status["frames"].as_u64() >= Some(50));
    wait::until("a session over relay", 20, || {
        let all = server.webrtc_sessions();
        let newest = all.last()?;
        newest["localCandidate"].as_str()?.starts_with("relay/udp/").then_some(())
    });
}
