//! The recordings of the whole cluster. A segment stays on the node that wrote it, and others read it over relay
//! connections, or from the second storage.
//!
//! Nodes may share a folder. A segment that several holders report counts once, and is read locally if possible.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::FutureExt as _;
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::{SegmentSummary, drop_redundant_copies};
use weft_proto::wire::recording::{
    EventCommand, EventStatus, ListedSegment, ListedStart, RecordingRequest, RecordingResponse, SegmentFile,
    SegmentHealth, StartsCursor, StoredFragment, VerifyProgress,
};

use super::copy_placer::CopyPlacer;
use super::holders::{Holder, Holders};
use super::read_ahead::{AskNode, ReadAhead};
use super::recorders::Recorders;
use super::search::template_of;
use super::storage::Uploader;
use super::store::Store;
use super::twins::{HeldSegment, TwinRule};

/// A recorder writes a frame within this time and one part.
const GROWING_FOR: Duration = Duration::from_secs(10);

/// The header of a closed segment rounds its duration to milliseconds.
const DURATION_SLACK_MICROS: i64 = 1000;

/// Finds, reads and deletes segments on any node. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    pub(super) holders: Holders,
}

/// The nodes to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveScope {
    /// This node.
    Local,
    /// All nodes, and the second storage.
    Cluster,
}

/// The merged result of the nodes that responded.
#[derive(Debug, Default)]
pub struct Gathered<T> {
    /// The merged responses.
    pub found: T,
    /// The labels of the nodes that are down, run an older release, or cannot read their disk, and `storage` if
    /// the second storage does not answer.
    pub missing: BTreeSet<String>,
}

/// A segment and the place that holds it.
#[derive(Clone, Debug)]
pub struct LocatedSegment {
    /// The metadata from its header.
    pub summary: SegmentSummary,
    path: PathName,
    holder: Holder,
    /// Its key, if it is in the second storage.
    pub(super) key: Option<String>,
    /// For a segment that is not on this node: the reader of its holder's segments in this result, and the index in it.
    read_ahead: Option<(Arc<ReadAhead>, usize)>,
}

/// One page of a path's segments.
#[derive(Debug, Default)]
pub struct SegmentList {
    /// Oldest first, each with the labels of the nodes that have it.
    pub segments: Vec<(ListedSegment, Vec<String>)>,
    /// The start from which the list continues, or `None` if it is complete.
    pub next: Option<i64>,
}

/// The outcome of deleting a segment. If nodes differ, the greatest counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deletion {
    /// No node that answered has it.
    #[default]
    NotFound,
    /// It is gone.
    Deleted,
    /// It is kept.
    Protected,
}

/// A failed request to a node.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The node reported an error.
    #[error("cannot access the recordings: {0}")]
    Failed(String),
    /// The node sent no response, or an invalid one.
    #[error("the node that has the recording does not answer")]
    NoAnswer,
}

impl Archive {
    /// Starts serving requests from other nodes, placing copies and uploading. Call it after the fabric's relays have
    /// started.
    pub fn start(config: Arc<ArcSwap<Config>>, recorders: Arc<Recorders>, fabric: &Fabric, cluster: &Cluster) -> Self {
        let store = Store::new(config, recorders.clone());
        fabric.set_answers(Arc::new(store.clone()));
        let archive = Self { holders: Holders { store, fabric: fabric.clone(), cluster: cluster.clone() } };
        let (holders, thread) = (archive.holders.clone(), recorders.thread.clone());
        let uploader = Uploader::new(archive.clone(), recorders.open_files.clone());
        thread.spawn_fn(move || {
            actix_rt::spawn(CopyPlacer::new(recorders, holders).run());
            actix_rt::spawn(uploader.run());
        });
        archive
    }

    /// Whether the path is configured, so that its recordings can be located.
    pub fn is_configured(&self, path: &PathName) -> bool {
        self.config().path(path).is_some()
    }

    /// Whether the path has a usable `recordPath`.
    pub fn is_recordable(&self, path: &PathName) -> bool {
        template_of(&self.config(), path).is_some()
    }

    /// Changes a path's event on all nodes. Returns it as the recording node knows it, or else as any node does, with
    /// that node's label. Fails if the path's owner does not confirm it.
    pub async fn event(
        &self,
        path: &PathName,
        command: EventCommand,
    ) -> Result<Gathered<Option<(EventStatus, String)>>, ArchiveError> {
        let merge = |best: &mut Option<_>, node, response| {
            if let RecordingResponse::Event(Some(status)) = response
                && (best.is_none() || status.is_recording)
            {
                *best = Some((status, self.holders.label(node)));
            }
        };
        let (holders, request) = (&self.holders, RecordingRequest::Event((path.clone(), command)));
        let mut event = holders.gather(ArchiveScope::Cluster, request, merge).await?;
        if let Some((EventStatus { dates, is_protected: true, .. }, _)) = &event.found
            && let request = RecordingRequest::Protect((path.clone(), dates.clone(), None, true))
            && holders.has_storage(ArchiveScope::Cluster, &request)
            && holders.ask(Holder::Storage, request).await.is_err()
        {
            event.missing.insert(holders.label(Holder::Storage));
        }
        let is_here = holders.fabric.is_online_here(path);
        let owner = if is_here { Some(holders.here()) } else { holders.fabric.owner(path).map(Holder::Node) };
        match owner.map(|owner| holders.label(owner)).filter(|owner| event.missing.contains(owner)) {
            Some(owner) => {
                Err(ArchiveError::Failed(format!("node {owner} owns the path and did not confirm the event")))
            }
            None => Ok(event),
        }
    }

    /// Protects the segments that overlap an interval on all nodes, or ends their protection. Returns their starts.
    pub async fn protect(
        &self,
        path: &PathName,
        interval: Range<i64>,
        is_protected: bool,
    ) -> Result<Gathered<BTreeSet<i64>>, ArchiveError> {
        let merge = |all: &mut BTreeSet<_>, _, response| {
            if let RecordingResponse::Protect((starts, _)) = response {
                all.extend(starts);
            }
        };
        let request = RecordingRequest::Protect((path.clone(), interval, None, is_protected));
        self.holders.gather(ArchiveScope::Cluster, request, merge).await
    }

    /// The paths that have segments.
    pub async fn paths(&self, scope: ArchiveScope) -> Result<Gathered<BTreeSet<PathName>>, ArchiveError> {
        let merge = |all: &mut BTreeSet<_>, _, response| {
            if let RecordingResponse::Paths(paths) = response {
                all.extend(paths);
            }
        };
        self.holders.gather(scope, RecordingRequest::Paths(()), merge).await
    }

    /// Returns the segment starts in Unix microseconds of the paths from `first` to `last` inclusive.
    pub async fn starts(
        &self,
        scope: ArchiveScope,
        first: &PathName,
        last: &PathName,
    ) -> Result<Gathered<BTreeMap<PathName, BTreeSet<i64>>>, ArchiveError> {
        let merge = |all: &mut BTreeMap<_, Vec<_>>, _, response| match response {
            RecordingResponse::PagedStarts((paths, _)) => {
                paths.into_iter().for_each(|(path, starts)| all.entry(path).or_default().extend(starts));
            }
            RecordingResponse::Starts(paths) => {
                for (path, starts) in paths {
                    let originals = starts.into_iter().map(|micros| ListedStart { micros, is_copy: false });
                    all.entry(path).or_default().extend(originals);
                }
            }
            _ => {}
        };
        let request = RecordingRequest::PagedStarts((StartsCursor::at(first.clone()), last.clone()));
        let Gathered { found, missing } = self.holders.gather(scope, request, merge).await?;
        let merged = |(path, starts): (PathName, Vec<ListedStart>)| {
            let starts = self.twin_rule(&path)?.merge_starts(&starts);
            Some((path, starts))
        };
        Ok(Gathered { found: found.into_iter().filter_map(merged).collect(), missing })
    }

    /// Returns up to `limit` segments that start in an interval. A page may be shorter although more follow.
    pub async fn list(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        starts: Range<i64>,
        limit: u32,
    ) -> Result<Gathered<SegmentList>, ArchiveError> {
        let (by_start, Gathered { found: next, missing }) = self.listed(scope, path, starts, limit).await?;
        let segments = self.twin_rule(path).map_or_else(Vec::new, |rule| rule.merge(by_start.into_values()));
        // The page ends where the first holder's does, because that holder's later segments are unknown.
        let next = next.into_iter().chain(segments.get(limit as usize).map(|(it, _)| it.start_micros)).min();
        let segments = segments.into_iter().take_while(|(it, _)| next.is_none_or(|next| it.start_micros < next));
        Ok(Gathered { found: SegmentList { segments: segments.collect(), next }, missing })
    }

    /// Checks a segment and its copies wherever they are. Returns each holder's label and result.
    pub async fn verify(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Vec<(String, SegmentHealth)>>, ArchiveError> {
        let merge = |all: &mut Vec<_>, holder, response| {
            if let RecordingResponse::Verify(VerifyProgress::Done(health)) = response {
                all.push((self.holders.label(holder), health));
            }
        };
        let mut all = Gathered::<Vec<_>>::default();
        for start in self.with_copies(scope, path, start_micros).await.0 {
            let one = self.holders.gather(scope, RecordingRequest::Verify((path.clone(), start, 0)), merge).await?;
            all.found.extend(one.found);
            all.missing.extend(one.missing);
        }
        Ok(all)
    }

    /// Deletes a segment and its copies wherever they are, unless one is protected.
    pub async fn delete(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Deletion>, ArchiveError> {
        let merge = |outcome: &mut Deletion, _, response| match response {
            RecordingResponse::Deleted(true) => *outcome = Deletion::Deleted.max(*outcome),
            RecordingResponse::Undeletable(()) => *outcome = Deletion::Protected,
            _ => {}
        };
        let (starts, is_protected) = self.with_copies(scope, path, start_micros).await;
        let mut all = Gathered { found: Deletion::NotFound, missing: BTreeSet::new() };
        if is_protected {
            return Ok(Gathered { found: Deletion::Protected, ..all });
        }
        for start in starts {
            let request = RecordingRequest::Delete((path.clone(), start));
            let nodes = self.holders.gather_from(self.holders.nodes(scope), request.clone(), merge).await?;
            all.found = all.found.max(nodes.found);
            all.missing.extend(nodes.missing);
            // Afterwards, because a node may have been uploading the segment.
            if nodes.found != Deletion::Protected && self.holders.has_storage(scope, &request) {
                merge(&mut all.found, Holder::Storage, self.holders.ask(Holder::Storage, request).await?);
            }
        }
        Ok(all)
    }

    /// Returns the segments from which to play an interval of a path, in the order that `spans` expects. They include
    /// copies only where the originals are missing.
    pub async fn segments(
        &self,
        path: &PathName,
        interval: Range<i64>,
    ) -> Result<Gathered<Vec<LocatedSegment>>, ArchiveError> {
        let mut all = self.all_segments(path, interval.clone()).await?;
        drop_redundant_copies(&mut all.found, &interval, self.growing_after(path));
        self.add_read_ahead(&mut all.found);
        Ok(all)
    }

    /// Finds the original or the copy that begins exactly at this time.
    pub(crate) async fn segment_at(
        &self,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Option<LocatedSegment>>, ArchiveError> {
        let Gathered { mut found, missing } =
            self.all_segments(path, start_micros..start_micros.saturating_add(1)).await?;
        found.retain(|segment| segment.summary.start_micros == start_micros);
        self.add_read_ahead(&mut found);
        Ok(Gathered { found: found.into_iter().next(), missing })
    }

    /// Returns the originals and copies that may overlap an interval.
    pub(super) async fn all_segments(
        &self,
        path: &PathName,
        interval: Range<i64>,
    ) -> Result<Gathered<Vec<LocatedSegment>>, ArchiveError> {
        let merge = |all: &mut Vec<_>, holder, response| {
            if let RecordingResponse::Summaries(summaries) | RecordingResponse::PagedSummaries((summaries, _)) =
                response
            {
                all.extend(summaries.into_iter().map(|summary| LocatedSegment {
                    key: (holder == Holder::Storage).then(|| summary.file.clone()),
                    summary,
                    path: path.clone(),
                    holder,
                    read_ahead: None,
                }));
            }
        };
        let request = RecordingRequest::PagedSummaries((path.clone(), interval, None));
        let mut all = self.holders.gather(ArchiveScope::Cluster, request, merge).await?;
        // The sort is stable. This node's segments come first, and those of the second storage last.
        all.found.sort_by_key(|segment| segment.summary.sort_key());
        all.found.dedup_by(|next, kept| {
            let is_same = next.summary.sort_key() == kept.summary.sort_key();
            if is_same && next.summary.duration_micros > kept.summary.duration_micros + DURATION_SLACK_MICROS {
                std::mem::swap(next, kept);
            } else if is_same && next.summary.duration_micros == kept.summary.duration_micros {
                kept.key = kept.key.take().or(next.key.take());
            }
            is_same
        });
        Ok(all)
    }

    /// A segment that ends after this time may still be growing.
    pub(super) fn growing_after(&self, path: &PathName) -> i64 {
        let part = self.config().path(path).map_or(Duration::ZERO, |(_, path)| path.record.options.part_duration);
        self.holders.fabric.clock().wall().unix_micros() - (GROWING_FOR + part).as_micros() as i64
    }

    /// The content of a segment's `moov`.
    pub async fn header(&self, segment: &LocatedSegment) -> Result<Vec<u8>, ArchiveError> {
        if let Some((read_ahead, index)) = &segment.read_ahead
            && let Some(header) = read_ahead.header(*index).await
        {
            return Ok(header);
        }
        match self.ask_about(segment, RecordingRequest::Header).await? {
            RecordingResponse::Bytes(bytes) => Ok(bytes),
            _ => Err(ArchiveError::NoAnswer),
        }
    }

    /// Returns a segment's next fragments from `offset`, or none at its end.
    pub(crate) async fn fragments(
        &self,
        segment: &LocatedSegment,
        offset: u64,
    ) -> Result<Vec<StoredFragment>, ArchiveError> {
        if let Some((read_ahead, index)) = &segment.read_ahead
            && let Some(fragments) = read_ahead.fragments(*index, offset).await
        {
            return Ok(fragments);
        }
        match self.ask_about(segment, |file| RecordingRequest::Fragments((file, offset))).await? {
            RecordingResponse::Fragments(fragments) => Ok(fragments),
            _ => Err(ArchiveError::NoAnswer),
        }
    }

    /// Bytes of a segment, at most [`RECORDING_READ_BYTES_MAX`](crate::limits::RECORDING_READ_BYTES_MAX).
    pub async fn read(&self, segment: &LocatedSegment, range: Range<u64>) -> Result<Vec<u8>, ArchiveError> {
        if let Some((read_ahead, index)) = &segment.read_ahead
            && let Some(bytes) = read_ahead.read(*index, &range).await
        {
            return Ok(bytes);
        }
        let length = range.end - range.start;
        match self.ask_about(segment, |file| RecordingRequest::Bytes((file, range.clone()))).await? {
            RecordingResponse::Bytes(bytes) if bytes.len() as u64 == length => Ok(bytes),
            _ => Err(ArchiveError::NoAnswer),
        }
    }

    /// Gives the segments of each other holder one reader, which expects them to be read in this order.
    fn add_read_ahead(&self, segments: &mut [LocatedSegment]) {
        let mut by_holder: BTreeMap<Holder, Vec<&mut LocatedSegment>> = BTreeMap::new();
        for segment in segments.iter_mut().filter(|segment| segment.holder != self.holders.here()) {
            by_holder.entry(segment.holder).or_default().push(segment);
        }
        for (holder, segments) in by_holder {
            let holders = self.holders.clone();
            let ask: AskNode = Arc::new(move |request| {
                let holders = holders.clone();
                async move { holders.ask(holder, request).await.ok() }.boxed()
            });
            let read_ahead = Arc::new(ReadAhead::new(ask, segments.iter().map(|segment| segment.file()).collect()));
            for (index, segment) in segments.into_iter().enumerate() {
                segment.read_ahead = Some((read_ahead.clone(), index));
            }
        }
    }

    /// Sends a request about a segment to its holder, or to the second storage if the holder no longer has it.
    async fn ask_about(
        &self,
        segment: &LocatedSegment,
        request: impl Fn(SegmentFile) -> RecordingRequest,
    ) -> Result<RecordingResponse, ArchiveError> {
        let answer = self.holders.ask(segment.holder, request(segment.file())).await;
        match (answer, segment.key.clone()) {
            (Err(_), Some(name)) if segment.holder != Holder::Storage => {
                self.holders.ask(Holder::Storage, request(SegmentFile { path: segment.path.clone(), name })).await
            }
            (answer, _) => answer,
        }
    }

    fn twin_rule(&self, path: &PathName) -> Option<TwinRule> {
        self.config().path(path).map(|(_, path)| TwinRule::of(&path.record.options))
    }

    /// The segments that start in an interval, with the labels of their holders.
    async fn listed(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        starts: Range<i64>,
        limit: u32,
    ) -> Result<(BTreeMap<i64, HeldSegment>, Gathered<Option<i64>>), ArchiveError> {
        let mut by_start: BTreeMap<i64, HeldSegment> = BTreeMap::new();
        let merge = |first_next: &mut Option<i64>, holder, response| {
            let RecordingResponse::Segments((segments, next)) = response else { return };
            *first_next = first_next.iter().copied().chain(next).min();
            let label = self.holders.label(holder);
            for segment in segments {
                by_start.entry(segment.start_micros).or_insert((segment, Vec::new())).1.push(label.clone());
            }
        };
        let next = self.holders.gather(scope, RecordingRequest::Segments((path.clone(), starts, limit)), merge).await?;
        Ok((by_start, next))
    }

    /// Returns the start of a segment and those of its copies, and whether any of them is protected.
    async fn with_copies(&self, scope: ArchiveScope, path: &PathName, start_micros: i64) -> (Vec<i64>, bool) {
        let settings = self.config().path(path).map(|(_, path)| path.record.clone());
        let mut all = (vec![start_micros], false);
        if let Some(settings) = settings.filter(|settings| settings.has_copy || settings.upload().is_some())
            && let rule = TwinRule::of(&settings.options)
            && let Ok((listed, _)) = self.listed(scope, path, rule.starts_near(start_micros), u32::MAX).await
            && let Some((segment, _)) = listed.get(&start_micros)
        {
            all.1 = segment.is_protected;
            for (copy, _) in listed.values().filter(|(copy, _)| rule.is_copy_of(copy, segment)) {
                all.0.push(copy.start_micros);
                all.1 |= copy.is_protected;
            }
        }
        all
    }

    pub(super) fn config(&self) -> Arc<Config> {
        self.holders.store.config.load_full()
    }
}

impl LocatedSegment {
    fn file(&self) -> SegmentFile {
        SegmentFile { path: self.path.clone(), name: self.summary.file.clone() }
    }
}

impl AsRef<SegmentSummary> for LocatedSegment {
    fn as_ref(&self) -> &SegmentSummary {
        &self.summary
    }
}
