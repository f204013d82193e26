//! A browser on the node's machine has a page of somebody else open: the API, which answers the loopback, neither tells it anything nor does
//! what it says.

use std::process::Command;

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{rust_files, tools};

/// What comes of the ways in which the page at `url` can ask the API.
fn asked_from(url: &str, server: &Server) -> Value {
    let folder = rust_files::root().join("tests/browser");
    let api = format!("http://{}", server.api_address());
    let run = Command::new(tools::node()).args(["foreign.mjs", url, &api]).current_dir(folder).output();
    let run = run.expect("run node");
    let said = String::from_utf8_lossy(&run.stdout).into_owned();
    serde_json::from_str(&said).unwrap_or_else(|_| panic!("{said}{}", String::from_utf8_lossy(&run.stderr)))
}

#[test]
fn only_the_apis_own_pages_use_it() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let foreign = asked_from(&format!("{}/cam/", server.webrtc()), &server);
    let ways = foreign.as_object().expect("a way each");
    assert!(ways.len() > 7 && ways.values().all(|came| came == "nothing"), "another port is another origin: {foreign}");
    let paths = server.api("/v3/config/paths/list").json();
    assert_eq!(paths["itemCount"], 1, "nothing was added: {paths}");
    let own = asked_from(&format!("http://{}/health", server.api_address()), &server);
    assert_eq!((&own["read"], &own["change"]), (&json!(200), &json!(200)), "{own}");
}
