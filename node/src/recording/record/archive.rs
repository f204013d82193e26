//! The recordings of the whole cluster. A segment stays on the node that wrote it, and others read it over relay
//! connections.
//!
//! Nodes may share a folder. A segment that several nodes report counts once, and is read locally if possible.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{MemberRecord, MemberState, NodeId};
use weft_proto::id::PathName;
use weft_proto::recording::SegmentSummary;
use weft_proto::wire::WireFrame;
use weft_proto::wire::recording::{
    EventCommand, EventStatus, ListedSegment, RecordingRequest, RecordingResponse, SegmentFile, SegmentHealth,
    StartsCursor, StoredFragment, VerifyProgress,
};

use super::paging::all_pages;
use super::read_ahead::{AskNode, ReadAhead};
use super::recorders::Recorders;
use super::search::template_of;
use super::store::Store;
use crate::base::limits::RECORDING_ANSWER_BYTES_MAX;
use crate::config::Config;

/// The timeout for a request to another node. It is longer than for other API lists because the node searches its disk.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Finds, reads and deletes segments on any node. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    store: Store,
    fabric: Fabric,
    cluster: Cluster,
}

/// The nodes to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveScope {
    /// This node.
    Local,
    /// All nodes.
    Cluster,
}

/// The merged result of the nodes that responded.
#[derive(Debug, Default)]
pub struct Gathered<T> {
    /// The merged responses.
    pub found: T,
    /// The labels of the nodes that are down, run an older release, or cannot read their disk.
    pub missing: BTreeSet<String>,
}

/// A segment and the node that holds it.
#[derive(Clone, Debug)]
pub struct LocatedSegment {
    /// The metadata from its header.
    pub summary: SegmentSummary,
    path: PathName,
    node: NodeId,
    /// For a segment of another node: the reader of that node's segments in this result, and the index in it.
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
    /// Starts serving requests from other nodes. Call it after the fabric's relays have started.
    pub fn start(config: Arc<ArcSwap<Config>>, recorders: Arc<Recorders>, fabric: &Fabric, cluster: &Cluster) -> Self {
        let store = Store::new(config, recorders);
        fabric.set_answers(Arc::new(store.clone()));
        Self { store, fabric: fabric.clone(), cluster: cluster.clone() }
    }

    /// Whether the path is configured, so that its recordings can be located.
    pub fn is_configured(&self, path: &PathName) -> bool {
        self.store.config.load().path(path).is_some()
    }

    /// Whether the path has a usable `recordPath`.
    pub fn is_recordable(&self, path: &PathName) -> bool {
        template_of(&self.store.config.load(), path).is_some()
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
                *best = Some((status, self.label(node)));
            }
        };
        let event = self.gather(ArchiveScope::Cluster, RecordingRequest::Event((path.clone(), command)), merge).await?;
        let owner = if self.fabric.is_online_here(path) { Some(self.cluster.id()) } else { self.fabric.owner(path) };
        match owner.map(|owner| self.label(owner)).filter(|owner| event.missing.contains(owner)) {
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
        self.gather(ArchiveScope::Cluster, request, merge).await
    }

    /// The paths that have segments.
    pub async fn paths(&self, scope: ArchiveScope) -> Result<Gathered<BTreeSet<PathName>>, ArchiveError> {
        let merge = |all: &mut BTreeSet<_>, _, response| {
            if let RecordingResponse::Paths(paths) = response {
                all.extend(paths);
            }
        };
        self.gather(scope, RecordingRequest::Paths(()), merge).await
    }

    /// Returns the segment starts in Unix microseconds of the paths from `first` to `last` inclusive.
    pub async fn starts(
        &self,
        scope: ArchiveScope,
        first: &PathName,
        last: &PathName,
    ) -> Result<Gathered<BTreeMap<PathName, BTreeSet<i64>>>, ArchiveError> {
        let merge = |all: &mut BTreeMap<_, BTreeSet<_>>, _, response| {
            if let RecordingResponse::Starts(paths) | RecordingResponse::StartsPage((paths, _)) = response {
                paths.into_iter().for_each(|(path, starts)| all.entry(path).or_default().extend(starts));
            }
        };
        self.gather(scope, RecordingRequest::StartsPage((StartsCursor::at(first.clone()), last.clone())), merge).await
    }

    /// Returns up to `limit` segments that start in an interval. A page may be shorter although more follow.
    pub async fn list(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        starts: Range<i64>,
        limit: u32,
    ) -> Result<Gathered<SegmentList>, ArchiveError> {
        let mut by_start: BTreeMap<i64, (ListedSegment, Vec<String>)> = BTreeMap::new();
        let merge = |list: &mut SegmentList, node, response| {
            let RecordingResponse::Segments((segments, next)) = response else { return };
            list.next = list.next.into_iter().chain(next).min();
            let label = self.label(node);
            for segment in segments {
                by_start.entry(segment.start_micros).or_insert((segment, Vec::new())).1.push(label.clone());
            }
        };
        let mut list = self.gather(scope, RecordingRequest::Segments((path.clone(), starts, limit)), merge).await?;
        // The page ends where the first node's does, because that node's later segments are unknown.
        let next = list.found.next.into_iter().chain(by_start.keys().nth(limit as usize).copied()).min();
        let segments = by_start.into_values().take_while(|(it, _)| next.is_none_or(|next| it.start_micros < next));
        list.found = SegmentList { segments: segments.collect(), next };
        Ok(list)
    }

    /// Checks a segment on every node that has it. Returns each node's label and result.
    pub async fn verify(
        &self,
        scope: ArchiveScope,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Vec<(String, SegmentHealth)>>, ArchiveError> {
        let merge = |all: &mut Vec<_>, node, response| {
            if let RecordingResponse::Verify(VerifyProgress::Done(health)) = response {
                all.push((self.label(node), health));
            }
        };
        self.gather(scope, RecordingRequest::Verify((path.clone(), start_micros, 0)), merge).await
    }

    /// Deletes a segment on every node that has it, unless it is protected there.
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
        self.gather(scope, RecordingRequest::Delete((path.clone(), start_micros)), merge).await
    }

    /// Returns the MP4 segments of a path that may overlap an interval, in the order that `spans` expects.
    pub async fn segments(
        &self,
        path: &PathName,
        interval: Range<i64>,
    ) -> Result<Gathered<Vec<LocatedSegment>>, ArchiveError> {
        let merge = |all: &mut Vec<_>, node, response| {
            if let RecordingResponse::Summaries(summaries) | RecordingResponse::SummariesPage((summaries, _)) = response
            {
                let locate = |summary| LocatedSegment { summary, path: path.clone(), node, read_ahead: None };
                all.extend(summaries.into_iter().map(locate));
            }
        };
        let request = RecordingRequest::SummariesPage((path.clone(), interval, None));
        let mut all = self.gather(ArchiveScope::Cluster, request, merge).await?;
        // The sort is stable, and this node's segments come first.
        all.found.sort_by_key(|segment| segment.summary.sort_key());
        all.found.dedup_by_key(|segment| (segment.summary.start_micros, segment.summary.link));
        self.add_read_ahead(&mut all.found);
        Ok(all)
    }

    /// The content of a segment's `moov`.
    pub async fn header(&self, segment: &LocatedSegment) -> Result<Vec<u8>, ArchiveError> {
        if let Some((read_ahead, index)) = &segment.read_ahead
            && let Some(header) = read_ahead.header(*index).await
        {
            return Ok(header);
        }
        match self.ask(segment.node, RecordingRequest::Header(segment.file())).await? {
            RecordingResponse::Bytes(bytes) => Ok(bytes),
            _ => Err(ArchiveError::NoAnswer),
        }
    }

    /// Returns a segment's next fragments from `offset`, or none at its end.
    pub async fn fragments(&self, segment: &LocatedSegment, offset: u64) -> Result<Vec<StoredFragment>, ArchiveError> {
        if let Some((read_ahead, index)) = &segment.read_ahead
            && let Some(fragments) = read_ahead.fragments(*index, offset).await
        {
            return Ok(fragments);
        }
        match self.ask(segment.node, RecordingRequest::Fragments((segment.file(), offset))).await? {
            RecordingResponse::Fragments(fragments) => Ok(fragments),
            _ => Err(ArchiveError::NoAnswer),
        }
    }

    /// Bytes of a segment, at most [`RECORDING_READ_BYTES_MAX`](crate::base::limits::RECORDING_READ_BYTES_MAX).
    pub async fn read(&self, segment: &LocatedSegment, range: Range<u64>) -> Result<Vec<u8>, ArchiveError> {
        if let Some((read_ahead, index)) = &segment.read_ahead
            && let Some(bytes) = read_ahead.read(*index, &range).await
        {
            return Ok(bytes);
        }
        let length = range.end - range.start;
        match self.ask(segment.node, RecordingRequest::Bytes((segment.file(), range))).await? {
            RecordingResponse::Bytes(bytes) if bytes.len() as u64 == length => Ok(bytes),
            _ => Err(ArchiveError::NoAnswer),
        }
    }

    /// Gives the segments of each other node one reader, which expects them to be read in this order.
    fn add_read_ahead(&self, segments: &mut [LocatedSegment]) {
        let mut by_node: BTreeMap<NodeId, Vec<&mut LocatedSegment>> = BTreeMap::new();
        for segment in segments.iter_mut().filter(|segment| segment.node != self.cluster.id()) {
            by_node.entry(segment.node).or_default().push(segment);
        }
        for (node, segments) in by_node {
            let archive = self.clone();
            let ask: AskNode = Arc::new(move |request| {
                let archive = archive.clone();
                async move { archive.ask(node, request).await.ok() }.boxed()
            });
            let read_ahead = Arc::new(ReadAhead::new(ask, segments.iter().map(|segment| segment.file()).collect()));
            for (index, segment) in segments.into_iter().enumerate() {
                segment.read_ahead = Some((read_ahead.clone(), index));
            }
        }
    }

    /// Merges all pages of each node's answer. Fails only if every node fails, and then returns this node's error.
    async fn gather<T: Default>(
        &self,
        scope: ArchiveScope,
        request: RecordingRequest,
        mut merge: impl FnMut(&mut T, NodeId, RecordingResponse),
    ) -> Result<Gathered<T>, ArchiveError> {
        let (others, missing) = if scope == ArchiveScope::Cluster { self.others() } else { Default::default() };
        let nodes: Vec<_> = [(self.cluster.id(), self.fabric.node().to_owned())].into_iter().chain(others).collect();
        let pages_of = |node| all_pages(request.clone(), move |request, within| self.ask_within(node, request, within));
        let mut answers = join_all(nodes.iter().map(|(node, _)| pages_of(*node))).await;
        if answers.iter().all(Result::is_err) {
            answers.swap_remove(0)?;
        }
        let mut gathered = Gathered { found: T::default(), missing };
        for ((node, label), answer) in nodes.into_iter().zip(answers) {
            match answer {
                Ok(pages) => pages.into_iter().for_each(|page| merge(&mut gathered.found, node, page)),
                Err(_) => drop(gathered.missing.insert(label)),
            }
        }
        Ok(gathered)
    }

    /// Returns the other media nodes that are up, and the labels of those that are down.
    fn others(&self) -> (Vec<(NodeId, String)>, BTreeSet<String>) {
        let state = self.cluster.state().read();
        let is_other = |(node, member): &(NodeId, &MemberRecord)| *node != self.cluster.id() && !member.facts.witness;
        let (down, up): (Vec<_>, Vec<_>) =
            state.members().iter().filter(is_other).partition(|(_, member)| member.state == MemberState::Down);
        let up: Vec<_> = up.into_iter().map(|(node, member)| (node, member.facts.name.clone())).collect();
        // A reinstalled machine is a new node with the same label.
        let is_back = |label: &String| label == self.fabric.node() || up.iter().any(|(_, up)| up == label);
        let down =
            down.into_iter().map(|(_, member)| member.facts.name.clone()).filter(|label| !is_back(label)).collect();
        (up, down)
    }

    fn label(&self, node: NodeId) -> String {
        if node == self.cluster.id() {
            return self.fabric.node().to_owned();
        }
        let state = self.cluster.state().read();
        let member = state.members().iter().find(|(id, _)| *id == node);
        member.map(|(_, member)| member.facts.name.clone()).unwrap_or_default()
    }

    async fn ask(&self, node: NodeId, request: RecordingRequest) -> Result<RecordingResponse, ArchiveError> {
        self.ask_within(node, request, RESPONSE_TIMEOUT).await
    }

    async fn ask_within(
        &self,
        node: NodeId,
        request: RecordingRequest,
        within: Duration,
    ) -> Result<RecordingResponse, ArchiveError> {
        let response = if node == self.cluster.id() {
            Some(self.store.ask(request).await)
        } else {
            let answer = self.fabric.ask(node, request.encode(), within, RECORDING_ANSWER_BYTES_MAX).await;
            let frame = answer.and_then(|answer| WireFrame::read(answer, RECORDING_ANSWER_BYTES_MAX).ok());
            frame.and_then(|frame| RecordingResponse::decode(&frame).ok()?)
        };
        match response.ok_or(ArchiveError::NoAnswer)? {
            RecordingResponse::Failed(why) => Err(ArchiveError::Failed(why)),
            response => Ok(response),
        }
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
