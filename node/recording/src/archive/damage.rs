//! Remembers the files in which playback has found damage that their holder does not know of.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::limits::RECORDING_DAMAGED_FILES_MAX;

/// A file is tried again after this time, because another node may have had it repaired.
const REMEMBER_FOR: Duration = Duration::from_secs(3600);

/// The duration before the damage and the time of the finding, by the holder's label and the file's name.
#[derive(Debug, Default)]
pub(crate) struct DamageLog(Mutex<HashMap<(String, String), (i64, Instant)>>);

impl DamageLog {
    pub(super) fn add(&self, holder: &str, file: &str, playable_micros: i64) {
        let mut files = self.0.lock();
        if files.len() >= RECORDING_DAMAGED_FILES_MAX {
            files.clear();
        }
        files.insert((holder.to_owned(), file.to_owned()), (playable_micros, Instant::now()));
    }

    /// The duration before the damage, if a file has any.
    pub(super) fn playable_micros(&self, holder: &str, file: &str) -> Option<i64> {
        let files = Some(self.0.lock()).filter(|files| !files.is_empty())?;
        let (micros, found) = files.get(&(holder.to_owned(), file.to_owned()))?;
        (found.elapsed() < REMEMBER_FOR).then_some(*micros)
    }

    /// Forgets all files, because one has been repaired.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
