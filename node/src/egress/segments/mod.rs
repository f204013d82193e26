//! HLS segments, parts and playlists, made once per path while somebody asks for them, and shared by all viewers.
//!
//! One hidden reader of the log per path, however many viewers there are: the task of [`Muxers::open`], on the worker that
//! was asked first. What it makes stands behind a lock that is held for a look; viewers who wait for a part are woken
//! together when it is there.
//!
//! Every node lists the same. A muxer that begins takes over what another node lists, fetches the bodies, and puts its own
//! segments behind them; what is lost on the way here is fetched as well (`peers`, `fetched`, `answers`).

mod browser;
mod fetch;
mod muxer;
mod peers;
mod responder;
mod task;

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use weft_cluster::path::{Identity, SessionInfo};
use weft_cluster::stream::{Join, Start, Stream, Times};
use weft_cluster::{Fabric, SubscribeError};
use weft_proto::hls::{Variant, WindowLimits, left_out, renditions};
use weft_proto::id::PathName;
use weft_proto::media::Tracks;
use weft_proto::time::Now;

pub use browser::BrowserPlayer;
pub use muxer::{Muxer, MuxerResponse};
pub use responder::WindowResponder;

use self::peers::{PeerClient, PeerWindow};
use crate::worker::Worker;

/// What is configured.
#[derive(Clone, Debug)]
pub struct MuxerConfig {
    /// `hlsVariant`.
    pub variant: Variant,
    /// What playlists list.
    pub window: WindowLimits,
    /// `hlsSegmentMaxSize` in bytes.
    pub segment_bytes_max: usize,
    /// `hlsMuxerCloseAfter`; `None` for muxers that run always (`hlsAlwaysRemux`).
    pub close_after: Option<Duration>,
}

/// Why there is no muxer.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The path cannot be read.
    #[error(transparent)]
    Subscribe(#[from] SubscribeError),
    /// HLS can carry none of the tracks.
    #[error("the stream has no track that HLS can carry, only {0}")]
    Unplayable(String),
}

/// The muxers of a node.
#[derive(Debug)]
pub struct Muxers {
    config: ArcSwap<MuxerConfig>,
    running: Mutex<HashMap<PathName, Arc<Muxer>>>,
    /// What is left of those whose publisher has gone, and since when.
    rests: Mutex<HashMap<PathName, (Arc<Muxer>, Instant)>>,
}

/// What a playlist has listed stays there for who watches it (RFC 8216bis section 6.2.1), and players that are told nothing else go
/// on by themselves when the publisher is back: after an error many never ask again.
const REST_FOR: Duration = Duration::from_secs(60);

/// Players that wait for a publisher ask at least this often.
const WATCHED_WITHIN: Duration = Duration::from_secs(5);

impl Muxers {
    /// None yet.
    pub fn new(config: MuxerConfig) -> Self {
        Self { config: ArcSwap::from_pointee(config), running: Mutex::default(), rests: Mutex::default() }
    }

    /// The running muxer of a path.
    pub fn find(&self, path: &PathName) -> Option<Arc<Muxer>> {
        self.running.lock().get(path).filter(|muxer| !muxer.has_ended()).cloned()
    }

    /// What is left of a path whose publisher has gone a while ago.
    pub fn rest(&self, path: &PathName) -> Option<Arc<Muxer>> {
        let mut rests = self.rests.lock();
        rests.retain(|_, (_, since)| since.elapsed() < REST_FOR);
        rests.get(path).map(|(muxer, _)| muxer.clone())
    }

    /// All running muxers.
    pub fn list(&self) -> Vec<Arc<Muxer>> {
        self.running.lock().values().filter(|muxer| !muxer.has_ended()).cloned().collect()
    }

    /// Muxers that are started from now on have these settings.
    pub fn set_config(&self, config: MuxerConfig) {
        self.config.store(Arc::new(config));
    }

    /// Whether muxers run although nobody asks.
    pub fn runs_always(&self) -> bool {
        self.config.load().close_after.is_none()
    }

    /// The muxer of a path, started on this worker if there is none.
    pub async fn open(
        self: &Arc<Self>,
        fabric: &Fabric,
        worker: &Rc<Worker>,
        path: &PathName,
    ) -> Result<Arc<Muxer>, OpenError> {
        if let Some(muxer) = self.find(path) {
            return Ok(muxer);
        }
        let info = SessionInfo {
            kind: "hlsMuxer",
            id: String::new(),
            identity: Identity { user: String::new(), address: None },
        };
        // True times, and all that is kept: what the log still has makes a playlist at once.
        let join = Join { from: Start::Everything, times: Times::True, pace: None };
        let subscription = fabric.subscribe_internal(path.clone(), info, join, worker.gate()).await?;
        let tracks = subscription.stream().tracks().unwrap_or_else(|| subscription.tracks().clone());
        let config = self.config.load_full();
        let variant = config.variant;
        let peers = PeerClient::new(fabric.clone(), path.clone(), variant, config.segment_bytes_max);
        let window = match self.watched_rest(subscription.stream(), variant, &tracks, fabric.clock().now()) {
            Some(window) => Some(window),
            None => peers.window().await,
        };
        let (chosen, before) = match window {
            Some(PeerWindow { renditions, snapshot }) => (renditions, Some(snapshot)),
            None => (renditions(variant, &tracks), None),
        };
        if chosen.is_empty() {
            return Err(OpenError::Unplayable(labels(tracks.iter().map(|(_, track)| track.codec.label()))));
        }
        let muxer = {
            let mut running = self.running.lock();
            // Two workers may have been asked at once: the first keeps its muxer.
            if let Some(muxer) = running.get(path).filter(|muxer| !muxer.has_ended()) {
                return Ok(muxer.clone());
            }
            let muxer = Muxer::new(subscription.stream().clone(), &config, (chosen, before), peers, fabric.clock());
            running.insert(path.clone(), muxer.clone());
            muxer
        };
        say_what_is_left_out(path, config.variant, &tracks);
        actix_rt::spawn(task::run(self.clone(), config, muxer.clone(), subscription, worker.clone(), fabric.clock()));
        Ok(muxer)
    }

    /// The window that viewers have waited at while the publisher was away. One that is rebuilt from the log would be shorter and lack the
    /// last segment for a moment, which stalls players for seconds.
    fn watched_rest(&self, stream: &Arc<Stream>, variant: Variant, tracks: &Tracks, now: Now) -> Option<PeerWindow> {
        let (rest, renditions) = (self.rest(stream.path())?, renditions(variant, tracks));
        let fits = Arc::ptr_eq(rest.stream(), stream) && rest.variant() == variant && rest.renditions() == renditions;
        (fits && rest.idle(now) < WATCHED_WITHIN)
            .then(|| PeerWindow { renditions, snapshot: rest.look(|state| state.window.snapshot()) })
    }

    /// Forgets a muxer that has ended, unless another one has its place already. `rests`: its publisher has gone.
    fn forget(&self, muxer: &Arc<Muxer>, rests: bool) {
        let mut left = self.rests.lock();
        left.retain(|_, (_, since)| since.elapsed() < REST_FOR);
        if rests && muxer.has_playlists() {
            left.insert(muxer.path().clone(), (muxer.clone(), Instant::now()));
        }
        drop(left);
        let mut running = self.running.lock();
        if running.get(muxer.path()).is_some_and(|other| Arc::ptr_eq(other, muxer)) {
            running.remove(muxer.path());
        }
    }
}

fn say_what_is_left_out(path: &PathName, variant: Variant, tracks: &Tracks) {
    let out = left_out(variant, tracks);
    tracing::info!(%path, ?variant, "HLS muxer started");
    if !out.is_empty() {
        let tracks = labels(out.iter().map(|(_, track)| track.codec.label()));
        tracing::warn!(%path, tracks, "skipping tracks that HLS cannot carry");
    }
}

fn labels<'a>(labels: impl Iterator<Item = &'a str>) -> String {
    labels.collect::<Vec<_>>().join(", ")
}
