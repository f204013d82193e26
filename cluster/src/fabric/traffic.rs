//! Totals of traffic: of all paths, for the node's load, and of one path's show.

use std::sync::atomic::Ordering;

use weft_proto::id::PathName;

use super::Fabric;
use crate::path::NodeReadings;

/// The traffic of this node's live paths.
#[derive(Clone, Debug, Default)]
pub struct NodeTraffic {
    /// Bytes sent to readers since the last measurement.
    pub reader_bytes: u64,
    /// The bitrate sent to other nodes in the last second.
    pub relay_bits_per_second: u64,
    /// The number of active publishers, sources included.
    pub publishers: usize,
    /// The paths that are relayed from other nodes.
    pub relayed: Vec<PathName>,
}

impl Fabric {
    /// The number of viewers, including those that are waiting for a stream. Takes constant time.
    pub fn viewers(&self) -> usize {
        self.inner.registry.viewers.get()
    }

    /// The bytes that this node has sent of a show that goes on at another node, and is no longer live here.
    pub fn sent_earlier(&self, path: &PathName) -> u64 {
        let directory = &self.inner.directory;
        if directory.is_elsewhere(path) { directory.shows.sent_earlier(path, &*directory.ownership) } else { 0 }
    }

    /// Adds up the bytes that a show has received and sent on all nodes, so that neither goes back. `None` without a show.
    pub fn show_totals(&self, path: &PathName, readings: &NodeReadings<'_>) -> Option<(u64, u64)> {
        let directory = &self.inner.directory;
        if !directory.is_clustered() {
            return None;
        }
        directory.shows.with(path, &*directory.ownership, |show| show.add_up(readings))
    }

    /// Measures the traffic since the last call.
    pub fn take_traffic(&self) -> NodeTraffic {
        let links = self.inner.relays.get().map(|relays| relays.links()).unwrap_or_default();
        let relay_bits_per_second = links.iter().map(|link| link.sent_bits).sum();
        let mut traffic = NodeTraffic { relay_bits_per_second, ..NodeTraffic::default() };
        for path in self.inner.directory.list() {
            let counters = path.stream.counters();
            let bytes = counters.outbound_bytes.load(Ordering::Relaxed);
            traffic.reader_bytes += bytes.saturating_sub(counters.metered_bytes.swap(bytes, Ordering::Relaxed));
            match &*path.publisher.lock() {
                Some(slot) if slot.relayed => traffic.relayed.push(path.stream.path().clone()),
                Some(slot) if !slot.is_filler => traffic.publishers += 1,
                _ => {}
            }
        }
        traffic
    }
}
