//! A reader of any rendition gets the messages of the path that it requested.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::{http, srt, tools, wait};

use super::{NUMBERED_BARS, USERS, boxes, curl, media_playlist, numbers, post, setup};

const MESSAGES: u64 = 30;

pub(super) fn publish(rtsp: SocketAddr, path: &str, size: &str) -> Process {
    let codec = "-c:v libx264 -preset ultrafast -tune zerolatency -pix_fmt yuv420p -g 10";
    let words =
        format!("-re -f lavfi -i {NUMBERED_BARS} -s {size} {codec} -f rtsp -rtsp_transport tcp rtsp://{rtsp}/{path}");
    Process::start("ffmpeg", srt::ffmpeg(&words))
}

/// Finds the JSON of messages in any container.
fn messages_in(bytes: &[u8]) -> Vec<Value> {
    let starts = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(b"{\"name\":\"boxes\""));
    starts.filter_map(|at| serde_json::Deserializer::from_slice(&bytes[at..]).into_iter().next()?.ok()).collect()
}

/// Collects the segments of one media playlist.
struct SegmentReader {
    hls: SocketAddr,
    /// The query of the multivariant playlist, and the name of the media playlist.
    query: &'static str,
    name: &'static str,
    seen: Vec<String>,
    bytes: Vec<u8>,
}

impl SegmentReader {
    fn step(&mut self) {
        let playlist = media_playlist(self.hls, &format!("cam{}", self.query), self.name);
        for uri in playlist.lines().filter(|line| !line.starts_with('#')) {
            let file = uri.split('?').next().unwrap().to_owned();
            if !self.seen.contains(&file) {
                self.seen.push(file);
                self.bytes.extend(http::fetch(self.hls, "GET", &format!("/cam/{uri}"), "", 20).unwrap().body);
            }
        }
    }
}

/// `low` is a rendition of `cam` by these keys. `playlists` are those that must have the messages.
fn assert_all_get_the_messages(keys: &str, playlists: &[(&'static str, &'static str)]) {
    let _limit = Deadline::seconds(150);
    let folder = tempfile::tempdir().unwrap();
    let setup = |name| setup(name, keys).with("transcodeEncoder: software").with_path("sub", "maxReaders: 0");
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let rtsp = cluster.nodes[0].rtsp_address();
    let _publishers = [publish(rtsp, "sub", "128x64"), publish(rtsp, "cam", "512x256")];
    ["cam", "sub"].iter().for_each(|path| cluster.wait_readable(path));
    let hls = cluster.nodes[1].hls_address();

    let streams = ["stream.mp4?", "stream.flv?data=1&", "stream.ts?data=1&"].map(|file| {
        let output = folder.path().join(&file[..9]);
        let mut command = curl(&format!("http://{hls}/cam/{file}rendition=low"));
        command.arg("--output").arg(&output);
        let client = Process::start("curl", command);
        wait::until(file, 30, || output.metadata().ok().filter(|it| it.len() > 1_000));
        (client, output)
    });
    let reader = |&(query, name)| SegmentReader { hls, query, name, seen: Vec::new(), bytes: Vec::new() };
    let mut readers = Vec::from_iter(playlists.iter().map(reader));
    for number in 0..MESSAGES {
        readers.iter_mut().for_each(SegmentReader::step);
        assert_eq!(post(hls, &json!([boxes(number)])).status, 204);
    }
    let is_whole = |bytes: &[u8]| {
        let found = numbers(&messages_in(bytes));
        assert_eq!(found, Vec::from_iter(0..found.len() as u64));
        (found.len() as u64 == MESSAGES).then_some(())
    };
    for (_, output) in &streams {
        wait::until(output.display(), 30, || is_whole(&std::fs::read(output).unwrap()));
    }
    for reader in &mut readers {
        wait::until(reader.name, 30, || {
            reader.step();
            is_whole(&reader.bytes)
        });
    }
    let mut probe = Command::new(tools::ffprobe());
    probe.args("-v error -select_streams v -read_intervals %+#20 -show_entries frame=width -of csv=p=0".split(' '));
    let widths = tools::run(probe.arg(format!("http://{hls}/cam/index.m3u8?rendition=low")));
    assert!(widths.starts_with("128"), "{widths}");
}

#[test]
fn sub_stream_has_the_messages() {
    let playlists = [("", "track1"), ("", "path"), ("?rendition=low", "path")];
    assert_all_get_the_messages("renditions: [{name: low, path: sub}]", &playlists);
}

#[test]
fn sub_stream_gets_messages_once_the_path_is_live() {
    let _limit = Deadline::seconds(120);
    let folder = tempfile::tempdir().unwrap();
    let setup = |name| {
        let keys = "data: [boxes], renditions: [{name: low, path: sub}], readerHold: 0s";
        Setup::new(name).with_all_protocols().with(USERS).with_path("cam", keys).with_path("sub", "maxReaders: 0")
    };
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let rtsp = cluster.nodes[0].rtsp_address();
    let _sub = publish(rtsp, "sub", "128x64");
    cluster.wait_readable("sub");
    let output = folder.path().join("stream.mp4");
    let mut command = curl(&format!("http://{}/cam/stream.mp4", cluster.nodes[1].hls_address()));
    command.arg("--output").arg(&output);
    let _client = Process::start("curl", command);
    wait::until("the sub stream", 30, || output.metadata().ok().filter(|it| it.len() > 1_000));

    for show in 0..2 {
        let publisher = publish(rtsp, "cam", "128x64");
        cluster.wait("the first post", |cluster| post(cluster.nodes[0].hls_address(), &boxes(show)).status == 204);
        let found = wait::until("its message", 30, || {
            Some(numbers(&messages_in(&std::fs::read(&output).unwrap()))).filter(|found| found.contains(&show))
        });
        assert_eq!(found, Vec::from_iter(0..=show));
        drop(publisher);
        cluster.wait_owner("cam", None);
    }
}

#[test]
fn long_transcoded_output_has_the_messages() {
    let playlists = [("", "track1"), ("", "path"), ("?rendition=low", "main")];
    assert_all_get_the_messages("transcode: [{name: low, height: 64, frameRate: 2}]", &playlists);
}
