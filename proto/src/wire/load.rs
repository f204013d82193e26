//! Load reports: each node tells its peers how busy it is, and where viewers can reach it.

use bincode::{Decode, Encode};

use crate::id::PathName;

/// The largest [`PathFilter`], which leaves room for the rest of a report in one datagram.
const FILTER_BYTES_MAX: usize = 768;

/// With two bytes and three bits for each path, one lookup in 200 is a false positive.
const FILTER_BYTES_PER_PATH: usize = 2;
const FILTER_BITS_SET: u32 = 3;

/// The most keys in a [`RecordReport`], which must fit into one datagram.
const RECORD_KEYS_MAX: usize = 200;

/// One node's current load.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LoadReport {
    /// The bitrate sent to readers and to other nodes.
    pub egress_bits_per_second: u64,
    /// The process's share of all cores, in thousandths.
    pub cpu_permille: u32,
    /// The number of viewers.
    pub readers: u32,
    /// The number of publishers, sources included.
    pub publishers: u32,
    /// The configured limit on viewers, if any.
    pub readers_max: Option<u32>,
    /// The used share of the tightest capacity, in thousandths; `None` without one.
    pub capacity_permille: Option<u32>,
    /// Whether a drain has begun, even if it is not committed yet.
    pub is_draining: bool,
    /// The listeners for viewers.
    pub ports: Vec<ViewerPort>,
    /// The paths that the node gets from other nodes.
    pub relayed: PathFilter,
}

/// A node's capacity for transcoding. It is sent only while some path has `transcode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TranscodeReport {
    /// How many outputs it may encode at once; 0 if it has no working encoder.
    pub slots: u32,
    /// Whether an output has recently been too slow there.
    pub is_overloaded: bool,
}

/// Identifies a folder for recordings, or one path's part of it. The same settings give the same key on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct RecordKey(u32);

/// The keys of one recorded path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordTarget {
    /// The folder that it shares with other paths.
    pub folder: RecordKey,
    /// Its own part of that folder.
    pub path: RecordKey,
}

/// The folders and paths that a node cannot record. It is sent only while there are any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RecordReport(Vec<RecordKey>);

/// A listener for viewers.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ViewerPort {
    /// The name of its kind of URL.
    pub name: String,
    /// The port.
    pub port: u16,
    /// Whether connections begin with TLS.
    pub is_encrypted: bool,
}

/// A Bloom filter of path names. It may claim to contain other paths too, more often beyond a few hundred.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PathFilter(Vec<u8>);

impl LoadReport {
    /// Whether the node has reached its capacity.
    pub fn is_full(&self) -> bool {
        self.capacity_permille.is_some_and(|used| used >= 1000)
    }
}

impl RecordKey {
    /// The key of a folder, from the settings that decide whether there is space in it.
    pub fn of_folder(settings: &[&str]) -> Self {
        Self(crc32fast::hash(settings.join("\n").as_bytes()))
    }

    /// The keys of a path that is recorded in this folder.
    pub fn target(self, path: &PathName) -> RecordTarget {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.0);
        hasher.update(path.as_str().as_bytes());
        RecordTarget { folder: self, path: Self(hasher.finalize()) }
    }
}

impl RecordReport {
    /// Keeps the first keys if there are too many.
    pub fn of(keys: impl IntoIterator<Item = RecordKey>) -> Self {
        Self(keys.into_iter().take(RECORD_KEYS_MAX).collect())
    }

    /// Whether the node can record everything.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the node cannot record this path.
    pub fn refuses(&self, target: RecordTarget) -> bool {
        self.0.contains(&target.folder) || self.0.contains(&target.path)
    }
}

impl PathFilter {
    /// Builds the filter of these paths.
    pub fn of(paths: &[PathName]) -> Self {
        let mut bytes = vec![0; (paths.len().next_multiple_of(8) * FILTER_BYTES_PER_PATH).min(FILTER_BYTES_MAX)];
        for path in paths {
            for (at, mask) in bits(path, bytes.len()) {
                bytes[at] |= mask;
            }
        }
        Self(bytes)
    }

    /// Whether the path is probably in the set.
    pub fn contains(&self, path: &PathName) -> bool {
        !self.0.is_empty() && bits(path, self.0.len()).all(|(at, mask)| self.0[at] & mask != 0)
    }
}

/// The byte and mask of each of a path's bits in a filter of `bytes`, which must not be zero.
fn bits(path: &PathName, bytes: usize) -> impl Iterator<Item = (usize, u8)> + use<> {
    // CRC is linear, so similar names need a multiplication to spread.
    let hash = u64::from(crc32fast::hash(path.as_str().as_bytes())).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (0..FILTER_BITS_SET).map(move |number| {
        let bit = (hash >> (48 - 16 * number) & 0xffff) as usize;
        (bit / 8 % bytes, 1 << (bit % 8))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cameras(numbers: core::ops::Range<usize>) -> Vec<PathName> {
        numbers.map(|number| PathName::new(&format!("cam/{number}")).unwrap()).collect()
    }

    #[test]
    fn filter_has_few_false_positives() {
        for count in [0, 1, 8, 300] {
            let (inside, outside) = (cameras(0..count), cameras(1000..3000));
            let filter = PathFilter::of(&inside);
            assert!(inside.iter().all(|path| filter.contains(path)));
            let wrong = outside.iter().filter(|path| filter.contains(path)).count();
            assert!(wrong < 40, "{wrong} of 2000 with {count} paths");
        }
    }

    #[test]
    fn record_keys_are_stable() {
        // Nodes of different releases must agree on them.
        let target = RecordKey::of_folder(&["./recordings/", "auto", "stop"]).target(&cameras(0..1)[0]);
        assert_eq!((target.folder.0, target.path.0), (0x48b5_59f0, 0xeae4_d3d7));
    }

    #[test]
    fn filter_size_is_bounded() {
        assert_eq!(PathFilter::of(&cameras(0..5000)).0.len(), FILTER_BYTES_MAX);
    }
}
