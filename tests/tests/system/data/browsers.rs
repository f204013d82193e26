//! Players pair messages with their frames, change the language and show captions. The steps are in
//! `tests/browser/data.mjs` and `tests/browser/languages.mjs`.

use std::process::Command;

use serde_json::json;
use weft_tests::browser::{finish_script, script};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::{namespace, tools, wait};

use super::embedded::Programme;
use super::renditions::publish;
use super::{Drone, setup};
use crate::moq::MoqPorts;
use crate::recording::playback_address;

const LOSS_PERCENT: u8 = 5;

/// The players use node `b`. Its link to the publisher's node and its links to them lose packets in both directions.
#[test]
fn messages_meet_their_frames_in_browser() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(280);
        namespace::add_uplink();
        let drone = Drone::start();
        let keys = format!("{}, record: yes", drone.keys());
        let (playback, playback_keys) = playback_address();
        let cluster = Cluster::with(&[setup("a", &keys), setup("b", &keys).with(&playback_keys)]);
        cluster.wait_readable("cam");
        let node = &cluster.nodes[1];
        for plane in ["control", "webrtc"] {
            let loss = f64::from(LOSS_PERCENT) / 100.0;
            let fault = json!({"peer": "*", "plane": plane, "loss": loss, "durationSeconds": 280});
            let answer = node.send("POST", "/cluster/faults", &fault);
            assert_eq!(answer.status, 200, "{}", answer.body);
        }
        lose_tcp_packets(&format!("{}, {}", node.hls_address().port(), playback.port()));

        let mut command = script("data.mjs");
        let addresses = [node.hls_address(), playback, node.api_address(), cluster.nodes[0].hls_address()];
        command.args(addresses.map(|address| format!("http://{address}")));
        command.arg(tools::target().join("screenshots"));
        finish_script(command, 260);
        let rules = tools::run(Command::new("nft").arg("list ruleset"));
        assert!(rules.contains("counter packets") && !rules.contains("packets 0 "), "nothing was lost: {rules}");
    });
}

#[test]
fn messages_outlast_reconnects_in_browser() {
    let _limit = Deadline::seconds(200);
    let cluster = Cluster::with(&["a", "b"].map(|name| setup(name, "")));
    let rtsp = cluster.nodes[0].rtsp_address();
    let mut command = script("data-reconnects.mjs");
    let addresses = [cluster.nodes[1].hls_address(), cluster.nodes[0].api_address()];
    command.args(addresses.map(|address| format!("http://{address}")));
    command.arg(tools::target().join("screenshots"));
    std::thread::scope(|scope| {
        let browser = scope.spawn(|| finish_script(command, 180));
        // The script asks for each reconnect by ending the encoder's session.
        let mut encoder = publish(rtsp, "cam", "128x64");
        wait::until("the end of the script", 190, || {
            if encoder.ended().is_some() {
                encoder = publish(rtsp, "cam", "128x64");
            }
            browser.is_finished().then_some(())
        });
    });
}

fn lose_tcp_packets(ports: &str) {
    let rule = |end| format!("tcp {end} {{ {ports} }} numgen random mod 100 < {LOSS_PERCENT} counter drop;");
    let rules = ["sport", "dport"].map(rule).concat();
    let table = format!("table inet test {{ chain input {{ type filter hook input priority 0; {rules} }}; }}");
    tools::run(Command::new("nft").arg(table));
}

#[test]
fn player_changes_language_and_shows_cea608() {
    let _limit = Deadline::seconds(200);
    let programme = Programme::start(Some("libx264 -preset ultrafast -tune zerolatency"));
    let radio = Programme::start(None);
    let keys = format!("{}, record: yes", programme.keys());
    let setup = |name| Setup::new(name).with_all_protocols().with_path("cam", &keys).with_path("radio", &radio.keys());
    let (_, playback_keys) = playback_address();
    let cluster = Cluster::with(&[setup("a"), MoqPorts::free().enable(setup("b")).with(&playback_keys)]);
    cluster.wait_readable("cam");
    let node = &cluster.nodes[1];
    let mut command = script("languages.mjs");
    command.args([node.hls_address(), node.webrtc_address()].map(|address| format!("http://{address}")));
    command.arg(tools::target().join("screenshots"));
    finish_script(command, 180);
}
