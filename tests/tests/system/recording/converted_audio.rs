//! Playback with `audio=aac`. The browser's steps are in `tests/browser/replay.mjs`.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::UNIX_EPOCH;

use weft_tests::browser::{finish_script, script};
use weft_tests::media::QUIET;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{http, signal, tools, wait};

use super::footage::{Footage, RECORD_PATH, date, serve};
use super::support::{assert_says, run_weft};
use super::{decode, download, files, playback_address, wait_spans};

/// A sweep, which matches itself at no other time. Its steps in level make the encoder switch windows.
fn sweep(at: i64) -> i16 {
    let seconds = at as f64 / 8000.0;
    let level = if at % 5600 < 2000 { 16_000.0 } else { 3000.0 };
    (level * (std::f64::consts::TAU * seconds * (200.0 + 20.0 * seconds)).sin()) as i16
}

fn probe(input: &Path, stream: &str, entry: &str) -> String {
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args(["-v", "error", "-select_streams", stream, "-of", "csv=p=0", "-show_entries"]);
    tools::run(ffprobe.arg(format!("stream={entry}")).arg(input)).lines().next().unwrap().to_owned()
}

/// Asserts that these milliseconds after the first video frame have the sweep from `ahead` milliseconds later.
#[track_caller]
fn assert_sweep(input: &Path, millis: Range<i64>, ahead: i64) {
    assert_eq!(probe(input, "a", "codec_name"), "aac");
    let [video, audio] = ["v", "a"].map(|stream| probe(input, stream, "start_time").parse::<f64>().unwrap());
    let lead = ((video - audio) * 8000.0).round() as i64;
    let mut ffmpeg = Command::new(tools::ffmpeg());
    let output = ffmpeg.args(["-nostdin", "-v", "error", "-i"]).arg(input).args(["-f", "s16le", "-"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    let decoded = |at: i64| f64::from(i16::from_le_bytes(output.stdout.as_chunks().0[(at + lead) as usize]));
    for from in millis.step_by(20) {
        let errors = (from * 8..from * 8 + 160).map(|at| decoded(at) - f64::from(sweep(at + ahead * 8)));
        let error = (errors.map(|error| error * error).sum::<f64>() / 160.0).sqrt();
        // Coding noise reaches 1100 in the loud parts, and a dropout in the quiet ones has 2100.
        assert!(error < 1500.0, "{}: an error of {error:.0} at {from} ms", input.display());
    }
}

#[test]
fn g711_stays_in_sync_across_segments_and_gaps() {
    let (server, playback) = serve("");
    let footage = Footage::new(16).with_g711(sweep);
    footage.during(0..10).record(server.folder());
    footage.during(12..16).record(server.folder());
    wait_spans(playback, "cam", 1, 15.9);
    let url = format!("http://{playback}/get?path=cam&audio=aac");
    for format in ["mp4", "fmp4"] {
        for (gaps, skipped) in [("stop", 0), ("skip", 2000)] {
            let clip = server.folder().join(format!("{format}-{gaps}.mp4"));
            download(&format!("{url}&start={}&duration=15&format={format}&gaps={gaps}", date(1)), &clip);
            assert_eq!(decode(&clip), 13 * 25);
            assert_sweep(&clip, 140..8980, 1000);
            assert_sweep(&clip, 11_020 - skipped..14_980 - skipped, 1000 + skipped);
        }
    }
    assert_sweep(Path::new(&format!("{url}&start={}&duration=10&format=hls", date(0))), 20..9600, 0);

    let export = run_weft(server.api_address(), server.folder(), "recordings export cam cli.mp4 --audio aac", None);
    assert_says(export, 0, &["Wrote"]);
    assert_sweep(&server.folder().join("cli.mp4"), 140..9980, 0);
}

#[test]
fn converted_file_has_ranges() {
    let (server, playback) = serve("");
    Footage::new(4).with_g711(sweep).record(server.folder());
    wait_spans(playback, "cam", 1, 3.9);
    let get = |audio: &str, headers: &str| {
        let target = format!("/get?path=cam&start={}&duration=4&format=mp4&audio={audio}", date(0));
        http::fetch(playback, "GET", &target, headers, 20).unwrap()
    };
    let whole = get("aac", "");
    for (start, expected) in (0..).step_by(2999).zip(whole.body.chunks(2999)) {
        assert!(get("aac", &format!("Range: bytes={start}-{}\r\n", start + 2998)).body == expected, "at {start}");
    }
    assert_ne!(get("original", "").header("etag"), whole.header("etag"));
    let refused = get("mp3", "");
    assert!(refused.status == 400 && refused.text().contains("expected aac or original"));
}

#[test]
fn aac_and_excluded_paths_pass_through() {
    for (keys, footage) in [("", Footage::new(2)), ("convertAudio: no,", Footage::new(2).with_g711(sweep))] {
        let (server, playback) = serve(keys);
        footage.record(server.folder());
        wait_spans(playback, "cam", 1, 1.9);
        let [original, asked] = ["", "&audio=aac"].map(|audio| {
            let clip = server.folder().join("clip.mp4");
            download(&format!("http://{playback}/get?path=cam&start={}&duration=2{audio}", date(0)), &clip);
            fs::read(clip).unwrap()
        });
        assert!(original == asked, "{keys}");
    }
}

#[test]
fn console_plays_and_exports_g711() {
    let paths = format!("  cam: {{record: yes, recordPath: '{RECORD_PATH}'}}\n  old: {{}}\n");
    let server = Server::with_paths(&format!("playbackAddress: {}", playback_address().0), &paths);
    let start = UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed() - 120;
    Footage::new(30).with_g711(sweep).dated(start).record(server.folder());
    let mjpeg = "-re -f lavfi -i testsrc2=size=160x120:rate=5 -c:v mjpeg -huffman default -rtsp_transport tcp -f rtsp";
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(mjpeg.split(' ')).arg(server.rtsp("old"));
    let _publisher = Process::start("ffmpeg", ffmpeg);
    wait::until("M-JPEG", 40, || server.api("/v3/paths/get/old").body.contains("M-JPEG").then_some(()));

    let downloads = tempfile::tempdir().unwrap();
    let mut command = script("replay.mjs");
    command.arg(format!("http://{}/console/", server.api_address())).arg(start.to_string());
    command.arg(downloads.path()).arg(tools::target().join("screenshots"));
    finish_script(command, 150);
    assert_sweep(&files(downloads.path())[0], 140..10_000, 0);
}

#[test]
fn g726_is_recorded_by_default() {
    let server = Server::with_paths("", "  cam: {record: yes, recordSegmentDuration: 1s}\n");
    let options = format!("{} -c:a g726le -ar 8000 -b:a 32k -f rtsp -rtsp_transport tcp", signal::H264);
    let _publisher = signal::publish(&options, 1, &server.rtsp("cam"));
    let folder = server.folder().join("recordings/cam");
    let first = wait::until("a whole segment", 30, || {
        let names = Vec::from_iter(fs::read_dir(&folder).ok()?.flatten().map(|entry| entry.path()));
        (names.len() > 2).then(|| names.into_iter().filter(|name| name.extension() == Some("mp4".as_ref())).min())?
    });
    assert_eq!(probe(&first, "a", "codec_name"), "aac");
}
