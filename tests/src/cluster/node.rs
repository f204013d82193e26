//! One node of a cluster: a process, its ports, its folder.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::Timers;
use super::invariants::InvariantMonitor;
use crate::launcher::Launcher;
use crate::network::Machine;
use crate::process::Process;
use crate::server::Ports;
use crate::sys::Signal;
use crate::{http, ports, sys, wait};

/// The settings of a node.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    name: String,
    more: String,
    paths: String,
    zone: String,
    disk_megabytes: Option<u32>,
    machine: Option<Arc<Machine>>,
    all_protocols: bool,
    workers: usize,
    variables: Vec<(String, String)>,
}

impl Setup {
    /// A node with this label and the defaults.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), workers: 1, ..Self::default() }
    }

    /// A node with the defaults for each label.
    pub fn named(names: &[&str]) -> Vec<Self> {
        names.iter().map(|name| Self::new(name)).collect()
    }

    /// Runs the node on a simulated machine.
    #[must_use]
    pub fn on(mut self, machine: Arc<Machine>) -> Self {
        self.machine = Some(machine);
        self
    }

    /// Puts the data folder on a private tmpfs of this size, which is recreated at each start.
    #[must_use]
    pub const fn on_small_disk(mut self, megabytes: u32) -> Self {
        self.disk_megabytes = Some(megabytes);
        self
    }

    /// Also enables HLS, WebRTC and RTSP over UDP.
    #[must_use]
    pub const fn with_all_protocols(mut self) -> Self {
        self.all_protocols = true;
        self
    }

    /// Sets the zone.
    #[must_use]
    pub fn in_zone(mut self, zone: &str) -> Self {
        self.zone = format!("  zone: {zone}\n");
        self
    }

    /// Adds a line to the `cluster` section.
    #[must_use]
    pub fn in_cluster(mut self, line: &str) -> Self {
        self.zone += &format!("  {line}\n");
        self
    }

    /// Sets the host name advertised to clients.
    #[must_use]
    pub fn known_as(mut self, host: &str) -> Self {
        self.zone += &format!("  publicHost: '{host}'\n");
        self
    }

    /// Sets the number of workers. The default is one.
    #[must_use]
    pub const fn with_workers(mut self, workers: usize) -> Self {
        self.workers = workers;
        self
    }

    /// Adds a path with these keys.
    #[must_use]
    pub fn with_path(mut self, name: &str, keys: &str) -> Self {
        self.paths += &format!("  {name}: {{{keys}}}\n");
        self
    }

    /// Sets an environment variable.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Appends lines of YAML.
    #[must_use]
    pub fn with(mut self, more: &str) -> Self {
        self.more += more;
        self.more.push('\n');
        self
    }
}

/// A running or stopped node.
#[derive(Debug)]
pub struct Node {
    /// Its label.
    pub name: String,
    setup: Setup,
    launcher: Launcher,
    ports: Ports,
    mesh: u16,
    bootstrap: String,
    is_upgraded: bool,
    process: Option<Process>,
    past: String,
    monitor: InvariantMonitor,
}

/// The response timeout. A node without a quorum takes a moment to fall back to its local view.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(1500);

/// The timeout in seconds for retried requests, long enough for a busy machine.
const RETRY_SECONDS: u64 = 15;

impl Node {
    pub(super) fn new(setup: &Setup, timers: Timers, base: &Path, monitor: &InvariantMonitor) -> Self {
        // A label may be reused by a later node.
        let folder = tempfile::Builder::new().prefix(&setup.name).tempdir_in(base).expect("make a folder").keep();
        let mut launcher = Launcher { disk_megabytes: setup.disk_megabytes, ..Launcher::new(&folder) };
        let ports = Ports::free();
        if setup.all_protocols {
            enable_all_protocols(&mut launcher, ports);
        }
        // No load balancer has to notice a drain.
        launcher.set_variable("WEFT_DRAINDELAY", "0s");
        launcher.variables.extend(setup.variables.iter().cloned());
        Self {
            name: setup.name.clone(),
            setup: Setup { zone: setup.zone.clone() + timers.keys(), ..setup.clone() },
            launcher,
            ports,
            mesh: ports::tcp_and_udp(),
            bootstrap: String::new(),
            is_upgraded: false,
            process: None,
            past: String::new(),
            monitor: monitor.clone(),
        }
    }

    /// The node's mesh address.
    pub fn peer(&self) -> String {
        let host = self.setup.machine.as_ref().map_or(Ipv4Addr::LOCALHOST, |machine| machine.address());
        format!("{host}:{}", self.mesh)
    }

    /// Runs `work` on the node's machine.
    pub fn inside<R>(&self, work: impl FnOnce() -> R) -> R {
        match &self.setup.machine {
            Some(machine) => machine.inside(work),
            None => work(),
        }
    }

    /// Picks a new mesh port for the next start.
    pub fn change_mesh_port(&mut self) {
        self.mesh = ports::tcp_and_udp();
    }

    pub(super) fn bootstrap(&mut self, peers: &[String]) {
        let (expect, peers) = (peers.len(), peers.join("', '"));
        self.bootstrap = format!("  bootstrap: {{expect: {expect}, peers: ['{peers}'], secretFile: ../secret}}\n");
    }

    fn configuration(&self) -> String {
        let Self { name, bootstrap, .. } = self;
        let Setup { more, paths, zone, workers, .. } = &self.setup;
        let Ports { rtsp, rtmp, api, .. } = self.ports;
        let mesh = self.peer();
        format!(
            "logLevel: debug\napi: yes\napiAddress: 127.0.0.1:{api}\nworkers: {workers}\nchaos: yes\n\
             rtspTransports: [tcp]\nrtspAddress: 127.0.0.1:{rtsp}\nrtmpAddress: 127.0.0.1:{rtmp}\n\
             hls: no\nwebrtc: no\nsrt: no\nmoq: no\n{more}\
             cluster:\n  node: {name}\n  address: {mesh}\n{zone}{bootstrap}paths:\n{paths}  all_others:\n"
        )
    }

    /// Its data folder.
    pub fn data(&self) -> PathBuf {
        self.launcher.data()
    }

    /// Builds a `weft` command with the node's configuration and folder.
    pub fn command(&self) -> Command {
        let mut command = self.launcher.command(&self.configuration());
        command.envs(self.is_upgraded.then_some(("TEST_WEFT_NEXT_LEVEL", "1")));
        command.args(["--config", "weft.yml"]);
        command
    }

    /// Fills its small disk until nothing more fits, and uses up the space that the node has reserved.
    pub fn fill_disk(&self) {
        self.fill_free_space();
        std::fs::write(self.filler().with_file_name("reserve"), "").expect("empty the reserve");
        self.fill_free_space();
    }

    /// Fills its small disk as another program would.
    pub fn fill_free_space(&self) {
        let file = std::fs::File::options().append(true).create(true).open(self.filler());
        let mut file = file.expect("make a file on the small disk");
        // Use ever smaller writes to fill the last bytes.
        for bytes in [1 << 20, 1 << 12, 1] {
            let piece = vec![0; bytes];
            while file.write_all(&piece).is_ok() {}
        }
    }

    /// Frees the space again.
    pub fn free_disk(&self) {
        std::fs::remove_file(self.filler()).expect("the small disk was filled");
    }

    /// The path of the filler file from outside the node's mount namespace.
    fn filler(&self) -> PathBuf {
        let pid = self.process.as_ref().expect("the node runs").pid();
        sys::path_in_mounts_of(pid, &self.data().join("filler"))
    }

    /// Makes the node act as the next release, one level higher, from its next start. Requires a debug build.
    pub fn upgrade(&mut self) {
        self.is_upgraded = true;
    }

    /// Reverts to the current release from the next start.
    pub fn downgrade(&mut self) {
        self.is_upgraded = false;
    }

    /// Runs another program from the next start, or again the one under test.
    pub fn set_program(&mut self, program: Option<PathBuf>) {
        self.launcher.program = program;
    }

    /// Shifts the node's wall clock by this many days from its next start.
    pub fn shift_clock(&mut self, days: i64) {
        let library = super::shifted_clock::build(&self.launcher.folder, days);
        self.launcher.set_variable("LD_PRELOAD", &library.display().to_string());
    }

    /// Ends the shift of a running node's clock, as NTP would.
    pub fn set_clock(&self) {
        std::fs::remove_file(self.launcher.folder.join(super::shifted_clock::SOURCE_FILE)).expect("a shifted clock");
    }

    /// Starts the node without waiting. It is killed when the calling thread exits.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Like [`Self::start`], with extra arguments.
    pub fn start_with(&mut self, arguments: &[&str]) {
        self.end();
        let mut command = self.command();
        command.args(arguments);
        let observer = self.monitor.observer(&self.name);
        self.process = Some(self.inside(|| Process::observed(format!("node {}", self.name), command, observer)));
    }

    fn end(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.signal(Signal::Kill);
            process.wait(10);
            let _ = writeln!(self.past, "{}\n[killed]", process.log());
        }
    }

    /// Sends SIGKILL and returns when it was sent.
    pub fn kill(&mut self) -> Instant {
        let at = Instant::now();
        self.end();
        at
    }

    /// Sends SIGSTOP and returns when it was sent.
    pub fn freeze(&self) -> Instant {
        self.signal(Signal::Stop)
    }

    /// Sends SIGCONT and returns when it was sent.
    pub fn thaw(&self) -> Instant {
        self.signal(Signal::Continue)
    }

    /// Sends SIGTERM and waits for the node to exit.
    pub fn terminate(&mut self) {
        self.signal(Signal::Terminate);
        if let Some(process) = &mut self.process {
            process.wait(15);
        }
        self.end();
    }

    fn signal(&self, signal: Signal) -> Instant {
        self.process.as_ref().expect("the node runs").signal(signal);
        Instant::now()
    }

    /// Deletes the node's data. The node must be stopped.
    pub fn wipe(&self) {
        assert!(self.process.is_none(), "{} runs", self.name);
        std::fs::remove_dir_all(self.data()).expect("delete the data folder");
    }

    /// Whether it was started and not ended by the test.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    pub(super) fn is_standalone(&self) -> bool {
        self.setup.more.contains("mode: standalone")
    }

    /// The process of a running node.
    pub fn running(&self) -> &Process {
        self.process.as_ref().expect("the node runs")
    }

    /// Waits for a panic, which then does not fail the test.
    pub fn expect_panic(&mut self, seconds: u64) {
        self.process.as_mut().expect("the node runs").expect_panic(seconds);
    }

    /// Returns the log if the node has exited on its own.
    pub fn ended(&mut self) -> Option<String> {
        self.process.as_mut()?.ended()?;
        Some(self.log())
    }

    /// The log of all runs of this node.
    pub fn log(&self) -> String {
        let now = self.process.as_ref().map(Process::log).unwrap_or_default();
        format!("{}{now}", self.past)
    }

    /// The RTSP address.
    pub fn rtsp_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.rtsp))
    }

    /// The RTMP address.
    pub fn rtmp_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.rtmp))
    }

    /// Restarts the node so that WebRTC offers the machine's other addresses. Firefox does not use loopback for media.
    pub fn offer_all_addresses(&mut self) {
        let port = self.all_ports().ice;
        self.launcher.set_variable("WEFT_WEBRTCLOCALUDPADDRESS", &format!(":{port}"));
        self.launcher.set_variable("WEFT_WEBRTCIPSFROMINTERFACES", "yes");
        self.terminate();
        self.start();
    }

    fn all_ports(&self) -> Ports {
        assert!(self.setup.all_protocols, "{} needs `with_all_protocols`", self.name);
        self.ports
    }

    /// The HLS address. Requires [`Setup::with_all_protocols`].
    pub fn hls_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.all_ports().hls))
    }

    /// The WebRTC HTTP address. Requires [`Setup::with_all_protocols`].
    pub fn webrtc_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.all_ports().webrtc))
    }

    /// The address of the API.
    pub fn api_address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports.api))
    }

    /// Fetches JSON from the API. Returns `None` on a timeout or an error.
    pub fn get(&self, path: &str) -> Option<Value> {
        serde_json::from_str(&self.answer(path).filter(|answer| answer.status == 200)?.body).ok()
    }

    /// Like [`Self::get`], but retries until the node responds.
    pub fn ask(&self, path: &str) -> Value {
        wait::until(self.wait_message(path), RETRY_SECONDS, || self.get(path))
    }

    fn wait_message(&self, path: &str) -> impl std::fmt::Display {
        std::fmt::from_fn(move |f| write!(f, "{} to answer {path}; it said:\n{}", self.name, self.log()))
    }

    /// Sends a JSON request to the API.
    pub fn send(&self, method: &str, path: &str, body: &Value) -> http::Answer {
        let limit = Duration::from_secs(10);
        let answer = self.inside(|| http::send(method, self.api_address(), path, &body.to_string(), limit));
        answer.unwrap_or_else(|error| panic!("{method} {path}: {error}; {} said:\n{}", self.name, self.log()))
    }

    /// Like [`Self::send`], with the token from the node's data folder.
    pub fn send_as_owner(&self, method: &str, path: &str, body: &Value) -> http::Answer {
        let headers = self.launcher.authorization().expect("read the API token");
        let limit = Duration::from_secs(20);
        let answer =
            self.inside(|| http::send_with(method, self.api_address(), path, &headers, &body.to_string(), limit));
        answer.unwrap_or_else(|error| panic!("{method} {path}: {error}; {} said:\n{}", self.name, self.log()))
    }

    /// The cluster as it sees it.
    pub fn status(&self) -> Option<Value> {
        self.get("/cluster/status")
    }

    /// The status code of `/ready`.
    pub fn ready(&self) -> Option<u16> {
        self.answer("/ready").map(|answer| answer.status)
    }

    /// Sends a GET request and returns the response, if it arrives in time.
    pub fn answer(&self, path: &str) -> Option<http::Answer> {
        self.inside(|| http::send("GET", self.api_address(), path, "", RESPONSE_TIMEOUT)).ok()
    }

    /// Like [`Self::ready`], but retries until the node responds.
    pub fn ask_ready(&self) -> u16 {
        wait::until(self.wait_message("/ready"), RETRY_SECONDS, || self.ready())
    }

    /// Creates a join token for one node.
    pub fn token(&self, seconds: u64) -> String {
        let answer = self.send_as_owner("POST", "/cluster/tokens", &json!({"validForSeconds": seconds}));
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.json()["token"].as_str().expect("a token").to_owned()
    }

    /// Blocks all traffic to and from `peer` (a label, or `*`) for a minute or until [`Self::heal`].
    pub fn cut_off(&self, peer: &str) {
        let fault = json!({"peer": peer, "partition": true, "durationSeconds": 60});
        self.inject(&fault);
    }

    /// Delays outgoing mesh traffic for five minutes or until [`Self::heal`].
    pub fn delay(&self, milliseconds: u64) {
        let fault = json!({"peer": "*", "direction": "out", "delayMs": milliseconds, "durationSeconds": 300});
        self.inject(&fault);
    }

    /// Delays each disk write for five minutes or until [`Self::heal`].
    pub fn slow_disk(&self, milliseconds: u64) {
        self.inject(&json!({"peer": "*", "plane": "disk", "delayMs": milliseconds, "durationSeconds": 300}));
    }

    /// Makes the very next durable write fail. On a real full disk, the log's file may have free pages left.
    pub fn fail_writes(&self) {
        self.inject(&json!({"peer": "*", "plane": "disk", "diskFull": true, "durationSeconds": 300}));
    }

    /// Limits the bandwidth from `peer` for ten minutes or until [`Self::heal`].
    pub fn limit_bandwidth(&self, peer: &str, bits_per_second: u64) {
        let bandwidth = json!({"bitsPerSecond": bits_per_second, "queueBytes": 64_000});
        let fault = json!({"peer": peer, "direction": "in", "bandwidth": bandwidth, "durationSeconds": 600});
        self.inject(&fault);
    }

    fn inject(&self, fault: &Value) {
        let answer = self.send("POST", "/cluster/faults", fault);
        assert_eq!(answer.status, 200, "{}", answer.body);
    }

    /// Removes all injected faults.
    pub fn heal(&self) {
        assert_eq!(self.send("DELETE", "/cluster/faults", &Value::Null).status, 204);
    }
}

/// Enables HLS, WebRTC and RTSP over UDP with variables, which override the file.
fn enable_all_protocols(launcher: &mut Launcher, ports: Ports) {
    let at = |port: u16| format!("127.0.0.1:{port}");
    for (name, value) in [
        ("WEFT_HLS", "yes"),
        ("WEFT_HLSADDRESS", &at(ports.hls)),
        ("WEFT_WEBRTC", "yes"),
        ("WEFT_WEBRTCADDRESS", &at(ports.webrtc)),
        ("WEFT_WEBRTCLOCALUDPADDRESS", &at(ports.ice)),
        ("WEFT_WEBRTCIPSFROMINTERFACES", "no"),
        ("WEFT_WEBRTCADDITIONALHOSTS", "127.0.0.1"),
        ("WEFT_RTSPTRANSPORTS", "tcp,udp"),
        ("WEFT_RTPADDRESS", &at(ports.rtp)),
        ("WEFT_RTCPADDRESS", &at(ports.rtp + 1)),
    ] {
        launcher.set_variable(name, value);
    }
}
