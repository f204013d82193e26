//! Tracks HLS viewers for the API and for `maxReaders`.
//!
//! A viewer counts as a reader of its path but does not read the log. It stays listed as long as it sends a request at
//! least every 30 s. Its token is valid for longer, so a viewer that returns is listed again.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tracing::info;
use uuid::Uuid;
use weft_cluster::Clock;
use weft_cluster::path::EndReason;
use weft_cluster::stream::Stream;
use weft_config::audio::AudioTarget;
use weft_config::renditions::VideoRendition;
use weft_media::convert::ConversionReader;
use weft_media::rendition::RenditionReader;
use weft_proto::hls::Rendition;
use weft_proto::id::PathName;
use weft_proto::time::Now;
use weft_serve::auth::Grant;
use weft_serve::session::attending::Attending;
use weft_serve::session::registry::{SessionCounters, SessionKind, SessionRecord, StopReason};
use weft_serve::session::{Services, SessionEnd};
use weft_serve::usage::{PathAccount, TrafficKind};
use weft_serve::view::ReadTarget;

use crate::extension::SessionJwt;
use crate::limits::{HLS_NEW_VIEWERS_MAX, HLS_SESSION_IDLE, HLS_SESSIONS_MAX};
use crate::segments::member_of;

/// Number of kicked sessions to remember, so that their tokens stay revoked.
const KICKED_MAX: usize = 10_000;

pub(super) static KIND: SessionKind = SessionKind { name: "hlsSession", protocol: "HLS" };

/// HLS-specific session data.
#[derive(Debug)]
pub(super) struct Details {
    /// Whether the session represents a CDN.
    pub(super) is_cdn: bool,
    /// Whether it was opened for a token, so that another node may have it too.
    pub(super) is_resumed: bool,
}

/// A viewer.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) record: Arc<SessionRecord<Details>>,
    /// Set if the viewer was admitted with a JWT.
    pub(super) jwt: Option<Mutex<SessionJwt>>,
    presence: Presence,
    seen_micros: AtomicU64,
    /// One past the number of the last part requested from this node, or 0 if none.
    next_part: AtomicU64,
    /// Held until the viewer fetches media.
    new_viewer: Mutex<Option<PendingViewerSlot>>,
    /// Set while the viewer plays converted audio.
    conversion: Mutex<Option<ConversionReader>>,
    /// Its last playlist with video, and its listing if that is a rendition.
    rendition: Mutex<(Option<Rendition>, Option<RenditionReader>)>,
}

#[derive(Debug)]
enum Presence {
    Reading(Attending),
    /// The path has no stream, and the viewer asks for what it had last. Such a session lasts for one request.
    AfterTheEnd(Arc<Stream>, Arc<PathAccount>),
}

/// One slot of an address's quota of viewers that have not fetched media yet.
#[derive(Debug)]
struct PendingViewerSlot {
    taken: Arc<Mutex<HashMap<IpAddr, u32>>>,
    address: IpAddr,
}

impl Drop for PendingViewerSlot {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        if let Some(count) = taken.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.address);
            }
        }
    }
}

impl Session {
    fn new(record: Arc<SessionRecord<Details>>, presence: Presence) -> Self {
        Self {
            record,
            jwt: None,
            presence,
            seen_micros: AtomicU64::new(0),
            next_part: AtomicU64::new(0),
            new_viewer: Mutex::default(),
            conversion: Mutex::default(),
            rendition: Mutex::default(),
        }
    }

    /// Creates the session for one request of a known viewer, whose path has only this empty stream.
    pub(super) fn after_the_end(
        record: Arc<SessionRecord<Details>>,
        stream: Arc<Stream>,
        services: &Services,
    ) -> Arc<Self> {
        let account = services.hooks.usage.account(stream.path());
        Arc::new(Self::new(record, Presence::AfterTheEnd(stream, account)))
    }

    fn ended(&self) -> Option<SessionEnd> {
        match &self.presence {
            Presence::Reading(attending) => attending.ended(),
            Presence::AfterTheEnd(..) => Some(SessionEnd::Fabric(EndReason::PublisherGone)),
        }
    }

    /// Records that the viewer has fetched media, which frees its pending slot.
    pub(super) fn watches(&self) {
        drop(self.new_viewer.lock().take());
    }

    /// The stream of the path that it reads.
    pub(super) fn stream(&self) -> &Stream {
        match &self.presence {
            Presence::Reading(attending) => attending.stream(),
            Presence::AfterTheEnd(stream, _) => stream,
        }
    }

    /// The path that it reads.
    pub(super) fn path(&self) -> &PathName {
        self.stream().path()
    }

    /// Records which video and which audio the viewer plays, according to the playlist that it requests.
    pub(super) fn requests_playlist(&self, services: &Services, target: &ReadTarget, rendition: Rendition) {
        if rendition == Rendition::Captions {
            return;
        }
        if !rendition.is_audio() {
            self.list_rendition(services, target, rendition);
        }
        let mut reader = self.conversion.lock();
        if rendition.is_converted() {
            reader.get_or_insert_with(|| services.conversions.count_reader(self.path(), AudioTarget::Aac));
        } else if rendition.is_audio() || !matches!(rendition, Rendition::Member(_)) {
            *reader = None;
        }
    }

    fn list_rendition(&self, services: &Services, target: &ReadTarget, rendition: Rendition) {
        let (last, reader) = &mut *self.rendition.lock();
        if last.replace(rendition) == Some(rendition) {
            return;
        }
        let is_played = |it: &&VideoRendition| match rendition {
            Rendition::Member(member) => member_of(self.path(), it) == member,
            _ => it.path == *self.path() && it.track == 0,
        };
        let all = services.renditions_of(&target.requested);
        let Some(found) = all.iter().find(is_played) else { return };
        let add = || services.renditions.add_reader(&target.requested, &found.name, self.record.id.to_string());
        reader.get_or_insert_with(add).switch_to(&found.name);
    }

    /// Records a request for a part.
    pub(super) fn requests_part(&self, number: u64) {
        self.next_part.store(number.saturating_add(1), Ordering::Relaxed);
    }

    /// The part that it will request next, if it plays parts.
    pub(super) fn next_part(&self) -> Option<u64> {
        Some(self.next_part.load(Ordering::Relaxed)).filter(|next| *next > 0)
    }

    /// Whether its token must be refused from now on, because it was stopped.
    fn is_banned(&self) -> bool {
        match self.record.stopped() {
            // Each request shows that a JWT has expired, and a fresh one may continue the session.
            Some(StopReason::Revoked) => self.jwt.is_none(),
            reason => reason.is_some(),
        }
    }

    fn is_idle(&self, now: Now) -> bool {
        now.since(Now::from_micros(self.seen_micros.load(Ordering::Relaxed))) > HLS_SESSION_IDLE
    }

    /// Leaves the viewer out of its path's readers, or takes it back in.
    pub(super) fn set_counted_elsewhere(&self, is_elsewhere: bool) {
        if let Presence::Reading(attending) = &self.presence {
            attending.set_counted_elsewhere(is_elsewhere);
        }
    }

    /// Counts the bytes of a response.
    pub(super) fn count_sent(&self, bytes: usize) {
        if let Presence::AfterTheEnd(_, account) = &self.presence {
            account.add(TrafficKind::Viewers, bytes as u64);
        }
        SessionCounters::add(&self.record.counters.outbound_bytes, bytes);
        self.record.note_request();
    }
}

/// The result of looking up a session id.
pub(super) enum SessionLookup {
    /// The session is active.
    Here(Arc<Session>),
    /// The session is not listed.
    No,
    /// The publisher has left, but the viewer is still polling.
    Left(Arc<Session>),
    /// An operator kicked the session.
    Kicked,
}

/// All viewers of a node.
#[derive(Debug)]
pub(super) struct Sessions {
    clock: Clock,
    inner: Mutex<ViewerTable>,
    /// Number of viewers per address that have not fetched media yet.
    new_viewers: Arc<Mutex<HashMap<IpAddr, u32>>>,
}

#[derive(Debug, Default)]
struct ViewerTable {
    by_id: HashMap<Uuid, Arc<Session>>,
    /// CDNs have no token, and share one session for each path.
    networks: HashMap<PathName, Uuid>,
    kicked: HashSet<Uuid>,
    kicked_order: VecDeque<Uuid>,
}

impl Sessions {
    /// Creates an empty table.
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, inner: Mutex::default(), new_viewers: Arc::default() }
    }

    /// Returns the records of all listed viewers.
    pub(super) fn records(&self) -> Vec<Arc<SessionRecord<Details>>> {
        self.inner.lock().by_id.values().map(|session| session.record.clone()).collect()
    }

    /// Returns the sessions that another node may have too.
    pub(super) fn resumed(&self) -> Vec<Arc<Session>> {
        self.inner.lock().by_id.values().filter(|session| session.record.details.is_resumed).cloned().collect()
    }

    /// Looks up a viewer without counting that as a request.
    pub(super) fn peek(&self, id: &Uuid) -> Option<Arc<Session>> {
        self.inner.lock().by_id.get(id).cloned()
    }

    /// Kicks a session and revokes its token, even if it is not listed on this node. Returns whether it was listed.
    pub(super) fn kick(&self, id: Uuid) -> bool {
        let mut inner = self.inner.lock();
        let known = inner.by_id.get(&id).cloned();
        inner.kick(id);
        drop(inner);
        known.inspect(|session| session.record.stop(StopReason::Kicked)).is_some()
    }

    /// Looks up a viewer and updates its last-seen time.
    pub(super) fn find(&self, id: &Uuid) -> SessionLookup {
        let mut inner = self.inner.lock();
        if inner.kicked.contains(id) {
            return SessionLookup::Kicked;
        }
        let Some(session) = inner.by_id.get(id).cloned() else { return SessionLookup::No };
        match session.ended() {
            Some(SessionEnd::Stopped(_)) if session.is_banned() => {
                inner.kick(*id);
                SessionLookup::Kicked
            }
            Some(SessionEnd::Fabric(EndReason::PublisherGone)) => {
                session.seen_micros.store(self.clock.now().micros(), Ordering::Relaxed);
                SessionLookup::Left(session)
            }
            // The path or the JWT has ended, but there may be a new one.
            Some(_) => {
                inner.forget(id);
                SessionLookup::No
            }
            None => {
                session.seen_micros.store(self.clock.now().micros(), Ordering::Relaxed);
                SessionLookup::Here(session)
            }
        }
    }

    /// Returns the id of a path's CDN session.
    pub(super) fn network(&self, path: &PathName) -> Option<Uuid> {
        self.inner.lock().networks.get(path).copied()
    }

    /// Whether another viewer from this address can be admitted.
    pub(super) fn has_room(&self, address: IpAddr) -> bool {
        let new_viewers = self.new_viewers.lock().get(&address).copied().unwrap_or(0);
        new_viewers < HLS_NEW_VIEWERS_MAX && self.inner.lock().by_id.len() < HLS_SESSIONS_MAX
    }

    fn place(&self, address: IpAddr) -> PendingViewerSlot {
        *self.new_viewers.lock().entry(address).or_default() += 1;
        PendingViewerSlot { taken: self.new_viewers.clone(), address }
    }

    /// Adds a viewer that is registered as a reader of its path.
    pub(super) fn add(&self, record: Arc<SessionRecord<Details>>, attending: Attending, grant: &Grant) -> Arc<Session> {
        let (id, peer) = (record.id, record.peer);
        info!(path = %attending.stream().path(), session = %id, %peer, protocol = KIND.protocol, user = record.user(), "reader joined");
        let new_viewer = (!record.details.is_cdn).then(|| self.place(peer.ip()));
        let mut session = Session::new(record, Presence::Reading(attending));
        session.jwt = SessionJwt::of(grant).map(Mutex::new);
        session.new_viewer = Mutex::new(new_viewer);
        session.seen_micros = AtomicU64::new(self.clock.now().micros());
        let session = Arc::new(session);
        let mut inner = self.inner.lock();
        if session.record.details.is_cdn {
            inner.networks.insert(session.path().clone(), id);
        }
        inner.by_id.insert(id, session.clone());
        session
    }

    /// Removes a viewer that announced its departure.
    pub(super) fn leave(&self, id: &Uuid) {
        let gone = {
            let mut inner = self.inner.lock();
            let gone = inner.by_id.get(id).cloned();
            inner.forget(id);
            gone
        };
        // Dropping the session notifies the fabric, which must not happen under the lock.
        drop(gone);
    }

    /// Removes viewers that are idle or whose path has ended, and all of a node that stops.
    pub(super) fn sweep(&self, is_stopping: bool) {
        let now = self.clock.now();
        let mut gone = Vec::new();
        let mut inner = self.inner.lock();
        for session in inner.by_id.values() {
            let ended = session.ended();
            // A viewer that keeps polling after the publisher left resumes when the publisher returns.
            let may_go_on = matches!(ended, None | Some(SessionEnd::Fabric(EndReason::PublisherGone)));
            if !may_go_on || is_stopping || session.is_idle(now) {
                gone.push((session.clone(), session.is_banned()));
            }
        }
        for (session, kicked) in &gone {
            inner.forget(&session.record.id);
            if *kicked {
                inner.kick(session.record.id);
            }
        }
        drop(inner);
        // Dropping the sessions notifies the fabric, which must not happen under the lock.
        drop(gone);
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let Presence::Reading(attending) = &self.presence else { return };
        match attending.ended() {
            Some(end) => self.record.log_end(end),
            None => self.record.log_end("inactive for too long"),
        }
    }
}

impl ViewerTable {
    fn forget(&mut self, id: &Uuid) {
        let Some(session) = self.by_id.remove(id) else { return };
        if self.networks.get(session.path()) == Some(id) {
            self.networks.remove(session.path());
        }
    }

    fn kick(&mut self, id: Uuid) {
        self.forget(&id);
        if self.kicked.insert(id) {
            self.kicked_order.push_back(id);
        }
        if self.kicked_order.len() > KICKED_MAX
            && let Some(oldest) = self.kicked_order.pop_front()
        {
            self.kicked.remove(&oldest);
        }
    }
}
