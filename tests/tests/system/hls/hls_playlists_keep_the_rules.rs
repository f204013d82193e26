//! Every playlist and everything that it names, over changes of publishers, held against RFC 8216bis by a viewer that was
//! written from the document; and two viewers who start at different times see the same bytes under the same names.
//!
//! The short form takes 30 s for each kind of segments. The long one runs as long as it is told:
//!
//! ```sh
//! WEFT_HLS_MINUTES=10 tests/run measure hls_playlists_keep_the_rules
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

/// How long each kind of segments is watched.
fn length() -> Duration {
    let minutes = std::env::var("WEFT_HLS_MINUTES").ok().and_then(|minutes| minutes.parse::<f64>().ok());
    Duration::from_secs_f64(minutes.map_or(24.0, |minutes| minutes * 60.0))
}

/// Set when it is dropped, so that nobody waits for a thread that panics.
struct Flag<'a>(&'a AtomicBool);

impl Drop for Flag<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Who publishes.
fn source(server: &Server) -> Option<String> {
    Some(server.path("cam")?["source"]["id"].as_str()?.to_owned())
}

/// Publishers come one after the other: killed, replaced while they run, with other codecs and sizes. The time of each counts
/// from when it has the path. When that of the last one is over, `over` is set.
fn publishers(server: &Server, all: &[(Client, Media)], over: Flag<'_>, stop: &AtomicBool) {
    let (each, until) = (length() / 4, Instant::now() + length());
    let mut running: Option<Process> = None;
    for (index, &(client, media)) in all.iter().cycle().enumerate() {
        let is_late = Instant::now() + Duration::from_secs(3) > until;
        if stop.load(Ordering::Relaxed) || (is_late && index >= all.len()) {
            break;
        }
        let before = source(server);
        // Every other one takes over from one that still runs.
        if index % 2 == 1 {
            running = None;
        }
        let next = client.publish_for_ever(server, Tcp, "cam", media);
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
    // The last one stays while anybody watches.
    while !stop.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Watches until it is over, and once more: what was there then is seen.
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
    // A newcomer may come late to a path whose publisher is gone, and its viewers are to wait for that.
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
        // It sees what the late one has seen at last.
        let Viewer { segments, parts, discontinuities, .. } = watch(&server, &contents, || late.is_finished());
        let late_segments = late.join().expect("the second viewer has seen nothing wrong");
        assert!(segments as u64 >= length().as_secs() / 2, "only {segments} segments");
        assert!(late_segments > 4 && late_segments <= segments, "{late_segments} of {segments}");
        assert!(discontinuities >= 2, "only {discontinuities} changes of the publisher");
        assert_eq!(parts > 0, variant == "lowLatency");
    });
}

/// The keyframes of a publisher are 12 s apart all at once: the target duration stays what it was.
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
    assert!(viewer.segments >= 14, "only {} segments: long groups were not cut", viewer.segments);
    assert!(variant != "lowLatency" || viewer.dependent > 4, "only {} cuts in groups", viewer.dependent);
    assert_eq!(viewer.discontinuities, 0);
}

#[test]
fn of_low_latency_when_groups_grow() {
    run_growing("lowLatency");
}

#[test]
fn of_transport_streams_when_groups_grow() {
    run_growing("mpegts");
}

#[test]
fn of_low_latency() {
    run("lowLatency");
}

#[test]
fn of_fragmented_mp4() {
    run("fmp4");
}

#[test]
fn of_transport_streams() {
    run("mpegts");
}

#[test]
fn a_playlist_goes_on_where_it_stood_when_its_publisher_returns_late() {
    let _deadline = Deadline::seconds(90);
    let server = Server::with("hlsSegmentCount: 20\npathDefaults: {readerHold: 1s}");
    let publish = || Ffmpeg.publish_for_ever(&server, Tcp, "cam", Media::new(Video::H264, Audio::Aac));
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
