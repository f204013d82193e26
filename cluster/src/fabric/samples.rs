//! Live paths as metrics need them: numbers only, read without a message to the control thread.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::atomic::Ordering;

use weft_proto::id::PathName;

use super::Fabric;
use crate::path::{Directory, PathShared, ReaderRole};
use crate::stream::Budget;

/// Paths that are taken from the directory at once. A new path waits for its lock that long: a few microseconds.
const PATHS_PER_LOCK: usize = 128;

/// The figures of one path on this node.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct PathSample {
    /// It has tracks and can be read.
    pub is_ready: bool,
    /// It comes from another node.
    pub is_relayed: bool,
    /// Its publisher is on this node, and is no filler.
    pub is_online_here: bool,
    /// The number of viewers of each kind that it has.
    pub readers: Vec<(&'static str, u64)>,
    /// Nodes that take it from here.
    pub relays: usize,
    /// Publishers that wait here.
    pub standbys: usize,
    /// Payload bytes received.
    pub inbound_bytes: u64,
    /// Bytes to readers.
    pub outbound_bytes: u64,
    /// Units lost or damaged on the way in.
    pub inbound_units_in_error: u64,
}

impl Fabric {
    /// The figures of all live paths, by name.
    pub fn samples(&self) -> Vec<(PathName, PathSample)> {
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

    /// The memory that the media of all paths shares.
    pub fn budget(&self) -> &Budget {
        &self.inner.directory.budget
    }
}

fn sample(path: &PathShared, directory: &Directory) -> PathSample {
    let (mut readers, mut relays) = (Vec::new(), 0);
    for slot in path.readers.lock().values() {
        match slot.role {
            ReaderRole::Viewer => match readers.iter_mut().find(|(kind, _)| *kind == slot.info.kind) {
                Some((_, count)) => *count += 1,
                None => readers.push((slot.info.kind, 1)),
            },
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
