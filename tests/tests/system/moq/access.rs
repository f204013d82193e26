//! Who may read and publish over MoQ, and how a session is ended.

use std::time::Duration;

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::http;
use weft_tests::numbered::NumberedPublisher;
use weft_tests::process::Process;
use weft_tests::server::Server;

use super::{MoqPorts, items, publish, read, wait_items, wait_session};
use crate::auth::link_lifetime::share;

const USERS: &str = "authInternalUsers:
  - {user: reader, pass: secret, permissions: [{action: read, path: cam}]}
  - {user: any, permissions: [{action: api}, {action: publish, path: cam}, {action: publish, path: other}]}
";

const LOGIN: &str = "user=reader&pass=secret";

fn send(server: &Server, method: &str, target: &str, body: &str) {
    let answer = http::send(method, server.api_address(), target, body, Duration::from_secs(20)).unwrap();
    assert_eq!(answer.status, 200, "{}", answer.body);
}

fn assert_refused(mut client: Process) {
    client.wait(30);
    let log = client.final_log();
    assert!(items(&log, "video0").is_empty() && !log.contains("catalog\":"), "{log}");
}

#[test]
fn only_permitted_clients_read_and_publish() {
    let _limit = Deadline::seconds(150);
    let (server, moq) = MoqPorts::server(USERS, "");
    let _publishers = ["cam", "other"].map(|path| NumberedPublisher::start(server.rtsp_address(), path, 1).unwrap());
    let link = share(server.api_address(), "reader:secret", "cam");
    let mut by_password = read(&moq.native(&format!("cam?{LOGIN}")), "");
    let mut by_link = read(&moq.webtransport(&format!("cam?token={link}")), "");
    wait_items(&mut by_password, "video0", 5);
    wait_items(&mut by_link, "video0", 5);

    // The feed of `cam` runs, which must not admit anybody else.
    assert_refused(read(&moq.webtransport("cam"), ""));
    assert_refused(read(&moq.native("cam?user=reader&pass=wrong"), ""));
    assert_refused(read(&moq.webtransport(&format!("other?{LOGIN}")), ""));
    assert_refused(read(&moq.native(&format!("?{LOGIN}")), "other"));
    assert_refused(publish("annexb", &moq.native(&format!("third?{LOGIN}")), "-an -f h264"));
    server.wait_log(&["publisher refused", "MoQ", "third"]);

    let kicked = wait_session(&server, "the reader", |it| it["transport"] == "quic" && it["user"] == "reader");
    send(&server, "POST", &format!("/v3/moqsessions/kick/{}", kicked["id"].as_str().unwrap()), "");
    by_password.wait(20);
    wait_items(&mut by_link, "video0", 5);

    let users =
        json!({"authInternalUsers": [{"user": "any", "permissions": [{"action": "api"}, {"action": "publish"}]}]});
    send(&server, "PATCH", "/v3/config/global/patch", &users.to_string());
    by_link.wait(20);
    server.wait_log(&["reader left: permission revoked", "MoQ"]);
    let log = server.process.log();
    assert!(!log.contains("pass=secret") && !log.contains(&link) && !log.contains(" WAR session"), "{log}");
}

#[test]
fn reader_audio_and_reader_limit_apply() {
    let _limit = Deadline::seconds(120);
    let (server, moq) = MoqPorts::server("", "  cam: {maxReaders: 1}\n");
    let _publisher = weft_tests::ffmpeg::publish_tiny(&server.rtsp("cam"), 10);
    server.wait_ready("cam");
    let mut reader = read(&moq.native("cam"), "");
    wait_items(&mut reader, "audio0", 5);
    assert_refused(read(&moq.native("cam"), ""));

    send(&server, "PATCH", "/v3/config/paths/patch/cam", r#"{"readerAudio": "none"}"#);
    reader.wait(20);
    server.wait_readers("cam", 0);
    let mut reader = read(&moq.native("cam"), "");
    wait_items(&mut reader, "video0", 5);
    assert!(!reader.log().contains("audio0"), "{}", reader.log());
}
