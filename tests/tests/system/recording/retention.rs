//! Footage keeps its retention until somebody states another one. What earlier releases kept is still kept.

use std::fs;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::wait;

use super::support::{
    TICK, assert_says, change, count_existing, recordings, wait_footage, wait_no_problem, wait_problem, wait_round,
    write_days,
};

fn start(paths: &str) -> Server {
    Server::with_paths("pathDefaults: {record: yes, recordPath: 'r/%path/%s'}", &format!("  tick: {{{TICK}}}\n{paths}"))
}

#[test]
fn kept_recordings_cause_a_warning() {
    let server = Server::with_paths("", "  paused: {record: no, recordDeleteAfter: 24h}\n  linked: {record: yes}\n");
    let (recordings, disk) = (server.folder().join("recordings"), tempfile::tempdir().unwrap());
    fs::create_dir_all(recordings.join("paused")).unwrap();
    std::os::unix::fs::symlink(disk.path(), recordings.join("linked")).unwrap();
    let files = ["paused", "linked"].map(|path| recordings.join(path).join("2020-01-01_00-00-00-000000.mp4"));
    files.iter().for_each(|file| fs::write(file, "footage").unwrap());

    server.wait_log(&["WAR", "recordDeleteWhenOff: yes"]);
    server.wait_log(&["WAR", "recordDeleteThroughLinks: yes"]);
    assert!(files.iter().all(|file| file.exists()));
    assert_eq!(server.api("/v3/recordings/list").json()["itemCount"], 2);
}

#[test]
fn replaced_or_deleted_path_keeps_its_footage() {
    let mut server = start("  door: {recordDeleteAfter: 30d}\n  yard: {recordDeleteAfter: 30d}\n");
    let api = server.api_address();
    let root = server.folder().join("r");
    let [door, yard] = ["door", "yard"].map(|path| write_days(&root.join(path), 0..20));
    for (method, route, keys) in
        [("POST", "paths/replace/door", json!({"maxReaders": 3})), ("DELETE", "paths/delete/yard", Value::Null)]
    {
        let warnings = change(api, method, route, &keys);
        assert!(warnings.contains("19 segments") && warnings.contains("keep the retention"), "{warnings}");
    }
    wait_round(&root.join("tick"));
    server.kill_and_start();
    wait_round(&root.join("tick"));
    assert_eq!([&door, &yard].map(|files| count_existing(files)), [20, 20]);
    wait_footage(api, "door", |door| door["held"]["segments"] == 19);
    assert!(wait_problem(api, "held").contains("weft recordings release"));
    wait_start(api, "footageHeld", &["38 segments", "door, yard"]);

    assert_says(recordings(api, "release door --dry-run"), 0, &["Would delete 19 segments"]);
    assert_says(recordings(api, "release door --yes"), 0, &["19 segments"]);
    server.wait_log(&["INF", "deleted 19 segments", "door", "released"]);
    assert_eq!([&door, &yard].map(|files| count_existing(files)), [1, 20]);
    assert_says(recordings(api, "release --yes"), 0, &["19 segments"]);
    wait_no_problem(api, "held");
    wait_end(api, "footageHeld");
    assert_eq!(count_existing(&yard), 1);
}

#[test]
fn release_names_the_camera_after_a_rename() {
    let server = start("  door: {recordDeleteAfter: 30d}\n");
    let api = server.api_address();
    let root = server.folder().join("r");
    let files = write_days(&root.join("door"), 0..20);
    wait_round(&root.join("tick"));
    change(api, "POST", "paths/rename/door", &json!({"name": "gate"}));
    change(api, "POST", "paths/replace/gate", &json!({}));
    change(api, "POST", "paths/add/door", &json!({}));
    wait_start(api, "footageHeld", &["19 segments", "of gate"]);
    wait_footage(api, "gate", |gate| gate["held"]["segments"] == 19);

    assert_says(recordings(api, "release door --yes"), 0, &["0 segments"]);
    wait_round(&root.join("tick"));
    assert_eq!(count_existing(&files), 20);
    assert_says(recordings(api, "release gate --dry-run"), 0, &["Would delete 19 segments"]);
    assert_says(recordings(api, "release gate --yes"), 0, &["19 segments"]);
    wait_end(api, "footageHeld");
    assert_eq!(count_existing(&files), 1);
}

#[test]
fn stated_retention_applies_and_outlives_the_data_folder() {
    let mut server = start("");
    let api = server.api_address();
    let root = server.folder().join("r");
    assert_eq!(change(api, "POST", "paths/add/door", &json!({"recordDeleteAfter": "30d"})), "null");
    let door = write_days(&root.join("door"), 0..20);
    let warnings = change(api, "PATCH", "paths/patch/door", &json!({"recordDeleteAfter": "15d"}));
    assert!(warnings.contains("5 segments") && warnings.contains("will be deleted"), "{warnings}");
    server.wait_log(&["WAR", "5 segments", "will be deleted"]);
    server.wait_log(&["INF", "deleted 5 segments", "door", "recordDeleteAfter"]);
    wait::until("the deletion", 20, || (count_existing(&door) == 15).then_some(()));

    server.terminate();
    fs::remove_dir_all(server.folder().join("data")).unwrap();
    server.start_again();
    wait_round(&root.join("tick"));
    assert_eq!(count_existing(&door), 15);
    wait_footage(api, "door", |door| door["held"]["segments"] == 14);
}

#[test]
fn dry_run_names_a_node_that_is_down() {
    let _limit = Deadline::seconds(90);
    let keys = "pathDefaults: {record: yes, recordDeleteAfter: 30d}";
    let mut cluster = Cluster::with(&["a", "b", "shop"].map(|name| Setup::new(name).with(keys).with_path("door", "")));
    cluster.nodes[2].kill();
    let dry_run = |route: &str, retention: &str| {
        change(
            cluster.nodes[0].api_address(),
            "PATCH",
            &format!("{route}?dryRun=true"),
            &json!({"recordDeleteAfter": retention}),
        )
    };
    for route in ["paths/patch/door", "pathdefaults/patch"] {
        cluster.wait("the node's name", |_| {
            let warnings = dry_run(route, "3m");
            assert!(warnings.contains("will be deleted"), "{warnings}");
            warnings.contains("shop could not be asked")
        });
    }
    cluster.wait("no warning for a longer retention", |_| dry_run("pathdefaults/patch", "60d") == "[]");
}
