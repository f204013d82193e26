//! Tests the console in Chromium (the steps are in `tests/browser/console.mjs`) and its event stream directly.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{browser, http, media, publisher, tools, wait};

use super::send;

const HOSTILE: &str = r#""'><img src=x onerror=alert(1)>"#;

/// The harness calls the API without credentials. The browser must log in because its requests appear to be proxied.
const USERS: &str = "authInternalUsers:
  - {user: admin, pass: sécret, permissions: [{action: api}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}
  - {user: any, permissions: [{action: read}, {action: publish}]}";

#[test]
#[expect(clippy::print_stdout, reason = "prints measurements")]
fn console_works_in_browser() {
    let _limit = Deadline::seconds(400);
    let cameras = Cameras::start();
    let setup = |(name, zone)| {
        let setup = Setup::new(name).in_zone(zone).with_all_protocols().with(USERS);
        let setup =
            setup.with_path("aac", "convertAudio: no").with_path("door", &format!("source: '{}'", cameras.url("door")));
        (0..1000).fold(setup, |setup, number| setup.with_path(&format!("many/{number}"), ""))
    };
    let mut cluster = Cluster::with_real_timers(&[("a", "west"), ("b", "west"), ("c", "east")].map(setup));
    let _stage = cluster.publish(2, "stage");
    cluster.wait_owner("stage", Some("c"));
    let mut reader = Player::start(cluster.nodes[1].rtsp_address(), &cluster.nodes[1].rtsp("stage"));
    // WebRTC cannot carry AAC.
    let mut aac = Command::new(tools::ffmpeg());
    aac.args(media::QUIET).args("-re -f lavfi -i anullsrc -c:a aac -f rtsp -rtsp_transport tcp -user_agent".split(' '));
    aac.arg(HOSTILE).arg(cluster.nodes[0].rtsp("aac"));
    let _aac = Process::start("ffmpeg", aac);
    // No live path can have such a name, but a configured pattern can.
    let escaped: String = HOSTILE.bytes().map(|byte| format!("%{byte:02X}")).collect();
    assert!(cluster.try_publish(0, &escaped).is_err());
    cluster.wait("the pattern to be added", |cluster| {
        cluster.nodes[0].send("POST", &format!("/v3/config/paths/add/~{escaped}"), &json!({})).status != 503
    });

    let mut command = browser::script("console.mjs");
    command.arg(format!("http://{}/", cluster.nodes[0].api_address())).arg(HOSTILE);
    command.arg(tools::target().join("screenshots"));
    let mut browser = Process::start("the browser", command);
    while reader.next(Instant::now() + Duration::from_secs(1)).is_ok() {
        browser.assert_running();
    }
    let mut after = |step: &str| browser.wait_output(step, 200, |log| log.contains(&format!("done: {step}")));
    after("without its node");
    assert!(cluster.nodes[1].log().contains("kicked"));
    let killed = cluster.nodes[2].kill();
    after("c is drawn as down");
    println!("the drawing changed {:?} after the kill", killed.elapsed());
    after("the problem is listed");
    cluster.nodes[1].kill();
    after("no quorum");
    cluster.nodes[0].kill();
    after("no connection");
    cluster.nodes[0].start();
    browser.wait(90);
    assert!(browser.log().contains("done: all\n"), "{}", browser.log());
    println!("{}", browser.log());
}

const ADMIN: &str = "Authorization: Bearer admin:secret\r\n";

/// Returns the lines of an event stream, or `None` if the request is refused.
pub(crate) fn open_stream(api: SocketAddr, query: &str) -> Option<impl Iterator<Item = String> + use<>> {
    let mut stream = TcpStream::connect(api).unwrap();
    write!(stream, "GET /cluster/live?{query} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{ADMIN}\r\n")
        .unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    lines.next().unwrap().contains("200").then_some(lines)
}

#[test]
fn event_stream_is_bounded_and_revocable() {
    let _limit = Deadline::seconds(120);
    let users = |pass| json!([{"user": "admin", "pass": pass, "permissions": [{"action": "api"}]}, {"user": "any", "permissions": [{"action": "publish"}]}]);
    let server = Server::with(&format!("authInternalUsers: {}", users("secret")));
    let page = http::get(server.api_address(), "/console/").unwrap();
    assert!(page.status == 200 && page.head.contains("frame-ancestors 'none'"), "{}", page.head);
    let refusal = send(&server, "GET /cluster/live", "Accept: */*; login=form\r\n", &Value::Null);
    assert!(refusal.status == 401 && !refusal.head.to_lowercase().contains("basic"), "{}", refusal.head);
    assert!(open_stream(server.api_address(), &format!("search={}", "x".repeat(1000))).is_none());

    let _publisher = publisher::Publisher::start(server.rtsp_address(), "cam?token=hidden").unwrap();
    let lines = open_stream(server.api_address(), "paths=1&sessions=1").unwrap();
    let mut frames = lines.filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix("data: ")?).ok());
    let frame = frames.find(|frame| frame["paths"][0]["load"]["inbound"].as_u64() > Some(0)).unwrap();
    assert_eq!(frame["sessions"][0]["query"], "token=<redacted>");

    let others: Vec<_> = (0..40).map_while(|_| open_stream(server.api_address(), "")).collect();
    assert_eq!(others.len(), 31);
    drop(others);
    wait::until("a free viewer slot", 30, || open_stream(server.api_address(), "").map(drop));

    let change = json!({"authInternalUsers": users("changed")});
    assert_eq!(send(&server, "PATCH /v3/config/global/patch", ADMIN, &change).status, 200);
    // Returns when the node has ended the stream.
    frames.for_each(drop);
}

#[test]
fn relayed_path_not_live_after_owner_dies() {
    let _limit = Deadline::seconds(120);
    let mut cluster =
        Cluster::with_real_timers(&["a", "b", "c"].map(|name| Setup::new(name).with_path("cam", "readerHold: 60s")));
    let _publisher = cluster.publish(2, "cam");
    cluster.wait_owner("cam", Some("c"));
    let _reader = Player::start(cluster.nodes[0].rtsp_address(), &cluster.nodes[0].rtsp("cam")).in_background();
    // Watching on b leaves a without viewers. Once b has three points with the path, a has copied one.
    let live_points = |frame: &Value| {
        frame["history"].as_array().map_or(0, |all| all.iter().filter(|load| load["paths"] == 1).count())
    };
    let lines = open_stream(cluster.nodes[1].api_address(), "").unwrap();
    let mut frames = lines.filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix("data: ")?).ok());
    frames.find(|frame| live_points(frame) >= 3).unwrap();
    cluster.nodes[2].kill();
    cluster.wait("the path to lose its owner", |cluster| cluster.is_unowned(0, "cam"));
    let nodes = &cluster.nodes[0].ask("/cluster/status")["nodes"];
    assert_eq!(json!([nodes[0]["name"], nodes[1]["name"], nodes[2]["roundTripMs"]]), json!(["a", "b", null]));
    let lines = open_stream(cluster.nodes[0].api_address(), "paths=1").unwrap();
    let frames = lines.filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix("data: ")?).ok());
    // Loads are measured every other frame.
    for frame in frames.filter(|frame| frame["paths"][0].is_object()).take(4) {
        let path = &frame["paths"][0];
        assert_eq!(json!([path["state"], path["load"]["paths"]]), json!(["waiting", 0]), "{path}");
        assert!(live_points(&frame) > 0, "the dead node's past is missing: {}", frame["history"]);
    }
}
