//! Recorded files contain every frame, however they end, and follow the configuration.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::json;
use weft_tests::clients::{Client, Transport};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::{http, wait};

use super::{SHORT, assert_unbroken, decode, files, playback_address, publish, wait_files, wait_spans};
use crate::hooks::scripts::Notes;

#[test]
fn segments_of_both_formats_are_complete() {
    let notes = Notes::new();
    let create = notes.command("create-$G1 $MTX_PATH $MTX_SEGMENT_PATH $RTSP_PORT", "");
    let complete = notes.command("complete-$G1 $MTX_SEGMENT_PATH $MTX_SEGMENT_DURATION", "");
    let mut server = Server::with_paths(
        &format!(
            "pathDefaults: {{{SHORT}, runOnRecordSegmentCreate: {create}, runOnRecordSegmentComplete: {complete}}}"
        ),
        "  '~^cam/(mp4)$':\n  '~^cam/(ts)$': {recordFormat: mpegts}\n",
    );
    let _publishers = ["cam/mp4", "cam/ts"].map(|path| publish(&server, path));
    let root = server.folder().to_owned();
    for extension in ["mp4", "ts"] {
        wait_files(&root.join("recordings/cam").join(extension), 3);
    }
    assert_eq!(server.path("cam/mp4").unwrap()["readers"], json!([]));
    assert!(server.terminate().0.success());

    let mode = |file: &Path| file.metadata().unwrap().permissions().mode() & 0o777;
    for extension in ["mp4", "ts"] {
        let folder = root.join("recordings/cam").join(extension);
        let files = files(&folder);
        assert_eq!((mode(&folder), mode(&files[0])), (0o750, 0o600));
        // A fourth may be too short for ffmpeg to recognise its tracks.
        assert!(files[..3].iter().all(|file| file.extension().unwrap() == extension && decode(file) > 0), "{files:?}");
        assert_unbroken(&files[..3]);

        let names = files.iter().map(|file| format!("./{}", file.strip_prefix(&root).unwrap().display()));
        let [mut created, mut completed] = ["create", "complete"].map(|hook| notes.all(&format!("{hook}-{extension}")));
        created.sort();
        completed.sort();
        let expected = names.clone().map(|name| format!("cam/{extension} {name} {}", server.ports().rtsp));
        assert_eq!(created, expected.collect::<Vec<_>>());
        let completed: Vec<_> = completed.iter().map(|note| note.split_once(' ').unwrap()).collect();
        assert!(names.eq(completed.iter().map(|(name, _)| *name)), "{completed:?}");
        assert_eq!(completed[1].1, "1", "{completed:?}");
    }
}

#[test]
fn file_survives_a_killed_node() {
    let (playback, keys) = playback_address();
    let mut server = Server::with(&format!("{keys}pathDefaults: {{record: yes, recordPartDuration: 200ms}}"));
    let publisher = publish(&server, "cam");
    let before = wait_spans(playback, "cam", 1, 1.5)[0]["duration"].as_f64().unwrap();
    server.kill_and_start();
    drop(publisher);
    let files = files(&server.folder().join("recordings/cam"));
    assert!(files.len() == 1 && decode(&files[0]) >= 25, "{files:?}");
    assert_unbroken(&files);
    wait_spans(playback, "cam", 1, before);
}

#[test]
fn keys_apply_without_reconnecting() {
    let server = Server::start();
    let change = |keys: &str| server.rewrite(&server.ports().configuration(&format!("pathDefaults: {{{keys}}}")));
    let mut publisher = Client::Ffmpeg.publish(&server, Transport::Tcp, "cam", Media::new(Video::H264, Audio::Pcmu));
    server.wait_ready("cam");
    let source = server.path("cam").unwrap()["source"].clone();

    // The deprecated global form.
    server.rewrite(&server.ports().configuration("record: yes\nrecordPartDuration: 200ms"));
    wait_files(&server.folder().join("recordings/cam"), 1);
    let other = "recordFormat: mpegts, recordPath: 'other/%path/%s'";
    change(&format!("{SHORT}, {other}"));
    server.wait_log(&["not recorded", "G711"]);
    let folder = server.folder().join("other/cam");
    assert!(decode(&wait_files(&folder, 2)[0]) > 0);
    change(other);
    server.wait_log(&["recording stopped"]);
    publisher.assert_running();
    assert_eq!(server.path("cam").unwrap()["source"], source);

    let count = files(&folder).len();
    let listed = server.api("/v3/recordings/list").json();
    assert_eq!(listed["items"][0]["segments"].as_array().unwrap().len(), count + 1, "with the first file: {listed}");
    let start = listed["items"][0]["segments"][1]["start"].as_str().unwrap();
    let target = format!("/v3/recordings/deletesegment?path=cam&start={start}");
    let delete = || http::fetch(server.api_address(), "DELETE", &target, "", 20).unwrap().status;
    assert_eq!((delete(), delete(), files(&folder).len()), (200, 400, count - 1));

    change(&format!("{other}, recordSegmentDuration: 1s, recordDeleteAfter: 1s"));
    wait::until("the cleaner", 30, || (!folder.exists()).then_some(()));
    wait::until("the earlier place to follow", 30, || (!server.folder().join("recordings/cam").exists()).then_some(()));
}

/// Both changes usually come between two surveys of the disk.
#[test]
fn first_footage_of_a_pattern_follows_a_new_place() {
    let server = Server::with("apiPrivilegedIPs: [127.0.0.1]\npathDefaults: {recordPartDuration: 100ms}");
    let change = |keys| super::support::change(server.api_address(), "PATCH", "pathdefaults/patch", &keys);
    let publisher = weft_tests::publisher::Publisher::start(server.rtsp_address(), "cam").unwrap();
    let folder = server.folder().join("recordings/cam");
    change(serde_json::json!({"record": true}));
    wait_files(&folder, 1);
    drop(publisher);
    change(serde_json::json!({"recordPath": "other/%path/%s", "recordDeleteAfter": "1s"}));
    wait::until("the earlier place to follow", 30, || (!folder.exists()).then_some(()));
}

#[test]
fn recorder_does_not_count_as_reader() {
    let demand = crate::hooks::scripts::publish_file();
    let keys = format!("{SHORT}, maxReaders: 1, runOnDemand: '{demand}', runOnDemandCloseAfter: 100ms");
    let server = Server::with_paths("", &format!("  cam: {{{keys}}}\n"));
    let player = weft_tests::rtsp::Player::start(server.rtsp_address(), &server.rtsp("cam"));
    wait_files(&server.folder().join("recordings/cam"), 1);
    drop(player);
    server.wait_log(&["recording stopped"]);
}
