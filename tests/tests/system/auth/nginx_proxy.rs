//! Access through a real nginx, depending on the headers that it sets and those that the client forges.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{namespace, ports, tools, wait};

use crate::recording::playback_address;

/// An address with all permissions, like localhost.
const ALLOWED_IP: &str = "192.0.2.1";
const OTHER_IP: &str = "192.0.2.9";

const FORWARDED_FOR: &str = "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;";
const REAL_IP: &str = "proxy_set_header X-Real-IP $remote_addr;";
const BOTH: &str =
    "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; proxy_set_header X-Real-IP $remote_addr;";
const NEITHER: &str = "";
const NEITHER_OVER_HTTP_1_1: &str = "proxy_http_version 1.1;";

/// The columns of the tables: a client's address, and the header that it sends itself.
const CLIENTS: [(&str, &str); 6] = [
    (ALLOWED_IP, "X-None: 1"),
    (OTHER_IP, "X-None: 1"),
    (OTHER_IP, "X-Forwarded-For: 192.0.2.1"),
    (OTHER_IP, "X-Real-IP: 192.0.2.1"),
    (OTHER_IP, "X-Forwarded-For: 127.0.0.1"),
    (OTHER_IP, "X-Real-IP: 127.0.0.1"),
];

#[test]
fn access_through_nginx_by_default() {
    assert_admitted(
        "",
        &[
            (FORWARDED_FOR, [true, false, false, false, false, false]),
            (REAL_IP, [true, false, false, false, false, false]),
            (BOTH, [true, false, false, false, false, false]),
            // If a trusted proxy forwards the client's header unchanged, the node cannot tell that the client set it.
            (NEITHER, [false, false, true, true, false, false]),
        ],
    );
}

#[test]
fn access_through_nginx_with_named_header() {
    assert_admitted(
        "clientAddressHeader: X-Real-IP",
        &[
            (REAL_IP, [true, false, false, false, false, false]),
            (BOTH, [true, false, false, false, false, false]),
            (NEITHER_OVER_HTTP_1_1, [false, false, false, true, false, false]),
        ],
    );
}

/// Each row holds nginx's directives and which of [`CLIENTS`] are admitted to HLS, WHEP, WHIP, playback and the API.
fn assert_admitted(keys: &str, table: &[(&str, [bool; 6])]) {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        for address in [ALLOWED_IP, OTHER_IP] {
            tools::run(Command::new("ip").args(["address", "add", address, "dev", "lo"]));
        }
        let (playback, playback_keys) = playback_address();
        // The harness polls the API directly, from an address that must not be the proxy's.
        let trusted = ["hls", "webrtc", "playback", "api"].map(|server| format!("{server}TrustedProxies: [127.0.0.2]"));
        let server = Server::with(&format!(
            "{keys}\n{playback_keys}{}\nauthInternalUsers: [{{user: any, ips: [127.0.0.0/8, {ALLOWED_IP}], permissions: \
             [{{action: publish}}, {{action: read}}, {{action: playback}}, {{action: api}}]}}]",
            trusted.join("\n")
        ));
        for (directives, expected) in table {
            let (_nginx, address) = start_nginx(&server, playback, directives);
            for (client, expected) in CLIENTS.into_iter().zip(expected) {
                // The path has no stream and the offers are empty: 400 and 404 come after authentication.
                for (target, admitted) in [
                    ("hls/cam/index.m3u8", "302"),
                    ("webrtc/cam/whep", "400"),
                    ("webrtc/cam/whip", "400"),
                    ("playback/list?path=cam", "404"),
                    ("api/v3/paths/list", "200"),
                ] {
                    let expected = if *expected { admitted } else { "401" };
                    assert_eq!(
                        status(address, target, client),
                        expected,
                        "{target}, {client:?}, nginx has {directives:?}"
                    );
                }
            }
        }
    });
}

pub(crate) fn start_nginx(server: &Server, playback: SocketAddr, directives: &str) -> (Process, SocketAddr) {
    let address = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let upstreams = [
        ("hls", server.hls_address()),
        ("webrtc", server.webrtc_address()),
        ("playback", playback),
        ("api", server.api_address()),
    ];
    let locations = upstreams.map(|(name, to)| format!("location /{name}/ {{ proxy_pass http://{to}/; }}")).concat();
    let http = format!("access_log off; server {{ listen {address}; proxy_bind 127.0.0.2; {directives} {locations} }}");
    (run_nginx(server.folder(), address, &http), address)
}

/// Runs nginx in a folder with this content of its `http` block, and waits until it listens on `address`.
pub(crate) fn run_nginx(folder: &Path, address: SocketAddr, http: &str) -> Process {
    let folders =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path .;")).concat();
    let configuration =
        format!("daemon off; master_process off; user root; pid nginx.pid; events {{}} http {{ {folders} {http} }}");
    std::fs::write(folder.join("nginx.conf"), configuration).unwrap();
    let mut command = Command::new("/usr/sbin/nginx");
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder);
    let mut nginx = Process::start("nginx", command);
    wait::until("nginx to listen", 20, || {
        nginx.assert_running();
        TcpStream::connect(address).ok()
    });
    nginx
}

fn status(nginx: SocketAddr, target: &str, (source, header): (&str, &str)) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "--interface", source, "-H", header]);
    if target.starts_with("webrtc") {
        curl.args(["-H", "Content-Type: application/sdp", "-d", "v=0"]);
    }
    tools::run(curl.arg(format!("http://{nginx}/{target}")))
}
