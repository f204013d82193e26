//! Chromium publishes over WebRTC, and plays over WebRTC and HLS, through HAProxy with `deploy/haproxy.cfg` while each
//! node is drained and restarted.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::process::Process;
use weft_tests::rust_files::root;
use weft_tests::{http, ports, tools, wait};

const KEYS: &str = "hlsTrustedProxies: [127.0.0.1]\nwebrtcTrustedProxies: [127.0.0.1]\nwebrtcTrackGatherTimeout: 10s";

/// Starts HAProxy, and returns its addresses for HLS and WebRTC.
fn start_haproxy(nodes: &[Node], folder: &Path) -> (Process, [SocketAddr; 2]) {
    let fronts = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
    let mut text = std::fs::read_to_string(root().join("deploy/haproxy.cfg")).unwrap();
    for (number, node) in (1..).zip(nodes) {
        text = text.replace(&format!("node{number}:8888"), &node.hls_address().to_string());
        text = text.replace(&format!("node{number}:8889"), &node.webrtc_address().to_string());
    }
    text = text
        .replace("bind :8888", &format!("bind {}", fronts[0]))
        .replace("bind :8889", &format!("bind {}", fronts[1]));
    std::fs::write(folder.join("haproxy.cfg"), text).unwrap();
    let mut command = Command::new(tools::haproxy());
    command.args(["-db", "-f", "haproxy.cfg"]).current_dir(folder);
    let process = Process::start("HAProxy", command);
    wait::until("HAProxy", 30, || http::get(fronts[1], "/~ready").ok().filter(|answer| answer.status == 200));
    (process, fronts)
}

/// Waits until a page has shown this many more frames. A page that reconnects may count from zero again.
fn wait_frames(page: &Browser, counter: &str, frames: f64) {
    let (mut last, mut shown) = (f64::MAX, 0.0);
    wait::until(format_args!("{frames} more of `{counter}` after {:?}", page.state()), 90, || {
        let now = number(&page.state()?, counter);
        shown += (now - std::mem::replace(&mut last, now)).max(0.0);
        (shown >= frames).then_some(())
    });
}

#[test]
#[ignore = "needs HAProxy and takes minutes: see CONTRIBUTING.md"]
fn pages_survive_rolling_restart() {
    let _limit = Deadline::seconds(600);
    // Nothing answers at the public hosts, so a client that is sent around the proxy is lost.
    let setup = |name| {
        let setup = Setup::new(name).with_all_protocols().with(KEYS).known_as("127.0.0.9");
        setup.with_variable("WEFT_DRAINDELAY", "5s")
    };
    let (mut cluster, folder) = (Cluster::with_real_timers(&["a", "b", "c"].map(setup)), tempfile::tempdir().unwrap());
    let (_haproxy, [hls, webrtc]) = start_haproxy(&cluster.nodes, folder.path());
    let publisher =
        Browser::publish_clock(&format!("http://{webrtc}/cam/publish"), "h264", &screenshot("haproxy-publisher"));
    publisher.wait_sending();
    let pages = [
        (
            "WebRTC",
            "shown",
            Browser::open_webrtc(Role::Read, &format!("http://{webrtc}/cam/"), &screenshot("haproxy-webrtc")),
        ),
        ("HLS", "frames", Browser::open(&format!("http://{hls}/cam/"), &screenshot("haproxy-hls"))),
    ];
    pages.iter().for_each(|(_, counter, page)| wait_frames(page, counter, 50.0));

    for at in 0..3 {
        let api = format!("--api=http://{}", cluster.nodes[at].api_address());
        tools::run(Command::new(tools::weft()).args(["cluster", "drain", "--wait", "--deadline", "10s", &api]));
        cluster.nodes[at].terminate();
        let stopped = Instant::now();
        for (protocol, counter, page) in &pages {
            wait_frames(page, counter, 25.0);
            let took = stopped.elapsed();
            print_figure(&format!(
                "{protocol} has shown 25 frames {took:.1?} after {} stopped",
                cluster.nodes[at].name
            ));
        }
        cluster.nodes[at].start();
        cluster.wait_formed();
    }
    pages.iter().for_each(|(_, counter, page)| wait_frames(page, counter, 50.0));
}
