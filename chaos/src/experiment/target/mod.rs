//! Experiment targets: local processes, with or without network namespaces, containers, pods, or any cluster reachable
//! through its API.

mod api;
mod compose;
mod kubernetes;
mod line;
mod local;
mod network;
mod node;
pub(crate) mod ports;
mod remote;

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) use self::api::ApiClient;
pub(super) use self::api::{ClusterStatus, PathStatus};
pub(super) use self::local::LocalCluster;
use self::network::Network;
pub(super) use self::node::Node;
use super::Result;
use super::guardian::{Guardian, Held};
use super::schema::{Action, Experiment, keyword};
use crate::access::AccessArgs;
use crate::sys::process;

/// Time to wait for a node to start. It is generous because a pod may have to be scheduled first.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// A running cluster.
pub(super) trait Target: Send + Sync {
    /// Returns the nodes, sorted by name. Addresses may change when a node restarts.
    fn nodes(&self) -> Vec<Arc<Node>>;

    /// Stops a node's process. The returned undo action restores it if the tool dies.
    fn interrupt(&self, node: &str, how: Interruption) -> Result<Option<Held>>;

    /// Resumes or restarts an interrupted node.
    fn restore(&self, node: &str, from: Interruption) -> Result<()>;

    /// Returns the local cluster, for faults that need access to a node's files.
    fn local(&self) -> Option<&LocalCluster> {
        None
    }

    /// Returns the network of nodes that run in namespaces.
    fn network(&self) -> Result<&Network> {
        self.local().and_then(|local| local.network.as_ref()).ok_or_else(|| "this requires --namespaces".into())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    Kill,
    Terminate,
    Pause,
}

/// A target as specified on the command line.
#[derive(Clone, Debug)]
pub(super) enum TargetSpec {
    Local { weft: PathBuf, upgrade_to: Option<PathBuf>, in_namespaces: bool },
    Compose { project: String },
    Kubernetes { namespace: String, selector: String },
    Api { urls: Vec<String> },
}

impl TargetSpec {
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Self::Local { in_namespaces: true, .. } => "network namespaces",
            Self::Local { .. } => "local processes",
            Self::Compose { .. } => "Compose",
            Self::Kubernetes { .. } => "Kubernetes",
            Self::Api { .. } => "API",
        }
    }

    /// Returns the reason why this kind of target cannot run the experiment, if any.
    pub(super) fn unsupported_reason(&self, experiment: &Experiment) -> Option<String> {
        use Action::*;
        let impossible = |what: String| format!("{what} is not possible with the target {}", self.kind());
        if matches!(self, Self::Local { in_namespaces: true, .. }) {
            return needs_loopback(experiment).map(impossible);
        }
        if let Some(what) = needs_namespaces(experiment) {
            return Some(format!("{}: it needs --namespaces", impossible(what)));
        }
        let lacks = |action: &Action| match (self, action) {
            (_, MembershipChange | CertExpire | ClockStep | CpuStress | RecordingLoss | DiskFill) => true,
            // A container's init process ignores SIGSTOP sent from inside the container.
            (Self::Kubernetes { .. }, NodePause) => true,
            (Self::Api { .. }, action) => action.stops_process(),
            _ => false,
        };
        let missing = [
            experiment.method.iter().map(|step| step.action).find(lacks).map(keyword),
            experiment.needs_traces().then(|| "a trace probe".into()),
            experiment.probes().map(|probe| probe.probe).find(|measure| measure.needs_playback()).map(keyword),
            (!experiment.cluster.config.is_empty()).then(|| "cluster.config".into()),
            (!experiment.cluster.zones.is_empty()).then(|| "cluster.zones".into()),
            (!experiment.cluster.edges.is_empty()).then(|| "cluster.edges".into()),
            experiment.has_forward().then(|| "forwardTo".into()),
        ];
        missing.into_iter().flatten().next().filter(|_| !matches!(self, Self::Local { .. })).map(impossible)
    }

    /// Runs `work` where the target's nodes can be reached. [`Self::open`] must be called within it.
    pub(super) fn within_reach(&self, work: impl FnOnce() -> Result<()> + Send) -> Result<()> {
        if matches!(self, Self::Local { in_namespaces: true, .. }) { network::isolated(work) } else { work() }
    }

    /// Starts or finds the cluster. Local nodes send their traces to `collector`.
    pub(super) fn open(
        &self,
        experiment: &Experiment,
        access: &AccessArgs,
        guardian: &Guardian,
        collector: Option<String>,
    ) -> Result<Box<dyn Target>> {
        Ok(match self {
            Self::Local { weft, upgrade_to, in_namespaces } => {
                let network = in_namespaces.then(|| Network::build(&experiment.cluster)).transpose()?;
                Box::new(LocalCluster::start(weft, upgrade_to.as_deref(), experiment, guardian, collector, network)?)
            }
            Self::Compose { project } => Box::new(compose::ComposeProject::find(project, access, guardian)?),
            Self::Kubernetes { namespace, selector } => {
                Box::new(kubernetes::Pods::find(namespace, selector, access, guardian)?)
            }
            Self::Api { urls } => Box::new(remote::RemoteCluster::find(urls, access)?),
        })
    }
}

/// Returns a part of the experiment that works only with nodes in namespaces.
fn needs_namespaces(experiment: &Experiment) -> Option<String> {
    let parts = [
        (!experiment.cluster.sites.is_empty()).then(|| "cluster.sites".to_owned()),
        experiment.method.iter().map(|step| step.action).find(|action| action.is_in_kernel()).map(keyword),
    ];
    parts.into_iter().flatten().next()
}

/// Returns a part of the experiment in which nodes connect to the loopback address of the tool or of each other.
fn needs_loopback(experiment: &Experiment) -> Option<String> {
    let has_copy = experiment.workload.streams.iter().any(|stream| stream.copy_of.is_some());
    let parts = [
        (has_copy, "copyOf"),
        (experiment.has_forward(), "forwardTo"),
        (!experiment.cluster.edges.is_empty(), "cluster.edges"),
        (experiment.needs_traces(), "a trace probe"),
    ];
    parts.into_iter().find_map(|(is_used, name)| is_used.then(|| name.to_owned()))
}

/// Runs a program without a shell and returns its standard output.
pub(super) fn execute(words: &[impl AsRef<str>]) -> Result<String> {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = process::spawn_detached(&mut command).and_then(|child| child.wait_with_output());
    let output = output.map_err(|error| format!("cannot run {program}: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(format!("{}: {}", words.join(" "), String::from_utf8_lossy(&output.stderr).trim())),
    }
}

/// Retries until `attempt` succeeds. Returns the last error on timeout or if the operator interrupts the tool.
pub(super) fn retry<T>(within: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < within && !process::is_interrupted() => {
                std::thread::sleep((began.elapsed() / 10).clamp(Duration::from_millis(5), Duration::from_millis(250)));
            }
            last => return last,
        }
    }
}
