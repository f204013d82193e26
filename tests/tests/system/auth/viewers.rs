//! What a user without the permission `api` can learn and reach on the API's port.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::auth_server::AuthBehaviour;
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::http;
use weft_tests::server::Server;

use super::link_lifetime::first_path;
use super::setup::{MEDIA, Method, PATH, Protected, send_json};
use crate::recording::footage::{Footage, RECORD_PATH};
use crate::recording::playback_address;

const GUARD: &str = "Authorization: Bearer guard:secret\r\n";

fn request(server: &Server, method: &str, target: &str, headers: &str) -> http::Answer {
    let headers = format!("{headers}Content-Type: application/sdp\r\n");
    let answer = http::fetch(server.api_address(), method, target, &headers, 20).unwrap();
    http::Answer { status: answer.status, body: answer.text(), head: String::new() }
}

#[test]
fn other_cameras_are_refused_on_every_route() {
    let users = "authInternalUsers:
  - {user: guard, pass: secret, permissions: [{action: read, path: door}, {action: playback, path: door}]}
  - {user: any, permissions: [{action: publish}, {action: read, path: unlisted}]}\n";
    let server =
        Server::with(&format!("{users}{}pathDefaults: {{recordPath: '{RECORD_PATH}'}}\n", playback_address().1));
    Footage::new(2).record(server.folder());
    let _publishers = ["door", "cam", "unlisted"].map(|path| Ffmpeg9.publish_looping(&server, Tcp, path, MEDIA));
    ["door", "cam", "unlisted"].iter().for_each(|path| server.wait_ready(path));

    for query in ["", "?names=door,cam,unlisted"] {
        let list = request(&server, "GET", &format!("/v3/viewer/paths{query}"), GUARD);
        let door = &list.json()["items"][0];
        assert_eq!(
            json!([list.json()["itemCount"], door["name"], door["ready"]]),
            json!([1, "door", true]),
            "{}",
            list.body
        );
        assert!(!list.body.contains("\"cam\"") && !list.body.contains("unlisted"), "{}", list.body);
    }
    assert_eq!(request(&server, "GET", "/v3/viewer/paths", "").status, 401);

    let interval = "start=2020-01-01T00:00:00Z&duration=9999999999";
    for route in [
        "GET /console/media/NAME/index.m3u8",
        "HEAD /console/media/NAME/stream.mp4",
        "HEAD /console/media/NAME/stream.flv",
        "HEAD /console/media/NAME/snapshot.mp4",
        "POST /console/media/NAME/whep",
        "GET /console/playback/events?path=NAME",
        &format!("GET /console/playback/get?path=NAME&{interval}"),
        &format!("GET /console/playback/link?path=NAME&{interval}"),
    ] {
        let (method, target) = route.split_once(' ').unwrap();
        let [own, other, absent] =
            ["door", "cam", "absent"].map(|name| request(&server, method, &target.replace("NAME", name), GUARD));
        assert!(own.status != 401 && other.status == 401, "{route}: {} {}", own.status, other.status);
        assert_eq!(other.body, absent.body, "{route}");
    }
    let controls =
        ["cam", "absent"].map(|name| request(&server, "GET", &format!("/v3/cameras/controls/{name}"), GUARD).body);
    assert_eq!(controls[0], controls[1]);
    assert_eq!(request(&server, "GET", "/console/playback/list?path=cam", GUARD).status, 204);
    for target in ["/console/media/cam/whip", "/console/media/cam/", "/console/media/cam/~playback/chunk.mp4"] {
        assert_eq!(request(&server, "POST", target, GUARD).status, 404, "{target}");
    }

    let document = server.api("/openapi.json").json();
    for (route, methods) in document["paths"].as_object().unwrap() {
        for (method, _) in methods.as_object().unwrap().iter().filter(|(_, operation)| operation["security"].is_null())
        {
            let status = request(&server, &method.to_uppercase(), &route.replace(['{', '}'], ""), GUARD).status;
            let is_for_viewers = ["/v3/viewer/", "/v3/links/", "/v3/logins/", "/v3/cameras/controls/"]
                .iter()
                .any(|it| route.starts_with(it));
            assert_eq!(status == 401, !is_for_viewers, "{method} {route}");
        }
    }
}

#[test]
fn new_path_is_listed_at_once() {
    let server = Server::start();
    for (count, name) in (0..).zip(["one", "two", "three"]) {
        assert_eq!(server.api("/v3/viewer/paths").json()["itemCount"], count);
        let route = format!("/v3/config/paths/add/{name}");
        assert_eq!(
            http::send("POST", server.api_address(), &route, "{}", Duration::from_secs(20)).unwrap().status,
            200
        );
    }
}

#[test]
fn each_method_lists_paths() {
    for method in [Method::Internal, Method::Http, Method::Jwt] {
        let node = Protected::start(method, "");
        let _publisher = node.publish();
        let list = |user: &str, secret: &str| {
            let login = if method == Method::Jwt { secret.to_owned() } else { format!("{user}:{secret}") };
            request(&node.server, "GET", "/v3/viewer/paths", &format!("Authorization: Bearer {login}\r\n"))
        };
        let summary = |user| {
            let list: Value = list(user, &node.secret(user)).json();
            json!([
                list["isAdministrator"],
                list["items"][0]["name"],
                list["items"][0]["actions"],
                list["items"][0]["linkActions"]
            ])
        };
        let link_actions = if method == Method::Internal { json!(["read"]) } else { json!([]) };
        assert_eq!(summary("read"), json!([false, PATH, ["read"], link_actions]), "{method:?}");
        assert_eq!(summary("api"), json!([true, PATH, [], []]), "{method:?}");
        assert_eq!(list("read", "wrong").status, 401, "{method:?}");
    }
}

#[test]
fn one_request_decides_a_login_at_an_endpoint() {
    let node = Protected::start(Method::Http, "");
    let paths: Value = (0..120).map(|number| (format!("cam{number}"), json!({}))).collect();
    assert_eq!(
        send_json(&node.server, "POST", "/v3/config/paths/batch", &json!({"add": paths}).to_string()).status,
        200
    );
    let log_in = |password: &str| first_path(node.server.api_address(), &format!("read:{password}"));
    let posts = |password: &str| node.auth.requests().iter().filter(|request| request["password"] == password).count();

    node.auth.behave(AuthBehaviour::Paths(&["cam119*"]));
    assert_eq!((log_in("wrong"), posts("wrong")), (None, 1));
    assert_eq!(log_in(&node.secret("read")).unwrap(), "cam119");

    node.auth.behave(AuthBehaviour::Normal);
    assert_eq!(
        send_json(&node.server, "PATCH", "/v3/config/global/patch", r#"{"authHTTPListedPaths": 0}"#).status,
        200
    );
    assert_eq!((log_in("mistyped"), posts("mistyped")), (None, 1));
}
