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

/// Summaries by file name. When `recent` is full it replaces `older`, so unused ones are dropped.
#[derive(Default)]
pub(super) struct SummaryCache {
    recent: HashMap<String, (FileVersion, SegmentSummary)>,
    older: HashMap<String, (FileVersion, SegmentSummary)>,
}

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
        self.recent.remove(file);
        self.older.remove(file);
    }

    fn get(&mut self, file: &str, version: FileVersion) -> Option<SegmentSummary> {
        if let Some((version, summary)) = self.older.remove(file) {
            self.insert(version, summary);
        }
        self.recent.get(file).filter(|(known, _)| *known == version).map(|(_, summary)| summary.clone())
    }

    fn insert(&mut self, version: FileVersion, summary: SegmentSummary) {
        if self.recent.len() >= RECORDING_SUMMARIES_MAX / 2 {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(summary.file.clone(), (version, summary));
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::recording::FileTemplate;

    use super::super::{FileChange, SegmentIndex};
    use super::*;

    #[test]
    fn removed_file_is_forgotten() {
        let index = SegmentIndex::default();
        let file = "cam/1.mp4";
        let version = FileVersion { start: WallClock::default(), length: 1, modified: SystemTime::UNIX_EPOCH };
        let summary =
            SegmentSummary { file: file.into(), start_micros: 0, duration_micros: 1, link: None, tracks_checksum: 0 };
        index.summaries.lock().insert(version, summary);
        index.change(&FileTemplate::new("%path/%s", "mp4").unwrap(), file, FileChange::Remove, || Ok(())).unwrap();
        assert_eq!(index.summaries.lock().get(file, version), None);
    }
}
