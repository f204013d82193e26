//! Only the permission `playback` gives footage, and only `read` gives the live stream.

use std::time::Duration;

use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::deadline::Deadline;
use weft_tests::numbered::NumberedPublisher;
use weft_tests::server::Server;
use weft_tests::wait;

use super::client::{ReplayClient, connect, interleaved, verdict};
use super::{ZERO, numbers, target};
use crate::recording::footage::{Footage, RECORD_PATH, date};
use crate::recording::playback_address;

const USERS: &str = "rtspAuthMethods: [digest, basic]
authInternalUsers:
  - {user: any, permissions: [{action: publish}, {action: api}]}
  - {user: reader, pass: secret, permissions: [{action: read}]}
  - {user: neighbour, pass: secret, permissions: [{action: playback, path: other}]}
  - {user: archivist, pass: secret, permissions: [{action: playback, path: cam}]}
";

fn start(more: &str) -> (Server, String) {
    let keys = format!("{more}pathDefaults: {{recordPath: '{RECORD_PATH}'}}\n");
    let server = Server::with(&keys);
    Footage::new(1).looped(60).record(server.folder());
    (server, keys)
}

#[test]
fn only_playback_gives_the_past() {
    let _limit = Deadline::seconds(90);
    let (server, keys) = start(&format!("{USERS}{}", playback_address().1));
    let address = server.rtsp_address();
    let _publisher = NumberedPublisher::start(address, "cam", 1).unwrap();
    let past_track = server.rtsp(&format!("cam/trackID=0?from={}", date(0)));
    for user in ["", "reader", "neighbour"] {
        let mut connection = connect(address, user, &target(0, ""));
        assert_eq!(connection.ask(ClientMachine::describe).unwrap().status.code(), 401, "{user}");
        let response = connection.ask(|machine| machine.setup_at(&past_track, &interleaved(0))).unwrap();
        assert_eq!(response.status.code(), 401, "{user}");
    }

    // Neither a Range nor another URL takes a live session back.
    let mut reader = ReplayClient::open(address, "reader", "cam");
    reader.play(Some("clock=20260101T000000Z-"), "no");
    let mut frames = reader.frames(5);
    reader.connection.ask(ClientMachine::pause).unwrap();
    reader.skip_arrived();
    let response = reader.connection.ask(|machine| machine.setup_at(&past_track, &interleaved(0))).unwrap();
    assert!(verdict(&response).contains("either live or a replay"), "{}", verdict(&response));
    let play_past = |machine: &mut ClientMachine| {
        let mut request = machine.play_from(Some("clock=20260101T000000Z-"), None);
        request.uri = server.rtsp(&target(0, ""));
        request
    };
    assert!(reader.connection.ask(play_past).unwrap().status.is_success());
    frames.extend(reader.frames(5));
    assert!(frames.len() == 10 && frames.iter().all(|frame| frame.date > ZERO + 86_400_000_000));

    // The replay of a client that may not read ends with the footage, although the path is live.
    let mut archivist = ReplayClient::open(address, "archivist", &target(58, ""));
    archivist.play(None, "no");
    assert_eq!((numbers(&archivist.frames(100)), archivist.has_ended), (Vec::from_iter(1450..1500), true));
    archivist.connection.ask(ClientMachine::pause).unwrap();
    let live_track = server.rtsp("cam/trackID=0?live");
    let response = archivist.connection.ask(|machine| machine.setup_at(&live_track, &interleaved(0))).unwrap();
    assert!(verdict(&response).contains("either live or a replay"), "{}", verdict(&response));

    let entries = wait::until("the audit entry", 20, || {
        let trail = server.api("/cluster/audit?search=archivist").json();
        let done = trail["items"].as_array()?.iter().filter(|entry| entry["result"] == "ok");
        let entries = Vec::from_iter(done.map(|entry| format!("{} {}", entry["act"], entry["detail"])));
        (!entries.is_empty()).then_some(entries)
    });
    assert_eq!(entries, [format!("\"playback\" \"RTSP from {}\"", date(58))]);

    archivist.play(Some("clock=20260101T000000Z-"), "yes");
    assert!(archivist.frame_within(Duration::from_secs(30)).is_some());
    server.rewrite(&server.ports().configuration(&keys.replace("playback, path: cam", "playback, path: other")));
    let rest = archivist.frames(usize::MAX).len();
    assert!(rest < 1400, "{rest} frames after the permission was revoked");
    assert!(!archivist.has_ended, "a BYE says that the interval is complete");
}

#[test]
fn replay_needs_playback_on_this_port() {
    let _limit = Deadline::seconds(90);
    let (playback, keys) = playback_address();
    let elsewhere = keys.replace(&playback.ip().to_string(), "127.0.0.2");
    for (more, expected) in [(String::new(), 404), (format!("{keys}hlsPlayback: no\n"), 404), (elsewhere, 401)] {
        let (server, _) = start(&more);
        let response = connect(server.rtsp_address(), "", &target(0, "")).ask(ClientMachine::describe).unwrap();
        assert_eq!(response.status.code(), expected, "{more}");
    }
}
