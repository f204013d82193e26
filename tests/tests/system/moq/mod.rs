//! Media over QUIC, with moq-rs, browsers and other nodes.

mod access;
mod browsers;
mod load;
mod media;
mod ports;
mod upstream;

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use weft_tests::cluster::Setup;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{http, tools, wait};

/// Makes ffmpeg write what `publish` takes as CMAF.
pub(crate) const FRAGMENTED: &str = "-f mp4 -movflags empty_moov+separate_moof+default_base_moof -frag_duration 100000";

/// The ports of a node's MoQ server.
#[derive(Clone, Copy)]
pub(crate) struct MoqPorts {
    /// The pages and WebTransport.
    web: u16,
    pub(crate) quic: u16,
}

impl MoqPorts {
    pub(crate) fn free() -> Self {
        Self { web: weft_tests::ports::tcp_and_udp(), quic: weft_tests::ports::udp() }
    }

    fn keys(self) -> [(&'static str, String); 4] {
        let at = |port| format!("127.0.0.1:{port}");
        [
            ("moq", "yes".to_owned()),
            ("moqHTTP2Address", at(self.web)),
            ("moqHTTP3Address", at(self.web)),
            ("moqQUICAddress", at(self.quic)),
        ]
    }

    fn configuration(self, ports: &weft_tests::server::Ports, more: &str, paths: &str) -> String {
        let keys = self.keys().map(|(key, value)| format!("{key}: {value}\n")).concat();
        ports.configuration(more).replace("moq: no\n", &keys) + paths
    }

    fn server(more: &str, paths: &str) -> (Server, Self) {
        let own = Self::free();
        (Server::configured(|ports| own.configuration(ports, more, paths)), own)
    }

    pub(crate) fn enable(self, setup: Setup) -> Setup {
        let variables = self.keys().into_iter();
        variables
            .fold(setup, |setup, (key, value)| setup.with_variable(&format!("WEFT_{}", key.to_uppercase()), &value))
    }

    fn webtransport(self, path: &str) -> String {
        format!("https://127.0.0.1:{}/{path}", self.web)
    }

    fn native(self, path: &str) -> String {
        format!("moqt://127.0.0.1:{}/{path}", self.quic)
    }

    fn fingerprint(self) -> String {
        let address = SocketAddr::from(([127, 0, 0, 1], self.web));
        http::fetch(address, "GET", "/certificate.sha256", "", 20).unwrap().text()
    }
}

fn peer_script() -> String {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("kit/clients/moq_peer.py").display().to_string()
}

/// Reads with moq-rs, which prints a line for each frame.
pub(crate) fn read(url: &str, name: &str) -> Process {
    let mut command = Command::new(tools::python());
    command.args([&peer_script(), "read", url, name]);
    Process::start("moq-rs", command)
}

/// Publishes with moq-rs what ffmpeg writes with these arguments.
pub(crate) fn publish(verb: &str, url: &str, encoding: &str) -> Process {
    let sources = "-re -f lavfi -i testsrc2=size=160x96:rate=25 -f lavfi -i sine=sample_rate=48000";
    let script = format!(r#"exec "$0" "$1" {verb} "$2" < <("$3" -v error -nostdin {sources} -g 25 {encoding} -)"#);
    let mut command = Command::new("bash");
    command.args(["-c", &script]).arg(tools::python()).args([&peer_script(), url]).arg(tools::ffmpeg());
    Process::start("moq-rs", command)
}

/// The lines that a reader has printed for a track.
fn items(log: &str, track: &str) -> Vec<Value> {
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["track"] == track).collect()
}

/// Waits until a reader has this many more items of a track, and returns all.
fn wait_items(reader: &mut Process, track: &str, count: usize) -> Vec<Value> {
    let wanted = items(&reader.log(), track).len() + count;
    reader.wait_output(format_args!("{count} items of {track}"), 40, |log| items(log, track).len() >= wanted);
    items(&reader.log(), track)
}

fn sessions(server: &Server) -> Vec<Value> {
    server.api("/v3/moqsessions/list").json()["items"].as_array().unwrap().clone()
}

fn wait_session(server: &Server, what: &str, is: impl Fn(&Value) -> bool) -> Value {
    wait::until(what, 20, || sessions(server).into_iter().find(&is))
}
