//! `weft config import` on a terminal and in a script, and the log line that recommends it.

use std::io::Write as _;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::tools;

use crate::auth::setup::send_json;

/// Runs a shell command, on a terminal if there is a reply to type. Returns whether it succeeded, and all its output.
fn run(command: &str, reply: Option<&str>) -> (bool, String) {
    let mut shell = Command::new(if reply.is_some() { "script" } else { "sh" });
    shell.args(if reply.is_some() { vec!["-qec", command, "/dev/null"] } else { vec!["-c", command] });
    let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(reply.unwrap_or_default().as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn import_asks_only_on_a_terminal() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    let (weft, file) = (tools::weft(), server.folder().join("weft.yml"));
    let import = format!("{} config import {} --api http://{}", weft.display(), file.display(), server.api_address());
    for (flags, reply, removes) in
        [("", Some("n\n"), false), ("", Some("y\n"), true), ("--yes", Some(""), true), ("", None, true)]
    {
        for path in ["door", "yard"] {
            assert_eq!(send_json(&server, "POST", &format!("/v3/config/paths/replace/{path}"), "{}").status, 200);
        }
        let (succeeded, output) = run(&format!("{import} {flags}"), reply);
        assert!(output.contains("adds nothing; changes nothing; removes 2 paths (door, yard)"), "{output}");
        assert_eq!(output.contains("Continue?"), reply.is_some() && flags.is_empty(), "{output}");
        let is_gone = server.api("/v3/config/paths/get/door").status == 404;
        assert_eq!((succeeded, is_gone), (removes, removes), "{output}");
    }
}

#[test]
fn paths_added_by_api_cause_no_warning() {
    let _limit = Deadline::seconds(90);
    let mut cluster = Cluster::with(&["a", "b", "c"].map(Setup::new));
    cluster.wait("the path to be added", |cluster| {
        cluster.nodes[0].send("POST", "/v3/config/paths/replace/door", &json!({"maxReaders": 1})).status == 200
    });
    cluster.wait("the other node to have it", |cluster| {
        cluster.nodes[1].send("GET", "/v3/config/paths/get/door", &Value::Null).status == 200
    });
    cluster.nodes[1].terminate();
    cluster.nodes[1].start();
    cluster.wait("the node's report", |cluster| cluster.nodes[1].log().contains("importing that file removes 1 path"));
    assert!(!cluster.nodes[1].log().contains("differs from the configuration"));
}

#[test]
fn merge_keeps_paths_added_by_api() {
    let _limit = Deadline::seconds(90);
    let server = Server::start();
    assert_eq!(send_json(&server, "POST", "/v3/config/paths/add/door", "{}").status, 200);
    let file = server.folder().join("more.yml");
    std::fs::write(&file, "paths: {yard: {}}").unwrap();
    let api = format!("--api=http://{}", server.api_address());
    tools::run(Command::new(tools::weft()).args(["config", "import", "--merge", &api]).arg(&file));
    for path in ["door", "yard"] {
        assert_eq!(server.api(&format!("/v3/config/paths/get/{path}")).status, 200, "{path}");
    }
}
