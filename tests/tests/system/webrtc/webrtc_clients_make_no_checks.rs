//! Clients that are connected and then never ask whether they may go on (RFC 7675): their media and their reports say that they are there.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rtc::Aiortc;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{rust_files, tools};

/// Pictures of 36 seconds: a way without any sign of life is good for 30.
const PICTURES: u64 = 900;

fn start(arguments: &[&str]) -> Aiortc {
    let mut python = Command::new(tools::python());
    python.arg(rust_files::root().join("tests/clients/rtc_without_consent.py")).args(arguments);
    Aiortc { process: Process::start(format!("aiortc without checks {}", arguments.join(" ")), python) }
}

#[test]
fn both_ends_go_on_for_longer_than_a_silent_way_lasts() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("webrtcTrackGatherTimeout: 10s");
    let mut publisher = start(&["publish", &server.whip("cam")]);
    server.wait_ready("cam");
    let mut reader = start(&["read", &server.whep("cam")]);
    reader.wait_played(PICTURES, 80);
    publisher.process.assert_running();
    reader.process.assert_running();
}
