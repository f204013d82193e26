//! Only a path's owner records it and runs its hooks. Any node can list, play and delete every node's recordings.

use std::path::PathBuf;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::http;
use weft_tests::rtsp::Player;

use super::support::{assert_says, recordings};
use super::{SHORT, assert_unbroken, decode, download, files, playback_address, publish, wait_files, wait_spans};
use crate::hooks::scripts::Notes;

#[test]
fn the_owner_records_and_any_node_serves() {
    let notes = Notes::new();
    let [create, complete] = ["create", "complete"].map(|hook| notes.command(&format!("{hook} $RTSP_PORT"), ""));
    let keys = format!("{SHORT}, runOnRecordSegmentCreate: {create}, runOnRecordSegmentComplete: {complete}");
    let (playback, playback_keys) = playback_address();
    let [a, b, c] = ["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", &keys));
    let mut cluster = Cluster::with_real_timers(&[a, b, c.with(&playback_keys)]);
    let folders: Vec<PathBuf> = cluster.nodes.iter().map(|node| node.data().with_file_name("recordings/cam")).collect();
    let play = |cluster: &Cluster, node: usize| {
        let address = cluster.nodes[node].rtsp_address();
        Player::start(address, &format!("rtsp://{address}/cam"))
    };

    // Readers relay the stream to the former owner and to a node that never owns it. Neither may record it.
    let first = publish(&cluster.nodes[0], "cam");
    wait_files(&folders[0], 2);
    let mut players = [0, 2].map(|node| play(&cluster, node));
    let second = publish(&cluster.nodes[1], "cam");
    cluster.wait("the first recorder to end", |cluster| cluster.nodes[0].log().contains("recording stopped"));
    let of_first = files(&folders[0]);
    while files(&folders[1]).len() < 3 {
        players.iter_mut().for_each(|player| drop(player.video(5)));
    }
    drop((first, second));
    cluster.wait("the second recorder to end", |cluster| cluster.nodes[1].log().contains("recording stopped"));
    let counts = [0, 1, 2].map(|node| files(&folders[node]).len());
    assert_eq!((counts[0], counts[2]), (of_first.len(), 0));
    let total = counts[0] + counts[1];
    for hook in ["create", "complete"] {
        notes.wait(hook, total - 1);
        let runs = |node: usize| {
            let port = cluster.nodes[node].rtsp_address().port().to_string();
            notes.all(hook).into_iter().filter(|note| *note == port).count()
        };
        assert_eq!([0, 1, 2].map(runs), counts, "{hook}");
    }

    let clip = folders[0].with_file_name("clip.mp4");
    let spans = wait_spans(playback, "cam&gaps=skip", 1, 1.0);
    assert_eq!(spans.len(), 1, "{spans:?}");
    let of_second: usize = files(&folders[1]).iter().map(|file| decode(file)).sum();
    for format in ["fmp4", "mp4"] {
        download(&format!("{}&format={format}", spans[0]["url"].as_str().unwrap()), &clip);
        assert!(decode(&clip) > of_second, "{format}");
    }
    folders[..2].iter().for_each(|folder| assert_unbroken(&files(folder)[..2]));

    let segments = |recording: &Value| recording["segments"].as_array().unwrap().len();
    let recording = cluster.nodes[2].ask("/v3/recordings/get/cam");
    assert_eq!(segments(&recording), total);
    assert_eq!(cluster.nodes[0].ask("/v3/recordings/list")["items"], json!([recording]));
    assert_eq!(segments(&cluster.nodes[1].ask("/v3/recordings/get/cam?local=1")), counts[1]);
    let first = recording["segments"][0]["start"].as_str().unwrap();
    let verified = cluster.nodes[2].ask(&format!("/v3/recordings/verify/cam?start={first}"));
    assert_eq!(verified["items"], json!([{"node": "a", "state": "intact", "error": null}]));
    let delete = |cluster: &Cluster, index: usize| {
        let start = recording["segments"][index]["start"].as_str().unwrap();
        let target = format!("/v3/recordings/deletesegment?path=cam&start={start}");
        http::fetch(cluster.nodes[2].api_address(), "DELETE", &target, "", 20).unwrap().status
    };
    assert_eq!((delete(&cluster, 0), files(&folders[0])), (200, of_first[1..].to_vec()));

    cluster.nodes[0].kill();
    cluster.wait("the node to be down", |cluster| cluster.sees(2, 0, "down"));
    let listed = cluster.nodes[2].ask("/v3/recordings/list");
    assert!(listed["missingNodes"] == json!(["a"]) && segments(&listed["items"][0]) == counts[1], "{listed}");
    assert_eq!(delete(&cluster, 1), 503);
    let answer = http::fetch(playback, "GET", "/list?path=cam", "", 20).unwrap();
    assert_eq!((answer.status, answer.header("weft-missing-nodes")), (200, Some("a")));
    let export = format!("export cam {} --force --json", clip.display());
    assert_says(recordings(cluster.nodes[2].api_address(), &export), 1, &[r#""missingNodes":["a"]"#, "left out: a"]);
    assert_eq!(decode(&clip), of_second);
}
