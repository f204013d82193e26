//! The file format: Chaos Mesh's field names inside Chaos Toolkit's envelope. `docs/chaos-reference.md` describes each field.

mod chaos_mesh;
mod file;
mod probe;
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
pub(crate) use self::probe::{Measure, Probe, ReaderGroup, Tolerance};
pub(crate) use self::selector::{Mode, Role, Selector};
pub(crate) use self::step::{Action, PacketDirection, Plane, Step};
pub(crate) use self::units::{Bitrate, Time, TimeRange};

/// One document of a file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct Experiment {
    api_version: Option<String>,
    kind: Option<String>,
    pub(crate) metadata: Metadata,
    pub(crate) seed: u64,
    /// How often a suite runs it.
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
    /// The document as it was written, for the journal.
    #[serde(skip)]
    pub(crate) source: Value,
}

/// Other keys, such as Kubernetes adds, are allowed here.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) labels: BTreeMap<String, String>,
}

/// The cluster that the tool starts. Of another target it is what the experiment needs.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ClusterSpec {
    nodes: Option<usize>,
    /// Of the first node, the second and so on; the list repeats.
    pub(crate) zones: Vec<String>,
    /// By node.
    pub(crate) labels: BTreeMap<String, BTreeMap<String, String>>,
    /// Keys of `weft.yml`.
    pub(crate) config: Map<String, Value>,
}

impl ClusterSpec {
    pub(crate) fn nodes(&self) -> usize {
        self.nodes.unwrap_or(3)
    }
}

/// What clients do from the start to the end.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Workload {
    pub(crate) streams: Vec<StreamSpec>,
    /// This often, all nodes race to claim a new path.
    pub(crate) claims: Option<Time>,
    /// Without it they take turns, so that a claim's time is its own.
    pub(crate) race: bool,
    /// This often, the shared configuration is changed.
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
    /// Copies of it: `PATH`, `PATH-1`, `PATH-2` and so on.
    pub(crate) count: usize,
    /// The tool is an RTSP camera that the cluster pulls.
    pub(crate) pulled: bool,
    /// The cluster pulls this earlier stream over HLS, from the node of its publisher.
    pub(crate) copy_of: Option<String>,
    pub(crate) publish: Protocol,
    pub(crate) publish_on: Selector,
    pub(crate) standby_on: Option<Selector>,
    /// By default, all that a node serves.
    pub(crate) read: Option<Vec<Protocol>>,
    pub(crate) read_on: Selector,
    pub(crate) bitrate: Bitrate,
    pub(crate) fps: u32,
    pub(crate) gop: Time,
    pub(crate) audio: bool,
    /// Keys of the path's configuration.
    pub(crate) config: Map<String, Value>,
}

impl StreamSpec {
    /// Whether it has a publisher of its own.
    pub(crate) const fn is_pushed(&self) -> bool {
        !self.pulled && self.copy_of.is_none()
    }
}

impl Default for StreamSpec {
    fn default() -> Self {
        Self {
            path: "cam".into(),
            count: 1,
            pulled: false,
            copy_of: None,
            publish: Protocol::Rtsp,
            publish_on: Selector::default(),
            standby_on: None,
            read: None,
            read_on: Selector::default(),
            bitrate: Bitrate(500_000),
            fps: 25,
            gop: Time(Duration::from_secs(1)),
            audio: true,
            config: Map::new(),
        }
    }
}

/// How a client talks to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Protocol {
    Rtsp,
    RtspUdp,
    Rtmp,
    Hls,
    Webrtc,
}

impl Protocol {
    pub(crate) const ALL: [Self; 5] = [Self::Rtsp, Self::RtspUdp, Self::Rtmp, Self::Hls, Self::Webrtc];

    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Rtsp => "RTSP",
            Self::RtspUdp => "RTSP/UDP",
            Self::Rtmp => "RTMP",
            Self::Hls => "HLS",
            Self::Webrtc => "WebRTC",
        }
    }
}

/// What must hold before the first fault, and again after the last.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct SteadyState {
    title: Option<String>,
    /// Beside those of every experiment.
    pub(crate) probes: Vec<Probe>,
    pub(crate) within: Time,
}

impl Default for SteadyState {
    fn default() -> Self {
        Self { title: None, probes: Vec::new(), within: Time(Duration::from_secs(30)) }
    }
}

/// If one of these leaves its tolerance, all faults end at once.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AbortOn {
    pub(crate) probes: Vec<Probe>,
}

/// What must hold at the end, beside the rules of every experiment.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct VerdictSpec {
    pub(crate) expect: Expectation,
    pub(crate) probes: Vec<Probe>,
}

/// What a suite expects of an experiment's own probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Expectation {
    #[default]
    Pass,
    Fail,
}

impl Experiment {
    /// Its own probes, wherever they stand.
    pub(crate) fn probes(&self) -> impl Iterator<Item = &Probe> {
        let lists = [&self.steady_state.probes, &self.abort_on.probes, &self.verdict.probes];
        lists.into_iter().chain(self.method.iter().map(|step| &step.probes)).flatten()
    }

    pub(crate) fn needs_traces(&self) -> bool {
        self.probes().any(|probe| matches!(probe.probe, Measure::TraceBreaks | Measure::TraceNodes))
    }

    /// The stream of this name, or the first.
    pub(crate) fn stream(&self, path: Option<&str>) -> Option<&StreamSpec> {
        self.workload.streams.iter().find(|stream| path.is_none_or(|path| path == stream.path))
    }
}

/// A variant of an enum as files spell it.
pub(crate) fn keyword(variant: impl Serialize) -> String {
    serde_json::to_value(variant).ok().and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}
