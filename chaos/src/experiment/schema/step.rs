//! A step of the method: a fault with its targets and timing.

use serde::{Deserialize, Serialize};

use super::selector::PeerSelector;
use super::units::{Percent, TimeOffset};
use super::{Bitrate, Mode, Probe, Protocol, Selector, Time, TimeRange, keyword};

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Step {
    name: Option<String>,
    pub(crate) action: Action,

    #[serde(default)]
    pub(crate) selector: Selector,
    #[serde(default)]
    pub(crate) mode: Mode,
    pub(crate) value: Option<usize>,
    pub(crate) target: Option<PeerSelector>,
    #[serde(default)]
    pub(crate) direction: PacketDirection,
    #[serde(default)]
    pub(crate) plane: Plane,

    /// Start time, relative to the start of the method.
    pub(crate) at: Option<TimeRange>,
    /// Delay after the end of the previous step.
    pub(crate) after: Option<TimeRange>,
    pub(crate) duration: Option<TimeRange>,
    /// Interval between the starts of two repetitions.
    pub(crate) every: Option<TimeRange>,
    /// Time after which no repetition starts.
    pub(crate) until: Option<Time>,

    pub(crate) delay: Option<Delay>,
    pub(crate) loss: Option<PacketLoss>,
    pub(crate) duplicate: Option<PacketShare>,
    pub(crate) corrupt: Option<PacketShare>,
    pub(crate) reorder: Option<PacketShare>,
    #[serde(alias = "rate")]
    pub(crate) bandwidth: Option<Bandwidth>,
    pub(crate) time_offset: Option<TimeOffset>,
    pub(crate) load: Option<Percent>,
    /// A stream of the workload; the first by default.
    pub(crate) path: Option<String>,
    pub(crate) protocol: Option<Protocol>,
    /// Number of readers per node for a storm, or number of flaps for a publisher.
    pub(crate) count: Option<u32>,
    #[serde(default)]
    pub(crate) probes: Vec<Probe>,
    /// PodChaos: a value above 0 terminates the process gracefully.
    pub(super) grace_period: Option<u64>,
    /// PodChaos: ignored, because a node has only one container.
    #[serde(default, rename = "containerNames")]
    _container_names: Vec<String>,
}

impl Step {
    pub(crate) fn name(&self) -> String {
        self.name.clone().unwrap_or_else(|| keyword(self.action))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
    #[serde(alias = "pod-kill", alias = "pod-failure", alias = "container-kill")]
    NodeKill,
    NodePause,
    NodeStall,
    NodeRestart,
    NodeDrain,
    MembershipChange,
    CertExpire,
    RecordingLoss,
    RecordingBlock,
    #[serde(alias = "clock-skew")]
    ClockStep,
    CpuStress,
    Delay,
    Loss,
    Duplicate,
    Corrupt,
    Reorder,
    Bandwidth,
    /// Any combination of the six actions above.
    Netem,
    Reset,
    Partition,
    Bridge,
    RelayBlock,
    LinkCut,
    UplinkCut,
    LineLimit,
    AddressChange,
    DiskSlow,
    DiskFull,
    FsyncFail,
    DiskFill,
    PublisherDrop,
    PublisherFlap,
    PublisherMove,
    PublisherStall,
    PublisherAdd,
    SlowReader,
    ReaderStorm,
    /// Injects nothing; the step's probes must pass within its duration.
    Check,
    /// Injects nothing and waits for the duration.
    Wait,
}

impl Action {
    pub(crate) const fn is_fault(self) -> bool {
        !matches!(self, Self::Check | Self::Wait)
    }

    pub(crate) const fn adds_readers(self) -> bool {
        matches!(self, Self::SlowReader | Self::ReaderStorm)
    }

    /// Whether the process is paused or not running during the fault.
    pub(crate) const fn stops_process(self) -> bool {
        self.replaces_process() || matches!(self, Self::NodePause)
    }

    /// Whether no other such fault may act on the process meanwhile.
    pub(crate) const fn signals_process(self) -> bool {
        self.stops_process() || matches!(self, Self::NodeStall)
    }

    /// Whether the node runs in a new process afterwards.
    pub(crate) const fn replaces_process(self) -> bool {
        use Action::*;
        matches!(self, NodeKill | NodeRestart | MembershipChange | CertExpire | RecordingLoss)
    }

    /// Whether the node applies the fault itself, which requires `chaos: yes`.
    pub(crate) const fn is_leased(self) -> bool {
        self.is_on_network() || matches!(self, Self::RelayBlock | Self::DiskSlow | Self::DiskFull | Self::FsyncFail)
    }

    pub(crate) const fn is_on_network(self) -> bool {
        use Action::*;
        matches!(self, Delay | Loss | Duplicate | Corrupt | Reorder | Bandwidth | Netem | Reset | Partition | Bridge)
    }

    /// Whether the kernel applies the fault, which requires nodes in namespaces.
    pub(crate) const fn is_in_kernel(self) -> bool {
        matches!(self, Self::LinkCut | Self::UplinkCut | Self::LineLimit | Self::AddressChange)
    }

    pub(crate) const fn is_on_publisher(self) -> bool {
        use Action::*;
        matches!(self, PublisherDrop | PublisherFlap | PublisherMove | PublisherStall | PublisherAdd)
    }

    /// Whether the affected nodes are unable to serve clients during the fault.
    pub(crate) const fn takes_node_away(self) -> bool {
        self.stops_process() || matches!(self, Self::NodeDrain | Self::Partition | Self::RelayBlock | Self::UplinkCut)
    }
}

/// Packets from the selected nodes to the target, from the target, or both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PacketDirection {
    #[default]
    To,
    From,
    Both,
}

/// Packets between nodes, or between a node and its WebRTC clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Plane {
    #[default]
    Mesh,
    Webrtc,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Delay {
    pub(crate) latency: Time,
    pub(crate) jitter: Time,
    pub(crate) correlation: Percent,
    pub(crate) reorder: Option<PacketShare>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PacketLoss {
    pub(crate) loss: Percent,
    #[serde(default)]
    pub(crate) correlation: Percent,
    /// Mean number of consecutive packets lost.
    pub(crate) burst: Option<std::num::NonZeroU16>,
}

/// The fraction of packets affected. Each is drawn independently, so netem's `correlation` and `gap` have no effect.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PacketShare {
    #[serde(alias = "duplicate", alias = "corrupt", alias = "reorder")]
    pub(crate) percent: Percent,
    #[serde(rename = "correlation")]
    _correlation: Option<Percent>,
    #[serde(rename = "gap")]
    _gap: Option<u32>,
}

/// A slow link. It allows no bursts, so tbf's `buffer`, `peakrate` and `minburst` have no effect.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Bandwidth {
    pub(crate) rate: Bitrate,
    /// Queue size in bytes.
    pub(crate) limit: Option<u64>,
    #[serde(rename = "buffer")]
    _buffer: Option<u64>,
    #[serde(rename = "peakrate")]
    _peakrate: Option<u64>,
    #[serde(rename = "minburst")]
    _minburst: Option<u64>,
}
