//! The file and the API take turns: exports, imports, and edits that end when the file agrees.

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{problems, wait};

use crate::auth::link_lifetime::send_as;
use crate::auth::setup::send_json;
use crate::cluster::growing::{run_on, start_alone};
use crate::recording::support::assert_says;

const ADMIN: &str = "authInternalUsers:
  - {user: admin, permissions: [{action: api}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}";
const PASSWORD: &str = "WEFT_AUTHINTERNALUSERS_0_PASS";

fn statuses(node: &Node) -> [u16; 2] {
    ["admin:right", "admin:wrong"]
        .map(|login| send_as(node.api_address(), login, "GET", "/v3/info", &Value::Null).status)
}

#[test]
fn import_keeps_the_password_of_another_nodes_variable() {
    let _limit = Deadline::seconds(120);
    let first = Setup::new("a").with(ADMIN).with_path("door", "readerHold: 1m").with_variable(PASSWORD, "right");
    let mut cluster = Cluster::with(&[first, Setup::new("b"), Setup::new("c")]);
    let (file, node) = (cluster.nodes[1].data().with_file_name("git.yml"), &cluster.nodes[1]);
    let (_, exported) = run_on(node, "config export");
    assert!(exported.contains("pass: <redacted>") && exported.contains("    readerHold: 1m\n"), "{exported}");
    std::fs::write(&file, &exported).unwrap();
    assert_says(run_on(node, "config import git.yml"), 0, &["nothing changes"]);
    let check = node.command().args(["config", "check", "git.yml"]).output().unwrap();
    assert!(String::from_utf8_lossy(&check.stderr).contains("placeholder") && !check.status.success());

    std::fs::write(&file, format!("{ADMIN}\npaths: {{yard: }}")).unwrap();
    assert_says(run_on(node, "config import git.yml"), 0, &["paths.yard"]);
    assert_eq!(statuses(node), [200, 401]);
    cluster.nodes[0].kill();
    assert_says(run_on(&cluster.nodes[1], "config import git.yml"), 2, &["`admin` has no password"]);
    assert_eq!(statuses(&cluster.nodes[1]), [200, 401]);
}

#[test]
fn secrets_are_exported_only_with_credentials_and_audited() {
    let _limit = Deadline::seconds(60);
    let server = Server::with(ADMIN);
    problems::wait_start(server.api_address(), "passwordMissing", &["admin"]);
    let user = json!({"user": "ann", "pass": "word", "hashPass": true, "permissions": [{"action": "read"}]});
    assert_eq!(send_json(&server, "POST", "/v3/config/internal-users/add", &user.to_string()).status, 200);
    assert_eq!(server.api("/cluster/config").json()["what"], "add user ann");
    let route = "/cluster/config/export?secrets=true";
    assert_eq!(weft_tests::http::get(server.api_address(), route).unwrap().status, 401);
    assert!(server.api(route).json()["text"].as_str().unwrap().contains("argon2:"));
    server.wait_log(&["act=secrets result=ok", "GET /cluster/config/export"]);
    let only_local =
        json!({"authInternalUsers": [{"user": "any", "ips": ["127.0.0.1"], "permissions": [{"action": "api"}]}]});
    assert_eq!(send_json(&server, "PATCH", "/v3/config/global/patch", &only_local.to_string()).status, 200);
    problems::wait_end(server.api_address(), "passwordMissing");
}

#[test]
fn edit_ends_when_the_file_agrees_and_is_a_problem_until_then() {
    let _limit = Deadline::seconds(120);
    let mut server = Server::with_paths("", "  door: {maxReaders: 1}\n");
    for (request, body) in [
        ("POST /v3/config/paths/add/yard", json!({})),
        ("PATCH /v3/config/paths/patch/door", json!({"maxReaders": 2})),
        ("PATCH /v3/config/global/patch", json!({"writeTimeout": "7s"})),
    ] {
        let (method, route) = request.split_once(' ').unwrap();
        assert_eq!(send_json(&server, method, route, &body.to_string()).status, 200);
    }
    let ports = server.ports();
    let file = |number| {
        format!("{}  door: {{maxReaders: {number}}}\n", ports.configuration(&format!("writeTimeout: {number}s")))
    };
    let exported = server.api("/cluster/config/export").json()["text"].take();

    server.terminate();
    server.rewrite(&file(8));
    server.start_again();
    server.wait_log(&["override the configuration file for writeTimeout, paths.door.maxReaders"]);
    problems::wait_start(server.api_address(), "fileOverridden", &["paths.door.maxReaders"]);

    server.rewrite(exported.as_str().unwrap());
    server.wait_log(&["end the changes that the file agrees with"]);
    problems::wait_end(server.api_address(), "fileOverridden");
    server.rewrite(&file(9));
    wait::until("the file to apply", 20, || (server.api("/v3/config/paths/get/yard").status == 404).then_some(()));
    assert_eq!(server.api("/v3/config/paths/get/door").json()["maxReaders"], 9);
    assert_eq!(server.api("/v3/config/global/get").json()["writeTimeout"], "9s");
}

#[test]
fn rollback_to_the_file_works_running_and_stopped() {
    let _limit = Deadline::seconds(90);
    let mut cluster = Cluster::configure(Timers::Patient, &[]);
    cluster.add(&Setup::new("a"));
    let node = &mut cluster.nodes[0];
    start_alone(node);
    let before = node.ask("/cluster/config/export")["text"].take();
    for is_stopped in [false, true] {
        assert_eq!(node.send("POST", "/v3/config/paths/add/yard", &json!({})).status, 200);
        assert_eq!(node.send("PATCH", "/v3/config/global/patch", &json!({"writeTimeout": "7s"})).status, 200);
        if is_stopped {
            node.terminate();
        }
        for (flags, code) in [("--dry-run", 5), ("--yes", 0), ("--dry-run", 0)] {
            let keys: &[&str] =
                if code == 0 && flags == "--dry-run" { &[] } else { &["- writeTimeout", "- paths.yard"] };
            assert_says(run_on(node, &format!("config rollback 0 {flags}")), code, keys);
        }
        if is_stopped {
            start_alone(node);
        }
        assert_eq!(node.ask("/cluster/config/export")["text"], before);
    }
}
