//! Finds the chunks and messages of recorded files, and remembers them so that reloading a playlist reads only what is new.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use weft_proto::media::TimedMessage;
use weft_proto::media::message::names;
use weft_proto::mp4::Movie;
use weft_proto::recording::{ChunkIndex, RecordingFormat, SegmentSummary};
use weft_proto::ts::PesStart;
use weft_proto::wire::recording::StoredFragment;

use super::timeline::read_movie;
use crate::archive::{ArchiveError, LocatedSegment};
use crate::files::{may_have_messages, message_block};
use crate::holder::HolderResult;
use crate::intervals::overlap;
use crate::limits::PLAYBACK_SCANS_BYTES_MAX;

/// A file's name, start, tracks and stream. Two nodes may have different files that agree in all but the last.
type ScanKey = (String, i64, u32, Option<[u8; 16]>);

#[derive(Clone, Default)]
struct Scan {
    index: Arc<ChunkIndex>,
    blocks: Arc<Vec<MessageBlock>>,
    /// The end of the samples that have been scanned, in an MP4 file.
    end_micros: i64,
    /// The duration that the file had when it was finished and scanned to its end.
    final_micros: Option<i64>,
}

/// The messages that one fragment holds.
#[derive(Clone)]
pub(super) struct MessageBlock {
    /// Its place in the file.
    pub(super) bytes: Range<u64>,
    /// The size of the file's earlier blocks.
    pub(super) bytes_before: u64,
    /// The dates of the fragment's frames.
    pub(super) part: Range<i64>,
    /// Known once it has been read.
    content: OnceLock<BlockContent>,
}

#[derive(Clone)]
struct BlockContent {
    /// The dates of its messages.
    dates: Range<i64>,
    /// Whether one of them is SCTE-35.
    has_cue: bool,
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
    let mut scan = scans.lock().get(&segment.summary);
    scan.advance(segment, until_micros, is_finished).await?;
    scans.lock().insert(&segment.summary, scan.clone());
    Ok(scan.index)
}

/// The same for its blocks of messages. Those of a damaged file end at the damage.
pub(super) async fn message_blocks(
    scans: &Mutex<ScanCache>,
    segment: &LocatedSegment,
    until_micros: i64,
    is_finished: bool,
) -> Result<Arc<Vec<MessageBlock>>, ArchiveError> {
    let mut scan = scans.lock().get(&segment.summary);
    match scan.advance(segment, until_micros, is_finished).await {
        Ok(()) => scans.lock().insert(&segment.summary, scan.clone()),
        Err(ArchiveError::Damaged(_)) => {}
        Err(error) => return Err(error),
    }
    Ok(scan.blocks)
}

impl MessageBlock {
    /// The size of this block and the file's earlier ones.
    pub(super) const fn bytes_through(&self) -> u64 {
        self.bytes_before + (self.bytes.end - self.bytes.start)
    }

    /// Whether it is unread, or has messages around these dates.
    pub(super) fn may_have(&self, dates: &Range<i64>) -> bool {
        self.content.get().is_none_or(|content| overlap(&content.dates, dates))
    }

    /// Whether it is unread, or has SCTE-35.
    pub(super) fn may_have_cue(&self) -> bool {
        self.content.get().is_none_or(|content| content.has_cue)
    }

    /// Remembers the dates of its messages. Otherwise each chunk of a playlist would read a minute of blocks again.
    pub(super) fn note_content(&self, messages: &[TimedMessage]) {
        let dates = messages.iter().map(|message| message.date.unix_micros());
        if let Some((first, last)) = dates.clone().min().zip(dates.max()) {
            let has_cue = messages.iter().any(|message| message.content.name == names::SCTE35);
            self.content.get_or_init(|| BlockContent { dates: first..last.saturating_add(1), has_cue });
        }
    }
}

impl Scan {
    async fn advance(&mut self, segment: &LocatedSegment, until_micros: i64, is_finished: bool) -> HolderResult<()> {
        let summary = &segment.summary;
        let mut movie = None;
        while self.final_micros != Some(summary.duration_micros)
            && self.index.complete_micros() < until_micros.saturating_sub(summary.start_micros)
        {
            let fragments = segment.fragments(self.index.end_offset).await?;
            let is_mp4 = segment.format() == RecordingFormat::Fmp4;
            if is_mp4 && movie.is_none() && !fragments.is_empty() {
                movie = Some(read_movie(segment).await?);
            }
            if !fragments.is_empty() && self.add(summary, movie.as_mut(), &fragments) {
                continue;
            }
            if !is_mp4 || !segment.continues_after(self.index.end_offset, self.end_micros).await? {
                self.final_micros = is_finished.then_some(summary.duration_micros);
                break;
            }
        }
        Ok(())
    }

    /// Returns whether all fragments are intact. Without `movie`, they are the seek points of a transport stream.
    fn add(&mut self, summary: &SegmentSummary, mut movie: Option<&mut Movie>, fragments: &[StoredFragment]) -> bool {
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
            let begun_date = summary.start_micros.saturating_add(self.end_micros);
            self.end_micros = samples.iter().map(|sample| movie.end_micros(sample)).fold(self.end_micros, i64::max);
            index.add_fragment(*offset..data.end, &samples, &movie.tracks);
            if may_have_messages(summary)
                && let Some(bytes) = message_block(&samples, data)
            {
                let bytes_before = self.blocks.last().map_or(0, MessageBlock::bytes_through);
                let part = begun_date..summary.start_micros.saturating_add(self.end_micros).saturating_add(1);
                Arc::make_mut(&mut self.blocks).push(MessageBlock {
                    bytes,
                    bytes_before,
                    part,
                    content: OnceLock::new(),
                });
            }
        }
        true
    }
}

impl ScanCache {
    /// Returns the cached scan of a file, unless the file has become shorter since.
    fn get(&self, summary: &SegmentSummary) -> Scan {
        let key = key_of(summary);
        let known = self.recent.get(&key).or_else(|| self.older.get(&key));
        known.filter(|scan| scan.index.complete_micros() <= summary.duration_micros).cloned().unwrap_or_default()
    }

    fn insert(&mut self, summary: &SegmentSummary, scan: Scan) {
        let key = key_of(summary);
        let key_bytes = size_of::<(ScanKey, Scan)>() + key.0.len();
        let bytes = |scan: &Scan| key_bytes + scan.index.memory_bytes() + size_of_val(scan.blocks.as_slice());
        self.older.remove(&key);
        self.recent_bytes += bytes(&scan);
        self.recent_bytes -= self.recent.insert(key, scan).map_or(0, |replaced| bytes(&replaced));
        if self.recent_bytes > PLAYBACK_SCANS_BYTES_MAX / 2 {
            (self.older, self.recent_bytes) = (std::mem::take(&mut self.recent), 0);
        }
    }
}

fn key_of(summary: &SegmentSummary) -> ScanKey {
    (summary.file.clone(), summary.start_micros, summary.tracks_checksum, summary.link.map(|link| link.stream))
}
