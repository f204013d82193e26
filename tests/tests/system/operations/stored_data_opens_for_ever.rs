//! Data folders that earlier releases have written: this one opens them whole. `tests/released` has one of each format, named by the commit
//! that wrote it.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::{Ports, certificate, launch};
use weft_tests::{http, rust_files, tools, wait};

/// What a release has stored, unpacked.
fn stored(commit: &str) -> TempDir {
    let folder = TempDir::new().expect("make a temporary folder");
    let archive = rust_files::root().join(format!("tests/released/{commit}-data.tar.xz"));
    tools::run(Command::new("tar").arg("-xJf").arg(archive).arg("-C").arg(folder.path()));
    folder
}

#[test]
fn a_lone_node_has_what_was_changed_by_its_api() {
    let _limit = Deadline::seconds(60);
    let stored = stored("266df0e");
    let data = stored.path().join("alone");
    certificate(&data);
    let ports = Ports::free();
    let node = launch(&data, &(ports.configuration("") + "  file/a: {maxReaders: 3}\n"));
    let api = std::net::SocketAddr::from(([127, 0, 0, 1], ports.api));
    let config = |path: &str| http::get(api, &format!("/v3/config/{path}")).ok().filter(|answer| answer.status == 200);
    let changed = wait::until("the path that was added", 20, || config("paths/get/api/b")).json();
    assert_eq!(changed["maxReaders"], 7, "{}", node.log());
    assert_eq!(config("paths/get/file/a").expect("the file's").json()["maxReaders"], 3);
    assert_eq!(config("pathdefaults/get").expect("the defaults").json()["readerHold"], "4s");
}

/// A node of the cluster, with its configuration as it was.
fn member(folder: &Path, name: &str) -> Process {
    let folder = folder.join("trio").join(name);
    let configuration = std::fs::read_to_string(folder.join("weft.yml")).expect("read the configuration");
    launch(&folder, &configuration)
}

#[test]
fn a_cluster_of_three_finds_itself_again() {
    let _limit = Deadline::seconds(60);
    // The addresses that the nodes know each other by are stored as well: 127.0.0.31 to 33 are theirs alone.
    let stored = stored("266df0e");
    let nodes = ["n1", "n2", "n3"].map(|name| member(stored.path(), name));
    let api = "127.0.0.32:9997".parse().expect("an address");
    let get = |path: &str| http::get(api, path).ok().filter(|answer| answer.status == 200);
    let path = wait::until("what the nodes had agreed", 30, || get("/v3/config/paths/get/api/b")).json();
    assert_eq!(path["maxReaders"], 7, "{}", nodes[1].log());
    let status = wait::until("a quorum", 30, || {
        get("/cluster/status").map(|answer| answer.json()).filter(|status| status["quorum"] == json!(true))
    });
    assert_eq!(status["nodes"].as_array().map(Vec::len), Some(3), "{status}");
}
