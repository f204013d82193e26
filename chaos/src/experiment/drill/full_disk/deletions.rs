//! Judges the files that have disappeared between two listings of the disk. Pure.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::archive::{DiskListing, SegmentFile, USABLE_BYTES};
use crate::experiment::Result;

/// Making space leaves at least this much footage. The rest allows for headroom, and for partly used blocks.
const KEPT_BYTES_MIN: u64 = USABLE_BYTES * 2 / 3;

pub(super) struct DiskChange<'a> {
    pub(super) before: &'a DiskListing,
    pub(super) after: &'a DiskListing,
    pub(super) protected: &'a BTreeSet<SegmentFile>,
    /// Footage from before this time may have expired.
    pub(super) expiry: Timestamp,
}

impl DiskChange<'_> {
    /// The newest file that can only have been deleted for space.
    pub(super) fn newest_evicted(&self) -> Option<&SegmentFile> {
        self.before.keys().rfind(|file| file.start >= self.expiry && !self.after.contains_key(file))
    }

    /// The unprotected files that remain although a newer one was deleted for space.
    pub(super) fn passed_over(&self) -> Vec<&SegmentFile> {
        let Some(evicted) = self.newest_evicted() else { return Vec::new() };
        self.after.keys().filter(|file| file.start < evicted.start && !self.protected.contains(file)).collect()
    }

    /// Fails if a protected file is gone, or much more than space required.
    pub(super) fn check_losses(&self) -> Result<()> {
        if let Some(lost) = self.protected.iter().find(|file| !self.after.contains_key(file)) {
            return Err(format!("the protected segment {} was deleted", lost.name.display()));
        }
        let Some(evicted) = self.newest_evicted() else { return Ok(()) };
        // Footage may have expired after the disk was full.
        let expired = self.before.iter().filter(|(file, _)| file.start < self.expiry && !self.after.contains_key(file));
        let bytes: u64 = expired.chain(self.after).map(|(_, bytes)| bytes).sum();
        if bytes < KEPT_BYTES_MIN {
            return Err(format!(
                "{} was deleted, with only {bytes} of {USABLE_BYTES} bytes in use",
                evicted.name.display()
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Four of these segments fill the disk.
    fn listing(starts: &[i64]) -> DiskListing {
        let file = |start| SegmentFile { start: Timestamp::from_second(start).unwrap(), name: "file".into() };
        starts.iter().map(|start| (file(*start), USABLE_BYTES / 4)).collect()
    }

    fn is_lawful(left: &[i64], protected: &[i64], expiry: i64) -> bool {
        let change = DiskChange {
            before: &listing(&[1, 2, 3, 4]),
            after: &listing(left),
            protected: &listing(protected).into_keys().collect(),
            expiry: Timestamp::from_second(expiry).unwrap(),
        };
        change.passed_over().is_empty() && change.check_losses().is_ok()
    }

    #[test]
    fn oldest_unprotected_file_goes_first() {
        assert!(is_lawful(&[2, 3, 4], &[], 0));
        assert!(is_lawful(&[1, 3, 4], &[1], 0));
        assert!(!is_lawful(&[1, 3, 4], &[], 0));
        assert!(!is_lawful(&[2, 3, 4], &[1], 0));
    }

    #[test]
    fn only_expired_files_go_without_need() {
        assert!(is_lawful(&[1, 4], &[], 4));
        assert!(!is_lawful(&[3, 4], &[], 0));
    }
}
