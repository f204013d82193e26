//! Until access is configured, only private networks get in: on every port, directly and through a proxy.

use std::net::{IpAddr, SocketAddr};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use weft_tests::deadline::Deadline;
use weft_tests::network::{Machine, Network};
use weft_tests::process::Process;
use weft_tests::server::certificate;
use weft_tests::{ffmpeg, http, namespace, problems, tools, wait};

use super::nginx_proxy::run_nginx;
use super::setup::MEDIA;

/// The node's addresses in the private network and in the public one. Each client uses those of its own.
const PRIVATE: [&str; 2] = ["10.77.0.1", "fd00::1"];
const PUBLIC: [&str; 2] = ["203.0.113.1", "2001:db8::1"];

/// nginx listens this far above each HTTP port. It is not a trusted proxy.
const PROXY_OFFSET: u16 = 10_000;

const API: &str = "127.0.0.1:9997";

const MEDIA_REQUESTS: [(u16, &str); 16] = [
    (8888, "GET /cam/"),
    (8888, "GET /cam/index.m3u8"),
    (8888, "GET /cam/snapshot.mp4"),
    (8888, "HEAD /cam/stream.mp4"),
    (8888, "POST /cam/whep"),
    (8888, "GET /cam/~playback/events?path=cam"),
    (8889, "GET /cam/"),
    (8889, "GET /cam/publish"),
    (8889, "POST /cam/whep"),
    (8889, "POST /other/whip"),
    (9996, "GET /list?path=cam"),
    (9996, "GET /get?path=cam&start=2020-01-01T00:00:00Z&duration=1"),
    (9997, "GET /console/media/cam/index.m3u8"),
    (9997, "GET /console/media/cam/snapshot.mp4"),
    (9997, "POST /console/media/cam/whep"),
    (9997, "GET /console/playback/events?path=cam"),
];

/// Only the node's own machine may make these.
const ADMIN_REQUESTS: [(u16, &str); 4] = [
    (9997, "GET /v3/paths/list"),
    (9997, "GET /v3/recordings/list"),
    (9997, "GET /cluster/backup"),
    (9998, "GET /metrics"),
];

/// ffmpeg's output format for each stream protocol, and its URL.
const STREAM_URLS: [(&str, &str); 5] = [
    ("rtsp", "rtsp://HOST:8554/PATH"),
    ("rtsp", "rtsps://HOST:8322/PATH"),
    ("flv", "rtmp://HOST:1935/PATH"),
    ("flv", "rtmps://HOST:1936/PATH"),
    ("mpegts", "srt://HOST:8890?streamid=ACTION:PATH"),
];

#[test]
fn without_a_file() {
    with_node(None, |site| {
        site.assert_admits(true, false);
        let refused = ["203.0.113.5", "2001:db8::/64", "behind a proxy"];
        site.node.inside(|| problems::wait_start(api(), "networkRefused", &refused));
        assert!(site.process.log().contains("add 203.0.113.5 to the `ips` of the user `any`"));
        site.add_administrator();
        site.node.inside(|| problems::wait_end(api(), "networkRefused"));
    });
}

#[test]
fn with_a_file_of_only_paths() {
    with_node(Some("paths: {all_others: }"), |site| site.assert_admits(true, false));
}

/// The proxy's own address is on the list, and must not stand in for its clients.
#[test]
fn with_fewer_networks() {
    let file = "authInternalUsers:
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}, {action: publish}, {action: read}]}";
    with_node(Some(file), |site| {
        let proxy = SocketAddr::new(PUBLIC[0].parse().unwrap(), 8888 + PROXY_OFFSET);
        assert_eq!(site.stranger.inside(|| http::get(proxy, "/cam/")).unwrap().status, 401);
    });
}

#[test]
fn after_adding_an_administrator() {
    with_node(None, |site| {
        site.add_administrator();
        site.assert_admits(true, false);
        let hls = SocketAddr::new(PUBLIC[0].parse().unwrap(), 8888);
        let page =
            site.stranger.inside(|| http::fetch(hls, "GET", "/cam/", "Authorization: Bearer admin:secret\r\n", 30));
        assert_eq!(page.unwrap().status, 200, "a login works from anywhere");
    });
}

/// Adding a user stores the default entry, which must not let anybody past the tokens.
#[test]
fn with_internal_users_first() {
    let file = "authMethod: jwt\nauthJWTJWKS: http://127.0.0.1:9/\nauthInternalUsersFirst: yes";
    with_node(Some(file), |site| {
        site.add_administrator();
        site.assert_admits(false, false);
    });
}

#[test]
fn with_mediamtx_compatibility() {
    with_node(Some("compatibility: mediamtx"), |site| {
        site.add_administrator();
        site.assert_admits(true, true);
        site.node.inside(|| problems::wait_start(api(), "accessOpen", &["publish to and play back"]));
    });
}

#[test]
fn sources_that_listen() {
    let file = "paths:
  udp: {source: 'udp+mpegts://:7000'}
  srt: {source: 'srt://:7001?mode=listener'}
  named: {source: 'udp+mpegts://:7002?source=203.0.113.5'}
  secret: {source: 'srt://:7003?mode=listener&passphrase=for-the-encoder'}";
    with_node(Some(file), |site| {
        let send = |client: &Machine, url: String| {
            let mut command = Command::new(tools::ffmpeg());
            command.args(["-nostdin", "-loglevel", "error", "-re", "-stream_loop", "-1", "-i"]).arg(MEDIA.matroska());
            command.args(["-c", "copy", "-f", "mpegts", &url]);
            client.inside(|| Process::start("ffmpeg", command))
        };
        let urls =
            ["udp://HOST:7000", "srt://HOST:7001", "udp://HOST:7002", "srt://HOST:7003?passphrase=for-the-encoder"];
        let mut strangers = urls.map(|url| send(&site.stranger, url.replace("HOST", PUBLIC[0])));
        ["named", "secret"].into_iter().for_each(|path| site.wait_ready(path));
        assert!(!strangers[1].wait(30).success());
        site.node.inside(|| problems::wait_start(api(), "networkRefused", &["203.0.113.5"]));
        assert!(site.process.log().lines().any(|line| line.contains("client refused") && line.contains("path=udp")));
        assert!(!site.is_ready("udp") && !site.is_ready("srt"));

        let _neighbours = [urls[0], urls[1]].map(|url| send(&site.neighbour, url.replace("HOST", PRIVATE[0])));
        ["udp", "srt"].into_iter().for_each(|path| site.wait_ready(path));
    });
}

/// A node on its default ports, and two clients, each on a machine of its own.
struct Site {
    process: Process,
    folder: TempDir,
    node: Arc<Machine>,
    neighbour: Arc<Machine>,
    stranger: Arc<Machine>,
}

fn with_node(file: Option<&str>, test: impl FnOnce(&Site)) {
    namespace::alone(|| {
        let _limit = Deadline::seconds(240);
        let network = Network::of(3);
        let [node, neighbour, stranger] = [0, 1, 2].map(|number| network.machine(number));
        add_addresses(&node, &["fd00::1/64 nodad", "203.0.113.1/24", "2001:db8::1/64 nodad"]);
        add_addresses(&neighbour, &["fd00::2/64 nodad"]);
        add_addresses(&stranger, &["203.0.113.5/24", "2001:db8::5/64 nodad"]);

        let folder = TempDir::new().unwrap();
        certificate(folder.path());
        if let Some(text) = file {
            std::fs::write(folder.path().join("weft.yml"), text).unwrap();
        }
        let mut command = Command::new(tools::weft());
        command.args(["--data", "data"]).env("XDG_STATE_HOME", folder.path()).current_dir(folder.path());
        for key in ["playback=yes", "metrics=yes", "rtspEncryption=optional", "rtmpEncryption=optional"] {
            command.args(["--set", key]);
        }
        let (process, _nginx) = node.inside(|| {
            let process = Process::start("the node", command);
            wait::until("the node", 30, || http::get(api(), "/ready").ok().filter(|answer| answer.status == 200));
            (process, start_proxy(&folder))
        });
        test(&Site { process, folder, node, neighbour, stranger });
    });
}

fn add_addresses(machine: &Machine, addresses: &[&str]) {
    for address in addresses {
        machine
            .inside(|| tools::run(Command::new("ip").args(["address", "add", "dev", "mesh"]).args(address.split(' '))));
    }
}

fn start_proxy(folder: &TempDir) -> Process {
    let server = |port: u16| {
        format!(
            "server {{ listen [::]:{} ipv6only=off; location / {{ proxy_pass http://127.0.0.1:{port}; \
             proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; }} }}",
            port + PROXY_OFFSET
        )
    };
    let servers = [8888, 8889, 9996, 9997, 9998].map(server).concat();
    let first = SocketAddr::from(([127, 0, 0, 1], 8888 + PROXY_OFFSET));
    run_nginx(folder.path(), first, &format!("access_log off; {servers}"))
}

fn api() -> SocketAddr {
    API.parse().unwrap()
}

impl Site {
    fn send_as_owner(&self, method: &str, route: &str, body: &str) -> http::Answer {
        let token = std::fs::read_to_string(self.folder.path().join("data/api.token")).unwrap();
        let login = format!("Authorization: Bearer {}\r\n", token.trim());
        self.node.inside(|| http::send_with(method, api(), route, &login, body, Duration::from_secs(20))).unwrap()
    }

    fn is_ready(&self, path: &str) -> bool {
        self.send_as_owner("GET", &format!("/v3/paths/get/{path}"), "").json()["ready"] == true
    }

    fn wait_ready(&self, path: &str) {
        wait::until(format_args!("{path} to be ready"), 30, || self.is_ready(path).then_some(()));
    }

    fn add_administrator(&self) {
        let permissions = ["api", "read", "publish"].map(|action| json!({"action": action}));
        let user = json!({"user": "admin", "pass": "secret", "permissions": permissions});
        let answer = self.send_as_owner("POST", "/v3/config/internal-users/add", &user.to_string());
        assert_eq!(answer.status, 200, "{}", answer.body);
    }

    /// Sends every kind of request from both clients, without a login.
    fn assert_admits(&self, neighbour: bool, stranger: bool) {
        let _publisher =
            self.node.inside(|| ffmpeg::publish_tiny("rtsp://127.0.0.1:8554/cam?user=admin&pass=secret", 5));
        self.wait_ready("cam");
        for (client, hosts, is_admitted) in [(&self.neighbour, PRIVATE, neighbour), (&self.stranger, PUBLIC, stranger)]
        {
            for host in hosts.map(|host| host.parse().unwrap()) {
                client.inside(|| {
                    assert_http(host, is_admitted);
                    assert_streams(host, is_admitted);
                });
            }
        }
    }
}

fn assert_http(host: IpAddr, is_admitted: bool) {
    let media = MEDIA_REQUESTS.map(|request| (request, is_admitted));
    for ((port, request), is_admitted) in media.into_iter().chain(ADMIN_REQUESTS.map(|request| (request, false))) {
        let (method, target) = request.split_once(' ').unwrap();
        for server in [port, port + PROXY_OFFSET].map(|port| SocketAddr::new(host, port)) {
            let status = http::fetch(server, method, target, "Content-Type: application/sdp\r\n", 30).unwrap().status;
            // The offers are empty and nothing is recorded: 400 and 404 come after authentication.
            let expected: &[u16] = if is_admitted { &[200, 302, 400, 404] } else { &[401] };
            assert!(expected.contains(&status), "{request} at {server}: {status}");
        }
    }
}

fn assert_streams(host: IpAddr, is_admitted: bool) {
    let name = if host.is_ipv6() { format!("[{host}]") } else { host.to_string() };
    let clip = MEDIA.matroska();
    let mut clients = Vec::new();
    for (number, (format, url)) in STREAM_URLS.into_iter().enumerate() {
        let url = |action, path: &str| url.replace("HOST", &name).replace("ACTION", action).replace("PATH", path);
        let transport = if format == "rtsp" { "-rtsp_transport tcp" } else { "" };
        let reading = format!(
            "{transport} -analyzeduration 1 -i {} -map 0:a -c copy -frames:a 1 -f data -y /dev/null",
            url("read", "cam")
        );
        let own_path = format!("new/{}/{number}", name.replace([':', '[', ']'], ""));
        let publishing =
            format!("-i {} -c copy -t 0.2 {transport} -f {format} {}", clip.display(), url("publish", &own_path));
        for arguments in [reading, publishing] {
            let mut command = Command::new(tools::ffmpeg());
            command.args(["-nostdin", "-loglevel", "error"]).args(arguments.split_whitespace());
            clients.push((Process::start("ffmpeg", command), arguments));
        }
    }
    for (mut client, arguments) in clients {
        assert_eq!(client.wait(60).success(), is_admitted, "{arguments}: {}", client.log());
    }
}
