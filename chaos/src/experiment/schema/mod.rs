//! The experiment file format: Chaos Mesh's field names inside Chaos Toolkit's envelope.
//! `docs/reference/chaos-reference.md` describes each field.

mod chaos_mesh;
mod file;
mod keyword;
mod probe;
mod protocol;
mod selector;
mod step;
#[cfg(test)]
mod tests;
mod units;
mod validate;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub(crate) use self::file::{parse, read};
pub(crate) use self::keyword::keyword;
pub(crate) use self::probe::{Measure, Probe, ReaderGroup, Tolerance};
pub(crate) use self::protocol::Protocol;
pub(crate) use self::selector::{Mode, Role, Selector};
pub(crate) use self::step::{Action, PacketDirection, Plane, Step};
pub(crate) use self::units::{Bitrate, Time, TimeRange};

/// An experiment, parsed from one YAML document.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Experiment {
    api_version: Option<String>,
    kind: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) seed: u64,
    /// Number of runs in a suite.
    pub(crate) runs: Option<u32>,
    pub(crate) cluster: ClusterSpec,
    pub(crate) workload: Workload,
    #[serde(alias = "steady-state-hypothesis")]
    pub(crate) steady_state: SteadyState,
    pub(crate) method: Vec<Step>,
    pub(crate) abort_on: AbortOn,
    pub(crate) verdict: VerdictSpec,
    /// The body of a Chaos Mesh document, which becomes the only step.
    spec: Option<Step>,
    /// The original document, kept for the journal.
    #[serde(skip)]
    pub(crate) source: Value,
}

/// Experiment metadata. Unknown keys are allowed, because Kubernetes adds its own.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) labels: BTreeMap<String, String>,
}

/// The local cluster to start. For other targets, it states the experiment's requirements.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ClusterSpec {
    nodes: Option<usize>,
    /// Zones, assigned to the nodes round-robin.
    pub(crate) zones: Vec<String>,
    /// Labels, keyed by node name.
    pub(crate) labels: BTreeMap<String, BTreeMap<String, String>>,
    /// Settings for `weft.yml`.
    pub(crate) config: Map<String, Value>,
    /// Networks behind NAT, keyed by name. A site's name is the zone of its nodes.
    pub(crate) sites: BTreeMap<String, SiteSpec>,
    /// Nodes on the loopback that join as edges.
    pub(crate) edges: Vec<String>,
}

/// A private network behind a router that masquerades. Its nodes join by token.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct SiteSpec {
    pub(crate) nodes: Vec<String>,
    /// Whether its nodes are edges instead of core nodes.
    pub(crate) edge: bool,
    /// The rate of its line, in each direction.
    pub(crate) rate: Option<Bitrate>,
    /// The latency of its line, in each direction.
    pub(crate) latency: Time,
}

impl ClusterSpec {
    pub(crate) fn nodes(&self) -> usize {
        self.nodes.unwrap_or(3)
    }

    /// Returns the names of local nodes.
    pub(crate) fn names(&self) -> Vec<String> {
        ('a'..='z').take(self.nodes()).map(String::from).collect()
    }

    /// Returns the name and description of a node's site.
    pub(crate) fn site_of(&self, node: &str) -> Option<(&String, &SiteSpec)> {
        self.sites.iter().find(|(_, site)| site.nodes.iter().any(|name| name == node))
    }

    pub(crate) fn is_edge(&self, node: &str) -> bool {
        self.edges.iter().any(|name| name == node) || self.site_of(node).is_some_and(|(_, site)| site.edge)
    }

    /// Whether a node forms the cluster, instead of joining it with a token.
    pub(crate) fn is_founder(&self, node: &str) -> bool {
        self.site_of(node).is_none() && !self.is_edge(node)
    }
}

/// The client activity that runs throughout the experiment.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Workload {
    pub(crate) streams: Vec<StreamSpec>,
    /// Interval at which all nodes race to claim a new path.
    pub(crate) claims: Option<Time>,
    /// If false, the nodes take turns, so that claim latency is measured without contention.
    pub(crate) race: bool,
    /// Interval between changes to the shared configuration.
    pub(crate) changes: Option<Time>,
}

impl Default for Workload {
    fn default() -> Self {
        Self { streams: vec![StreamSpec::default()], claims: None, race: true, changes: None }
    }
}

/// A stream with its publishers and readers.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct StreamSpec {
    pub(crate) path: String,
    /// Number of copies, named `PATH`, `PATH-1`, `PATH-2` and so on.
    pub(crate) count: usize,
    /// Whether the tool acts as an RTSP camera that the cluster pulls from.
    pub(crate) pulled: bool,
    /// Whether all connections of the camera or the publishers carry the same frames, and get no keyframe of their own.
    pub(crate) shared_encoder: bool,
    /// The site on whose private network the camera is.
    pub(crate) site: Option<String>,
    /// An earlier stream that the cluster pulls over HLS from its publisher's node.
    pub(crate) copy_of: Option<String>,
    pub(crate) publish: Protocol,
    pub(crate) publish_on: Selector,
    pub(crate) standby_on: Option<Selector>,
    /// Protocols to read with. Defaults to all that the node serves.
    pub(crate) read: Option<Vec<Protocol>>,
    pub(crate) read_on: Selector,
    /// A rendition that those nodes also read, over RTSP.
    pub(crate) read_rendition: Option<String>,
    /// The node to which the cluster forwards the stream, and where the result is read.
    pub(crate) forward_to: Option<Selector>,
    pub(crate) bitrate: Bitrate,
    pub(crate) fps: u32,
    pub(crate) gop: Time,
    pub(crate) audio: bool,
    /// Settings for the path's configuration.
    pub(crate) config: Map<String, Value>,
}

impl StreamSpec {
    /// Whether the stream has its own publisher instead of being pulled.
    pub(crate) const fn is_pushed(&self) -> bool {
        !self.pulled && self.copy_of.is_none()
    }

    pub(crate) fn is_recorded(&self) -> bool {
        self.config.get("record").and_then(Value::as_bool) == Some(true)
    }
}

impl Default for StreamSpec {
    fn default() -> Self {
        Self {
            path: "cam".into(),
            count: 1,
            pulled: false,
            shared_encoder: false,
            site: None,
            copy_of: None,
            publish: Protocol::Rtsp,
            publish_on: Selector::default(),
            standby_on: None,
            read: None,
            read_on: Selector::default(),
            read_rendition: None,
            forward_to: None,
            bitrate: Bitrate(500_000),
            fps: 25,
            gop: Time(Duration::from_secs(1)),
            audio: true,
            config: Map::new(),
        }
    }
}

/// Conditions that must hold before the first fault and again after the last.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct SteadyState {
    title: Option<String>,
    /// Probes to check in addition to the built-in ones.
    pub(crate) probes: Vec<Probe>,
    pub(crate) within: Time,
}

impl Default for SteadyState {
    fn default() -> Self {
        Self { title: None, probes: Vec::new(), within: Time(Duration::from_secs(30)) }
    }
}

/// Probes that end all faults immediately if one exceeds its tolerance.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AbortOn {
    pub(crate) probes: Vec<Probe>,
}

/// Conditions that must hold at the end, in addition to the built-in rules.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct VerdictSpec {
    pub(crate) expect: Expectation,
    pub(crate) probes: Vec<Probe>,
}

/// The outcome that a suite expects from an experiment's own probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Expectation {
    #[default]
    Pass,
    Fail,
}

impl Experiment {
    /// Returns the probes from all sections of the file.
    pub(crate) fn probes(&self) -> impl Iterator<Item = &Probe> {
        let lists = [&self.steady_state.probes, &self.abort_on.probes, &self.verdict.probes];
        lists.into_iter().chain(self.method.iter().map(|step| &step.probes)).flatten()
    }

    pub(crate) fn has_probe(&self, measure: Measure) -> bool {
        self.probes().any(|probe| probe.probe == measure)
    }

    pub(crate) fn has_forward(&self) -> bool {
        self.workload.streams.iter().any(|stream| stream.forward_to.is_some())
    }

    pub(crate) fn has_action(&self, action: Action) -> bool {
        self.method.iter().any(|step| step.action == action)
    }

    pub(crate) fn needs_traces(&self) -> bool {
        self.probes().any(|probe| matches!(probe.probe, Measure::TraceBreaks | Measure::TraceNodes))
    }

    /// Returns the stream with this path, or the first stream if `path` is `None`.
    pub(crate) fn stream(&self, path: Option<&str>) -> Option<&StreamSpec> {
        self.workload.streams.iter().find(|stream| path.is_none_or(|path| path == stream.path))
    }
}
