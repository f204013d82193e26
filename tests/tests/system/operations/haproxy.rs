//! Chromium publishes over WebRTC, and plays over WebRTC and HLS, through HAProxy with `deploy/haproxy.cfg` while each
//! node is drained and restarted.

use std::process::Command;
use std::time::Instant;

use weft_tests::browser::{Browser, Role, number, screenshot};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::haproxy::Haproxy;
use weft_tests::{tools, wait};

const KEYS: &str = "hlsTrustedProxies: [127.0.0.1]\nwebrtcTrustedProxies: [127.0.0.1]\nwebrtcTrackGatherTimeout: 10s";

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
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    let haproxy = Haproxy::before(&cluster.nodes);
    let Haproxy { hls, webrtc, .. } = haproxy;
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
