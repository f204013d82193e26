//! HLS segments, parts and playlists, produced on demand once per path and shared by all viewers.
//!
//! Each path has one internal log reader, regardless of the number of viewers. [`Muxers::open`] spawns it on the worker
//! that gets the first request. Its output is behind a briefly held lock, and viewers waiting for a part are woken
//! together when it is ready.
//!
//! A path whose audio is converted has a second muxer for that (`converted`). A path with `renditions` has one for each
//! member of its group that is requested (`aligned`, `groups`). Captions have one too, which needs only the marks.
//!
//! All nodes serve the same playlists. A new muxer adopts another node's window, fetches the bodies and appends its own
//! segments. Segments lost in transit are fetched too (`peers`, `fetch`, `responder`).

mod aligned;
mod browser;
mod converted;
mod directory;
mod fetch;
mod groups;
mod key;
mod muxer;
mod peers;
mod responder;
mod survey;
mod task;

use std::collections::HashMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use weft_cluster::SubscribeError;
use weft_cluster::path::{Identity, ReaderRole, SessionInfo};
use weft_cluster::stream::{Join, Start, Stream, Times};
use weft_cluster::task::spawn_local;
use weft_config::audio::AudioTarget;
use weft_media::convert;
use weft_media::convert::converted_tracks;
use weft_proto::hls::{GroupMember, MediaFile, Rendition, Variant, WindowLimits, left_out, renditions};
use weft_proto::id::PathName;
use weft_proto::media::message::names;
use weft_proto::media::{Codec, Tracks, VideoSet};
use weft_serve::io::worker::Worker;
use weft_serve::session::Services;
use weft_serve::view::{hint_if_without_video, with_transcode_hint};

pub(crate) use converted::AudioOffer;
pub(crate) use key::{MuxerKey, member_of};
pub(crate) use muxer::{Muxer, MuxerResponse};
pub(crate) use responder::WindowResponder;
pub(crate) use survey::{has_stalled, open_segment};

use self::aligned::AlignedVideo;
use self::groups::Groups;
use self::key::MuxerOutput;
use self::peers::{PeerClient, PeerWindow};

/// Muxer settings.
#[derive(Clone, Debug)]
pub(crate) struct MuxerConfig {
    /// `hlsVariant`.
    pub variant: Variant,
    /// Limits on the playlist window.
    pub window: WindowLimits,
    /// `hlsSegmentDuration`.
    pub segment_duration: Duration,
    /// `hlsSegmentMaxSize` in bytes.
    pub segment_bytes_max: usize,
    /// `hlsMuxerCloseAfter`, or `None` if muxers always run (`hlsAlwaysRemux`).
    pub close_after: Option<Duration>,
    /// `hlsDirectory`, if set.
    pub directory: Option<PathBuf>,
}

/// An error opening a muxer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    /// The path cannot be read.
    #[error(transparent)]
    Subscribe(#[from] SubscribeError),
    /// HLS can carry none of the tracks.
    #[error("{message}")]
    Unplayable { message: String, codecs: String },
    /// The stream's audio is not converted.
    #[error("the stream has no converted audio")]
    NotConverted,
    /// The path's group has no such member.
    #[error("the path has no such rendition")]
    NoMember,
}

/// The muxers of a node.
pub(crate) struct Muxers {
    config: ArcSwap<MuxerConfig>,
    services: Arc<Services>,
    /// Describes and aligns the renditions of paths.
    pub groups: Groups,
    running: Mutex<HashMap<MuxerKey, Arc<Muxer>>>,
    rests: Mutex<HashMap<MuxerKey, EndedMuxer>>,
    /// Members that stopped for lack of requests, with the time they did. Only their files are still served.
    idle_members: Mutex<Vec<(Arc<Muxer>, Instant)>>,
}

/// A muxer whose publisher has left.
struct EndedMuxer {
    muxer: Arc<Muxer>,
    ended_at: Instant,
    /// When this node last knew that no other had a later window.
    compared_at: Instant,
}

/// The nodes' muxers for one publisher end within this time of each other, and a later publisher's do not.
const END_SPREAD_MAX: Duration = Duration::from_secs(1);

/// How long an ended muxer waits for its publisher. Listed segments must stay available (RFC 8216bis section 6.2.1), and
/// players resume on their own when the publisher returns, whereas many never retry after an error.
const PUBLISHER_WAIT: Duration = Duration::from_secs(60);

/// How long an ended muxer is served in all. The additional time lets every player see `EXT-X-ENDLIST`.
const ENDED_RETENTION: Duration = PUBLISHER_WAIT.saturating_add(Duration::from_secs(30));

/// How long an idle member's files stay. A player that returns to it may request one from its old playlist first, and
/// hls.js never chooses a variant again after a 404.
const IDLE_MEMBER_RETENTION: Duration = Duration::from_secs(60);

/// Players waiting for a publisher poll at least this often.
const PLAYER_POLL_MAX: Duration = Duration::from_secs(5);

impl Muxers {
    /// Creates an empty set.
    pub(crate) fn new(config: MuxerConfig, services: Arc<Services>) -> Self {
        let (config, groups) = (ArcSwap::from_pointee(config), Groups::new(services.clone()));
        Self {
            config,
            services,
            groups,
            running: Mutex::default(),
            rests: Mutex::default(),
            idle_members: Mutex::default(),
        }
    }

    /// The running muxer of a path.
    pub(crate) fn find(&self, key: &MuxerKey) -> Option<Arc<Muxer>> {
        self.running.lock().get(key).filter(|muxer| !muxer.has_ended()).cloned()
    }

    /// Returns the ended muxer of a path whose publisher left recently.
    pub(crate) fn rest(&self, key: &MuxerKey) -> Option<Arc<Muxer>> {
        let mut rests = self.rests.lock();
        rests.retain(|_, rest| rest.ended_at.elapsed() < ENDED_RETENTION);
        rests.get(key).map(|rest| rest.muxer.clone())
    }

    /// Like [`Self::rest`], but also takes over the window of another node, because a viewer may ask any. Its files are
    /// fetched when they are requested.
    pub(crate) async fn rest_of_any_node(&self, key: &MuxerKey) -> Option<Arc<Muxer>> {
        // A publisher may have come and gone while this node had no viewer, so its own window is not always the last.
        let is_current = self.rests.lock().get(key).is_some_and(|rest| rest.compared_at.elapsed() < END_SPREAD_MAX);
        if !is_current {
            let later = self.later_rest_of_peers(key).await;
            let mut rests = self.rests.lock();
            if let Some(later) = later {
                rests.insert(key.clone(), later);
            } else if let Some(own) = rests.get_mut(key) {
                own.compared_at = Instant::now();
            }
        }
        self.rest(key)
    }

    async fn later_rest_of_peers(&self, key: &MuxerKey) -> Option<EndedMuxer> {
        let fabric = &self.services.fabric;
        let config = self.config_for(key);
        let peers = PeerClient::new(fabric.clone(), key, config.variant, config.segment_bytes_max);
        let (PeerWindow { renditions, snapshot }, age) = peers.ended_window().await?;
        if self.ended_for(key).is_some_and(|own| own < age + END_SPREAD_MAX) {
            return None;
        }
        let window = (renditions, self.reported(key), Some(snapshot));
        let muxer = Muxer::new(fabric.empty_stream(&key.path)?, &config, window, peers, fabric.clock());
        muxer.settle();
        muxer.end();
        let now = Instant::now();
        Some(EndedMuxer { muxer, ended_at: now.checked_sub(age)?, compared_at: now })
    }

    /// How long ago a muxer ended, if it is still served.
    fn ended_for(&self, key: &MuxerKey) -> Option<Duration> {
        self.rests.lock().get(key).map(|rest| rest.ended_at.elapsed())
    }

    /// Whether an ended muxer no longer waits for its publisher.
    pub(crate) fn has_expired(&self, key: &MuxerKey) -> bool {
        self.ended_for(key).is_some_and(|age| age >= PUBLISHER_WAIT)
    }

    /// Returns a file that a member listed before it went idle.
    pub(crate) fn file_of_idle_member(&self, path: &PathName, file: &MediaFile) -> Option<Vec<Bytes>> {
        let members = self.idle_members.lock();
        members.iter().filter(|(muxer, _)| muxer.path() == path).find_map(|(muxer, _)| muxer.file_here(file))
    }

    /// Frees the ended muxers that are no longer served.
    pub(crate) fn sweep(&self) {
        self.rests.lock().retain(|_, rest| rest.ended_at.elapsed() < ENDED_RETENTION);
        self.idle_members.lock().retain(|(_, since)| since.elapsed() < IDLE_MEMBER_RETENTION);
        self.groups.sweep();
    }

    /// All running muxers.
    pub(crate) fn list(&self) -> Vec<Arc<Muxer>> {
        self.running.lock().values().filter(|muxer| !muxer.has_ended()).cloned().collect()
    }

    /// Sets the configuration for muxers started from now on. Its idle time also applies to those that run.
    pub(crate) fn set_config(&self, config: MuxerConfig) {
        self.config.store(Arc::new(config));
    }

    /// The settings of a new muxer. Those for WebVTT are the same whatever the media's are.
    fn config_for(&self, key: &MuxerKey) -> Arc<MuxerConfig> {
        let config = self.config.load_full();
        let variant = match key.output {
            // Its segments stand alone, as those of MPEG-TS do.
            MuxerOutput::Captions => Variant::Mpegts,
            MuxerOutput::Keyframes if config.variant == Variant::LowLatency => Variant::Fmp4,
            MuxerOutput::Keyframes => config.variant,
            _ => return config,
        };
        Arc::new(MuxerConfig { variant, directory: None, ..MuxerConfig::clone(&config) })
    }

    /// Whether a path carries captions, and so has a rendition for them.
    pub(crate) fn has_captions(&self, path: &PathName) -> bool {
        self.services.config.load().carries_data(path, names::CAPTIONS)
    }

    /// Whether a path has `useAbsoluteTimestamp`.
    fn uses_capture_time(&self, path: &PathName) -> bool {
        self.services.config.load().path(path).is_some_and(|(_, path)| path.uses_capture_time)
    }

    /// Whether muxers run even without requests.
    pub(crate) fn runs_always(&self) -> bool {
        self.config.load().close_after.is_none()
    }

    /// The segment format of new muxers.
    pub(crate) fn variant(&self) -> Variant {
        self.config.load().variant
    }

    /// The renditions that a viewer with this query is offered.
    pub(crate) fn offer(&self, path: &PathName, query: &str) -> AudioOffer {
        AudioOffer::of(&self.services, self.config.load().variant, path, query)
    }

    /// Whether viewers that do not switch start with this muxer, unless they ask for other audio.
    fn is_primary(&self, muxer: &Muxer) -> bool {
        muxer.key() == MuxerKey::for_offer(muxer.path(), self.offer(muxer.path(), ""))
    }

    /// Returns a muxer, and starts it on this worker if there is none.
    pub(crate) async fn open(self: &Arc<Self>, worker: &Rc<Worker>, key: &MuxerKey) -> Result<Arc<Muxer>, OpenError> {
        if let Some(muxer) = self.find(key) {
            return Ok(muxer);
        }
        let (fabric, path) = (&self.services.fabric, &key.path);
        let config = self.config_for(key);
        let variant = config.variant;
        let aligned = match key.output {
            MuxerOutput::Captions if !self.has_captions(path) => return Err(OpenError::NoMember),
            MuxerOutput::Member(_) if variant == Variant::Mpegts => return Err(OpenError::NoMember),
            // The path's own video has nothing to be aligned with.
            MuxerOutput::Member(GroupMember::Track(0)) if self.groups.is_implicit(path) => None,
            MuxerOutput::Member(member @ (GroupMember::Track(_) | GroupMember::Path(_))) => {
                Some(AlignedVideo::open(self.clone(), worker, path, member, config.segment_bytes_max).await?)
            }
            _ => None,
        };
        let videos = self.videos(key);
        let handle = fabric.register(path.clone(), session_info(), ReaderRole::Internal, videos).await?;
        // A viewer may switch to another rendition, whose muxer starts with the history of both paths.
        let related = self.services.renditions_of(path);
        let streams = related.iter().filter_map(|rendition| fabric.stream(&rendition.path));
        let holds: Vec<_> = streams.chain([handle.stream().clone()]).map(|stream| stream.hold_history()).collect();
        let subscription = fabric.subscribe_to(Arc::new(handle), videos, JOIN, worker.gate())?.keeping(holds);
        let tracks = subscription.stream().tracks().unwrap_or_else(|| subscription.tracks().clone());
        let tracks = match key.is_converted() {
            true => self.converted_tracks(path, &tracks).ok_or(OpenError::NotConverted)?,
            false => tracks,
        };
        let own = match key.output {
            MuxerOutput::Original => renditions(variant, &tracks),
            MuxerOutput::Mute | MuxerOutput::Keyframes if !has_video(variant, &tracks) => Vec::new(),
            MuxerOutput::Mute => vec![Rendition::Mute],
            MuxerOutput::Keyframes => vec![Rendition::Keyframes],
            MuxerOutput::Converted => vec![Rendition::Converted],
            MuxerOutput::Captions => vec![Rendition::Captions],
            MuxerOutput::Member(GroupMember::Audio(index)) if usize::from(index) >= tracks.len() => {
                return Err(OpenError::NoMember);
            }
            MuxerOutput::Member(member) => vec![Rendition::Member(member)],
        };
        let peers = PeerClient::new(fabric.clone(), key, variant, config.segment_bytes_max);
        let window = match self.retained_window(key, subscription.stream(), variant, &own) {
            Some(window) => Some(window),
            None => peers.window().await,
        };
        let (chosen, before) = match window {
            Some(PeerWindow { renditions, snapshot }) => (renditions, Some(snapshot)),
            None if key.is_converted() && !converted::owner_converts(fabric, path).await => {
                return Err(OpenError::NotConverted);
            }
            None => (own.clone(), None),
        };
        if chosen.is_empty() {
            let codecs = labels(tracks.iter().map(|(_, track)| track.codec.label()));
            let message = format!("the stream has no track that HLS can carry, only {codecs}");
            return Err(OpenError::Unplayable { message: with_transcode_hint(message, &tracks), codecs });
        }
        let muxer = {
            let mut running = self.running.lock();
            // Two workers may race to open the path; the first one wins.
            if let Some(muxer) = running.get(key).filter(|muxer| !muxer.has_ended()) {
                return Ok(muxer.clone());
            }
            let (stream, clock) = (subscription.stream().clone(), fabric.clock());
            let muxer = Muxer::new(stream, &config, (chosen, self.reported(key), before), peers, clock);
            running.insert(key.clone(), muxer.clone());
            muxer
        };
        log_start(key, config.variant, &tracks);
        if let Some(root) = config.directory.clone().filter(|_| key.member().is_none()) {
            spawn_local(directory::mirror(self.clone(), muxer.clone(), root, config.window.listed));
        }
        spawn_local(task::run(self.clone(), config, muxer.clone(), subscription, aligned, worker.clone()));
        Ok(muxer)
    }

    /// The video tracks of its path that a muxer needs.
    fn videos(&self, key: &MuxerKey) -> VideoSet {
        match key.member() {
            Some(GroupMember::Track(track)) => VideoSet::only(track),
            Some(_) => VideoSet::NONE,
            None if key.output == MuxerOutput::Captions => VideoSet::NONE,
            None if self.services.renditions_of(&key.path).is_empty() => VideoSet::ALL,
            None => VideoSet::only(0),
        }
    }

    /// The other members that a member's playlist reports on.
    fn reported(&self, key: &MuxerKey) -> Vec<Rendition> {
        let Some(own) = key.member() else { return Vec::new() };
        let others = self.groups.members(&key.path, self.variant()).into_iter().filter(|member| *member != own);
        others.map(Rendition::Member).collect()
    }

    /// The tracks of the converted rendition. A later publisher may send AAC itself.
    fn converted_tracks(&self, path: &PathName, tracks: &Tracks) -> Option<Tracks> {
        self.services.conversions.settings(path).filter(|_| convert::IS_BUILT_IN)?;
        let tracks = converted_tracks(AudioTarget::Aac, tracks);
        let has_aac = tracks.iter().any(|(_, track)| matches!(track.codec, Codec::Aac(_)));
        has_aac.then_some(tracks)
    }

    /// Returns the window that viewers kept polling while the publisher was away. A window rebuilt from the log would
    /// be shorter and briefly lack the last segment, which stalls players for seconds.
    fn retained_window(
        &self,
        key: &MuxerKey,
        stream: &Arc<Stream>,
        variant: Variant,
        renditions: &[Rendition],
    ) -> Option<PeerWindow> {
        let (rest, now) = (self.rest(key)?, self.services.fabric.clock().now());
        let fits = Arc::ptr_eq(rest.stream(), stream) && rest.variant() == variant && rest.renditions() == renditions;
        (fits && rest.idle(now) < PLAYER_POLL_MAX).then(|| PeerWindow {
            renditions: renditions.to_vec(),
            snapshot: rest.read_state(|state| state.window.snapshot()),
        })
    }

    /// Removes an ended muxer unless it has been replaced. If `rests` is set, its publisher left and it stays servable.
    fn forget(&self, muxer: &Arc<Muxer>, rests: bool) {
        if rests && muxer.has_playlists() {
            let now = Instant::now();
            self.rests.lock().insert(muxer.key(), EndedMuxer { muxer: muxer.clone(), ended_at: now, compared_at: now });
        } else if muxer.key().member().is_some() {
            self.idle_members.lock().push((muxer.clone(), Instant::now()));
        }
        let mut running = self.running.lock();
        if running.get(&muxer.key()).is_some_and(|other| Arc::ptr_eq(other, muxer)) {
            running.remove(&muxer.key());
        }
    }
}

/// Muxers read the whole backlog with its original timestamps, so that a playlist is available immediately.
const JOIN: Join = Join { from: Start::Everything, times: Times::True, pace: None };

/// How the readers of this module appear in traces.
pub(crate) const fn session_info() -> SessionInfo {
    SessionInfo { kind: "hlsMuxer", id: String::new(), identity: Identity { user: String::new(), address: None } }
}

fn has_video(variant: Variant, tracks: &Tracks) -> bool {
    tracks.video().any(|(_, track)| variant.carries(&track.codec))
}

fn log_start(key: &MuxerKey, variant: Variant, tracks: &Tracks) {
    let (path, member) = (&key.path, key.member().map(tracing::field::display));
    tracing::info!(%path, ?variant, converted = key.is_converted(), member, "HLS muxer started");
    let out = if key.member().is_some() || key.output == MuxerOutput::Captions {
        Vec::new()
    } else {
        left_out(variant, tracks)
    };
    if !out.is_empty() {
        let hint = hint_if_without_video(tracks, |_, track| variant.carries(&track.codec));
        let tracks = labels(out.iter().map(|(_, track)| track.codec.label()));
        tracing::warn!(%path, tracks, hint, "skipping tracks that HLS cannot carry");
    }
}

fn labels<'a>(labels: impl Iterator<Item = &'a str>) -> String {
    labels.collect::<Vec<_>>().join(", ")
}
