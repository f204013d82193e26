//! The rendition that a reader is about to get. It is read beside the current one until the reader can start with it.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_media::rendition::StreamMeasure;
use weft_proto::media::{Kind, Track};
use weft_proto::time::Now;
use weft_serve::session::permit::Refusal;

use crate::play::BFramePolicy;

/// How long an open rendition may be without a new frame.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// How long to wait in total: for an on-demand source, and then for a keyframe.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Audio is kept for this long, in case this rendition is ahead of the current one, in microseconds.
const AUDIO_KEPT_MICROS: i64 = 1_000_000;

/// Why a rendition cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CandidateError {
    /// It has no video now.
    Unavailable,
    /// The session has negotiated another codec, or cannot take its B-frames.
    Incompatible,
}

/// A rendition that is being opened or read.
pub(super) struct RenditionCandidate {
    /// Its position in the ladder.
    pub(super) index: usize,
    began_at: Now,
    /// Taken when it completes.
    opening: Option<LocalBoxFuture<'static, Result<Subscription, Refusal>>>,
    pub(super) feed: Option<CandidateFeed>,
    reordered: BFramePolicy,
}

/// An open rendition, and what has been read from it.
pub(super) struct CandidateFeed {
    pub(super) subscription: Subscription,
    /// The video from the newest keyframe on, and the newest audio.
    pub(super) backlog: Vec<Delivery>,
    /// Set once frames have arrived live, as opposed to being stored ones.
    pub(super) measure: Option<StreamMeasure>,
    /// The decode time of the newest frame, and when that was first seen.
    progress: (Option<i64>, Now),
    /// The backlog's keyframe arrived live, so there will be no better one.
    pub(super) has_live_keyframe: bool,
}

impl RenditionCandidate {
    pub(super) fn new(
        index: usize,
        opening: LocalBoxFuture<'static, Result<Subscription, Refusal>>,
        reordered: BFramePolicy,
        now: Now,
    ) -> Self {
        Self { index, began_at: now, opening: Some(opening), feed: None, reordered }
    }

    /// Advances the opening, and reads what has arrived. It registers no waker, so call it every few milliseconds.
    pub(super) fn poll(&mut self, video: &Track, now: Now) -> Result<(), CandidateError> {
        if let Some(opened) = self.opening.as_mut().and_then(|opening| opening.now_or_never()) {
            self.opening = None;
            let subscription = opened.map_err(|_| CandidateError::Unavailable)?;
            if !subscription.tracks().video().any(|(_, track)| track.continues(video)) {
                return Err(CandidateError::Incompatible);
            }
            let (backlog, progress) = (Vec::new(), (None, now));
            self.feed =
                Some(CandidateFeed { subscription, backlog, measure: None, progress, has_live_keyframe: false });
        }
        if now.since(self.began_at) > WAIT_MAX {
            return Err(CandidateError::Unavailable);
        }
        self.feed.as_mut().map_or(Ok(()), |feed| feed.read(&mut self.reordered, now))
    }
}

impl CandidateFeed {
    /// The video frames of the backlog.
    pub(super) fn frames(&self) -> impl DoubleEndedIterator<Item = &Delivery> {
        self.backlog.iter().filter(|delivery| delivery.is_dependent())
    }

    fn read(&mut self, reordered: &mut BFramePolicy, now: Now) -> Result<(), CandidateError> {
        let (mut batch, mut has_more, mut has_frames) = (Vec::new(), true, false);
        while has_more {
            has_more = self.subscription.read(&mut batch).more;
            for delivery in batch.drain(..) {
                reordered.note(&delivery.entry).ok_or(CandidateError::Incompatible)?;
                has_frames |= delivery.is_dependent();
                self.keep(delivery);
            }
        }
        // Until there is a keyframe, only the stream itself shows progress.
        if has_frames || self.frames().next().is_none() {
            self.measure(now);
        }
        let is_dead = self.subscription.ended().is_some() || now.since(self.progress.1) > SILENCE_MAX;
        if is_dead { Err(CandidateError::Unavailable) } else { Ok(()) }
    }

    fn keep(&mut self, delivery: Delivery) {
        let entry = &delivery.entry;
        if entry.is_dependent() && entry.unit.random_access {
            self.backlog.retain(|kept| !kept.is_dependent());
            self.has_live_keyframe = self.measure.is_some();
        } else if entry.tracks.get(entry.unit.track).is_some_and(|track| track.kind() == Kind::Audio) {
            let from = entry.dts_micros.saturating_sub(AUDIO_KEPT_MICROS);
            self.backlog.retain(|kept| kept.is_dependent() || kept.entry.dts_micros >= from);
        } else if !entry.is_dependent() || self.frames().next().is_none() {
            // A cursor starts in mid-group if the newest group is too large.
            return;
        }
        self.backlog.push(delivery);
    }

    fn measure(&mut self, now: Now) {
        let measure = StreamMeasure::of(self.subscription.stream(), now);
        let newest = measure.as_ref().and_then(|measure| measure.video(0)).map(|video| video.newest_micros);
        if newest > self.progress.0 && std::mem::replace(&mut self.progress, (newest, now)).0.is_some() {
            self.measure = measure;
        }
    }
}
