//! A working directory in which a node is started again and again, without privileges and with mounts of its own.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use weft_tests::process::Process;
use weft_tests::publisher::{self, Refused};
use weft_tests::server::{Ports, certificate};
use weft_tests::sys::{self, Signal};
use weft_tests::{http, tools, wait};

/// Without its capabilities, root obeys permissions like any other user.
pub(super) const UNPRIVILEGED: &str = "setpriv --bounding-set=-all --inh-caps=-all";

pub(super) struct Site {
    folder: TempDir,
    pub(super) ports: Ports,
}

/// The exit code and the log of a node that has not started.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) code: i32,
    pub(super) log: String,
}

/// Users who let only an encoder publish, and this machine use the API.
pub(super) fn users() -> Value {
    json!([
        {"user": "any", "ips": ["127.0.0.1"], "permissions": [{"action": "api"}]},
        {"user": "encoder", "pass": "secret", "permissions": [{"action": "publish"}]},
    ])
}

impl Site {
    /// Writes a `weft.yml` with `more` lines, which the node has to find by itself.
    pub(super) fn new(more: &str) -> Self {
        let site = Self { folder: TempDir::new().unwrap(), ports: Ports::free() };
        certificate(site.folder.path());
        fs::write(site.path("weft.yml"), site.ports.configuration(more)).unwrap();
        site
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Runs a script as root of a mount namespace. `$WEFT` is the program.
    pub(super) fn shell(&self, script: &str) -> Command {
        let mut command = sys::unshare();
        command.args(["--mount", "--", "sh", "-ec", script]).env("WEFT", tools::weft()).current_dir(self.folder.path());
        command.env("XDG_STATE_HOME", self.path("home"));
        // A node warns of this variable of the tests.
        command.env_remove("WEFT_FFMPEG9");
        command
    }

    pub(super) fn start(&self) -> Process {
        self.start_after("true", "").unwrap()
    }

    /// Runs a script, and then starts a node with these flags.
    pub(super) fn start_after(&self, script: &str, flags: &str) -> Result<Process, Refusal> {
        let mut node =
            Process::start("the node", self.shell(&format!("{script}\nexec {UNPRIVILEGED} \"$WEFT\" {flags}")));
        let status = wait::until("the node to serve or to exit", 30, || match node.ended() {
            Some(status) => Some(Some(status)),
            None => self.get("/v3/paths/list").map(|_| None),
        });
        match status {
            None => Ok(node),
            Some(status) => Err(Refusal { code: status.code().unwrap(), log: node.final_log() }),
        }
    }

    pub(super) fn api(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.api))
    }

    pub(super) fn get(&self, route: &str) -> Option<Value> {
        http::get(self.api(), route).ok().filter(|answer| answer.status == 200).map(|answer| answer.json())
    }

    pub(super) fn send(&self, method: &str, route: &str, body: &Value) -> http::Answer {
        http::send(method, self.api(), route, &body.to_string(), Duration::from_secs(20)).unwrap()
    }

    /// Changes global keys, and returns the status.
    pub(super) fn patch(&self, keys: &Value) -> u16 {
        self.send("PATCH", "/v3/config/global/patch", keys).status
    }

    pub(super) fn admits_strangers(&self) -> bool {
        match publisher::claim(SocketAddr::from(([127, 0, 0, 1], self.ports.rtsp)), "cam") {
            Ok(_) => true,
            Err(Refused::Status(401)) => false,
            Err(other) => panic!("an anonymous publisher got {other:?}"),
        }
    }
}

pub(super) fn stop(mut node: Process) {
    node.signal(Signal::Terminate);
    assert!(node.wait(15).success(), "{}", node.log());
}

impl Refusal {
    #[track_caller]
    pub(super) fn assert_says(&self, code: i32, words: &[&str]) {
        let has_words = self.log.lines().any(|line| words.iter().all(|word| line.contains(word)));
        assert!(self.code == code && has_words, "expected {code} and {words:?}, got {}:\n{}", self.code, self.log);
    }
}
