//! Security measures that need no configuration.

use std::process::Command;

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{http, problems, tools};

use super::setup::{get_from, send_json};

fn with_users(users: &str) -> Server {
    Server::with(&format!(
        "authInternalUsers: [{{user: any, ips: [127.0.0.1], permissions: [{{action: api}}]}}, {users}]"
    ))
}

#[test]
fn open_entry_is_listed_until_it_has_networks() {
    let _limit = Deadline::seconds(90);
    let server = with_users("{user: any, permissions: [{action: publish}, {action: read}]}");
    problems::wait_start(server.api_address(), "accessOpen", &["may publish to all paths"]);
    let id = server.api("/v3/config/internal-users/list").json()["items"][1]["id"].as_str().unwrap().to_owned();
    let answer =
        send_json(&server, "PATCH", &format!("/v3/config/internal-users/patch/{id}"), r#"{"ips": ["0.0.0.0/0"]}"#);
    assert_eq!(answer.status, 200, "{}", answer.body);
    problems::wait_end(server.api_address(), "accessOpen");
}

#[test]
fn open_catch_all_is_listed() {
    let _limit = Deadline::seconds(90);
    let by_pattern = with_users("{user: any, permissions: [{action: publish, path: '~.+'}]}");
    let paths = "  door: {readUser: ann, readPass: secret}\n";
    for server in [by_pattern, Server::with_paths("compatibility: mediamtx", paths)] {
        problems::wait_start(server.api_address(), "accessOpen", &["paths of any name"]);
    }
}

#[test]
fn incomplete_entries_admit_nobody() {
    let _limit = Deadline::seconds(90);
    let users = "{user: ann, permissions: [{action: read}]}, {user: bob, pass: secret, permissions: [{action: api, path: door}]}";
    let server = with_users(users);
    let statuses = || {
        let status =
            |address, target, login| get_from(2, address, target, &format!("Authorization: Bearer {login}\r\n")).0;
        [
            status(server.hls_address(), "/cam/", "ann:guess"),
            status(server.api_address(), "/v3/paths/list", "bob:secret"),
        ]
    };
    assert_eq!(statuses(), [401, 401]);
    problems::wait_codes(server.api_address(), &["passwordMissing", "permissionIgnored"]);

    assert_eq!(send_json(&server, "PATCH", "/v3/config/global/patch", r#"{"compatibility": "mediamtx"}"#).status, 200);
    assert_eq!(statuses(), [200, 200]);
}

#[test]
fn tokens_without_issuer_or_audience_are_listed() {
    let _limit = Deadline::seconds(90);
    let server = Server::with("authMethod: jwt\nauthJWTJWKS: http://127.0.0.1:9/\nauthJWTExclude: [{action: api}]");
    problems::wait_start(server.api_address(), "tokensUnchecked", &["authJWTIssuer"]);
    assert_eq!(send_json(&server, "PATCH", "/v3/config/global/patch", r#"{"authJWTAudience": "weft"}"#).status, 200);
    problems::wait_end(server.api_address(), "tokensUnchecked");
}

#[test]
fn backups_and_tokens_need_credentials() {
    let _limit = Deadline::seconds(60);
    let cluster = weft_tests::cluster::Cluster::form(&["a"]);
    let node = &cluster.nodes[0];
    assert_eq!(http::get(node.api_address(), "/cluster/backup").unwrap().status, 401);
    assert_eq!(node.send("POST", "/cluster/tokens", &json!({"validForSeconds": 60})).status, 401);

    let invite = |request| node.send_as_owner("POST", "/cluster/tokens", &request);
    assert_eq!(invite(json!({"edge": true})).status, 400, "an edge needs its scope");
    assert_eq!(invite(json!({"edge": true, "paths": ["all"]})).json()["paths"], json!(["*"]));
}

#[test]
fn data_files_are_private() {
    let _limit = Deadline::seconds(60);
    let cluster = weft_tests::cluster::Cluster::form(&["a"]);
    let listed = tools::run(Command::new("find").arg(cluster.nodes[0].data()).args(["-printf", "%y %m %f\n"]));
    assert!(listed.contains("api.token") && listed.contains(".key"), "{listed}");
    assert!(listed.lines().all(|line| ["f 600", "d 750", "d 700"].contains(&&line[..5])), "{listed}");
}
