//! Owners, staff and guests do their ordinary jobs in the console. The steps are in `tests/browser`.

use std::net::TcpListener;
use std::process::Command;

use weft_tests::browser::{finish_script, script};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::onvif::OnvifCamera;
use weft_tests::process::Process;
use weft_tests::server::{Server, certificate};
use weft_tests::{namespace, tools};

/// A server whose path `cam` needs the login `cam:right`, and that takes any publisher.
pub(crate) struct Camera {
    server: Server,
    _publisher: Process,
}

impl Camera {
    pub(crate) fn start() -> Self {
        let server = Server::with(
            "authInternalUsers:
  - {user: cam, pass: right, permissions: [{action: read}]}
  - {user: any, permissions: [{action: publish}, {action: api}]}",
        );
        let publisher = Ffmpeg9.publish_looping(&server, Tcp, "cam", Media::new(Video::H264, Audio::Opus));
        server.wait_ready("cam");
        Self { server, _publisher: publisher }
    }

    pub(crate) fn source(&self) -> String {
        format!("rtsp://cam:right@{}/cam", self.server.rtsp_address())
    }
}

/// The users of the scripts.
pub(crate) fn users(password_of_guard: &str) -> String {
    format!(
        "authInternalUsers:
  - {{user: owner, pass: secret, permissions: [{{action: api}}, {{action: read}}, {{action: playback}}, {{action: talk}}]}}
  - {{user: guard, pass: '{password_of_guard}', permissions: [{{action: read}}, {{action: playback}}]}}
"
    )
}

/// A script with its first two arguments.
pub(crate) fn console_script(name: &str, server: &Server) -> Command {
    let mut command = script(name);
    command.arg(format!("http://{}/console/", server.api_address())).arg(tools::target().join("screenshots"));
    command
}

fn with_door(camera: &Camera) -> Server {
    Server::with_paths(&users("secret"), &format!("  door: {{source: '{}', title: Front door}}\n", camera.source()))
}

#[test]
fn cameras_have_one_state_in_browser() {
    let _limit = Deadline::seconds(400);
    let (camera, recorder) = (Camera::start(), OnvifCamera::start(&["recorder", "mute"]));
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = Server::with(&format!("{}playbackAddress: {}", users("100%"), taken.local_addr().unwrap()));
    let mut command = console_script("camera-states.mjs", &server);
    command.args([camera.server.rtsp("cam"), recorder.address.to_string(), format!("http://{}", server.hls_address())]);
    command.arg(tools::ffmpeg());
    finish_script(command, 360);
}

#[test]
fn people_and_history_are_clear_in_browser() {
    let _limit = Deadline::seconds(300);
    let camera = Camera::start();
    let server = with_door(&camera);
    finish_script(console_script("people.mjs", &server), 280);
}

#[test]
fn wall_screen_returns_after_a_power_cut_in_browser() {
    namespace::alone(return_after_a_power_cut);
}

fn return_after_a_power_cut() {
    let _limit = Deadline::seconds(300);
    // Chromium reloads an error page only on a machine that has a network.
    for arguments in [
        "link add lan type veth peer name far",
        // An IPv6 address would appear a second later, and Chromium aborts its requests when the addresses change.
        "link set lan addrgenmode none",
        "link set far addrgenmode none",
        "address add 192.0.2.1/24 dev lan",
        "link set lan up",
        "link set far up",
    ] {
        tools::run(Command::new("ip").args(arguments.split(' ')));
    }
    let (camera, profile) = (Camera::start(), tempfile::tempdir().unwrap());
    let mut server = with_door(&camera);
    let [before, after] = ["before", "after"].map(|step| {
        let mut command = console_script("restart.mjs", &server);
        command.arg(profile.path()).env("STEP", step);
        command
    });
    finish_script(before, 100);
    server.terminate();
    let mut browser = Process::start("the browser", after);
    browser.wait_output("the error page", 100, |log| log.contains("done: after, the server is down"));
    server.start_again();
    browser.wait(150);
    assert!(browser.log().contains("done: all\n"), "{}", browser.log());
}

#[test]
fn staff_are_offered_other_nodes_in_browser() {
    let _limit = Deadline::seconds(300);
    // The harness calls the API without credentials. The browser must log in because its requests appear to be proxied.
    let users = format!("{}  - {{user: any, ips: [127.0.0.1], permissions: [{{action: api}}]}}", users("secret"));
    let setup = |name| Setup::new(name).with(&users).with_path("door", "").with_path("yard", "");
    let named = |name| setup(name).in_cluster(&format!("publicHost: {name}.localhost"));
    let mut cluster = Cluster::with_real_timers(&[named("a"), named("b"), setup("c")]);
    let certificates = tempfile::tempdir().unwrap();
    certificate(certificates.path());
    let mut command = script("other-nodes.mjs");
    command.arg(tools::target().join("screenshots")).arg(certificates.path());
    command.args([0, 1].map(|node| cluster.nodes[node].api_address().port().to_string()));
    let mut browser = Process::start("the browser", command);
    browser.wait_output("both walls", 150, |log| log.contains("done: both walls are open"));
    cluster.nodes[0].kill();
    browser.wait(120);
    assert!(browser.log().contains("done: all\n"), "{}", browser.log());
}
