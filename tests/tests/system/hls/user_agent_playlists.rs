//! JavaScript players are distinguished from native ones, and their playlist reloads are timed to suit them.

use weft_tests::dated::Dated;
use weft_tests::deadline::Deadline;
use weft_tests::hls::Playlist;
use weft_tests::http::fetch;
use weft_tests::server::Server;

const SCRIPT: &str = "Sec-Fetch-Dest: empty\r\n";

fn live() -> (Server, Dated) {
    let server = Server::start();
    let publisher = Dated::publish(&server, &["cam"]);
    server.wait_ready("cam");
    (server, publisher)
}

fn get(server: &Server, uri: &str, headers: &str) -> String {
    let answer = fetch(server.hls_address(), "GET", &format!("/cam/{uri}"), headers, 20).expect("an answer");
    assert_eq!(answer.status, 200, "{uri}: {}", answer.text());
    answer.text()
}

/// The URI of the media playlist.
fn join(server: &Server, headers: &str) -> String {
    get(server, "index.m3u8?cookieCheck=1", headers).lines().last().expect("a URI").to_owned()
}

#[test]
fn native_players_get_the_shared_playlist() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = live();
    for (headers, is_script) in [
        (SCRIPT, true),
        ("Origin: http://localhost\r\n", true),
        ("Referer: http://localhost/\r\n", true),
        ("", false),
        ("Sec-Fetch-Dest: video\r\nOrigin: http://localhost\r\n", false),
        ("Referer: http://localhost/\r\nRange: bytes=0-\r\n", false),
        ("Referer: http://localhost/\r\nX-Playback-Session-Id: 1\r\n", false),
    ] {
        assert_eq!(join(&server, headers).contains("joined="), is_script, "{headers}");
    }
}

#[test]
fn video_js_gets_two_parts_after_resize() {
    let _limit = Deadline::seconds(60);
    let (server, mut publisher) = live();
    let uri = join(&server, SCRIPT);
    let mut list = Playlist::parse(&get(&server, &uri, SCRIPT));
    publisher.resume((480, 270));
    loop {
        let (open, part) = (list.sequence + (list.skipped + list.segments.len()) as u64, list.open.parts.len());
        let text = get(&server, &format!("{uri}&_HLS_skip=YES&_HLS_msn={open}&_HLS_part={part}"), SCRIPT);
        let after = text.split_once("#EXT-X-DISCONTINUITY\n").map_or("", |(_, after)| after);
        match after.matches("#EXT-X-PART:").count() {
            0 => list = Playlist::parse(&text),
            1 => panic!("only one part:\n{text}"),
            _ => break,
        }
    }
}
