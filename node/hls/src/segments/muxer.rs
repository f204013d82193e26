//! State shared by a path's viewers: the segment window, its playlists, and the blocked requests.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::sync::Notify;
use tokio::time::timeout;
use weft_cluster::Clock;
use weft_cluster::stream::{Holder, Stream};
use weft_proto::hls::{
    BlockingReload, BrowserRequest, FileLookup, GroupMember, MediaFile, MediaPlaylist, PlaylistEdge, PlaylistTemplate,
    ReloadDecision, Rendition, Segment, SegmenterEvent, Variant, Window, WindowSnapshot, apple_playlist,
    browser_playlist, media_playlist, multivariant_playlist, multivariant_playlist_with,
};
use weft_proto::id::PathName;
use weft_proto::time::Now;

use super::fetch::RemoteFileCache;
use super::peers::PeerClient;
use super::{MuxerConfig, MuxerKey};
use crate::gzip::PlaylistCompressor;
use crate::limits::{HLS_RELOAD_WAIT_MAX, HLS_WAIT_MIN, HLS_WAITING_MAX};

/// The result of a request to the muxer.
#[derive(Clone, Debug)]
pub(crate) enum MuxerResponse<T> {
    /// The requested resource.
    Here(T),
    /// The resource does not exist and never will.
    NotFound,
    /// The request is too far ahead of the live edge.
    TooFar,
    /// The resource was not ready in time; a retry may succeed.
    RetryLater,
}

/// A path's muxer.
#[derive(Debug)]
pub(crate) struct Muxer {
    stream: Arc<Stream>,
    variant: Variant,
    segment_duration: Duration,
    /// Its own renditions, and then those of other muxers that its playlists report on.
    listed: Vec<Rendition>,
    own_count: usize,
    created: SystemTime,
    clock: Clock,
    last_request_micros: AtomicU64,
    last_request: RwLock<SystemTime>,
    outbound_bytes: AtomicU64,
    discarded: AtomicU64,
    state: RwLock<State>,
    changed: Notify,
    waiting: AtomicUsize,
    ended: AtomicBool,
    /// Bytes charged to the node's memory budget.
    held: AtomicUsize,
    /// Fetches missing segments from other nodes.
    pub(super) peers: PeerClient,
    /// Cache of files fetched from other nodes.
    pub(super) remote_files: RemoteFileCache,
    /// Compresses its playlists.
    pub(crate) compressor: PlaylistCompressor,
    /// Whether it continues the window of another muxer.
    is_continued: bool,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) window: Window,
    /// Segments listed by other nodes are still being fetched. Viewers wait, because a playlist must never regress.
    pub(super) settling: bool,
    /// Whether playlists exist.
    pub(super) is_ready: bool,
    /// The live edge of the published playlists.
    published_edge: PlaylistEdge,
    /// The full playlist and the delta update for each rendition.
    pub(super) playlists: Vec<[Arc<PlaylistTemplate>; 2]>,
    multivariant: Arc<PlaylistTemplate>,
}

impl Muxer {
    /// Creates a muxer that continues from another node's window, if one is given. `renditions` must not be empty.
    pub(super) fn new(
        stream: Arc<Stream>,
        config: &MuxerConfig,
        (renditions, reported, before): (Vec<Rendition>, Vec<Rendition>, Option<WindowSnapshot>),
        peers: PeerClient,
        clock: Clock,
    ) -> Arc<Self> {
        let settling = before.is_some();
        let window = match before {
            Some(before) => Window::after(config.window, renditions.len(), before),
            None => Window::new(config.window, renditions.len()).with_earlier_messages(&stream.lasting_messages()),
        };
        let playlists = renditions.iter().map(|_| Default::default()).collect();
        let this = Arc::new(Self {
            stream,
            variant: config.variant,
            segment_duration: config.segment_duration,
            created: SystemTime::now(),
            clock,
            last_request_micros: AtomicU64::new(clock.now().micros()),
            last_request: RwLock::new(SystemTime::now()),
            outbound_bytes: AtomicU64::new(0),
            discarded: AtomicU64::new(0),
            state: RwLock::new(State {
                window,
                settling,
                is_ready: false,
                published_edge: PlaylistEdge::default(),
                playlists,
                multivariant: Arc::default(),
            }),
            own_count: renditions.len(),
            listed: [renditions, reported].concat(),
            changed: Notify::new(),
            waiting: AtomicUsize::new(0),
            ended: AtomicBool::new(false),
            held: AtomicUsize::new(0),
            peers,
            remote_files: RemoteFileCache::default(),
            compressor: PlaylistCompressor::default(),
            is_continued: settling,
        });
        let holder: Weak<Self> = Arc::downgrade(&this);
        this.stream.budget().register(holder);
        this
    }

    /// The path.
    pub(crate) fn path(&self) -> &PathName {
        self.stream.path()
    }

    /// Whether it makes the rendition with converted audio.
    pub(crate) fn is_converted(&self) -> bool {
        self.listed[0].is_converted()
    }

    /// Its key among the node's muxers.
    pub(crate) fn key(&self) -> MuxerKey {
        MuxerKey::of(self.path(), self.listed[0])
    }

    /// The stream that it reads.
    pub(crate) const fn stream(&self) -> &Arc<Stream> {
        &self.stream
    }

    /// When it was started.
    pub(crate) const fn created(&self) -> SystemTime {
        self.created
    }

    /// When it last received a request.
    pub(crate) fn last_request(&self) -> SystemTime {
        *self.last_request.read()
    }

    /// Bytes sent to viewers.
    pub(crate) fn outbound_bytes(&self) -> u64 {
        self.outbound_bytes.load(Ordering::Relaxed)
    }

    /// Number of units dropped because the muxer fell behind.
    pub(crate) fn discarded(&self) -> u64 {
        self.discarded.load(Ordering::Relaxed)
    }

    /// The HLS variant.
    pub(crate) const fn variant(&self) -> Variant {
        self.variant
    }

    /// The renditions, in the order of the window's bodies.
    pub(super) fn renditions(&self) -> &[Rendition] {
        &self.listed[..self.own_count]
    }

    /// Whether it has stopped.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    /// Adds bytes sent to a viewer to the muxer's and the path's counters.
    pub(crate) fn count_sent(&self, bytes: usize) {
        self.outbound_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.stream.counters().outbound_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Records a request, which keeps the muxer from closing as idle.
    pub(crate) fn touch(&self) {
        let now = self.clock.now().micros();
        let before = self.last_request_micros.swap(now, Ordering::Relaxed);
        // The wall-clock time is only for display and needs a lock, so once per second is enough.
        if now.saturating_sub(before) > 1_000_000 {
            *self.last_request.write() = SystemTime::now();
        }
    }

    /// The time since the last request arrived or stopped waiting.
    pub(super) fn idle(&self, now: Now) -> Duration {
        if self.waiting.load(Ordering::Acquire) > 0 {
            return Duration::ZERO;
        }
        now.since(Now::from_micros(self.last_request_micros.load(Ordering::Relaxed)))
    }

    /// The multivariant playlist, once there is a segment.
    pub(crate) async fn multivariant(&self, offers_aac: bool) -> MuxerResponse<Arc<PlaylistTemplate>> {
        self.wait(|state| match state.is_ready {
            true if offers_aac => {
                let playlist = multivariant_playlist_with(&state.window, self.renditions(), self.variant, true);
                Some(MuxerResponse::Here(Arc::new(playlist)))
            }
            true => Some(MuxerResponse::Here(state.multivariant.clone())),
            false => None,
        })
        .await
    }

    /// Returns a media playlist once it satisfies `reload`. If the stream stalls, returns the current playlist instead:
    /// hls.js abandons a request after 0.8 target durations and backs off after a few of those.
    pub(crate) async fn playlist(
        &self,
        rendition: Rendition,
        reload: BlockingReload,
    ) -> MuxerResponse<Arc<PlaylistTemplate>> {
        let Some(index) = self.index(rendition) else { return MuxerResponse::NotFound };
        let newest = Box::pin(self.newest_playlist(index, reload));
        let target = self.read_state(|state| state.is_ready.then(|| state.window.target_seconds()));
        let Some(target) = target else { return newest.await };
        let answer = match timeout(STALLED_RELOAD_WAIT * target, newest).await {
            Ok(MuxerResponse::NotFound) if self.has_ended() => {
                // An ended muxer never wakes its waiters, and the next request may find the publisher back.
                let Some(_waiter) = WaiterGuard::enter(self) else { return MuxerResponse::RetryLater };
                tokio::time::sleep(STALLED_RELOAD_WAIT).await;
                None
            }
            Ok(answer) => Some(answer),
            Err(_) => None,
        };
        answer.unwrap_or_else(|| MuxerResponse::Here(self.state.read().playlists[index][0].clone()))
    }

    /// Returns the media playlist for Apple's players.
    pub(crate) async fn apple_playlist(&self, rendition: Rendition) -> MuxerResponse<Arc<PlaylistTemplate>> {
        self.render_on_request(rendition, apple_playlist).await
    }

    /// Returns a media playlist that lists only whole segments.
    pub(crate) async fn playlist_without_parts(
        &self,
        rendition: Rendition,
        is_for_browser: bool,
    ) -> MuxerResponse<Arc<PlaylistTemplate>> {
        let variant = if self.variant == Variant::LowLatency { Variant::Fmp4 } else { self.variant };
        self.render_on_request(rendition, |outline| {
            let shared = media_playlist(&MediaPlaylist { variant, ..*outline });
            if !is_for_browser {
                return shared;
            }
            browser_playlist(&shared, &shared, BrowserRequest::default()).unwrap_or(shared)
        })
        .await
    }

    /// For the playlists that a player requests only once per segment.
    async fn render_on_request(
        &self,
        rendition: Rendition,
        render: impl Fn(&MediaPlaylist<'_>) -> PlaylistTemplate,
    ) -> MuxerResponse<Arc<PlaylistTemplate>> {
        let Some(index) = self.index(rendition) else { return MuxerResponse::NotFound };
        self.wait(|state| {
            let is_final = state.is_ready && (state.window.held_back().is_none() || self.has_ended());
            is_final.then(|| MuxerResponse::Here(Arc::new(render(&self.outline(&state.window, index)))))
        })
        .await
    }

    /// Whether there is anything to list.
    pub(super) fn has_playlists(&self) -> bool {
        self.state.read().is_ready
    }

    async fn newest_playlist(&self, index: usize, reload: BlockingReload) -> MuxerResponse<Arc<PlaylistTemplate>> {
        let reload = if self.variant == Variant::LowLatency { reload } else { BlockingReload::default() };
        self.wait(|state| match state.window.verdict(reload) {
            _ if !state.is_ready || state.holds_back(reload) => None,
            ReloadDecision::Now => Some(MuxerResponse::Here(state.playlists[index][usize::from(reload.skip)].clone())),
            ReloadDecision::TooFar => Some(MuxerResponse::TooFar),
            ReloadDecision::Wait => None,
        })
        .await
    }

    /// Returns the buffers of a segment, part or initialization segment. Blocks if the file is the next part.
    pub(crate) async fn file(&self, file: &MediaFile) -> MuxerResponse<Vec<Bytes>> {
        let Some(index) = self.index(file.rendition) else { return MuxerResponse::NotFound };
        let found = self.wait(|state| match state.window.find(file, index) {
            FileLookup::Here(body) => Some(MuxerResponse::Here(body)),
            FileLookup::Next | FileLookup::Away => None,
            FileLookup::Gone => Some(MuxerResponse::NotFound),
            FileLookup::Unknown => Some(MuxerResponse::RetryLater),
        });
        match found.await {
            MuxerResponse::Here(body) => MuxerResponse::Here(body),
            otherwise => {
                Box::pin(self.remote_file(file)).await.map_or(otherwise, |body| MuxerResponse::Here(vec![body]))
            }
        }
    }

    pub(super) fn index(&self, rendition: Rendition) -> Option<usize> {
        self.renditions().iter().position(|known| *known == rendition)
    }

    /// Calls `read` after each change until it returns a response. The wait time and the number of waiters are bounded.
    pub(super) async fn wait<T>(&self, read: impl Fn(&State) -> Option<MuxerResponse<T>>) -> MuxerResponse<T> {
        let at_once = {
            let state = self.state.read();
            read(&state).ok_or_else(|| longest_wait(&state, &self.key(), self.segment_duration))
        };
        let longest = match at_once {
            Ok(found) => return found,
            Err(longest) => longest,
        };
        let Some(_waiter) = WaiterGuard::enter(self) else { return MuxerResponse::RetryLater };
        timeout(longest, self.watch(read)).await.unwrap_or(MuxerResponse::RetryLater)
    }

    /// Like [`Self::wait`], but does not count as a request, and has no time limit.
    pub(super) async fn watch<T>(&self, read: impl Fn(&State) -> Option<MuxerResponse<T>>) -> MuxerResponse<T> {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            // Register before checking, so that no notification is missed.
            changed.as_mut().enable();
            if self.has_ended() {
                return MuxerResponse::NotFound;
            }
            if let Some(found) = read(&self.state.read()) {
                return found;
            }
            changed.await;
        }
    }

    /// Applies the segmenter's output and wakes the waiters. `cutting` is the number of bytes the segmenter still
    /// holds.
    pub(super) fn take(&self, cuts: Vec<SegmenterEvent>, cutting: usize) {
        if cuts.is_empty() {
            return;
        }
        self.change(cutting, |state| cuts.into_iter().for_each(|cut| state.window.take(cut)));
    }

    /// Modifies the window and wakes the waiters.
    pub(super) fn change(&self, cutting: usize, change: impl FnOnce(&mut State)) {
        let overdrawn = {
            let mut state = self.state.write();
            change(&mut state);
            if state.window.held_back().is_some() && self.peers.others().is_empty() {
                state.release_held_back();
            }
            state.skip_recurring_holes();
            state.settling = state.settling && !state.window.is_whole();
            self.rewrite(&mut state);
            self.note(state.window.held() + cutting)
        };
        self.changed.notify_waiters();
        if overdrawn {
            self.stream.budget().enforce();
        }
    }

    /// Calls `read` with the state under a read lock.
    pub(super) fn read_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        read(&self.state.read())
    }

    fn note(&self, held: usize) -> bool {
        self.stream.budget().note(self.held.swap(held, Ordering::Relaxed), held)
    }

    /// Regenerates the playlists, unless a segment is held back: listed entries must never change.
    fn rewrite(&self, state: &mut State) {
        let is_final = state.window.is_ready() && !state.settling && state.window.held_back().is_none();
        if is_final && (state.is_ready || self.choose_start(&mut state.window)) {
            state.is_ready = true;
            state.published_edge = state.window.live_edge();
            state.multivariant = Arc::new(multivariant_playlist(&state.window, self.renditions(), self.variant));
            state.playlists = (0..self.own_count).map(|index| self.write(&state.window, index)).collect();
        }
    }

    /// Drops the segments that a member's first playlist must not begin with. Returns false while it has only those.
    fn choose_start(&self, window: &mut Window) -> bool {
        let rendition @ Rendition::Member(_) = self.listed[0] else { return true };
        // Neither hls.js nor Shaka Player starts in a gap.
        let has_media = |segment: &Segment| !segment.is_gap(0);
        if rendition.is_audio() || self.is_continued {
            return window.start_at_first(has_media);
        }
        // hls.js takes video before the first keyframe for a gap. A sub stream's keyframes may never start a segment.
        window.start_at_first(|it| has_media(it) && it.mark.independent)
            || window.start_at_first(|it| has_media(it) && it.parts.iter().any(|part| part.mark.independent))
    }

    fn outline<'a>(&'a self, window: &'a Window, index: usize) -> MediaPlaylist<'a> {
        MediaPlaylist {
            window,
            renditions: &self.listed,
            index,
            variant: self.variant,
            born: self.stream.origin().wall(),
            skip: false,
        }
    }

    fn write(&self, window: &Window, index: usize) -> [Arc<PlaylistTemplate>; 2] {
        let whole = self.outline(window, index);
        let full = Arc::new(media_playlist(&whole));
        let short = match self.variant {
            Variant::LowLatency => Arc::new(media_playlist(&MediaPlaylist { skip: true, ..whole })),
            _ => full.clone(),
        };
        [full, short]
    }

    pub(super) fn lose(&self, units: u64) {
        self.discarded.fetch_add(units, Ordering::Relaxed);
    }

    pub(super) fn end(&self) {
        self.ended.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }
}

impl State {
    /// Whether a reload must wait because a segment is held back and the requested position is not yet published.
    fn holds_back(&self, reload: BlockingReload) -> bool {
        let PlaylistEdge { segment, parts } = self.published_edge;
        let is_published =
            |wanted: u64| wanted < segment || wanted == segment && reload.part.is_some_and(|part| part < parts);
        self.window.held_back().is_some() && reload.segment.is_some_and(|wanted| !is_published(wanted))
    }

    /// Releases all held-back segments, for when there is no other node to ask.
    fn release_held_back(&mut self) {
        while let Some(number) = self.window.open_end() {
            self.window.close_end(number, Vec::new());
        }
        while let Some(number) = self.window.hole() {
            self.give_up(number);
        }
    }

    /// Stops waiting for missing segments when losses keep recurring.
    fn skip_recurring_holes(&mut self) {
        while let Some(number) = self.window.hole().filter(|number| self.window.is_lost_again(*number)) {
            self.give_up(number);
        }
    }

    /// Gives up on a segment that no node can supply.
    pub(super) fn give_up(&mut self, number: u64) {
        match self.settling {
            true => self.window.begin_behind(number),
            false => self.window.give_up(number),
        }
    }
}

impl Holder for Muxer {
    fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    fn shed(&self, bytes: usize) {
        let mut state = self.state.write();
        let before = state.window.held();
        state.window.shed(bytes);
        self.rewrite(&mut state);
        let given_up = before - state.window.held();
        self.note(self.held().saturating_sub(given_up));
    }
}

impl Drop for Muxer {
    fn drop(&mut self) {
        self.note(0);
    }
}

/// Three target durations (RFC 8216bis section 6.2.5.2), capped because players time out after ten seconds. Before the
/// first playlist, it is long enough for the first segment of a stream with sparse keyframes.
fn longest_wait(state: &State, key: &MuxerKey, segment_duration: Duration) -> Duration {
    // Another path may have started just after a segment of its group.
    let segments = if matches!(key.member(), Some(GroupMember::Path(_))) { 2 } else { 1 };
    let three = Duration::from_secs(u64::from(state.window.target_seconds()) * 3);
    if state.is_ready {
        three.min(HLS_RELOAD_WAIT_MAX)
    } else {
        // The window has no segment to take its target duration from yet.
        three.max(segment_duration * 3).clamp(HLS_WAIT_MIN * segments, HLS_WAIT_MIN * 3)
    }
}

/// How long a reload blocks before it gets the current playlist, per second of target duration.
const STALLED_RELOAD_WAIT: Duration = Duration::from_millis(700);

/// Counts one blocked request while it is held.
struct WaiterGuard<'a>(&'a Muxer);

impl<'a> WaiterGuard<'a> {
    fn enter(muxer: &'a Muxer) -> Option<Self> {
        let place = Self(muxer);
        (muxer.waiting.fetch_add(1, Ordering::Relaxed) < HLS_WAITING_MAX).then_some(place)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.touch();
        self.0.waiting.fetch_sub(1, Ordering::Release);
    }
}
