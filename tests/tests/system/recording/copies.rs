//! With `recordCopies: 2` a second node records the same stream, and playback takes each moment from either.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::numbered::{number, numbers_in_file};
use weft_tests::rtsp::Player;
use weft_tests::{assert_timing, http, wait};

use super::{
    SHORT, assert_unbroken, delete_segment, download, files, listed_segments, playback_address, publish, stored_files,
    wait_files, wait_spans,
};
use crate::hooks::scripts::Notes;

fn is_copy<P: AsRef<Path>>(file: &P) -> bool {
    file.as_ref().to_string_lossy().ends_with("@copy.mp4")
}

/// The numbered frames in the first span of `cam`.
fn played(playback: SocketAddr) -> Vec<(u8, u32)> {
    let start = wait_spans(playback, "cam", 1, 0.0)[0]["start"].as_str().unwrap().to_owned();
    numbers_in_file(
        &http::fetch(playback, "GET", &format!("/get?path=cam&start={start}&duration=600"), "", 20).unwrap().body,
    )
}

#[test]
fn footage_survives_its_node() {
    let ((playback, playback_keys), storage) = (playback_address(), tempfile::tempdir().unwrap());
    // The only segment is open when its node dies, and the last second of it is only in memory.
    let keys = format!("record: yes, recordCopies: 2, recordUploadPath: '{}'", storage.path().display());
    let [a, b, c] = [("a", "east"), ("b", "east"), ("c", "west")]
        .map(|(name, zone)| Setup::new(name).in_zone(zone).with_path("cam", &keys));
    let mut cluster = Cluster::with_real_timers(&[a, b.with(&playback_keys), c]);
    let folders: Vec<PathBuf> = cluster.nodes.iter().map(|node| node.data().with_file_name("recordings/cam")).collect();
    let _first = cluster.publish_numbered(0, "cam", 1);
    assert!(wait_files(&folders[2], 1).iter().all(is_copy) && files(&folders[1]).is_empty());

    let address = cluster.nodes[2].rtsp_address();
    let mut player = Player::start(address, &format!("rtsp://{address}/cam"));
    let mut received: Vec<_> = (0..60).map(|_| number(&player.video(5))).collect();
    cluster.nodes[0].kill();
    cluster.nodes[0].wipe();
    fs::remove_dir_all(&folders[0]).unwrap();
    let _second = cluster.publish_numbered(2, "cam", 2);
    while received.iter().filter(|(who, _)| *who == 2).count() < 30 {
        received.push(number(&player.video(10)));
    }

    let last = *received.last().unwrap();
    wait::until("the last frame to be written", 40, || {
        files(&folders[2]).iter().any(|file| numbers_in_file(&fs::read(file).unwrap()).contains(&last)).then_some(())
    });
    let spans = wait_spans(playback, "cam", 1, 0.0);
    assert_timing!(spans.len() == 1, "the new publisher came too late: {spans:?}");
    let frames = played(playback);
    assert!(frames.windows(received.len()).any(|stretch| stretch == received), "{received:?} in {frames:?}");

    // The original was never uploaded, so the copy is. The new owner has a copy of its own.
    assert!(wait_files(&folders[1], 1).iter().all(is_copy));
    let stored = wait::until("the upload of the copy", 60, || stored_files(storage.path()).pop());
    assert_eq!(fs::read(stored).unwrap(), fs::read(files(&folders[2]).iter().find(is_copy).unwrap()).unwrap());
}

#[test]
fn copy_is_placed_anew() {
    let (playback, playback_keys) = playback_address();
    let [a, b, c] = ["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", "record: yes, recordCopies: 2"));
    let mut cluster = Cluster::with_real_timers(&[a.with(&playback_keys), b, c]);
    let folders: Vec<PathBuf> = cluster.nodes.iter().map(|node| node.data().with_file_name("recordings/cam")).collect();
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    let first = cluster.wait_for("a copy", |_| (1..3).find(|node| !files(&folders[*node]).is_empty()));
    assert!(files(&folders[3 - first]).is_empty());
    cluster.nodes[first].kill();
    assert!(wait_files(&folders[3 - first], 1).iter().all(is_copy));
    let frames = played(playback);
    assert!(frames.len() >= 25 && frames.is_sorted_by(|one, next| one.1 + 1 == next.1), "{frames:?}");
}

#[test]
fn copies_in_a_shared_folder_count_once() {
    let ((playback, playback_keys), notes) = (playback_address(), Notes::new());
    let [shared, storage] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let keys = format!(
        "{SHORT}, recordCopies: 2, recordPath: '{}/%path/%s.%f', runOnRecordSegmentComplete: {}",
        shared.path().display(),
        notes.command("complete $MTX_SEGMENT_PATH", "")
    );
    let keys = format!("{keys}, recordUploadPath: '{}'", storage.path().display());
    let [a, b] = ["a", "b"].map(|name| Setup::new(name).with_path("cam", &keys));
    let cluster = Cluster::with(&[a, b.with(&playback_keys)]);
    let (folder, api) = (shared.path().join("cam"), cluster.nodes[1].api_address());
    let publisher = publish(&cluster.nodes[0], "cam");
    cluster.wait("five copies", |_| files(&folder).iter().filter(is_copy).count() >= 5);
    drop(publisher);
    cluster.wait("both recorders to end", |cluster| {
        cluster.nodes[0].log().contains("recording stopped") && cluster.nodes[1].log().contains("copy stopped")
    });
    let (copies, originals): (Vec<_>, Vec<_>) = files(&folder).into_iter().partition(is_copy);
    notes.wait("complete", originals.len() - 1);
    cluster.wait("the uploads", |_| stored_files(storage.path()).len() >= originals.len());
    assert!(notes.all("complete").iter().all(|file| !is_copy(file)));
    assert!(!stored_files(storage.path()).iter().any(is_copy));
    let listed = wait::until("the listing of all uploads", 20, || {
        Some(listed_segments(api)).filter(|all| all.iter().all(|it| it["nodes"] == json!(["b", "a", "storage"])))
    });
    let named = cluster.nodes[1].ask("/v3/recordings/get/cam");
    assert_eq!([listed.len(), named["segments"].as_array().unwrap().len()], [originals.len(); 2]);

    // An original is lost everywhere, and its copy fills the hole without a missing or repeated frame.
    let (lost, clip) = (originals.len() - 3, shared.path().join("clip.mp4"));
    fs::remove_file(&originals[lost]).unwrap();
    fs::remove_file(&stored_files(storage.path())[lost]).unwrap();
    wait::until("the loss to be listed", 20, || {
        (listed_segments(api)[lost]["start"] != listed[lost]["start"]).then_some(())
    });
    let spans = wait_spans(playback, "cam", 1, originals.len() as f64 - 2.0);
    assert!(spans.len() == 1 && spans[0]["gaps"].is_null(), "{spans:?}");
    download(spans[0]["url"].as_str().unwrap(), &clip);
    assert_unbroken(&[clip]);

    assert_eq!(delete_segment(api, &listed[lost + 1]), 200);
    assert!(!originals[lost + 1].exists() && !copies[copies.len() - 2].exists());
    assert_eq!(files(&folder).len(), originals.len() + copies.len() - 3);
    assert_eq!(stored_files(storage.path()).iter().filter(|file| !is_copy(file)).count(), originals.len() - 2);
}
