//! Requests as the clients generated for MediaMTX's API send them.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::publisher::{Publisher, Refused};
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

use crate::auth::setup::send_json;

/// Nothing listens on the discard port, and the source is not pulled anyway.
const CAMERA: &str = "rtsp://ann:s3cret@127.0.0.1:9/main";

/// Sends a change without credentials, which must succeed.
#[track_caller]
fn change(server: &Server, method: &str, route: &str, body: &Value) {
    let (route, body) = (format!("/v3/config/{route}"), body.to_string());
    let answer = http::send(method, server.api_address(), &route, &body, Duration::from_secs(20)).unwrap();
    assert_eq!(answer.status, 200, "{route} {body}: {}", answer.body);
}

#[test]
fn null_unsets_a_key_only_on_request() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let add = json!({"name": "", "source": CAMERA, "sourceOnDemand": true, "forward": null, "runOnReady": null});
    let patch = json!({"name": null, "source": null, "maxReaders": 5});
    let source = || server.api("/v3/config/paths/get/door?secrets=true").json()["source"].clone();
    change(&server, "POST", "paths/add/door", &add);
    for route in ["paths/patch/door?dryRun=true", "paths/patch/door"] {
        let answer = send_json(&server, "PATCH", &format!("/v3/config/{route}"), &patch.to_string());
        assert!(answer.json()["warnings"][0].as_str().unwrap().contains("`source` unchanged"), "{}", answer.body);
    }
    change(&server, "PATCH", "global/patch", &json!({"apiPatchNull": null, "authInternalUsers": null}));
    change(&server, "PATCH", "paths/patch/door", &json!({"name": "other", "source": null, "forward": null}));
    assert_eq!(source(), CAMERA);

    let merge_patch = || {
        let url = format!("http://{}/v3/config/paths/patch/door", server.api_address());
        let header = "Content-Type: application/merge-patch+json; charset=utf-8";
        tools::run(Command::new("curl").args([
            "-fsS",
            "--noproxy",
            "*",
            "-XPATCH",
            "-H",
            header,
            "-d",
            &patch.to_string(),
            &url,
        ]));
    };
    let batch = || change(&server, "POST", "paths/batch", &json!({"patch": {"door": patch}}));
    let with_key = || {
        change(&server, "PATCH", "global/patch", &json!({"apiPatchNull": "remove"}));
        change(&server, "PATCH", "paths/patch/door", &patch);
    };
    for unset in [&merge_patch as &dyn Fn(), &batch, &with_key] {
        change(&server, "POST", "paths/replace/door", &add);
        unset();
        assert_eq!(source(), "publisher");
    }
}

#[test]
fn flood_of_unknown_keys_gets_a_short_refusal() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let keys = Value::from_iter((0..160_000).map(|number| (format!("k{number}"), 1)));
    let text: String = (0..160_000).map(|number| format!("k{number}: 1\n")).collect();
    let mut user = keys.clone();
    user["user"] = "ann".into();
    for (route, body) in [
        ("PATCH /v3/config/global/patch", keys.clone()),
        ("POST /v3/config/paths/add/door", keys.clone()),
        ("POST /v3/config/paths/batch", json!({"add": {"door": keys}})),
        ("POST /v3/config/internal-users/add", user),
        ("POST /cluster/config/import", json!({"name": "big.yml", "text": text})),
    ] {
        let answer = super::send(&server, route, "", &body);
        assert!(answer.status == 400 && answer.body.len() < 4000, "{route}: {:.4000}", answer.body);
    }
}

#[test]
fn old_keys_and_empty_durations_are_patched() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    change(&server, "PATCH", "global/patch", &json!({"hlsAllowOrigin": "https://tv.example"}));
    assert_eq!(server.api("/v3/config/global/get").json()["hlsAllowOrigins"], json!(["https://tv.example"]));
    change(&server, "PATCH", "pathdefaults/patch", &json!({"recordDeleteAfter": "", "runOnDemandCloseAfter": "1s"}));
    assert_eq!(server.api("/v3/config/pathdefaults/get").json()["recordDeleteAfter"], "0s");
}

#[test]
fn secrets_show_only_with_credentials() {
    let _limit = Deadline::seconds(90);
    let door = format!("source: '{CAMERA}', sourceOnDemand: yes");
    let users = "authInternalUsers: [{user: any, permissions: [{action: publish}, {action: api}]}, \
        {user: backend, pass: x, permissions: [{action: api}]}]";
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with(users).with_path("door", &door)));
    let _publisher = Publisher::start(cluster.nodes[0].rtsp_address(), "cam?key=s3cret").unwrap();
    for node in &cluster.nodes[..2] {
        let get = |route, header| {
            http::send_with("GET", node.api_address(), route, header, "", Duration::from_secs(20)).unwrap()
        };
        let login = "Authorization: Bearer backend:x\r\n";
        cluster.wait("the session's query", |_| get("/v3/rtspsessions/list", login).body.contains("key=s3cret"));
        cluster.wait("the redacted query", |_| get("/v3/rtspsessions/list", "").body.contains("key=<redacted>"));
        for route in ["/v3/config/paths/get/door?secrets=true", "/v3/config/paths/list?secrets=1"] {
            assert!(get(route, login).body.contains(CAMERA), "{route}");
            assert_eq!(get(route, "").status, 401, "{route}");
        }
        assert!(get("/v3/config/paths/get/door", login).body.contains("ann:<redacted>@"));
    }
}

#[test]
fn disabled_path_keeps_its_settings() {
    let _limit = Deadline::seconds(90);
    let server = Server::configured(|ports| {
        let copy = format!("  copy: {{source: 'rtsp://127.0.0.1:{}/cam'}}\n", ports.rtsp);
        ports.configuration("") + "  cam: {maxReaders: 3}\n" + &copy
    });
    let set = |path: &str, disabled: bool| {
        let (route, body) = (format!("/v3/config/paths/patch/{path}"), json!({"disabled": disabled}).to_string());
        assert_eq!(send_json(&server, "PATCH", &route, &body).status, 200);
    };
    let publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    server.wait_ready("copy");

    set("copy", true);
    server.wait_readers("cam", 0);
    set("cam", true);
    wait::until("the publisher to be disconnected", 20, || (!publisher.is_connected()).then_some(()));
    assert!(
        matches!(Publisher::start(server.rtsp_address(), "cam"), Err(Refused::Status(404))),
        "despite `all_others`"
    );
    wait::until("the API to show it", 20, || {
        server.path("cam").filter(|path| path["disabled"] == true && path["ready"] == false)
    });
    assert_eq!(server.api("/v3/config/paths/get/cam").json()["maxReaders"], 3);

    set("cam", false);
    let _publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    set("copy", false);
    server.wait_ready("copy");
}
