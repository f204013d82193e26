//! Lists and downloads continue across recorders and codec parameters, and report what they cover.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use serde_json::json;
use weft_proto::media::Kind;
use weft_proto::recording::RecordingFormat;
use weft_tests::clients::packets;
use weft_tests::{http, tools};

use super::footage::{Footage, date, serve};
use super::support::change;
use super::{decode, download};

/// Downloads a clip, and returns its start, end and gaps.
fn get(playback: SocketAddr, start: u32, query: &str, clip: &Path) -> [String; 3] {
    let target = format!("/get?path=cam&start={}&{query}", date(start));
    download(&format!("http://{playback}{target}"), clip);
    let answer = http::fetch(playback, "GET", &target, "", 20).unwrap();
    ["weft-start", "weft-end", "weft-gaps"].map(|name| answer.header(name).unwrap_or_default().to_owned())
}

/// The presentation times in milliseconds of the frames that a player shows.
fn shown_millis(clip: &Path) -> Vec<i64> {
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args([
        "-v",
        "error",
        "-select_streams",
        "v",
        "-show_entries",
        "frame=pts_time",
        "-of",
        "default=nw=1:nk=1",
    ]);
    tools::run(ffprobe.arg(clip)).lines().map(|line| (line.parse::<f64>().unwrap() * 1e3).round() as i64).collect()
}

#[test]
fn overlapping_recorders_form_one_clip() {
    let ((server, playback), footage) = (serve(""), Footage::new(10));
    for seconds in [0..7, 1..3, 4..10] {
        footage.during(seconds).record(server.folder());
    }
    let listed = http::get(playback, "/list?path=cam").unwrap().json();
    assert!(listed.as_array().unwrap().len() == 1 && listed[0]["gaps"].is_null(), "{listed}");
    let clip = server.folder().join("clip.mp4");
    for format in ["fmp4", "mp4"] {
        let [start, _, gaps] = get(playback, 0, &format!("duration=60&format={format}"), &clip);
        assert_eq!((start, gaps), (date(0), String::new()));
        footage.assert_in(&clip);
        assert!(shown_millis(&clip).into_iter().eq((0..250).map(|frame| frame * 40)), "{format}");
    }
}

#[test]
fn overlapping_cameras_both_play_from_inside_a_segment() {
    let (server, playback) = serve("");
    let footage = Footage::new(9);
    footage.record(server.folder());
    footage.record_as(server.folder(), "door", RecordingFormat::Fmp4);
    change(server.api_address(), "POST", "paths/add/door", &json!({}));
    change(server.api_address(), "POST", "paths/rename/door", &json!({"name": "cam"}));
    let clip = server.folder().join("clip.mp4");
    for format in ["fmp4", "mp4"] {
        get(playback, 2, &format!("duration=60&gaps=skip&format={format}"), &clip);
        let frames: Vec<_> = packets(&clip, Kind::Video).into_iter().map(|packet| packet.data).collect();
        assert!(frames.len() == 350 && frames[..175] == frames[175..], "{format}: {} frames", frames.len());
    }
}

#[test]
fn gaps_are_bridged_or_skipped_and_named() {
    let ((server, playback), footage) = (serve(""), Footage::new(16));
    let recorded = [2..4, 6..8, 14..16].map(|seconds| footage.during(seconds));
    recorded.iter().for_each(|part| drop(part.record(server.folder())));
    let listed = http::get(playback, "/list?path=cam").unwrap().json();
    let ends = [&listed[0]["start"], &listed[1]["start"], &listed[2]];
    assert_eq!(ends, [&json!(date(2)), &json!(date(14)), &json!(null)]);
    assert!((1.95..=2.0).contains(&listed[0]["gaps"][0]["duration"].as_f64().unwrap()), "{listed}");
    let listed = http::get(playback, "/list?path=cam&gaps=skip").unwrap().json();
    assert!(listed[0]["url"].as_str().unwrap().ends_with("&gaps=skip") && listed[0]["gaps"][1].is_object(), "{listed}");

    let ([first, second, third], clip) = (recorded, server.folder().join("clip.mp4"));
    let bridged = first.then(second);
    for format in ["fmp4", "mp4"] {
        let [start, end, gaps] = get(playback, 0, &format!("duration=60&format={format}"), &clip);
        assert!(start == date(2) && end.contains(":00:08") && gaps.ends_with(&format!("/{}", date(6))), "{end} {gaps}");
        bridged.assert_in(&clip);
        assert_eq!(shown_millis(&clip)[49..51], [1960, 4000], "{format}");

        let [_, end, gaps] = get(playback, 0, &format!("duration=15&format={format}&gaps=skip"), &clip);
        assert_eq!((end, gaps.split(',').count()), (date(15), 2));
        bridged.clone().then(third.during(14..15)).assert_in(&clip);
        assert!(shown_millis(&clip)[124] < 5020, "{format}");
    }
    assert_eq!(http::get(playback, "/list?path=cam&gaps=fill").unwrap().status, 400);
}

#[test]
fn clip_continues_until_the_codec_changes() {
    let (server, playback) = serve("");
    let same_codec = Footage::new(2).then(Footage::encoded(4, "-s 320x240").during(2..4));
    same_codec.record(server.folder());
    Footage::encoded(5, "-ac 2").during(4..5).record(server.folder());
    assert_eq!(http::get(playback, "/list?path=cam").unwrap().json().as_array().unwrap().len(), 2);
    let clip = server.folder().join("clip.mp4");
    for format in ["fmp4", "mp4"] {
        assert_eq!(get(playback, 0, &format!("duration=60&format={format}"), &clip)[1], date(4));
        same_codec.assert_in(&clip);
        assert_eq!(decode(&clip), 100, "{format}");
    }
}

#[test]
fn still_screen_is_shown() {
    let ((server, playback), footage) = (serve(""), Footage::new(10));
    footage.during(0..1).then(footage.during(1..9).without_video()).then(footage.during(9..10)).record(server.folder());
    let clip = server.folder().join("clip.mp4");
    get(playback, 3, "duration=2&format=mp4", &clip);
    assert_eq!(shown_millis(&clip), [0]);
    get(playback, 7, "duration=3&format=mp4", &clip);
    assert_eq!(shown_millis(&clip)[..2], [0, 2000]);
    get(playback, 3, "duration=2", &clip);
    assert_eq!(shown_millis(&clip), [0; 25]);
}

#[test]
fn reordered_frames_keep_their_time() {
    let (server, playback) = serve("");
    let segments = Footage::encoded(2, "-bf 2").record(server.folder());
    let clip = server.folder().join("clip.mp4");
    get(playback, 0, "duration=2&format=mp4", &clip);
    let mut ffprobe = Command::new(tools::ffprobe());
    let warnings = ffprobe.args(["-v", "warning"]).arg(&clip).output().unwrap().stderr;
    assert_eq!(String::from_utf8_lossy(&warnings), "");
    assert_eq!((shown_millis(&clip)[0], packets(&segments[0], Kind::Video).len()), (80, decode(&clip)));
}

#[test]
fn download_outlives_its_deleted_segment() {
    let (server, playback) = serve("");
    // One segment that is far larger than the socket buffers and the server's read-ahead.
    let segments = Footage::encoded(3, "-vf scale=640:480,noise=alls=100:allf=t -qp 0").record(server.folder());
    assert!(segments.len() == 1 && segments[0].metadata().unwrap().len() > 20_000_000);
    let target = format!("/get?path=cam&start={}&duration=3&format=mp4", date(0));
    let whole = http::fetch(playback, "GET", &target, "", 20).unwrap().body;

    let mut client = TcpStream::connect(playback).unwrap();
    client.write_all(format!("GET {target} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").as_bytes()).unwrap();
    let mut received = vec![0; 1000];
    client.read_exact(&mut received).unwrap();
    fs::remove_file(&segments[0]).unwrap();
    client.read_to_end(&mut received).unwrap();
    assert!(received.ends_with(&whole));
    assert_eq!(http::get(playback, &target).unwrap().status, 404);
}
