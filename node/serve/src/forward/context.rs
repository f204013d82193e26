//! One attempt of a forward: its settings, its tracks, and the reading and writing that all protocols share.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::io::AsyncWrite;
use tokio_util::sync::CancellationToken;
use weft_cluster::path::EndReason;
use weft_cluster::stream::{Delivery, Entry};
use weft_cluster::{Clock, Subscription, TrackTolerance};
use weft_config::audio::AudioChoice;
use weft_config::forward::Destination;
use weft_config::{Config, parse_fingerprint};
use weft_media::convert::audio_tracks;
use weft_media::egress::ts::{TsEgresses, TsReader};
use weft_proto::id::PathName;
use weft_proto::media::{Codec, TrackId, Tracks};
use weft_proto::time::Now;

use super::status::ForwardStatus;
use super::tracks::TrackRules;
use super::{ForwardClient, ForwardEnd, LinkReport};
use crate::data::DataForms;
use crate::io::worker::Worker;
use crate::io::worker::tcp::WriteQueue;
use crate::pull::Dialer;
use crate::session::Services;
use crate::session::reading::Reading;
use crate::usage::{PathAccount, TrafficKind};

/// The video in one batch. A slow destination skips frames only between batches.
const BATCH_VIDEO_BYTES: usize = 128 << 10;

/// A destination may close a connection that stays silent for longer, so it then gets frames that it cannot decode.
const KEYFRAME_WAIT_MAX: Duration = Duration::from_secs(5);

/// The context for one connection to a destination.
pub struct ForwardContext {
    /// The path.
    pub path: PathName,
    /// The destination's URL with its variables expanded. It holds secrets, so never log it.
    pub url: String,
    /// The destination's settings.
    pub destination: Destination,
    /// The tracks of the subscription to send. There is at least one.
    pub tracks: Vec<TrackId>,
    /// The forms in which the destination gets timed data.
    pub data_forms: DataForms,
    /// The configuration when the attempt began.
    pub config: Arc<Config>,
    /// The node's clock.
    pub clock: Clock,
    /// The worker that the subscription wakes.
    pub worker: Rc<Worker>,
    pub(super) services: Arc<Services>,
    pub(super) stop: CancellationToken,
    /// Cancelled when `fillerFor` has run out.
    pub(super) finish: CancellationToken,
    pub(super) status: Arc<ForwardStatus>,
    pub(super) account: Arc<PathAccount>,
    pub(super) client: Arc<dyn ForwardClient>,
    /// The audio that the path asks for.
    pub(super) audio: AudioChoice,
    /// If a destination that takes several audio tracks has named one, its position among them.
    pub(super) audio_index: Option<usize>,
    /// The audio codec that the destination has refused. It persists across attempts.
    pub(super) refused_audio: Rc<Cell<Option<&'static str>>>,
    pub(super) begun: Now,
    pub(super) has_begun_video: Cell<bool>,
    /// The last publisher and track list that were found compatible; `None` before the first unit.
    pub(super) checked: RefCell<Option<(u32, Tracks)>>,
}

impl ForwardContext {
    /// The settings for connecting to the destination.
    pub fn dialer(&self) -> Dialer<'_> {
        Dialer {
            fingerprint: parse_fingerprint(&self.destination.fingerprint),
            fingerprint_key: "destFingerprint",
            timeout: self.config.read_timeout,
            stop: &self.stop,
            status: None,
        }
    }

    /// Waits for the next units. Fails when the forward is stopped, the stream ends, or its tracks need a new
    /// connection. Cancel safe.
    pub async fn next_batch(&self, reading: &mut Reading) -> Result<Vec<Delivery>, ForwardEnd> {
        loop {
            self.status.health.lock().behind_since = None;
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(ForwardEnd::Stopped),
                () = self.readable(reading) => {}
            }
            let mut batch = reading.read_within(Some(BATCH_VIDEO_BYTES));
            if !self.has_begun_video.get() {
                batch.retain(|delivery| self.can_begin_with(&delivery.entry));
            }
            if let Some(reason) = reading.subscription.ended() {
                return Err(ForwardEnd::Fabric(reason));
            }
            self.status.count_skipped(reading.subscription.take_skipped());
            if let Some(first) = batch.first() {
                self.status.health.lock().behind_since = Some(self.clock.instant(first.entry.arrived.max(self.begun)));
                batch.iter().try_for_each(|unit| self.check(&reading.subscription, &unit.entry))?;
                return Ok(batch);
            }
        }
    }

    /// Writes everything that is queued. Fails if the destination takes nothing for `writeTimeout`.
    pub async fn flush(&self, writer: &mut (dyn AsyncWrite + Unpin), queue: &mut WriteQueue) -> Result<(), ForwardEnd> {
        loop {
            let before = queue.written();
            let progress = poll_fn(|cx| match queue.poll_drain(writer, cx) {
                Poll::Pending if queue.written() == before => Poll::Pending,
                drained => Poll::Ready(drained),
            });
            let drained = tokio::time::timeout(self.config.write_timeout, progress).await;
            self.count_sent((queue.written() - before) as usize);
            if let Poll::Ready(result) = drained.map_err(|_| ForwardEnd::TimedOut("the server stopped reading"))? {
                return Ok(result?);
            }
        }
    }

    /// Whether the destination should be told that the stream is over. Platforms end a broadcast when they are told so,
    /// but wait for an encoder whose connection has only dropped.
    pub fn is_final(&self, end: &ForwardEnd) -> bool {
        let fabric = &self.services.fabric;
        let config = self.services.config.load();
        let destinations = config.path(&self.path).map_or(&[][..], |(_, path)| &path.forward.destinations);
        let is_wanted = destinations.iter().any(|entry| entry.has_connection_of(&self.destination));
        match end {
            ForwardEnd::Stopped | ForwardEnd::Fabric(_) if !is_wanted || self.finish.is_cancelled() => true,
            // The path has moved, or this node is stopping or cut off. In a cluster, another one goes on.
            ForwardEnd::Stopped | ForwardEnd::Fabric(EndReason::Shutdown | EndReason::Drained) => {
                !fabric.is_clustered()
            }
            ForwardEnd::Fabric(EndReason::PublisherGone) => !fabric.is_owned_elsewhere(&self.path),
            _ => false,
        }
    }

    /// Creates the muxer for a destination that takes MPEG-TS.
    pub fn ts_reader(&self, egresses: &TsEgresses, subscription: &Subscription) -> TsReader {
        let messages = self.data_forms.in_transport_stream();
        match self.audio_index {
            Some(index) => TsReader::with_one_audio_track(index, messages),
            None => egresses.reader(subscription.stream(), messages),
        }
    }

    /// Records that the destination refuses an audio codec. Fails if another connection could try a different one.
    pub fn refuse_audio(&self, codec: &Codec) -> Result<(), ForwardEnd> {
        if self.refused_audio.get().is_none() {
            self.refused_audio.set(Some(codec.label()));
            return Err(ForwardEnd::Fabric(EndReason::TracksChanged));
        }
        self.status.set_audio_problem(Some(format!("the destination refuses the audio ({})", codec.label())));
        Ok(())
    }

    /// Reports the totals of the connection's link.
    pub fn report_link(&self, link: LinkReport) {
        self.status.report_link(link);
    }

    /// Counts bytes that were sent other than by [`Self::flush`].
    pub fn count_sent(&self, bytes: usize) {
        self.status.count_sent(bytes);
        self.account.add(TrafficKind::Forwards, bytes as u64);
    }

    /// Leaves out the video before the first keyframe, which a stream that has just moved here may have.
    fn can_begin_with(&self, entry: &Entry) -> bool {
        if !entry.is_dependent() {
            return true;
        }
        let is_overdue = self.clock.now().since(self.begun) > KEYFRAME_WAIT_MAX;
        self.has_begun_video.update(|has_begun| has_begun || entry.unit.random_access || is_overdue);
        self.has_begun_video.get()
    }

    async fn readable(&self, reading: &mut Reading) {
        if let Some(at) = reading.resume_at {
            tokio::time::sleep_until(self.clock.instant(at).into()).await;
            reading.resume(at);
        }
        poll_fn(|cx| if reading.poll_readable(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
    }

    /// Fails if a new connection would carry a track that this one cannot. A viewer reloads to get such a track, but
    /// nobody would restart a forward.
    fn check(&self, subscription: &Subscription, entry: &Entry) -> Result<(), ForwardEnd> {
        let mut checked = self.checked.borrow_mut();
        let (generation, tracks) = checked.get_or_insert_with(|| {
            self.status.start();
            (entry.generation, subscription.tracks().clone())
        });
        let is_same_publisher = std::mem::replace(generation, entry.generation) == entry.generation;
        if tracks.is_same_list(&entry.tracks) || subscription.is_before_join(entry) || *tracks == entry.tracks {
            return Ok(());
        }
        *tracks = entry.tracks.clone();
        let plan = self.rules().plan(tracks);
        self.status.set_audio_problem(plan.problem);
        let map = subscription.map_tracks(tracks);
        let is_sent = |id: &TrackId| map[usize::from(id.0)].is_some_and(|joined| self.tracks.contains(&joined));
        // New tables announce a track to a destination that takes all of them.
        let is_announced = is_same_publisher && self.client.tolerance() == TrackTolerance::Codec;
        let is_followed = match self.audio_index {
            None => is_announced || plan.tracks.iter().all(is_sent),
            Some(index) => {
                plan.tracks.iter().all(is_sent) && audio_index(tracks, &plan.tracks).is_none_or(|new| new == index)
            }
        };
        if is_followed { Ok(()) } else { Err(ForwardEnd::Fabric(EndReason::TracksChanged)) }
    }

    fn rules(&self) -> TrackRules<'_> {
        let (selector, refused) = (self.destination.audio_selector(), self.refused_audio.get());
        TrackRules { client: &*self.client, selector, choice: self.audio, refused }
    }
}

/// The position of the first sent audio track among all audio tracks.
pub(super) fn audio_index(tracks: &Tracks, sent: &[TrackId]) -> Option<usize> {
    audio_tracks(tracks).position(|(id, _)| sent.contains(&id))
}
