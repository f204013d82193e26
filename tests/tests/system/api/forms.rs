//! The routes that the console's forms need: dry runs, renaming, and trying a source.

use std::io::{Read as _, Write as _};
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::mock::MockServer;
use weft_tests::ports;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;

use super::send;
use crate::auth::link_lifetime::send_as;
use crate::recording::footage::{Footage, RECORD_PATH};

#[test]
fn dry_run_names_expiring_footage_and_changes_nothing() {
    let server = Server::with_paths("", &format!("  cam: {{recordPath: '{RECORD_PATH}', recordDeleteAfter: 0s}}\n"));
    Footage::new(4).record(server.folder());
    let before = server.api("/cluster/config").json();
    let user = json!({"user": "joe", "pass": "x"});
    for (route, body) in [
        ("POST /v3/config/paths/add/new", json!({})),
        ("POST /v3/config/paths/replace/cam", json!({})),
        ("POST /v3/config/paths/rename/cam", json!({"name": "new"})),
        ("POST /v3/config/paths/batch", json!({"delete": ["cam"]})),
        ("DELETE /v3/config/paths/delete/cam", json!({})),
        ("PATCH /v3/config/pathdefaults/patch", json!({"maxReaders": 1})),
        ("PATCH /v3/config/global/patch", json!({"hlsSegmentCount": 9})),
        ("POST /v3/config/internal-users/add", user),
    ] {
        let trial = send(&server, &format!("{route}?dryRun=true"), "", &body).json();
        assert!(trial["dryRun"] == true && trial["differences"][0].is_object(), "{route}: {trial}");
        assert_eq!(trial["status"], "ok", "the route's schema requires it");
        assert_eq!(send(&server, &format!("{route}?dryRun=ture"), "", &body).status, 400);
    }
    let trial = send(&server, "PATCH /v3/config/paths/patch/cam?dryRun=true", "", &json!({"recordDeleteAfter": "1h"}));
    assert!(trial.json()["expiresFootage"] == true && trial.body.contains("will be deleted"), "{}", trial.body);
    assert_eq!(server.api("/cluster/config").json(), before);
}

#[test]
fn batch_changes_defaults_and_a_renamed_path_together() {
    let server = Server::with_paths("", "  a:\n");
    let batch = |max_readers: Value| {
        let defaults = json!({"maxReaders": max_readers});
        let body = json!({"rename": {"a": "b"}, "patch": {"a": {"title": "B"}}, "pathDefaults": defaults});
        send(&server, "POST /v3/config/paths/batch", "", &body)
    };
    assert!(batch("many".into()).body.contains("`pathDefaults`: "));
    assert_eq!(server.api("/v3/config/paths/get/a").json()["title"], "");
    assert_eq!(batch(3.into()).status, 200);
    let renamed = server.api("/v3/config/paths/get/b").json();
    assert_eq!(json!([renamed["title"], renamed["maxReaders"]]), json!(["B", 3]));
}

#[test]
fn stream_key_outlasts_a_restart_and_its_makers_password() {
    let users = |pass| {
        format!(
            "authInternalUsers:
  - {{user: boss, pass: {pass}, permissions: [{{action: api}}]}}
  - {{user: staff, pass: x, permissions: [{{action: publish}}, {{action: read}}]}}"
        )
    };
    let mut server = Server::with(&users("first"));
    let make = |login| send_as(server.api_address(), login, "POST", "/v3/links/stream-key/cam", &Value::Null);
    assert_eq!([make("").status, make("staff:x").status], [401, 403]);
    let [replaced, key] = [(); 2].map(|()| make("boss:first").json()["token"].as_str().unwrap().to_owned());
    server.rewrite(&server.ports().configuration(&users("second")));
    server.kill_and_start();
    let publish = |path, token| Publisher::start(server.rtsp_address(), &format!("{path}?token={token}"));
    assert!(publish("cam", &replaced).is_err() && publish("other", &key).is_err());
    assert!(publish("cam", &key).is_ok());
}

#[test]
fn renamed_path_keeps_its_secrets_and_its_guards() {
    let source = format!("rtsp://me:secret@127.0.0.1:{}/a", ports::tcp());
    let server = Server::with_paths(
        "",
        &format!("  a: {{source: '{source}', sourceOnDemand: yes}}\n  b: {{runOnRead: 'true'}}\n"),
    );
    let rename =
        |from, to| send(&server, &format!("POST /v3/config/paths/rename/{from}"), "", &json!({"name": to})).status;
    assert_eq!(
        [rename("a", "b"), rename("a", "a b"), rename("x", "y"), rename("b", "c"), rename("a", "z")],
        [400, 400, 404, 401, 200]
    );
    let renamed = crate::auth::setup::send_json(&server, "GET", "/v3/config/paths/get/z?secrets=true", "");
    assert_eq!(renamed.json()["source"], source);
    assert_eq!(server.api("/v3/config/paths/get/a").status, 404);
}

#[test]
fn source_is_tried_without_being_saved() {
    let (camera, server) = (Server::start(), Server::start());
    let _publisher = Ffmpeg9.publish_looping(&camera, Tcp, "cam", Media::new(Video::H264, Audio::Aac));
    camera.wait_ready("cam");
    let try_source = |source: String| send(&server, "POST /v3/config/paths/try/new", "", &json!({"source": source}));
    let trial = try_source(camera.rtsp("cam")).json();
    assert_eq!(json!([trial["tracks"], trial["error"]]), json!([["H264", "MPEG-4 Audio"], null]));
    assert!(trial["image"].as_str().unwrap().starts_with("/9j/"), "a JPEG file");
    camera.wait_readers("cam", 0);
    for (source, cause) in [(camera.rtsp("other"), "404"), (format!("rtsp://127.0.0.1:{}/", ports::tcp()), "refused")] {
        let trial = try_source(source).json();
        assert!(trial["error"].as_str().unwrap().contains(cause) && trial["image"] == Value::Null, "{trial}");
    }
    assert_eq!([try_source("publisher".into()).status, try_source("unix+mpegts://a.sock".into()).status], [400, 401]);
    assert_eq!(server.api("/v3/paths/list").json()["itemCount"], 0);
}

#[test]
fn trial_of_a_source_without_images_ends() {
    let camera = MockServer::start(|mut stream, _| {
        stream.read_exact(&mut [0; 4])?;
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Type: multipart/x-mixed-replace; boundary=x\r\n\r\n")?;
        loop {
            stream.write_all(b"\r\n")?;
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    let server = Server::with("readTimeout: 1s");
    let source = json!({"source": format!("http://{}/", camera.address())});
    let trial = send(&server, "POST /v3/config/paths/try/new", "", &source);
    assert!(trial.body.contains("timed out"), "{}", trial.body);
}
