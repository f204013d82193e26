//! `onvif://` sources: logins, addresses, profiles and error messages.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;

use serde_json::json;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::onvif::{LOGIN, OnvifCamera};
use weft_tests::server::Server;
use weft_tests::urls::Urls as _;
use weft_tests::{namespace, ports, tools};

use super::{pulled_by_first, request, wait_events};
use crate::cluster::edges::{contents, holds, play};
use crate::recording::support::{assert_says, run_weft};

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
    // The cameras have one host, so equal typos would share a budget.
    let wrong = |camera: &OnvifCamera| camera.source().replace("w0rd", &format!("wr0ng{}", camera.address.port()));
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
        // The ports before it have a web page with a login, and a server that never answers.
        let [web, _silent] = [80, 8000].map(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap());
        std::thread::spawn(move || {
            for mut stream in web.incoming().flatten() {
                let _ = stream.read(&mut [0; 4096]);
                let _ = stream.write_all(b"HTTP/1.1 401 No\r\nWWW-Authenticate: Basic realm=\"web\"\r\n\r\n");
            }
        });
        let _camera = OnvifCamera::at([5000, 554].map(|port| (Ipv4Addr::LOCALHOST, port).into()), &[]);
        let server = Server::with_paths("", &format!("  door: {{source: 'onvif://{LOGIN}@127.0.0.1?subtype=sub'}}\n"));
        server.wait_ready("door");
        assert_eq!(width(&server.rtsp("door")), "320");
    });
}

#[test]
fn picture_survives_failing_requests() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&["hangs-up-on-GetSystemDateAndTime", "hangs-up-on-GetServices"]);
    let server = Server::with_paths("", &format!("  door: {{source: '{}'}}\n", camera.source()));
    server.wait_ready("door");
    let addresses = [camera.address, camera.rtsp];
    drop(camera);
    OnvifCamera::at(addresses, &["off"]).wait("main opened", 1);
}

fn move_to_second(cluster: &Cluster) {
    let change = json!({"sourceNodes": ["b"]});
    cluster.wait("the change", |cluster| {
        cluster.nodes[0].send("PATCH", "/v3/config/paths/patch/door", &change).status == 200
    });
    cluster.wait_owner("door", Some("b"));
    cluster.wait_readable("door");
}

#[test]
fn saved_stream_with_a_password_is_shared_but_not_stored() {
    let _limit = Deadline::seconds(120);
    let camera = OnvifCamera::start(&["secret-urls"]);
    let cluster = pulled_by_first(&camera.source());
    cluster.wait("the shared stream", |cluster| cluster.nodes[1].data().join("camera-streams.json").exists());
    camera.add_habit("off");
    move_to_second(&cluster);
    for node in &cluster.nodes {
        assert!(!holds(&contents(&node.data()), "h4sh") && !node.log().contains("h4sh"));
    }
}

#[test]
fn saved_stream_outlives_the_onvif_service() {
    let _limit = Deadline::seconds(150);
    let camera = OnvifCamera::start(&[]);
    let mut cluster = pulled_by_first(&camera.source());
    let file = cluster.nodes[1].data().join("camera-streams.json");
    let viewer = play(&cluster.nodes[0], "door?rendition=sub");
    let saved = cluster
        .wait_for("the shared streams", |_| std::fs::read_to_string(&file).ok().filter(|it| it.contains("/sub")));
    drop(viewer);
    assert!(saved.contains("/main") && !saved.contains("w0rd"), "{saved}");

    // The second node has never reached the service, and after its restart it has only the file.
    camera.add_habit("off");
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    move_to_second(&cluster);
    assert_eq!(width(&cluster.nodes[1].rtsp("door?rendition=sub")), "320");
    let api = cluster.nodes[1].api_address();
    wait_events(api, "door", "failing");

    camera.drop_habit("off");
    wait_events(api, "door", "subscribed");
    assert_eq!(request(api, "guard:secret", "POST /v3/cameras/move/door?pan=0.5&seconds=1").status, 200);
}

#[test]
fn inspect_describes_the_device() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&["no-subscriptions"]);
    let folder = tempfile::tempdir().unwrap();
    let inspect = |query: &str| {
        run_weft(camera.address, folder.path(), &format!("inspect --seconds 1 {}{query}", camera.source()), None)
    };
    let (code, text) = inspect("");
    assert!(!["w0rd", "127.", "No problems"].iter().any(|word| text.contains(word)), "{text}");
    assert_says((code, text), 0, &["Acme M1, firmware 1.2", "Media2", "main: 640x360", "events cannot be read"]);
    camera.drop_habit("no-subscriptions");
    assert_says(inspect("?profile=third"), 1, &["subscribing works", "no such `profile`"]);
    camera.wait("unsubscribed", 1);
}
