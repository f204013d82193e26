//! Disk space that is set aside, so that a node can still commit changes after something else has filled its disk.
//!
//! The space is held by a file without content. A write that fails for lack of space
//! shrinks that file a little and tries again. Releasing it all at once would hand it to whatever is filling the disk.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::ops::Bound;
use std::path::{Path, PathBuf};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};
use tracing::{debug, error};

use crate::state_files::{LOG, RESERVE};
use crate::sys::{self, DiskSpace};

/// The reserve holds this much, which is the largest configuration, plus a second copy of the log.
const BASE_BYTES: u64 = 4 << 20;

/// The reserve takes at most this fraction of the disk.
const DISK_SHARE: u64 = 8;

/// The space that is released for each retry.
const STEP_BYTES: u64 = 64 << 10;

/// The reserved space of a data folder.
#[derive(Clone, Debug)]
pub struct DiskReserve {
    folder: PathBuf,
}

impl DiskReserve {
    /// Refers to the reserve that [`Storage`](super::Storage) maintains in `folder`.
    pub fn in_folder(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    /// Runs `write`, and repeats it with space from the reserve while the disk is full. `write` must be idempotent.
    pub fn retry<T>(&self, mut write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        loop {
            match write() {
                Err(error) if is_full(&error) && self.release(STEP_BYTES) => {}
                result => return result,
            }
        }
    }

    /// Grows the reserve to its full size, unless that would take more than half of the free space.
    pub(super) fn refill(&self) {
        if let Err(error) = self.try_refill() {
            debug!("cannot reserve disk space for the Raft log: {error}");
        }
    }

    fn try_refill(&self) -> io::Result<()> {
        let DiskSpace { free_bytes, total_bytes } = sys::disk_space(&self.folder)?;
        let length = |name| fs::metadata(self.folder.join(name)).map_or(0, |metadata| metadata.len());
        let wanted = (BASE_BYTES + length(LOG)).min(total_bytes / DISK_SHARE);
        let missing = wanted.saturating_sub(length(RESERVE));
        if missing == 0 || missing > free_bytes / 2 {
            return Ok(());
        }
        let mut file = sys::private_file_options().append(true).create(true).open(self.folder.join(RESERVE))?;
        match sys::allocate(&file, wanted) {
            Err(error) if !is_full(&error) => io::copy(&mut io::repeat(0).take(missing), &mut file).map(drop),
            result => result,
        }
    }

    /// Returns whether any space was released.
    fn release(&self, bytes: u64) -> bool {
        let shrink = || {
            let file = File::options().write(true).open(self.folder.join(RESERVE))?;
            let length = file.metadata()?.len();
            file.set_len(length.saturating_sub(bytes))?;
            io::Result::Ok(length)
        };
        let Ok(length @ 1..) = shrink() else { return false };
        // One line each time the reserve halves.
        let left = length.saturating_sub(bytes);
        if left.checked_ilog2() != length.checked_ilog2() {
            let folder = self.folder.display();
            error!(
                "the disk of the data folder {folder} is full, and {} kB of its reserve are left: free some space, \
                 or this node will stop accepting changes",
                left / 1000
            );
        }
        true
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// A redb file whose writes draw on the reserve. redb refuses all writes after one has failed, so the retry happens
/// here.
#[derive(Debug)]
pub(super) struct ReserveBackend {
    pub(super) file: FileBackend,
    pub(super) reserve: DiskReserve,
}

impl StorageBackend for ReserveBackend {
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.reserve.retry(|| Ok(self.file.write(offset, data)?))?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.reserve.retry(|| Ok(self.file.set_len(len)?))?)
    }

    /// A failed fsync must not be repeated. The log is then rewritten as a whole, which draws on the reserve.
    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data().inspect_err(|error| {
            // Some file systems, such as NFS, report a full disk only here.
            if matches!(error, BackendError::Io(error) if is_full(error)) {
                self.reserve.release(u64::MAX);
            }
        })
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_draws_on_the_reserve() {
        let folder = tempfile::tempdir().unwrap();
        let reserve = DiskReserve::in_folder(folder.path());
        let length = || fs::metadata(folder.path().join(RESERVE)).unwrap().len();
        let write_needing = |bytes| {
            reserve.retry(|| if BASE_BYTES - length() >= bytes { Ok(()) } else { Err(ErrorKind::StorageFull.into()) })
        };
        reserve.refill();
        assert!(reserve.retry(|| io::Result::<()>::Err(ErrorKind::PermissionDenied.into())).is_err());
        assert_eq!(length(), BASE_BYTES);
        write_needing(STEP_BYTES + 1).unwrap();
        assert_eq!(length(), BASE_BYTES - 2 * STEP_BYTES);
        assert_eq!((write_needing(u64::MAX).unwrap_err().kind(), length()), (ErrorKind::StorageFull, 0));
        reserve.refill();
        assert_eq!(length(), BASE_BYTES);
    }
}
