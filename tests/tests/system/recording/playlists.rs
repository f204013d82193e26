//! `format=hls` plays any interval in both recording formats, from any node, and follows the live stream.

use std::net::SocketAddr;
use std::path::Path;

use weft_proto::recording::RecordingFormat;
use weft_tests::browser::{Browser, number, screenshot};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::server::Server;
use weft_tests::{http, wait};

use super::footage::{Footage, RECORD_PATH, date, serve};
use super::{decode, playback_address, publish, wait_spans};

/// Returns the targets in a playlist.
pub(crate) fn targets(playlist: &str) -> Vec<String> {
    playlist.lines().filter(|line| !line.starts_with('#')).map(|line| format!("/{line}")).collect()
}

fn text(playback: SocketAddr, target: &str) -> String {
    let answer = http::fetch(playback, "GET", target, "", 20).unwrap();
    assert_eq!(answer.status, 200, "{target}: {}", answer.text());
    answer.text()
}

/// Opens a session, and returns the target of its media playlist.
fn open(playback: SocketAddr, query: &str) -> String {
    targets(&text(playback, &format!("/get?format=hls&{query}"))).remove(0)
}

fn url(playback: SocketAddr, start: u32, duration: u32) -> String {
    format!("http://{playback}/get?path=cam&start={}&duration={duration}&format=hls", date(start))
}

#[test]
fn interval_plays_in_both_formats() {
    let footage = Footage::new(20);
    for (format, keys) in [(RecordingFormat::Fmp4, ""), (RecordingFormat::Mpegts, "recordFormat: mpegts,")] {
        let (server, playback) = serve(keys);
        let [before, after] = [0..9, 15..20].map(|seconds| footage.during(seconds));
        let files = [&before, &after].map(|part| part.record_as(server.folder(), "cam", format)).concat();
        before.then(after).assert_in(url(playback, 0, 60));
        assert_eq!(decode(Path::new(&url(playback, 0, 9))), 225, "{format:?}");
        // Segments of 3 s have chunks of 2 s and 1 s.
        assert_eq!(decode(Path::new(&url(playback, 4, 3))), 125, "{format:?}");

        let target = open(playback, &format!("path=cam&start={}&duration=30", date(4)));
        let answer = http::fetch(playback, "GET", &target, "", 20).unwrap();
        let playlist = answer.text();
        let counts = ["#EXTINF", "#EXT-X-DISCONTINUITY", "#EXT-X-ENDLIST"].map(|tag| playlist.matches(tag).count());
        assert!(counts == [7, 1, 1] && playlist.contains("DATE-TIME:2026-01-01T00:00:15.000Z"), "{playlist}");
        assert_eq!([answer.header("weft-start"), answer.header("weft-gap-count")], [Some(&*date(3)), Some("1")]);

        let listed = http::get(playback, "/list?path=cam").unwrap().json();
        assert_eq!(listed.as_array().unwrap().len(), 2, "{listed}");
        assert_eq!(listed[0]["url"].as_str().unwrap().ends_with("format=hls"), format == RecordingFormat::Mpegts);
        std::fs::remove_file(&files[1]).unwrap();
        for target in [&targets(&playlist)[0], &format!("/get?path=cam&start={}&format=hls", date(30))] {
            assert_eq!(http::get(playback, target).unwrap().status, 404, "{target}");
        }
    }
}

#[test]
fn playlist_grows_with_the_recording() {
    let (playback, keys) = playback_address();
    let defaults = "pathDefaults: {record: yes, recordPartDuration: 200ms, recordSegmentDuration: 3s}";
    let server = Server::with_paths(&format!("{keys}{defaults}"), "  mp4:\n  ts: {recordFormat: mpegts}\n");
    let _publishers = ["mp4", "ts"].map(|path| publish(&server, path));
    let mut sessions = ["mp4", "ts"].map(|path| {
        let start = wait_spans(playback, path, 1, 0.1)[0]["start"].as_str().unwrap().to_owned();
        let [endless, limited] =
            ["", "&duration=4"].map(|more| open(playback, &format!("path={path}&start={start}{more}")));
        (endless, limited, Vec::new())
    });
    wait::until("four chunks of each format", 40, || {
        for (endless, _, known) in &mut sessions {
            let playlist = text(playback, endless);
            assert!(targets(&playlist).starts_with(known) && !playlist.contains("ENDLIST"), "{known:?}\n{playlist}");
            *known = targets(&playlist);
        }
        sessions.iter().all(|(_, _, known)| known.len() >= 4).then_some(())
    });
    for (_, limited, _) in &sessions {
        wait::until("the end of the playlist", 20, || text(playback, limited).contains("ENDLIST").then_some(()));
        assert!(decode(Path::new(&format!("http://{playback}{limited}"))) >= 50);
    }
}

#[test]
fn any_node_continues_a_session() {
    let [(first, first_keys), (second, second_keys)] = [(); 2].map(|()| playback_address());
    let setup =
        |name, keys: &str| Setup::new(name).with_path("cam", &format!("recordPath: '{RECORD_PATH}'")).with(keys);
    let cluster = Cluster::with(&[setup("a", &first_keys), setup("b", &second_keys)]);
    let footage = Footage::new(10);
    for (node, seconds) in cluster.nodes.iter().zip([0..6, 3..10]) {
        footage.during(seconds).record(node.data().parent().unwrap());
    }
    // A node may not have the cluster's key, or its relay connection, right after it has joined.
    let target = cluster.wait_for("a session on both nodes", |_| {
        let target = open(first, &format!("path=cam&start={}&duration=60", date(0)));
        let answers = [first, second].map(|node| http::fetch(node, "GET", &target, "", 20).unwrap());
        answers.iter().all(|it| it.status == 200 && it.header("weft-missing-nodes").is_none()).then_some(target)
    });
    assert_eq!(text(first, &target), text(second, &target));
    footage.assert_in(format!("http://{second}{target}"));

    let download = format!("/get?path=cam&start={}&duration=60&format=mp4", date(0));
    let [one, other] =
        [first, second].map(|node| http::fetch(node, "GET", &download, "Range: bytes=99-\r\n", 20).unwrap());
    assert!(one.status == 206 && one.body == other.body && one.header("etag") == other.header("etag"));
}

#[test]
fn browsers_play_across_a_gap_and_a_resize() {
    let (playback, keys) = playback_address();
    let defaults = format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}");
    let server = Server::with_paths(&format!("{keys}{defaults}"), "  cam:\n  ts: {recordFormat: mpegts}\n");
    for part in [Footage::new(3), Footage::encoded(10, "-s 320x240").during(7..10)] {
        part.record(server.folder());
        part.record_as(server.folder(), "ts", RecordingFormat::Mpegts);
    }
    let [mp4, ts] = ["cam", "ts"].map(|path| url(playback, 1, 60).replace("=cam", &format!("={path}")));
    let players = [("hls-js", mp4.clone()), ("hls-js-whole", ts), ("shaka", mp4.clone()), ("video-js", mp4)];
    let browser = Browser::for_players(&players, &screenshot("recorded-playlists"));
    browser.open_players();
    browser.wait_for("all players after the gap", 60, |state| {
        players
            .iter()
            .map(|(name, _)| &state["players"][*name])
            .all(|player| player["failed"] == "" && number(player, "width") == 320.0 && number(player, "time") > 5.0)
    });
}
