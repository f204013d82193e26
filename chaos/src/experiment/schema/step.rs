//! A step of the method: a fault, whom it hits, and when.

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

    /// From the beginning of the method.
    pub(crate) at: Option<TimeRange>,
    /// From the end of the step before.
    pub(crate) after: Option<TimeRange>,
    pub(crate) duration: Option<TimeRange>,
    /// From one beginning to the next.
    pub(crate) every: Option<TimeRange>,
    /// No repetition begins later.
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
    /// Readers of a storm on each node, or flaps of a publisher.
    pub(crate) count: Option<u32>,
    #[serde(default)]
    pub(crate) probes: Vec<Probe>,
    /// PodChaos: above 0, the process is asked to end.
    pub(super) grace_period: Option<u64>,
    /// PodChaos: a node has one container.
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
    NodeRestart,
    NodeDrain,
    MembershipChange,
    CertExpire,
    #[serde(alias = "clock-skew")]
    ClockStep,
    CpuStress,
    Delay,
    Loss,
    Duplicate,
    Corrupt,
    Reorder,
    Bandwidth,
    /// Several of the six before at once.
    Netem,
    Reset,
    Partition,
    Bridge,
    DiskSlow,
    DiskFull,
    FsyncFail,
    PublisherDrop,
    PublisherFlap,
    PublisherMove,
    PublisherStall,
    PublisherAdd,
    SlowReader,
    ReaderStorm,
    /// No fault: its probes must hold within its duration.
    Check,
    /// No fault: time passes.
    Wait,
}

impl Action {
    /// Whether the process is stopped or gone meanwhile.
    pub(crate) const fn stops_process(self) -> bool {
        matches!(self, Self::NodeKill | Self::NodePause | Self::NodeRestart | Self::MembershipChange | Self::CertExpire)
    }

    /// Whether the node itself holds the fault, which needs `chaos: yes`.
    pub(crate) const fn is_leased(self) -> bool {
        self.is_on_network() || matches!(self, Self::DiskSlow | Self::DiskFull | Self::FsyncFail)
    }

    pub(crate) const fn is_on_network(self) -> bool {
        use Action::*;
        matches!(self, Delay | Loss | Duplicate | Corrupt | Reorder | Bandwidth | Netem | Reset | Partition | Bridge)
    }

    pub(crate) const fn is_on_publisher(self) -> bool {
        use Action::*;
        matches!(self, PublisherDrop | PublisherFlap | PublisherMove | PublisherStall | PublisherAdd)
    }

    /// Whether the clients of its nodes cannot be served meanwhile.
    pub(crate) const fn takes_node_away(self) -> bool {
        self.stops_process() || matches!(self, Self::NodeDrain | Self::Partition)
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
    /// Packets that are lost in a row, on average.
    pub(crate) burst: Option<std::num::NonZeroU16>,
}

/// How many packets are concerned. Each is drawn by itself, so netem's `correlation` and `gap` have no effect.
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
    /// Bytes that may wait.
    pub(crate) limit: Option<u64>,
    #[serde(rename = "buffer")]
    _buffer: Option<u64>,
    #[serde(rename = "peakrate")]
    _peakrate: Option<u64>,
    #[serde(rename = "minburst")]
    _minburst: Option<u64>,
}
