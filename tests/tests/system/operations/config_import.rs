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

#[test]
fn script_must_confirm_what_opens_access() {
    let _limit = Deadline::seconds(120);
    let ann = "authInternalUsers: [{user: ann, pass: secret, permissions: [{action: read}]}]";
    let jwt = "authMethod: jwt\nauthJWTJWKS: http://127.0.0.1:9/";
    let cameras = "paths: {door: {}}";
    for (before, file, is_dangerous) in [
        (ann.to_owned(), cameras.to_owned(), true),
        (ann.to_owned(), format!("{ann}\n{cameras}"), false),
        (ann.to_owned(), ann.replace("]}]", "]}, {user: any, permissions: [{action: read, path: door}]}]"), true),
        ("compatibility: mediamtx".to_owned(), cameras.to_owned(), false),
        (String::new(), "compatibility: mediamtx".to_owned(), true),
        ("pathDefaults: {readIPs: [10.0.0.0/8]}".to_owned(), "pathDefaults: {readIPs: [0.0.0.0/0]}".to_owned(), true),
        (jwt.to_owned(), cameras.to_owned(), true),
        (format!("{jwt}\nauthJWTAudience: weft"), jwt.to_owned(), true),
        ("pathDefaults: {readUser: ann, readPass: secret}".to_owned(), cameras.to_owned(), true),
    ] {
        let server = Server::with(&before);
        let revision = || server.api("/cluster/config").json()["revision"].clone();
        let (succeeded, output) = run(&import_command(&server, &file), None);
        assert_eq!((succeeded, revision() == 0), (!is_dangerous, is_dangerous), "{file} after {before}: {output}");
        assert_eq!(output.contains("that needs --yes"), is_dangerous, "{output}");
        assert!(run(&format!("{} --yes", import_command(&server, &file)), None).0 && revision() != 0);
    }
}

#[test]
fn import_changes_node_keys_that_the_api_has_set() {
    let _limit = Deadline::seconds(90);
    let server = Server::with(&format!("playbackAddress: 127.0.0.1:{}", weft_tests::ports::tcp()));
    assert_eq!(send_json(&server, "PATCH", "/v3/config/global/patch", r#"{"playback": true}"#).status, 200);
    let exported = server.api("/cluster/config/export").json()["text"].as_str().unwrap().to_owned();
    let import = |text: &str, flags: &str| run(&format!("{} {flags}", import_command(&server, text)), None);
    assert_eq!(import(&exported, "--dry-run"), (true, "nothing changes\nnothing was changed\n".to_owned()));

    let (is_same, output) = import(&exported.replace("logLevel: debug", "logLevel: warn"), "--dry-run");
    assert!(!is_same && output.contains("node-local: logLevel;"), "{output}");

    let closed = exported.replace("playback: yes", "playback: no");
    assert!(!import(&closed, "--dry-run").0 && import(&closed, "").0);
    assert_eq!(server.api("/v3/config/global/get").json()["playback"], false);
}

/// Writes a file, and returns the command that imports it.
fn import_command(server: &Server, text: &str) -> String {
    let file = server.folder().join("import.yml");
    std::fs::write(&file, text).unwrap();
    let token = server.folder().join("data/api.token");
    let api = server.api_address();
    format!(
        "{} config import {} --api http://{api} --token-file {}",
        tools::weft().display(),
        file.display(),
        token.display()
    )
}
