//! Observations of a run, written by the client and watcher threads. Probe values and the verdict are pure functions of
//! them.

mod claim;
mod download;
pub(crate) mod fencing;
pub(super) mod history;
mod node;
pub(super) mod reader;
pub(super) mod recovery;
mod timeline;
mod traces;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub(super) use self::claim::ClaimRecord;
pub(super) use self::download::{Download, RecordedFrame};
pub(super) use self::node::{ClusterView, DECLARED_DOWN, DESCRIPTORS, MEMORY, PANICS, slope};
pub(crate) use self::node::{HEAP, NodeRecord};
pub(crate) use self::reader::ReaderRecord;
pub(super) use self::traces::Traces;
use super::schema::{Action, Protocol, ReaderGroup};
use super::{Result, SECOND_NS};

#[derive(Default)]
pub(crate) struct Observations {
    /// When the method began. Earlier observations count only for the built-in rules.
    began_ns: Option<u64>,
    pub(crate) faults: Vec<FaultRecord>,
    pub(crate) readers: Vec<ReaderRecord>,
    /// Indexed by the publisher number in each frame's stamp.
    pub(super) publishers: Vec<PublisherRecord>,
    pub(crate) nodes: BTreeMap<String, NodeRecord>,
    /// The leader of each term, and when it was first seen.
    pub(crate) leaders: BTreeMap<u64, (String, u64)>,
    /// The paths that should have a standby.
    pub(super) with_standby: Vec<String>,
    /// The nodes at the site of each path's camera.
    pub(super) camera_nodes: BTreeMap<String, Vec<String>>,
    /// The longest hole in a recording. It is measured once, at the end.
    pub(super) recording_gap_ns: Option<u64>,
    /// The recorded frames of each path. They are downloaded once, at the end.
    pub(super) downloads: BTreeMap<String, Download>,
    pub(super) publishers_refused: usize,
    pub(super) claims: Vec<ClaimRecord>,
    pub(super) changes: ChangeLedger,
    pub(super) traces: Traces,
    pub(super) logged_panics: usize,
    /// The most recent client error, shown as a hint if no steady state is reached.
    pub(super) last_error: Option<String>,
}

/// A single fault injection.
#[derive(Clone, Debug)]
pub(crate) struct FaultRecord {
    pub(crate) step: usize,
    pub(crate) action: Action,
    pub(crate) nodes: Vec<String>,
    pub(crate) time: Range<u64>,
    /// Whether `time` and `evidence` are final.
    pub(crate) is_over: bool,
    /// Evidence that the fault took effect, or the reason why it did not.
    pub(crate) evidence: Result<String>,
}

impl FaultRecord {
    pub(super) fn begin(step: usize, action: Action, nodes: Vec<String>, now_ns: u64) -> Self {
        Self { step, action, nodes, time: now_ns..now_ns, is_over: false, evidence: Err("still in progress".into()) }
    }
}

/// One connection of a publisher, or one pull of the camera.
#[derive(Debug)]
pub(super) struct PublisherRecord {
    pub(super) path: String,
    /// `None` for a camera, which cannot tell which node is pulling.
    pub(super) node: Option<String>,
    pub(super) time: Range<u64>,
}

/// Tracks the configuration changes made by the workload.
#[derive(Debug, Default)]
pub(super) struct ChangeLedger {
    pub(super) acknowledged: usize,
    /// Changes that were acknowledged but not yet verified.
    pub(super) unverified: std::collections::VecDeque<String>,
    pub(super) lost: usize,
    pub(super) is_closed: bool,
}

impl Observations {
    pub(super) fn begin(&mut self, now_ns: u64) {
        self.began_ns = Some(now_ns);
        self.publishers_refused = 0;
        self.readers.iter_mut().for_each(ReaderRecord::begin);
        self.nodes.values_mut().for_each(|node| node.increases.clear());
    }

    /// Notes the end of the fault with this index. A fault that has several phases ends after each.
    pub(super) fn end_fault(&mut self, index: usize, now_ns: u64) {
        self.faults[index].time.end = now_ns;
        self.readers.iter_mut().for_each(|reader| reader.fault_ended(now_ns));
    }

    /// Returns when the method began, or `u64::MAX` if it has not begun yet.
    pub(crate) fn began_ns(&self) -> u64 {
        self.began_ns.unwrap_or(u64::MAX)
    }

    /// Converts `at_ns` to seconds since the method began, with millisecond precision.
    pub(crate) fn seconds(&self, at_ns: u64) -> f64 {
        (at_ns.saturating_sub(self.began_ns()) / (SECOND_NS / 1000)) as f64 / 1e3
    }

    pub(super) fn leader(&self) -> Option<&str> {
        self.leaders.values().next_back().map(|(name, _)| name.as_str())
    }

    pub(super) fn whole_cluster(&self) -> Result<()> {
        let unhealthy = self.nodes.iter().find(|(_, node)| !node.view_at(u64::MAX).is_whole);
        unhealthy.map_or(Ok(()), |(name, _)| {
            Err(format!("node {name} does not see a healthy cluster: run `weft cluster status`"))
        })
    }

    /// The nodes that a fault has stopped, drained or partitioned.
    pub(crate) fn hit_nodes(&self) -> BTreeSet<&String> {
        self.faults.iter().filter(|fault| fault.action.takes_node_away()).flat_map(|fault| &fault.nodes).collect()
    }

    pub(crate) fn readers(&self, group: ReaderGroup, protocol: Option<Protocol>) -> Vec<&ReaderRecord> {
        let hit = self.hit_nodes();
        let belongs = |reader: &&ReaderRecord| match group {
            ReaderGroup::All => true,
            ReaderGroup::Added => reader.is_added,
            ReaderGroup::Rendition => reader.rendition.is_some() && !hit.contains(&reader.node),
            ReaderGroup::Hit | ReaderGroup::Spared => {
                !reader.is_added
                    && reader.rendition.is_none()
                    && hit.contains(&reader.node) == (group == ReaderGroup::Hit)
            }
        };
        self.readers.iter().filter(belongs).filter(|reader| protocol.is_none_or(|one| one == reader.protocol)).collect()
    }

    /// Returns the owner for each watched path and epoch, and when any node first reported it.
    pub(crate) fn owners(&self) -> BTreeMap<&str, BTreeMap<u64, (&str, u64)>> {
        let mut paths = BTreeMap::<&str, BTreeMap<u64, (&str, u64)>>::new();
        for (path, spans) in self.nodes.values().flat_map(|node| &node.owners) {
            for span in spans {
                let (_, first_ns) = paths.entry(path).or_default().entry(span.epoch).or_insert((&span.owner, u64::MAX));
                *first_ns = span.time.start.min(*first_ns);
            }
        }
        paths
    }
}
