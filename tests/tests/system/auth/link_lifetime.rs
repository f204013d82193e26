//! A link follows its camera, ends for good, and leaves the history alone.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::auth_server::AuthBehaviour;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http;
use weft_tests::server::Server;

use super::setup::{Method, PATH, Protected, assert_answer, send_json};

const USERS: &str = "authInternalUsers:
  - {user: guard, pass: secret, permissions: [{action: read, path: flat}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}";

/// Sends a request whose address grants nothing.
pub(crate) fn send_as(api: SocketAddr, login: &str, method: &str, route: &str, body: &Value) -> http::Answer {
    let headers = format!("Via: 1.1 proxy\r\nAuthorization: Bearer {login}\r\n");
    http::send_with(method, api, route, &headers, &body.to_string(), Duration::from_secs(20)).unwrap()
}

fn link_request(path: &str) -> Value {
    json!({"action": "read", "path": path, "validForSeconds": 600})
}

/// Returns the token of a new link.
pub(crate) fn share(api: SocketAddr, login: &str, path: &str) -> String {
    let answer = send_as(api, login, "POST", "/v3/links/add", &link_request(path));
    answer.json()["token"].as_str().unwrap_or_else(|| panic!("{}", answer.body)).to_owned()
}

/// The first path that a login or a token may watch.
pub(crate) fn first_path(api: SocketAddr, login: &str) -> Option<String> {
    let answer = send_as(api, login, "GET", "/v3/viewer/paths", &Value::Null);
    assert!([200, 401].contains(&answer.status), "{}", answer.body);
    answer.json()["items"][0]["name"].as_str().map(str::to_owned)
}

#[test]
fn link_follows_its_camera_and_ends_for_good() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths(USERS, "  flat:\n");
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with(USERS).with_path("flat", "")));
    for api in [server.api_address(), cluster.nodes[0].api_address()] {
        let send = |method, route: &str, body: Value| {
            let answer = http::send(method, api, route, &body.to_string(), Duration::from_secs(20)).unwrap();
            assert_eq!(answer.status, 200, "{route}: {}", answer.body);
            answer.json()
        };
        let token = share(api, "guard:secret", "flat");
        send("POST", "/v3/config/paths/rename/flat", json!({"name": "attic"}));
        send("POST", "/v3/config/paths/add/flat", json!({}));
        for login in [&token, "guard:secret"] {
            assert_eq!(first_path(api, login).unwrap(), "attic");
        }
        let revision = send("GET", "/cluster/config", Value::Null)["revision"].take();

        let plan = send("DELETE", "/v3/config/paths/delete/attic?dryRun=true", Value::Null)["plan"].take();
        assert_eq!(plan[0]["text"], "a read link to `attic` ends");
        assert_eq!(send("DELETE", "/v3/config/paths/delete/attic", Value::Null)["plan"], plan);

        let history = send("GET", "/cluster/config/history", Value::Null);
        for _ in 0..40 {
            share(api, "guard:secret", "attic");
        }
        assert_eq!(send("GET", "/cluster/config/history", Value::Null), history);
        send("POST", "/cluster/config/rollback", json!({"revision": revision}));
        assert_eq!(first_path(api, &token), None);
    }
}

#[test]
fn new_link_keeps_the_keys_of_an_issuer() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Jwt, "");
    let query = node.query("read", &node.secret("read"));
    assert_answer(node.open_page(1, &query), 200, "");
    node.auth.behave(AuthBehaviour::Status(500));
    assert_eq!(send_json(&node.server, "POST", "/v3/links/add", &link_request(PATH).to_string()).status, 200);
    assert_answer(node.open_page(1, &query), 200, "");
}

#[test]
fn banned_administrator_makes_no_link() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Http, "");
    let api = node.server.api_address();
    node.auth.behave(AuthBehaviour::Status(200));
    share(api, "api:secret", PATH);
    node.auth.behave(AuthBehaviour::Status(401));
    assert_eq!(send_as(api, "api:secret", "POST", "/v3/links/add", &link_request(PATH)).status, 401);
}
