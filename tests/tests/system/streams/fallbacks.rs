//! `tests/run portable` switches the servers of all tests to the fallbacks of macOS and Windows.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::server::Server;

#[test]
fn portable_switch_reaches_the_server() {
    let _limit = Deadline::seconds(60);
    let is_on = std::env::var("TEST_WEFT_PORTABLE").is_ok_and(|value| value == "1");
    let server = Server::with("workers: 3");
    for (protocol, port) in [("--tcp", server.ports().rtsp), ("--udp", server.ports().rtp)] {
        let arguments = ["--no-header", "--listening", protocol, "src", &format!("127.0.0.1:{port}")];
        let output = Command::new("ss").args(arguments).output().expect("run ss");
        let sockets = String::from_utf8_lossy(&output.stdout);
        assert_eq!(sockets.lines().count(), if is_on { 1 } else { 3 }, "{protocol}: {sockets}");
    }
}
