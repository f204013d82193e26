//! A filler hides none of a show's languages, and costs the player none of its first seconds.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use weft_tests::browser::{Browser, finish_script, number, screenshot, script};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::cached;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{decoded, http, ports, tools, wait};

use crate::moq::MoqPorts;

const AAC: &str = "{codec: MPEG4Audio, sampleRate: 48000, channelCount: 2}";

fn filler() -> String {
    format!("alwaysAvailable: yes, alwaysAvailableTracks: [{{codec: H264}}, {AAC}]")
}

fn encode(name: &str, words: &str) -> PathBuf {
    cached(name, |file| {
        let mut ffmpeg = Command::new(tools::ffmpeg());
        tools::run(ffmpeg.args(["-v", "error", "-y"]).args(words.split_whitespace()).args(["-f", "mp4"]).arg(file));
    })
}

/// English is silent, and Spanish is a tone.
fn two_languages() -> PathBuf {
    encode(
        "two-languages.mp4",
        "-f lavfi -i testsrc2=size=160x120:rate=10 -f lavfi -i anullsrc=r=48000 -f lavfi -i sine=880:r=48000 -t 60 \
         -map 0 -map 1 -map 2 -c:v libx264 -preset ultrafast -pix_fmt yuv420p -g 10 -c:a aac -ac 2 -b:a 32k \
         -metadata:s:a:0 language=eng -metadata:s:a:1 language=spa",
    )
}

fn show_arguments(file: &Path, srt_port: u16, path: &str, streams: &str) -> Vec<String> {
    let target = format!("srt://127.0.0.1:{srt_port}?streamid=publish:{path}");
    let input = ["-nostdin", "-v", "warning", "-re", "-i", file.to_str().unwrap()];
    input.into_iter().chain(["-map", streams, "-c", "copy", "-f", "mpegts", &target]).map(str::to_owned).collect()
}

fn publish(file: &Path, srt_port: u16, path: &str, streams: &str) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(show_arguments(file, srt_port, path, streams));
    Process::start("ffmpeg publishing a show", ffmpeg)
}

/// Waits until a new viewer is offered both languages.
fn wait_languages(hls: SocketAddr, path: &str) {
    let playlist = || http::fetch(hls, "GET", &format!("/{path}/index.m3u8?cookieCheck=1"), "", 20).unwrap().text();
    wait::until(std::fmt::from_fn(|f| write!(f, "both languages in {}", playlist())), 15, || {
        let text = playlist();
        ["en", "es"].iter().all(|tag| text.contains(&format!("LANGUAGE=\"{tag}\""))).then_some(())
    });
}

/// Decodes one audio stream, and prints the level of each frame.
fn listen(url: &str, stream: &str) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg9());
    let levels = "astats=metadata=1:reset=1,ametadata=print:key=lavfi.astats.Overall.Peak_level";
    ffmpeg.args(["-nostdin", "-nostats", "-i", url, "-map", stream, "-af", levels, "-f", "null", "-"]);
    Process::start(format!("ffmpeg listening to {url}"), ffmpeg)
}

/// Waits until the listener's last 50 frames are all a tone, or all silent.
fn wait_hears(listener: &mut Process, is_tone: bool) {
    listener.wait_output(if is_tone { "a tone" } else { "silence" }, 30, |log| {
        let levels = log.lines().rev().filter_map(|line| line.split_once("Peak_level=")?.1.parse::<f64>().ok());
        levels.take(50).filter(|level| (*level > -40.0) == is_tone).count() == 50
    });
}

#[test]
fn new_hls_viewers_get_the_languages_of_a_show() {
    let _limit = Deadline::seconds(120);
    let radio = format!("alwaysAvailable: yes, alwaysAvailableTracks: [{AAC}]");
    let server = Server::with_paths("", &format!("  stage: {{{}}}\n  radio: {{{radio}}}\n", filler()));
    for (path, streams) in [("stage", "0"), ("radio", "0:a")] {
        server.wait_ready(path);
        let mut early = decoded::start(&server.hls(path));
        early.wait_output("the filler", 30, |log| decoded::frames(log, "audio") > 0);
        let _show = publish(&two_languages(), server.ports().srt, path, streams);
        wait_languages(server.hls_address(), path);
        wait_hears(&mut listen(&server.hls(path), "0:a:1"), true);
        let before = decoded::frames(&early.log(), "audio");
        early.wait_output("the earlier viewer to continue", 30, |log| decoded::frames(log, "audio") > before + 50);
    }
}

#[test]
fn reader_keeps_its_language_from_the_filler_on() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("", &format!("  stage: {{{}}}\n", filler()));
    server.wait_ready("stage");
    let mut listener = listen(&format!("{}?language=es", server.rtmp("stage")), "0:a");
    wait_hears(&mut listener, false);
    let _show = publish(&two_languages(), server.ports().srt, "stage", "0");
    wait_hears(&mut listener, true);
}

#[test]
fn filler_keeps_the_languages_of_the_last_show() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("", &format!("  stage: {{{}}}\n", filler()));
    let show = publish(&two_languages(), server.ports().srt, "stage", "0");
    wait::until("the show", 30, || (server.path("stage")?["online"] == true).then_some(()));
    let mut listener = listen(&server.rtsp("stage"), "0:a:1");
    wait_hears(&mut listener, true);
    show.signal(Signal::Interrupt);
    wait_hears(&mut listener, false);
    wait_languages(server.hls_address(), "stage");
}

#[test]
fn file_keeps_its_languages() {
    let file = two_languages();
    let keys = format!("  stage: {{alwaysAvailable: yes, alwaysAvailableFile: {}}}\n", file.display());
    let server = Server::with_paths("", &keys);
    server.wait_ready("stage");
    wait_languages(server.hls_address(), "stage");
}

#[test]
fn mp4_changes_to_the_show_with_one_initialisation_segment() {
    let _limit = Deadline::seconds(90);
    let (server, file) = (Server::with_paths("", &format!("  stage: {{{}}}\n", filler())), two_languages());
    server.wait_ready("stage");
    let (mut reader, mut received) = (TcpStream::connect(server.hls_address()).unwrap(), Vec::new());
    reader.write_all(b"GET /stage/stream.mp4 HTTP/1.0\r\n\r\n").unwrap();
    let count = |bytes: &[u8], name: &[u8]| bytes.windows(4).filter(|it| *it == name).count();
    let mut read_until = |received: &mut Vec<u8>, name: &[u8], boxes: usize| {
        while count(received, name) < boxes {
            assert_eq!((&mut reader).take(1000).read_to_end(received).unwrap(), 1000);
        }
    };
    read_until(&mut received, b"moof", 10);

    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-nostdin", "-v", "warning", "-re", "-i"]).arg(file);
    ffmpeg.args(["-map", "0:0", "-map", "0:1", "-c", "copy", "-f", "flv", &server.rtmp("stage")]);
    let _show = Process::start("ffmpeg publishing a show", ffmpeg);
    read_until(&mut received, b"moov", 2);
    let fragments = count(&received, b"moof");
    read_until(&mut received, b"moof", fragments + 60);
    // A player would drop the video after a further one, until the next keyframe.
    assert_eq!(count(&received, b"moov"), 2);
}

/// Returns a cluster with the path `stage`, and the first node's port for SRT.
fn two_nodes() -> (Cluster, u16) {
    let srt = ports::udp();
    let [a, b] = ["a", "b"].map(|name| Setup::new(name).with_all_protocols().with_path("stage", &filler()));
    let a = a.with_variable("WEFT_SRT", "yes").with_variable("WEFT_SRTADDRESS", &format!("127.0.0.1:{srt}"));
    let cluster = Cluster::with(&[a, MoqPorts::free().enable(b)]);
    cluster.wait_readable("stage");
    (cluster, srt)
}

#[test]
fn long_browser_players_on_another_node_wait_for_the_next_show() {
    let _limit = Deadline::seconds(240);
    let (cluster, srt) = two_nodes();
    let hls = cluster.nodes[1].hls_address();
    let url = format!("http://{hls}/stage/index.m3u8");
    let mut early = decoded::start(&url);
    early.wait_output("the filler", 30, |log| decoded::frames(log, "audio") > 0);
    let names = ["hls-js", "shaka"];
    let browser = Browser::for_players(&names.map(|name| (name, url.clone())), &screenshot("filler-languages"));
    let wait_plays = |width: f64| {
        let time = |state: &serde_json::Value, name| number(&state["players"][name], "time");
        let has_width = |state: &serde_json::Value, name| number(&state["players"][name], "width") == width;
        let first = browser.wait_for("the other video", 60, |state| names.iter().all(|name| has_width(state, *name)));
        browser.wait_for("two seconds of it", 60, |state| {
            let plays = |name| state["players"][name]["failed"] == "" && time(state, name) > time(&first, name) + 2.0;
            names.into_iter().all(plays)
        });
    };

    let show = publish(&two_languages(), srt, "stage", "0");
    wait_languages(hls, "stage");
    browser.open_players();
    wait_plays(160.0);
    show.signal(Signal::Interrupt);
    wait_plays(640.0);
    let _show = publish(&two_languages(), srt, "stage", "0");
    wait_plays(160.0);
    wait_hears(&mut listen(&url, "0:a:1"), true);
}

#[test]
fn long_browser_offers_the_languages_of_the_first_show() {
    let _limit = Deadline::seconds(180);
    let (cluster, srt) = two_nodes();
    let mut command = script("filler-languages.mjs");
    command.arg(format!("http://{}", cluster.nodes[1].hls_address())).arg(tools::target().join("screenshots"));
    command.arg(tools::ffmpeg()).args(show_arguments(&two_languages(), srt, "stage", "0"));
    finish_script(command, 160);
}

#[test]
fn long_browser_shows_the_start_of_a_show_with_b_frames() {
    let _limit = Deadline::seconds(120);
    // As OBS encodes. Each frame is brighter than the last.
    let file = encode(
        "brightening.mp4",
        "-f lavfi -i color=size=320x240:rate=10,geq=lum=16+4*N:cb=128:cr=128 -f lavfi -i sine=440:r=48000 -t 5.4 \
         -c:v libx264 -qp 10 -bf 2 -b_strategy 0 -sc_threshold 0 -g 40 -pix_fmt yuv420p -c:a aac -ac 2",
    );
    let server = Server::with_paths("", &format!("  stage: {{{}}}\n", filler()));
    server.wait_ready("stage");
    let mut command = script("filler.mjs");
    command.arg(format!("http://{}", server.hls_address())).arg(tools::target().join("screenshots"));
    command.arg(tools::ffmpeg()).args(["-nostdin", "-v", "warning", "-re", "-i"]).arg(file);
    command.args(["-c", "copy", "-f", "flv", &server.rtmp("stage")]);
    finish_script(command, 100);
}
