//! The index follows the files, and long lists and downloads from another node are complete.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use weft_proto::media::Kind;
use weft_tests::clients::packets;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::server::Server;
use weft_tests::{http, rust_files, tools, wait};

use super::{decode, download, playback_address, write_plain_segment};

/// 2026-01-01T00:00:00Z.
const START: u64 = 1_767_225_600;
const KEYS: &str = "recordPath: 'recordings/%path/%s'";

#[test]
fn files_changed_by_hand_are_noticed() {
    let (playback, keys) = playback_address();
    let server = Server::with(&format!("{keys}pathDefaults: {{{KEYS}}}"));
    let file = |second: u64| server.folder().join(format!("recordings/cam/{}.mp4", START + second));
    let listed = |field: &str| -> Value {
        let page = server.api("/v3/recordings/segments/cam").json();
        page["items"].as_array().unwrap().iter().map(|item| item[field].clone()).collect()
    };
    assert_eq!(listed("start"), json!([]));

    write_plain_segment(&file(0));
    assert_eq!(listed("duration"), json!([1.0]));
    fs::copy(file(0), file(1)).unwrap();
    let spans = http::get(playback, "/list?path=cam").unwrap().json();
    let clip = server.folder().join("clip.mp4");
    download(spans[0]["url"].as_str().unwrap(), &clip);
    assert_eq!((&spans[0]["duration"], decode(&clip)), (&json!(2.0), 50));

    fs::rename(file(0), file(7)).unwrap();
    assert_eq!(listed("start"), json!(["2026-01-01T00:00:01Z", "2026-01-01T00:00:07Z"]));
    fs::write(file(1), "no MP4").unwrap();
    assert_eq!((listed("duration"), &listed("bytes")[0]), (json!([null, 1.0]), &json!(6)));
    fs::remove_dir_all(server.folder().join("recordings")).unwrap();
    assert_eq!(server.api("/v3/recordings/list").json()["itemCount"], 0);
    assert_eq!(http::get(playback, "/list?path=cam").unwrap().status, 404);
    assert_eq!(server.api("/v3/recordings/segments/cam?start=today").status, 400);
}

/// MediaMTX 1.17.1 recorded these 59 frames of H.264 with AAC from ffmpeg's test sources, with `TZ=UTC`.
#[test]
fn recordings_of_mediamtx_are_played() {
    let (playback, keys) = playback_address();
    let server = Server::with(&keys);
    let archive = rust_files::root().join("tests/released/mediamtx-1.17.1-recordings.tar.xz");
    tools::run(Command::new("tar").arg("-xJf").arg(archive).arg("-C").arg(server.folder()));
    let listed = server.api("/v3/recordings/segments/cam").json();
    assert_eq!(listed["items"].as_array().unwrap().len(), 3, "{listed}");
    assert_eq!(listed["items"][0]["start"], "2026-12-27T11:16:43.004249Z");
    let (spans, clip) = (http::get(playback, "/list?path=cam").unwrap().json(), server.folder().join("clip.mp4"));
    assert_eq!(spans.as_array().unwrap().len(), 1, "{spans}");
    for format in ["fmp4", "mp4"] {
        download(&format!("{}&format={format}", spans[0]["url"].as_str().unwrap()), &clip);
        assert_eq!(decode(&clip), 59, "{format}");
    }
}

#[test]
fn another_nodes_long_list_is_complete() {
    // More than one page between nodes.
    const SEGMENTS: u64 = 5200;
    let (playback, keys) = playback_address();
    let [a, b] = ["a", "b"].map(|name| Setup::new(name).with_path("cam", KEYS));
    let cluster = Cluster::with(&[a, b.with(&keys)]);
    let file = |node: usize, second: u64| -> PathBuf {
        cluster.nodes[node].data().with_file_name(format!("recordings/cam/{}.mp4", START + second))
    };
    write_plain_segment(&file(1, 0));
    fs::create_dir_all(file(0, 0).parent().unwrap()).unwrap();
    // The node that is asked has the first segment, and every hundredth.
    for second in 1..SEGMENTS {
        fs::hard_link(file(1, 0), file(usize::from(second % 100 == 0), second)).unwrap();
    }
    let get = |server, target: &str| -> Value {
        wait::until(target, 60, || {
            let answer = http::fetch(server, "GET", target, "", 60).ok()?;
            let is_whole = answer.status == 200 && answer.header("weft-missing-nodes").is_none();
            is_whole.then(|| serde_json::from_str(&answer.text()).unwrap())
        })
    };

    let spans = get(playback, "/list?path=cam");
    assert_eq!((spans.as_array().unwrap().len(), spans[0]["duration"].as_f64()), (1, Some(SEGMENTS as f64)));
    let api = cluster.nodes[1].api_address();
    let (mut items, mut from) = (Vec::new(), Some("2025-01-01T00:00:00Z".to_owned()));
    while let Some(start) = from {
        let page = get(api, &format!("/v3/recordings/segments/cam?limit=700&start={start}"));
        assert!(page["items"].as_array().unwrap().len() <= 700);
        items.extend(page["items"].as_array().unwrap().clone());
        from = page["next"].as_str().map(str::to_owned);
    }
    let starts: Value = items.iter().map(|item| json!({"start": item["start"]})).collect();
    assert!(items.len() as u64 == SEGMENTS && starts == get(api, "/v3/recordings/get/cam")["segments"]);
    assert_eq!([&items[99]["nodes"], &items[100]["nodes"]], [&json!(["a"]), &json!(["b"])]);

    let clip = file(1, 0).with_file_name("clip");
    let second: Vec<_> = packets(&file(1, 0), Kind::Video).into_iter().map(|packet| packet.data).collect();
    for format in ["fmp4", "mp4"] {
        download(
            &format!("http://{playback}/get?path=cam&start=2026-01-01T00:01:20Z&duration=40&format={format}"),
            &clip,
        );
        let frames = packets(&clip, Kind::Video).into_iter().map(|packet| packet.data);
        assert!(frames.eq(second.iter().cycle().take(40 * 25).cloned()), "{format}");
    }
}
