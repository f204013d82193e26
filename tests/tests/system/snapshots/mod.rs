//! Snapshots as JPEG and MP4, the console's thumbnails, and the posters of the player pages.

mod access;
mod browser;
mod freshness;
mod images;
mod speed;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use weft_tests::http::{self, BinaryAnswer};
use weft_tests::media::QUIET;
use weft_tests::process::Process;
use weft_tests::{tools, wait};

/// A small H.264 clip.
const PLAIN: &str = "-f lavfi -i testsrc2=size=320x180:rate=5:duration=1 -c:v libx264 -preset ultrafast";

fn ffmpeg() -> Command {
    let mut command = Command::new(tools::ffmpeg());
    command.args(QUIET);
    command
}

/// Encodes a file with the input and the encoder that `arguments` name.
fn clip(folder: &Path, name: &str, arguments: &str) -> PathBuf {
    let file = folder.join(format!("{name}.mov"));
    tools::run(ffmpeg().args(arguments.split_whitespace()).arg(&file));
    file
}

/// Publishes a clip over RTSP in a loop. If the clip has one keyframe, all snapshots are the same.
fn publish(clip: &Path, url: &str) -> Process {
    let mut command = ffmpeg();
    command.args(["-re", "-stream_loop", "-1", "-i"]).arg(clip);
    command.args(["-c", "copy", "-f", "rtsp", "-rtsp_transport", "tcp", url]);
    Process::start("ffmpeg", command)
}

fn get(server: SocketAddr, target: &str) -> BinaryAnswer {
    http::fetch(server, "GET", target, "", 30).unwrap()
}

/// Waits until the path is published, and returns the response.
fn get_when_live(server: SocketAddr, target: &str) -> BinaryAnswer {
    wait::until(target, 30, || Some(get(server, target)).filter(|answer| !answer.body.starts_with(b"no one is")))
}

#[track_caller]
fn assert_refused(answer: &BinaryAnswer, status: u16, words: &str) {
    assert!(answer.status == status && answer.text().contains(words), "{}: {}", answer.status, answer.text());
}
