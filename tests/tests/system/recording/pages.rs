//! The timeline of the HLS page and the console. The browser's steps are in `tests/browser/timeline.mjs`.

use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use weft_proto::recording::RecordingFormat;
use weft_tests::browser::{finish_script, script};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::QUIET;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{http, tools, wait};

use super::footage::{Footage, RECORD_PATH, date};
use super::{decode, download, files, playback_address};
use crate::api::console_tasks::{Camera, console_script, users};

const USERS: &str = "authInternalUsers:
  - {user: viewer, pass: secret, permissions: [{action: read}, {action: playback}, {action: api}]}
  - {user: reader, pass: secret, permissions: [{action: read}]}
  - {user: any, permissions: [{action: publish}, {action: api}]}
";

#[test]
fn browser_rewinds_across_a_failover() {
    let _limit = Deadline::seconds(400);
    let start = now_millis() / 1000 - 620;
    let past = Footage::encoded(620, &format!("-af volume=0,atrim=end=500 -vf {}", clock(&format!("{start}+T"))));
    let past = [0..200, 260..620].map(|seconds| past.during(seconds).dated(start));
    let keys = format!("record: yes, recordPartDuration: 200ms, recordPath: '{RECORD_PATH}'");
    let [a, b, c] =
        ["a", "b", "c"].map(|name| Setup::new(name).with(USERS).with_path("cam", &keys).with_path("other", ""));
    let c = c.with_all_protocols().with(&playback_address().1);
    let mut cluster = Cluster::with_real_timers(&[a, b, c]);
    let folder = cluster.nodes[0].data().parent().unwrap().to_owned();

    let _owner = publish_clock(&cluster.nodes[0].rtsp("cam"));
    cluster.wait_owner("cam", Some("a"));
    let _standby = publish_clock(&cluster.nodes[1].rtsp("cam?standby=1"));
    cluster.wait_standby("cam", 1);
    let began = now_millis();
    wait::until("six seconds of footage", 40, || {
        let written = files(&folder.join("recordings/cam")).first()?.metadata().ok()?.modified().ok()?;
        (unix_millis(written) > began + 6000).then_some(())
    });
    assert_eq!(cluster.nodes[2].send("POST", "/v3/recordings/events/start/cam?after=5", &Value::Null).status, 200);
    let killed = now_millis();
    cluster.nodes[0].kill();
    cluster.wait_owner("cam", Some("b"));
    // Both the past and the seconds before the failover are on the node that returns.
    for footage in &past {
        footage.record(&folder);
    }
    cluster.nodes[0].start();
    cluster.wait("the node to return", |cluster| cluster.sees(2, 0, "up"));

    let (node, downloads) = (&cluster.nodes[2], tempfile::tempdir().unwrap());
    let mut command = script("timeline.mjs");
    command.arg(node.hls("cam").trim_end_matches("index.m3u8")).arg(format!("http://{}/console/", node.api_address()));
    command.args([start * 1000, killed].map(|millis| millis.to_string()));
    command.arg(downloads.path()).arg(tools::target().join("screenshots"));
    finish_script(command, 300);
    // The browser chose 80 s that contain the gap of 60 s.
    assert_eq!(files(downloads.path()).iter().map(|file| decode(file)).collect::<Vec<_>>(), [20 * 25]);
}

#[test]
fn pages_reach_recordings_with_the_permission() {
    let (paths, playback) = (format!("pathDefaults: {{recordPath: '{RECORD_PATH}'}}\n"), playback_address().1);
    let server = Server::with(&format!("{USERS}{playback}{paths}"));
    Footage::new(4).record(server.folder());
    let get = |address, target: &str, user: &str| {
        let headers = if user.is_empty() { String::new() } else { format!("Authorization: Bearer {user}:secret\r\n") };
        http::fetch(address, "GET", target, &headers, 20).unwrap()
    };
    let (hls, interval) = (server.hls_address(), format!("start={}&duration=2", date(1)));
    for (address, folder) in [(hls, "/cam/~playback"), (server.api_address(), "/console/playback")] {
        let ask = |route: &str, query: &str, user| get(address, &format!("{folder}/{route}?{query}"), user);
        wait::until("the recording", 40, || ask("list", "path=cam", "viewer").text().contains(&date(0)).then_some(()));
        assert_eq!(ask("list", &format!("path=cam&start={}", date(30)), "viewer").text(), "[]");
        for user in ["", "reader"] {
            assert_eq!(ask("list", "path=cam", user).status, 204, "{folder} {user}");
            for route in ["get", "link"] {
                let refused = ask(route, &format!("path=cam&{interval}"), user);
                let challenge = refused.header("www-authenticate");
                assert_eq!((refused.status, challenge), (401, Some("Bearer realm=\"mediamtx\"")), "{folder} {route}");
            }
        }

        let link = ask("link", &format!("path=cam&{interval}"), "viewer");
        let link: Value = serde_json::from_slice(&link.body).unwrap();
        let (session, clip) = (link["query"].as_str().unwrap(), server.folder().join("clip.mp4"));
        download(&format!("http://{address}{folder}/get?{session}&{interval}&format=mp4"), &clip);
        assert_eq!(decode(&clip), 50);
        let (earlier, longer) = (format!("start={}&duration=2", date(0)), format!("start={}&duration=3", date(1)));
        for beyond in [earlier, longer, format!("{interval}&format=hls")] {
            assert_eq!(ask("get", &format!("{session}&{beyond}"), "").status, 401, "{beyond}");
        }
    }
    assert_eq!(get(hls, "/other/~playback/list?path=cam", "viewer").text(), "[]");

    for off in [String::new(), format!("{playback}hlsPlayback: no\n")] {
        let has_timeline = || get(hls, "/cam/player.js", "").text().contains("class Timeline");
        server.rewrite(&server.ports().configuration(&format!("{USERS}{playback}{paths}")));
        wait::until("the timeline to be on", 20, || has_timeline().then_some(()));
        server.rewrite(&server.ports().configuration(&format!("{USERS}{off}{paths}")));
        wait::until("the timeline to be off", 20, || (!has_timeline()).then_some(()));
        assert_eq!(get(hls, "/cam/~playback/list", "viewer").status, 400, "{off}");
    }
}

pub(super) fn now_millis() -> i64 {
    unix_millis(SystemTime::now())
}

fn unix_millis(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// A filter that draws a Unix time into the top of each frame: the lowest 16 bits of its tenths of a second.
fn clock(seconds: &str) -> String {
    let cell = |bit: u32| format!(",drawbox={}:0:10:10:white:fill:enable='mod(floor(t*10/{}),2)'", bit * 10, 1 << bit);
    let cells: String = (0..16).map(cell).collect();
    format!("settb=AVTB,setpts='({seconds})/TB',drawbox=0:0:160:10:black:fill{cells},setpts=N/25/TB,fps=25")
}

/// Publishes video that shows the time of its capture, and audio.
pub(super) fn publish_clock(url: &str) -> Process {
    let arguments = format!(
        "-re -f lavfi -i testsrc2=size=160x120:rate=25 -re -f lavfi -i sine=sample_rate=48000 -vf {} -c:v libx264 \
         -preset ultrafast -tune zerolatency -pix_fmt yuv420p -g 25 -threads 1 -c:a aac -aac_coder fast \
         -f rtsp -rtsp_transport tcp {url}",
        clock("time(0)")
    );
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(arguments.split_whitespace());
    Process::start("ffmpeg", ffmpeg)
}

#[test]
fn kept_footage_is_explained_in_browser() {
    const DAY: i64 = 86_400;
    let _limit = Deadline::seconds(400);
    let names = ["own", "short", "clips", "moved", "removed"];
    let retention = |name| if name == "clips" { "0s" } else { "14d" };
    let keys = |name| format!("  {name}: {{record: yes, recordDeleteAfter: {}}}\n", retention(name));
    let global = format!("{}{}pathDefaults: {{recordPath: '{RECORD_PATH}'}}\n", users("secret"), playback_address().1);
    let mut server = Server::with_paths(&global, &names.map(keys).concat());
    let (start, footage) = (now_millis() / 1000 - 5 * DAY, Footage::new(20));
    let record = |name, start| {
        let (part, segment) = (Duration::from_secs(1), Duration::from_secs(3600));
        footage.clone().dated(start).record_in_parts(server.folder(), name, RecordingFormat::Fmp4, part, segment);
    };
    names.into_iter().for_each(|name| record(name, start));
    record("clips", start - 60 * DAY);
    server.kill_and_start();
    let camera = Camera::start();
    let mut command = console_script("kept-footage.mjs", &server);
    command.args([(start * 1000).to_string(), camera.source()]);
    finish_script(command, 360);
}
