//! Measurements that CI does not run. `WEFT_BIN` should name a release build.

use std::process::Command;
use std::time::Duration;

use weft_tests::browser::{Browser, Role, screenshot};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::signal::{self, HeardSignal};
use weft_tests::urls::Urls;
use weft_tests::{tools, wait};

use super::RTSP;
use super::browsers::{PATHS, VP8, hear, publish_path, two_nodes};

/// Reads a stream until it is dropped.
fn read(url: &str) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-v", "error", "-rtsp_transport", "tcp", "-i", url, "-c", "copy", "-f", "null", "-"]);
    Process::start("ffmpeg", ffmpeg)
}

/// `WEFT_SECONDS` sets the time between the two rounds. Firefox needs a sound device, such as PulseAudio's null sink.
#[test]
#[ignore = "takes twelve minutes"]
fn clicks_stay_with_their_flashes() {
    let seconds = std::env::var("WEFT_SECONDS").map_or(600, |value| value.parse().expect("a number"));
    let _limit = Deadline::seconds(seconds + 900);
    let cluster = two_nodes();
    let (_publishers, pages): (Vec<_>, Vec<_>) = PATHS.iter().map(|path| publish_path(&cluster, path)).unzip();
    let other = &cluster.nodes[1];
    // The same signal without conversion shows the share of the browser.
    let _opus = signal::publish(&format!("{VP8} -c:a libopus -ar 48000 {RTSP}"), 2, &cluster.nodes[0].rtsp("opus"));
    let control = format!("{}/opus/?muted=false", other.webrtc());
    // These readers keep the same conversions running throughout.
    let urls = [other.rtsp("live/rtmp?audio=opus"), other.rtsp("live/rtsp?audio=opus"), other.hls("live/g711")];
    let _readers = [&urls[0], &urls[1], &cluster.nodes[0].rtsp("live/g711?audio=aac")].map(|url| read(url));
    let folder = tempfile::tempdir().unwrap();
    for pause in [0, seconds] {
        std::thread::sleep(Duration::from_secs(pause));
        for url in &urls {
            let file = folder.path().join("capture.nut");
            assert!(signal::capture(url, &file).wait(60).success());
            let heard = HeardSignal::of(&file);
            print_figure(&format!("after {pause} s, ffmpeg, {url}: {heard:.3?}"));
            heard.assert_true(url);
        }
        let chromium = pages.iter().chain([&control]).map(|page| ("Chromium", page));
        for (name, page) in chromium.chain([&pages[0], &pages[1], &control].map(|page| ("Firefox", page))) {
            let open = if name == "Firefox" { Browser::open_firefox } else { Browser::open_webrtc };
            let browser = open(Role::Listen, page, &screenshot("converted-audio"));
            browser.wait_for("ten clicks", 90, |state| state["heard"]["clicks"].as_u64() >= Some(10));
            print_figure(&format!("after {pause} s, {name}, {page}: {}", hear(&browser)));
        }
    }
    assert!(cluster.nodes.iter().all(|node| !node.log().contains("audio conversion stopped")));
}

#[test]
#[ignore = "needs an idle machine"]
fn cpu_per_stream() {
    const STREAMS: usize = 5;
    const WINDOW: Duration = Duration::from_secs(8);
    let _limit = Deadline::seconds(300);
    for (original, target) in
        [("aac -ar 44100", "opus"), ("libopus -ar 48000", "aac"), ("pcm_mulaw -ar 8000 -ac 1", "aac")]
    {
        let server = Server::start();
        let publish = |n| {
            // Noise is the hardest input for an encoder.
            let mut ffmpeg = Command::new(tools::ffmpeg());
            ffmpeg.args(
                "-v error -re -f lavfi -i anoisesrc=c=pink:a=0.5[l];anoisesrc=c=pink:a=0.5[r];[l][r]amerge".split(' '),
            );
            ffmpeg.args(format!("-c:a {original} {RTSP}").split(' ')).arg(server.rtsp(&format!("s{n}")));
            Process::start("ffmpeg", ffmpeg)
        };
        let _publishers: Vec<_> = (0..STREAMS).map(publish).collect();
        (0..STREAMS).for_each(|n| server.wait_ready(&format!("s{n}")));
        let [plain, converted] = ["original", target].map(|audio| {
            let _readers: Vec<_> = (0..STREAMS).map(|n| read(&server.rtsp(&format!("s{n}?audio={audio}")))).collect();
            let joined = STREAMS * if audio == target { 2 } else { 1 };
            wait::until("the readers", 30, || {
                (server.process.log().matches("reader joined").count() >= joined).then_some(())
            });
            let before = server.process.processor_time();
            std::thread::sleep(WINDOW);
            (server.process.processor_time() - before).as_secs_f64() * 100.0 / WINDOW.as_secs_f64() / STREAMS as f64
        });
        print_figure(&format!(
            "{original} to {target}: {converted:.2} % of a core per stream, {plain:.2} % unconverted"
        ));
    }
}
