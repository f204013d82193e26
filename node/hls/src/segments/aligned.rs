//! Feeds the [`VideoAligner`] of a group's video: a track of the path, or the video of another path.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use weft_cluster::stream::Entry;
use weft_cluster::{SubscribeError, Subscription};
use weft_proto::hls::{Alignment, GroupMember, SegmenterEvent, VideoAligner};
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::VideoSet;
use weft_proto::wire::group::AlignmentRequest;
use weft_serve::io::worker::Worker;

use super::{JOIN, Muxers, OpenError, member_of, session_info};

/// How often another path is tried again after its stream has ended.
const REOPEN_INTERVAL: Duration = Duration::from_millis(500);

/// The video of one member.
pub(super) struct AlignedVideo {
    muxers: Arc<Muxers>,
    /// The group's path.
    path: PathName,
    /// The position among the video tracks of the path that has it.
    track: u8,
    other: Option<OtherPath>,
    aligner: VideoAligner,
    /// For a transcoded output: the reordering delay at the start of each new segment, by that time. Both are in microseconds.
    delays: BTreeMap<i64, i64>,
}

/// The reader of a rendition that is a path of its own.
struct OtherPath {
    name: PathName,
    worker: Rc<Worker>,
    feed: OtherFeed,
    epoch: Option<Epoch>,
}

enum OtherFeed {
    Reading(Box<Subscription>),
    Opening(LocalBoxFuture<'static, Result<Box<Subscription>, SubscribeError>>),
}

impl AlignedVideo {
    /// Starts the member's path, if it has its own.
    pub(super) async fn open(
        muxers: Arc<Muxers>,
        worker: &Rc<Worker>,
        path: &PathName,
        member: GroupMember,
        segment_bytes_max: usize,
    ) -> Result<Self, OpenError> {
        let renditions = muxers.services.renditions_of(path);
        let rendition = renditions.into_iter().find(|it| member_of(path, it) == member).ok_or(OpenError::NoMember)?;
        let mut other = None;
        if rendition.path != *path {
            let feed = OtherFeed::Reading(subscribe(muxers.clone(), worker.clone(), rendition.path.clone()).await?);
            other = Some(OtherPath { name: rendition.path, worker: worker.clone(), feed, epoch: None });
        }
        Ok(Self {
            muxers,
            path: path.clone(),
            track: rendition.track,
            other,
            aligner: VideoAligner::new(segment_bytes_max),
            delays: BTreeMap::new(),
        })
    }

    /// Notes an entry of the group's path.
    pub(super) fn push(&mut self, entry: &Entry) {
        let Some(other) = &self.other else { return push_frame(&mut self.aligner, self.track, entry) };
        if entry.marks.is_some_and(|marks| marks.segment.is_some())
            && other.name.is_transcoded()
            && let Some(track) = entry.tracks.get(entry.unit.track)
        {
            self.delays.insert(entry.dts_micros, track.clock_rate.to_micros(entry.unit.pts) - entry.dts_micros);
        }
    }

    /// Reports that entries of the group's path were skipped.
    pub(super) fn lost(&mut self) {
        if self.other.is_none() {
            self.aligner.lost();
        }
    }

    /// The bytes that wait for their part.
    pub(super) fn held(&self) -> usize {
        self.aligner.held()
    }

    /// Replaces the events of the group's path with those of the member that are ready. The other path needs no
    /// waker, because this is called for each batch of the group's path.
    pub(super) async fn fill(&mut self, events: &mut Vec<SegmenterEvent>) {
        let clock = self.muxers.services.fabric.clock();
        for event in events.drain(..) {
            let alignment = match (&event, &self.other) {
                (SegmenterEvent::Begin { start_micros, .. }, Some(other)) => {
                    self.aligner.set_lag(self.delays.get(start_micros).copied().unwrap_or(0));
                    let (path, other) = (self.path.clone(), other.name.clone());
                    self.muxers.groups.alignment(AlignmentRequest { path, other, start_micros: *start_micros }).await
                }
                _ => Some(Alignment::default()),
            };
            self.aligner.push_event(event, alignment, clock.now());
        }
        self.delays.clear();
        if let Some(other) = &mut self.other {
            other.read(&self.muxers, &mut self.aligner);
        }
        self.aligner.take(clock.now(), events);
    }

    /// Like [`Self::fill`], at the end of the stream.
    pub(super) async fn finish(&mut self, events: &mut Vec<SegmenterEvent>) {
        self.fill(events).await;
        self.aligner.finish(events);
    }
}

impl OtherPath {
    fn read(&mut self, muxers: &Arc<Muxers>, aligner: &mut VideoAligner) {
        let subscription = match &mut self.feed {
            OtherFeed::Reading(subscription) => subscription,
            OtherFeed::Opening(opening) => {
                match opening.now_or_never() {
                    Some(Ok(subscription)) => self.feed = OtherFeed::Reading(subscription),
                    Some(Err(_)) => self.reopen(muxers),
                    None => {}
                }
                return;
            }
        };
        let (mut batch, mut has_more) = (Vec::new(), true);
        while has_more {
            has_more = subscription.read(&mut batch).more;
            if subscription.take_skipped() > 0 {
                aligner.lost();
            }
            for entry in batch.drain(..).map(|delivery| delivery.entry) {
                // Nodes may have received different amounts of an epoch's end.
                if self.epoch.replace(entry.position.epoch) != Some(entry.position.epoch) {
                    aligner.lost();
                }
                push_frame(aligner, 0, &entry);
            }
        }
        if subscription.ended().is_some() {
            self.reopen(muxers);
        }
    }

    fn reopen(&mut self, muxers: &Arc<Muxers>) {
        let opening = subscribe(muxers.clone(), self.worker.clone(), self.name.clone());
        self.feed = OtherFeed::Opening(tokio::time::sleep(REOPEN_INTERVAL).then(|()| opening).boxed_local());
        self.epoch = None;
    }
}

async fn subscribe(
    muxers: Arc<Muxers>,
    worker: Rc<Worker>,
    path: PathName,
) -> Result<Box<Subscription>, SubscribeError> {
    let handle = muxers.services.demand(&path, VideoSet::only(0), session_info()).await?;
    muxers.services.fabric.subscribe_to(handle, VideoSet::only(0), JOIN, worker.gate()).map(Box::new)
}

/// Passes an entry on if it belongs to the video track at position `track`.
fn push_frame(aligner: &mut VideoAligner, track: u8, entry: &Entry) {
    let is_own = entry.tracks.video_at_most(track) == Some(entry.unit.track);
    if entry.missed || is_own && entry.is_omitted() {
        aligner.lost();
    }
    if is_own && !entry.is_omitted() {
        aligner.push_frame(&entry.unit, entry.dts_micros, &entry.tracks);
    }
}
