//! What is stored can be listed, played and deleted, whatever the configuration says today.

use std::fs;

use serde_json::json;
use weft_proto::recording::RecordingFormat;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::{Ports, Server};
use weft_tests::{http, wait};

use super::footage::{Footage, RECORD_PATH, date};
use super::support::{TICK, assert_says, backdate, count_existing, recordings, wait_problem, wait_round, write_days};
use super::{delete_segment, files, listed_segments, playback_address, stored_files};

#[test]
fn footage_of_an_unknown_path_is_found_and_kept() {
    let (playback, keys) = playback_address();
    let mut server = Server::configured(|ports| {
        let defaults = format!("{keys}pathDefaults: {{record: yes, recordPath: 'r/%path/%s'}}");
        ports.configuration(&defaults).replace("  all_others:\n", &format!("  tick: {{{TICK}}}\n"))
    });
    let old = write_days(&server.folder().join("r/renamed"), 40..43);
    server.kill_and_start();
    let api = server.api_address();
    assert!(wait_problem(api, "unconfigured").contains("renamed"));
    wait_start(api, "footageUnconfigured", &["renamed"]);
    assert_says(recordings(api, "list"), 0, &["renamed"]);
    let clip = server.folder().join("clip.mp4");
    let export = format!("export renamed '{}' --playback http://{playback}", clip.display());
    assert_says(recordings(api, &export), 0, &["3.0 s"]);
    wait_round(&server.folder().join("r/tick"));
    assert_eq!(count_existing(&old), 3);
    assert_says(recordings(api, "delete renamed --all --yes"), 0, &["Deleted 3 segments"]);
    assert_eq!(count_existing(&old), 0);
    wait_end(api, "footageUnconfigured");
}

#[test]
fn uploads_of_a_renamed_path_expire_by_what_its_files_remember() {
    let storage = tempfile::tempdir().unwrap();
    let configuration = |ports: &Ports, path: &str| {
        let defaults =
            format!("pathDefaults: {{recordPath: 'r/%path/%s', recordUploadPath: '{}'}}", storage.path().display());
        let paths = format!("  {path}: {{record: yes, recordDeleteAfter: 9d, recordUploadDeleteAfter: 9d}}\n");
        ports.configuration(&defaults).replace("  all_others:\n", &paths)
    };
    let mut server = Server::configured(|ports| configuration(ports, "cam"));
    write_days(&server.folder().join("r/cam"), [1]);
    server.kill_and_start();
    let stored = wait::until("the upload", 60, || stored_files(storage.path()).pop());
    server.terminate();
    let _ = fs::remove_file(storage.path().join(".weft-retention.json"));
    for path in ["cam", "unknown"] {
        let day = storage.path().join(path).join("2020-01-01");
        fs::create_dir_all(&day).unwrap();
        fs::copy(&stored, day.join(stored.file_name().unwrap())).unwrap();
    }
    server.rewrite(&configuration(&server.ports(), "renamed"));
    server.start_again();
    assert!(wait_problem(server.api_address(), "unconfigured").contains("recordings of unknown,"));
    server.wait_log(&["INF", "deleted 1 segment", "of cam", "recordUploadDeleteAfter"]);
    assert!(stored_files(storage.path()) == [stored] && storage.path().join("unknown/2020-01-01").exists());
}

#[test]
fn footage_plays_across_a_change_of_format() {
    let [home, storage] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let footage = Footage::new(12);
    backdate(&footage.during(0..6).record_as(home.path(), "cam", RecordingFormat::Mpegts));
    backdate(&footage.during(6..12).record(home.path()));
    let (playback, keys) = playback_address();
    let _server = Server::with(&format!(
        "{keys}pathDefaults: {{recordPath: '{}/{RECORD_PATH}', recordUploadPath: '{}'}}",
        home.path().display(),
        storage.path().display()
    ));
    wait::until("the uploads", 60, || (stored_files(storage.path()).len() == 4).then_some(()));
    fs::remove_dir_all(home.path().join("recordings")).unwrap();
    let url =
        |start, format| format!("http://{playback}/get?path=cam&start={}&duration=60&format={format}", date(start));
    footage.during(0..6).assert_in(url(0, "hls"));
    footage.during(6..12).assert_in(url(6, "mp4"));
    let refusal = http::get(playback, &format!("/get?path=cam&start={}&duration=60", date(0))).unwrap();
    assert!(refusal.status == 400 && refusal.body.contains("format=hls"), "{}", refusal.body);
}

#[test]
fn deleted_footage_does_not_return_with_its_copy() {
    let mut cluster = Cluster::with(
        &["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", &format!("recordPath: '{RECORD_PATH}'"))),
    );
    let footage = Footage::new(6);
    let [originals, copies] = [0, 1].map(|node| footage.record(cluster.nodes[node].data().parent().unwrap()));
    // The copies are from a time when the path had `recordCopies: 2`.
    for file in &copies {
        fs::rename(file, file.to_str().unwrap().replace(".mp4", "@copy.mp4")).unwrap();
    }
    let copy_folder = copies[0].parent().unwrap();
    let api = cluster.nodes[0].api_address();
    let listed = listed_segments(api);
    assert_eq!(listed[0]["nodes"], json!(["a", "b"]));
    assert_eq!(delete_segment(api, &listed[0]), 200);
    assert_eq!([count_existing(&originals), files(copy_folder).len()], [1, 1]);

    cluster.nodes[1].kill();
    assert_eq!(delete_segment(api, &listed[1]), 503);
    cluster.nodes[1].start();
    // An attempt can reach the copy and still count a node as missing. The next one then finds no segment.
    cluster.wait("the repeated request", |_| matches!(delete_segment(api, &listed[1]), 200 | 400));
    assert!(files(copy_folder).is_empty() && listed_segments(api).is_empty());
}
