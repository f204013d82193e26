//! Checks that deleting files frees their space. With hard links, snapshots, open files, or a disk that reports late or
//! wrongly, it does not, and deleting more would only cost the archive. So space that has not returned counts as free.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_base::sys;

use super::SpaceNeed;
use crate::amount::Amount;

/// Space may take this long to return, which is longer than a download holds a file.
const RETURN_WITHIN: Duration = Duration::from_secs(45);

/// The time that a search has to find a segment that was closed to be deleted.
const FOUND_WITHIN: Duration = Duration::from_secs(5);

/// Footage that shrinks more slowly is the forecast's concern.
const LOSS_WINDOW: Duration = Duration::from_secs(86_400);

/// One disk that is recorded to.
pub(crate) struct DiskSpace {
    pub(crate) device: u64,
    /// Held while segments are chosen and deleted.
    pub(crate) eviction: tokio::sync::Mutex<()>,
    account: Mutex<SpaceAccount>,
    /// The need for which the outstanding space was first deleted, and when.
    first_deletion: Mutex<Option<(SpaceNeed, Instant)>>,
    /// When a segment last waited for its next keyframe, to be closed and deleted.
    closing_at: Mutex<Option<Instant>>,
    /// The unexpired footage that has been deleted and not replaced by new, and when that began.
    loss: Mutex<(u64, Instant)>,
}

/// Free bytes.
pub(crate) struct FreeSpace {
    pub(crate) reported: u64,
    /// With the space that has yet to return.
    pub(crate) expected: u64,
}

/// Compares the reports of a disk with what has been deleted and written. Pure; sizes are bytes.
#[derive(Clone, Copy, Debug, Default)]
struct SpaceAccount {
    free: u64,
    written: u64,
    /// The deletions since the disk last returned their space.
    deleted: u64,
    deleted_files: u64,
    /// The lowest [level](Self::level) since the first of them.
    lowest_level: u64,
}

impl DiskSpace {
    pub(super) fn new(device: u64) -> Self {
        Self {
            device,
            eviction: tokio::sync::Mutex::default(),
            account: Mutex::default(),
            first_deletion: Mutex::default(),
            closing_at: Mutex::default(),
            loss: Mutex::new((0, Instant::now())),
        }
    }

    /// Takes in a writer's measurement.
    pub(super) fn observe(&self, free: u64) {
        self.account.lock().observe(free);
    }

    pub(super) fn note_closing_segment(&self) {
        *self.closing_at.lock() = Some(Instant::now());
    }

    /// Whether there will soon be a segment to delete, although a search has found none.
    pub(super) fn has_closing_segment(&self) -> bool {
        self.closing_at.lock().is_some_and(|at| at.elapsed() < FOUND_WITHIN)
    }

    pub(super) fn add_written(&self, bytes: u64) {
        self.account.lock().written += bytes;
        let (lost, _) = &mut *self.loss.lock();
        *lost = lost.saturating_sub(bytes);
    }

    /// Counts footage that was deleted before it expired.
    pub(crate) fn add_loss(&self, bytes: u64) {
        let mut loss = self.loss.lock();
        if loss.0 == 0 || loss.1.elapsed() > LOSS_WINDOW {
            *loss = (0, Instant::now());
        }
        loss.0 += bytes;
    }

    /// Returns the loss, and begins to count again, if it exceeds the bytes of footage that remain.
    pub(crate) fn take_loss_of(&self, remaining: u64) -> Option<u64> {
        let (lost, _) = &mut *self.loss.lock();
        (*lost > remaining).then(|| std::mem::take(lost))
    }

    /// Blocks.
    pub(crate) fn measure(&self, folder: &Path) -> io::Result<FreeSpace> {
        // The folder goes with its last file.
        let existing = folder.ancestors().find(|folder| folder.is_dir()).unwrap_or(Path::new("."));
        let reported = sys::resources::volume(existing)?.free_bytes;
        let mut account = self.account.lock();
        account.observe(reported);
        Ok(FreeSpace { reported, expected: reported.saturating_add(account.outstanding()) })
    }

    /// Runs `delete`, which returns the files that it has deleted. Blocks.
    pub(crate) fn measure_deletion(&self, need: &SpaceNeed, delete: impl FnOnce() -> Amount) -> io::Result<()> {
        self.measure(&need.folder)?;
        let mut before = *self.account.lock();
        if before.deleted == 0 {
            *self.first_deletion.lock() = Some((need.clone(), Instant::now()));
        }
        let Amount { segments, bytes } = delete();
        before.deleted += bytes;
        before.deleted_files += segments;
        // Writers have measured meanwhile, without knowing why the space grew.
        let mut account = self.account.lock();
        *account = SpaceAccount { written: account.written, ..before };
        drop(account);
        self.measure(&need.folder).map(drop)
    }

    /// One file that has freed nothing says little about the disk, so a second one is tried.
    pub(crate) fn write_off_single_file(&self) {
        let mut account = self.account.lock();
        if account.deleted_files == 1 {
            account.deleted = 0;
        }
    }

    /// A folder on the disk and the space that has not returned, once that is late or recording needs it. Blocks.
    pub(super) fn overdue(&self) -> Option<(PathBuf, u64)> {
        let (need, deleted_at) = self.first_deletion.lock().clone()?;
        let FreeSpace { reported, expected } = self.measure(&need.folder).ok()?;
        // Writers stop before they have borrowed half of the reserve, so the limit must be lower than that.
        let is_late = deleted_at.elapsed() >= RETURN_WITHIN || reported < need.needed - need.reserve / 3;
        (is_late && expected > reported).then_some((need.folder, expected - reported))
    }
}

impl SpaceAccount {
    /// Changes only by deletions, and by what other programs do.
    const fn level(&self) -> u64 {
        self.free.saturating_add(self.written)
    }

    fn observe(&mut self, free: u64) {
        let has_grown = free > std::mem::replace(&mut self.free, free);
        // The sums never match exactly, because other programs write too, and disks compress.
        if has_grown && self.outstanding() <= self.deleted / 2 {
            self.deleted = 0;
            self.deleted_files = 0;
        }
        if self.deleted == 0 || self.level() < self.lowest_level {
            self.lowest_level = self.level();
        }
    }

    const fn outstanding(&self) -> u64 {
        self.deleted.saturating_sub(self.level().saturating_sub(self.lowest_level))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEEDED: u64 = 100_000;
    const HEADROOM: u64 = 1000;
    const SHORTFALL: u64 = 5000;
    const PART: u64 = 10;
    const STEPS: u64 = 5000;

    /// Records on a disk whose free space changes by `change(step, deleted up to each step)`. Returns the last report.
    fn record(others_write: u64, change: impl Fn(u64, &[u64]) -> i64) -> u64 {
        let mut account = SpaceAccount::default();
        let mut deleted = vec![0];
        for step in 0..STEPS {
            account.observe((NEEDED - SHORTFALL - others_write * step).saturating_add_signed(change(step, &deleted)));
            let expected = account.free + account.outstanding();
            let bytes = if expected < NEEDED { NEEDED + HEADROOM - expected } else { 0 };
            account.deleted += bytes;
            account.written += PART;
            deleted.push(deleted[step as usize] + bytes);
            assert!(deleted[step as usize + 1] <= SHORTFALL + HEADROOM + (PART + others_write) * step, "step {step}");
        }
        account.free
    }

    #[test]
    fn space_that_stays_away_costs_no_more_than_is_written() {
        assert_eq!(record(0, |_, _| 0), NEEDED - SHORTFALL);
        assert!(record(0, |step, _| -(step * PART).cast_signed()) < NEEDED / 2);
    }

    #[test]
    fn late_reports_beside_other_writers_keep_the_reserve() {
        for delay in [0, 1, 30, 60] {
            let returned = |step: u64, deleted: &[u64]| deleted[step.saturating_sub(delay) as usize].cast_signed();
            let free = record(3, |step, deleted| returned(step, deleted) - (step * PART).cast_signed());
            assert!(free > NEEDED - HEADROOM, "{delay}: {free}");
        }
    }
}
