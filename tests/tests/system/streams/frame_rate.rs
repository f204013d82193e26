//! If a stream declares no frame rate, recorders, probes and transcoders infer it from the first timestamps. A client
//! that joins mid-GOP receives the GOP in a burst and must still infer the correct rate.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, tools};

/// Publishes 25 fps VP8, which declares no frame rate, with a keyframe every `distance` frames.
fn publish(server: &Server, path: &str, distance: u32) -> Process {
    let mut command = Command::new(tools::ffmpeg());
    command.args(["-hide_banner", "-loglevel", "error", "-nostdin", "-re", "-f", "lavfi"]);
    command.args(["-i", "testsrc2=size=320x240:rate=25", "-c:v", "libvpx", "-deadline", "realtime", "-cpu-used", "8"]);
    // The threads of libvpx wait for each other by spinning, which stalls it on a busy machine.
    command.args(["-threads", "1"]);
    command.args(["-b:v", "300k", "-g", &distance.to_string(), "-f", "rtsp", "-rtsp_transport", "tcp"]);
    command.arg(server.rtsp(path));
    let publisher = Process::start(format!("ffmpeg publishing {path}"), command);
    server.wait_ready(path);
    publisher
}

/// Waits until the stream is `frames` frames into a GOP.
fn wait_into_gop(server: &Server, path: &str, frames: u32) {
    let mut watcher = Player::start(server.rtsp_address(), &server.rtsp(path));
    while !watcher.video(10).random_access {}
    (1..frames).for_each(|_| drop(watcher.video(5)));
}

/// Runs ffmpeg or ffprobe and returns its standard output.
fn stdout_of(program: &Path, arguments: &[&str]) -> String {
    let run = Command::new(program).args(["-hide_banner", "-loglevel", "error"]).args(arguments).output();
    let run = run.expect("run the program");
    assert!(run.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&run.stderr));
    String::from_utf8_lossy(&run.stdout).into_owned()
}

/// Seconds between the packets of a file.
fn packet_intervals(file: &Path) -> Vec<f64> {
    let file = file.to_str().expect("a UTF-8 path");
    let times = stdout_of(&tools::ffprobe(), &["-show_entries", "packet=dts_time", "-of", "csv=p=0", file]);
    let times: Vec<f64> = times.lines().filter_map(|line| line.trim_end_matches(',').parse().ok()).collect();
    times.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

#[test]
fn mid_gop_probe_transcode_and_record() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    // A short GOP keeps its timestamps; the end of a longer one is compressed.
    for (path, distance) in [("short", 45), ("long", 125)] {
        let _publisher = publish(&server, path, distance);
        let url = server.rtsp(path);
        wait_into_gop(&server, path, distance / 2);
        let rate = stdout_of(
            &tools::ffprobe(),
            &["-rtsp_transport", "tcp", "-show_entries", "stream=r_frame_rate", "-of", "csv=p=0", &url],
        );
        assert_eq!(rate.trim().trim_end_matches(','), "25/1", "{path}");

        wait_into_gop(&server, path, distance / 2);
        let folder = TempDir::new().expect("create a temporary folder");
        let transcoded = folder.path().join("transcoded.avi");
        let file = transcoded.to_str().expect("a UTF-8 path");
        stdout_of(&tools::ffmpeg(), &["-rtsp_transport", "tcp", "-i", &url, "-t", "4", "-c:v", "mpeg4", file]);
        let frames = packet_intervals(&transcoded).len() + 1;
        assert!((95..=105).contains(&frames), "{path}: {frames} frames in four seconds");

        wait_into_gop(&server, path, distance / 2);
        let pieces = folder.path().join("piece%d.mkv");
        let pieces = pieces.to_str().expect("a UTF-8 path");
        stdout_of(
            &tools::ffmpeg(),
            &[
                "-rtsp_transport",
                "tcp",
                "-i",
                &url,
                "-t",
                "6",
                "-c",
                "copy",
                "-f",
                "segment",
                "-segment_time",
                "2",
                pieces,
            ],
        );
        let first = packet_intervals(&folder.path().join("piece0.mkv"));
        // ffmpeg gives the first two frames of any live stream the same timestamp.
        let spaced = if path == "long" { &first[1..40] } else { &first[1..] };
        assert!(first.len() > 20 && spaced.iter().all(|step| (0.035..0.045).contains(step)), "{path}: {first:?}");
    }
}

#[test]
fn mid_gop_probe_over_rtmp() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 4);
    server.wait_ready("cam");
    wait_into_gop(&server, "cam", 60);
    let entries = ["-show_entries", "stream=r_frame_rate", "-select_streams", "v", "-of", "csv=p=0"];
    let rate = stdout_of(&tools::ffprobe(), &[&entries[..], &[&server.rtmp("cam")]].concat());
    assert_eq!(rate.trim().trim_end_matches(','), "25/1");
}
