//! A user changes their own password, or gets a link for a new one.

use std::process::Command;

use serde_json::{Value, json};
use weft_tests::server::Server;
use weft_tests::{tools, wait};

use super::link_lifetime::send_as;

/// `ann` has two entries with one password, and a third with another.
const USERS: &str = "authInternalUsers:
  - {user: ann, pass: first, permissions: [{action: read, path: door}]}
  - {user: ann, pass: first, permissions: [{action: read, path: yard}]}
  - {user: ann, pass: other, permissions: [{action: api}]}
  - {user: cam, pass: first, permissions: [{action: publish}]}
";

/// The number of paths that a login may see; `None` if it is refused.
fn visible(server: &Server, login: &str) -> Option<u64> {
    send_as(server.api_address(), login, "GET", "/v3/viewer/paths", &Value::Null).json()["itemCount"].as_u64()
}

fn start() -> Server {
    Server::with_paths(USERS, "  door:\n  yard:\n  vault:\n")
}

#[test]
fn user_changes_only_the_password_that_they_know() {
    let mut server = start();
    let post = |login: &str, route, body| send_as(server.api_address(), login, "POST", route, &body);
    let change = |login: &str, pass| post(login, "/v3/viewer/password", json!({"pass": pass})).status;
    let token = post("ann:first", "/v3/logins/add", json!({})).json()["token"].as_str().unwrap().to_owned();
    assert_eq!([&*token, "ann:wrong", "cam:first"].map(|login| change(login, "long enough")), [403, 401, 403]);
    assert_eq!(["short", "<redacted>", "long enough"].map(|pass| change("ann:first", pass)), [400, 400, 200]);
    server.kill_and_start();
    let logins = ["ann:first", &token, "ann:long enough", "ann:other"];
    assert_eq!(logins.map(|login| visible(&server, login)), [None, None, Some(2), Some(3)]);

    server.rewrite(&server.ports().configuration(&USERS.replace("first", "from the file")));
    wait::until("the file's password", 20, || visible(&server, "ann:from the file"));
    assert_eq!(visible(&server, "ann:long enough"), None);
}

#[test]
fn reset_link_works_once() {
    let server = start();
    let reset = |user: &str| {
        let mut command = Command::new(tools::weft());
        // The file there names the API's port, and the data folder has its token.
        command.args(["setup", "--reset", user, "--data", "data"]).current_dir(server.folder()).output().unwrap()
    };
    let token = |user| String::from_utf8(reset(user).stdout).unwrap().trim().rsplit('=').next().unwrap().to_owned();
    let post = |login, route: &str, body| send_as(server.api_address(), login, "POST", route, &body).status;
    let redeem = |route, token: &str| post("", route, json!({"token": token, "user": "eve", "pass": "long enough"}));
    assert!(String::from_utf8_lossy(&reset("nobody").stderr).contains("the administrators are: ann"));
    assert_eq!(post("ann:first", "/v3/setup/reset", json!({"user": "ann"})), 401);

    let outdated = token("ann");
    assert_eq!(redeem("/v3/setup/administrator", &outdated), 403);
    let current = token("ann");
    assert_eq!([&outdated, &current, &current].map(|token| redeem("/v3/setup/password", token)), [403, 200, 403]);
    assert_eq!(["ann:first", "ann:other", "ann:long enough"].map(|it| visible(&server, it)), [None, None, Some(3)]);

    let of_replaced_password = token("ann");
    assert_eq!(post("ann:long enough", "/v3/viewer/password", json!({"pass": "even longer"})), 200);
    assert_eq!(redeem("/v3/setup/password", &of_replaced_password), 403);
}
