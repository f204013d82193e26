//! Frame latency is sampled on every transport.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::tools;

use super::{free_address, wait_positive};

/// The stream loop's own tests cover TCP.
#[test]
fn udp_readers_record_latency() {
    let _limit = Deadline::seconds(150);
    for scheme in ["rtspu", "whep"] {
        let (metrics, keys) = free_address();
        let server = Server::with(&keys);
        let address = if scheme == "whep" { server.webrtc_address() } else { server.rtsp_address() };
        let mut command = Command::new(tools::chaos());
        command.args("load -q --bitrate 100k --fps 60 --gop 200ms --no-audio --readers 1 --duration 5m".split(' '));
        command.args(["--publish", &server.rtsp("cam"), "--read", &format!("{scheme}://{address}/cam")]);
        let _clients = Process::start("weft-chaos", command);
        wait_positive(metrics, "weft_frame_latency_seconds_sum");
    }
}
