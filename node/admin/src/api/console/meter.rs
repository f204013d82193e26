//! Converts this node's byte counters into bitrates, and keeps a few minutes of load history.

use std::collections::{HashMap, VecDeque};
use std::iter::Sum;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_proto::id::PathName;

use super::ConsoleSource;

/// Interval between two points of a chart.
pub(super) const HISTORY_STEP: Duration = Duration::from_secs(5);

/// Number of points in a chart, covering five minutes.
pub(super) const HISTORY_POINTS: usize = 61;

/// Over a shorter window, a bitrate mostly reflects whether there was a keyframe.
const RATE_WINDOW_MIN: Duration = Duration::from_millis(1900);

/// A live path's counters on this node.
#[derive(Clone, Debug)]
pub struct PathTraffic {
    /// The path.
    pub name: PathName,
    /// Whether this node owns the path. If not, its inbound bytes come from a relay and the owner has counted them.
    pub is_owned: bool,
    /// The number of readers on this node.
    pub readers: u64,
    /// Bytes received.
    pub inbound_bytes: u64,
    /// Bytes sent to readers.
    pub outbound_bytes: u64,
}

/// The load of a path, a node or the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub(super) struct MediaLoad {
    /// Live paths, counted at their owners.
    pub(super) paths: u64,
    pub(super) readers: u64,
    /// Bits per second from publishers.
    pub(super) inbound: u64,
    /// Bits per second to readers.
    pub(super) outbound: u64,
}

impl Sum for MediaLoad {
    fn sum<I: Iterator<Item = Self>>(loads: I) -> Self {
        loads.fold(Self::default(), |a, b| Self {
            paths: a.paths.saturating_add(b.paths),
            readers: a.readers.saturating_add(b.readers),
            inbound: a.inbound.saturating_add(b.inbound),
            outbound: a.outbound.saturating_add(b.outbound),
        })
    }
}

/// This node's load.
pub(super) struct Meter {
    measured: Instant,
    /// Inbound and outbound bytes at that time.
    counters: HashMap<PathName, (u64, u64)>,
    loads: Arc<HashMap<PathName, MediaLoad>>,
    history: VecDeque<MediaLoad>,
}

impl Meter {
    pub(super) fn new(now: Instant) -> Self {
        Self { measured: now, counters: HashMap::new(), loads: Arc::default(), history: VecDeque::new() }
    }

    /// Returns the load of each path, reusing the previous measurement if it is recent.
    pub(super) fn measure(&mut self, source: &dyn ConsoleSource, now: Instant) -> Arc<HashMap<PathName, MediaLoad>> {
        let elapsed = now.saturating_duration_since(self.measured);
        if elapsed < RATE_WINDOW_MIN {
            return self.loads.clone();
        }
        // If a counter has decreased, it belongs to a new stream of the same name.
        let rate = |bytes: u64, before| {
            (bytes.checked_sub(before).unwrap_or(bytes) as f64 * 8.0 / elapsed.as_secs_f64()) as u64
        };
        let load = |path: &PathTraffic| {
            let (inbound, outbound) = self.counters.get(&path.name).copied().unwrap_or_default();
            MediaLoad {
                paths: (path.is_owned && !path.name.is_companion()).into(),
                readers: path.readers,
                inbound: if path.is_owned { rate(path.inbound_bytes, inbound) } else { 0 },
                outbound: rate(path.outbound_bytes, outbound),
            }
        };
        let traffic = source.traffic();
        let mut loads = HashMap::<PathName, MediaLoad>::new();
        for path in &traffic {
            // The traffic of a hidden path counts for the path that it belongs to.
            let total = loads.entry(path.name.original()).or_default();
            *total = [*total, load(path)].into_iter().sum();
        }
        self.loads = Arc::new(loads);
        self.counters =
            traffic.into_iter().map(|path| (path.name, (path.inbound_bytes, path.outbound_bytes))).collect();
        self.measured = now;
        self.loads.clone()
    }

    /// Adds a point to the history. To be called every [`HISTORY_STEP`].
    pub(super) fn record(&mut self, source: &dyn ConsoleSource, now: Instant) {
        let total = self.measure(source, now).values().copied().sum();
        if self.history.len() == HISTORY_POINTS {
            self.history.pop_front();
        }
        self.history.push_back(total);
    }

    /// Oldest first.
    pub(super) fn history(&self) -> Vec<MediaLoad> {
        self.history.iter().copied().collect()
    }
}
