//! `readerRewind`: what a user without `playback` gets of the past, and what it does not.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_tests::auth_server::{AuthServer, PASSWORD};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http::{self, BinaryAnswer};
use weft_tests::numbered::{NumberedPublisher, due, numbers_in_file};
use weft_tests::server::Server;
use weft_tests::wait;

use super::support::{call, change};
use super::{playback_address, publish};
use crate::auth::link_lifetime::share;
use crate::data::broadcast::BREAK_BASE64;

pub(super) const USERS: &str = "authInternalUsers:
  - {user: reader, pass: secret, permissions: [{action: read}]}
  - {user: viewer, pass: secret, permissions: [{action: playback}]}
  - {user: any, permissions: [{action: publish}, {action: api}, {action: data}]}
";

pub(super) const RECORD: &str = "record: yes, recordPartDuration: 200ms";

const SLATE: &str = "alwaysAvailable: yes, alwaysAvailableRecorded: yes, alwaysAvailableTracks: [{codec: H264}]";

const READER: &str = "user=reader&pass=secret";

/// A session that `index.m3u8?rewind=1` has opened on `cam`. Its requests have no credentials.
#[derive(Clone)]
pub(super) struct RewindSession {
    hls: SocketAddr,
    index: String,
}

impl RewindSession {
    /// Waits for a show that has this many chunks.
    pub(super) fn open(hls: SocketAddr, login: &str, chunks: usize) -> Self {
        wait::until(format_args!("a show with {chunks} chunks"), 60, || {
            let answer = get(hls, &format!("/cam/index.m3u8?rewind=1&{login}"));
            let session = Self { hls, index: answer.text() };
            (answer.status == 200 && session.chunks().len() >= chunks).then_some(session)
        })
    }

    /// Requests a URI of a media playlist.
    fn get(&self, uri: &str) -> BinaryAnswer {
        get(self.hls, &format!("/cam/~rewind/{uri}"))
    }

    fn media_uri(&self) -> &str {
        self.index.lines().last().unwrap().strip_prefix("~rewind/").unwrap()
    }

    fn playlist(&self) -> String {
        self.get(self.media_uri()).text()
    }

    fn chunks(&self) -> Vec<String> {
        uris(&self.playlist(), "chunk.mp4")
    }

    fn init_uri(&self) -> String {
        self.playlist().split_once("#EXT-X-MAP:URI=\"").unwrap().1.split('"').next().unwrap().to_owned()
    }

    /// Joins the listed chunks.
    fn media(&self) -> Vec<u8> {
        self.chunks().iter().flat_map(|uri| self.get(uri).body).collect()
    }

    /// Waits for frames of a publisher, and returns the publishers of all frames in their order.
    fn publishers_up_to(&self, last: u8) -> Vec<u8> {
        wait::until(format_args!("frames of publisher {last}"), 60, || {
            let mut publishers: Vec<u8> = numbers_in_file(&self.media()).iter().map(|(who, _)| *who).collect();
            publishers.dedup();
            publishers.contains(&last).then_some(publishers)
        })
    }

    fn wait_status(&self, uri: &str, status: u16) {
        wait::until(format_args!("{status} for {uri}"), 40, || (self.get(uri).status == status).then_some(()));
    }
}

fn get(address: SocketAddr, target: &str) -> BinaryAnswer {
    http::fetch(address, "GET", target, "", 20).unwrap()
}

fn uris(playlist: &str, route: &str) -> Vec<String> {
    playlist.lines().filter(|line| line.starts_with(route)).map(str::to_owned).collect()
}

fn query_of(uri: &str) -> &str {
    uri.split_once('?').unwrap().1
}

fn start(server: &Server, who: u8) -> NumberedPublisher {
    wait::until("the path to be free", 20, || NumberedPublisher::start(server.rtsp_address(), "cam", who).ok())
}

fn patch(server: &Server, keys: &Value) {
    change(server.api_address(), "PATCH", "paths/patch/cam", keys);
}

fn contains(bytes: &[u8], word: &str) -> bool {
    bytes.windows(word.len()).any(|window| window == word.as_bytes())
}

#[test]
fn reader_gets_nothing_of_an_earlier_show() {
    let _limit = Deadline::seconds(150);
    let (playback, playback_keys) = playback_address();
    let path = format!(
        "  cam: {{{RECORD}, readerRewind: 1h, readerHold: 1s, {SLATE}}}\n  other: {{{RECORD}, readerRewind: 1h}}\n"
    );
    let server = Server::with_paths(&format!("{USERS}{playback_keys}"), &path);
    let hls = server.hls_address();
    let entry = format!("/cam/index.m3u8?rewind=1&{READER}");
    assert_eq!(get(hls, &entry).status, 404, "a slate is no show");

    // A short reconnect continues the show. A viewer may finish it after its end, but nobody may join.
    let first = start(&server, 1);
    let earlier = RewindSession::open(hls, READER, 1);
    drop(first);
    let second = start(&server, 2);
    assert_eq!(earlier.publishers_up_to(2), [1, 2]);
    drop(second);
    wait::until("the end of the show", 70, || earlier.playlist().contains("#EXT-X-ENDLIST").then_some(()));
    assert_eq!(get(hls, &entry).status, 404);
    let kept = earlier.chunks();
    let kept_init = earlier.init_uri();
    assert!(kept.iter().all(|uri| !numbers_in_file(&earlier.get(uri).body).is_empty()), "the slate is listed");

    let _third = start(&server, 3);
    let present = RewindSession::open(hls, READER, 1);
    assert_eq!(present.publishers_up_to(3), [3]);
    patch(&server, &json!({"readerHold": "10s"}));
    assert_eq!(RewindSession::open(hls, READER, 1).publishers_up_to(3), [3], "a longer hold has joined two shows");
    for uri in [&kept[0], &kept_init, earlier.media_uri()] {
        assert_eq!(earlier.get(uri).status, 401, "{uri}");
    }

    // Another interval is cut to the window, and other edits break a signature.
    let session = query_of(present.media_uri());
    let all_time = "start=2000-01-01T00:00:00Z&duration=2000000000";
    let widened = uris(&present.get(&format!("playlist.m3u8?{session}&{all_time}")).text(), "chunk.mp4");
    assert_eq!(numbers_in_file(&present.get(&widened[0]).body)[0].0, 3);
    let old_chunk = kept[0].split_once("&chunk=").unwrap().1;
    for edited in [
        format!("chunk.mp4?{session}&chunk={old_chunk}"),
        format!("playlist.m3u8?{}", session.replace("from=1", "from=0")),
        format!("playlist.m3u8?{session}&to=1"),
        format!("get?{all_time}&format=hls&{READER}"),
    ] {
        assert_eq!(present.get(&edited).status, 401, "{edited}");
    }
    assert_eq!(get(hls, &format!("/other/~rewind/{}", widened[0])).status, 401);

    // Neither the password nor a token of rewinding opens another route.
    let routes = "get list data snapshot.jpg events gaps link search playlist.m3u8 captions.vtt init.mp4 chunk.mp4 keyframes.mp4";
    for route in routes.split(' ').chain(["events/search"]) {
        for proof in [format!("path=cam&{READER}"), query_of(&widened[0]).to_owned()] {
            let target = format!("{route}?{proof}&{all_time}");
            for answer in [get(playback, &format!("/{target}")), get(hls, &format!("/cam/~playback/{target}"))] {
                assert_ne!(answer.status, 200, "{target}");
            }
            let is_served =
                ["get", "playlist.m3u8", "init.mp4", "chunk.mp4"].contains(&route) && proof.contains("sig=");
            let answer = present.get(&target);
            assert_eq!(answer.status == 200, is_served, "{target}: {}", answer.status);
            assert!(numbers_in_file(&answer.body).iter().all(|(who, _)| *who == 3), "{target}");
        }
    }
    let archive = get(playback, &format!("/get?path=cam&user=viewer&pass=secret&{all_time}&format=hls")).text();
    assert_eq!(present.get(archive.lines().last().unwrap()).status, 401, "a token of playback has its own routes");
}

/// The footage of an upload is dated into the future, where it must not pass for a show.
fn check_upload_is_no_show(keys: &str) {
    let _limit = Deadline::seconds(180);
    let length = Duration::from_secs(70);
    let (playback, playback_keys) = playback_address();
    let path = format!("  cam: {{{RECORD}, readerRewind: 1h, {keys}}}\n");
    let server = Server::with_paths(&format!("{USERS}{playback_keys}"), &path);
    let hls = server.hls_address();
    let uploaded = Instant::now();
    NumberedPublisher::upload(server.rtsp_address(), "cam", 1, length).unwrap();

    wait::until("the clock to near the end of the upload", 90, || {
        let answer = get(hls, &format!("/cam/index.m3u8?rewind=1&{READER}"));
        assert_eq!(answer.status, 404, "after {:?}", uploaded.elapsed());
        (uploaded.elapsed() > length - Duration::from_secs(15)).then_some(())
    });
    let _live = start(&server, 2);
    assert_eq!(RewindSession::open(hls, READER, 1).publishers_up_to(2), [2]);

    let listed = get(playback, "/list?path=cam&user=viewer&pass=secret");
    let spans: Vec<Value> = serde_json::from_slice(&listed.body).unwrap();
    assert!(spans.iter().any(|span| span["duration"].as_f64() > Some(65.0)), "the upload is not recorded: {spans:?}");
}

#[test]
fn upload_is_no_show() {
    check_upload_is_no_show("");
}

#[test]
fn upload_before_a_slate_is_no_show() {
    check_upload_is_no_show(SLATE);
}

#[test]
fn reader_gets_nothing_beyond_the_window() {
    let _limit = Deadline::seconds(150);
    let server = Server::with_paths(USERS, &format!("  cam: {{{RECORD}, readerRewind: 1h}}\n"));
    let hls = server.hls_address();
    let _publisher = start(&server, 1);
    let session = RewindSession::open(hls, READER, 4);
    for login in ["", "user=viewer&pass=secret"] {
        assert_eq!(get(hls, &format!("/cam/index.m3u8?rewind=1&{login}")).status, 401, "{login}");
    }
    let first = session.chunks().remove(0);
    let init = session.init_uri();
    assert_eq!(session.get(&first).status, 200);

    // A lower value applies to the URLs that are out, and not even a keyframe is older.
    patch(&server, &json!({"readerRewind": "7s"}));
    assert_eq!(session.get(&first).status, 404);
    assert!(!session.playlist().contains("MEDIA-SEQUENCE:0\n") && session.init_uri() == init);
    let oldest = wait::until("a listed chunk", 20, || session.chunks().into_iter().next());
    wait::until("the chunk to expire", 20, || {
        let asked = Instant::now();
        let Some((_, frame)) = numbers_in_file(&session.get(&oldest).body).first().copied() else { return Some(()) };
        assert!(asked - due(frame) < Duration::from_millis(7500), "{:?}", asked - due(frame));
        None
    });

    patch(&server, &json!({"readerRewind": "1h"}));
    assert_eq!(session.get(&first).status, 200);
    patch(&server, &json!({"readerRewind": "0s"}));
    assert_eq!([&first, &init, session.media_uri()].map(|uri| session.get(uri).status), [404; 3]);
    assert_eq!(session.get("window").status, 204);
    let api = server.api_address();
    let refusal = call(api, "PATCH", "/v3/config/paths/patch/cam", &json!({"readerRewind": "1h", "record": false}));
    assert!(refusal.status == 400 && refusal.body.contains("needs `record: yes`"), "{}", refusal.body);
    patch(&server, &json!({"readerRewind": "1h"}));
    assert_eq!(session.get(&first).status, 200);

    // The footage follows a renamed camera, but neither name has it in its window.
    change(api, "POST", "paths/rename/cam", &json!({"name": "yard"}));
    change(api, "POST", "paths/add/cam", &json!({"record": true, "readerRewind": "1h"}));
    assert_eq!(session.get(&first).status, 401);
    let renamed = get(hls, &format!("/yard/~rewind/window?{READER}"));
    assert!(renamed.text().contains("\"show\":null"), "{}", renamed.text());
}

#[test]
fn session_ends_with_its_permission() {
    let _limit = Deadline::seconds(120);
    let auth = AuthServer::start();
    let open_actions = "[{action: api}, {action: publish}]";
    let by_jwt = format!("authMethod: jwt\nauthJWTJWKS: {}\nauthJWTExclude: {open_actions}", auth.url("jwks"));
    let by_endpoint =
        format!("authMethod: http\nauthHTTPAddress: {}\nauthHTTPExclude: {open_actions}", auth.url("auth"));
    let path = format!("  cam: {{{RECORD}, readerRewind: 1h}}\n");
    let servers = [USERS, &by_jwt, &by_endpoint].map(|keys| Server::with_paths(keys, &path));
    let _publishers = servers.each_ref().map(|server| start(server, 1));
    let [with_users, with_jwt, with_endpoint] = &servers;

    let link = share(with_users.api_address(), "reader:secret", "cam");
    let sessions = [
        RewindSession::open(with_users.hls_address(), READER, 1),
        RewindSession::open(with_users.hls_address(), &format!("token={link}"), 1),
        RewindSession::open(with_jwt.hls_address(), &format!("jwt={}", auth.token("read", &json!({}))), 1),
        RewindSession::open(with_endpoint.hls_address(), &format!("user=read&pass={PASSWORD}"), 1),
    ];
    let chunks = sessions.each_ref().map(|session| session.chunks().remove(0));
    for (session, chunk) in sessions.iter().zip(&chunks) {
        assert!(!numbers_in_file(&session.get(chunk).body).is_empty(), "{chunk}");
    }

    let without_reader =
        json!({"authInternalUsers": [{"user": "any", "permissions": [{"action": "api"}, {"action": "publish"}]}]});
    change(with_users.api_address(), "PATCH", "global/patch", &without_reader);
    for (session, chunk) in sessions.iter().zip(&chunks).take(2) {
        session.wait_status(chunk, 401);
    }
}

#[test]
fn reader_gets_only_its_tracks_and_names() {
    let _limit = Deadline::seconds(120);
    let path = format!("  cam: {{{RECORD}, readerRewind: 1h, data: [boxes, cue, captions, scte35]}}\n");
    let server = Server::with_paths(USERS, &path);
    let hls = server.hls_address();
    let _publisher = publish(&server, "cam");
    let session = RewindSession::open(hls, READER, 1);
    let messages = json!([
        {"name": "boxes", "data": "a person"},
        {"name": "cue", "data": "lot seven"},
        {"name": "captions", "data": "good evening"},
        {"name": "scte35", "base64": BREAK_BASE64},
    ]);
    let posted = http::send("POST", hls, "/cam/data.json", &messages.to_string(), Duration::from_secs(20)).unwrap();
    assert_eq!(posted.status, 204, "{}", posted.body);

    let captions_uri = session.media_uri().replace("playlist.m3u8", "captions.m3u8");
    assert!(session.index.contains("URI=\"~rewind/captions.m3u8?"), "{}", session.index);
    let everything = || {
        let captions = uris(&session.get(&captions_uri).text(), "captions.vtt");
        let captions = captions.iter().flat_map(|uri| session.get(uri).body).collect();
        let audio = session.get(&format!("{}&track=audio1", session.init_uri())).body;
        [session.playlist().into_bytes(), audio, session.media(), captions].concat()
    };
    let words = ["lot seven", "mp4a", "a person", "\ngood evening", "SCTE35-OUT", "urn:scte"];
    let found = || {
        let bytes = everything();
        words.map(|word| contains(&bytes, word))
    };
    wait::until("all tracks and messages", 40, || (found() == [true; 6]).then_some(()));

    let chunk = session.chunks().remove(0);
    patch(&server, &json!({"data": ["cue"], "readerAudio": "none"}));
    assert_eq!(found(), [true, false, false, false, false, false]);
    let track_count = |uri: &str| {
        let body = session.get(uri).body;
        let headers = body.windows(12).filter(|it| it.starts_with(b"tfhd"));
        headers.map(|header| &header[8..]).collect::<BTreeSet<_>>().len()
    };
    assert_eq!(track_count(&chunk), 1);
    assert_eq!(session.get(&format!("{chunk}&track=audio1")).body, session.get(&chunk).body);
}

#[test]
fn long_show_survives_a_takeover_and_a_drain() {
    let _limit = Deadline::seconds(200);
    let keys = format!("{RECORD}, recordCopies: 2, readerRewind: 1h");
    let setups = ["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with(USERS).with_path("cam", &keys));
    let mut cluster = Cluster::with_real_timers(&setups);
    let _first = cluster.publish_numbered(0, "cam", 1);
    let session = RewindSession::open(cluster.nodes[2].hls_address(), READER, 2);

    cluster.nodes[0].kill();
    let _second = cluster.publish_numbered(1, "cam", 2);
    assert_eq!(session.publishers_up_to(2), [1, 2]);

    cluster.nodes[0].start();
    cluster.wait_formed();
    assert_eq!(cluster.nodes[1].send("POST", "/cluster/nodes/b/drain", &json!({})).status, 200);
    let _third = cluster.publish_numbered(2, "cam", 3);
    assert_eq!(session.publishers_up_to(3), [1, 2, 3]);

    // Another node continues the session with the same entries, and gives a new one the same show.
    let elsewhere = RewindSession { hls: cluster.nodes[0].hls_address(), ..session.clone() };
    let listed = session.playlist();
    assert!(elsewhere.playlist().starts_with(&listed), "{listed}");
    assert_eq!(RewindSession::open(elsewhere.hls, READER, 1).publishers_up_to(3), [1, 2, 3]);
}
