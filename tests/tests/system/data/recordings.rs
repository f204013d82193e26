//! Timed data in recordings: `GET /data`, exports, and other programs that read the files.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::{http, tools};

use super::{Drone, EventReader, RECORD, USERS, boxes, numbers, post, setup};
use crate::recording::messages::{event_boxes, replayed};
use crate::recording::support::change;
use crate::recording::{files, playback_address, publish, stored_files, wait_spans};

fn recorded(playback: SocketAddr, query: &str) -> Vec<Value> {
    let response = http::get(playback, &format!("/data?path=cam&{query}")).unwrap();
    assert_eq!(response.status, 200, "{}", response.body);
    serde_json::from_str(&response.body).unwrap()
}

/// The frames that ffmpeg decodes without an error.
fn count_frames(input: &Path) -> usize {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-loglevel", "error", "-xerror", "-i"]).arg(input).args(["-f", "framecrc", "-"]);
    tools::run(&mut ffmpeg).lines().filter(|line| line.starts_with("0,")).count()
}

/// The frames of a [`Drone`] that VLC decodes.
fn count_frames_in_vlc(input: &Path) -> usize {
    const FRAME_BYTES: usize = 128 * 64 * 3 / 2;
    // VLC does not run as root.
    let script = r#"[ "$(id -u)" != 0 ] || set -- setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; exec "$@""#;
    let mut vlc = Command::new("sh");
    vlc.args(["-c", script, "sh", "vlc", "--intf=dummy", "--no-dbus", "--play-and-exit", "fd://0"]);
    vlc.arg("--sout=#transcode{vcodec=I420}:std{access=file,mux=raw,dst=-}");
    let output = vlc.stdin(File::open(input).unwrap()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout.len() / FRAME_BYTES
}

/// The number that PyPI's `klvdata` finds in each packet of a [`Drone`], which sends it as the version.
fn read_with_klvdata(packets: &Path) -> Vec<u8> {
    let script = "import sys, klvdata
for packet in klvdata.StreamParser(open(sys.argv[1], 'rb')):
    print(bytes(packet[b'A'].value)[0])";
    let output = tools::run(Command::new(tools::python()).args(["-c", script]).arg(packets));
    output.lines().map(|line| line.parse().unwrap()).collect()
}

#[test]
fn recording_has_the_messages_as_sent() {
    let _limit = Deadline::seconds(120);
    let folder = tempfile::tempdir().unwrap();
    let (playback, playback_keys) = playback_address();
    let drone = Drone::start();
    let keys = format!("{}, {RECORD}, recordSegmentDuration: 2s, recordCopies: 2", drone.keys());
    let mut cluster = Cluster::with(&[setup("a", &keys), setup("b", &keys).with(&playback_keys), setup("c", &keys)]);
    cluster.wait_readable("cam");
    let copies = |cluster: &Cluster| {
        cluster.nodes[1..].iter().flat_map(|node| files(&node.data().with_file_name("r/cam"))).count()
    };
    cluster.wait("a copy", |cluster| copies(cluster) > 1);

    // A detector describes frames that have passed.
    let mut reader = EventReader::start(cluster.nodes[0].hls_address(), "");
    let frames = reader.wait("three seconds", |all| all.len() >= 30);
    for (number, frame) in (0..).zip(&frames) {
        let mut message = boxes(number);
        message["date"] = frame["date"].clone();
        assert_eq!(post(cluster.nodes[2].hls_address(), &message).status, 204);
    }
    let live = reader.wait("later frames", |all| all.len() >= 2 * frames.len() + 40);
    let named = |all: &[Value], name: &str| Vec::from_iter(all.iter().filter(|it| it["name"] == name).cloned());
    let date = |index: usize| frames[index]["date"].as_str().unwrap();
    let interval = format!("start={}&end={}", date(5), date(25));
    cluster.wait("the messages", |_| numbers(&recorded(playback, &interval)).len() == 20);
    let stored = recorded(playback, &interval);
    assert_eq!(named(&stored, "boxes"), named(&live, "boxes")[5..25]);
    assert_eq!(named(&stored, "klv"), frames[5..25]);
    assert_eq!(recorded(playback, &format!("{interval}&name=captions")), [] as [Value; 0]);

    let export = folder.path().join("export.mp4");
    let url = format!("http://{playback}/get?path=cam&start={}&duration=2", date(5));
    tools::run(Command::new("curl").args(["--silent", "--fail", "--noproxy", "*", &url, "--output"]).arg(&export));
    let bytes = fs::read(&export).unwrap();
    let count = |text: &str| bytes.windows(text.len()).filter(|window| *window == text.as_bytes()).count();
    let packets = folder.path().join("packets.klv");
    fs::write(&packets, event_boxes(&bytes, "urn:misb:KLV:bin:1910.1").concat()).unwrap();
    let sent = |frame: &Value| *BASE64_STANDARD.decode(frame["base64"].as_str().unwrap()).unwrap().last().unwrap();
    assert_eq!(read_with_klvdata(&packets), Vec::from_iter(frames[5..25].iter().map(sent)));
    assert!(count_frames(&export) >= 20);
    assert_eq!(count(r#"{"name":"boxes""#), 20, "these were posted after the export's end");
    let in_replay = replayed(playback, &format!("start={}&duration=5", date(0))).concat();
    assert_eq!(named(&in_replay, "boxes"), named(&live, "boxes"));

    cluster.nodes[0].kill();
    cluster.wait("the copy to serve them", |_| named(&recorded(playback, ""), "boxes") == named(&live, "boxes"));
}

#[test]
fn long_second_storage_keeps_the_messages() {
    let _limit = Deadline::seconds(120);
    let storage = tempfile::tempdir().unwrap();
    let drone = Drone::start();
    let (playback, playback_keys) = playback_address();
    let upload = format!("recordSegmentDuration: 2s, recordUploadPath: '{}'", storage.path().display());
    let cluster = Cluster::with(&[setup("a", &format!("{}, {RECORD}, {upload}", drone.keys())).with(&playback_keys)]);
    // The dates of the drone's first seconds are still being corrected.
    cluster.wait("the first uploads", |_| stored_files(storage.path()).len() >= 2);
    let live = EventReader::start(cluster.nodes[0].hls_address(), "").wait("two seconds", |all| all.len() >= 20);
    let count = stored_files(storage.path()).len() + 2;
    cluster.wait("their uploads", |_| stored_files(storage.path()).len() >= count);
    let stored = stored_files(storage.path());
    assert_eq!(count_frames_in_vlc(&stored[1]), count_frames(&stored[1]));
    let local = files(&cluster.nodes[0].data().with_file_name("r/cam"));
    local[..count].iter().for_each(|file| fs::remove_file(file).unwrap());
    let date = |index: usize| live[index]["date"].as_str().unwrap();
    let interval = format!("start={}&end={}", date(5), date(19));
    assert_eq!(recorded(playback, &interval), live[5..19]);

    // The object that joins them is only a cache.
    stored.iter().for_each(|file| fs::remove_file(file.with_extension("mp4.messages")).unwrap());
    assert_eq!(recorded(playback, &interval), live[5..19]);
}

#[test]
fn key_applies_to_a_running_recording() {
    let _limit = Deadline::seconds(60);
    let (playback, playback_keys) = playback_address();
    let node = Setup::new("a").with_all_protocols().with(USERS).with(&playback_keys).with_path("cam", RECORD);
    let cluster = Cluster::with(&[node]);
    let node = &cluster.nodes[0];
    let _publisher = publish(node, "cam");
    wait_spans(playback, "cam", 1, 0.5);
    change(node.api_address(), "PATCH", "paths/patch/cam", &json!({"data": ["boxes"]}));
    cluster.wait("the first post", |_| post(node.hls_address(), &boxes(0)).status == 204);
    cluster.wait("the message", |_| numbers(&recorded(playback, "")) == [0]);
    assert_eq!(wait_spans(playback, "cam", 1, 0.5).len(), 1, "no frame is lost");
    change(node.api_address(), "PATCH", "paths/patch/cam", &json!({"data": []}));
    assert_eq!(numbers(&recorded(playback, "")), [0]);
}

#[test]
fn long_other_programs_play_an_unclosed_file_with_data() {
    let old = tools::last_release();
    let _limit = Deadline::seconds(120);
    let drone = Drone::start();
    let (playback, playback_keys) = playback_address();
    let mut cluster = Cluster::with(&[setup("a", &format!("{}, {RECORD}", drone.keys())).with(&playback_keys)]);
    cluster.wait_readable("cam");
    cluster.wait("four seconds", |_| recorded(playback, "").len() >= 40);
    cluster.nodes[0].kill();
    let root = cluster.nodes[0].data().with_file_name("r");
    let frames = files(&root.join("cam")).iter().map(|file| count_frames(file)).sum::<usize>();
    assert!(frames >= 35, "{frames}");
    assert_eq!(files(&root.join("cam")).iter().map(|file| count_frames_in_vlc(file)).sum::<usize>(), frames);

    let (playback, playback_keys) = playback_address();
    let keys = format!("recordPath: '{}/%path/%Y-%m-%d_%H-%M-%S-%f'", root.display());
    let setup = Setup::new("old").with(&playback_keys).with_path("cam", &keys);
    let mut last_release = Cluster::configure(weft_tests::cluster::Timers::Real, &[setup]);
    last_release.nodes[0].set_program(Some(old));
    last_release.nodes[0].start();
    last_release.wait_formed();
    let spans = http::get(playback, "/list?path=cam").unwrap().json();
    assert_eq!(spans.as_array().map(Vec::len), Some(1), "{spans}");
    assert_eq!(count_frames(Path::new(spans[0]["url"].as_str().unwrap())), frames);
}
