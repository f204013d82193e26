//! Remembers the summaries of files by their length and modification time. Blocks.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::time::SystemTime;

use parking_lot::Mutex;
use weft_proto::recording::SegmentSummary;
use weft_proto::time::WallClock;

use super::folder::is_settled;
use crate::files::{FoundSegment, SegmentReader};
use crate::limits::RECORDING_SUMMARIES_MAX;

/// One in this many summaries is dropped when the cache is full.
const DROPPED_ONE_IN: usize = 16;

/// Summaries by file name.
#[derive(Default)]
pub(super) struct SummaryCache(HashMap<String, (FileVersion, SegmentSummary)>);

/// The inputs of a summary.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FileVersion {
    start: WallClock,
    length: u64,
    modified: SystemTime,
}

pub(super) fn summarize(cache: &Mutex<SummaryCache>, segment: FoundSegment) -> io::Result<SegmentSummary> {
    let metadata = fs::metadata(&segment.file)?;
    let version = FileVersion { start: segment.start, length: metadata.len(), modified: metadata.modified()? };
    if let Some(summary) = cache.lock().get(&segment.file, version) {
        return Ok(summary);
    }
    let is_settled = is_settled(version.modified);
    let summary = SegmentReader::summarize(segment)?;
    if is_settled {
        cache.lock().insert(version, summary.clone());
    }
    Ok(summary)
}

impl SummaryCache {
    pub(super) fn forget(&mut self, file: &str) {
        self.0.remove(file);
    }

    fn get(&self, file: &str, version: FileVersion) -> Option<SegmentSummary> {
        self.0.get(file).filter(|(known, _)| *known == version).map(|(_, summary)| summary.clone())
    }

    fn insert(&mut self, version: FileVersion, summary: SegmentSummary) {
        if self.0.len() >= RECORDING_SUMMARIES_MAX {
            // The map's order is random. Dropping the oldest would leave nothing for a repeated scan that is too long.
            let mut turns = (0..DROPPED_ONE_IN).cycle();
            self.0.retain(|_, _| turns.next() != Some(0));
        }
        self.0.insert(summary.file.clone(), (version, summary));
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::recording::FileTemplate;

    use super::super::{FileChange, SegmentIndex};
    use super::*;

    const VERSION: FileVersion =
        FileVersion { start: WallClock::from_unix_micros(0), length: 1, modified: SystemTime::UNIX_EPOCH };

    fn summary(file: &str) -> SegmentSummary {
        SegmentSummary { file: file.into(), start_micros: 0, duration_micros: 1, link: None, tracks_checksum: 0 }
    }

    #[test]
    fn repeated_scan_finds_most_of_what_fits() {
        for (percent, found_min) in [(90, 90), (110, 70)] {
            let mut cache = SummaryCache::default();
            let mut scan = || {
                let mut found = 0;
                for file in (0..RECORDING_SUMMARIES_MAX * percent / 100).map(|number| number.to_string()) {
                    match cache.get(&file, VERSION) {
                        Some(_) => found += 1,
                        None => cache.insert(VERSION, summary(&file)),
                    }
                }
                found * 100 / RECORDING_SUMMARIES_MAX
            };
            let [_, found] = [scan(), scan()];
            assert!(found >= found_min, "{found} of {percent}");
            assert!(cache.0.len() <= RECORDING_SUMMARIES_MAX);
        }
    }

    #[test]
    fn removed_file_is_forgotten() {
        let index = SegmentIndex::default();
        let file = "cam/1.mp4";
        index.summaries.lock().insert(VERSION, summary(file));
        index.change(&FileTemplate::new("%path/%s", "mp4").unwrap(), file, FileChange::Remove, || Ok(())).unwrap();
        assert_eq!(index.summaries.lock().get(file, VERSION), None);
    }
}
