//! The player's modules, and what the console tells an owner about cameras. The steps are in `tests/browser`.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use weft_proto::recording::RecordingFormat;
use weft_tests::browser::{finish_script, script};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{rust_files, tools, wait};

use crate::auth::link_lifetime::send_as;
use crate::recording::footage::{Footage, RECORD_PATH, date};
use crate::recording::{files, playback_address};

const OWNER: &str = "owner:secret";

const USERS: &str = "authInternalUsers:
  - {user: owner, pass: secret, permissions: [{action: api}, {action: read}, {action: playback}]}
  - {user: guard, pass: secret, permissions: [{action: read, path: yard}, {action: read, path: small}]}
";

const CAMERA_USERS: &str = "authInternalUsers:
  - {user: cam, pass: right, permissions: [{action: read}]}
  - {user: any, permissions: [{action: publish}, {action: api}]}
";

/// A node on which `door` works and has the rendition `small`, `yard` has a wrong password, and `gone` has only footage.
struct Shop {
    server: Server,
    camera: Server,
    _publisher: Process,
}

impl Shop {
    fn start() -> Self {
        let camera = Server::with(CAMERA_USERS);
        let publisher = Ffmpeg9.publish_looping(&camera, Tcp, "cam", Media::new(Video::H264, Audio::Opus));
        camera.wait_ready("cam");
        let source = |password| format!("source: 'rtsp://cam:{password}@{}/cam'", camera.rtsp_address());
        let paths = format!(
            "  door: {{{right}, renditions: [small], recordDeleteAfter: 30d}}\n  small: {{{right}, record: no}}\n  yard: {{{}}}\n",
            source("wrong"),
            right = source("right")
        );
        let defaults = format!("pathDefaults: {{record: yes, recordDeleteAfter: 0s, recordPath: '{RECORD_PATH}'}}\n");
        let server = Server::with_paths(&format!("{USERS}{defaults}{}", playback_address().1), &paths);
        Footage::new(10).record_as(server.folder(), "gone", RecordingFormat::Fmp4);
        Self { server, camera, _publisher: publisher }
    }

    fn run(&self, name: &str, url: &str) {
        let mut command = script(name);
        command.arg(url).arg(tools::target().join("screenshots")).arg(self.camera.rtsp("cam")).arg(self.console());
        finish_script(command, 280);
    }

    fn console(&self) -> String {
        format!("http://{}/console/", self.server.api_address())
    }

    fn ask(&self, login: &str, method: &str, route: &str) -> Value {
        let answer = send_as(self.server.api_address(), login, method, route, &Value::Null);
        assert_eq!(answer.status, 200, "{route}: {}", answer.body);
        answer.json()
    }

    /// One field of each path in the viewer's list.
    fn listed(&self, login: &str, query: &str, field: &str) -> Value {
        let list = self.ask(login, "GET", &format!("/v3/viewer/paths?{query}"));
        list["items"].as_array().unwrap().iter().map(|item| item[field].clone()).collect()
    }
}

#[test]
fn modules_pass_their_unit_tests() {
    let tests = files(&rust_files::root().join("tests/browser/unit"));
    assert!(!tests.is_empty());
    let output = Command::new(tools::node()).arg("--test").args(tests).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn wall_tells_the_truth_in_browser() {
    let _limit = Deadline::seconds(300);
    let shop = Shop::start();
    shop.run("truth.mjs", &shop.console());
}

#[test]
fn owner_does_rare_tasks_in_browser() {
    let _limit = Deadline::seconds(300);
    let shop = Shop::start();
    shop.run("tasks.mjs", &shop.console());
}

#[test]
fn element_recovers_in_browser() {
    let _limit = Deadline::seconds(300);
    let shop = Shop::start();
    shop.run("element.mjs", &format!("http://{}", shop.server.hls_address()));
}

#[test]
fn viewers_learn_kinds_and_problems() {
    let shop = Shop::start();
    assert_eq!(shop.listed(OWNER, "", "kind"), json!(["camera", "footage", "rendition", "camera"]));
    assert_eq!(shop.listed("guard:secret", "cameras=1", "name"), json!(["small", "yard"]));
    let problem = |login| shop.listed(login, "names=yard", "problems")[0][0].clone();
    wait::until("the cause", 30, || problem(OWNER)["cause"].as_str().map(drop));
    let for_staff = problem("guard:secret");
    assert!(for_staff["code"] == "notRecorded" && for_staff["cause"].is_null(), "{for_staff}");

    let post =
        |route: &str, body| assert_eq!(send_as(shop.server.api_address(), OWNER, "POST", route, &body).status, 200);
    post("/v3/config/paths/rename/yard", json!({"name": "12"}));
    post("/v3/config/paths/rename/12", json!({"name": "garden"}));
    wait::until("the new name", 20, || {
        (shop.listed(OWNER, "cameras=1&names=yard", "name") == json!(["garden"])).then_some(())
    });
    post("/v3/config/paths/add/yard", json!({}));
    assert_eq!(shop.listed(OWNER, "names=garden", "formerNames"), json!([["12"]]));
}

#[test]
fn cameras_with_one_cause_have_their_own_times() {
    let shop = Shop::start();
    let since = |name: &str| {
        let problems = || shop.listed(OWNER, &format!("names={name}"), "problems");
        wait::until("the problem", 30, || problems()[0][0]["since"].as_str().map(str::to_owned))
    };
    let first = since("yard");
    let entry = json!({"source": format!("rtsp://cam:wrong@{}/cam", shop.camera.rtsp_address())});
    assert_eq!(send_as(shop.server.api_address(), OWNER, "POST", "/v3/config/paths/add/shed", &entry).status, 200);
    assert!(since("shed") > first);
}

#[test]
fn removed_camera_is_not_recorded_by_a_pattern() {
    let mut shop = Shop::start();
    wait::until("the camera", 30, || (shop.listed(OWNER, "names=small", "ready")[0] == true).then_some(()));
    for path in ["door", "small"] {
        shop.ask(OWNER, "DELETE", &format!("/v3/config/paths/delete/{path}"));
    }
    shop.camera.wait_readers("cam", 0);
    shop.server.terminate();
    let folder = shop.server.folder().join("recordings");
    assert!(folder.join("gone").exists() && !folder.join("small").exists());
}

#[test]
fn note_lasts_as_long_as_the_protection() {
    let mut shop = Shop::start();
    let interval = |from, to| format!("gone?start={}&end={}", date(from), date(to));
    shop.ask(OWNER, "POST", &format!("/v3/recordings/protect/{}&note=1234", interval(1, 2)));
    shop.server.kill_and_start();
    let protected = || shop.ask(OWNER, "GET", "/v3/recordings/protected/gone")["items"].take();
    assert_eq!(protected()[0]["notes"][0]["note"], "1234");
    shop.ask(OWNER, "POST", &format!("/v3/recordings/unprotect/{}", interval(1, 2)));
    assert_eq!(protected(), json!([]));
    shop.ask(OWNER, "POST", &format!("/v3/recordings/protect/{}", interval(1, 2)));
    assert_eq!(protected()[0]["notes"], json!([]));
}

/// The node still answers a ping after its refusal, and closes only later.
#[test]
fn refused_websocket_stays_open_for_its_client() {
    const PING: [u8; 6] = [0x89, 0x80, 0, 0, 0, 0];
    const PONG_AND_CLOSE: [u8; 6] = [0x8a, 0, 0x88, 2, 3, 0xe9];
    let server = Server::start();
    let mut socket = TcpStream::connect(server.hls_address()).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let request = "GET /absent/stream.mp4 HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
        Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: weft\r\n\r\n";
    socket.write_all(&[request.as_bytes(), &PING].concat()).unwrap();
    let mut received = Vec::new();
    socket.read_to_end(&mut received).unwrap();
    let text = String::from_utf8_lossy(&received);
    assert!(text.contains("\"status\":404") && received.ends_with(&PONG_AND_CLOSE), "{text}");
}
