//! The stored state of a standalone node whose data folder cannot be written.
//!
//! The node does not resume writing when the folder becomes writable. It has not stored this start, and the folder may
//! by then be another one, such as a disk that was mounted late.

use std::io;
use std::path::Path;

use super::log_file::LogFile;
use super::{NodeId, NodeState, next_start};
use crate::raft::{Disk, DiskFailure, DiskImage, Write, WriteCallback};
use crate::state_files::LOG;

/// A log that is read once and never written. Paths are granted in memory, and configuration changes are refused.
#[derive(Debug)]
pub struct ReadOnlyDisk {
    image: DiskImage,
    cause: String,
}

impl ReadOnlyDisk {
    /// Like [`Storage::start`](super::Storage::start) and [`Storage::begin`](super::Storage::begin), without a write.
    /// `cause` says why the folder cannot be written. Blocks.
    pub fn open(folder: &Path, cause: String, new_id: NodeId, wall_micros: u64) -> io::Result<(Self, NodeState)> {
        let image = LogFile::read_copy(&folder.join(LOG))?;
        Ok((Self { image, cause }, next_start(folder, new_id, wall_micros)?))
    }
}

impl Disk for ReadOnlyDisk {
    fn load(&self) -> io::Result<DiskImage> {
        Ok(self.image.clone())
    }

    fn write(&self, _: Write, done: WriteCallback) {
        done(Ok(()));
    }

    fn failure(&self) -> Option<DiskFailure> {
        Some(DiskFailure { cause: self.cause.clone(), waits: false })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::Storage;

    #[tokio::test]
    async fn log_of_a_killed_node_is_read() {
        let running = tempfile::tempdir().unwrap();
        let storage = Storage::start(running.path()).unwrap();
        let before = storage.begin(NodeId(1), 0).await.unwrap();
        storage.write(Write::Vote(vec![7]), Box::new(drop));
        let stored = storage.load().unwrap();
        let open = |folder| ReadOnlyDisk::open(folder, String::new(), NodeId(2), 0);
        assert_eq!(open(running.path()).unwrap_err().kind(), io::ErrorKind::ResourceBusy);

        // A file that was not closed needs a repair, which redb makes only where it can write.
        let killed = tempfile::tempdir().unwrap();
        for name in ["node", "raft.redb"] {
            fs::copy(running.path().join(name), killed.path().join(name)).unwrap();
        }
        let bytes = fs::read(killed.path().join(LOG)).unwrap();
        let (disk, state) = open(killed.path()).unwrap();
        assert_eq!(disk.load().unwrap(), stored);
        assert_eq!(state.id, before.id);
        assert!(state.epoch_base > before.epoch_base);
        assert!(fs::read(killed.path().join(LOG)).unwrap() == bytes, "the file has changed");
    }
}
