//! Tokens with which a browser stays logged in.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::wait;

use super::link_lifetime::{first_path, send_as};

const USERS: &str = "authInternalUsers:
  - {user: guard, pass: secret, permissions: [{action: read, path: door}]}
  - {user: other, pass: different, permissions: [{action: read}]}
  - {user: open, permissions: [{action: read}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}, {action: publish}]}";

/// Returns the id and the token.
fn save(api: SocketAddr) -> [String; 2] {
    let answer = send_as(api, "guard:secret", "POST", "/v3/logins/add", &json!({"note": "2"}));
    assert!(answer.status == 200 && !answer.head.to_lowercase().contains("cookie"), "{}", answer.body);
    ["id", "token"].map(|field| answer.json()[field].as_str().unwrap().to_owned())
}

#[test]
fn token_has_its_users_rights_until_it_ends() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with(USERS).with_path("door", "")));
    let node = &cluster.nodes[1];
    let api = node.api_address();
    let send = |login: &str, method, route: &str| send_as(api, login, method, route, &json!({}));
    let _publisher = cluster.publish(1, "door");
    let [id, token] = save(cluster.nodes[0].api_address());
    cluster.wait("the login to spread", |_| first_path(api, &token).is_some());
    assert_eq!(send(&token, "GET", "/v3/paths/list").status, 401);
    assert_eq!([token.as_str(), "open:x"].map(|login| send(login, "POST", "/v3/logins/add").status), [403, 401]);
    assert_eq!(send("other:different", "GET", "/v3/logins/list").json()["itemCount"], 0);
    assert_eq!(node.ask("/v3/logins/list")["items"][0]["user"], "guard");
    assert!(!node.ask("/v3/config/global/get").to_string().contains(&token));

    assert_eq!(node.send("POST", "/v3/config/paths/add/yard", &json!({})).status, 200);
    let revision = node.ask("/cluster/config")["revision"].take();
    cluster.wait_readable("door");
    let mut player = Player::start(node.rtsp_address(), &node.rtsp(&format!("door?token={token}")));
    let revoke = format!("/v3/logins/delete/{id}");
    assert_eq!(["other:different", "guard:secret"].map(|login| send(login, "DELETE", &revoke).status), [404, 200]);
    while player.next(Instant::now() + Duration::from_secs(1)).is_ok() {}
    assert_eq!(node.send("POST", "/cluster/config/rollback", &json!({"revision": revision})).status, 200);
    assert_eq!(first_path(api, &token), None);

    let [_, token] = save(api);
    let guard = node.ask("/v3/config/internal-users/list")["items"][0]["id"].take();
    let route = format!("/v3/config/internal-users/patch/{}", guard.as_str().unwrap());
    for (change, works) in [
        (json!({"ips": ["192.0.2.1"]}), false),
        (json!({"ips": []}), true),
        (json!({"pass": "changed"}), false),
        (json!({"pass": "secret"}), false),
    ] {
        assert_eq!(node.send("PATCH", &route, &change).status, 200);
        assert_eq!(first_path(api, &token).is_some(), works, "{change}");
    }
}

#[test]
fn token_survives_a_crash_but_not_a_password_in_the_file() {
    let mut server = Server::with_paths(USERS, "  door:\n");
    let [_, token] = save(server.api_address());
    server.kill_and_start();
    assert_eq!(first_path(server.api_address(), &token).unwrap(), "door");
    server.rewrite(&server.ports().configuration(&USERS.replace("secret", "changed")));
    server.wait_log(&["a change of links, logins or other records"]);
    server.rewrite(&server.ports().configuration(USERS));
    let status = |login| send_as(server.api_address(), login, "GET", "/v3/viewer/paths", &Value::Null).status;
    wait::until("the first password", 20, || (status("guard:secret") == 200).then_some(()));
    assert_eq!(status(&token), 401);
}
