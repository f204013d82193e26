//! A cluster of local processes started by the tool, in a temporary folder that is removed afterwards.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::network::Network;
use super::ports::PortBlock;
use super::{ApiClient, Node, START_TIMEOUT, retry};
use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::experiment::guardian::{Guardian, Held, Undo};
use crate::experiment::schema::{Action, ClusterSpec, Experiment};
use crate::sys::disk::{self, Filler};
use crate::sys::process::{self, Signal};

/// Configuration keys of a node's listeners, in port order. The first two ports of a block are reserved for the mesh.
const LISTENERS: [&str; 11] =
    ["rtp", "rtcp", "api", "metrics", "rtsp", "rtmp", "hls", "webrtc", "webrtcLocalUDP", "srt", "playback"];

/// A folder beside those of the nodes, for `recordUploadPath`.
const STORAGE_FOLDER: &str = "storage";

pub(crate) struct LocalCluster {
    /// The binary used for the next node start.
    program: PathBuf,
    folder: PathBuf,
    variables: Vec<(&'static str, String)>,
    /// Whether each node's data folder is a small disk of its own.
    has_small_disks: bool,
    ports: BTreeMap<String, PortBlock>,
    pub(super) nodes: Vec<Arc<Node>>,
    processes: Mutex<BTreeMap<String, (Child, Held)>>,
    guardian: Guardian,
    /// Only set if the nodes run in namespaces.
    pub(super) network: Option<Network>,
}

impl LocalCluster {
    pub(super) fn start(
        weft: &Path,
        upgrade_to: Option<&Path>,
        experiment: &Experiment,
        guardian: &Guardian,
        collector: Option<String>,
        network: Option<Network>,
    ) -> Result<Self> {
        let (spec, variables) = (&experiment.cluster, variables(experiment, collector)?);
        let folder = temporary_folder(guardian)?;
        fs::create_dir(folder.join(STORAGE_FOLDER)).map_err(|error| format!("{}: {error}", folder.display()))?;
        let names = spec.names();
        let ports = names.iter().map(|name| Ok((name.clone(), PortBlock::reserve()?))).collect::<Result<_>>()?;
        let (nodes, processes, guardian) = (Vec::new(), Mutex::default(), guardian.clone());
        let (program, has_small_disks) = (weft.into(), experiment.has_action(Action::DiskFill));
        let mut this = Self { program, folder, variables, has_small_disks, ports, nodes, processes, guardian, network };

        let secret = format!("{:032x}", rand::random::<u128>());
        let configs: Vec<Value> =
            names.iter().enumerate().map(|(index, name)| this.config(index, name, spec)).collect();
        for (name, config) in names.iter().zip(&configs) {
            this.write(name, "cluster.key", &secret)?;
            this.write(name, "clock", "+0")?;
            this.write(name, "weft.yml", &format!("{config:#}"))?;
            if spec.is_founder(name) {
                this.spawn(name)?;
            }
        }
        let mut order: Vec<(&String, Value)> = names.iter().zip(configs).collect();
        // The founders come first, because the others need a token from them.
        order.sort_by_key(|(name, _)| !spec.is_founder(name));
        for (name, mut config) in order {
            if !spec.is_founder(name) {
                config["cluster"]["join"] =
                    retry(START_TIMEOUT, || this.join_token(&this.nodes[0], spec.is_edge(name)))?;
                this.write(name, "weft.yml", &format!("{config:#}"))?;
                this.spawn(name)?;
            }
            let mut node = this.await_node(config["apiAddress"].as_str().unwrap_or_default())?;
            node.labels.extend(spec.labels.get(name).cloned().unwrap_or_default());
            this.nodes.push(Arc::new(node));
        }
        this.nodes.sort_by(|one, other| one.name.cmp(&other.name));
        this.program = upgrade_to.unwrap_or(weft).into();
        Ok(this)
    }

    /// Returns the path of a file in a node's folder: `weft.yml`, `log`, `clock`, or a file in `data`.
    pub(crate) fn file(&self, node: &str, name: &str) -> PathBuf {
        self.folder.join(node).join(name)
    }

    pub(crate) fn read(&self, node: &str, name: &str) -> Result<String> {
        fs::read_to_string(self.file(node, name)).map_err(|error| format!("{name} of node {node}: {error}"))
    }

    /// Replaces a file atomically, because the node may be reading it.
    pub(crate) fn write(&self, node: &str, name: &str, text: &str) -> Result<()> {
        let (file, draft) = (self.file(node, name), self.file(node, &format!("{name}.draft")));
        let written = fs::create_dir_all(self.folder.join(node)).and_then(|()| fs::write(&draft, text));
        written.and_then(|()| fs::rename(draft, &file)).map_err(|error| format!("{}: {error}", file.display()))
    }

    /// Returns a client with the node's own token, for requests that need credentials.
    pub(crate) fn privileged_api(&self, node: &Node) -> Result<ApiClient> {
        let mut api = ApiClient::new(&node.api.base, &AccessArgs::default())?;
        api.url.user = None;
        api.url.token = Some(self.read(&node.name, "data/api.token")?.trim().to_owned());
        Ok(api)
    }

    /// Creates a token with which a node joins.
    pub(crate) fn join_token(&self, issuer: &Node, for_edge: bool) -> Result<Value> {
        // An upgrade starts with 0.5.0, for which `all` is the name of one path.
        let request = if for_edge { json!({"edge": true, "paths": ["*"]}) } else { Value::Null };
        Ok(self.privileged_api(issuer)?.send("POST", "/cluster/tokens", &request)?["token"].take())
    }

    pub(crate) fn pid(&self, node: &str) -> Result<u32> {
        Ok(self.processes.lock().get(node).map(|(child, _)| child.id()).ok_or("the node is not running")?)
    }

    /// The address of a node's relays on the loopback interface.
    pub(crate) fn relay_address(&self, node: &str) -> String {
        format!("127.0.0.1:{}", self.ports[node].port(1))
    }

    /// Fills the small disk of a node's data folder.
    pub(crate) fn fill_disk(&self, node: &str) -> Result<Filler> {
        Filler::create(self.pid(node)?, &self.file(node, "data"))
            .map_err(|error| format!("cannot fill the disk of node {node}: {error}"))
    }

    /// Kills all nodes, which also unblocks any clients waiting on them.
    pub(crate) fn stop(&self) {
        self.ports.keys().for_each(|node| self.end(node, Signal::Kill));
    }

    fn config(&self, index: usize, name: &str, spec: &ClusterSpec) -> Value {
        let host = self.network.as_ref().map_or("127.0.0.1", |network| network.management_address(name));
        let address = |block: &PortBlock, index| format!("{host}:{}", block.port(index));
        let founders = self.ports.iter().filter(|(name, _)| spec.is_founder(name));
        let peers: Vec<String> = founders.map(|(_, block)| address(block, 0)).collect();
        let mut config = json!({
            "chaos": true,
            "metrics": true,
            "metricsPerSession": false,
            "playback": true,
            "rtspTransports": ["tcp", "udp"],
            "webrtcIPsFromInterfaces": false,
            "webrtcAdditionalHosts": [host],
            "cluster": {
                "node": name,
                "zone": spec.zones.iter().cycle().nth(index).map_or("", String::as_str),
                "address": address(&self.ports[name], 0),
                "bootstrap": {"expect": peers.len(), "peers": peers, "secretFile": "cluster.key"},
            },
        });
        for (listener, index) in LISTENERS.iter().zip(2..) {
            config[format!("{listener}Address")] = address(&self.ports[name], index).into();
        }
        if let Some(network) = &self.network {
            network.configure(name, spec, &mut config);
        } else if spec.is_edge(name) {
            config["mode"] = "edge".into();
            config["cluster"] = json!({"node": name, "address": config["cluster"]["address"]});
        }
        for (key, value) in &spec.config {
            match (&mut config[key], value) {
                (Value::Object(own), Value::Object(more)) => own.extend(more.clone()),
                (own, value) => *own = value.clone(),
            }
        }
        config
    }

    pub(super) fn spawn(&self, node: &str) -> Result<()> {
        let log = || {
            File::options().create(true).append(true).open(self.file(node, "log")).map_err(|error| error.to_string())
        };
        let mut command = match self.has_small_disks {
            true => disk::with_small_disk(&self.program, Path::new("data"), disk::DISK_BYTES),
            false => Command::new(&self.program),
        };
        command.args(["--config", "weft.yml", "--data", "data"]).current_dir(self.folder.join(node));
        isolate(&mut command);
        command.envs(self.variables.clone()).stdin(Stdio::null()).stdout(log()?).stderr(log()?);
        let spawned = match &self.network {
            Some(network) => network.namespace(node).inside(|| process::spawn_detached(&mut command)).flatten(),
            None => process::spawn_detached(&mut command),
        };
        let child = spawned.map_err(|error| match self.has_small_disks {
            true => format!("cannot run unshare, which disk-fill needs: {error}"),
            false => format!("cannot run {}: {error}; specify the server with --weft", self.program.display()),
        })?;
        let held = self.guardian.hold(Undo::Kill(child.id()))?;
        let leftovers = process::libfaketime_files(child.id());
        self.processes.lock().insert(node.into(), (child, held));
        if self.variables.iter().any(|(name, _)| name.starts_with("FAKETIME")) {
            leftovers.into_iter().try_for_each(|file| self.guardian.hold(Undo::RemoveFile(file)).map(drop))?;
        }
        Ok(())
    }

    /// Waits for the node at `address`. If any node exits, fails immediately with that node's log.
    fn await_node(&self, address: &str) -> Result<Node> {
        retry(START_TIMEOUT, || {
            for (name, (child, _)) in self.processes.lock().iter_mut() {
                if let Ok(Some(status)) = child.try_wait() {
                    return Ok(Err(format!("node {name} exited ({status}):\n{}", self.read(name, "log")?.trim())));
                }
            }
            Node::discover(&format!("http://{address}"), &AccessArgs::default(), Some).map(Ok)
        })?
    }

    /// Signals the node's process. Returns false if it is not running.
    pub(super) fn signal(&self, node: &str, signal: Signal) -> bool {
        let running = |(child, _): &mut (Child, Held)| matches!(child.try_wait(), Ok(None)).then(|| child.id());
        self.processes.lock().get_mut(node).and_then(running).map(|pid| process::signal(pid, signal)).is_some()
    }

    /// Stops the node's process, if any, and waits for it to exit.
    pub(crate) fn end(&self, node: &str, signal: Signal) {
        self.signal(node, signal);
        let process = self.processes.lock().remove(node);
        if let Some((mut child, held)) = process {
            let _ = child.wait();
            held.release();
        }
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Creates a private folder, which the guardian removes.
pub(in crate::experiment) fn temporary_folder(guardian: &Guardian) -> Result<PathBuf> {
    let folder = std::env::temp_dir().join(format!("weft-chaos-{:016x}", rand::random::<u64>()));
    process::create_private_folder(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    guardian.hold(Undo::RemoveFolder(folder.clone()))?;
    Ok(folder)
}

/// Sets the environment of a local node.
pub(in crate::experiment) fn isolate(command: &mut Command) {
    // The operator's own variables would override the configuration.
    let is_setting = |name: &str| ["WEFT_", "MTX_", "RTSP_", "OTEL_"].iter().any(|prefix| name.starts_with(prefix));
    command.env_clear().envs(std::env::vars_os().filter(|(name, _)| !is_setting(&name.to_string_lossy())));
    // No load balancer has to notice a drain.
    command.env("WEFT_DRAINDELAY", "0s");
}

fn variables(experiment: &Experiment, collector: Option<String>) -> Result<Vec<(&'static str, String)>> {
    let mut variables = Vec::from_iter(collector.map(|url| ("OTEL_EXPORTER_OTLP_ENDPOINT", url)));
    if experiment.has_action(Action::ClockStep) {
        let library = process::libfaketime().ok_or("clock-step needs libfaketime: apt-get install libfaketime")?;
        variables.extend([("LD_PRELOAD", library.display().to_string()), ("FAKETIME_TIMESTAMP_FILE", "clock".into())]);
        variables.extend(
            ["FAKETIME_NO_CACHE", "FAKETIME_DONT_FAKE_MONOTONIC", "FAKETIME_DISABLE_SHM", "NO_FAKE_STAT"]
                .map(|name| (name, "1".into())),
        );
    }
    Ok(variables)
}
