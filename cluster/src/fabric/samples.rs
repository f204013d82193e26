//! Per-path numbers for metrics, read without sending a message to the control thread.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::Ordering;

use weft_proto::id::PathName;

use super::Fabric;
use crate::path::{Directory, PathShared, ReaderRole};
use crate::stream::Budget;

/// Paths copied per acquisition of the directory lock. Limits the wait for a new path to a few microseconds.
const PATHS_PER_LOCK: usize = 128;

/// The metrics of one path on this node.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PathSample {
    /// Whether the path has tracks and can be read.
    pub is_ready: bool,
    /// Whether the path is relayed from another node.
    pub is_relayed: bool,
    /// Whether the publisher is on this node and is not a filler.
    pub is_online_here: bool,
    /// Number of viewers by session type.
    pub readers: Vec<(&'static str, u64)>,
    /// Number of nodes that this node relays the path to.
    pub relays: usize,
    /// Number of standbys on this node.
    pub standbys: usize,
    /// Payload bytes received.
    pub inbound_bytes: u64,
    /// Bytes sent to readers.
    pub outbound_bytes: u64,
    /// Number of inbound units that were lost or damaged.
    pub inbound_units_in_error: u64,
}

impl Fabric {
    /// Returns the metrics of all paths that are live or have viewers, sorted by name.
    pub fn samples(&self) -> Vec<(PathName, PathSample)> {
        let directory = &self.inner.directory;
        let mut samples = self.live_samples();
        for path in directory.seats.paths() {
            if let Err(at) = samples.binary_search_by(|(name, _)| name.cmp(&path)) {
                // Its viewers here read only renditions.
                let is_ready = directory.is_elsewhere(&path);
                let sample = PathSample { is_ready, readers: seated(&path, directory), ..PathSample::default() };
                samples.insert(at, (path, sample));
            }
        }
        samples
    }

    fn live_samples(&self) -> Vec<(PathName, PathSample)> {
        let mut samples: Vec<(PathName, PathSample)> = Vec::new();
        loop {
            let rest = (samples.last().map_or(Unbounded, |(name, _)| Excluded(name)), Unbounded);
            let paths = self.inner.directory.paths.read();
            let piece: Vec<_> =
                paths.range::<PathName, _>(rest).take(PATHS_PER_LOCK).map(|(_, path)| path.clone()).collect();
            drop(paths);
            if piece.is_empty() {
                return samples;
            }
            samples.extend(piece.iter().map(|path| (path.stream.path().clone(), sample(path, &self.inner.directory))));
        }
    }

    /// Returns the memory budget shared by the media of all paths.
    pub fn budget(&self) -> &Budget {
        &self.inner.directory.budget
    }
}

fn sample(path: &PathShared, directory: &Directory) -> PathSample {
    let mut readers = seated(path.stream.path(), directory);
    let mut relays = 0;
    for slot in path.readers.lock().values() {
        match slot.role {
            ReaderRole::Viewer if slot.is_counted() => count_reader(&mut readers, slot.info.kind),
            ReaderRole::Relay => relays += 1,
            _ => {}
        }
    }
    let is_relayed = path.publisher.lock().as_ref().is_some_and(|slot| slot.relayed);
    let standbys = path.standbys.lock().len();
    let counters = path.stream.counters();
    PathSample {
        is_ready: directory.is_available(path),
        is_relayed,
        is_online_here: path.active().is_some(),
        readers,
        relays,
        standbys,
        inbound_bytes: counters.inbound_bytes.load(Ordering::Relaxed),
        outbound_bytes: counters.outbound_bytes.load(Ordering::Relaxed),
        inbound_units_in_error: counters.inbound_units_in_error.load(Ordering::Relaxed),
    }
}

fn seated(path: &PathName, directory: &Directory) -> Vec<(&'static str, u64)> {
    let mut readers = Vec::new();
    directory.seats.for_each(path, |kind, _| count_reader(&mut readers, kind));
    readers
}

fn count_reader(readers: &mut Vec<(&'static str, u64)>, kind: &'static str) {
    match readers.iter_mut().find(|(known, _)| *known == kind) {
        Some((_, count)) => *count += 1,
        None => readers.push((kind, 1)),
    }
}
