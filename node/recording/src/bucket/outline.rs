//! Finds the header and the fragments of a stored segment. They come from its outline, which is only a cache: without
//! one, the segment itself is scanned.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join;
use parking_lot::Mutex;
use weft_cluster::task::spawn_blocking;
use weft_proto::wire::outline::StoredOutline;

use super::Bucket;
use crate::files::{SegmentBytes, SegmentReader};
use crate::limits::RECORDING_OUTLINE_BYTES_MAX;

/// The least that is read at once, which usually covers a fragment's header.
const WINDOW_BYTES: u64 = 64 << 10;

/// The most outlines that are kept, if they fit into the size of the largest one.
const KEPT_MAX: usize = 256;

/// Recently used outlines by key with their size, oldest first.
pub(super) type OutlineCache = Mutex<VecDeque<(String, Arc<StoredOutline>, usize)>>;

/// Reads an object on a thread that may block.
struct ObjectBytes {
    bucket: Arc<Bucket>,
    key: String,
    /// The last read, and its offset.
    window: (u64, Bytes),
}

pub(super) fn outline_key(key: &str) -> String {
    format!("{key}.outline")
}

/// Scans a segment. Blocks.
pub(super) fn scan(reader: &mut SegmentReader) -> io::Result<StoredOutline> {
    let mut outline = StoredOutline { header: reader.header()?, fragments: Vec::new() };
    loop {
        let more = reader.fragments(outline.fragments.last().map_or(0, |last| last.data.end))?;
        if more.is_empty() {
            return Ok(outline);
        }
        outline.fragments.extend(more);
        if size_of_outline(&outline) > RECORDING_OUTLINE_BYTES_MAX {
            return Err(io::Error::other("the segment has too many parts: lower `recordSegmentDuration`"));
        }
    }
}

impl Bucket {
    pub(super) async fn outline(self: &Arc<Self>, key: &str) -> io::Result<Arc<StoredOutline>> {
        if let Some((_, outline, _)) = self.shared.outlines.lock().iter().rfind(|(known, ..)| known == key) {
            return Ok(outline.clone());
        }
        let stored_key = outline_key(key);
        let (stored, length) =
            join(self.read(&stored_key, 0..RECORDING_OUTLINE_BYTES_MAX as u64), self.length(key)).await;
        let length = length?.ok_or(ErrorKind::NotFound)?;
        let (bucket, scanned) = (self.clone(), key.to_owned());
        let mut outline = match stored.ok().and_then(|(bytes, _)| StoredOutline::from_bytes(&bytes)) {
            Some(outline) => outline,
            None => spawn_blocking(move || scan(&mut bucket.open(&scanned)?)).await??,
        };
        // The object has been cut short. Its outline is not kept, because any node may repair it.
        if outline.fragments.last().is_some_and(|last| last.data.end > length) {
            outline.fragments.retain(|fragment| fragment.data.end <= length);
            return Ok(Arc::new(outline));
        }
        let outline = Arc::new(outline);
        let mut kept = self.shared.outlines.lock();
        kept.push_back((key.to_owned(), outline.clone(), size_of_outline(&outline)));
        while kept.len() > KEPT_MAX || kept.iter().map(|(.., bytes)| bytes).sum::<usize>() > RECORDING_OUTLINE_BYTES_MAX
        {
            kept.pop_front();
        }
        Ok(outline)
    }

    pub(super) fn forget_outline(&self, key: &str) {
        self.shared.outlines.lock().retain(|(known, ..)| known != key);
    }

    /// Opens a segment's object. Blocks.
    pub(super) fn open(self: &Arc<Self>, key: &str) -> io::Result<SegmentReader> {
        let (first, length) = self.block_on(self.read(key, 0..WINDOW_BYTES))?;
        Ok(SegmentReader::new(ObjectBytes { bucket: self.clone(), key: key.to_owned(), window: (0, first) }, length))
    }
}

impl SegmentBytes for ObjectBytes {
    fn read(&mut self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let (offset, bytes) = &mut self.window;
        if range.start < *offset || range.end > *offset + bytes.len() as u64 {
            let wanted = range.start..range.end.max(range.start + WINDOW_BYTES);
            (*offset, *bytes) = (range.start, self.bucket.block_on(self.bucket.read(&self.key, wanted))?.0);
        }
        let found = bytes.get((range.start - *offset) as usize..(range.end - *offset) as usize);
        Ok(found.ok_or(ErrorKind::UnexpectedEof)?.to_vec())
    }
}

fn size_of_outline(outline: &StoredOutline) -> usize {
    outline.header.len() + outline.fragments.iter().map(|it| size_of_val(it) + it.moof.len()).sum::<usize>()
}
