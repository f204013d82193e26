//! A hook's command may publish to its own path without credentials. Other local processes may not.

use weft_tests::publisher::{Publisher, Refused};
use weft_tests::server::Server;
use weft_tests::{decoded, http};

use super::scripts::{Notes, publish_file};

#[test]
fn only_command_may_publish_to_its_path() {
    let notes = Notes::new();
    let demand = notes.command("demand $MTX_QUERY", &format!("{}; true", publish_file()));
    let read = notes.command("$MTX_READER_TYPE $MTX_QUERY", "");
    let stray = publish_file().replace("$MTX_PATH", "idle");
    let server = Server::with_paths(
        "authInternalUsers:\n- {user: any, permissions: [{action: api}]}\n\
         - {user: joe, pass: secret, permissions: [{action: read}]}",
        &format!(
            "  live/cam: {{runOnDemand: {demand}, runOnRead: {read}, runOnDemandCloseAfter: 1h}}\n  \
             idle: {{runOnInit: sleep 300, fallback: /live/cam}}\n  stray: {{runOnInit: '{stray}'}}\n"
        ),
    );
    let playlist = |path: &str, query: &str| {
        let target = format!("/{path}/index.m3u8?{query}&cookieCheck=1");
        http::fetch(server.hls_address(), "GET", &target, "", 30).unwrap().status
    };
    assert_eq!([playlist("live/cam", "n=1"), playlist("idle", "n=1")], [401; 2], "no command and no redirect");

    let (login, escaped) = ("user=joe&pass=secret", "user%3Djoe%26pass%3Dsecret");
    decoded::wait(&server.rtmp(&format!("live/cam?{login}")), 1, 0);
    decoded::wait(&format!("{}?{login}", server.hls("live/cam")), 1, 0);
    assert_eq!(["demand", "rtmpConn", "hlsSession"].map(|word| notes.wait(word, 0)), [escaped; 3]);

    assert!(matches!(Publisher::start(server.rtsp_address(), "live/cam"), Err(Refused::Status(401))));
    server.wait_log(&["command failed", "path=stray"]);
    server.wait_log(&["ANNOUNCE failed", "401"]);
}
