//! The timed data that publishers send within their streams.

use std::process::Command;

use serde_json::{Value, json};
use weft_proto::rtmp::amf0::{self, Value as Amf};
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::tools;

use super::{Drone, EventReader, setup};

fn micros(message: &Value) -> i64 {
    weft_proto::time::parse_iso8601(message["date"].as_str().unwrap()).unwrap().unix_micros()
}

#[test]
fn klv_becomes_messages() {
    let _limit = Deadline::seconds(90);
    let drone = Drone::start();
    let cluster = Cluster::with(&["a", "b"].map(|name| setup(name, &drone.keys())));
    cluster.wait_readable("cam");
    let messages = EventReader::start(cluster.nodes[1].hls_address(), "").wait("KLV", |all| all.len() > 15);
    let number = |message: &Value| {
        use base64::Engine as _;
        let bytes = base64::engine::general_purpose::STANDARD.decode(message["base64"].as_str().unwrap()).unwrap();
        assert!(bytes.len() == 20 && message["name"] == "klv" && message["data"].is_object(), "{message}");
        bytes[19]
    };
    assert!(messages.windows(2).all(|pair| number(&pair[1]) == number(&pair[0]) + 1), "{messages:?}");

    let mut inspect = Command::new(tools::weft());
    inspect
        .args(["inspect", "cam", "--seconds", "1", "--api"])
        .arg(format!("http://{}", cluster.nodes[1].api_address()));
    let report = tools::run(&mut inspect);
    assert!(report.contains("data klv: ") && report.contains("frames lost 0"), "{report}");
}

/// Adds a script tag after each frame of an FLV file whose time is a whole second.
fn with_script_tags(flv: &[u8], script: impl Fn(u32) -> Vec<bytes::Bytes>) -> Vec<(u8, u32, Vec<u8>)> {
    let (mut tags, mut rest) = (Vec::new(), &flv[13..]);
    while let Some((head, after)) = rest.split_first_chunk::<11>() {
        let field = |at: usize| u32::from_be_bytes([0, head[at], head[at + 1], head[at + 2]]);
        let (body, after) = after.split_at(field(1) as usize);
        tags.push((head[0], field(4), body.to_vec()));
        if head[0] == 9 && field(4) > 0 && field(4).is_multiple_of(1_000) {
            tags.extend(script(field(4) / 1_000).into_iter().map(|body| (18, field(4), body.to_vec())));
        }
        rest = &after[4..];
    }
    tags
}

#[test]
fn rtmp_cues_and_text_reach_readers_and_forwards() {
    let _limit = Deadline::seconds(90);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("show.flv");
    let words = "-loglevel error -f lavfi -i color=size=64x64:rate=10:duration=60 -c:v libx264 -tune zerolatency -g 10";
    tools::run(Command::new(tools::ffmpeg()).args(words.split(' ')).arg(&file));
    let text = |text: &str| Amf::String(text.to_owned());
    let tags = with_script_tags(&std::fs::read(&file).unwrap(), |second| {
        let cue = Amf::object([("name", text("lot")), ("number", Amf::Number(second.into()))]);
        let caption = Amf::object([("text", text("Sold & gone")), ("language", text("eng"))]);
        vec![amf0::write_all(&[text("onCuePoint"), cue]), amf0::write_all(&[text("onTextData"), caption])]
    });
    let names = "data: [cue, captions]";
    let receiver = Server::with_paths("", &format!("  live/cam: {{{names}}}\n"));
    let cluster = Cluster::with(&[setup("a", &format!("forward: [{{dest: '{}'}}]", receiver.rtmp("live/cam")))]);
    let mut encoder = weft_tests::rtmp::Connection::open(cluster.nodes[0].rtmp_address(), "cam", true, None).unwrap();
    let stream_id = encoder.wait_accepted().unwrap();
    let begun = std::time::Instant::now();
    let _encoder = std::thread::spawn(move || {
        tags.into_iter().try_for_each(|(kind, millis, body)| {
            std::thread::sleep(std::time::Duration::from_millis(millis.into()).saturating_sub(begun.elapsed()));
            encoder.send(&weft_tests::rtmp::media(kind, stream_id, body), millis)
        })
    });
    cluster.wait_readable("cam");
    receiver.wait_ready("live/cam");
    let puller = Server::with_paths("", &format!("  cam: {{{names}, source: '{}'}}\n", receiver.rtmp("live/cam")));
    puller.wait_ready("cam");
    // The second has them after a forward and a reader of RTMP.
    for hls in [cluster.nodes[0].hls_address(), puller.hls_address()] {
        assert_cues_and_text(&EventReader::start(hls, "").wait("three cues", |all| all.len() >= 6));
    }
}

fn assert_cues_and_text(all: &[Value]) {
    let [cue, caption, next_cue, ..] = &all[2..] else { unreachable!() };
    assert_eq!((&cue["name"], &cue["data"]["name"]), (&json!("cue"), &json!("lot")));
    assert_eq!(next_cue["data"]["number"].as_u64(), cue["data"]["number"].as_u64().map(|number| number + 1));
    assert_eq!(micros(next_cue) - micros(cue), 1_000_000, "dated by their timestamps");
    assert_eq!(*caption, json!({"name": "captions", "date": cue["date"], "language": "eng", "data": "Sold & gone"}));
}
