//! A second storage belongs to one installation, which alone deletes there. Its marker also shows that it is mounted.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::{tools, wait};

use super::stored_files;
use super::support::{
    assert_says, call, change, count_existing, recordings, wait_no_problem, wait_problem, wait_status, write_days,
};

/// Starts a node whose path `cam` has footage of these ages, and uploads it. It looks after the storage each second.
fn start(storage: &Path, keys: &str, days: impl IntoIterator<Item = u64>) -> Server {
    let defaults =
        format!("pathDefaults: {{recordPath: 'r/%path/%s', recordUploadPath: '{}', {keys}}}", storage.display());
    let mut server = Server::with_paths(&defaults, "  tick: {recordUploadDeleteAfter: 2s}\n");
    write_days(&server.folder().join("r/cam"), days);
    server.kill_and_start();
    server
}

fn wait_stored(storage: &Path, count: usize) {
    wait::until(format_args!("{count} stored segments"), 60, || (stored_files(storage).len() == count).then_some(()));
}

#[test]
fn foreign_storage_is_not_cleaned_until_it_is_adopted() {
    let home = tempfile::tempdir().unwrap();
    let storage = home.path();
    let farm = start(storage, "recordUploadDeleteAfter: 90d", 1..10);
    wait_stored(storage, 9);
    let shop = start(storage, "recordUploadDeleteAfter: 3d", [0]);
    wait_stored(storage, 10);
    let api = shop.api_address();
    assert!(wait_problem(api, "foreignStorage").contains("weft recordings adopt"));
    wait_start(api, "storageForeign", &["weft recordings adopt"]);
    assert_says(recordings(api, "delete cam --end 5d --yes"), 1, &["belongs to another installation"]);
    assert_eq!(stored_files(storage).len(), 10);

    assert_says(recordings(api, "adopt --yes"), 0, &["Adopted"]);
    wait_stored(storage, 3);
    wait_no_problem(api, "foreignStorage");
    wait_end(api, "storageForeign");
    wait_problem(farm.api_address(), "foreignStorage");
}

#[test]
fn storage_inside_another_is_skipped() {
    let home = tempfile::tempdir().unwrap();
    let inner = home.path().join("farm");
    fs::create_dir(&inner).unwrap();
    let _farm = start(&inner, "recordUploadDeleteAfter: 90d", 0..10);
    wait_stored(&inner, 10);
    let shop = start(home.path(), "recordUploadDeleteAfter: 3d", 0..3);
    wait_stored(home.path(), 3);
    change(shop.api_address(), "PATCH", "pathdefaults/patch", &json!({"recordUploadDeleteAfter": "1d"}));
    shop.wait_log(&["INF", "deleted 2 segments", "recordUploadDeleteAfter"]);
    assert_eq!(stored_files(&inner).len(), 10);
    assert_eq!(shop.api("/v3/recordings/list").json()["itemCount"], 1);
}

#[test]
fn empty_mount_point_takes_no_uploads() {
    let home = tempfile::tempdir().unwrap();
    let [mount_point, share] = ["mount", "share"].map(|name| home.path().join(name));
    fs::create_dir(&mount_point).unwrap();
    let mut server = start(&mount_point, "recordDeleteAfter: 2s", [1]);
    server.wait_log(&["INF", "deleted 1 segment", "recordDeleteAfter"]);
    server.terminate();
    fs::rename(&mount_point, &share).unwrap();
    fs::create_dir(&mount_point).unwrap();
    let waiting = write_days(&server.folder().join("r/cam"), [0]);
    server.start_again();
    let api = server.api_address();
    assert!(wait_problem(api, "storageDown").contains("mount it"));
    wait_start(api, "storageDown", &["mount it"]);
    server.wait_log(&["cannot upload a segment"]);
    assert!(count_existing(&waiting) == 1 && fs::read_dir(&mount_point).unwrap().next().is_none());

    fs::rename(&share, &mount_point).unwrap();
    wait_stored(&mount_point, 2);
    wait_no_problem(api, "storageDown");
    wait_end(api, "storageDown");

    // The user replaces the share by an empty one.
    fs::rename(&mount_point, &share).unwrap();
    fs::create_dir(&mount_point).unwrap();
    wait_problem(api, "storageDown");
    assert_says(recordings(api, "adopt --yes"), 0, &["Adopted"]);
    wait_no_problem(api, "storageDown");
}

#[test]
fn new_cluster_marks_its_storage_only_once_it_has_members() {
    let storage = tempfile::tempdir().unwrap();
    let defaults =
        format!("pathDefaults: {{recordUploadPath: '{}', recordUploadDeleteAfter: 2s}}", storage.path().display());
    let _cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with(&defaults)));
    let read = || serde_json::from_slice::<Value>(&fs::read(storage.path().join("weft-storage.json")).ok()?).ok();
    assert_ne!(wait::until("the marker", 30, read)["nodes"], json!([]));
}

#[test]
fn marker_survives_recover_and_restore() {
    let storage = tempfile::tempdir().unwrap();
    let setup = |name| Setup::new(name).with_path("cam", &format!("recordUploadPath: '{}'", storage.path().display()));
    let mut cluster = Cluster::with(&["a", "b"].map(setup));
    let marker_file = storage.path().join("weft-storage.json");
    let marker = wait::until("the marker", 30, || fs::read(&marker_file).ok());
    let backup = cluster.nodes[0].data().with_file_name("backup");
    let api = format!("http://{}", cluster.nodes[0].api_address());
    tools::run(cluster.nodes[0].command().args(["cluster", "backup", "--api", &api]).arg(&backup));
    cluster.nodes.iter_mut().for_each(|node| _ = node.kill());

    let restored = cluster.add(&setup("r"));
    // Only the replicated state may tell the node that the storage is its own.
    let _ = fs::remove_file(cluster.nodes[1].data().join("recordings.json"));
    for (node, arguments) in [(1, ["recover", "--force"]), (restored, ["restore", backup.to_str().unwrap()])] {
        let node = &mut cluster.nodes[node];
        tools::run(node.command().arg("cluster").args(arguments));
        node.start();
        let state = wait_status(node.api_address(), "a count of the storage", |status| {
            Some(status["storages"][0].clone()).filter(|storage| storage["stored"].is_object())
        });
        assert_eq!(state["state"], "ok");
        assert_eq!(call(node.api_address(), "POST", "/v3/recordings/adopt", &json!(null)).status, 400);
        node.kill();
    }
    assert_eq!(fs::read(marker_file).unwrap(), marker);
}
