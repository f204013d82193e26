//! Media over QUIC in Chromium: Weft's player and pages, and the clients of other projects. The steps are in
//! `tests/browser/moq.mjs`, `tests/browser/moq-peers.mjs` and `tests/browser/moq-delay.mjs`.

use std::process::Command;

use serde_json::Value;
use weft_tests::browser::{Browser, Role, finish_script, number, screenshot, script};
use weft_tests::clients::{Client, Transport};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{decoded, namespace, ports, srt, tools};

use super::MoqPorts;

const USERS: &str = "authInternalUsers:
  - {user: any, permissions: [{action: api}, {action: data}, {action: publish, path: '~^(live|private)/'},
                              {action: read, path: '~^(live/|studio)'}]}
  - {user: viewer, pass: secret, permissions: [{action: read}]}
  - {user: author, pass: secret, permissions: [{action: publish}]}
pathDefaults: {data: [boxes]}";

/// The clients of `moq-peers.mjs` that read.
const READERS: [&str; 2] = ["watch", "shaka"];

/// A node with MoQ, and the address of its TCP and UDP ports.
fn setup(name: &str) -> (Setup, String) {
    let moq = MoqPorts::free();
    (moq.enable(Setup::new(name).with_all_protocols()), format!("127.0.0.1:{}", moq.web))
}

fn run_steps(setup: Setup, moq_address: &str, steps: &[&str]) {
    let _limit = Deadline::seconds(240);
    let cluster = Cluster::with(&[setup.with(USERS)]);
    let node = &cluster.nodes[0];
    let mut command = script("moq.mjs");
    command.arg(format!("http://{}", node.hls_address())).arg(format!("https://{moq_address}"));
    command.arg(format!("rtmp://{}", node.rtmp_address())).arg(tools::ffmpeg9());
    command.arg(tools::target().join("screenshots")).args(steps);
    finish_script(command, 220);
}

/// Drops the packets that match an expression of nftables. It must be called within a namespace.
fn drop_packets(matching: &str) {
    let chain = format!("chain input {{ type filter hook input priority 0; {matching} counter drop; }}");
    tools::run(Command::new("nft").arg(format!("table inet test {{ {chain}; }}")));
}

fn assert_packets_dropped() {
    let rules = tools::run(Command::new("nft").arg("list ruleset"));
    assert!(rules.contains("counter packets") && !rules.contains("packets 0 "), "nothing was dropped: {rules}");
}

#[test]
fn player_shows_b_frames_with_aac_and_data() {
    let (setup, address) = setup("a");
    run_steps(setup, &address, &["plays"]);
}

#[test]
fn long_player_follows_its_stream() {
    let (setup, address) = setup("a");
    run_steps(setup, &address, &["troubles", "changes", "delay", "left-out", "canvas"]);
}

#[test]
fn long_pages_publish_and_play() {
    let (setup, address) = setup("a");
    run_steps(setup, &address, &["pages"]);
}

#[test]
fn long_player_falls_back_without_moq() {
    run_steps(Setup::new("a").with_all_protocols(), "unused", &["falls-back"]);
}

#[test]
fn long_player_falls_back_without_udp() {
    namespace::alone(|| {
        let (setup, address) = setup("a");
        let (_, port) = address.split_once(':').unwrap();
        drop_packets(&format!("udp dport {port}"));
        run_steps(setup, &address, &["falls-back"]);
        assert_packets_dropped();
    });
}

/// Waits until each reader has decoded five more seconds of video, and has got further with its audio.
fn wait_progress(browser: &Browser, before: &Value) -> Value {
    let state = browser.wait_for("video and audio in both readers", 60, |state| {
        let has_progress = |reader: &&str| {
            let more = |name| number(&state[reader], name) - number(&before[reader], name);
            more("frames") > 125.0 && more("audio") > 0.0 && more("time") > 0.0 && state[reader]["width"] == 320
        };
        READERS.iter().all(has_progress) || state["say"] != ""
    });
    assert_eq!(state["say"], "");
    state
}

#[test]
fn long_other_players_outlast_the_owner() {
    let _limit = Deadline::seconds(240);
    let camera = Server::start();
    let media = Media::new(Video::H264Reordered, Audio::Aac);
    let _publisher = Client::Ffmpeg9.publish_looping(&camera, Transport::Tcp, "cam", media);
    camera.wait_ready("cam");
    let keys = format!("source: '{}?start=live', sourceNodes: [a, b], sourceStandby: yes", camera.rtsp("cam"));
    let (reading_node, address) = setup("c");
    let setups = [setup("a").0, setup("b").0, reading_node].map(|setup| setup.with_path("cam", &keys));
    let mut cluster = Cluster::with_real_timers(&setups);
    cluster.wait_readable("cam");
    let browser = Browser::start(&["moq-peers.mjs", "read", &address, "cam"], &screenshot("moq-readers"));
    wait_progress(&browser, &Value::Null);

    let owner = cluster.wait_owned("cam");
    cluster.wait_standby("cam", 1 - owner);
    cluster.nodes[owner].kill();
    cluster.wait("the takeover", |cluster| {
        cluster.owner(2, "cam").and_then(|it| it.0).as_ref() == Some(&cluster.nodes[1 - owner].name)
    });
    // The first wait may still be met by buffered audio.
    let resumed = wait_progress(&browser, &browser.state().unwrap());
    wait_progress(&browser, &resumed);
}

#[test]
fn long_other_publisher_plays_everywhere() {
    let _limit = Deadline::seconds(240);
    let srt_port = ports::udp();
    let (publishing_node, address) = setup("a");
    let reading_node = Setup::new("b")
        .with_all_protocols()
        .with_variable("WEFT_SRT", "yes")
        .with_variable("WEFT_SRTADDRESS", &format!("127.0.0.1:{srt_port}"));
    let cluster = Cluster::with(&[publishing_node, reading_node]);
    let path = "live/cam";
    let publisher = Browser::start(&["moq-peers.mjs", "publish", &address, path], &screenshot("moq-publisher"));
    publisher.wait_for("a connection", 60, |state| state["status"] == "connected");
    cluster.wait_readable(path);
    let node = &cluster.nodes[1];
    print_figure(&format!("@moq/publish sends {}", node.ask(&format!("/v3/paths/get/{path}"))["tracks"]));
    for url in [node.rtsp(path), node.rtmp(path), node.hls(path), srt::url(srt_port, &format!("read:{path}"))] {
        decoded::wait(&url, 25, 25);
    }
    let page = format!("{}/{path}/?muted=false", node.webrtc());
    let reader = Browser::open_webrtc(Role::Read, &page, &screenshot("moq-to-webrtc"));
    reader.wait_for("video and audio over WebRTC", 60, |state| {
        state["transport"] == "webrtc" && number(state, "shown") > 25.0 && number(state, "level") > 0.0
    });
}

#[test]
#[ignore = "a measurement"]
fn delay_to_the_screen() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(500);
        namespace::add_uplink();
        // Otherwise several packets would pass the filter as one.
        tools::run(Command::new("ip").args("link set lo gso_max_segs 1".split(' ')));
        let cluster = Cluster::with(&[setup("a").0]);
        let node = &cluster.nodes[0];
        let folder = tempfile::tempdir().unwrap();
        let measure = |title| {
            print_figure(title);
            let mut command = script("moq-delay.mjs");
            command.arg(format!("http://{}", node.hls_address())).arg(format!("rtmp://{}", node.rtmp_address()));
            command.arg(tools::ffmpeg9()).arg(folder.path());
            finish_script(command, 240);
        };
        measure("without loss");
        let rtmp = node.rtmp_address().port();
        drop_packets(&format!("th sport != {rtmp} th dport != {rtmp} numgen random mod 100 < 2"));
        measure("with 2 % loss in each direction");
        assert_packets_dropped();
    });
}
