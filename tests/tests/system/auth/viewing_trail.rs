//! Who may see a camera, who has seen it, and how the trail is stored.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, QUIET, Video};
use weft_tests::server::Server;
use weft_tests::{http, namespace, tools, wait};

use super::audit::summaries;
use super::link_lifetime::send_as;

const USERS: &str = "authInternalUsers:
  - {user: boss, pass: secret, permissions: [{action: api}]}
  - {user: ann, pass: secret, permissions: [{action: read, path: '~^shop/'}, {action: playback, path: shop/door}]}
  - {user: bob, pass: secret, ips: [10.0.0.0/8], permissions: [{action: read, path: small}, {action: read, path: yard}]}
  - {user: any, permissions: [{action: publish}, {action: read, path: yard}]}
";

const PATHS: &str = "  shop/door: {renditions: [small]}\n  small:\n  yard:\n";

fn seen(server: &Server, path: &str, fields: &[&str]) -> Vec<String> {
    summaries(&server.api(&format!("/cluster/audit?path={path}")).json(), fields)
}

fn read_a_frame(url: &str) {
    tools::run(Command::new(tools::ffmpeg()).args(QUIET).args(["-i", url, "-frames:v", "1", "-f", "null", "-"]));
}

#[test]
fn trail_has_each_viewer_once_after_a_restart() {
    let _limit = Deadline::seconds(120);
    let mut server = Server::with_paths(USERS, PATHS);
    let configuration = server.ports().configuration(USERS).replace("  all_others:\n", PATHS);
    server.rewrite(&configuration.replace("debug", "error"));
    wait::until("the level", 20, || (server.api("/v3/config/global/get").json()["logLevel"] == "error").then_some(()));
    let media = Media::new(Video::H264, Audio::Aac);
    let _publishers = ["shop/door", "yard"].map(|path| Ffmpeg.publish_looping(&server, Tcp, path, media));
    ["shop/door", "yard"].iter().for_each(|path| server.wait_ready(path));
    let with_login = |url: String| url.replace("://", "://ann:secret@");
    for url in [with_login(server.rtsp("shop/door")), with_login(server.hls("shop/door")), server.rtmp("yard")] {
        read_a_frame(&url);
    }
    read_a_frame(&server.hls("yard"));
    for (path, login) in [("shop/door", "Authorization: Bearer ann:secret\r\n"), ("yard", "")].repeat(2) {
        assert_eq!(
            http::fetch(server.hls_address(), "GET", &format!("/{path}/snapshot.jpg"), login, 20).unwrap().status,
            200
        );
    }
    let renamed = send_as(
        server.api_address(),
        "boss:secret",
        "POST",
        "/v3/config/paths/rename/shop/door",
        &json!({"name": "gate"}),
    );
    assert_eq!(renamed.status, 200);

    server.terminate();
    server.rewrite(&configuration);
    server.start_again();
    let expected = ["ann 127.0.0.1 read shop/door", "ann 127.0.0.1 snapshot shop/door"];
    assert_eq!(seen(&server, "gate", &["user", "address", "act", "object"]), expected);
    assert_eq!(seen(&server, "yard", &["user", "address", "act"]), ["  read", "  snapshot"]);
    assert!(
        server.api("/cluster/audit?path=yard").json()["items"].as_array().unwrap().iter().all(|it| it["count"] == 2)
    );
    assert!(seen(&server, "gate&before=2020-01-01T00:00:00Z", &["act"]).is_empty());
    assert_eq!(server.api("/cluster/audit?before=yesterday").status, 400);
}

#[test]
fn access_includes_patterns_sub_streams_and_links() {
    let server = Server::with_paths(USERS, PATHS);
    let link = json!({"action": "read", "path": "shop/door", "validForSeconds": 600, "note": "courier"});
    assert_eq!(send_as(server.api_address(), "ann:secret", "POST", "/v3/links/add", &link).status, 200);
    let access = |path| server.api(&format!("/v3/paths/access/{path}")).json();
    let listed = |path| summaries(&json!({"items": access(path)["permissions"]}), &["user", "action", "path"]);
    let of_door = ["ann playback shop/door", "ann read ~^shop/", "bob read small", "boss api "];
    assert_eq!([listed("shop/door"), listed("small")], [of_door, of_door]);
    assert_eq!(listed("yard"), ["any read yard", "bob read yard", "boss api "]);
    assert_eq!(access("yard")["permissions"][2]["ips"], json!(["10.0.0.0/8"]));
    assert_eq!([&access("small")["links"][0]["note"], &access("yard")["links"]], [&json!("courier"), &json!([])]);
    assert_eq!(send_as(server.api_address(), "ann:secret", "GET", "/v3/paths/access/yard", &Value::Null).status, 401);
}

#[test]
fn full_disk_loses_no_entry() {
    namespace::alone(|| {
        let mut server = Server::with(USERS);
        let folder = server.folder().join("data/audit");
        fs::create_dir_all(&folder).unwrap();
        tools::mount_disk(&folder, "64k");
        fs::write(folder.join("filler"), [0; 1 << 20]).unwrap_err();
        let acts = |server: &Server| summaries(&server.api("/cluster/audit?search=backup").json(), &["act"]);
        assert_eq!(
            http::fetch(server.api_address(), "GET", "/cluster/backup", "Authorization: Bearer boss:secret\r\n", 20)
                .unwrap()
                .status,
            200
        );
        server.wait_log(&["WAR", "audit", "cannot write"]);
        assert_eq!(acts(&server), ["backup"]);

        fs::remove_file(folder.join("filler")).unwrap();
        wait::until("the entry", 20, || fs::read(folder.join("administration.jsonl")).ok().filter(|it| !it.is_empty()));
        server.kill_and_start();
        assert_eq!(acts(&server), ["backup"]);
        tools::unmount(&folder);
    });
}
