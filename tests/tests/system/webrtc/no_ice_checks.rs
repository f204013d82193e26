//! Clients that send no consent checks (RFC 7675) stay connected, because their media and reports show that they are
//! alive.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rtc::Aiortc;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{rust_files, tools};

/// 36 seconds of video, longer than the 30 s timeout of a silent connection.
const FRAMES: u64 = 900;

fn start(arguments: &[&str]) -> Aiortc {
    let mut python = Command::new(tools::python());
    python.arg(rust_files::root().join("tests/kit/clients/rtc_without_consent.py")).args(arguments);
    Aiortc { process: Process::start(format!("aiortc without checks {}", arguments.join(" ")), python) }
}

#[test]
fn sessions_outlast_the_consent_timeout() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("webrtcTrackGatherTimeout: 10s");
    let mut publisher = start(&["publish", &server.whip("cam")]);
    server.wait_ready("cam");
    let mut reader = start(&["read", &server.whep("cam")]);
    reader.wait_played(FRAMES, 80);
    publisher.process.assert_running();
    reader.process.assert_running();
}
