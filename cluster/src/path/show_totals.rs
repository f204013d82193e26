//! Keeps a path's byte counters from going back during a show.
//!
//! Each node counts in its own stream, which it drops when its last viewer has left, and loses when it restarts. A show
//! lasts as long as the cluster's record of its path, so the path's birth time identifies it.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

use crate::ownership::OwnershipClient;

/// The byte totals of the running shows, as this node knows them.
#[derive(Debug, Default)]
pub(crate) struct ShowTotals(Mutex<KnownShows>);

#[derive(Debug, Default)]
struct KnownShows {
    shows: BTreeMap<PathName, ShowTotal>,
    review_at: usize,
}

/// The counters that the nodes have returned for one request.
#[derive(Clone, Debug)]
pub struct NodeReadings<'a> {
    /// When the request began.
    pub asked: Instant,
    /// The bytes that the owner has received, if it has responded.
    pub inbound: Option<u64>,
    /// Each node's label, and the bytes that it has sent.
    pub outbound: Vec<(&'a str, u64)>,
}

#[derive(Debug, Default)]
pub(crate) struct ShowTotal {
    born: WallClock,
    /// The bytes sent by this node's stream before it was dropped.
    pub(crate) sent_earlier: u64,
    inbound: RisingCounter,
    outbound: BTreeMap<String, RisingCounter>,
}

/// Continues a counter that may start again.
#[derive(Debug, Default)]
struct RisingCounter {
    reading: u64,
    read_at: Option<Instant>,
    /// The sum of all decreases, which is added to the reading.
    offset: u64,
}

impl ShowTotals {
    /// Runs `action` on the totals of a path's show. `None` if the cluster has no record of the path.
    pub(crate) fn with<T>(
        &self,
        path: &PathName,
        ownership: &dyn OwnershipClient,
        action: impl FnOnce(&mut ShowTotal) -> T,
    ) -> Option<T> {
        let born = ownership.birth_time(path)?;
        let KnownShows { shows, review_at } = &mut *self.0.lock();
        if shows.get(path).is_none_or(|show| show.born != born) {
            // Looking for ended shows only now and then keeps the cost for each new one small.
            if shows.len() >= *review_at {
                shows.retain(|path, show| ownership.birth_time(path) == Some(show.born));
                *review_at = 2 * shows.len();
            }
            shows.insert(path.clone(), ShowTotal { born, ..ShowTotal::default() });
        }
        shows.get_mut(path).map(action)
    }

    /// Returns the bytes of a path's show that this node had sent when it last dropped the stream.
    pub(crate) fn sent_earlier(&self, path: &PathName, ownership: &dyn OwnershipClient) -> u64 {
        let known = self.0.lock().shows.get(path).map(|show| (show.born, show.sent_earlier));
        known.filter(|(born, _)| ownership.birth_time(path) == Some(*born)).map_or(0, |(_, bytes)| bytes)
    }

    /// The paths of which a dropped stream has sent something, perhaps in an earlier show.
    pub(crate) fn dropped_paths(&self) -> Vec<PathName> {
        self.0.lock().shows.iter().filter(|(_, show)| show.sent_earlier > 0).map(|(path, _)| path.clone()).collect()
    }
}

impl ShowTotal {
    /// Returns the bytes received and sent in all. A node that has not responded counts with its last reading.
    pub(crate) fn add_up(&mut self, readings: &NodeReadings<'_>) -> (u64, u64) {
        readings.inbound.into_iter().for_each(|bytes| self.inbound.read(bytes, readings.asked));
        for (node, bytes) in &readings.outbound {
            self.outbound.entry((*node).to_owned()).or_default().read(*bytes, readings.asked);
        }
        (self.inbound.total(), self.outbound.values().map(RisingCounter::total).sum())
    }
}

impl RisingCounter {
    fn read(&mut self, reading: u64, asked: Instant) {
        // Of two requests at once, the one that ends last may have the older reading.
        if reading < self.reading && self.read_at.is_some_and(|read_at| asked <= read_at) {
            return;
        }
        self.offset += self.reading.saturating_sub(reading);
        (self.reading, self.read_at) = (reading, Some(Instant::now()));
    }

    const fn total(&self) -> u64 {
        self.offset + self.reading
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn totals_outlast_moves_restarts_and_late_responses() {
        let mut show = ShowTotal::default();
        for (millis_taken, inbound, outbound, totals) in [
            (1, Some(100), vec![("a", 10), ("b", 50)], (100, 60)),
            // The owner is silent, and then back.
            (1, None, vec![("b", 55)], (100, 65)),
            (1, Some(120), vec![("a", 20), ("b", 55)], (120, 75)),
            // This request began before the last one ended.
            (20, Some(119), vec![("a", 19), ("b", 56)], (120, 76)),
            // The path has moved, and its old owner has restarted.
            (1, Some(30), vec![("a", 0), ("b", 56)], (120, 76)),
            (1, Some(40), vec![("a", 4), ("b", 56)], (130, 80)),
        ] {
            tokio::time::advance(Duration::from_millis(10)).await;
            let asked = Instant::now() - Duration::from_millis(millis_taken);
            assert_eq!(show.add_up(&NodeReadings { asked, inbound, outbound }), totals);
        }
    }
}
