//! A full disk deletes what its plan says, no more than it gains, and warns before it costs footage.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use weft_tests::clients::{Client, Transport};
use weft_tests::problems::{wait_codes, wait_end, wait_start};
use weft_tests::server::Server;
use weft_tests::{namespace, tools, wait};

use super::support::{call, change, count_existing, wait_status, write_days};
use super::{MEDIA, publish};

const CAM: &str = "paths/patch/cam";
const CROWD: [&str; 4] = ["a", "b", "c", "d"];

/// Runs a test with a disk of 8 MB, of which 40 old segments of `cam` take 5. They come newest first.
pub(super) fn with_archive(keys: &str, test: impl FnOnce(&mut Server, &Path, &[PathBuf])) {
    let disk = tempfile::tempdir().unwrap();
    tools::mount_disk(disk.path(), "8m");
    let files = write_days(&disk.path().join("cam"), 1..=40);
    files.iter().for_each(|file| fs::write(file, vec![0; 128 << 10]).unwrap());
    let place = disk.path().join("%path/%s");
    let defaults = format!(
        "apiPrivilegedIPs: [127.0.0.1]\npathDefaults: {{recordPath: '{}', recordPartDuration: 200ms, recordMinFree: 1M, \
         recordDeleteAfter: 90d}}",
        place.display()
    );
    test(&mut Server::with_paths(&defaults, &format!("  cam: {{record: yes, {keys}}}\n")), disk.path(), &files);
    tools::unmount(disk.path());
}

fn planned(api: SocketAddr, keys: &Value, kind: &str) -> Option<Value> {
    let answer = call(api, "PATCH", &format!("/v3/config/{CAM}?dryRun=true"), keys);
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.json()["plan"].as_array()?.iter().find(|effect| effect["kind"] == kind).cloned()
}

#[test]
fn larger_reserve_deletes_as_planned() {
    namespace::alone(|| {
        with_archive("recordWhenFull: deleteOldest", |server, disk, files| {
            let api = server.api_address();
            let working = tempfile::tempdir().unwrap();
            assert_eq!(planned(api, &json!({"recordUploadPath": working.path()}), "storageFails"), None);
            assert_eq!(fs::read_dir(working.path()).unwrap().count(), 0);

            assert!(planned(api, &json!({"recordMinFree": "50G"}), "recordingWillStop").is_some());
            let keys = json!({"recordMinFree": "75%", "recordUploadPath": disk.join("mistyped")});
            assert!(planned(api, &keys, "storageFails").is_some());
            let count = planned(api, &keys, "footageExpires").unwrap()["segments"].as_u64().unwrap() as usize;
            assert_eq!(count_existing(files), 40);
            change(api, "PATCH", CAM, &keys);
            let _publisher = publish(server, "cam");
            wait::until("a deletion", 30, || server.process.log().contains("the oldest recordings").then_some(()));
            assert!(
                server.process.log().contains(&format!("free: {count} segments")),
                "{count}: {}",
                server.process.log()
            );
            assert!(files[0].exists() && count_existing(&files[40 - count..]) == 0);
        });
    });
}

#[test]
fn hard_links_do_not_cost_the_archive() {
    namespace::alone(|| {
        with_archive("recordWhenFull: deleteOldest, recordMinFree: 3M", |server, disk, files| {
            let api = server.api_address();
            let links: Vec<_> = files.iter().map(|file| disk.join(file.file_name().unwrap())).collect();
            files.iter().zip(&links).for_each(|(file, link)| fs::hard_link(file, link).unwrap());
            // The recorder may use half of the reserve, and has nearly done so.
            fs::write(disk.join("other"), vec![0; 1400 << 10]).unwrap();
            let _publisher = publish(server, "cam");
            wait_start(api, "notRecorded", &["No space left"]);
            assert!(count_existing(files) >= 22, "{}", server.process.log());
            wait_start(api, "spaceNotFreed", &["has freed no space"]);
            assert!(count_existing(files) >= 22, "{}", server.process.log());

            links.iter().for_each(|link| fs::remove_file(link).unwrap());
            wait_end(api, "spaceNotFreed");
            wait_codes(api, &["footageGap"]);
        });
    });
}

#[test]
fn one_linked_file_stops_nothing() {
    namespace::alone(|| {
        with_archive("recordWhenFull: deleteOldest, recordMinFree: 2M", |server, disk, files| {
            fs::write(&files[39], vec![0; 2500 << 10]).unwrap();
            fs::hard_link(&files[39], disk.join("incident")).unwrap();
            let _publisher = publish(server, "cam");
            wait::until("further deletions", 30, || (!files[38].exists()).then_some(()));
            wait_codes(server.api_address(), &[]);
        });
    });
}

#[test]
fn disk_that_fills_between_keyframes_leaves_no_gap() {
    namespace::alone(|| {
        with_archive("recordWhenFull: deleteOldest, recordMinFree: 4M", |server, disk, files| {
            files.iter().for_each(|file| fs::remove_file(file).unwrap());
            // This leaves space for two seconds, and the keyframes are four seconds apart.
            fs::write(disk.join("other"), vec![0; 3600 << 10]).unwrap();
            let media = MEDIA.with_group_seconds(4).with_kilobits(2000);
            let _publisher = Client::Ffmpeg.publish(server, Transport::Tcp, "cam", media);
            let log = || server.process.log();
            wait::until("two deletions", 60, || (log().matches("the oldest recordings").count() >= 2).then_some(()));
            assert!(!log().contains("cannot record"), "{}", log());
        });
    });
}

/// Runs a test with four paths that record 1 MB a second in all, on a disk that has 4 MB left for them.
fn with_crowded_disk(prepare: impl FnOnce(&Path), test: impl FnOnce(&Server, &Path)) {
    let disk = tempfile::tempdir().unwrap();
    tools::mount_disk(disk.path(), "160m");
    fs::write(disk.path().join("other"), vec![0; 116 << 20]).unwrap();
    let recordings = disk.path().join("recordings");
    fs::create_dir(&recordings).unwrap();
    prepare(&recordings);
    let defaults = format!(
        "pathDefaults: {{record: yes, recordPath: '{}', recordPartDuration: 200ms, recordMinFree: 40M, \
         recordWhenFull: deleteOldest}}",
        recordings.join("%path/%s").display()
    );
    let server = Server::with_paths(&defaults, "");
    let media = MEDIA.with_group_seconds(1).with_kilobits(2000);
    let _publishers = CROWD.map(|path| Client::Ffmpeg.publish(&server, Transport::Tcp, path, media));
    test(&server, &recordings);
    tools::unmount(disk.path());
}

#[test]
fn many_small_open_segments_leave_no_gap() {
    namespace::alone(|| {
        with_crowded_disk(
            |_| {},
            |server, _| {
                let log = || server.process.log();
                wait::until("deletions", 60, || (log().matches("the oldest recordings").count() >= 4).then_some(()));
                assert!(!log().contains("cannot record"), "{}", log());
            },
        );
    });
}

#[test]
fn long_mostly_taken_disk_keeps_recent_footage() {
    namespace::alone(|| {
        with_archive("recordWhenFull: deleteOldest", |server, disk, old| {
            old.iter().for_each(|file| fs::remove_file(file).unwrap());
            // A quarter of the whole disk is more than this leaves for footage.
            fs::write(disk.join("other"), vec![0; 5400 << 10]).unwrap();
            let _publisher =
                Client::Ffmpeg.publish(server, Transport::Tcp, "cam", MEDIA.with_group_seconds(1).with_kilobits(450));
            let log = || server.process.log();
            wait::until("a deletion", 90, || log().contains("the oldest recordings").then_some(()));
            let bytes: u64 = super::files(&disk.join("cam")).iter().map(|file| file.metadata().unwrap().len()).sum();
            assert!(bytes > 800 << 10, "{bytes} bytes are left: {}", log());
        });
    });
}

#[test]
fn segments_that_cannot_be_deleted_close_early_once() {
    namespace::alone(|| {
        // Weft deletes nothing in a linked folder.
        let link_folders = |recordings: &Path| {
            for path in CROWD {
                let folder = recordings.with_file_name(path);
                fs::create_dir(&folder).unwrap();
                symlink(folder, recordings.join(path)).unwrap();
            }
        };
        with_crowded_disk(link_folders, |server, recordings| {
            let log = || server.process.log();
            wait::until("all stop", 60, || (log().matches("cannot record").count() >= CROWD.len()).then_some(()));
            for path in CROWD {
                let files = fs::read_dir(recordings.join(path)).unwrap().count();
                assert!((1..=2).contains(&files), "{path} has {files} files: {}", log());
            }
        });
    });
}

#[test]
fn forecast_warns_before_the_disk_is_full() {
    namespace::alone(|| {
        with_archive("", |server, _, files| {
            let api = server.api_address();
            let _publisher = publish(server, "cam");
            wait_start(api, "recordingWillStop", &["in about"]);
            wait_status(api, "the time of the stop", |status| status["disks"][0]["stopsInSeconds"].as_u64());
            let deleting = json!({"recordWhenFull": "deleteOldest"});
            assert_eq!(planned(api, &deleting, "recordingWillStop"), None);
            change(api, "PATCH", CAM, &deleting);
            wait_end(api, "recordingWillStop");
            wait_codes(api, &[]);
            assert!(planned(api, &json!({"recordWhenFull": "stop"}), "recordingWillStop").is_some());

            let marks: Vec<_> = files.iter().map(|file| file.with_extension("mp4.protected")).collect();
            marks.iter().for_each(|mark| fs::write(mark, "").unwrap());
            wait_start(api, "retentionShort", &["cam will keep only"]);
            marks.iter().for_each(|mark| fs::remove_file(mark).unwrap());
            wait_end(api, "retentionShort");
        });
    });
}
