//! `onvif://` sources: logins, addresses, profiles and error messages.

use std::net::Ipv4Addr;
use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::onvif::{LOGIN, OnvifCamera};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{namespace, ports, tools, wait};

use super::pulled_by_first;

fn width(url: &str) -> String {
    let mut ffprobe = Command::new(tools::ffprobe());
    ffprobe.args("-v error -rtsp_transport tcp -analyzeduration 1 -show_entries stream=width -of csv=p=0".split(' '));
    tools::run(ffprobe.arg(url)).trim().to_owned()
}

/// Each of these cameras also reports addresses on another host.
#[test]
fn cameras_play_whatever_their_login_and_clock() {
    let _limit = Deadline::seconds(90);
    let habits: [&[&str]; 3] = [&["wrong-clock"], &["digest", "secret-time"], &["old"]];
    let cameras = habits.map(OnvifCamera::start);
    let paths: String =
        (0..).zip(&cameras).map(|(at, it)| format!("  cam{at}: {{source: '{}'}}\n", it.source())).collect();
    let server = Server::with_paths("", &paths);
    for path in ["cam0", "cam1", "cam2"] {
        server.wait_ready(path);
        assert_eq!(width(&server.rtsp(path)), "640");
    }
    assert_eq!(cameras[0].reports("fault").len(), 0, "the first login has the camera's time");
    let shown = server.process.log() + &server.api("/v3/paths/list").body;
    assert!(!shown.contains("w0rd") && !shown.contains("source failed"), "{shown}");
}

#[test]
fn errors_name_their_cause() {
    let _limit = Deadline::seconds(90);
    let habits: [&[&str]; 4] = [&["wrong-clock"], &["digest"], &["wrong-clock", "secret-time"], &["off"]];
    let [token, digest, clock, off] = habits.map(OnvifCamera::start);
    let wrong = |camera: &OnvifCamera| camera.source().replace("w0rd", "wr0ng");
    let cases = [
        (wrong(&token), "wrong user or password"),
        (wrong(&digest), "wrong user or password"),
        (format!("onvif://{}", digest.address), "needs a login"),
        (clock.source(), "its clock is wrong"),
        (off.source(), "ONVIF is switched off"),
        (format!("onvif://{LOGIN}@127.0.0.1:{}", ports::tcp()), "ONVIF is switched off"),
        (format!("{}?profile=third", digest.source()), "only: sub, main"),
    ];
    let paths: String =
        (0..).zip(&cases).map(|(at, (source, _))| format!("  cam{at}: {{source: '{source}'}}\n")).collect();
    let server = Server::with_paths("", &paths);
    for (at, (_, cause)) in cases.iter().enumerate() {
        server.wait_log(&["source failed", &format!("cam{at}"), cause]);
    }
    server.wait_log(&["cam0", "retrying in 10 s"]);
    assert!(!server.process.log().contains("p@ss") && !server.process.log().contains("p%40ss"));
}

#[test]
fn second_profile_is_a_rendition_on_demand() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&[]);
    let cluster = pulled_by_first(&camera.source());
    let other = &cluster.nodes[1];
    assert_eq!((width(&other.rtsp("door")), camera.reports("sub opened").len()), ("640".into(), 0));
    assert_eq!(width(&other.rtsp("door?rendition=sub")), "320");
    let names = other.ask("/v3/paths/list")["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["name"].clone())
        .collect::<Vec<_>>();
    assert_eq!(names, ["door"]);
    assert_eq!(weft_tests::http::get(other.hls_address(), "/door/.profile/2/index.m3u8").unwrap().status, 400);
    camera.wait("sub closed", 1);
    assert_eq!(camera.reports("subscribed").len(), 1, "only the main profile follows the events");
}

#[test]
fn usual_port_is_found_and_profile_chosen() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(90);
        let _camera = OnvifCamera::at([8899, 554].map(|port| (Ipv4Addr::LOCALHOST, port).into()), &[]);
        let server = Server::with_paths("", &format!("  door: {{source: 'onvif://{LOGIN}@127.0.0.1?subtype=sub'}}\n"));
        wait::until("the camera", 30, || server.is_alive("door").then_some(()));
        assert_eq!(width(&server.rtsp("door")), "320");
    });
}
