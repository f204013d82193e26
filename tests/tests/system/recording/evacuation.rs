//! A node is retired without losing its footage.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;

use super::support::{TICK, assert_says, call, recordings, run_weft, wait_footage, wait_round, write_days};
use super::{files, stored_files, wait_files};
use crate::cluster::edges::join_scoped;

const DEFAULTS: &str = "pathDefaults: {record: yes, recordPath: 'r/%path/%s'}";

fn root(cluster: &Cluster, node: usize) -> PathBuf {
    cluster.nodes[node].data().with_file_name("r")
}

/// A mark counts by its name alone.
fn contents(folder: &Path) -> Vec<(String, Vec<u8>)> {
    let read =
        |file: &Path| if file.extension().unwrap() == "protected" { Vec::new() } else { fs::read(file).unwrap() };
    files(folder).iter().map(|file| (file.file_name().unwrap().display().to_string(), read(file))).collect()
}

#[test]
fn footage_moves_with_its_retention_and_protection() {
    let _limit = Deadline::seconds(180);
    let nas = tempfile::tempdir().unwrap();
    let setup = |name| {
        Setup::new(name)
            .with(DEFAULTS)
            .with_path("tick", TICK)
            .with_path("cam", &format!("recordUploadPath: '{}'", nas.path().display()))
            .with_path("backlog", "recordUploadPath: unmounted")
            .with_path(
                "longer",
                &format!(
                    "recordDeleteAfter: 30d, recordUploadDeleteAfter: 9d, recordUploadPath: '{}'",
                    nas.path().display()
                ),
            )
            .with_path("held", "recordDeleteAfter: 30d")
            .with_path("gone", "recordDeleteAfter: 30d")
    };
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let [kept, retired] = [0, 1].map(|node| root(&cluster, node));
    let moved = ["backlog", "held", "gone", "longer"];
    for path in moved {
        let days = write_days(&retired.join(path), 2..5);
        fs::write(days[0].with_extension("mp4.protected"), "").unwrap();
    }
    wait_round(&retired.join("tick"));
    for (method, route) in [("POST", "replace/held"), ("POST", "replace/backlog"), ("DELETE", "delete/gone")] {
        assert_eq!(
            cluster.nodes[0].send_as_owner(method, &format!("/v3/config/paths/{route}"), &json!({})).status,
            200
        );
    }
    wait_round(&retired.join("tick"));
    write_days(&retired.join("cam"), 2..5);
    let api = cluster.nodes[0].api_address();
    let remove = |options: &str| run_weft(api, Path::new("/"), &format!("cluster remove b {options}"), None);
    assert_says(remove("--dry-run"), 0, &["weft recordings evacuate b"]);

    assert_says(recordings(cluster.nodes[1].api_address(), "evacuate b"), 0, &["No footage is only on b"]);
    assert_eq!([stored_files(nas.path()).len(), files(&kept.join("cam")).len()], [3, 0]);
    cluster.wait("nothing to be left", |_| recordings(api, "evacuate b").1.contains("Saved 0 segments"));
    assert_says(remove("--yes"), 0, &["is removed"]);
    wait_round(&kept.join("tick"));
    for path in moved {
        assert!(contents(&kept.join(path)) == contents(&retired.join(path)), "{path}");
        wait_footage(api, path, |footage| footage["local"]["segments"] == 3);
    }
    fs::create_dir(kept.with_file_name("unmounted")).unwrap();
    cluster.wait("the backlog", |_| {
        fs::read_dir(kept.with_file_name("unmounted").join("backlog")).is_ok_and(|days| days.count() == 3)
    });
}

#[test]
fn storage_that_only_the_leaving_node_has_reached_stays_known() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::with(
        &["a", "b"].map(|name| Setup::new(name).with(DEFAULTS).with_path("cam", "recordUploadPath: nas")),
    );
    let api = cluster.nodes[0].api_address();
    assert_says(run_weft(api, Path::new("/"), "cluster drain b --wait", None), 0, &[]);
    fs::create_dir(root(&cluster, 1).with_file_name("nas")).unwrap();
    let knows = |node: usize| {
        fs::read_to_string(cluster.nodes[node].data().join("storages.json"))
            .is_ok_and(|text| text.contains(r#""wasReached":true"#))
    };
    cluster.wait("the mount", |_| knows(1));
    assert_says(recordings(api, "evacuate b"), 0, &[]);
    assert!(knows(0));
}

#[test]
fn interrupted_evacuation_continues() {
    let _limit = Deadline::seconds(180);
    let mut cluster = Cluster::with_real_timers(&[Setup::new("a").with(DEFAULTS)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    let [kept, retired] = [0, shop].map(|node| root(&cluster, node).join("shop/door"));
    let noise: Vec<u8> = (0..5_000_000_u32).map(|at| (at % 251) as u8).collect();
    fs::write(&write_days(&retired, [0])[0], noise).unwrap();
    cluster.nodes[0].limit_bandwidth("shop", 4_000_000);
    let api = cluster.nodes[0].api_address();
    assert_eq!(call(api, "POST", "/v3/recordings/evacuate?node=shop", &json!(null)).status, 200);
    cluster
        .wait("progress", |cluster| cluster.nodes[0].ask("/v3/recordings/evacuation?node=shop")["saved"]["bytes"] != 0);
    cluster.nodes[0].kill();
    assert!(files(&kept)[0].extension().is_some_and(|extension| extension == "partial"));
    cluster.nodes[0].start();
    cluster.wait("the rest", |_| recordings(api, "evacuate shop").0 == 0);
    assert!(contents(&kept) == contents(&retired));

    write_days(&root(&cluster, shop).join("bank"), [0]);
    assert_says(recordings(api, "evacuate shop"), 1, &["bank is outside the scope"]);
    assert_says(recordings(api, "evacuate shop bank"), 0, &["Saved 1 segment"]);
}

#[test]
fn evacuation_names_its_obstacle() {
    let _limit = Deadline::seconds(120);
    let cluster =
        Cluster::with(&["a", "b"].map(|name| Setup::new(name).with(DEFAULTS).with_path("big", "recordMinFree: 50%")));
    let api = cluster.nodes[0].api_address();
    write_days(&root(&cluster, 1).join("big"), [0]);
    let _publisher = cluster.publish_numbered(1, "cam", 1);
    wait_files(&root(&cluster, 1).join("cam"), 1);
    for (arguments, cause) in
        [("c", "no running"), ("b big", "enough free space"), ("b cam", "still records cam"), ("b other", "no footage")]
    {
        assert_says(recordings(api, &format!("evacuate {arguments}")), 1, &[cause]);
    }
}

#[test]
fn evacuated_footage_is_listed_at_once() {
    let _limit = Deadline::seconds(120);
    let nas = tempfile::tempdir().unwrap();
    let keys = format!("recordUploadPath: '{}'", nas.path().display());
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with(DEFAULTS).with_path("cam", &keys)));
    let listed = || cluster.nodes[0].ask("/v3/recordings/get/cam")["segments"].as_array().unwrap().len();
    let days = write_days(&root(&cluster, 1).join("cam"), 2..5);
    cluster.wait("the files", |_| listed() == 3);
    assert_says(recordings(cluster.nodes[0].api_address(), "evacuate b"), 0, &[]);
    for file in days {
        // The node may have deleted it after its upload.
        let _ = fs::remove_file(file);
    }
    assert_eq!(listed(), 3);
}

#[test]
fn evacuation_waits_for_a_copy_to_end() {
    let _limit = Deadline::seconds(120);
    let cluster =
        Cluster::with(&["a", "b"].map(|name| Setup::new(name).with(DEFAULTS).with_path("cam", "recordCopies: 2")));
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    wait_files(&root(&cluster, 1).join("cam"), 1);
    // The original is no substitute for a protected copy.
    fs::write(files(&root(&cluster, 1).join("cam"))[0].with_extension("mp4.protected"), "").unwrap();
    let api = cluster.nodes[0].api_address();
    assert_says(run_weft(api, Path::new("/"), "cluster drain b --wait", None), 0, &[]);
    assert_says(recordings(api, "evacuate b"), 0, &["No footage is only on b"]);
}

#[test]
fn earlier_camera_keeps_its_longer_retention() {
    let _limit = Deadline::seconds(120);
    let nas = tempfile::tempdir().unwrap();
    let setup =
        |name| Setup::new(name).with(DEFAULTS).with_path("tick", TICK).with_path("cam", "recordDeleteAfter: 30d");
    let cluster = Cluster::with(&["a", "b"].map(setup));
    write_days(&root(&cluster, 1).join("cam"), 2..5);
    let keys = json!({"recordDeleteAfter": "1d", "recordUploadDeleteAfter": "9d", "recordUploadPath": nas.path()});
    for (method, route) in [("DELETE", "delete"), ("POST", "add")] {
        wait_round(&root(&cluster, 1).join("tick"));
        assert_eq!(cluster.nodes[0].send_as_owner(method, &format!("/v3/config/paths/{route}/cam"), &keys).status, 200);
    }
    cluster.wait("the uploads", |_| stored_files(nas.path()).len() == 3);
    assert_says(recordings(cluster.nodes[0].api_address(), "evacuate b cam"), 0, &[]);
    assert_eq!(files(&root(&cluster, 0).join("cam")).len(), 3);
}
