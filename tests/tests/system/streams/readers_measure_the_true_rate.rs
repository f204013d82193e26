//! Who records, measures or transcodes a stream that names no rate takes it from the distances of the first pictures. He joins in the middle
//! of a group, is given it at once, and must find the true rate in it.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, tools};

/// 25 pictures a second with a keyframe every so many, in VP8, which says nothing of a rate.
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

/// Waits until so many pictures of a group have come.
fn into_the_group(server: &Server, path: &str, pictures: u32) {
    let mut watcher = Player::start(server.rtsp_address(), &server.rtsp(path));
    while !watcher.video(10).random_access {}
    (1..pictures).for_each(|_| drop(watcher.video(5)));
}

/// What ffmpeg writes to its standard output.
fn said(program: &Path, arguments: &[&str]) -> String {
    let run = Command::new(program).args(["-hide_banner", "-loglevel", "error"]).args(arguments).output();
    let run = run.expect("run it");
    assert!(run.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&run.stderr));
    String::from_utf8_lossy(&run.stdout).into_owned()
}

/// Seconds between the packets of a file.
fn distances(file: &Path) -> Vec<f64> {
    let file = file.to_str().expect("a path that is text");
    let times = said(&tools::ffprobe(), &["-show_entries", "packet=dts_time", "-of", "csv=p=0", file]);
    let times: Vec<f64> = times.lines().filter_map(|line| line.trim_end_matches(',').parse().ok()).collect();
    times.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

#[test]
fn probed_transcoded_and_recorded_in_the_middle_of_a_group() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    // Young groups are given whole, older ones shown again.
    for (path, distance) in [("short", 45), ("long", 125)] {
        let _publisher = publish(&server, path, distance);
        let url = server.rtsp(path);
        into_the_group(&server, path, distance / 2);
        let rate = said(
            &tools::ffprobe(),
            &["-rtsp_transport", "tcp", "-show_entries", "stream=r_frame_rate", "-of", "csv=p=0", &url],
        );
        assert_eq!(rate.trim().trim_end_matches(','), "25/1", "{path}");

        into_the_group(&server, path, distance / 2);
        let folder = TempDir::new().expect("make a temporary folder");
        let transcoded = folder.path().join("transcoded.avi");
        let file = transcoded.to_str().expect("a path that is text");
        said(&tools::ffmpeg(), &["-rtsp_transport", "tcp", "-i", &url, "-t", "4", "-c:v", "mpeg4", file]);
        let pictures = distances(&transcoded).len() + 1;
        assert!((95..=105).contains(&pictures), "{path}: {pictures} pictures in four seconds");

        into_the_group(&server, path, distance / 2);
        let pieces = folder.path().join("piece%d.mkv");
        let pieces = pieces.to_str().expect("a path that is text");
        said(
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
        let first = distances(&folder.path().join("piece0.mkv"));
        // ffmpeg itself puts the first two pictures of any live stream at one time.
        assert!(first.len() > 20 && first[1..].iter().all(|step| (0.035..0.045).contains(step)), "{path}: {first:?}");
    }
}

#[test]
fn over_rtmp_as_well() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _publisher = ffmpeg::publish(&server, "cam", 4);
    server.wait_ready("cam");
    into_the_group(&server, "cam", 60);
    let entries = ["-show_entries", "stream=r_frame_rate", "-select_streams", "v", "-of", "csv=p=0"];
    let rate = said(&tools::ffprobe(), &[&entries[..], &[&server.rtmp("cam")]].concat());
    assert_eq!(rate.trim().trim_end_matches(','), "25/1");
}
