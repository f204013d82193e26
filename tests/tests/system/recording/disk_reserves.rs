//! Recording leaves `recordMinFree` free, and a node commits changes even after something else has filled its disk.

use std::net::SocketAddr;

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::{http, ports, wait};

use super::{SHORT, listed_segments, playback_address, publish, stored_files, wait_spans};

/// On a disk of 8 MB, this leaves about 300 kB for recordings.
const MIN_FREE_BYTES: u64 = 6700 << 10;

fn metric(address: SocketAddr, name: &str) -> u64 {
    let page = http::get(address, "/metrics").unwrap().body;
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.unwrap_or_else(|| panic!("no series {name}"))
}

#[test]
fn recording_stops_at_the_reserve_or_deletes() {
    let ((playback, keys), metrics) = (playback_address(), SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
    let setup = Setup::new("a").on_small_disk(8).with(&format!("{keys}metrics: yes\nmetricsAddress: {metrics}"));
    let keys = format!("record: yes, recordMinFree: {MIN_FREE_BYTES}, recordPath: 'data/recordings/%path/%s%f'");
    let cluster = Cluster::with(&[setup.with_path("cam", &format!("{keys}, recordPartDuration: 200ms"))]);
    let node = &cluster.nodes[0];
    let _publisher = publish(node, "cam");
    wait::until("recording to stop", 60, || (metric(metrics, "weft_record_stopped_paths") == 1).then_some(()));
    cluster.wait("the log", |_| node.log().contains("`recordMinFree` reserves 6.9 MB"));
    for name in ["weft_record_free_bytes", "weft_data_free_bytes"] {
        // The Raft log and its reserve may have grown since.
        assert!(metric(metrics, name).abs_diff(MIN_FREE_BYTES) < 200_000, "{name}");
    }
    let first = wait_spans(playback, "cam", 1, 0.1)[0]["start"].clone();

    let change = json!({"recordWhenFull": "deleteOldest", "recordSegmentDuration": "1s"});
    assert_eq!(node.send("PATCH", "/v3/config/paths/patch/cam", &change).status, 200);
    wait::until("two deletions", 60, || (metric(metrics, "weft_record_evicted_segments_total") >= 2).then_some(()));
    assert_eq!(metric(metrics, "weft_record_stopped_paths"), 0, "{}", node.log());
    assert_ne!(wait_spans(playback, "cam", 1, 0.1)[0]["start"], first);
}

#[test]
fn deleting_waits_for_an_emptied_storage() {
    let (storage, metrics) = (tempfile::tempdir().unwrap(), SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
    let setup = Setup::new("a").on_small_disk(8).with(&format!("metrics: yes\nmetricsAddress: {metrics}"));
    let keys = format!(
        "{SHORT}, recordMinFree: {MIN_FREE_BYTES}, recordPath: 'data/recordings/%path/%s%f', recordUploadPath: '{}'",
        storage.path().display()
    );
    let cluster = Cluster::with(&[setup.with_path("cam", &keys)]);
    let node = &cluster.nodes[0];
    let _publisher = publish(node, "cam");
    let first_nodes = || Some(listed_segments(node.api_address()).first()?["nodes"].as_array()?.len());
    wait::until("an upload", 60, || (first_nodes()? == 2).then_some(()));
    let first = stored_files(storage.path()).remove(0);
    std::fs::remove_file(&first).unwrap();
    wait::until("the storage's next listing", 30, || (first_nodes()? == 1).then_some(()));

    let change = json!({"recordWhenFull": "deleteOldest"});
    assert_eq!(node.send("PATCH", "/v3/config/paths/patch/cam", &change).status, 200);
    wait::until("two deletions", 60, || (metric(metrics, "weft_record_evicted_segments_total") >= 2).then_some(()));
    wait::until("the second upload", 30, || first.exists().then_some(()));
}

#[test]
fn changes_commit_on_full_disks() {
    let trio = ["a", "b", "c"].map(|name| Setup::new(name).on_small_disk(16));
    for setups in [&trio[..], &[Setup::new("alone").on_small_disk(16).with("mode: standalone")]] {
        let cluster = Cluster::with(setups);
        let node = &cluster.nodes[0];
        let is_warned = || node.log().contains("of its reserve are left");
        // The log file may have free pages for the first changes.
        for number in (0..1000).take_while(|number| *number < 15 || !is_warned()) {
            // The other program takes all space that becomes free.
            cluster.nodes.iter().for_each(|node| node.fill_free_space());
            let path = json!({"fallback": format!("/{}", "x".repeat(200))});
            let added = node.send("POST", &format!("/v3/config/paths/add/cam{number}"), &path);
            assert_eq!(added.status, 200, "{number}: {}\n{}", added.body, node.log());
        }
        if setups.len() == 1 {
            // Node-local keys are stored in a file of their own.
            let patched = node.send("PATCH", "/v3/config/global/patch", &json!({"logLevel": "warn"}));
            assert_eq!(patched.status, 200, "{}", patched.body);
        }
        assert!(cluster.nodes.iter().all(|node| node.ask_ready() == 200));
        assert!(is_warned(), "{}", node.log());
    }
}
