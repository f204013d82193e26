//! Stored footage is listed and expires, whatever becomes of its path, its storage's name or a mount.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};

use super::support::{
    TICK, assert_says, count_existing, recordings, wait_no_problem, wait_problem, wait_round, wait_status, write_days,
};
use crate::cluster::edges::join_scoped;

/// Files leave the disk once they are uploaded. `tick` makes all rounds one second apart.
fn setup(name: &str, home: &Path) -> Setup {
    let ticks = home.join("ticks");
    fs::create_dir_all(&ticks).unwrap();
    fs::create_dir_all(home.join("nas")).unwrap();
    Setup::new(name)
        .with("pathDefaults: {record: yes, recordPath: 'r/%path/%s', recordUploadDeleteAfter: 30d}")
        .with_path("shop/tick", &format!("{TICK}, {}, recordUploadDeleteAfter: 2s", uploads_to(&ticks)))
}

fn uploads_to(storage: &Path) -> String {
    format!("recordUploadPath: '{}'", storage.display())
}

/// Gives a node three days of a path, and waits until only the storage has them.
fn store_days(cluster: &mut Cluster, node: usize, path: &str) {
    cluster.nodes[node].kill();
    let files = write_days(&cluster.nodes[node].data().with_file_name("r").join(path), 2..5);
    cluster.nodes[node].start();
    cluster.wait("the uploads", |_| count_existing(&files) == 0);
}

/// Writes an object that has long expired.
fn write_expired(folder: &Path) -> PathBuf {
    let object = folder.join("2025-02-01/00-00-00-000000Z_0_1000000_0000002a.mp4");
    fs::create_dir_all(object.parent().unwrap()).unwrap();
    fs::write(&object, "x").unwrap();
    object
}

fn wait_listed(cluster: &Cluster, node: usize, path: &str, count: usize) {
    cluster.wait(&format!("{count} segments of {path}"), |cluster| {
        let Some(all) = cluster.nodes[node].get("/v3/recordings/list") else { return false };
        let found = all["items"].as_array().unwrap().iter().find(|item| item["name"] == path);
        found.map_or(0, |item| item["segments"].as_array().unwrap().len()) == count
    });
}

fn delete_path(cluster: &Cluster, path: &str) {
    let response = cluster.nodes[0].send_as_owner("DELETE", &format!("/v3/config/paths/delete/{path}"), &json!({}));
    assert_eq!(response.status, 200);
}

fn set_storage(cluster: &Cluster, path: &str, storage: &Path) {
    let route = format!("/v3/config/paths/patch/{path}");
    assert_eq!(cluster.nodes[0].send_as_owner("PATCH", &route, &json!({"recordUploadPath": storage})).status, 200);
}

#[test]
fn storage_outlives_its_last_path() {
    let _limit = Deadline::seconds(180);
    let home = tempfile::tempdir().unwrap();
    let nas = home.path().join("nas");
    let mut cluster = Cluster::with(&[setup("a", home.path()).with_path("cam", &uploads_to(&nas))]);
    store_days(&mut cluster, 0, "cam");
    delete_path(&cluster, "cam");
    cluster.nodes[0].start();
    let expired = write_expired(&nas.join("cam"));
    cluster.wait("the expiry", |_| !expired.exists());

    let newcomer = cluster.add(&Setup::new("b"));
    let token = cluster.nodes[0].token(60);
    cluster.nodes[newcomer].start_with(&["--join", &token]);
    wait_listed(&cluster, newcomer, "cam", 3);
    let api = cluster.nodes[newcomer].api_address();
    assert_says(recordings(api, "status"), 0, &["ok, earlier"]);
    assert_says(recordings(api, &format!("forget {} --yes", nas.display())), 0, &["Forgot"]);
    wait_listed(&cluster, 0, "cam", 0);
    assert_eq!(super::stored_files(&nas).len(), 3);
}

#[test]
fn mistyped_or_moved_storage_is_not_searched() {
    let _limit = Deadline::seconds(120);
    let home = tempfile::tempdir().unwrap();
    let [nas, typo, moved] = ["nas", "typo", "moved"].map(|name| home.path().join(name));
    let mut cluster = Cluster::with(&[setup("a", home.path()).with_path("cam", &uploads_to(&nas))]);
    let api = cluster.nodes[0].api_address();
    store_days(&mut cluster, 0, "cam");
    fs::rename(nas, &moved).unwrap();
    set_storage(&cluster, "cam", &typo);
    wait_problem(api, "storageDown");
    set_storage(&cluster, "cam", &moved);
    wait_status(api, "two storages", |status| (status["storages"].as_array()?.len() == 2).then_some(()));
    wait_no_problem(api, "storageDown");

    // An unfinished copy is no move.
    fs::create_dir(&typo).unwrap();
    fs::copy(moved.join("weft-storage.json"), typo.join("weft-storage.json")).unwrap();
    set_storage(&cluster, "cam", &typo);
    store_days(&mut cluster, 0, "cam");
    wait_listed(&cluster, 0, "cam", 6);
}

#[test]
fn inner_storage_hides_nothing() {
    let _limit = Deadline::seconds(180);
    let home = tempfile::tempdir().unwrap();
    let nas = home.path().join("nas");
    let keys = uploads_to(&nas);
    let mut cluster =
        Cluster::with(&[setup("a", home.path()).with_path("shop/door", &keys).with_path("shop/till", &keys)]);
    store_days(&mut cluster, 0, "shop/door");
    set_storage(&cluster, "shop/door", &nas.join("shop"));
    store_days(&mut cluster, 0, "shop/door");
    store_days(&mut cluster, 0, "shop/till");
    for storage in [nas.join("shop"), nas.clone()] {
        set_storage(&cluster, "shop/door", &storage);
        let expired = ["shop/door", "shop/shop/door", "shop/till"].map(|folder| write_expired(&nas.join(folder)));
        cluster.wait("the expiry", |_| count_existing(&expired) == 0);
        for (path, count) in [("shop/door", 6), ("shop/till", 3), ("door", 0), ("shop/shop/door", 0)] {
            wait_listed(&cluster, 0, path, count);
        }
    }
}

#[test]
fn any_node_with_the_share_applies_the_retention() {
    let _limit = Deadline::seconds(180);
    let home = tempfile::tempdir().unwrap();
    let cluster =
        Cluster::with(&["a", "b"].map(|name| setup(name, home.path()).with_path("cam", "recordUploadPath: nas")));
    // One of them is not the first.
    for node in &cluster.nodes {
        let mount = node.data().with_file_name("nas");
        symlink(home.path().join("nas"), &mount).unwrap();
        let expired = write_expired(&mount.join("cam"));
        weft_tests::wait::until("the expiry", 70, || (!expired.exists()).then_some(()));
        fs::remove_file(mount).unwrap();
    }
}

#[test]
fn edge_ignores_a_folder_with_another_marker() {
    let _limit = Deadline::seconds(180);
    let home = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::with(&[setup("a", home.path()).with_path("shop/door", "recordUploadPath: nas")]);
    let nas = cluster.nodes[0].data().with_file_name("nas");
    fs::create_dir(&nas).unwrap();
    cluster.wait("the marker", |_| nas.join("weft-storage.json").exists());
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    let card = cluster.nodes[shop].data().with_file_name("nas");
    fs::create_dir(&card).unwrap();
    fs::write(card.join("weft-storage.json"), r#"{"id": "from an older release"}"#).unwrap();
    store_days(&mut cluster, shop, "shop/door");
    wait_listed(&cluster, 0, "shop/door", 3);
}

#[test]
fn late_backlog_of_a_deleted_path_expires() {
    let _limit = Deadline::seconds(120);
    let home = tempfile::tempdir().unwrap();
    let nas = home.path().join("nas");
    let cluster = Cluster::with(&[setup("a", home.path()).with_path("cam", &uploads_to(&nas))]);
    let wait_expiry = |folder: &Path| {
        let expired = write_expired(folder);
        cluster.wait("the expiry", |_| !expired.exists());
    };
    wait_expiry(&home.path().join("ticks/shop/tick"));
    delete_path(&cluster, "cam");
    wait_expiry(&home.path().join("ticks/shop/tick"));
    wait_expiry(&nas.join("cam"));
}

#[test]
fn missing_disk_is_a_problem() {
    let _limit = Deadline::seconds(120);
    let home = tempfile::tempdir().unwrap();
    let disk = tempfile::tempdir_in("/dev/shm").unwrap();
    let mut cluster = Cluster::with(&[setup("a", home.path())]);
    let data = cluster.nodes[0].data();
    let root = data.with_file_name("r");
    symlink(disk.path(), &root).unwrap();
    wait_round(&root.join("shop/tick"));
    cluster.wait("the disk to be noted", |_| {
        fs::read_to_string(data.join("recordings.json")).unwrap().contains("/dev/shm")
    });

    // An empty mount point remains.
    cluster.nodes[0].kill();
    fs::remove_file(&root).unwrap();
    fs::create_dir(&root).unwrap();
    cluster.nodes[0].start();
    cluster.wait("the node", |cluster| cluster.nodes[0].ready() == Some(200));
    let api = cluster.nodes[0].api_address();
    wait_start(api, "diskMissing", &["r/ is gone from the disk at /dev/shm"]);
    assert_says(recordings(api, "evacuate a"), 1, &["misses the disk"]);
    assert_says(recordings(api, "forget r --yes"), 0, &["Forgot"]);
    wait_end(api, "diskMissing");
}

#[test]
fn export_outlasts_the_expiry_of_its_oldest_segment() {
    let _limit = Deadline::seconds(120);
    let home = tempfile::tempdir().unwrap();
    let nas = home.path().join("nas");
    let mut cluster = Cluster::with(&[setup("a", home.path())
        .with(&super::playback_address().1)
        .with_path("cam", &uploads_to(&nas))]);
    store_days(&mut cluster, 0, "cam");
    let export = || {
        recordings(cluster.nodes[0].api_address(), &format!("export cam {}/clip.mp4 --force", home.path().display()))
    };
    assert_says(export(), 0, &["3.0 s"]);
    // The node still has its listing and its outline.
    fs::remove_file(&super::stored_files(&nas)[0]).unwrap();
    assert_says(export(), 0, &["2.0 s"]);
}

#[test]
fn returning_storage_gets_its_notes() {
    let _limit = Deadline::seconds(120);
    let cluster =
        Cluster::with(&[Setup::new("a").with_path("cam", "recordUploadPath: nas, recordUploadDeleteAfter: 9000d")]);
    let [away, nas] = ["away", "nas"].map(|name| cluster.nodes[0].data().with_file_name(name));
    write_expired(&away.join("cam"));
    // The survey at the start, and the first round. The next is due in ten minutes.
    cluster.wait("two rounds", |cluster| {
        cluster.nodes[0].log().matches("a round in the second storage failed").count() >= 2
    });
    fs::rename(away, &nas).unwrap();
    cluster.wait("the notes", |_| nas.join(".weft-retention.json").exists());
}

/// Only `b` has a backlog, so `a` never tries the storage by itself. `a` then lists the storage before it has the path.
#[test]
fn late_backlog_is_listed_without_its_uploader() {
    let _limit = Deadline::seconds(180);
    let home = tempfile::tempdir().unwrap();
    let late = home.path().join("late");
    let keys = uploads_to(&late);
    let mut cluster = Cluster::with(
        &["a", "b"].map(|name| setup(name, home.path()).with_path("cam", &keys).with_path("door", &keys)),
    );
    let root = cluster.nodes[1].data().with_file_name("r");
    let [cam, door] = ["cam", "door"].map(|path| write_days(&root.join(path), 2..5));
    wait_round(&root.join("shop/tick"));
    set_storage(&cluster, "cam", Path::new(""));
    set_storage(&cluster, "door", Path::new(""));
    wait_round(&root.join("shop/tick"));

    // A file in the place of its folder holds up the second path.
    let draft = home.path().join("draft");
    fs::create_dir(&draft).unwrap();
    fs::write(draft.join("door"), "").unwrap();
    fs::rename(draft, &late).unwrap();
    let wait_stored = |cluster: &Cluster, path: &str| {
        cluster.wait("the stored segments", |cluster| {
            let listed = cluster.nodes[0].get(&format!("/v3/recordings/get/{path}"));
            listed.is_some_and(|listed| listed["segments"].as_array().unwrap().len() == 3)
        });
    };
    cluster.wait("the first uploads", |_| count_existing(&cam) == 0);
    wait_stored(&cluster, "cam");
    fs::remove_file(late.join("door")).unwrap();
    cluster.wait("the other uploads", |_| count_existing(&door) == 0);
    cluster.nodes[1].kill();
    wait_stored(&cluster, "door");
}
