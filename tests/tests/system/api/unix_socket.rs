//! The API on a Unix socket, with curl and the admin commands.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use weft_tests::process::Process;
use weft_tests::server::{Server, launch};
use weft_tests::sys::Signal;
use weft_tests::{tools, wait};

fn configuration(socket: &str, more: &str) -> String {
    format!("rtsp: no\nrtmp: no\nhls: no\nwebrtc: no\nsrt: no\napiAddress: unix://{socket}\n{more}\n")
}

/// Returns the status of a request, which is 0 if there is no response.
fn curl(socket: &Path, path: &str, options: &[&str]) -> u16 {
    let mut curl = Command::new("curl");
    curl.args(["-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "--unix-socket"]).arg(socket);
    let output = curl.args(options).arg(format!("http://localhost{path}")).output().expect("curl");
    String::from_utf8_lossy(&output.stdout).parse().unwrap()
}

fn wait_status(socket: &Path, path: &str, status: u16) {
    wait::until(format!("{status} for {path}"), 30, || (curl(socket, path, &[]) == status).then_some(()));
}

fn start(folder: &Path, more: &str) -> Process {
    let node = launch(folder, &configuration("api.sock", more));
    wait_status(&folder.join("api.sock"), "/ready", 200);
    node
}

/// Runs an admin command, and returns whether it succeeded and all of its output.
fn weft(folder: &Path, arguments: &str) -> (bool, String) {
    let mut command = Command::new(tools::weft());
    let output = command.args(arguments.split(' ')).args(["--data", "data"]).current_dir(folder).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn clients_count_as_this_machine() {
    let folder = TempDir::new().unwrap();
    let socket = folder.path().join("api.sock");
    let _node = start(folder.path(), "");
    assert_eq!(socket.metadata().unwrap().permissions().mode() & 0o777, 0o660);
    assert_eq!(curl(&socket, "/v3/config/paths/add/door", &["-d", "{}"]), 200);
    assert_eq!(curl(&socket, "/v3/config/paths/add/hook", &["-d", r#"{"runOnInit": "true"}"#]), 401);
    assert_eq!(curl(&socket, "/v3/httpsessions/list", &[]), 200);
    assert_eq!(curl(&socket, "/v3/paths/list", &["-H", "X-Forwarded-For: 192.0.2.1"]), 401);
    assert_eq!(curl(&socket, "/v3/paths/list", &["-X", "NOT HTTP"]), 400);
}

#[test]
fn commands_send_the_token_only_to_the_node() {
    let folder = TempDir::new().unwrap();
    let socket = folder.path().join("api.sock");
    let users = "authInternalUsers: [{user: ann, pass: s3cret, permissions: [{action: api}]}]\npaths: {door: }";
    let _node = start(folder.path(), users);
    assert_eq!(curl(&socket, "/v3/paths/list", &[]), 401);
    assert_eq!(curl(&socket, "/v3/paths/list", &["-u", "ann:s3cret"]), 200);
    let (is_ok, listed) = weft(folder.path(), "paths --api unix://api.sock");
    assert!(is_ok && listed.contains("door"), "{listed}");
    let (_, diagnosis) = weft(folder.path(), "doctor");
    assert!(!diagnosis.contains("cannot reach"), "{diagnosis}");

    // A hard link leads to the same node, but is not the file that it has recorded.
    std::fs::hard_link(&socket, folder.path().join("other.sock")).unwrap();
    let (is_ok, refused) = weft(folder.path(), "paths --api unix://other.sock");
    assert!(!is_ok && refused.contains("authentication required"), "{refused}");
    let (is_ok, missing) = weft(folder.path(), "paths --api unix://none.sock");
    assert!(!is_ok && missing.contains("cannot reach a node at unix://none.sock"), "{missing}");
}

#[test]
fn file_follows_the_node() {
    let folder = TempDir::new().unwrap();
    let [first, second] = ["api.sock", "next.sock"].map(|name| folder.path().join(name));
    let mut killed = start(folder.path(), "");
    killed.signal(Signal::Kill);
    killed.wait(10);
    assert!(first.exists());

    let mut node = start(folder.path(), "");
    let reload = |socket, more| {
        std::fs::write(folder.path().join("new.yml"), configuration(socket, more)).unwrap();
        std::fs::rename(folder.path().join("new.yml"), folder.path().join("weft.yml")).unwrap();
    };
    reload("api.sock", "paths: {door: }");
    wait_status(&first, "/v3/config/paths/get/door", 200);
    reload("next.sock", "paths: {door: }");
    wait_status(&second, "/v3/config/paths/get/door", 200);
    wait::until("the first socket to go", 10, || (!first.exists()).then_some(()));

    node.signal(Signal::Terminate);
    assert!(node.wait(15).success() && !second.exists());
}

#[test]
fn other_files_are_left_alone() {
    let folder = TempDir::new().unwrap();
    std::fs::write(folder.path().join("notes"), "kept").unwrap();
    let _other_program = UnixListener::bind(folder.path().join("busy.sock")).unwrap();
    for (socket, more, cause) in [
        ("notes", "", "cannot listen on the socket notes"),
        ("busy.sock", "", "cannot listen on the socket busy.sock"),
        ("missing/api.sock", "", "No such file"),
        (&"a".repeat(200), "", "cannot listen on the socket"),
        ("", "", "or a socket like"),
        ("api.sock", "apiEncryption: yes", "no TLS on a Unix socket"),
    ] {
        let mut node = launch(folder.path(), &configuration(socket, more));
        assert!(!node.wait(20).success() && node.final_log().contains(cause), "{}", node.log());
    }
    assert_eq!(std::fs::read_to_string(folder.path().join("notes")).unwrap(), "kept");
    assert!(folder.path().join("busy.sock").exists());
}

#[test]
fn moving_to_a_socket_needs_credentials() {
    let server = Server::start();
    let change = json!({"apiAddress": "unix://api.sock"});
    assert_eq!(super::send(&server, "PATCH /v3/config/global/patch", "", &change).status, 401);
    let token = std::fs::read_to_string(server.folder().join("data/api.token")).unwrap();
    let header = format!("Authorization: Bearer {}\r\n", token.trim());
    assert_eq!(super::send(&server, "PATCH /v3/config/global/patch", &header, &change).status, 200);
    wait_status(&server.folder().join("api.sock"), "/v3/paths/list", 200);
}
