//! The target that the command line selects: which experiments it can run, and how to open it.

use std::path::PathBuf;

use super::network::{self, Network};
use super::{LocalCluster, Target, compose, kubernetes, remote};
use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::experiment::guardian::Guardian;
use crate::experiment::schema::{Action, Experiment, keyword};

/// A target as specified on the command line.
#[derive(Clone, Debug)]
pub(in crate::experiment) enum TargetSpec {
    Local { weft: PathBuf, upgrade_to: Option<PathBuf>, in_namespaces: bool },
    Compose { project: String },
    Kubernetes { namespace: String, selector: String },
    Api { urls: Vec<String> },
}

impl TargetSpec {
    pub(in crate::experiment) const fn kind(&self) -> &'static str {
        match self {
            Self::Local { in_namespaces: true, .. } => "network namespaces",
            Self::Local { .. } => "local processes",
            Self::Compose { .. } => "Compose",
            Self::Kubernetes { .. } => "Kubernetes",
            Self::Api { .. } => "API",
        }
    }

    /// Returns the reason why this kind of target cannot run the experiment, if any.
    pub(in crate::experiment) fn unsupported_reason(&self, experiment: &Experiment) -> Option<String> {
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
            (_, NodeStall | RecordingBlock | RelayBlock) => true,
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
    pub(in crate::experiment) fn within_reach(&self, work: impl FnOnce() -> Result<()> + Send) -> Result<()> {
        if matches!(self, Self::Local { in_namespaces: true, .. }) { network::isolated(work) } else { work() }
    }

    /// Starts or finds the cluster. Local nodes send their traces to `collector`.
    pub(in crate::experiment) fn open(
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
        (experiment.has_action(Action::RelayBlock), "relay-block"),
        (experiment.has_forward(), "forwardTo"),
        (!experiment.cluster.edges.is_empty(), "cluster.edges"),
        (experiment.needs_traces(), "a trace probe"),
    ];
    parts.into_iter().find_map(|(is_used, name)| is_used.then(|| name.to_owned()))
}
