//! Probes: a measurement and its allowed values.

use serde::{Deserialize, Serialize};

use super::{Protocol, keyword};

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Probe {
    name: Option<String>,
    pub(crate) probe: Measure,
    /// Restricts the probe to readers of this protocol.
    pub(crate) protocol: Option<Protocol>,
    /// The readers that the file asks for. [`Self::readers`] applies the default.
    pub(crate) readers: Option<ReaderGroup>,
    /// Restricts the probe to readers of this stream.
    pub(crate) path: Option<String>,
    /// Restricts the probe to readers on this node.
    pub(crate) node: Option<String>,
    /// A series of `/metrics`: `name` or `name{label="value"}`.
    pub(crate) metric: Option<String>,
    pub(crate) tolerance: Tolerance,
    /// Target value for the suite's table. It does not affect the verdict.
    pub(crate) aim: Option<f64>,
}

impl Probe {
    /// Creates a probe that requires a value of 0 across all readers.
    pub(crate) fn zero(probe: Measure, name: &str) -> Self {
        let (name, tolerance) = (Some(name.into()), Tolerance::Exactly(0.0));
        let readers = Some(ReaderGroup::All);
        Self { name, probe, protocol: None, readers, path: None, node: None, metric: None, tolerance, aim: None }
    }

    pub(crate) fn readers(&self) -> ReaderGroup {
        self.readers.unwrap_or(self.probe.default_readers())
    }

    pub(crate) fn name(&self) -> String {
        let readers = (self.readers() != self.probe.default_readers()).then(|| keyword(self.readers()));
        let (path, node) = (self.path.clone(), self.node.as_ref().map(|node| format!("on {node}")));
        let words = [Some(keyword(self.probe)), self.metric.clone(), self.protocol.map(keyword), readers, path, node];
        self.name.clone().unwrap_or_else(|| words.into_iter().flatten().collect::<Vec<_>>().join(" "))
    }
}

/// The available measurements, computed in `experiment/measure.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Measure {
    GapMax,
    GapP99,
    LatencyP50,
    LatencyP99,
    FirstFrameP50,
    FirstFrameP99,
    BehindLive,
    FramesLost,
    FramesDuplicated,
    FramesRepeated,
    TimelineShift,
    FramesCorrupt,
    FramesMixed,
    Disconnects,
    ReadersStalled,
    RecoveryTime,
    PublishersRefused,
    StandbysMissing,
    PullOverlap,
    CamerasMisplaced,
    RecordingGap,
    RecordedFramesLost,
    RecordedFramesDuplicated,
    RecordedFramesCorrupt,
    RecordedGapMax,
    RecordedClips,
    ClaimGap,
    ClaimP50,
    ClaimP99,
    ClaimsOutOfOrder,
    OwnerConflicts,
    OwnerChanges,
    EpochChanges,
    LeaderChanges,
    NeedlessElections,
    LogLag,
    Detours,
    ChangesAcknowledged,
    ChangesLost,
    NodesUnready,
    NodesWithoutQuorum,
    FalseAlarms,
    DownTime,
    HealTime,
    Panics,
    MemorySlope,
    HeapSlope,
    DescriptorSlope,
    Metric,
    MetricIncrease,
    TraceBreaks,
    TraceNodes,
}

impl Measure {
    const fn default_readers(self) -> ReaderGroup {
        if matches!(self, Self::RecoveryTime) { ReaderGroup::All } else { ReaderGroup::Spared }
    }

    /// Whether it is measured from downloads of the recordings.
    pub(crate) const fn needs_download(self) -> bool {
        use Measure::*;
        matches!(
            self,
            RecordedFramesLost | RecordedFramesDuplicated | RecordedFramesCorrupt | RecordedGapMax | RecordedClips
        )
    }

    pub(crate) const fn needs_playback(self) -> bool {
        self.needs_download() || matches!(self, Self::RecordingGap)
    }

    /// Returns the unit, which is empty for counts.
    pub(crate) const fn unit(self) -> &'static str {
        use Measure::*;
        match self {
            GapMax | GapP99 | LatencyP50 | LatencyP99 | FirstFrameP50 | FirstFrameP99 | BehindLive | PullOverlap
            | ClaimGap | ClaimP50 | ClaimP99 | DownTime | HealTime | RecordingGap | RecordedGapMax | RecoveryTime
            | TimelineShift => "ms",
            MemorySlope | HeapSlope => "MB/h",
            DescriptorSlope => "per hour",
            _ => "",
        }
    }
}

/// Selects the readers that a probe measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ReaderGroup {
    /// Readers of the workload on nodes that no fault has stopped, drained or partitioned.
    Spared,
    /// Readers of the workload on all other nodes.
    Hit,
    /// Readers that a step has added.
    Added,
    /// Readers of `readRendition` on spared nodes.
    Rendition,
    All,
}

/// As in Chaos Toolkit: one value, or `[least, most]`.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
#[serde(untagged, expecting = "a tolerance is a number, or [least, most]")]
pub(crate) enum Tolerance {
    Exactly(f64),
    Between([f64; 2]),
}

impl Tolerance {
    pub(crate) fn allows(self, value: f64) -> bool {
        match self {
            Self::Exactly(only) => value == only,
            Self::Between([least, most]) => (least..=most).contains(&value),
        }
    }
}

impl std::fmt::Display for Tolerance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Exactly(only) => write!(f, "{only}"),
            Self::Between([least, most]) => write!(f, "{least} to {most}"),
        }
    }
}
