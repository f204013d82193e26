//! Disk faults, injected around the storage thread's writes. Like mesh faults, they are leases that expire.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::limits::{FAULT_LEASE_MAX, FAULTS_MAX};
use crate::mesh::faults::FaultRefused;

/// A fault that affects every durable write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFault {
    /// The extra latency of each write.
    pub delay: Duration,
    /// Writes fail for lack of space.
    pub full: bool,
    /// Writes reach the file, but fsync reports an error.
    pub sync_fails: bool,
}

/// A fault that is active for a limited time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskFaultLease {
    /// The injected fault.
    pub fault: DiskFault,
    /// An identifier chosen by the caller.
    pub tag: u64,
    /// The expiry time.
    pub until: Instant,
    /// The number of writes affected so far.
    pub affected: u64,
}

/// The active faults of one data folder. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct DiskFaults(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    removed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    last: u64,
    leases: BTreeMap<u64, DiskFaultLease>,
}

impl DiskFaults {
    /// Activates a fault and returns its number.
    pub fn add(&self, fault: DiskFault, tag: u64, lasts: Duration) -> Result<u64, FaultRefused> {
        if lasts > FAULT_LEASE_MAX {
            return Err(FaultRefused::TooLong);
        }
        let mut state = self.current();
        if state.leases.len() >= FAULTS_MAX {
            return Err(FaultRefused::TooMany);
        }
        state.last += 1;
        let (number, DiskFault { delay, full, sync_fails }) = (state.last, fault);
        tracing::warn!(number, ?delay, full, sync_fails, ?lasts, "disk fault injected");
        state.leases.insert(number, DiskFaultLease { fault, tag, until: Instant::now() + lasts, affected: 0 });
        Ok(number)
    }

    /// Ends a fault.
    pub fn remove(&self, number: u64) -> Result<(), FaultRefused> {
        self.current().leases.remove(&number).ok_or(FaultRefused::Unknown)?;
        self.0.removed.notify_all();
        Ok(())
    }

    /// Ends all faults.
    pub fn clear(&self) {
        self.current().leases.clear();
        self.0.removed.notify_all();
    }

    /// Returns the active faults by number.
    pub fn list(&self) -> BTreeMap<u64, DiskFaultLease> {
        self.current().leases.clone()
    }

    /// Blocks for as long as the active faults delay a write.
    pub fn delay(&self) {
        let mut state = self.current();
        let began = Instant::now();
        // No delay outlasts its lease.
        let end = |lease: &DiskFaultLease| lease.until.min(began + lease.fault.delay.min(FAULT_LEASE_MAX));
        while let Some(end) = state.leases.values().map(end).max().filter(|end| *end > Instant::now()) {
            self.0.removed.wait_until(&mut state, end);
        }
    }

    /// Runs a write and its fsync, subject to the active faults.
    pub(super) fn around(&self, write: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut state = self.current();
        state.leases.values_mut().for_each(|lease| lease.affected += 1);
        let any = |is: fn(&DiskFault) -> bool| state.leases.values().any(|lease| is(&lease.fault));
        let (full, sync_fails) = (any(|fault| fault.full), any(|fault| fault.sync_fails));
        drop(state);
        self.delay();
        if full {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "no space left on device (injected)"));
        }
        write()?;
        if sync_fails { Err(io::Error::other("fsync: input/output error (injected)")) } else { Ok(()) }
    }

    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.state.lock();
        state.leases.retain(|_, lease| Instant::now() < lease.until);
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failed_fsync_reaches_the_file() {
        for (full, reaches_the_file) in [(true, false), (false, true)] {
            let (faults, mut file) = (DiskFaults::default(), Vec::new());
            let fault = DiskFault { full, sync_fails: !full, ..DiskFault::default() };
            let number = faults.add(fault, 0, FAULT_LEASE_MAX).unwrap();
            assert!(faults.around(|| io::Write::write_all(&mut file, b"x")).is_err());
            assert_eq!((!file.is_empty(), faults.list()[&number].affected), (reaches_the_file, 1));
            faults.remove(number).unwrap();
            faults.around(|| Ok(())).unwrap();
        }
    }

    #[test]
    fn delay_ends_with_its_lease() {
        let faults = DiskFaults::default();
        faults.add(DiskFault { delay: Duration::MAX, ..DiskFault::default() }, 0, Duration::from_millis(20)).unwrap();
        faults.around(|| Ok(())).unwrap();
        assert!(faults.list().is_empty());
    }
}
