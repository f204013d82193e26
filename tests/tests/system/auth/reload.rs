//! An empty or partly written configuration file does not disable authentication.

use weft_tests::deadline::Deadline;
use weft_tests::wait;

use super::setup::{Method, Protected, send_json};

#[test]
fn truncated_file_admits_nobody() {
    let _limit = Deadline::seconds(90);
    let node = Protected::start(Method::Internal, "");
    let whole = std::fs::read_to_string(node.server.folder().join("weft.yml")).unwrap();
    let stranger = || node.open_page(2, "").0;

    node.server.rewrite("");
    node.server.wait_log(&["ERR", "configuration not reloaded", "is empty"]);
    // Changing a node-local key also reads the file.
    assert_eq!(send_json(&node.server, "PATCH", "/v3/config/global/patch", r#"{"logLevel": "debug"}"#).status, 503);
    assert_eq!(stranger(), 401);

    node.server.rewrite(whole.split("authInternalUsers").next().unwrap());
    node.server.wait_log(&["WAR", "removes all users", "in 5 s"]);
    assert_eq!(stranger(), 401);
    wait::until("a file that stays without users to apply", 30, || (stranger() == 200).then_some(()));
}
