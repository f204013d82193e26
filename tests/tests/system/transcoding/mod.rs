//! Transcoding with a real ffmpeg: who gets an output, what becomes of its process, and where it runs.

mod browser;
mod images;
mod outputs;
mod placement;
mod processes;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use weft_tests::deadline::Deadline;
use weft_tests::media::{QUIET, cached};
use weft_tests::process::Process;
use weft_tests::rtsp::{Arrival, Player};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{http, tools, wait};

/// RTMP needs both an application and a stream name.
const PATH: &str = "live/cam";

/// Hardware is never tried, so that the results are the same on every machine.
const SOFTWARE: &str = "transcodeEncoder: software\n";

const H264: &str = "-c:v libx264 -preset ultrafast -bf 0 -g 25";
const H265: &str = "-c:v libx265 -preset ultrafast -x265-params log-level=error:bframes=0:keyint=25:open-gop=0";
const B_FRAMES: &str = "-c:v libx264 -preset veryfast -bf 2 -b_strategy 0 -g 25";
const M_JPEG: &str = "-c:v mjpeg -q:v 6 -pix_fmt yuvj420p -huffman default -force_duplicated_matrix 1";

/// A moving pattern of 320 x 240.
const PATTERN: &str = "testsrc2=size=320x240:rate=25";

/// Encodes eight seconds of a source of `lavfi`, with audio.
fn media(source: &str, codec: &str) -> PathBuf {
    let hash = std::hash::BuildHasher::hash_one(
        &std::hash::BuildHasherDefault::<std::hash::DefaultHasher>::new(),
        (source, codec),
    );
    cached(&format!("transcoding-{hash:x}.mkv"), |file| {
        let mut ffmpeg = Command::new(tools::ffmpeg());
        ffmpeg.args(QUIET).args(["-f", "lavfi", "-i", source, "-f", "lavfi", "-i", "sine=sample_rate=48000"]);
        ffmpeg.args(format!("-t 8 -pix_fmt yuv420p {codec} -c:a libopus -f matroska").split(' '));
        tools::run(ffmpeg.arg(file));
    })
}

/// Publishes a file in a loop, over RTSP.
fn publish(file: &Path, url: &str) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(["-re", "-stream_loop", "-1", "-i"]).arg(file);
    ffmpeg.args("-c copy -f rtsp -rtsp_transport tcp".split(' ')).arg(url);
    Process::start(format!("ffmpeg publishing {url}"), ffmpeg)
}

/// Starts a node whose path has these keys and a publisher. `more` are global keys.
fn serve(more: &str, keys: &str, file: &Path) -> (Server, Process) {
    let server = Server::with_paths(more, &format!("  {PATH}: {{{keys}}}\n"));
    let publisher = publish(file, &server.rtsp(PATH));
    server.wait_ready(PATH);
    (server, publisher)
}

fn read(address: SocketAddr, path: &str, rendition: &str) -> Player {
    Player::start(address, &format!("rtsp://{address}/{path}?rendition={rendition}"))
}

fn frames(player: &mut Player, count: usize) -> Vec<Arrival> {
    (0..count).map(|_| player.video(30)).collect()
}

/// Reads until the frames are live again.
fn catch_up(reader: &mut Player) {
    let mut waited = 0;
    while waited < 10 {
        let asked = std::time::Instant::now();
        reader.video(30);
        waited += usize::from(asked.elapsed().as_millis() > 10);
    }
}

/// Runs `work` while a reader takes the original, and asserts that this loses no frame.
fn assert_original_is_whole(address: SocketAddr, work: impl FnOnce()) {
    let (mut player, (working, done)) = (read(address, PATH, "original"), std::sync::mpsc::channel::<()>());
    let reader = std::thread::spawn(move || {
        let is_working = || done.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty);
        std::iter::from_fn(|| is_working().then(|| player.video(30).micros)).collect::<Vec<_>>()
    });
    work();
    drop(working);
    let times = reader.join().expect("the original's reader");
    assert!(times.len() > 25 && times.windows(2).all(|pair| pair[1] - pair[0] < 70_000), "{times:?}");
}

/// Requests a path's HLS playlist, and returns the status and the text after all redirects.
fn playlist(server: &Server, path: &str, query: &str) -> (u16, String) {
    let mut file = format!("index.m3u8{query}");
    loop {
        let response =
            http::fetch(server.hls_address(), "GET", &format!("/{path}/{file}"), "", 30).expect("a response");
        match response.header("location") {
            Some(location) => location.rsplit('/').next().unwrap_or_default().clone_into(&mut file),
            None => return (response.status, response.text()),
        }
    }
}

/// The `transcoder` of a rendition in the API's description of a path.
fn transcoder(path: &Value, rendition: &str) -> Value {
    let own = path["renditions"].as_array().into_iter().flatten().find(|it| it["name"] == rendition);
    own.map(|it| it["transcoder"].clone()).unwrap_or_default()
}

fn wait_transcoder(server: &Server, rendition: &str, what: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait::until(what, 40, || Some(transcoder(&server.path(PATH)?, rendition)).filter(&is_wanted))
}

fn has_error(transcoder: &Value, words: &str) -> bool {
    transcoder["lastError"].as_str().is_some_and(|error| error.contains(words))
}

/// The ids of a node's transcoding processes, without those of the trial.
fn processes(node: &Process) -> Vec<u32> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", node.pid())).into_iter().flatten().flatten();
    let children: String =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok()).collect();
    children.split_whitespace().filter_map(|id| id.parse().ok()).filter(|id| is_transcoding(*id)).collect()
}

fn is_transcoding(process: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{process}/cmdline")).is_ok_and(|line| line.contains("-copyts\0-f\0mp4"))
}

fn only_process(node: &Process) -> u32 {
    wait::until("one ffmpeg", 30, || <[u32; 1]>::try_from(processes(node)).ok())[0]
}

/// The codec and size of the video that ffprobe finds, such as `h264,320,240`.
fn video_of(input: &str) -> String {
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args("-v error -analyzeduration 1000000 -fpsprobesize 0 -select_streams v:0 -of csv=p=0".split(' '));
    ffprobe.args(input.starts_with("rtsp").then_some(["-rtsp_transport", "tcp"]).into_iter().flatten());
    let lines = tools::run(ffprobe.args(["-show_entries", "stream=codec_name,width,height", input]));
    lines.lines().next().unwrap_or_default().to_owned()
}
