//! Players seek in plain MP4 downloads by byte ranges, and in closed files by their index.

use std::fs;
use std::process::Command;

use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::server::Server;
use weft_tests::{http, tools};

use super::footage::{Footage, date, serve};
use super::{SHORT, decode, playback_address, publish, wait_files, wait_spans};

#[test]
fn ranges_are_parts_of_the_whole_file() {
    let ((server, playback), footage) = (serve(""), Footage::new(8));
    footage.during(0..5).record(server.folder());
    footage.during(4..8).record(server.folder());
    let target = format!("/get?path=cam&start={}&duration=6&format=mp4", date(1));
    let fetch = |method, headers: &str| http::fetch(playback, method, &target, headers, 20).unwrap();
    let (whole, head) = (fetch("GET", ""), fetch("HEAD", "Range: bytes=0-1\r\n"));
    assert_eq!((whole.status, head.status, head.body.len()), (200, 200, 0));
    for name in ["content-length", "accept-ranges", "etag", "weft-start"] {
        assert!(whole.header(name).is_some() && head.header(name) == whole.header(name), "{name}");
    }
    let (length, etag) = (whole.body.len(), whole.header("etag").unwrap());
    let mut joined = Vec::new();
    for first in (0..length).step_by(9973) {
        let part = fetch("GET", &format!("Range: bytes={first}-{}\r\nIf-Range: {etag}\r\n", first + 9972));
        let range = format!("bytes {first}-{}/{length}", (first + 9972).min(length - 1));
        assert_eq!((part.status, part.header("content-range")), (206, Some(&*range)));
        joined.extend(part.body);
    }
    assert!(joined == whole.body);
    assert_eq!(fetch("GET", "Range: bytes=-10\r\n").body, whole.body[length - 10..]);
    let beyond = fetch("GET", &format!("Range: bytes={length}-\r\n"));
    assert_eq!((beyond.status, beyond.header("content-range")), (416, Some(&*format!("bytes */{length}"))));
    let outdated = fetch("GET", "Range: bytes=10-\r\nIf-Range: \"other\"\r\n");
    assert_eq!((outdated.status, outdated.body.len()), (200, length));

    let fragmented = http::fetch(playback, "HEAD", &target.replace("=mp4", "=fmp4"), "", 20).unwrap();
    assert_eq!((fragmented.status, fragmented.header("content-length"), fragmented.body.len()), (200, None, 0));
}

#[test]
fn ranges_of_a_growing_recording_stay_valid() {
    let (playback, keys) = playback_address();
    let server = Server::with(&format!("{keys}pathDefaults: {{record: yes, recordPartDuration: 200ms}}"));
    let _publisher = publish(&server, "cam");
    let span = wait_spans(playback, "cam", 1, 1.0).remove(0);
    let fetch = |target: &str, headers| http::fetch(playback, "GET", target, headers, 20).unwrap();
    let open_ended = format!("/get?path=cam&start={}&duration=3600&format=mp4", span["start"].as_str().unwrap());
    assert_eq!(fetch(&open_ended, "").status, 200);
    let redirect = fetch(&open_ended, "Range: bytes=0-\r\n");
    assert_eq!(redirect.status, 307);
    let pinned = format!("/{}", redirect.header("location").unwrap());
    let before = fetch(&pinned, "").body;
    let recorded = wait_spans(playback, "cam", 1, 0.0)[0]["duration"].as_f64().unwrap();
    wait_spans(playback, "cam", 1, recorded + 1.0);
    let after = fetch(&pinned, "Range: bytes=0-\r\n");
    assert!(after.status == 206 && after.body == before, "{}", after.head);
}

#[test]
fn closed_files_end_with_an_index() {
    let server = Server::with(&format!("pathDefaults: {{{SHORT}}}"));
    let _publisher = publish(&server, "cam");
    let file = &wait_files(&server.folder().join("recordings/cam"), 3)[1];
    let bytes = fs::read(file).unwrap();
    let length = u32::from_be_bytes(*bytes.last_chunk().unwrap()) as usize;
    assert_eq!(&bytes[bytes.len() - length + 4..][..4], b"mfra");
    let mut ffprobe = Command::new(tools::ffprobe());
    let log = ffprobe.args(["-v", "repeat+verbose", "-use_mfra_for", "pts"]).arg(file).output().unwrap().stderr;
    let log = String::from_utf8_lossy(&log);
    assert_eq!((log.matches("found tfra").count(), decode(file)), (2, 25), "{log}");
}

#[test]
fn chromium_seeks_in_a_download() {
    let (server, playback) = serve("");
    Footage::new(10).record(server.folder());
    Footage::encoded(12, "-s 320x240").during(9..12).record(server.folder());
    let url = format!("http://{playback}/get?path=cam&start={}&duration=60&format=mp4", date(0));
    let browser = Browser::seek_in(&url, 8.5, &screenshot("seek-in-download"));
    let state = browser.wait_for("the end of the clip", 60, |state| state["ended"] == true);
    assert_eq!(
        [number(&state, "landed"), number(&state, "seekable").round(), number(&state, "width")],
        [8.5, 12.0, 320.0]
    );
}
