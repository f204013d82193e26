//! Replays of what a cluster is recording: across a takeover, and into the live stream.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::clients::gst_launch;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, QUIET, Video};
use weft_tests::process::Process;
use weft_tests::urls::Urls as _;
use weft_tests::{http, tools, wait};

use super::client::{Frame, ReplayClient};
use crate::recording::{SHORT, download, files, playback_address, wait_spans};

const USERS: &str = "authInternalUsers:
  - {user: any, permissions: [{action: publish}, {action: api}]}
  - {user: archivist, pass: secret, permissions: [{action: playback}]}
  - {user: viewer, pass: secret, permissions: [{action: read}, {action: playback}]}
";

fn readers(node: &Node) -> usize {
    let sessions = node.ask("/v3/rtspsessions/list");
    sessions["items"].as_array().unwrap().iter().filter(|session| session["state"] == "read").count()
}

fn start_of(spans: &[Value]) -> &str {
    spans[0]["start"].as_str().unwrap()
}

#[track_caller]
fn assert_consecutive(frames: &[Frame]) {
    let numbers = Vec::from_iter(frames.iter().map(Frame::number));
    assert!(numbers.is_sorted_by(|one, next| one + 1 == *next), "{numbers:?}");
    let steps = Vec::from_iter(frames.windows(2).map(|pair| pair[1].timestamp.wrapping_sub(pair[0].timestamp)));
    assert!(steps.iter().all(|ticks| ticks.abs_diff(3600) <= 1), "{steps:?}");
}

#[test]
fn replay_continues_into_live() {
    let _limit = Deadline::seconds(120);
    let (playback, keys) = playback_address();
    let [a, b] = ["a", "b"].map(|name| Setup::new(name).with(USERS).with_path("cam", "record: yes"));
    let cluster = Cluster::with(&[a, b.with(&keys)]);
    let node = &cluster.nodes[1];
    let publisher = cluster.publish_numbered(0, "cam", 1);
    let spans = wait_spans(playback, "cam&user=archivist&pass=secret", 1, 3.0);
    let target = format!("cam?from={}", start_of(&spans));

    // Without the permission to read, it follows the files.
    let mut follower = ReplayClient::open(node.rtsp_address(), "archivist", &target);
    follower.play(None, "no");
    let mut viewer = ReplayClient::open(node.rtsp_address(), "viewer", &target);
    viewer.play(None, "no");
    let mut frames = Vec::new();
    wait::until("the viewer to be live", 30, || {
        frames.extend(viewer.frames(25));
        (readers(node) == 1).then_some(())
    });
    frames.extend(viewer.frames(30));

    // The frames that it misses during a pause come from the recording.
    viewer.connection.ask(ClientMachine::pause).unwrap();
    let resume_at = publisher.next() + 50;
    let mut followed = Vec::new();
    while followed.last().is_none_or(|last: &Frame| last.number() < resume_at) {
        followed.push(follower.frames(1).pop().expect("the recording grows"));
    }
    assert_eq!(readers(node), 0);
    viewer.play(None, "no");
    wait::until("the viewer to be live again", 30, || {
        frames.extend(viewer.frames(25));
        (readers(node) == 1).then_some(())
    });
    let last = publisher.next() + 25;
    while frames.last().unwrap().number() < last {
        frames.push(viewer.frames(1).pop().expect("live frames"));
    }
    assert_consecutive(&frames);
    assert_consecutive(&followed);
    // Frames have the same dates live as in the recording.
    assert!(frames.iter().zip(&followed).all(|(one, other)| one.date.abs_diff(other.date) < 100_000));
}

#[test]
fn long_jpeg_g711_and_klv_continue_into_live() {
    let _limit = Deadline::seconds(120);
    let (playback, keys) = playback_address();
    let users = "authInternalUsers: [{user: any, permissions: [{action: api}, {action: publish}, {action: read}, \
                 {action: playback}]}, {user: drone, pass: secret, permissions: [{action: data}]}]";
    let setup = Setup::new("a").with_all_protocols().with(users).with(&keys);
    let cluster = Cluster::with(&[setup.with_path("cam", "record: yes, data: [klv]")]);
    let node = &cluster.nodes[0];
    let arguments = "-re -f lavfi -i testsrc2=size=96x64:rate=10 -f lavfi -i sine=sample_rate=8000:samples_per_frame=160 \
                     -c:v mjpeg -huffman default -pix_fmt yuvj420p -c:a pcm_mulaw -f rtsp -rtsp_transport tcp";
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(arguments.split_whitespace()).arg(node.rtsp("cam"));
    let _publisher = Process::start("ffmpeg publishing M-JPEG", ffmpeg);
    let post = |base64: &str| {
        let body = json!({"name": "klv", "base64": base64}).to_string();
        let login = "Authorization: Bearer drone:secret\r\n";
        let answer =
            http::send_with("POST", node.hls_address(), "/cam/data.json", login, &body, Duration::from_secs(20));
        assert_eq!(answer.unwrap().status, 204);
    };
    let spans = wait_spans(playback, "cam", 1, 1.0);
    post("Bg4rNAE=");
    let mut client = ReplayClient::open(node.rtsp_address(), "", &format!("cam?from={}", start_of(&spans)));
    client.play(None, "no");
    let mut frames = Vec::new();
    wait::until("the client to be live", 30, || {
        frames.extend(client.frames(5));
        (readers(node) == 1).then_some(())
    });
    post("Bg4rNAI=");
    let of_track =
        |client: &ReplayClient, track| Vec::from_iter(client.others.iter().filter(|it| it.track == track).cloned());
    wait::until("the second message", 30, || {
        frames.extend(client.frames(10));
        (of_track(&client, 2).len() >= 2).then_some(())
    });
    frames.extend(client.frames(10));
    let klv = Vec::from_iter(of_track(&client, 2).into_iter().map(|frame| frame.payload));
    assert_eq!(klv, [&b"\x06\x0e\x2b\x34\x01"[..], b"\x06\x0e\x2b\x34\x02"]);
    let audio = of_track(&client, 1);
    assert!(audio.iter().all(|packet| packet.payload.len() == 320) && audio.len() > frames.len() * 4);
    for (units, ticks) in [(&frames, 9000), (&audio, 160)] {
        let steps = Vec::from_iter(units.windows(2).map(|pair| pair[1].timestamp.wrapping_sub(pair[0].timestamp)));
        assert!(steps.iter().all(|step| step.abs_diff(ticks) < ticks / 2), "{steps:?}");
    }
}

/// The checksums of the pictures that ffmpeg decodes, and of the audio packets.
fn checksums(file: &Path, track: &str) -> Vec<String> {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).arg("-i").arg(file).args(["-map", track, "-c:a", "copy", "-vsync", "passthrough"]);
    let listed = tools::run(ffmpeg.args(["-f", "framemd5", "-"]));
    listed
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split(',').nth(5).unwrap().to_owned())
        .collect()
}

#[test]
fn long_players_replay_across_a_takeover() {
    let _limit = Deadline::seconds(180);
    let (playback, keys) = playback_address();
    let [a, b, c] = ["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", SHORT));
    let cluster = Cluster::with(&[a, b, c.with_all_protocols().with(&keys)]);
    let media = Media::new(Video::H264Reordered, Audio::Aac);
    let recorded = |node: usize| files(&cluster.nodes[node].data().with_file_name("recordings/cam")).len();
    let _first = Ffmpeg.publish(&cluster.nodes[0], Tcp, "cam", media);
    cluster.wait("footage on the first node", |_| recorded(0) >= 3);
    let second = Ffmpeg.publish(&cluster.nodes[1], Tcp, "cam", media);
    cluster.wait("footage on the second node", |_| recorded(1) >= 4);
    drop(second);
    cluster.wait("the recorder to stop", |cluster| cluster.nodes[1].log().contains("recording stopped"));

    let spans = wait_spans(playback, "cam", 1, 0.0);
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let export = format!("http://{playback}/get?path=cam&start={}&duration=600&gaps=skip", start_of(&spans));
    download(&export, &file("export.mp4"));
    let url = cluster.nodes[2].rtsp(&format!("cam?from={}&to=2999-01-01T00:00:00Z", start_of(&spans)));
    let ffmpeg = |program, transport: &str| {
        let mut ffmpeg = Command::new(program);
        ffmpeg.args(QUIET).args(["-rtsp_transport", transport, "-i", &url]);
        for extension in ["h264", "aac"] {
            ffmpeg.args(["-c", "copy"]).arg(file(&format!("{transport}.{extension}")));
        }
        ffmpeg
    };
    let gstreamer = gst_launch(&format!(
        "rtspsrc name=s location={url} s. ! rtph264depay ! h264parse ! video/x-h264,stream-format=byte-stream \
         ! filesink location={} s. ! rtpmp4gdepay ! fakesink",
        file("gstreamer.h264").display()
    ));
    let players = [ffmpeg(tools::ffmpeg(), "tcp"), ffmpeg(tools::ffmpeg9(), "udp"), gstreamer];
    for mut player in players.map(|command| Process::start("a player", command)) {
        assert!(player.wait(60).success(), "{}", player.log());
    }
    let expected = checksums(&file("export.mp4"), "0:v");
    assert!(expected.len() > 125, "{} frames", expected.len());
    for name in ["tcp.h264", "udp.h264", "gstreamer.h264"] {
        let found = checksums(&file(name), "0:v");
        assert!(found == expected, "{name}: {} frames instead of {}, or other ones", found.len(), expected.len());
    }
    let packets = |name| checksums(&file(name), "0:a").len();
    assert_eq!([packets("tcp.aac"), packets("udp.aac")], [packets("export.mp4"); 2]);
}
