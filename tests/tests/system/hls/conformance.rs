//! A viewer written from RFC 8216bis checks every playlist and everything that it references, across publisher changes.
//! Two viewers that start at different times must get the same bytes for the same URIs.
//!
//! By default each variant takes 30 s. To run longer:
//!
//! ```sh
//! WEFT_HLS_MINUTES=10 tests/run measure conformance
//! ```

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use weft_tests::clients::Client::{self, Ffmpeg, Ffmpeg9};
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::hls::{Contents, Playlist, Viewer};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, http, wait};

/// How long each variant is watched.
fn length() -> Duration {
    let minutes = std::env::var("WEFT_HLS_MINUTES").ok().and_then(|minutes| minutes.parse::<f64>().ok());
    Duration::from_secs_f64(minutes.map_or(24.0, |minutes| minutes * 60.0))
}

/// Sets the flag on drop, so that other threads do not wait for one that panicked.
struct Flag<'a>(&'a AtomicBool);

impl Drop for Flag<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Returns the id of the current publisher.
fn source(server: &Server) -> Option<String> {
    Some(server.path("cam")?["source"]["id"].as_str()?.to_owned())
}

/// Runs publishers with different codecs and sizes in sequence, killing or replacing each one. A publisher's time
/// starts when it owns the path. Sets `over` when the last one's time is up.
fn publishers(server: &Server, all: &[(Client, Media)], over: Flag<'_>, stop: &AtomicBool) {
    let (each, until) = (length() / 4, Instant::now() + length());
    let mut running: Option<Process> = None;
    for (index, &(client, media)) in all.iter().cycle().enumerate() {
        let is_late = Instant::now() + Duration::from_secs(3) > until;
        if stop.load(Ordering::Relaxed) || (is_late && index >= all.len()) {
            break;
        }
        let before = source(server);
        // Every other publisher replaces one that is still running.
        if index % 2 == 1 {
            running = None;
        }
        let next = client.publish_looping(server, Tcp, "cam", media);
        wait::until(format_args!("publisher {index} to have the path"), 40, || {
            source(server).filter(|now| before.as_ref() != Some(now))
        });
        let end = Instant::now() + each.min(Duration::from_secs(150));
        while Instant::now() < end && !stop.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(50));
        }
        drop(running.replace(next));
    }
    drop(over);
    // Keep the last publisher running until the viewers finish.
    while !stop.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Watches until `is_over`, then reloads once more to see the final state.
fn watch(server: &Server, contents: &Contents, is_over: impl Fn() -> bool) -> Viewer {
    let mut viewer = Viewer::join(server.hls_address(), "cam", contents);
    while !is_over() {
        viewer.step();
        viewer.check_delta();
    }
    viewer.step();
    viewer
}

fn run(variant: &str) {
    let _deadline = Deadline::seconds(length().as_secs() + 120);
    let second = if variant == "mpegts" { Video::H264Reordered } else { Video::H265 };
    let all =
        [(Ffmpeg, Video::H264, Audio::Aac), (Ffmpeg9, second, Audio::Opus), (Ffmpeg, Video::H264Reordered, Audio::Aac)]
            .map(|(client, video, audio)| (client, Media::new(video, audio)));
    // Encoded now, not while viewers wait between two publishers.
    all.iter().for_each(|(_, media)| drop(media.nut()));
    // The next publisher may start late, and viewers must wait for it.
    let server = Server::with(&format!("hlsVariant: {variant}\npathDefaults: {{readerHold: 60s}}"));
    let (over, stop, contents) = (AtomicBool::new(false), AtomicBool::new(false), Contents::default());
    std::thread::scope(|scope| {
        scope.spawn(|| publishers(&server, &all, Flag(&over), &stop));
        let _stop = Flag(&stop);
        server.wait_ready("cam");
        let late = scope.spawn(|| {
            let begin = Instant::now() + length() / 3;
            wait::until("a third of the time", 3_600, || (Instant::now() > begin).then_some(()));
            watch(&server, &contents, || over.load(Ordering::Relaxed)).segments
        });
        // This viewer finishes last, so it sees every segment that the late one saw.
        let Viewer { segments, parts, discontinuities, .. } = watch(&server, &contents, || late.is_finished());
        let late_segments = late.join().expect("the second viewer found no violation");
        assert!(segments as u64 >= length().as_secs() / 2, "only {segments} segments");
        assert!(late_segments > 4 && late_segments <= segments, "{late_segments} of {segments}");
        assert!(discontinuities >= 2, "only {discontinuities} changes of the publisher");
        assert_eq!(parts > 0, variant == "lowLatency");
    });
}

/// The keyframe interval suddenly grows to 12 s. The target duration must not change.
fn run_growing(variant: &str) {
    let _deadline = Deadline::seconds(120);
    let server = Server::with(&format!("hlsVariant: {variant}"));
    let _publisher = ffmpeg::publish_growing(&server, "cam", 8);
    server.wait_ready("cam");
    let begin = Instant::now();
    let mut viewer = Viewer::join(server.hls_address(), "cam", &Contents::default());
    while begin.elapsed() < Duration::from_secs(32) {
        viewer.step();
        viewer.check_delta();
    }
    assert!(viewer.segments >= 14, "only {} segments: long GOPs were not split", viewer.segments);
    assert!(variant != "lowLatency" || viewer.dependent > 4, "only {} splits inside GOPs", viewer.dependent);
    assert_eq!(viewer.discontinuities, 0);
}

#[test]
fn low_latency_with_growing_gop() {
    run_growing("lowLatency");
}

#[test]
fn mpegts_with_growing_gop() {
    run_growing("mpegts");
}

#[test]
fn low_latency() {
    run("lowLatency");
}

#[test]
fn fmp4() {
    run("fmp4");
}

#[test]
fn mpegts() {
    run("mpegts");
}

#[test]
fn playlist_resumes_when_publisher_returns_late() {
    let _deadline = Deadline::seconds(90);
    let server = Server::with("hlsSegmentCount: 20\npathDefaults: {readerHold: 1s}");
    let publish = || Ffmpeg.publish_looping(&server, Tcp, "cam", Media::new(Video::H264, Audio::Aac));
    let get = |uri: &str| http::fetch(server.hls_address(), "GET", &format!("/cam/{uri}"), "", 20).unwrap().text();
    let publisher = publish();
    server.wait_ready("cam");
    let index = get("index.m3u8?cookieCheck=1");
    let uri = index.lines().find(|line| line.starts_with("main")).expect("a media playlist");
    let listed = || Playlist::parse(&get(uri)).segments.into_iter().map(|segment| segment.uri).collect::<Vec<_>>();
    wait::until("more segments than the log keeps", 30, || (listed().len() >= 6).then_some(()));
    drop(publisher);
    server.wait_log(&["HLS muxer stopped"]);
    let (before, _publisher) = (listed(), publish());
    wait::until("a new segment", 30, || {
        let now = listed();
        assert!(now.starts_with(&before), "{before:?} became {now:?}");
        (now.len() > before.len()).then_some(())
    });
}
