//! The limits and caches that all requests to the playback server share.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::plan::PlanCache;
use super::scan::ScanCache;
use super::session::RecheckedPermits;
use crate::archive::Archive;
use crate::limits::{PLAYBACK_DOWNLOADS_MAX, REWIND_DOWNLOADS_MAX};

pub(super) struct PlaybackState {
    pub(super) archive: Archive,
    pub(super) downloads: Arc<Semaphore>,
    pub(super) plans: Arc<PlanCache>,
    pub(super) scans: Arc<Mutex<ScanCache>>,
    pub(super) rechecked: RecheckedPermits,
}

impl PlaybackState {
    pub(super) fn new(archive: Archive) -> Self {
        Self {
            archive,
            downloads: Arc::new(Semaphore::new(PLAYBACK_DOWNLOADS_MAX)),
            plans: Arc::new(PlanCache::new()),
            scans: Arc::default(),
            rechecked: RecheckedPermits::default(),
        }
    }

    /// Shares the caches, but not the limits, so that readers cannot crowd out those who may play back.
    pub(super) fn for_readers(&self) -> Self {
        Self {
            downloads: Arc::new(Semaphore::new(REWIND_DOWNLOADS_MAX)),
            scans: self.scans.clone(),
            ..Self::new(self.archive.clone())
        }
    }
}
