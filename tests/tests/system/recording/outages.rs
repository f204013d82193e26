//! With `deleteOldest`, recording at `recordMinFree` goes on while the second storage is gone or hangs.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::process::Process;
use weft_tests::{sys, wait};

use super::s3::{S3Service, Treatment};
use super::support::{change, count_existing, wait_footage, wait_problem, wait_status, write_days};
use super::{SHORT, assert_unbroken, files, publish};

/// A disk of 2 MB that outlives the node.
struct SmallDisk {
    folder: PathBuf,
    _holder: Process,
}

impl SmallDisk {
    fn mount(mount_point: &Path) -> Self {
        let mut command = sys::unshare();
        let script = "mount -t tmpfs -o size=2m tmpfs \"$0\" && echo mounted && exec sleep infinity";
        command.args(["--mount", "--", "sh", "-c", script]).arg(mount_point);
        let mut holder = Process::start("the holder of the disk", command);
        holder.wait_output("the mount", 10, |log| log.contains("mounted"));
        Self { folder: sys::path_in_mounts_of(holder.pid(), mount_point), _holder: holder }
    }
}

/// Starts a node whose disk is at its limit, and has these days of `cam`, all uploaded.
fn start_full(disk: &SmallDisk, setup: Setup, location: &str, days: u64) -> (Cluster, Vec<PathBuf>) {
    let prepared = write_days(&disk.folder.join("cam"), 1..=days);
    let keys = format!(
        "{SHORT}, recordPath: '{}/%path/%s', recordDeleteAfter: 0s, recordWhenFull: deleteOldest, recordMinFree: 0, \
         recordUploadPath: '{location}'",
        disk.folder.display()
    );
    let cluster = Cluster::with(&[setup.with_path("cam", &keys)]);
    let api = cluster.nodes[0].api_address();
    wait_footage(api, "cam", |cam| cam["local"]["segments"] == days && cam["uploadBacklog"]["segments"] == 0);
    let free = wait_status(api, "the disk", |status| status["disks"][0]["freeBytes"].as_u64());
    change(api, "PATCH", "paths/patch/cam", &json!({"recordMinFree": free.to_string()}));
    (cluster, prepared)
}

/// Publishes until half of the prepared files have made way, and asserts that no frame was lost.
fn assert_records(cluster: &Cluster, disk: &SmallDisk, prepared: &[PathBuf]) -> Process {
    let publisher = publish(&cluster.nodes[0], "cam");
    wait::until("the deletions", 60, || (count_existing(prepared) <= prepared.len() / 2).then_some(()));
    let mut recorded = files(&disk.folder.join("cam"));
    recorded.retain(|file| !prepared.contains(file));
    recorded.pop();
    assert!(recorded.len() >= 2 && !cluster.nodes[0].log().contains("No space left"), "{}", cluster.nodes[0].log());
    assert_unbroken(&recorded);
    publisher
}

#[test]
fn confirmations_survive_a_restart() {
    let [mount_point, home] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let disk = SmallDisk::mount(mount_point.path());
    let storage = home.path().join("storage");
    fs::create_dir(&storage).unwrap();
    let (mut cluster, prepared) = start_full(&disk, Setup::new("a"), storage.to_str().unwrap(), 14);
    cluster.nodes[0].kill();
    fs::remove_dir_all(&storage).unwrap();
    cluster.nodes[0].start();
    cluster.wait("the node", |cluster| cluster.nodes[0].ready() == Some(200));
    let _publisher = assert_records(&cluster, &disk, &prepared);

    // What is left has never been uploaded.
    let api = cluster.nodes[0].api_address();
    assert!(wait_problem(api, "stopped").contains("recordDeleteBeforeUpload"));
    change(api, "PATCH", "paths/patch/cam", &json!({"recordDeleteBeforeUpload": true}));
    cluster.wait("the log", |cluster| cluster.nodes[0].log().contains("which were never uploaded"));
    wait_footage(api, "cam", |cam| cam["state"] == "recording");
}

#[test]
fn hanging_bucket_costs_no_frame() {
    let mount_point = tempfile::tempdir().unwrap();
    let disk = SmallDisk::mount(mount_point.path());
    let service = S3Service::start();
    let (cluster, prepared) = start_full(&disk, S3Service::node(), &service.location("video"), 20);
    service.set_rule(|_| Treatment::Hang);
    assert_records(&cluster, &disk, &prepared);
}
