//! SCTE-35 and ID3, from a broadcast to readers of MPEG-TS and HLS. `tests/kit/clients/cues.py` sends and judges them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video, cached};
use weft_tests::origin::Origin;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{http, ports, rust_files, srt, tools, wait};

use super::renditions::publish;
use super::{EventReader, NUMBERED_BARS, RECORD, USERS, curl, post};
use crate::recording::{playback_address, wait_spans};

const NAMES: &str = "data: [scte35, id3]";

/// A `splice_insert` that begins a break of 60.3 s, from section 14.2 of SCTE 35.
pub(crate) const BREAK_BASE64: &str = "/DAvAAAAAAAA///wFAVIAACPf+/+c2nALv4AUsz1AAAAAAAKAAhDVUVJAAABNWLbowo=";
const BREAK_HEX: &str =
    "0xFC302F000000000000FFFFF014054800008F7FEFFE7369C02EFE0052CCF500000000000A0008435545490000013562DBA30A";

fn cues(arguments: &[&str]) -> Command {
    let mut command = Command::new(tools::python());
    command.arg(rust_files::root().join("tests/kit/clients/cues.py")).args(arguments);
    command
}

/// Starts the broadcast, and returns the keys of a path that receives it.
fn broadcast() -> (Process, String) {
    let file = cached("numbered-bars-1.ts", |file| {
        let codec = "-c:v libx264 -preset ultrafast -tune zerolatency -pix_fmt yuv420p -g 10 -omit_video_pes_length 0";
        tools::run(srt::ffmpeg(&format!("-f lavfi -i {NUMBERED_BARS} -t 150 {codec} -f mpegts")).arg(file));
    });
    let port = ports::udp();
    let sender = Process::start("the broadcast", cues(&["send", file.to_str().unwrap(), &port.to_string()]));
    (sender, format!("{NAMES}, source: 'udp+mpegts://127.0.0.1:{port}'"))
}

/// A transport stream that a client writes to a file.
struct Capture {
    file: PathBuf,
    client: Process,
}

impl Capture {
    fn of_http(url: &str, file: &Path) -> Self {
        let mut command = curl(url);
        command.arg("--output").arg(file);
        Self { file: file.to_owned(), client: Process::start("curl", command) }
    }

    fn of_srt(url: &str, file: &Path) -> Self {
        let mut command = Command::new("sh");
        command.args(["-c", "exec \"$0\" -autoreconnect:no -chunk:1456 \"$1\" file://con >\"$2\""]);
        command.arg(tools::srt_live_transmit()).arg(url).arg(file);
        Self { file: file.to_owned(), client: Process::start("srt-live-transmit", command) }
    }

    /// Waits for a whole break with its warning, and checks every cue and tag.
    fn judge(mut self) {
        const TAGS_MIN: usize = 19;
        let stream = wait::until(format!("tags in {}", self.file.display()), 60, || {
            self.client.assert_running();
            fs::read(&self.file).ok().filter(|it| it.windows(4).filter(|word| word == b"TIT2").count() >= TAGS_MIN)
        });
        drop(self.client);
        fs::write(&self.file, &stream[..stream.len() / 188 * 188]).unwrap();
        let verdict = tools::run(&mut cues(&["judge", self.file.to_str().unwrap()]));
        let met: Vec<usize> = verdict.lines().filter_map(|line| line.split_once(": ")?.1.parse().ok()).collect();
        assert!(matches!(met[..], [cues, tags] if cues >= 2 && tags >= 15), "{verdict}");
    }
}

#[test]
fn long_cues_and_tags_reach_their_frames_in_mpegts() {
    let _limit = Deadline::seconds(150);
    let folder = tempfile::tempdir().unwrap();
    let (_sender, keys) = broadcast();
    let [srt_port, forward_port] = [ports::udp(), ports::udp()];
    let receiver =
        Server::with_paths("", &format!("  cam: {{{NAMES}, source: 'udp+mpegts://127.0.0.1:{forward_port}'}}\n"));
    let keys = format!("{keys}, sourceNodes: [a], forward: [{{dest: 'udp://127.0.0.1:{forward_port}'}}]");
    let [a, b] = ["a", "b"].map(|name| Setup::new(name).with_all_protocols().with_path("cam", &keys));
    let b = b.with_variable("WEFT_SRT", "yes").with_variable("WEFT_SRTADDRESS", &format!("127.0.0.1:{srt_port}"));
    let cluster = Cluster::with(&[a, b]);
    cluster.wait_readable("cam");
    receiver.wait_ready("cam");

    let hls = cluster.nodes[1].hls_address();
    let mut events = EventReader::start(hls, "name=scte35");
    let captures = [
        Capture::of_srt(&srt::url(srt_port, "read:cam"), &folder.path().join("srt.ts")),
        Capture::of_http(&format!("http://{hls}/cam/stream.ts"), &folder.path().join("http.ts")),
        Capture::of_http(
            &format!("http://{}/cam/stream.ts", receiver.hls_address()),
            &folder.path().join("forward.ts"),
        ),
    ];
    captures.into_iter().for_each(Capture::judge);

    let is_out = |cue: &Value| cue["data"]["splice"] == "out";
    let cues = events.wait("two cues", |cues| cues.len() >= 2);
    assert_ne!(is_out(&cues[0]), is_out(&cues[1]));
    assert!(cues.iter().all(|cue| cue["duration"].as_f64() == is_out(cue).then_some(2.0)), "{cues:?}");
}

/// threefive follows the playlist, and another server pulls it.
fn assert_hls_has_the_breaks(variant: &str) {
    let _limit = Deadline::seconds(150);
    let folder = tempfile::tempdir().unwrap();
    let (_sender, keys) = broadcast();
    let setup = |name| Setup::new(name).with_all_protocols().with(&format!("hlsVariant: {variant}"));
    let cluster =
        Cluster::with(&["a", "b"].map(|name| setup(name).with_path("cam", &format!("{keys}, sourceNodes: [a]"))));
    cluster.wait_readable("cam");
    let playlist = format!("http://{}/cam/index.m3u8", cluster.nodes[1].hls_address());
    let puller = Server::with_paths("", &format!("  cam: {{{NAMES}, source: '{playlist}'}}\n"));
    puller.wait_ready("cam");

    let mut threefive = Command::new(tools::python().with_file_name("threefive"));
    threefive.args(["hls", &playlist]).current_dir(folder.path()).env("PYTHONUNBUFFERED", "1");
    let mut threefive = Process::start("threefive", threefive);
    Capture::of_http(&format!("http://{}/cam/stream.ts", puller.hls_address()), &folder.path().join("pulled.ts"))
        .judge();
    threefive.wait_output("both ends of a break", 30, |output| {
        output.contains("SCTE35-OUT") && output.contains("SCTE35-IN") && output.contains("PLANNED-DURATION")
    });
}

#[test]
fn long_low_latency_hls_has_the_breaks() {
    assert_hls_has_the_breaks("lowLatency");
}

#[test]
fn long_hls_in_mpegts_has_the_breaks() {
    assert_hls_has_the_breaks("mpegts");
}

#[test]
fn posted_break_is_in_the_playlists_of_all_nodes() {
    let _limit = Deadline::seconds(90);
    let setup =
        |name| Setup::new(name).with_all_protocols().with(USERS).with_path("cam", &format!("{NAMES}, {RECORD}"));
    let (playback, playback_keys) = playback_address();
    let (_sender, keys) = broadcast();
    let keys = keys.replace("scte35, id3", "boxes");
    let [a, b] = ["a", "b"].map(|name| setup(name).with_path("plain", &format!("{keys}, sourceNodes: [a]")));
    let cluster = Cluster::with(&[a, b.with(&playback_keys)]);
    cluster.wait_readable("plain");
    let mut publisher = srt::ffmpeg(&format!("-i rtsp://{}/plain -c copy -f rtsp", cluster.nodes[0].rtsp_address()));
    publisher.arg(format!("rtsp://{}/cam", cluster.nodes[0].rtsp_address()));
    let _publisher = Process::start("ffmpeg", publisher);
    cluster.wait_readable("cam");
    let tags_at = |node: usize, path: &str| {
        let playlist = super::media_playlist(cluster.nodes[node].hls_address(), path, "main");
        Vec::from_iter(playlist.lines().filter(|line| line.contains("DATERANGE")).map(str::to_owned))
    };
    assert_eq!(tags_at(0, "cam"), [""; 0]);

    let response = post(cluster.nodes[1].hls_address(), &json!({"name": "scte35", "base64": BREAK_BASE64}));
    assert_eq!(response.status, 204, "{}", response.body);
    let tags = wait::until("the tag", 20, || Some(tags_at(0, "cam")).filter(|tags| !tags.is_empty()));
    assert!(tags[0].ends_with(&format!(",PLANNED-DURATION=60.293567,SCTE35-OUT={BREAK_HEX}")), "{tags:?}");
    assert_eq!(tags_at(1, "cam"), tags, "a muxer that starts during the break");
    assert_eq!(tags_at(0, "plain"), [""; 0], "the path does not list the name");

    let spans = wait_spans(playback, "cam", 1, 0.5);
    let replay = format!("/get?path=cam&format=hls&start={}", spans[0]["start"].as_str().unwrap().replace('+', "%2B"));
    let index = http::get(playback, &replay).unwrap().body;
    let media = format!("/{}", index.lines().last().unwrap());
    wait::until("the tag in a replay", 20, || {
        http::get(playback, &media).unwrap().body.contains(&tags[0]).then_some(())
    });
}

#[test]
fn first_viewer_learns_of_a_running_break() {
    let _limit = Deadline::seconds(90);
    let keys = format!("{NAMES}, logKeep: 1s");
    let cluster = Cluster::with(
        &["a", "b"].map(|name| Setup::new(name).with_all_protocols().with(USERS).with_path("cam", &keys)),
    );
    let rtsp = cluster.nodes[0].rtsp_address();
    let _publisher = publish(rtsp, "cam", "128x64");
    let cue = json!({"name": "scte35", "base64": BREAK_BASE64});
    cluster.wait("the cue", |cluster| post(cluster.nodes[0].hls_address(), &cue).status == 204);
    // The cue has left the log when three further groups have passed.
    tools::run(&mut srt::ffmpeg(&format!("-rtsp_transport tcp -i rtsp://{rtsp}/cam -frames:v 45 -c copy -f null -")));

    let playlist = super::media_playlist(cluster.nodes[1].hls_address(), "cam", "main");
    assert_eq!(playlist.matches(&format!("SCTE35-OUT={BREAK_HEX}")).count(), 1, "{playlist}");
}

#[test]
fn forward_gets_a_name_that_is_added() {
    let _limit = Deadline::seconds(90);
    let port = ports::udp();
    let receiver = Server::with_paths("", &format!("  cam: {{{NAMES}, source: 'udp+mpegts://127.0.0.1:{port}'}}\n"));
    let keys = format!("forward: [{{dest: 'udp://127.0.0.1:{port}'}}]");
    let cluster = Cluster::with(&[Setup::new("a").with_all_protocols().with(USERS).with_path("cam", &keys)]);
    let node = &cluster.nodes[0];
    let _publisher = publish(node.rtsp_address(), "cam", "128x64");
    receiver.wait_ready("cam");
    assert_eq!(node.send("PATCH", "/v3/config/paths/patch/cam", &json!({"data": ["scte35"]})).status, 200);

    // The forward reconnects, and a cue that is posted before that is lost.
    wait::polling(Duration::from_millis(200), "a cue at the destination", 30, || {
        post(node.hls_address(), &json!({"name": "scte35", "base64": BREAK_BASE64}));
        receiver.path("cam")?["data"].as_array()?.iter().find(|rate| rate["messages"].as_u64() > Some(0)).cloned()
    });
}

#[test]
fn cue_in_a_playlist_alone_becomes_a_message() {
    let _limit = Deadline::seconds(90);
    let origin = Origin::start();
    origin.mux_once(
        Media::new(Video::H264, Audio::Aac),
        "-t 4 -hls_playlist_type vod -hls_flags program_date_time show.m3u8",
    );
    let playlist = fs::read_to_string(origin.file("show.m3u8")).unwrap();
    let date = playlist.lines().rev().find_map(|line| line.strip_prefix("#EXT-X-PROGRAM-DATE-TIME:")).unwrap();
    let tag = format!("#EXT-X-DATERANGE:ID=\"ad\",START-DATE=\"{date}\",SCTE35-OUT={BREAK_HEX}\n#EXT-X-ENDLIST");
    fs::write(origin.file("show.m3u8"), playlist.replace("#EXT-X-ENDLIST", &tag)).unwrap();
    let keys = format!("{NAMES}, source: '{}', sourceOnDemand: yes", origin.url("show.m3u8"));
    let server = Server::with_paths("", &format!("  cam: {{{keys}}}\n"));
    let cues = EventReader::start(server.hls_address(), "").wait("the cue", |cues| !cues.is_empty());
    assert_eq!(cues[0]["base64"], BREAK_BASE64);
}
