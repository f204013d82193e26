//! The machines of a drill: folders with a process each. All that is done to them is noted as a shell command.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::step::{CORES, EDGE, POOL};
use super::transcript::Transcript;
use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::experiment::guardian::{Guardian, Held, Undo};
use crate::experiment::target::ports::PortBlock;
use crate::experiment::target::{ApiClient, isolate, retry, temporary_folder};
use crate::sys::disk::SharedDisk;
use crate::sys::process::{self, Signal};
use crate::sys::stalls::Stalls;

/// How long a client waits for frames or footage.
pub(super) const CLIENT_TIMEOUT: Duration = Duration::from_secs(15);

/// A change may wait a minute for its commit.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(90);

/// This is longer than a stream's log keeps frames for live readers.
pub(super) const DISK_PAUSE: Duration = Duration::from_secs(10);

/// The index of each port in a machine's block.
#[derive(Clone, Copy)]
pub(super) enum Listener {
    Mesh = 0,
    Relay = 1,
    Api = 2,
    Rtsp = 3,
    Playback = 4,
    /// The pages over TCP, and WebTransport over UDP.
    MoqWeb = 5,
    Moq = 6,
}

pub(super) struct Machines {
    pub(super) folder: PathBuf,
    /// The administrator's password.
    pub(super) password: String,
    pub(super) transcript: Transcript,
    ports: BTreeMap<&'static str, PortBlock>,
    processes: BTreeMap<String, (Child, Held)>,
    stalls: Option<Stalls>,
    disk: Option<SharedDisk>,
    guardian: Guardian,
}

impl Machines {
    pub(super) fn new() -> Result<Self> {
        let guardian = Guardian::start(&AccessArgs::default())?;
        let ports = CORES
            .into_iter()
            .chain(POOL)
            .chain([EDGE])
            .map(|name| Ok((name, PortBlock::reserve()?)))
            .collect::<Result<_>>()?;
        let password = format!("{:016x}", rand::random::<u64>());
        let mut this = Self {
            folder: temporary_folder(&guardian)?,
            password,
            transcript: Transcript::default(),
            ports,
            processes: BTreeMap::new(),
            stalls: None,
            disk: None,
            guardian,
        };
        this.write("login", &this.admin())?;
        Ok(this)
    }

    pub(super) fn admin(&self) -> String {
        format!("admin:{}", self.password)
    }

    pub(super) fn address(&self, node: &str, listener: Listener) -> String {
        format!("127.0.0.1:{}", self.ports[node].port(listener as u16))
    }

    /// The keys of a node's file that concern only that machine.
    pub(super) fn node_keys(&self, node: &str, mode: &str) -> Value {
        json!({
            "mode": mode, "dataDir": "data", "chaos": true, "playback": true, "moq": true,
            "rtmp": false, "hls": false, "webrtc": false, "srt": false, "rtspTransports": ["tcp"],
            "apiAddress": self.address(node, Listener::Api),
            "rtspAddress": self.address(node, Listener::Rtsp),
            "playbackAddress": self.address(node, Listener::Playback),
            "moqHTTP2Address": self.address(node, Listener::MoqWeb),
            "moqHTTP3Address": self.address(node, Listener::MoqWeb),
            "moqQUICAddress": self.address(node, Listener::Moq),
            "cluster": {"node": node, "address": self.address(node, Listener::Mesh)},
        })
    }

    /// Changes files, as `command` would. `change` gets the folder of the drill.
    pub(super) fn change_files(&mut self, command: String, change: impl FnOnce(&Path) -> io::Result<()>) -> Result<()> {
        let changed = change(&self.folder).map_err(|error| format!("{command:.60}: {error}"));
        self.transcript.push(command);
        changed
    }

    pub(super) fn create_folder(&mut self, name: &str) -> Result<()> {
        self.change_files(format!("mkdir -p {name}"), |root| fs::create_dir_all(root.join(name)))
    }

    /// Mounts a small disk for all later processes. Returns the path by which this process reaches it.
    pub(super) fn mount_disk(&mut self, name: &str, bytes: u64) -> Result<PathBuf> {
        self.create_folder(name)?;
        self.transcript.push(format!("mount -t tmpfs -o size={bytes} tmpfs {name}"));
        let disk = SharedDisk::mount(&self.folder.join(name), bytes)
            .map_err(|error| format!("cannot mount a small disk, which needs root or user namespaces: {error}"))?;
        Ok(self.disk.insert(disk).root.clone())
    }

    pub(super) fn remove_folder(&mut self, name: &str) -> Result<()> {
        self.change_files(format!("rm -r {name}"), |root| fs::remove_dir_all(root.join(name)))
    }

    pub(super) fn rename(&mut self, name: &str, to: &str) -> Result<()> {
        self.change_files(format!("mv {name} {to}"), |root| fs::rename(root.join(name), root.join(to)))
    }

    pub(super) fn write(&mut self, name: &str, text: &str) -> Result<()> {
        self.change_files(format!("echo '{text}' > {name}"), |root| {
            fs::write(root.join("draft"), text).and_then(|()| fs::rename(root.join("draft"), root.join(name)))
        })
    }

    pub(super) fn start(&mut self, program: &Path, node: &str, token: Option<&str>) -> Result<()> {
        let join = token.map(|token| format!("--join {token}")).unwrap_or_default();
        self.transcript.push(format!(
            "(cd {node} && exec {}{}) & {node}=$!",
            program.display(),
            token.map_or("", |_| " --join $token")
        ));
        let process = self.spawn(program, node, &join, &format!("{node}.log"))?;
        self.processes.insert(node.to_owned(), process);
        Ok(())
    }

    pub(super) fn stop(&mut self, node: &str, signal: Signal) {
        if let Some(mut process) = self.processes.remove(node) {
            self.transcript
                .push(format!("kill {}${node}; wait ${node}", if matches!(signal, Signal::Kill) { "-9 " } else { "" }));
            if matches!(process.0.try_wait(), Ok(None)) {
                process::signal(process.0.id(), signal);
            }
            finish(process);
        }
    }

    /// Makes a node stall again and again.
    pub(super) fn begin_stalls(&mut self, node: &str) {
        let stalls = format!("while sleep 0.4; do kill -STOP ${node}; sleep 0.2; kill -CONT ${node}; done & stalls=$!");
        self.transcript.push(stalls);
        self.stalls = self.processes.get(node).map(|(child, _)| Stalls::begin(child.id()));
    }

    pub(super) fn end_stalls(&mut self, node: &str) {
        self.transcript.push(format!("kill $stalls; kill -CONT ${node}"));
        self.stalls = None;
    }

    /// Makes the writes of a node wait, from now for [`DISK_PAUSE`].
    pub(super) fn pause_disk(&mut self, node: &str) -> Result<()> {
        let seconds = DISK_PAUSE.as_secs();
        let fault = json!({"plane": "disk", "peer": "*", "delayMs": seconds * 1000, "durationSeconds": seconds});
        self.send(node, &self.admin(), "POST /cluster/faults", &fault).map(drop)
    }

    pub(super) fn is_started(&self, node: &str) -> bool {
        self.processes.contains_key(node)
    }

    /// Runs a command in a machine's folder, and returns its output.
    pub(super) fn run(&mut self, program: &Path, node: &str, arguments: &str) -> Result<String> {
        let command = format!("(cd {node} && {} {})", program.display(), arguments.replace('*', "\\*"));
        self.transcript.push(command.clone());
        let _ = fs::remove_file(self.folder.join("output"));
        let has_succeeded = finish(self.spawn(program, node, arguments, "output")?);
        let output = fs::read_to_string(self.folder.join("output")).unwrap_or_default();
        if has_succeeded { Ok(output) } else { Err(format!("{command} failed: {}", output.trim())) }
    }

    /// Sends a change to a node's API as a user.
    pub(super) fn send(&mut self, node: &str, login: &str, request: &str, body: &Value) -> Result<Value> {
        let (method, route) = request.split_once(' ').unwrap_or_default();
        let client = self.client(node, Listener::Api, Some(login))?;
        let data = if body.is_null() { String::new() } else { format!(" -d '{body}'") };
        let option = if login.contains(':') {
            format!("-u {login}")
        } else {
            format!("--oauth2-bearer $(cat {node}/data/api.token)")
        };
        self.transcript.push(format!("curl {option} -X {method} '{}{route}'{data}", client.base));
        let response = client.request(method, route, body, COMMAND_TIMEOUT)?;
        match response.status {
            200..300 => Ok(serde_json::from_slice(&response.body).unwrap_or_default()),
            status => Err(format!("{request} got {status} {}", String::from_utf8_lossy(&response.body))),
        }
    }

    /// Reads from a node's API as the administrator.
    pub(super) fn get(&self, node: &str, route: &str) -> Result<Value> {
        self.client(node, Listener::Api, Some(&self.admin()))?
            .get(route)
            .map_err(|error| format!("node {node}: {error}"))
    }

    /// The node lists a path's footage for this, so it gets as long as any other request for footage.
    pub(super) fn gaps(&self, node: &str, path: &str) -> Result<Value> {
        let api = self.client(node, Listener::Api, Some(&self.admin()))?;
        api.get_within(&format!("/v3/recordings/gaps/{path}"), CLIENT_TIMEOUT)
    }

    /// `login` is a user and a password, or else a token.
    pub(super) fn client(&self, node: &str, listener: Listener, login: Option<&str>) -> Result<ApiClient> {
        let mut client = ApiClient::new(&format!("http://{}", self.address(node, listener)), &AccessArgs::default())?;
        client.url.user = login.filter(|login| login.contains(':')).map(str::to_owned);
        client.url.token = login.map(str::to_owned);
        Ok(client)
    }

    pub(super) fn logs(&self) -> Vec<(String, String)> {
        let read =
            |node: &&str| Some(((*node).to_owned(), fs::read_to_string(self.folder.join(format!("{node}.log"))).ok()?));
        self.ports.keys().filter_map(read).collect()
    }

    fn spawn(&self, program: &Path, node: &str, arguments: &str, log: &str) -> Result<(Child, Held)> {
        let log =
            || File::options().create(true).append(true).open(self.folder.join(log)).map_err(|error| error.to_string());
        let mut command = match &self.disk {
            Some(disk) => disk.command(program, &self.folder.join(node)),
            None => Command::new(program),
        };
        isolate(&mut command);
        command.args(arguments.split_whitespace()).current_dir(self.folder.join(node));
        let child = process::spawn_detached(command.stdin(Stdio::null()).stdout(log()?).stderr(log()?));
        let child = child.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
        let held = self.guardian.hold(Undo::Kill(child.id()))?;
        Ok((child, held))
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        self.stalls = None;
        CORES.into_iter().chain(POOL).chain([EDGE]).for_each(|node| self.stop(node, Signal::Kill));
    }
}

/// Waits for a process, and kills it if it hangs. Returns whether it has succeeded.
fn finish((mut child, held): (Child, Held)) -> bool {
    let status = retry(COMMAND_TIMEOUT, || child.try_wait().ok().flatten().ok_or_else(String::new));
    let _ = child.kill().and_then(|()| child.wait());
    held.release();
    status.is_ok_and(|status| status.success())
}
