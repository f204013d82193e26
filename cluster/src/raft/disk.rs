//! Durable storage for votes, entries and snapshots.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

/// A write operation. Writes take effect in submission order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Appends entries, each with its index.
    Append(Vec<(u64, Vec<u8>)>),
    /// Removes the entries after this index, or all entries for `None`.
    TruncateAfter(Option<u64>),
    /// Removes the entries up to this index, which a snapshot covers. Includes the encoded log id.
    Purge(u64, Vec<u8>),
    /// Saves the node's vote.
    Vote(Vec<u8>),
    /// Saves the last known committed log id. Need not be durable.
    Committed(Vec<u8>),
    /// Saves the latest snapshot.
    Snapshot(Vec<u8>),
}

/// Called on any thread when a write is durable or has failed.
pub(crate) type WriteCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// The stored state, as loaded at startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskImage {
    /// The node's vote.
    pub vote: Option<Vec<u8>>,
    /// The last known committed log id.
    pub committed: Option<Vec<u8>>,
    /// The log id of the last purged entry.
    pub purged: Option<Vec<u8>>,
    /// The entries by their index.
    pub log: BTreeMap<u64, Vec<u8>>,
    /// The newest snapshot.
    pub snapshot: Option<Vec<u8>>,
}

/// A real or simulated disk.
pub trait Disk: Send + Sync + 'static {
    /// Loads the stored state. Called once, before any write.
    fn load(&self) -> io::Result<DiskImage>;

    /// Queues a write after all earlier ones. A blocked write also blocks later ones, so the log never has gaps. Once a
    /// write fails, all later writes fail.
    fn write(&self, write: Write, done: WriteCallback);

    /// Why the disk is currently unwritable, if it is.
    fn failure(&self) -> Option<DiskFailure> {
        None
    }

    /// How long durable writes take at present.
    fn latency(&self) -> DiskLatency {
        DiskLatency::default()
    }

    /// Marks the node as standalone, so no peer relies on its acknowledgements. From now on, blocked writes are
    /// acknowledged anyway and written when possible.
    fn stand_alone(&self) {}

    /// Loads the view that an edge has stored, if there is one.
    fn load_view(&self) -> Option<Vec<u8>> {
        None
    }

    /// Stores an edge's view, and then erases what is left of its log.
    fn store_view(&self, _view: Vec<u8>, done: WriteCallback) {
        done(Ok(()));
    }
}

/// Describes why a disk is unwritable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskFailure {
    /// The operating system's error message.
    pub cause: String,
    /// Whether writes are blocked until the disk recovers.
    pub waits: bool,
}

/// The speed of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskLatency {
    /// The duration of the latest durable write.
    pub latest: Duration,
    /// How long the oldest unfinished write has been running.
    pub waiting: Duration,
}

impl DiskImage {
    /// Applies a write to the image.
    pub fn apply(&mut self, write: Write) {
        match write {
            Write::Append(entries) => self.log.extend(entries),
            Write::TruncateAfter(last) => {
                self.log.split_off(&last.map_or(0, |last| last + 1));
            }
            Write::Purge(upto, name) => {
                self.log = self.log.split_off(&(upto + 1));
                self.purged = Some(name);
            }
            Write::Vote(vote) => self.vote = Some(vote),
            Write::Committed(committed) => self.committed = Some(committed),
            Write::Snapshot(snapshot) => self.snapshot = Some(snapshot),
        }
    }
}

/// A disk that persists nothing. Only safe for a standalone node.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemoryDisk;

impl Disk for MemoryDisk {
    fn load(&self) -> io::Result<DiskImage> {
        Ok(DiskImage::default())
    }

    fn write(&self, _: Write, done: WriteCallback) {
        done(Ok(()));
    }
}
