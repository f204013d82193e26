//! `/list` and `/get` find any interval across segments, survive damaged files, and serve no other files.

use std::fs;
use std::process::Command;

use weft_proto::time::parse_iso8601 as time;
use weft_tests::server::Server;
use weft_tests::{http, tools};

use super::{SHORT, assert_unbroken, decode, download, files, playback_address, publish, wait_spans};

#[test]
fn any_interval_in_both_formats() {
    let (playback, keys) = playback_address();
    let server = Server::with(&format!("{keys}pathDefaults: {{{SHORT}}}"));
    let publisher = publish(&server, "a/cam");
    wait_spans(playback, "a/cam", 1, 4.2);
    drop(publisher);
    server.wait_log(&["recording stopped"]);
    let [span] = &wait_spans(playback, "a/cam", 1, 0.0)[..] else { panic!("the segments are not contiguous") };
    let (clip, segments) = (server.folder().join("clip.mp4"), files(&server.folder().join("recordings/a/cam")));
    let frames: usize = segments.iter().map(|segment| decode(segment)).sum();
    let at = |millis: u64| {
        let later = format!("{} + {} seconds", span["start"].as_str().unwrap(), millis as f64 / 1e3);
        tools::run(Command::new("date").args(["-u", "-d", &later, "+%FT%T.%6NZ"])).trim().to_owned()
    };

    for format in ["fmp4", "mp4"] {
        download(&format!("http://{playback}/get?path=a/cam&start={}&duration=60&format={format}", at(0)), &clip);
        assert_eq!(decode(&clip), frames, "{format}");
        assert_unbroken(std::slice::from_ref(&clip));

        download(&format!("http://{playback}/get?path=a%2Fcam&start={}&duration=2&format={format}", at(1500)), &clip);
        let mut ffprobe = Command::new(tools::ffprobe());
        ffprobe.args(["-v", "error", "-show_entries", "format=duration", "-of", "csv=p=0"]).arg(&clip);
        let seconds: f64 = tools::run(&mut ffprobe).trim().parse().unwrap();
        assert!((1.9..2.2).contains(&seconds), "{format}: {seconds}");
        // Fragmented MP4 also shows the pre-roll, within the first millisecond.
        let shown = if format == "mp4" { 49..=53 } else { 50..=75 };
        assert!(shown.contains(&decode(&clip)), "{format}: {}", decode(&clip));
        assert_unbroken(std::slice::from_ref(&clip));
    }
    let listed = http::get(playback, &format!("/list?path=a/cam&start={}&end={}", at(500), at(2750))).unwrap().json();
    assert!(time(listed[0]["start"].as_str().unwrap()) == time(&at(500)) && listed[0]["duration"] == 2.25, "{listed}");

    fs::copy(&segments[0], server.folder().join(segments[0].file_name().unwrap())).unwrap();
    for (target, status) in [
        ("/list?path=..".to_owned(), 400),
        ("/list?path=a/cam/../../..".to_owned(), 400),
        (format!("/get?path=%2e%2e&start={}&duration=1", at(0)), 400),
        (format!("/get?path={}&start={}&duration=1", server.folder().display(), at(0)), 400),
        ("/../weft.yml".to_owned(), 404),
        ("/list?path=a".to_owned(), 404),
        (format!("/list?path=a/cam&start={}", at(90_000)), 404),
        (format!("/get?path=a/cam&start={}&duration=1", at(90_000)), 404),
        (format!("/get?path=a/cam&start={}&duration=1&format=avi", at(0)), 400),
        ("/get?path=a/cam&start=now&duration=1".to_owned(), 400),
    ] {
        let answer = http::get(playback, &target).unwrap();
        assert!(answer.status == status && answer.json()["status"] == "error", "{target}: {}", answer.body);
        assert!(answer.json()["code"].is_string(), "{target}: {}", answer.body);
    }
    assert_eq!(server.api("/v3/recordings/get/a/%2e%2e/%2e%2e").status, 400);

    // Corrupt one segment to create a gap, and truncate the second to last.
    fs::write(&segments[1], "no MP4").unwrap();
    let cut = &segments[segments.len() - 2];
    fs::File::options().write(true).open(cut).unwrap().set_len(cut.metadata().unwrap().len() * 3 / 4).unwrap();
    let spans = wait_spans(playback, "a/cam", 2, 0.0);
    for (span, format) in spans.iter().flat_map(|span| [(span, "fmp4"), (span, "mp4")]) {
        download(&format!("{}&format={format}", span["url"].as_str().unwrap()), &clip);
        assert!((20..frames).contains(&decode(&clip)), "{format} of {span}");
    }
}
