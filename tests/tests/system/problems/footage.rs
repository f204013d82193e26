//! The problems with recordings that no test of that subject sees start and end.

use std::fs;

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::Server;

use crate::recording::support::{TICK, change, run_weft, write_days};

#[test]
fn backlog_of_a_deleted_path_is_listed() {
    let _limit = Deadline::seconds(150);
    let home = tempfile::tempdir().unwrap();
    // The storage is away while a file stands in its place.
    let storage = home.path().join("share");
    fs::write(&storage, "").unwrap();
    let location = storage.join("video");
    let keys = json!({"record": true, "recordDeleteAfter": "9d", "recordUploadPath": location});
    let mut server = Server::configured(|ports| {
        let paths = format!("  door: {keys}\n  tick: {{{TICK}}}\n");
        ports.configuration("pathDefaults: {recordPath: 'r/%path/%s'}").replace("  all_others:\n", &paths)
    });
    let files = write_days(&server.folder().join("r/door"), 1..4);
    server.kill_and_start();
    let api = server.api_address();
    wait_start(api, "storageDown", &[]);
    weft_tests::wait::until("the retention to be noted", 40, || {
        server.folder().join("r/.weft-retention.json").exists().then_some(())
    });

    let configuration = fs::read_to_string(server.folder().join("weft.yml")).unwrap();
    let token = fs::read_to_string(server.folder().join("data/api.token")).unwrap();
    let import = |configuration: &str| {
        fs::write(server.folder().join("import.yml"), configuration).unwrap();
        let arguments = format!("config import import.yml --yes --token {}", token.trim());
        let (code, text) = run_weft(api, server.folder(), &arguments, None);
        assert_eq!(code, 0, "{text}");
    };
    import(&configuration.replace(&format!("  door: {keys}\n"), ""));
    assert_eq!(run_weft(api, server.folder(), &format!("recordings forget {} --yes", location.display()), None).0, 0);
    wait_start(api, "uploadBacklog", &["3 segments", "of door are not uploaded"]);
    assert!(files.iter().all(|file| file.exists()));

    // The remedy.
    fs::remove_file(&storage).unwrap();
    fs::create_dir_all(&location).unwrap();
    import(&configuration);
    wait_end(api, "uploadBacklog");
}

#[test]
fn missing_copy_is_listed() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with(&[Setup::new("a").with_path("cam", "record: yes, recordCopies: 2")]);
    let api = cluster.nodes[0].api_address();
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    wait_start(api, "copyMissing", &[r#""names":["cam"]"#]);
    let token = cluster.nodes[0].token(600);
    let second = cluster.add(&Setup::new("b"));
    cluster.nodes[second].start_with(&["--join", &token]);
    wait_end(api, "copyMissing");
}

#[test]
fn kept_footage_is_a_note() {
    let _limit = Deadline::seconds(120);
    let paths = format!("  cam: {{record: no}}\n  tick: {{{TICK}}}\n");
    let server = Server::with_paths("pathDefaults: {recordPath: 'r/%path/%s'}", &paths);
    let api = server.api_address();
    write_days(&server.folder().join("r/cam"), [40]);
    wait_start(api, "footageKept", &["recordDeleteWhenOff", r#""severity":"note""#]);
    change(api, "PATCH", "paths/patch/cam", &json!({"recordDeleteAfter": "0s"}));
    wait_end(api, "footageKept");
}

#[test]
fn unwritable_notes_are_listed() {
    let _limit = Deadline::seconds(120);
    let paths = format!("  cam: {{record: yes, recordDeleteAfter: 9d}}\n  tick: {{{TICK}}}\n");
    let server = Server::with_paths("pathDefaults: {recordPath: 'r/%path/%s'}", &paths);
    let api = server.api_address();
    let notes = server.folder().join("r/.weft-retention.json");
    fs::create_dir_all(&notes).unwrap();
    write_days(&server.folder().join("r/cam"), [1]);
    wait_start(api, "bookkeepingFailing", &[".weft-retention.json"]);
    fs::remove_dir(&notes).unwrap();
    wait_end(api, "bookkeepingFailing");
}
