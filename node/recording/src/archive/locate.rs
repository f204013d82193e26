//! Finds the segments from which an interval is played, and reads them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tracing::warn;
use weft_proto::id::PathName;
use weft_proto::recording::{RecordingFormat, SegmentSummary, drop_redundant_copies, is_copy};
use weft_proto::wire::recording::{SegmentFile, StoredFragment};

use super::damage::DamageLog;
use super::holders::{HolderKind, LabelledHolder};
use super::read_ahead::ReadAhead;
use super::{Archive, ArchiveError, ArchiveScope, Gathered};
use crate::bucket::Claim;
use crate::files::END_SLACK_MICROS;
use crate::holder::{HolderResult, OverlapQuery, SEGMENT_MARGIN_MICROS};
use crate::limits::RECORDING_READ_BYTES_MAX;

/// A recorder writes a frame within this time and one part.
const GROWING_FOR: Duration = Duration::from_secs(10);

/// The header of a closed segment rounds its duration to milliseconds.
const DURATION_SLACK_MICROS: i64 = 1000;

/// An intact file without an index may end this much before its duration.
const BARE_END_SLACK_MICROS: i64 = 1_000_000;

/// A segment and the places that hold it. Clones read from the same place.
#[derive(Clone, Debug)]
pub(crate) struct LocatedSegment {
    /// The metadata from its header.
    pub(crate) summary: SegmentSummary,
    /// The holders that have the same bytes, nearest first. Never empty.
    sources: Vec<SegmentSource>,
    /// The index of the source that is read.
    active: Arc<AtomicUsize>,
    damage: Arc<DamageLog>,
    /// If the first source is not this node: the reader of its segments in this result, and the index in it.
    read_ahead: Option<(Arc<ReadAhead>, usize)>,
}

/// A holder, and its name for a segment.
type SegmentSource = (Arc<LabelledHolder>, SegmentFile);

impl Archive {
    /// Returns the segments from which to play an interval of a path, in the order that `spans` expects. They include
    /// copies only where the originals are missing.
    pub(crate) async fn segments(&self, query: &OverlapQuery) -> HolderResult<Gathered<Vec<LocatedSegment>>> {
        let mut all = self.camera_segments(query).await?;
        keep_longest_of_each_start(&mut all.found);
        keep_needed_copies(&mut all.found, &query.interval, self.growing_after(&query.path));
        add_read_ahead(&mut all.found);
        Ok(all)
    }

    /// Finds the original or the copy that begins exactly at this time.
    pub(crate) async fn segment_at(
        &self,
        path: &PathName,
        start_micros: i64,
    ) -> HolderResult<Gathered<Option<LocatedSegment>>> {
        let find = async |is_poll| {
            let query =
                OverlapQuery { is_poll, ..OverlapQuery::new(path, start_micros..start_micros.saturating_add(1)) };
            let mut all = self.camera_segments(&query).await?;
            keep_longest_of_each_start(&mut all.found);
            HolderResult::Ok(all.map(|all| all.into_iter().find(|it| it.summary.start_micros == start_micros)))
        };
        let mut first = find(true).await?;
        if first.found.is_none() && first.missing.is_empty() {
            first = find(false).await?;
        }
        add_read_ahead(first.found.as_mut_slice());
        Ok(first)
    }

    /// Returns a camera's originals and copies that may overlap an interval, under all of its names.
    pub(super) async fn camera_segments(&self, query: &OverlapQuery) -> HolderResult<Gathered<Vec<LocatedSegment>>> {
        let mut all = Gathered::<Vec<LocatedSegment>>::default();
        // The last segment under a name may reach a moment beyond the rename.
        let reach = query.interval.start.saturating_sub(SEGMENT_MARGIN_MICROS)..query.interval.end;
        for footage in self.config().paths.footage_of(&query.path).iter().filter(|it| it.clip(&reach).is_some()) {
            let mut named = self.all_segments(&OverlapQuery { path: footage.name.clone(), ..query.clone() }).await?;
            named.found.retain(|segment| footage.dates.contains(&segment.summary.start_micros));
            all.extend(named);
        }
        all.found.sort_by_key(|segment| segment.summary.sort_key());
        Ok(all)
    }

    /// Returns the originals and copies under one name that may overlap an interval.
    pub(crate) async fn all_segments(&self, query: &OverlapQuery) -> HolderResult<Gathered<Vec<LocatedSegment>>> {
        let mut all = self.segments_by_holder(query).await?;
        drop_foreign_overlaps(&mut all.found);
        merge_equal(&mut all.found);
        Ok(all)
    }

    /// Like [`Self::all_segments`], with one item for each holder of a segment.
    pub(crate) async fn segments_by_holder(&self, query: &OverlapQuery) -> HolderResult<Gathered<Vec<LocatedSegment>>> {
        let holders = self.holders(ArchiveScope::Cluster, Some(&query.path));
        let answers = holders.ask(|holder| async move { holder.all_summaries(query).await }).await?;
        Ok(answers.map(|answers| {
            let mut all = Vec::new();
            for (holder, summaries) in answers {
                all.extend(summaries.into_iter().filter_map(|summary| self.locate(&holder, &query.path, summary)));
            }
            all
        }))
    }

    /// Returns `None` if the file is known to be damaged from its start.
    fn locate(
        &self,
        holder: &Arc<LabelledHolder>,
        path: &PathName,
        mut summary: SegmentSummary,
    ) -> Option<LocatedSegment> {
        if let Some(playable) = self.damage.playable_micros(&holder.label, &summary.file) {
            summary.duration_micros = summary.duration_micros.min(playable);
        }
        let sources = vec![(holder.clone(), SegmentFile { path: path.clone(), name: summary.file.clone() })];
        let damage = self.damage.clone();
        (summary.duration_micros > 0).then(|| LocatedSegment {
            summary,
            sources,
            active: Arc::default(),
            damage,
            read_ahead: None,
        })
    }

    /// A segment that ends after this time may still be growing.
    pub(crate) fn growing_after(&self, path: &PathName) -> i64 {
        let part = self.config().record(path).options.part_duration;
        self.fabric.clock().wall().unix_micros() - (GROWING_FOR + part).as_micros() as i64
    }
}

impl LocatedSegment {
    /// The nearest holder, and its name for the segment.
    pub(crate) fn first_source(&self) -> &SegmentSource {
        &self.sources[0]
    }

    /// The holder that is read, and its name for the segment.
    pub(super) fn active_source(&self) -> &SegmentSource {
        &self.sources[self.active.load(Ordering::Relaxed)]
    }

    /// The name under which it was recorded.
    pub(crate) fn path(&self) -> &PathName {
        &self.sources[0].1.path
    }

    pub(crate) fn format(&self) -> RecordingFormat {
        RecordingFormat::of_name(&self.summary.file)
    }

    /// Whether a second storage has it.
    pub(crate) fn is_stored(&self) -> bool {
        self.sources.iter().any(|(holder, _)| holder.is_storage())
    }

    /// The content of its `moov`.
    pub(crate) async fn header(&self) -> HolderResult<Vec<u8>> {
        if let Some((read_ahead, index)) = self.read_ahead()
            && let Some(header) = read_ahead.header(*index).await
        {
            return Ok(header);
        }
        self.ask(|holder, file| holder.header(file)).await
    }

    /// Returns the next fragments from `offset`, or none at its end.
    pub(crate) async fn fragments(&self, offset: u64) -> HolderResult<Vec<StoredFragment>> {
        if let Some((read_ahead, index)) = self.read_ahead()
            && let Some(fragments) = read_ahead.fragments(*index, offset).await
        {
            return Ok(fragments);
        }
        self.ask(|holder, file| holder.fragments(file, offset)).await
    }

    /// The same for a reader that may need only `count` of them. On this node, each costs a seek; elsewhere, each request does.
    pub(crate) async fn some_fragments(&self, offset: u64, count: usize) -> HolderResult<Vec<StoredFragment>> {
        let (holder, file) = self.active_source();
        if let HolderKind::Here(local) = &holder.kind
            && let Ok(fragments) = local.some_fragments(file.clone(), offset, count).await
        {
            return Ok(fragments);
        }
        self.fragments(offset).await
    }

    /// Reads a range of any length, in as many requests as that takes.
    pub(crate) async fn read_whole(&self, range: Range<u64>) -> HolderResult<Vec<u8>> {
        read_in_pieces(range, |piece| self.read(piece)).await
    }

    /// The same without reading ahead, for a reader that does not need the bytes around it.
    pub(crate) async fn read_sparingly(&self, range: Range<u64>) -> HolderResult<Vec<u8>> {
        read_in_pieces(range, |piece| self.read_exactly(piece)).await
    }

    /// Reads at most [`RECORDING_READ_BYTES_MAX`].
    pub(crate) async fn read(&self, range: Range<u64>) -> HolderResult<Vec<u8>> {
        if let Some((read_ahead, index)) = self.read_ahead()
            && let Some(bytes) = read_ahead.read(*index, &range).await
        {
            return Ok(bytes);
        }
        self.read_exactly(range).await
    }

    async fn read_exactly(&self, range: Range<u64>) -> HolderResult<Vec<u8>> {
        let range = &range;
        self.ask(|holder, file| async move {
            let bytes = holder.read(file, range.clone()).await?;
            if bytes.len() as u64 == range.end - range.start { Ok(bytes) } else { Err(ArchiveError::NoAnswer) }
        })
        .await
    }

    /// Checks the point at which the valid fragments of an MP4 file end. If that is too early, the file is damaged.
    /// Returns `true` if another holder continues from `offset`, and fails if there is none.
    pub(crate) async fn continues_after(&self, offset: u64, end_micros: i64) -> HolderResult<bool> {
        let missing_micros = self.summary.duration_micros.saturating_sub(end_micros);
        if missing_micros <= END_SLACK_MICROS {
            return Ok(false);
        }
        let active = self.active.load(Ordering::Relaxed);
        let (holder, file) = &self.sources[active];
        let next_box = holder.read(file.clone(), offset..offset + 8).await.ok();
        if next_box.map_or(missing_micros <= BARE_END_SLACK_MICROS, |head| head.ends_with(b"mfra")) {
            return Ok(false);
        }
        let advice = "`weft recordings verify --repair` restores it if an intact one exists";
        warn!(node = holder.label, file = file.name, offset, "a recording is damaged: {advice}");
        self.damage.add(&holder.label, &file.name, end_micros);
        if active + 1 == self.sources.len() {
            return Err(ArchiveError::Damaged(file.name.clone()));
        }
        self.active.fetch_max(active + 1, Ordering::Relaxed);
        Ok(true)
    }

    fn read_ahead(&self) -> Option<&(Arc<ReadAhead>, usize)> {
        self.read_ahead.as_ref().filter(|_| self.active.load(Ordering::Relaxed) == 0)
    }

    /// Sends a request to the active source. If that fails, the next one takes over.
    async fn ask<'a, T, F: Future<Output = HolderResult<T>>>(
        &'a self,
        request: impl Fn(&'a LabelledHolder, SegmentFile) -> F,
    ) -> HolderResult<T> {
        loop {
            let active = self.active.load(Ordering::Relaxed);
            let (holder, file) = &self.sources[active];
            match request(holder, file.clone()).await {
                Err(_) if active + 1 < self.sources.len() => self.active.fetch_max(active + 1, Ordering::Relaxed),
                answer => return answer,
            };
        }
    }
}

impl AsRef<SegmentSummary> for LocatedSegment {
    fn as_ref(&self) -> &SegmentSummary {
        &self.summary
    }
}

/// Reads a range of any length in pieces of at most [`RECORDING_READ_BYTES_MAX`].
pub(crate) async fn read_in_pieces<F: Future<Output = HolderResult<Vec<u8>>>>(
    range: Range<u64>,
    read: impl Fn(Range<u64>) -> F,
) -> HolderResult<Vec<u8>> {
    let mut bytes = Vec::new();
    for start in range.clone().step_by(RECORDING_READ_BYTES_MAX as usize) {
        bytes.extend(read(start..range.end.min(start + RECORDING_READ_BYTES_MAX)).await?);
    }
    Ok(bytes)
}

/// Removes the segments of another installation's storage that overlap those of this one's nodes. They are from
/// another camera of the same name.
fn drop_foreign_overlaps(segments: &mut Vec<LocatedSegment>) {
    let is_foreign = |segment: &LocatedSegment| matches!(&segment.sources[0].0.kind, HolderKind::Storage(storage) if storage.bucket.last_claim() == Some(Claim::Foreign));
    if !segments.iter().any(is_foreign) {
        return;
    }
    let mut own: Vec<_> = segments.iter().filter(|it| !is_foreign(it)).map(|it| it.summary.clone()).collect();
    own.sort_by_key(|summary| summary.start_micros);
    let stream = |summary: &SegmentSummary| summary.link.map(|link| link.stream);
    segments.retain(|segment| {
        let stored = &segment.summary;
        let earlier = &own[..own.partition_point(|own| own.start_micros < stored.end_micros() - END_SLACK_MICROS)];
        let mut overlapping =
            earlier.iter().rev().take_while(|own| own.end_micros() > stored.start_micros + END_SLACK_MICROS);
        let is_same_recorder = |own: &SegmentSummary| {
            own.sort_key() == stored.sort_key() || stream(own).is_some() && stream(own) == stream(stored)
        };
        !is_foreign(segment) || overlapping.clone().next().is_none() || overlapping.any(is_same_recorder)
    });
}

/// Sorts segments, and keeps the longest of those that several holders have.
fn merge_equal(segments: &mut Vec<LocatedSegment>) {
    // The sort is stable. This node's segments come first, and those of the second storage last.
    segments.sort_by_key(|segment| segment.summary.sort_key());
    segments.dedup_by(|next, kept| {
        let is_same = next.summary.sort_key() == kept.summary.sort_key();
        if is_same && next.summary.duration_micros > kept.summary.duration_micros + DURATION_SLACK_MICROS {
            std::mem::swap(next, kept);
        } else if is_same && next.summary.duration_micros == kept.summary.duration_micros {
            kept.sources.append(&mut next.sources);
        }
        is_same
    });
}

/// Around a takeover, the copies of both owners may begin with the same frame, and so have the same name on two nodes.
/// A chunk names its file by the start, so only one of them can be played.
fn keep_longest_of_each_start<T: AsRef<SegmentSummary>>(segments: &mut Vec<T>) {
    segments.sort_by_key(|it| (it.as_ref().start_micros, Reverse(it.as_ref().duration_micros)));
    segments.dedup_by(|next, kept| {
        let [next, kept] = [next, kept].map(|it| T::as_ref(it));
        next.start_micros == kept.start_micros && next.file == kept.file
    });
    segments.sort_by_key(|it| it.as_ref().sort_key());
}

/// Gives the segments of each other holder one reader, which expects them to be read in this order.
fn add_read_ahead(segments: &mut [LocatedSegment]) {
    let mut by_holder = BTreeMap::<_, Vec<&mut LocatedSegment>>::new();
    for segment in segments.iter_mut().filter(|segment| !segment.sources[0].0.is_here()) {
        by_holder.entry(Arc::as_ptr(&segment.sources[0].0)).or_default().push(segment);
    }
    for segments in by_holder.into_values() {
        let files = segments.iter().map(|segment| segment.sources[0].1.clone()).collect();
        let read_ahead = Arc::new(ReadAhead::new(segments[0].sources[0].0.clone(), files));
        for (index, segment) in segments.into_iter().enumerate() {
            segment.read_ahead = Some((read_ahead.clone(), index));
        }
    }
}

/// An original has stopped growing once another has begun after its end. The time between them needs its copy at once.
fn keep_needed_copies<T: AsRef<SegmentSummary>>(segments: &mut Vec<T>, interval: &Range<i64>, growing_after: i64) {
    let originals = segments.iter().map(AsRef::as_ref).filter(|segment| !is_copy(&segment.file));
    let growing_after = originals.map(|segment| segment.start_micros).fold(growing_after, i64::max);
    drop_redundant_copies(segments, interval, growing_after);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_file_is_played_for_each_start() {
        let segment = |(start_micros, duration_micros)| {
            let file = "copy.mp4".to_owned();
            Box::new(SegmentSummary { file, start_micros, duration_micros, link: None, tracks_checksum: 0 })
        };
        let mut segments = [(0, 6), (4, 3), (4, 9), (6, 1)].map(segment).to_vec();
        keep_longest_of_each_start(&mut segments);
        assert_eq!(Vec::from_iter(segments.iter().map(|it| it.duration_micros)), [6, 9, 1]);
    }

    #[test]
    fn copy_fills_a_recent_gap() {
        let segment = |(file, second): (&str, i64)| SegmentSummary {
            file: file.to_owned(),
            start_micros: second * 1_000_000,
            duration_micros: 5_000_000,
            link: None,
            tracks_checksum: 0,
        };
        let mut segments =
            [("0.ts", 0), ("5@copy.ts", 5), ("10.ts", 10), ("15@copy.ts", 15)].map(segment).map(Box::new).to_vec();
        keep_needed_copies(&mut segments, &(0..i64::MAX), 0);
        assert_eq!(Vec::from_iter(segments.iter().map(|it| &it.file)), ["0.ts", "5@copy.ts", "10.ts"]);
    }
}
