//! Feeds a replay: with footage, and then with the live stream if the client may read that.
//!
//! A recording lags behind the stream, and the log may not reach back to its end. So the feed subscribes when it first
//! runs out of footage, and stays with the recording until that has the keyframe at which the subscription begins.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{LocalBoxFuture, Shared};
use futures_util::stream::{self, LocalBoxStream};
use weft_cluster::map_tracks;
use weft_cluster::stream::{Entry, Join, Start, Times};
use weft_config::audio::AudioChoice;
use weft_media::rendition::{tracks_in_language, tracks_without_audio};
use weft_proto::bitstream::g711;
use weft_proto::media::{Codec, Language, LpcmConfig, Payload, Track, Tracks, Unit};
use weft_proto::opaque::{is_jpeg, jpeg_track};
use weft_proto::query::parameter;

use super::audio::{language_tag, only_audio};
use super::keyframes::{asks_for_keyframes, keyframe_tracks};
use crate::io::worker::Worker;
use crate::replay::{FootageRequest, FootageStream, Moment, ReplayError, ReplayItem, ReplayProgress};
use crate::session::Services;
use crate::session::permit::{Permit, Refusal};
use crate::session::reading::Reading;
use crate::session::registry::SessionRecord;

/// How long the log keeps the units that wait for the recording. One that has stopped is given up sooner.
const BACKLOG_MAX: Duration = Duration::from_secs(30);

/// How often a live stream without units is checked for its end.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Failed reads in a row that are repeated. A new listing avoids a damaged file or a dead node, and finds a moved file.
const RETRIES_MAX: usize = 8;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

const JOIN: Join = Join { from: Start::NewestGroup, times: Times::True, pace: None };

/// The batches of a replay, of which none is empty.
pub type ReplayFeed = LocalBoxStream<'static, Result<Vec<ReplayItem>, ReplayError>>;

/// Lets a replay continue with the live stream.
#[derive(Clone)]
pub struct LiveAccess {
    /// Asks for the permit to read when it is first polled. `None` if the client has none.
    pub permit: Shared<LocalBoxFuture<'static, Option<Permit>>>,
    /// The client's session.
    pub record: Arc<SessionRecord>,
    /// The session's worker.
    pub worker: Rc<Worker>,
}

struct Feed {
    services: Arc<Services>,
    request: FootageRequest,
    progress: Rc<RefCell<ReplayProgress>>,
    /// `None` once it has ended or the live stream has taken over.
    footage: Option<FootageStream>,
    access: Option<LiveAccess>,
    live: Option<LiveStream>,
}

struct LiveStream {
    permit: Permit,
    reading: Reading,
    /// The items that have been read, with the ids of the replay's tracks.
    unsent: VecDeque<ReplayItem>,
}

impl Services {
    /// Starts to read a replay. `progress` follows what the feed has yielded, and outlasts it for a pause.
    pub fn replay(
        self: &Arc<Self>,
        request: FootageRequest,
        progress: Rc<RefCell<ReplayProgress>>,
        access: LiveAccess,
    ) -> Result<ReplayFeed, ReplayError> {
        let access = (request.dates.end == i64::MAX).then_some(access);
        let mut feed = Feed { services: self.clone(), request, progress, footage: None, access, live: None };
        feed.open_footage()?;
        let next = async |mut feed: Feed| Ok(feed.next().await?.map(|batch| (batch, feed)));
        Ok(stream::try_unfold(feed, next).boxed_local())
    }
}

/// The recorded tracks that a replay with this query has.
pub fn replay_tracks(recorded: &Tracks, query: &str) -> Result<Tracks, Refusal> {
    if asks_for_keyframes(query)? {
        return keyframe_tracks(recorded);
    }
    if parameter(query, "audio").and_then(AudioChoice::named) == Some(AudioChoice::None) {
        return tracks_without_audio(recorded).ok_or_else(only_audio);
    }
    Ok(language_tag(query).map_or_else(|| recorded.clone(), |tag| tracks_in_language(recorded, Language::named(tag))))
}

impl Feed {
    async fn next(&mut self) -> Result<Option<Vec<ReplayItem>>, ReplayError> {
        let mut failures = 0;
        while let Some(footage) = &mut self.footage {
            if self.live.as_mut().is_some_and(|live| live.is_reached(&self.request.tracks, &self.progress.borrow())) {
                return Ok(self.go_live(vec![ReplayItem::Live]));
            }
            let next = footage.next().await;
            // Files are found by the name, which another camera may have by now.
            if self.services.config.load().paths.footage_of(&self.request.path) != self.request.camera {
                return Err(ReplayError::NotFound("the camera has been renamed".into()));
            }
            match next {
                Some(Err(ReplayError::Unavailable(_))) if failures < RETRIES_MAX => {
                    failures += 1;
                    tokio::time::sleep(RETRY_PAUSE).await;
                    self.open_footage()?;
                }
                Some(Err(error)) => return Err(error),
                Some(Ok(batch)) if batch.is_empty() => self.subscribe().await,
                Some(Ok(batch)) => {
                    self.note(&batch);
                    return Ok(Some(batch));
                }
                None => {
                    self.subscribe().await;
                    return Ok(self.go_live(vec![ReplayItem::Gap, ReplayItem::Live]));
                }
            }
        }
        let Some(live) = &mut self.live else { return Ok(None) };
        let permit = live.permit.clone();
        tokio::select! {
            biased;
            () = permit.revoked() => Err(ReplayError::Unavailable("the permission to read was revoked".into())),
            batch = live.next(&self.request.tracks, &self.progress) => batch,
        }
    }

    fn open_footage(&mut self) -> Result<(), ReplayError> {
        // An earlier reader frees its place among the downloads first.
        self.footage = None;
        self.footage =
            Some(self.services.footage.source()?.read(self.request.clone(), self.progress.borrow().clone())?);
        Ok(())
    }

    fn note(&self, batch: &[ReplayItem]) {
        let mut progress = self.progress.borrow_mut();
        for item in batch {
            match item {
                ReplayItem::Unit { unit, zero } => {
                    progress.note(unit.track, Moment::of(unit, &self.request.tracks, *zero));
                }
                ReplayItem::Message(message) => _ = progress.admit_message(message),
                ReplayItem::Gap | ReplayItem::Live => {}
            }
        }
    }

    /// Ends the footage. Returns `announcement` if the live stream follows.
    fn go_live(&mut self, announcement: Vec<ReplayItem>) -> Option<Vec<ReplayItem>> {
        self.footage = None;
        self.progress.borrow_mut().begin_source();
        self.live.is_some().then_some(announcement)
    }

    /// A failure is no error of the replay: the path may have no publisher, or too many readers.
    async fn subscribe(&mut self) {
        if self.live.as_ref().is_some_and(|live| live.reading.subscription.ended().is_none()) {
            return;
        }
        self.live = None;
        let Some(LiveAccess { permit, record, worker }) = self.access.clone() else { return };
        let Some(permit) = permit.await else { return };
        if permit.is_revoked() || self.services.check_capacity(record.peer).is_err() {
            return;
        }
        let is_known = |live: &Track| self.request.tracks.iter().any(|(_, known)| as_recorded(live).continues(known));
        let viewer = self.services.viewer(&permit, record.info());
        let Ok(subscription) = viewer.subscribe((JOIN, worker.gate()), is_known).await else { return };
        let reading = Reading::new(subscription.holding_backlog(BACKLOG_MAX), &worker);
        self.live = Some(LiveStream { permit, reading, unsent: VecDeque::new() });
    }
}

impl LiveStream {
    /// Whether the replay has had the frame with which the subscription begins.
    fn is_reached(&mut self, tracks: &Tracks, progress: &ReplayProgress) -> bool {
        let leading = tracks.leading().unwrap_or_default();
        loop {
            for item in &self.unsent {
                if let ReplayItem::Unit { unit, zero } = item
                    && unit.track == leading
                {
                    return progress.has_reached(leading, Moment::of(unit, tracks, *zero));
                }
            }
            // Nothing before that frame is needed, because the recording has it.
            self.unsent.clear();
            if !self.read(tracks) {
                return false;
            }
        }
    }

    /// The next new items. `None` once the stream has ended.
    async fn next(
        &mut self,
        tracks: &Tracks,
        progress: &RefCell<ReplayProgress>,
    ) -> Result<Option<Vec<ReplayItem>>, ReplayError> {
        loop {
            let is_new = |item: &ReplayItem| match item {
                ReplayItem::Unit { unit, zero } => {
                    progress.borrow_mut().admit(unit.track, Moment::of(unit, tracks, *zero), unit.random_access)
                }
                ReplayItem::Message(message) => progress.borrow_mut().admit_message(message),
                ReplayItem::Gap | ReplayItem::Live => true,
            };
            let batch: Vec<ReplayItem> = self.unsent.drain(..).filter(is_new).collect();
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
            let subscription = &self.reading.subscription;
            if subscription.stream().tracks().is_some_and(|live| !keeps_video(tracks, &live)) {
                return Err(ReplayError::Unsupported("the stream has another video codec now".into()));
            }
            if subscription.ended().is_some() {
                return Ok(None);
            }
            let woken = poll_fn(|cx| if self.reading.poll_woken(cx) { Poll::Ready(()) } else { Poll::Pending });
            let _ = tokio::time::timeout(CHECK_INTERVAL, woken).await;
            self.read(tracks);
        }
    }

    /// Reads a batch from the log. Returns whether it had any entry.
    fn read(&mut self, tracks: &Tracks) -> bool {
        let batch = self.reading.read();
        self.unsent.extend(batch.iter().filter_map(|delivery| item_of(&delivery.entry, tracks)));
        self.reading.subscription.count_sent(batch.iter().map(|delivery| delivery.entry.unit.payload.len()).sum());
        !batch.is_empty()
    }
}

/// Whether a replay with the tracks `known` can continue with these. It does without audio that has another codec.
pub fn keeps_video(known: &Tracks, current: &Tracks) -> bool {
    let Some((_, video)) = known.video().next() else { return true };
    current.video().next().is_none() || current.video().any(|(_, track)| as_recorded(track).continues(video))
}

/// Gives a live entry the form that it has in a recording. `None` if the replay lacks its track.
fn item_of(entry: &Entry, known: &Tracks) -> Option<ReplayItem> {
    if entry.unit.is_message() {
        return entry.message().map(ReplayItem::Message);
    }
    let track = entry.tracks.get(entry.unit.track)?;
    let recorded = entry.tracks.with_track(entry.unit.track, as_recorded(track));
    let id = (*map_tracks(known, &recorded).get(usize::from(entry.unit.track.0))?)?;
    // Filled silence would otherwise be left out, whereas a recording has it.
    let mut unit = Unit { track: id, discardable: false, ..entry.unit.clone() };
    if let Codec::G711(law, _) = track.codec {
        let bytes = unit.payload.frames().flat_map(|frame| frame.slices()).flatten();
        let linear = bytes.flat_map(|byte| g711::expand(law, *byte).to_be_bytes()).collect();
        unit.payload = Payload::single(linear);
    }
    Some(ReplayItem::Unit { unit, zero: entry.date.zero })
}

/// G.711 is recorded as LPCM, and M-JPEG without the way in which its publisher has named it.
fn as_recorded(track: &Track) -> Track {
    match &track.codec {
        Codec::G711(_, layout) => {
            let config = LpcmConfig { bit_depth: 16, sample_rate: layout.sample_rate, channels: layout.channels };
            Track { codec: Codec::Lpcm(config), clock_rate: track.clock_rate }
        }
        Codec::Opaque(config) if is_jpeg(config) => jpeg_track(),
        _ => track.clone(),
    }
}
