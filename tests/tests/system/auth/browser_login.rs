//! The three pages show a login form, report a wrong password or token, and continue after a correct one.

use std::process::Command;

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::{rust_files, tools};

use super::setup::{Method, PATH, Protected};

#[test]
fn login_on_every_page_and_method() {
    let _limit = Deadline::seconds(240);
    let nodes = [Method::Internal, Method::Http, Method::Jwt].map(|method| Protected::start(method, ""));
    let _publishers = nodes.each_ref().map(Protected::publish);
    let cases = nodes.iter().flat_map(|node| {
        let (hls, webrtc) = (node.server.hls_address(), node.server.webrtc());
        let pages = [
            (format!("{webrtc}/{PATH}/"), "read"),
            (format!("http://{hls}/{PATH}"), "read"),
            (format!("{webrtc}/new/publish"), "publish"),
        ];
        pages.map(|(url, user)| json!({"url": url, "user": user, "secret": node.secret(user)}))
    });
    let mut command = Command::new(tools::node());
    command.arg(rust_files::root().join("tests/browser/login.mjs")).arg(json!(cases.collect::<Vec<_>>()).to_string());
    command.arg(tools::target().join("screenshots")).env("WEFT_CHROMIUM", tools::chromium());
    let mut browser = Process::start("the browser", command);
    browser.wait(200);
    assert_eq!(browser.log().matches("logged in at").count(), 9, "{}", browser.log());
}
