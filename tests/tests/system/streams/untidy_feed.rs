//! Every output carries an untidy TV channel without a gap, a decoding error or a click.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::untidy::{self, MainAudio, UntidyFeed};
use weft_tests::urls::Urls;
use weft_tests::{http, ports, srt, tools, wait};

/// Long enough for every change of the feed, whenever a reader joins.
const SECONDS: u32 = 11;

/// The frames of a reader's start, whose timestamps may be compressed.
const START_FRAMES: usize = 60;

fn address() -> SocketAddr {
    ([127, 0, 0, 1], ports::udp()).into()
}

fn assert_clean(folder: &Path, urls: &[(&str, String)]) {
    let start = |(name, url): &(&str, String)| (untidy::capture(url, SECONDS, &folder.join(name)), folder.join(name));
    for (mut reader, file) in urls.iter().map(start).collect::<Vec<_>>() {
        assert!(reader.wait(60).success(), "{}", reader.log());
        let (frames, seconds) = (untidy::assert_whole_video(&file, START_FRAMES), untidy::assert_clean_tone(&file));
        assert!(frames >= 8 * 25 && seconds > 8.0, "{file:?} has {frames} frames and {seconds} s: {}", reader.log());
    }
}

fn languages(input: &str) -> Vec<String> {
    let arguments = "-v quiet -select_streams a -show_entries stream_tags=language -of default=nw=1:nk=1".split(' ');
    let mut found: Vec<_> =
        tools::run(Command::new(tools::ffprobe()).args(arguments).arg(input)).lines().map(String::from).collect();
    found.sort();
    found.dedup();
    found
}

#[test]
fn every_protocol_reads_it() {
    UntidyFeed::prepare();
    let (_limit, source, forwarded) = (Deadline::seconds(120), address(), address());
    let server = Server::with_paths(
        "",
        &format!("  tv: {{source: 'udp://{source}', forward: [{{dest: 'udp://{forwarded}'}}]}}\n"),
    );
    let whep = format!("  tv: {{source: 'whep://{}/tv/whep', sourceOnDemand: yes}}\n", server.webrtc_address());
    let second = Server::with_paths("", &whep);
    let _feed = UntidyFeed::start(source, MainAudio::Steady);
    server.wait_ready("tv");
    let by_srt = srt::url(server.ports().srt, "read:tv");
    let urls = [
        ("rtsp", server.rtsp("tv")),
        ("rtmp", server.rtmp("tv")),
        ("srt", by_srt.clone()),
        ("hls", server.hls("tv")),
        ("udp", format!("udp://{forwarded}?timeout=20000000")),
        ("whep", second.rtsp("tv")),
    ];
    assert_clean(server.folder(), &urls);
    assert!(languages(&by_srt).contains(&"eng".to_owned()));
    let playlist = http::get(server.hls_address(), "/tv/index.m3u8?cookieCheck=1").unwrap().body;
    assert!(playlist.contains(r#"LANGUAGE="en""#), "{playlist}");
    assert_eq!(server.process.log().matches("source ready").count(), 1);
}

#[test]
fn recordings_lose_no_frame() {
    let (_limit, sources) = (Deadline::seconds(120), [address(), address()]);
    let path =
        |format, source| format!("  {format}: {{source: 'udp://{source}', record: yes, recordFormat: {format}}}\n");
    let mut server = Server::with_paths("", &(path("fmp4", sources[0]) + &path("mpegts", sources[1])));
    let _feeds = sources.map(|source| UntidyFeed::start(source, MainAudio::Steady));
    let folder = server.folder().join("recordings");
    let files = |name: &str| {
        let mut files: Vec<PathBuf> =
            std::fs::read_dir(folder.join(name)).into_iter().flatten().map(|it| it.unwrap().path()).collect();
        files.sort();
        files
    };
    wait::until("a file after each change", 60, || {
        (files("fmp4").len() > 4 && files("mpegts").len() > 4).then_some(())
    });
    server.terminate();
    for files in ["fmp4", "mpegts"].map(files) {
        // The tracks change in frames 110, 168, 226 and 284, and a file starts at the next keyframe.
        let frames: Vec<usize> = files[1..4].iter().map(|file| untidy::assert_whole_video(file, 0)).collect();
        assert_eq!(frames, [50, 75, 50], "{files:?}");
        let seconds: f64 = files[1..4].iter().map(|file| untidy::assert_clean_tone(file)).sum();
        assert!((seconds - 7.0).abs() < 0.05, "{seconds}");
        assert_eq!(languages(files[0].to_str().unwrap()), ["eng", "fra"]);
    }
}

#[test]
fn relay_passes_on_its_changes() {
    let (_limit, source, folder) = (Deadline::seconds(120), address(), tempfile::tempdir().unwrap());
    let setup = |name| {
        Setup::new(name).with_all_protocols().with_path("tv", &format!("source: 'udp://{source}', sourceNodes: [a]"))
    };
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let _feed = UntidyFeed::start(source, MainAudio::Steady);
    let relay = &cluster.nodes[1];
    cluster.wait("the stream", |_| relay.get("/v3/paths/get/tv").is_some_and(|path| path["ready"] == true));
    assert_clean(folder.path(), &[("rtsp", relay.rtsp("tv")), ("rtmp", relay.rtmp("tv")), ("hls", relay.hls("tv"))]);
}
