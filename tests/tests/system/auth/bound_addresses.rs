//! Ports that pass requests on serve anonymous clients only on addresses where the media's own server listens.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::json;
use weft_tests::auth_server::{AuthBehaviour, AuthServer};
use weft_tests::clients::Client::Ffmpeg9;
use weft_tests::clients::Transport::Tcp;
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::{http, namespace, ports, tools, wait};

use super::setup::MEDIA;
use crate::recording::footage::{Footage, RECORD_PATH, date};
use crate::recording::playback_address;

/// The media servers listen on this address of the node, and not on [`PUBLIC`].
const PRIVATE: &str = "172.30.0.1";
const PUBLIC: &str = "198.51.100.1";

const USERS: &str = "authInternalUsers:
  - {user: any, permissions: [{action: publish}, {action: read}, {action: playback}, {action: ptz}, {action: api}]}
  - {user: guard, pass: secret, permissions: [{action: read}, {action: playback}, {action: ptz}, {action: api}]}
  - {user: admin, pass: secret, permissions: [{action: api}]}
  - {user: clerk, pass: secret, permissions: [{action: read, path: till}]}
";

const SNAPSHOT: &str = "GET /console/media/cam/snapshot.mp4";

const WEBSOCKET: &str = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

#[test]
fn api_port_needs_login_on_other_addresses() {
    in_own_network(|| {
        let server = start(PRIVATE, USERS);
        let _publisher = Ffmpeg9.publish_looping(&server, Tcp, "cam", MEDIA);
        server.wait_ready("cam");
        let private = address(PRIVATE, server.ports().api);
        let public = address(PUBLIC, server.ports().api);
        let clip = format!("GET /console/playback/get?{}", clip_query());
        wait::until("the recording", 40, || (status(private, &clip, "") == 200).then_some(()));

        // The offer is empty and the path is no ONVIF camera: 400 comes after authentication.
        for (route, admitted) in [
            (SNAPSHOT, 200),
            ("GET /console/media/cam/index.m3u8", 302),
            ("HEAD /console/media/cam/stream.mp4", 200),
            ("POST /console/media/cam/whep", 400),
            ("PUT /console/media/cam/.camera/stop", 400),
            ("POST /v3/cameras/stop/cam", 400),
            ("GET /cluster/snapshot/cam", 200),
            (&clip, 200),
            (&format!("GET /console/playback/link?{}", clip_query()), 200),
            ("GET /console/playback/events?path=cam", 200),
        ] {
            assert_eq!(status(private, route, ""), admitted, "{route}");
            assert_eq!(status(public, route, ""), 401, "{route}");
            for user in ["guard:secret", "admin:secret"] {
                assert_eq!(status(public, route, &login(user)), admitted, "{route} {user}");
            }
            for user in ["any:", "guard:wrong", "stranger:secret", "made-up-token", "clerk:secret"] {
                assert_eq!(status(public, route, &login(user)), 401, "{route} {user}");
            }
        }
        assert_eq!(status(public, "GET /console/media/cam/stream.mp4", WEBSOCKET), 401);

        let shows_image = |api| {
            let source = json!({"source": server.rtsp("cam")}).to_string();
            let limit = std::time::Duration::from_secs(40);
            let trial = http::send("POST", api, "/v3/config/paths/try/trial", &source, limit).unwrap();
            assert_eq!(trial.status, 200, "{}", trial.body);
            trial.json()["image"].is_string()
        };
        assert_eq!([shows_image(private), shows_image(public)], [true, false]);
    });
}

#[test]
fn console_without_hls_follows_webrtc() {
    in_own_network(|| {
        let server = start("0.0.0.0", &format!("{USERS}hls: no\n"));
        let closed = start("0.0.0.0", &format!("{USERS}hls: no\nwebrtc: no\n"));
        let _publisher = Ffmpeg9.publish_looping(&server, Tcp, "cam", MEDIA);
        server.wait_ready("cam");
        let private = address(PRIVATE, server.ports().api);
        let public = address(PUBLIC, server.ports().api);
        for (route, admitted) in
            [(SNAPSHOT, 200), ("HEAD /console/media/cam/stream.mp4", 200), ("PUT /console/media/cam/.camera/stop", 400)]
        {
            assert_eq!([status(private, route, ""), status(public, route, "")], [admitted, 401], "{route}");
            assert_eq!(status(public, route, &login("guard:secret")), admitted, "{route}");
            assert_eq!(status(closed.api_address(), route, &login("guard:secret")), 404, "{route}");
        }
        assert_eq!(status(private, "GET /console/media/cam/index.m3u8", ""), 404);
        assert_eq!(status(private, "GET /console/media/cam/.camera/controls", ""), 200);
        assert_eq!(status(private, "GET /v3/http/sessions/list", ""), 200);
        assert!(std::net::TcpStream::connect(server.hls_address()).is_err());
    });
}

#[test]
fn anonymous_sessions_stay_on_their_address() {
    in_own_network(|| {
        let server = start(PRIVATE, USERS);
        let _publisher = Ffmpeg9.publish_looping(&server, Tcp, "cam", MEDIA);
        server.wait_ready("cam");
        let private = address(PRIVATE, server.ports().api);
        let public = address(PUBLIC, server.ports().api);
        let playlist = |api, headers: &str| {
            let index = http::fetch(api, "GET", "/console/media/cam/index.m3u8?cookieCheck=1", headers, 30).unwrap();
            assert_eq!(index.status, 200, "{}", index.text());
            format!("GET /console/media/cam/{}", index.text().lines().last().unwrap())
        };
        let anonymous = playlist(private, "");
        assert_eq!([status(private, &anonymous, ""), status(public, &anonymous, "")], [200, 401]);
        for user in ["guard:secret", "admin:secret"] {
            assert_eq!(status(public, &playlist(public, &login(user)), ""), 200, "{user}");
        }
    });
}

#[test]
fn hls_port_needs_login_on_other_addresses() {
    in_own_network(|| {
        let server = start("0.0.0.0", USERS);
        let private = address(PRIVATE, server.ports().hls);
        let public = address(PUBLIC, server.ports().hls);
        let clip = format!("GET /cam/~playback/get?{}", clip_query());
        wait::until("the recording", 40, || (status(private, &clip, "") == 200).then_some(()));
        for (route, admitted) in [(clip.as_str(), 200), ("POST /cam/whep", 400)] {
            assert_eq!(status(private, route, ""), admitted, "{route}");
            assert_eq!(status(public, route, ""), 401, "{route}");
            assert_eq!(status(public, route, &login("guard:secret")), admitted, "{route}");
        }
    });
}

#[test]
fn open_endpoint_proves_no_login() {
    in_own_network(|| {
        let auth = AuthServer::start();
        let server = start(PRIVATE, &format!("authMethod: http\nauthHTTPAddress: {}\n", auth.url("auth")));
        let private = address(PRIVATE, server.ports().api);
        let public = address(PUBLIC, server.ports().api);
        // Refusals of anonymous clients are remembered for each path.
        assert_eq!(status(public, "GET /console/media/door/index.m3u8", &login("read:s3cret")), 302);
        auth.behave(AuthBehaviour::Status(200));
        let route = "GET /console/media/cam/index.m3u8";
        assert_eq!(status(private, route, ""), 302);
        assert_eq!([status(public, route, ""), status(public, route, &login("read:made-up"))], [401, 401]);
    });
}

#[test]
fn unlisted_proxy_gets_no_local_media() {
    let _limit = Deadline::seconds(120);
    for ips in ["[127.0.0.1]", "[]"] {
        let users = format!(
            "authInternalUsers: [{{user: any, ips: {ips}, permissions: [{{action: read}}, {{action: playback}}]}}]"
        );
        let server = Server::with(&format!("{users}\n{}", playback_address().1));
        for (route, admitted) in
            [("GET /console/media/cam/index.m3u8", 302), ("GET /console/playback/events?path=cam", 200)]
        {
            assert_eq!(status(server.api_address(), route, ""), admitted, "{route} {ips}");
            assert_eq!(status(server.api_address(), route, "X-Forwarded-For: 203.0.113.5\r\n"), 401, "{route} {ips}");
        }
    }
}

fn in_own_network(test: impl FnOnce() + Send) {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        for address in [PRIVATE, PUBLIC] {
            tools::run(Command::new("ip").args(["address", "add", address, "dev", "lo"]));
        }
        test();
    });
}

/// Starts a node with a recording of `cam`. The API listens everywhere, WebRTC and playback on [`PRIVATE`].
fn start(hls_host: &str, access: &str) -> Server {
    let server = Server::configured(|own| {
        let playback = format!("playback: yes\nplaybackAddress: {PRIVATE}:{}\n", ports::tcp());
        own.configuration(&format!("{access}{playback}pathDefaults: {{recordPath: '{RECORD_PATH}'}}\n"))
            .replace("apiAddress: 127.0.0.1", "apiAddress: ")
            .replace("hlsAddress: 127.0.0.1", &format!("hlsAddress: {hls_host}"))
            .replace("webrtcAddress: 127.0.0.1", &format!("webrtcAddress: {PRIVATE}"))
    });
    Footage::new(2).record(server.folder());
    server
}

fn address(host: &str, port: u16) -> SocketAddr {
    SocketAddr::new(host.parse().unwrap(), port)
}

fn clip_query() -> String {
    format!("path=cam&start={}&duration=1", date(0))
}

fn login(credentials: &str) -> String {
    format!("Authorization: Bearer {credentials}\r\n")
}

/// `route` is a method and a target.
fn status(server: SocketAddr, route: &str, headers: &str) -> u16 {
    let (method, target) = route.split_once(' ').unwrap();
    http::fetch(server, method, target, &format!("{headers}Content-Type: application/sdp\r\n"), 30).unwrap().status
}
