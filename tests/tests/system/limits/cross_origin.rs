//! A cross-origin page in a browser on the node's machine can neither read from the API nor change anything, although
//! the API trusts loopback clients.

use std::process::Command;

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{rust_files, tools};

/// Calls the API from the page at `url` with each technique, and returns the results.
fn call_api_from(url: &str, server: &Server) -> Value {
    let folder = rust_files::root().join("tests/browser");
    let api = format!("http://{}", server.api_address());
    let run = Command::new(tools::node()).args(["foreign.mjs", url, &api]).current_dir(folder).output();
    let run = run.expect("run node");
    let said = String::from_utf8_lossy(&run.stdout).into_owned();
    serde_json::from_str(&said).unwrap_or_else(|_| panic!("{said}{}", String::from_utf8_lossy(&run.stderr)))
}

#[test]
fn cross_origin_pages_cannot_use_api() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let foreign = call_api_from(&format!("{}/cam/", server.webrtc()), &server);
    let ways = foreign.as_object().expect("one result per technique");
    assert!(ways.len() > 7 && ways.values().all(|came| came == "nothing"), "another port is another origin: {foreign}");
    let paths = server.api("/v3/config/paths/list").json();
    assert_eq!(paths["itemCount"], 1, "nothing was added: {paths}");
    let own = call_api_from(&format!("http://{}/health", server.api_address()), &server);
    assert_eq!((&own["read"], &own["change"]), (&json!(200), &json!(200)), "{own}");
}
