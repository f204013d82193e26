//! `weft recordings list`, `export`, `delete` and `verify`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use weft_tests::server::Server;
use weft_tests::{http, tools};

use super::support::{assert_says, run_weft};
use super::{decode, files, playback_address, write_plain_segment};

/// Starts a node whose path `a/cam` has segments of one second at 0, 1, 2, 60 and 61 s after 2026-01-01T00:00:00Z.
fn recorded(more: &str) -> (Server, Vec<PathBuf>) {
    let server = Server::with(&format!("{more}pathDefaults: {{recordPath: 'r/%path/%s'}}"));
    let all = [0, 1, 2, 60, 61].map(|second| server.folder().join(format!("r/a/cam/{}.mp4", 1_767_225_600 + second)));
    write_plain_segment(&all[0]);
    for file in &all[1..] {
        fs::copy(&all[0], file).unwrap();
    }
    (server, all.into())
}

/// Runs `weft recordings` in the node's folder. With a reply, it runs on a terminal.
fn run(server: &Server, arguments: &str, reply: Option<&str>) -> (i32, String) {
    run_weft(server.api_address(), server.folder(), &format!("recordings {arguments}"), reply)
}

fn as_json(server: &Server, arguments: &str) -> Value {
    let (_, text) = run(server, &format!("{arguments} --json"), None);
    serde_json::from_str(text.lines().next().unwrap()).unwrap_or_else(|_| panic!("{arguments}: {text}"))
}

#[test]
fn list_shows_paths_and_segments() {
    let (server, _) = recorded("");
    let paths =
        json!([{"name": "a/cam", "segments": 5, "first": "2026-01-01T00:00:00Z", "last": "2026-01-01T00:01:01Z"}]);
    assert_eq!(as_json(&server, "list")["items"], paths);
    assert_eq!(as_json(&server, "list --end 2025-01-01T00:00:00Z")["itemCount"], 0);
    assert_eq!(as_json(&server, "list a/cam --start 2026-01-01T01:00:01+01:00 --duration 1m")["itemCount"], 3);
    assert_says(run(&server, "list", None), 0, &["SEGMENTS", "a/cam"]);
    assert_says(run(&server, "list a/cam --end 0s", None), 0, &["DURATION", "2026-01-01T00:01:01Z", "1.0 s"]);
    assert_says(run(&server, "list a/cam --start noon", None), 2, &["expected a time"]);
}

#[test]
fn export_writes_one_mp4() {
    let (playback, keys) = playback_address();
    let (server, _) = recorded(&keys);
    let clip = server.folder().join("clip.mp4");
    let (code, text) = run(&server, "export a/cam clip.mp4", None);
    assert!(!text.contains("Exporting"), "{text}");
    assert_says((code, text), 0, &["Wrote clip.mp4: 5.0 s", "It skips 1 gap, 57.0 s"]);
    assert_eq!(decode(&clip), 125);
    assert!(!fs::read(&clip).unwrap().windows(4).any(|kind| kind == b"moof"));

    assert_says(run(&server, "export a/cam clip.mp4 --force --format fmp4", None), 0, &["Wrote clip.mp4: 5.0 s"]);
    assert_eq!(decode(&clip), 125);
    assert!(fs::read(&clip).unwrap().windows(4).any(|kind| kind == b"moof"));

    let second = "export a/cam clip.mp4 --start 2026-01-01T00:01:00Z --duration 1s";
    assert_says(run(&server, second, None), 1, &["--force"]);
    assert_says(run(&server, &format!("{second} --force"), Some("")), 0, &["Exporting [###", "100%", "Wrote"]);
    assert_eq!(decode(&clip), 25);
    let elsewhere = format!("export a/cam none.mp4 --end 2025-01-01T00:00:00Z --playback http://{playback}");
    assert_says(run(&server, &elsewhere, None), 1, &["no recording segments found"]);
    assert_says(run(&server, "export a/cam no/folder.mp4", None), 1, &["cannot write no/folder.mp4"]);
    let left = files(server.folder());
    assert!(
        !left.iter().any(|file| file.ends_with("none.mp4") || file.extension() == Some("part".as_ref())),
        "{left:?}"
    );
    assert_says(run(&recorded("").0, "export a/cam clip.mp4", None), 1, &["playback: yes"]);
}

#[test]
fn delete_keeps_protected_and_overlapping_segments() {
    let (server, all) = recorded("");
    let left = || all.iter().map(|file| file.exists()).collect::<Vec<_>>();
    let protect = "/v3/recordings/protect/a/cam?start=2026-01-01T00:00:01Z&end=2026-01-01T00:00:02Z";
    assert_eq!(http::post(server.api_address(), protect).unwrap().status, 200);
    assert_says(run(&server, "delete a/cam", None), 2, &["--all"]);
    assert_says(run(&server, "delete a/cam --all --dry-run", None), 0, &["Would delete 4 segments"]);
    assert_says(run(&server, "delete a/cam --all", None), 1, &["needs --yes", "Nothing was deleted"]);
    assert_says(run(&server, "delete a/cam --all", Some("n\n")), 1, &["Continue?", "Nothing was deleted"]);
    assert_eq!(left(), [true; 5]);

    let deleted = as_json(&server, "delete a/cam --end 2026-01-01T00:01:00.5Z --yes");
    assert_eq!((&deleted["segments"], &deleted["protected"]), (&json!(2), &json!(1)));
    assert_eq!(left(), [false, true, false, true, true]);
    assert_says(
        run(&server, "delete a/cam --all", Some("y\n")),
        0,
        &["Deleting [", "Deleted 2 segments", "1 protected"],
    );
    assert_eq!(left(), [false, true, false, false, false]);
}

#[test]
fn verify_names_damaged_segments() {
    let (server, all) = recorded("");
    // These files have no duration in their header, like one that is being written.
    assert_says(run(&server, "verify", Some("")), 0, &["Verifying [", "5 unfinished, 0 damaged"]);
    let mut bytes = fs::read(&all[2]).unwrap();
    let part = bytes.windows(4).rposition(|kind| kind == b"moof").unwrap() - 4;
    bytes[part..].fill(0);
    fs::write(&all[2], bytes).unwrap();
    assert_says(run(&server, "verify", None), 1, &["2026-01-01T00:00:02Z", &format!("at byte {part}"), "1 damaged"]);
    assert_eq!(as_json(&server, "verify a/cam")["damaged"][0]["start"], "2026-01-01T00:00:02Z");
    assert_says(run(&server, "verify a/cam --start 2026-01-01T00:00:03Z", None), 0, &["Verified 2 segments"]);
}

#[test]
fn remuxed_segments_are_not_damaged() {
    let (server, all) = recorded("");
    for (file, flags) in [(&all[1], "-faststart"), (&all[2], "+faststart")] {
        let mut ffmpeg = Command::new(tools::ffmpeg());
        ffmpeg.args(["-nostdin", "-y", "-v", "error", "-i"]).arg(&all[0]);
        tools::run(ffmpeg.args(["-c", "copy", "-movflags", flags]).arg(file));
    }
    for command in ["verify", "verify --repair"] {
        assert_says(run(&server, command, None), 0, &["0 damaged", "plain MP4", "2 segments"]);
    }
    for file in &all[1..3] {
        let bytes = fs::read(file).unwrap();
        fs::write(file, &bytes[..bytes.len() - 10]).unwrap();
    }
    assert_says(run(&server, "verify", None), 1, &["2 damaged"]);
}
