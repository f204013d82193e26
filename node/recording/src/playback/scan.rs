//! Finds the chunks of recorded files, and remembers them so that reloading a playlist reads only what is new.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use weft_proto::mp4::Movie;
use weft_proto::recording::{ChunkIndex, RecordingFormat};
use weft_proto::ts::PesStart;
use weft_proto::wire::recording::StoredFragment;

use super::timeline::read_movie;
use crate::archive::{ArchiveError, LocatedSegment};
use crate::limits::PLAYBACK_SCANS_BYTES_MAX;

/// A file's name, start and tracks.
type ScanKey = (String, i64, u32);

#[derive(Clone, Default)]
struct Scan {
    index: Arc<ChunkIndex>,
    /// The end of the samples that have been scanned, in an MP4 file.
    end_micros: i64,
    /// The duration that the file had when it was finished and scanned to its end.
    final_micros: Option<i64>,
}

/// Two generations of scans. When `recent` has half of the limit, it replaces `older`.
#[derive(Default)]
pub(super) struct ScanCache {
    recent: BTreeMap<ScanKey, Scan>,
    recent_bytes: usize,
    older: BTreeMap<ScanKey, Scan>,
}

/// Returns the chunks of a file up to a date at least, or else up to its end.
pub(super) async fn chunks(
    scans: &Mutex<ScanCache>,
    segment: &LocatedSegment,
    until_micros: i64,
    is_finished: bool,
) -> Result<Arc<ChunkIndex>, ArchiveError> {
    let summary = &segment.summary;
    let key = (summary.file.clone(), summary.start_micros, summary.tracks_checksum);
    let mut scan = scans
        .lock()
        .get(&key)
        .filter(|scan| scan.index.complete_micros() <= summary.duration_micros)
        .unwrap_or_default();
    let mut movie = None;
    while scan.final_micros != Some(summary.duration_micros)
        && scan.index.complete_micros() < until_micros.saturating_sub(summary.start_micros)
    {
        let fragments = segment.fragments(scan.index.end_offset).await?;
        let is_mp4 = segment.format() == RecordingFormat::Fmp4;
        if is_mp4 && movie.is_none() && !fragments.is_empty() {
            movie = Some(read_movie(segment).await?);
        }
        if !fragments.is_empty() && scan.add(movie.as_mut(), &fragments) {
            continue;
        }
        if !is_mp4 || !segment.continues_after(scan.index.end_offset, scan.end_micros).await? {
            scan.final_micros = is_finished.then_some(summary.duration_micros);
            break;
        }
    }
    scans.lock().insert(key, scan.clone());
    Ok(scan.index)
}

impl Scan {
    /// Returns whether all fragments are intact. Without `movie`, they are the seek points of a transport stream.
    fn add(&mut self, mut movie: Option<&mut Movie>, fragments: &[StoredFragment]) -> bool {
        let index = Arc::make_mut(&mut self.index);
        for StoredFragment { offset, moof, data } in fragments {
            let Some(movie) = &mut movie else {
                if let Some(start) = moof.first_chunk().and_then(PesStart::parse) {
                    index.add_seek_point(*offset, start);
                }
                index.end_offset = data.end;
                continue;
            };
            let Ok(samples) = movie.samples(moof, *offset, data) else { return false };
            self.end_micros = samples.iter().map(|sample| movie.end_micros(sample)).fold(self.end_micros, i64::max);
            index.add_fragment(*offset..data.end, &samples, &movie.tracks);
        }
        true
    }
}

impl ScanCache {
    fn get(&self, key: &ScanKey) -> Option<Scan> {
        self.recent.get(key).or_else(|| self.older.get(key)).cloned()
    }

    fn insert(&mut self, key: ScanKey, scan: Scan) {
        let key_bytes = size_of::<(ScanKey, Scan)>() + key.0.len();
        let bytes = |scan: &Scan| key_bytes + scan.index.memory_bytes();
        self.older.remove(&key);
        self.recent_bytes += bytes(&scan);
        self.recent_bytes -= self.recent.insert(key, scan).map_or(0, |replaced| bytes(&replaced));
        if self.recent_bytes > PLAYBACK_SCANS_BYTES_MAX / 2 {
            (self.older, self.recent_bytes) = (std::mem::take(&mut self.recent), 0);
        }
    }
}
