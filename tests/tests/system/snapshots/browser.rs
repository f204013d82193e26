//! Tests the wall of thumbnails and the posters in Chromium. The steps are in `tests/browser/snapshots.mjs`.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{rust_files, tools};

use super::{PLAIN, clip, publish};

const USERS: &str = "authInternalUsers:
  - {user: viewer, pass: secret, permissions: [{action: read}]}
  - {user: any, permissions: [{action: api}, {action: publish}]}";

#[test]
fn wall_and_posters_show_snapshots() {
    let _limit = Deadline::seconds(200);
    let idle: String = (10..40).map(|number| format!("  idle/{number}:\n")).collect();
    let server = Server::with_paths(USERS, &idle);
    let plain = clip(server.folder(), "plain", PLAIN);
    let _video = ["cam", "yard"].map(|path| publish(&plain, &server.rtsp(path)));
    let _audio = Publisher::start(server.rtsp_address(), "audio").unwrap();
    ["cam", "yard"].iter().for_each(|path| server.wait_ready(path));

    let mut command = Command::new(tools::node());
    command.arg(rust_files::root().join("tests/browser/snapshots.mjs")).env("WEFT_CHROMIUM", tools::chromium());
    let addresses = [server.api_address(), server.hls_address(), server.webrtc_address()];
    command.arg(tools::target().join("screenshots")).args(addresses.map(|address| format!("http://{address}")));
    let mut browser = Process::start("the browser", command);
    browser.wait(180);
    assert!(browser.log().contains("all done"), "{}", browser.log());
}
