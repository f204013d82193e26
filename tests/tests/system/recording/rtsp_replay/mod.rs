//! `rtsp://HOST/PATH?from=DATE`: prepared footage with its dates, and the controls of a replay.

mod access;
mod client;
mod live;

use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_proto::recording::RecordingFormat;
use weft_proto::rtsp::machine::ClientMachine;
use weft_proto::rtsp::{Delivery, Transport};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{assert_timing, tools};

use self::client::{Frame, ReplayClient, connect, verdict};
use super::footage::{Footage, RECORD_PATH, date, serve};
use super::playback_address;
use super::support::change;

/// The date of the first frame of prepared footage, in microseconds.
const ZERO: i64 = 1_767_225_600_000_000;

/// The frame numbers that the dates give. Each date must be within two ticks of a recorded one.
#[track_caller]
fn numbers(frames: &[Frame]) -> Vec<i64> {
    let number = |frame: &Frame| {
        let micros = frame.date - ZERO + 25;
        assert!(micros % 40_000 <= 50, "no frame has the date {}", frame.date);
        micros / 40_000
    };
    frames.iter().map(number).collect()
}

fn target(second: u32, more: &str) -> String {
    format!("cam?from={}{more}", date(second))
}

#[test]
fn frames_come_once_with_their_dates() {
    let _limit = Deadline::seconds(90);
    let (server, _) = serve("");
    let footage = Footage::new(16);
    // Two recorders overlap. A short gap and a long one follow.
    for seconds in [0..5, 3..7, 8..9, 14..16] {
        footage.during(seconds).record(server.folder());
    }
    let recorded = footage.during(0..7).then(footage.during(8..9)).then(footage.during(14..16));
    recorded.assert_in(server.rtsp(&target(0, "&rateControl=no")));
    // Without that parameter, ffmpeg uses UDP.
    footage.during(14..16).assert_in(server.rtsp(&target(14, "")));

    let mut client = ReplayClient::open(server.rtsp_address(), "", "cam?from=2026-01-01T01:00:01.5%2B01:00");
    let began = Instant::now();
    assert!(client.play(None, "no").status.is_success());
    let frames = client.frames(usize::MAX);
    assert_eq!(numbers(&frames), Vec::from_iter((25..175).chain(200..225).chain(350..400)), "from the keyframe");
    assert_timing!(began.elapsed() < Duration::from_secs(5), "10 s took {:?}", began.elapsed());
    let steps = frames.windows(2).map(|pair| pair[1].timestamp.wrapping_sub(pair[0].timestamp) / 9000);
    assert_eq!(Vec::from_iter(steps.filter(|tenths| *tenths > 0)), [10], "only the short gap keeps its time");
    assert!(client.has_ended && (0..22_000).contains(&(client.others[0].date - ZERO - 1_500_000)));

    let mut client = ReplayClient::open(server.rtsp_address(), "", &target(2, &format!("&to={}&frames=key", date(6))));
    client.play(None, "no");
    assert_eq!((numbers(&client.frames(usize::MAX)), client.media.len()), (vec![50, 75, 100, 125], 1));
}

#[test]
fn replay_pauses_and_seeks() {
    let _limit = Deadline::seconds(90);
    let (server, _) = serve("");
    Footage::new(1).looped(60).record(server.folder());
    let mut client = ReplayClient::open(server.rtsp_address(), "", &target(10, ""));
    let began = Instant::now();
    client.play(None, "yes");
    let mut frames = client.frames(26);
    assert!(began.elapsed() >= Duration::from_secs(1), "it is paced");

    assert!(client.connection.ask(ClientMachine::pause).unwrap().status.is_success());
    frames.extend(std::iter::from_fn(|| client.frame_within(Duration::from_secs(1))));
    assert_timing!(frames.len() < 100, "it has paused after {} frames", frames.len());
    // This is more than was queued before the pause.
    client.play(None, "no");
    frames.extend(client.frames(usize::MAX));
    assert_eq!(numbers(&frames), Vec::from_iter(250..1500));

    // A seek is possible after the end, and to before `from`.
    let response = client.play(Some("clock=20260101T000002.5Z-"), "yes");
    assert_eq!(response.headers.get("Range"), Some("clock=20260101T000002.000000Z-"));
    let first = client.frames(3);
    assert_eq!(numbers(&first), [50, 51, 52]);
    let info = response.headers.get("RTP-Info").unwrap();
    assert!(info.ends_with(&format!(";rtptime={}", first[0].timestamp)), "{info} {}", first[0].timestamp);

    assert!(verdict(&client.play(Some("clock=20260101T010000Z-20260101T020000Z"), "yes")).starts_with("404"));
    client.play(Some("clock=20260101T000040Z-20260101T000042Z"), "no");
    let rest = numbers(&client.frames(usize::MAX));
    let (before, after) = rest.split_at(rest.len() - 50);
    assert!(before.iter().copied().eq((53..).take(before.len())) && after.iter().copied().eq(1000..1050), "{rest:?}");
}

#[test]
fn replay_waits_for_a_slow_client() {
    let _limit = Deadline::seconds(90);
    let server = Server::with(&format!(
        "{}writeTimeout: 1s\npathDefaults: {{recordPath: '{RECORD_PATH}'}}",
        playback_address().1
    ));
    // This is more than the sockets' buffers hold.
    Footage::encoded(1, "-s 640x480 -qp 0").looped(20).record(server.folder());
    let mut client = ReplayClient::open(server.rtsp_address(), "", &target(0, ""));
    client.play(None, "no");
    // The client's pause is the subject.
    std::thread::sleep(Duration::from_secs(4));
    assert_eq!((client.frames(usize::MAX).len(), client.has_ended), (500, true));
}

#[test]
fn rename_ends_a_replay_without_a_bye() {
    let _limit = Deadline::seconds(90);
    let keys = format!("{}pathDefaults: {{recordPath: '{RECORD_PATH}'}}", playback_address().1);
    let server = Server::with_paths(&keys, "  cam:\n");
    Footage::new(1).looped(60).record(server.folder());
    let mut client = ReplayClient::open(server.rtsp_address(), "", &target(0, ""));
    client.play(None, "yes");
    change(server.api_address(), "POST", "paths/rename/cam", &json!({"name": "door"}));
    change(server.api_address(), "POST", "paths/add/cam", &json!({}));
    assert!(client.frames(1_000).len() < 1_000 && !client.has_ended);
}

#[test]
fn long_open_groups_decode_as_keyframes() {
    let _limit = Deadline::seconds(90);
    let (server, _) = serve("");
    // The picture order count wraps between these keyframes.
    let options = "-c:v libx265 -x265-params log-level=error:keyint=200:scenecut=0:open-gop=1 -s 64x64";
    Footage::encoded(40, options).record(server.folder());
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args("-v warning -threads 1 -show_entries frame=pts_time:side_data= -of csv=p=0".split(' '));
    let shown = tools::run(ffprobe.arg(server.rtsp(&target(0, "&rateControl=no&frames=key"))));
    // libavformat leaves the first frame without a timestamp.
    let times = Vec::from_iter(shown.lines().filter_map(|line| line.trim_end_matches(',').parse::<f64>().ok()));
    assert!(times.len() >= 4 && times.is_sorted(), "{shown}");
}

#[test]
fn replay_has_its_messages() {
    let _limit = Deadline::seconds(90);
    let (server, _) = serve("");
    Footage::new(1).looped(20).with_messages(10, |number| number % 3 * 4).record(server.folder());
    let mut client = ReplayClient::open(server.rtsp_address(), "", &target(2, "&data=1"));
    client.play(None, "no");
    client.frames(usize::MAX);
    let message = |frame: &Frame| {
        let number = serde_json::from_slice::<Value>(&frame.payload).unwrap()["data"].as_i64().unwrap();
        assert!((frame.date - ZERO).abs_diff(number * 100_000) < 50, "{number} at {}", frame.date);
        number
    };
    assert_eq!(Vec::from_iter(client.others.iter().map(message)), Vec::from_iter(20..100));
}

#[test]
fn refusals_give_their_reason() {
    let _limit = Deadline::seconds(90);
    let (server, _) = serve("");
    let footage = Footage::new(3);
    footage.record(server.folder());
    let address = server.rtsp_address();
    for (target, expected) in [
        ("cam?from=yesterday".to_owned(), "400 199 weft \"invalid `from`"),
        ("cam?from=".to_owned(), "400 199 weft \"invalid `from`"),
        (target(2, &format!("&to={}", date(1))), "400 199 weft \"`to` must be after"),
        (target(0, "&rateControl=fast"), "400 199 weft \"`rateControl` must be"),
        (target(0, "&frames=some"), "400 199 weft \"`frames` must be"),
        (target(30, ""), "404 199 weft \"no recording segments"),
        ("cam?from=2999-01-01T00:00:00Z".to_owned(), "404 199 weft \"no recording segments"),
    ] {
        let found = verdict(&connect(address, "", &target).ask(ClientMachine::describe).unwrap());
        assert!(found.starts_with(expected), "{target}: {found}");
    }
    let multicast = Transport { delivery: Delivery::Multicast, ..Transport::default() };
    let url = server.rtsp(&format!("cam/trackID=0?from={}", date(0)));
    let response = connect(address, "", "cam").ask(|machine| machine.setup_at(&url, &multicast)).unwrap();
    assert!(verdict(&response).contains("cannot carry a replay"), "{}", verdict(&response));
    let mut client = ReplayClient::open(address, "", "cam?from=1970-01-01T00:00:00Z");
    for range in ["npt=5-", "clock=tomorrow-", "clock=20260101T000002Z-20260101T000001Z"] {
        assert!(verdict(&client.play(Some(range), "yes")).starts_with("457 199 weft"), "{range}");
    }

    let (server, _) = serve("recordFormat: mpegts,");
    footage.record_as(server.folder(), "cam", RecordingFormat::Mpegts);
    let found = verdict(&connect(server.rtsp_address(), "", &target(0, "")).ask(ClientMachine::describe).unwrap());
    assert!(found.starts_with("415") && found.contains("are MPEG-TS"), "{found}");
}

#[test]
fn replays_count_as_downloads() {
    let _limit = Deadline::seconds(90);
    let (server, _) = serve("");
    Footage::new(1).looped(120).record(server.folder());
    let open = || ReplayClient::open(server.rtsp_address(), "", &target(0, "&frames=key"));
    let mut clients: Vec<_> = std::iter::repeat_with(open).take(65).collect();
    let statuses = Vec::from_iter(clients.iter_mut().map(|client| client.play(None, "yes").status.code()));
    assert_eq!(statuses, [&[200; 64][..], &[503]].concat());
    clients[0].connection.ask(ClientMachine::pause).unwrap();
    assert!(clients[64].play(None, "yes").status.is_success());
}
