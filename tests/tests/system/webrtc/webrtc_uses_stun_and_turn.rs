//! A node that is reached only where STUN and TURN servers say: WebRTC's sessions over what they have found.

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

/// A configuration with these servers. `hosts`: clients are told of the machine's own address too.
fn configuration(ports: &Ports, servers: &str, hosts: bool) -> String {
    let own = "webrtcIPsFromInterfaces: no\nwebrtcAdditionalHosts: [127.0.0.1]\n";
    let udp = |address| format!("webrtcLocalUDPAddress: {address}:{}\n", ports.ice);
    // Sound that a busy client begins with later than that is left out for good.
    let patient = "webrtcTrackGatherTimeout: 10s\n";
    let plain = ports.configuration(&format!("{patient}webrtcICEServers2: [{servers}]\n"));
    assert!(plain.contains(own) && plain.contains(&udp("127.0.0.1")));
    if hosts { plain } else { plain.replace(own, "webrtcIPsFromInterfaces: no\n").replace(&udp("127.0.0.1"), &udp("")) }
}

/// A node that clients reach only through what its servers have found.
fn hidden(servers: &str) -> Server {
    Server::configured(|ports| configuration(ports, servers, false))
}

/// Publishes what aiortc plays, over RTSP.
fn publish(server: &Server) -> Process {
    let publisher = Ffmpeg9.publish_for_ever(server, Tcp, "cam", Media::new(Video::Vp8, Audio::Opus));
    server.wait_ready("cam");
    publisher
}

/// Waits until this end of the first session's way is of this kind.
fn wait_kind(server: &Server, kind: &str) -> Value {
    wait::until(format_args!("a session over {kind}"), 20, || {
        let found = server.webrtc_sessions().into_iter().next()?;
        found["localCandidate"].as_str()?.starts_with(&format!("{kind}/udp/")).then_some(found)
    })
}

/// The candidates of the answer that a client got.
fn candidates(client: &Aiortc) -> Vec<String> {
    let said = client.wait_for("an answer", 20, |said| said["answer"].is_string());
    let answer = said["answer"].as_str().expect("a text").to_owned();
    answer.lines().filter_map(|line| line.strip_prefix("a=candidate:")).map(str::to_owned).collect()
}

#[test]
fn a_node_is_reached_where_a_stun_server_sees_it() {
    let _limit = Deadline::seconds(120);
    let stun = Turn::start();
    let server = hidden(&stun.stun());
    let _publisher = publish(&server);
    let reader = Aiortc::read(&server.whep("cam"));
    let told = candidates(&reader);
    let [only] = &told[..] else { panic!("{told:?}") };
    let (at, base) = (format!(" 127.0.0.1 {} typ srflx", server.ports().ice), format!("rport {}", server.ports().ice));
    assert!(only.contains(&at) && only.ends_with(&base) && only.contains(" raddr 127.0.0.1 "), "{only}");
    reader.wait_for("pictures", 30, |said| said["frames"].as_u64() >= Some(50));
    wait_kind(&server, "srflx");
}

#[test]
fn servers_for_clients_only_are_not_asked() {
    let _limit = Deadline::seconds(60);
    let stun = UdpSocket::bind("127.0.0.1:0").expect("bind a port");
    stun.set_nonblocking(true).expect("set an option");
    let url = format!("stun:{}", stun.local_addr().expect("an address"));
    let server = Server::configured(|ports| configuration(ports, &format!("{{url: '{url}', clientOnly: yes}}"), true));
    let _publisher = publish(&server);
    let reader = Aiortc::read(&server.whep("cam"));
    reader.wait_for("pictures", 30, |said| said["frames"].as_u64() >= Some(25));
    wait_kind(&server, "host");
    let asked = stun.recv_from(&mut [0; 100]).map_err(|error| error.kind());
    assert_eq!(asked, Err(std::io::ErrorKind::WouldBlock), "the node has asked");
}

#[test]
fn servers_may_change_while_a_node_runs() {
    let _limit = Deadline::seconds(120);
    let stun = Turn::start();
    let server = Server::configured(|ports| configuration(ports, "", false));
    let _publisher = publish(&server);
    server.rewrite(&configuration(&server.ports(), &stun.stun(), false));
    server.wait_log(&["the public media address is"]);
    let reader = Aiortc::read(&server.whep("cam"));
    assert!(candidates(&reader).iter().any(|one| one.contains("typ srflx")));
}

fn relayed(more: &str) {
    let _limit = Deadline::seconds(150);
    let turn = Turn::start();
    let server = hidden(&turn.turn(more, PASSWORD));
    let publisher = Aiortc::publish(&server.whip("cam"), "h264", "opus");
    server.wait_ready("cam");
    let told = candidates(&publisher);
    assert!(matches!(&told[..], [only] if only.contains(" udp ") && only.contains(" typ relay raddr ")), "{told:?}");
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
    assert!(log.contains("CHANNEL_BIND processed, success"), "media goes over channels; coturn said:\n{log}");
}

#[test]
fn media_goes_both_ways_through_a_turn_server() {
    relayed("");
}

#[test]
fn a_turn_server_is_reached_by_tcp_as_well() {
    relayed("?transport=tcp");
}

#[test]
fn a_turn_server_that_refuses_is_named_and_nobody_else_suffers() {
    let _limit = Deadline::seconds(120);
    let turn = Turn::start();
    let server = Server::configured(|ports| configuration(ports, &turn.turn("", "a guess"), true));
    let _publisher = publish(&server);
    let url = format!("turn:127.0.0.1:{}", turn.port());
    server.wait_log(&["WAR", &url, "wrong user or password"]);
    let reader = Aiortc::read(&server.whep("cam"));
    reader.wait_for("pictures", 30, |said| said["frames"].as_u64() >= Some(50));
    wait_kind(&server, "host");
    let told = candidates(&reader);
    assert!(told.iter().all(|one| one.contains("typ host")), "{told:?}");
}

#[test]
fn a_turn_server_that_comes_back_is_used_again() {
    let _limit = Deadline::seconds(180);
    let mut turn = Turn::start();
    let server = hidden(&turn.turn("", PASSWORD));
    let _publisher = publish(&server);
    let first = Aiortc::read(&server.whep("cam"));
    first.wait_for("pictures", 30, |said| said["frames"].as_u64() >= Some(50));
    let allocated = || server.process.log().matches("media is relayed at").count();
    assert_eq!(allocated(), 1, "one allocation for all sessions");
    turn.kill();
    server.wait_log(&["TURN server", "will retry"]);
    turn.start_again();
    wait::until("another allocation", 60, || (allocated() == 2).then_some(()));
    let second = Aiortc::read(&server.whep("cam"));
    second.wait_for("pictures", 30, |said| said["frames"].as_u64() >= Some(50));
    wait::until("a session over relay", 20, || {
        let all = server.webrtc_sessions();
        let newest = all.last()?;
        newest["localCandidate"].as_str()?.starts_with("relay/udp/").then_some(())
    });
}
