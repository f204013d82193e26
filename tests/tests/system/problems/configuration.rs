//! Files and settings that do not do what they seem to.

use std::fs;

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_codes, wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::tools;

use crate::cluster::edges::add_path;

/// Administrators are recognised by their address, and these users may watch.
fn users(names: &[&str]) -> String {
    let reader = |name: &&str| format!("  - {{user: {name}, pass: s3cret, permissions: [{{action: read}}]}}\n");
    let readers: String = names.iter().map(reader).collect();
    format!("authInternalUsers:\n  - {{user: any, ips: [127.0.0.1], permissions: [{{action: api}}]}}\n{readers}")
}

#[test]
fn invalid_file_is_listed_until_it_is_corrected() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let api = server.api_address();
    server.rewrite(&server.ports().configuration("readTimeout: s3cret"));
    let problem = wait_start(api, "fileNotLoaded", &["weft.yml", "it has 1 error"]);
    assert!(!problem.to_string().contains("s3cret"), "{problem}");
    server.rewrite(&server.ports().configuration(""));
    wait_end(api, "fileNotLoaded");
}

#[test]
fn overridden_user_of_the_file_is_listed() {
    let _limit = Deadline::seconds(120);
    let mut server = Server::with(&users(&["ann"]));
    let api = server.api_address();
    let token = fs::read_to_string(server.folder().join("data/api.token")).unwrap();
    let login = format!("Authorization: Bearer {}\r\n", token.trim());
    let send = |method: &str, route: &str, body: &str| {
        let route = format!("/v3/config/internal-users/{route}");
        let answer = weft_tests::http::send_with(method, api, &route, &login, body, std::time::Duration::from_secs(20));
        let answer = answer.unwrap();
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.json()
    };
    send("POST", "add", r#"{"user": "bob", "pass": "other", "permissions": [{"action": "read"}]}"#);

    server.rewrite(&server.ports().configuration(&users(&["ann", "bob"])));
    let expected = "a change made through the API overrides the file for the user `bob`";
    assert_eq!(wait_start(api, "usersNotApplied", &[])["cause"], expected);
    server.terminate();
    server.start_again();
    assert_eq!(wait_start(api, "usersNotApplied", &[])["cause"], expected);

    server.rewrite(&server.ports().configuration(&users(&["ann"])));
    wait_end(api, "usersNotApplied");
}

#[test]
fn file_that_lost_to_the_cluster_is_listed() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a"]);
    let api = cluster.nodes[0].api_address();
    // What only the cluster has is no problem.
    add_path(&cluster, "added", &json!({}));
    let token = cluster.nodes[0].token(600);
    let late = cluster.add(&Setup::new("b").with(&users(&["ann"])).with_path("door", "maxReaders: 3"));
    cluster.nodes[late].start_with(&["--join", &token]);
    wait_start(api, "usersNotApplied", &["the user `ann`", r#""nodes":["b"]"#]);
    wait_start(api, "fileDiffers", &["`paths.door`", r#""nodes":["b"]"#]);

    let mut import = cluster.nodes[late].command();
    let own_api = format!("http://{}", cluster.nodes[late].api_address());
    tools::run(import.args(["config", "import", "weft.yml", "--yes", "--api", &own_api]));
    wait_end(api, "usersNotApplied");
    wait_end(api, "fileDiffers");
}

#[test]
fn ignored_path_of_a_permission_is_listed() {
    let _limit = Deadline::seconds(90);
    let with_permission =
        |keys: &str| users(&[]) + &format!("  - {{user: ann, pass: s3cret, permissions: [{{{keys}}}]}}\n");
    let server = Server::with(&with_permission("action: api, path: door"));
    let api = server.api_address();
    wait_start(api, "permissionIgnored", &["authInternalUsers", "ann"]);
    server.rewrite(&server.ports().configuration(&with_permission("action: read, path: door")));
    wait_end(api, "permissionIgnored");
}

#[test]
fn misspelled_node_is_one_problem() {
    let _limit = Deadline::seconds(90);
    let cluster = Cluster::form(&["a"]);
    let api = cluster.nodes[0].api_address();
    add_path(&cluster, "door", &json!({"source": "rtsp://127.0.0.1:9/", "sourceNodes": ["shpo"]}));
    wait_start(api, "pathUnplaceable", &["door"]);
    wait_codes(api, &["pathUnplaceable"]);
    assert_eq!(cluster.nodes[0].send("DELETE", "/v3/config/paths/delete/door", &json!({})).status, 200);
    wait_end(api, "pathUnplaceable");
}
