//! Describes a local file as the second storage would know it. Blocks.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::time::{Duration, SystemTime};

use weft_base::sys::time_zone;
use weft_proto::id::PathName;
use weft_proto::recording::{SegmentSummary, StoredSegment};

use super::{LocalFiles, Places, is_fallback, is_protected};
use crate::files::{FoundSegment, zone};

/// A local file as the storage would know it.
#[derive(Clone)]
pub(crate) struct LocalSegment {
    pub(crate) path: PathName,
    pub(crate) summary: SegmentSummary,
    pub(crate) listed_micros: i64,
    pub(crate) key: String,
    pub(crate) bytes: u64,
    pub(crate) modified: SystemTime,
    pub(crate) is_protected: bool,
    pub(crate) is_fallback: bool,
}

impl LocalSegment {
    /// A file that cannot be played is stored all the same, with a duration of zero.
    pub(crate) fn read(files: &LocalFiles, places: &Places, path: &PathName, file: &str) -> io::Result<Self> {
        let template = places.template_of_file(path, file);
        let named = template.and_then(|template| template.parse(file, Some(path), time_zone::offset_seconds));
        let (template, named) = template.zip(named).ok_or(ErrorKind::NotFound)?;
        let (metadata, file) = (File::open(file).and(fs::metadata(file))?, file.to_owned());
        let mut found = FoundSegment { start: named.start, file: file.clone(), is_linked: false, is_fallback: false };
        zone::correct(template, &mut found);
        let (listed_micros, is_protected) = (found.start.unix_micros(), is_protected(&file));
        let unplayable =
            SegmentSummary { file, start_micros: listed_micros, duration_micros: 0, link: None, tracks_checksum: 0 };
        let summary = match files.index.summary(found) {
            // The disk may work again later.
            Err(error) if error.raw_os_error().is_some() => return Err(error),
            summary => summary.unwrap_or(unplayable),
        };
        let key = StoredSegment::key(path, listed_micros, &summary);
        Ok(Self {
            path: path.clone(),
            is_fallback: is_fallback(&summary.file),
            summary,
            listed_micros,
            key,
            bytes: metadata.len(),
            modified: metadata.modified()?,
            is_protected,
        })
    }

    pub(crate) fn age(&self) -> Duration {
        self.modified.elapsed().unwrap_or_else(|ahead| ahead.duration())
    }
}
