//! Changing a command, a file or the API's users needs credentials on every route, even from localhost.

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::wait;

use super::send;

const GLOBAL: &str = "PATCH /v3/config/global/patch";
const DEFAULTS: &str = "PATCH /v3/config/pathdefaults/patch";
const PATH: &str = "  cam: {runOnRead: 'true'}\n";

fn token(server: &Server) -> String {
    let token = std::fs::read_to_string(server.folder().join("data/api.token")).unwrap();
    format!("Authorization: Bearer {}\r\n", token.trim())
}

#[test]
fn protected_changes_need_token() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("", PATH);
    let import = |text| json!({"name": "f", "text": text});
    let api = json!([{"action": "api"}]);
    let users = json!([{"user": "any", "permissions": api}, {"user": "me", "pass": "mine", "permissions": api}]);
    let state = || ["/v3/config/global/get", "/cluster/config"].map(|route| server.api(route).body);
    for (route, body, key) in [
        (GLOBAL, json!({"runOnDisconnect": "true", "hlsSegmentCount": 9}), "runOnDisconnect"),
        (GLOBAL, json!({"logFile": "other.log"}), "logFile"),
        (GLOBAL, json!({"apiPatchNull": "remove", "logFile": "third.log"}), "logFile"),
        (GLOBAL, json!({"logFile": null}), "logFile"),
        (GLOBAL, json!({"rtspServerKey": "./server.key"}), "rtspServerKey"),
        (GLOBAL, json!({"authJWTIssuer": "me"}), "authJWTIssuer"),
        (
            GLOBAL,
            json!({"webhooks": [{"url": format!("http://{}/", server.hls_address()), "secret": "s"}]}),
            "webhooks",
        ),
        (DEFAULTS, json!({"recordPath": "other/%path/%s"}), "pathDefaults.recordPath"),
        (DEFAULTS, json!({"runOnRecordSegmentCreate": "true"}), "pathDefaults.runOnRecordSegmentCreate"),
        (DEFAULTS, json!({"runOnRecordSegmentComplete": "true"}), "pathDefaults.runOnRecordSegmentComplete"),
        ("POST /v3/config/paths/add/a", json!({"runOnReady": "true"}), "paths.a.runOnAvailable"),
        ("PATCH /v3/config/paths/patch/cam", json!({"runOnRead": "false"}), "paths.cam.runOnRead"),
        ("POST /v3/config/paths/replace/cam", json!({}), "paths.cam.runOnRead"),
        ("DELETE /v3/config/paths/delete/a", Value::Null, "paths.a.runOnAvailable"),
        ("POST /cluster/config/rollback", json!({"revision": 0}), "needs credentials"),
        ("POST /cluster/config/import", import("recordPath: x/%path/%s"), "pathDefaults.recordPath"),
        (GLOBAL, json!({"authInternalUsers": users}), "authInternalUsers"),
        ("GET /cluster/backup", Value::Null, "need credentials"),
    ] {
        let before = state();
        // `any:x`: the user `any` accepts any password, so this does not count as a login.
        for headers in ["", "Authorization: Basic YW55Ong=\r\n"] {
            let refused = send(&server, route, headers, &body);
            assert!(refused.status == 401 && refused.body.contains(key), "{route} {body}: {refused:?}");
        }
        assert_eq!(state(), before, "{route} {body}");
        let taken = send(&server, route, &token(&server), &body);
        assert_eq!(taken.status, 200, "{route} {body}: {}", taken.body);
    }
    assert_eq!(send(&server, GLOBAL, "", &json!({"authInternalUsers": [users[0]]})).status, 401, "the last login");
    assert_eq!(send(&server, "POST /cluster/tokens", "", &Value::Null).status, 401);
    assert_eq!(send(&server, GLOBAL, "", &json!({"serverKey": "x"})).status, 401, "a deprecated name is guarded too");
    for body in [json!({"dataDir": "x"}), json!({"paths": {"a": {"runOnRead": "true"}}})] {
        assert_eq!(send(&server, GLOBAL, "", &body).status, 400, "{body}");
    }
}

#[test]
fn unchanged_protected_keys_round_trip() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("pathDefaults: {runOnUnread: 'true'}", PATH);
    for (from, route, key) in [
        ("global/get", GLOBAL, "hlsSegmentCount"),
        ("paths/get/cam", "POST /v3/config/paths/replace/cam", "maxReaders"),
        ("pathdefaults/get", DEFAULTS, "maxReaders"),
    ] {
        let read = || server.api(&format!("/v3/config/{from}")).json();
        let mut keys = read();
        keys[key] = 9.into();
        let answer = send(&server, route, "", &keys);
        assert_eq!(answer.status, 200, "{route}: {}", answer.body);
        assert_eq!(read(), keys);
    }
    assert_eq!(send(&server, "POST /v3/config/paths/add/heir", "", &json!({})).status, 200);
}

#[test]
fn self_added_users_gain_no_privileges() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let (api, read) = (json!([{"action": "api"}]), json!([{"action": "read"}]));
    let publisher = json!({"publishUser": "me", "publishPass": "mine"});
    let with = |user: Value| json!({"authInternalUsers": [user, {"user": "any", "permissions": api}]});
    for (route, body) in [
        ("POST /v3/config/paths/add/a", publisher),
        ("DELETE /v3/config/paths/delete/a", Value::Null),
        (GLOBAL, with(json!({"user": "me", "pass": "mine", "permissions": read}))),
        (GLOBAL, with(json!({"user": "me", "permissions": api}))),
    ] {
        assert_eq!(send(&server, route, "", &body).status, 200, "{body}");
        // `me:mine` and `me:`.
        for login in ["bWU6bWluZQ==", "bWU6"] {
            let headers = format!("Authorization: Basic {login}\r\n");
            assert_eq!(send(&server, DEFAULTS, &headers, &json!({"runOnRead": "true"})).status, 401, "{body}");
        }
    }
}

#[test]
fn backups_and_tokens_need_credentials() {
    let _limit = Deadline::seconds(120);
    let users = "authInternalUsers: [{user: any, ips: [127.0.0.1, 192.0.2.1], permissions: [{action: api}]}]";
    let server = Server::with(&format!("apiTrustedProxies: [127.0.0.1]\n{users}"));
    let status = |route, headers: &str| send(&server, route, headers, &json!({"validForSeconds": 1})).status;
    // A standalone node cannot issue join tokens.
    for (route, granted) in [("GET /cluster/backup", 200), ("POST /cluster/tokens", 409)] {
        assert_eq!(status(route, ""), 401);
        let remote = "X-Forwarded-For: 192.0.2.1\r\n";
        assert_eq!([status("GET /v3/info", remote), status(route, remote)], [200, 401]);
        assert_eq!(status(route, "X-Forwarded-For: 127.0.0.1\r\n"), 401);
        assert_eq!(status(route, &(token(&server) + remote)), granted);
    }
}

#[test]
fn password_guessing_via_config_is_throttled() {
    let _limit = Deadline::seconds(120);
    let api = json!([{"action": "api"}]);
    let users = |pass| json!([{"user": "any", "permissions": api}, {"user": "me", "pass": pass, "permissions": api}]);
    let file = |pass| format!("authInternalUsers: {}", users(pass));
    for (route, guess, judged) in [
        ("POST /cluster/config/import", json!({"name": "f", "text": file("wrong"), "dryRun": true}), 200),
        (GLOBAL, json!({"authInternalUsers": users("wrong")}), 401),
    ] {
        let server = Server::with(&file("right"));
        let status = || send(&server, route, "", &guess).status;
        assert_eq!((0..500).map(|_| status()).find(|status| *status != judged), Some(429), "{route}");
        assert_eq!(send(&server, route, &token(&server), &guess).status, 200);
        wait::until("the throttle to expire", 30, || (status() == 200).then_some(()));
    }
}
