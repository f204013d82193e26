//! Handles the requests that the state machine passes to the session.
//!
//! Most take two steps: wait for the authenticator or the fabric, then update the session and reply.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tracing::info;
use weft_cluster::path::EndReason;
use weft_cluster::stream::Stream;
use weft_cluster::{Publication, ReaderHandle, Subscription};
use weft_media::egress::reader_start::ClientLibrary;
use weft_proto::id::PathName;
use weft_proto::media::{TrackId, Tracks};
use weft_proto::rtsp::machine::{Action, Outcome, PendingRequest, State};
use weft_proto::rtsp::{Delivery, Ports, Request, StatusCode, Transport};
use weft_proto::sdp;
use weft_serve::data::asks_for_data;
use weft_serve::io::worker::bind::MULTICAST_TTL;
use weft_serve::pull::labels;
use weft_serve::replay::asks_for_replay;
use weft_serve::session::SessionEnd;
use weft_serve::session::attending::Attending;
use weft_serve::session::permit::{Permit, Refusal, Role, standby_rank};
use weft_serve::session::reading::Reading;
use weft_serve::view::{ReadTarget, asks_for_keyframes};

use super::activity::Activity;
use super::auth::{AccessRequest, WantedAccess, refused_with};
use super::data_track;
use super::multicast::MulticastGroup;
use super::play::Player;
use super::publish::{Publisher, announced};
use super::redirect::is_missing_stream;
use super::session::Session;
use super::udp::PortKind;

/// The pacing rate of the join burst over UDP. A default socket buffer holds about 90 packets. At 8 MB/s, 24 packets
/// arrive every 4 ms, which any player can keep up with, and a 2 MB GOP takes 250 ms.
const UDP_BURST_BYTES_PER_SECOND: u32 = 8 << 20;

impl Session {
    /// Handles one request: replies, or defers the reply.
    pub(super) fn on_request(&mut self, request: &Request) -> Result<(), SessionEnd> {
        if let Some(agent) = request.headers.get("User-Agent") {
            self.record.set_user_agent(agent);
        }
        self.offered_key = request.headers.get("KeyMgmt").map(str::to_owned);
        let method = request.method.clone();
        match self.machine.request(request) {
            Action::Respond(response) => {
                if !response.status.is_success() {
                    let why = format_args!("{} failed with {}", method.name(), response.status);
                    self.record.log_refusal("client", &self.record.status().path, why);
                }
                self.send(&response);
            }
            Action::Teardown(response) => {
                self.send(&response);
                return Err(SessionEnd::Teardown);
            }
            Action::Describe { pending, path, query, authorization } => {
                self.describe(pending, &request.uri, AccessRequest { method, path, query, authorization });
            }
            Action::Announce { pending, path, query, authorization, sdp } => {
                self.announce(pending, AccessRequest { method, path, query, authorization }, sdp);
            }
            Action::Setup { pending, track, transport, record: true, .. } => {
                let outcome = match track_index(track, self.media.len()) {
                    Ok(section) => self.set_up(section, transport, true),
                    Err(_) => Outcome::refused(StatusCode::AGGREGATE_NOT_ALLOWED),
                };
                self.reply(pending, outcome);
            }
            Action::Setup { pending, path, query, authorization, track, transport, .. } => {
                self.set_up_reader(pending, AccessRequest { method, path, query, authorization }, track, transport);
            }
            Action::Play { pending, .. } if let Some(setup) = self.replay.clone() => {
                self.play_replay(pending, request, &setup);
            }
            Action::Play { pending, already_playing: true, .. } => {
                self.reply(pending, Outcome::Playing { rtp_info: Vec::new(), range: None });
            }
            Action::Play { pending, .. } => match (self.reader_slot.clone(), self.group.clone()) {
                (Some(reader_slot), Some(group)) => self.play_multicast(pending, reader_slot, &group),
                (Some(reader_slot), None) => self.play(pending, reader_slot),
                (None, _) => self.reply(pending, Outcome::refused(StatusCode::BAD_REQUEST)),
            },
            Action::Record { pending, .. } if matches!(self.activity, Activity::Recording(_)) => {
                self.reply(pending, Outcome::Accepted);
            }
            Action::Record { pending, .. } => self.start_recording(pending),
            Action::Pause { pending } => {
                self.pause()?;
                self.reply(pending, Outcome::Accepted);
            }
        }
        Ok(())
    }

    fn pause(&mut self) -> Result<(), SessionEnd> {
        match &mut self.activity {
            Activity::Recording(recording) => recording.flush(self.connection.now())?,
            Activity::Replaying(replay) => {
                replay.player.pause();
                return Ok(());
            }
            _ => {}
        }
        self.activity = Activity::Idle;
        Ok(())
    }

    pub(super) fn reply(&mut self, pending: PendingRequest, outcome: Outcome) {
        if !matches!(outcome, Outcome::Refused { .. }) {
            self.connection.establish();
        }
        let is_set_up = matches!(outcome, Outcome::SetUp { .. });
        let mut response = self.machine.answer(pending, outcome);
        if let Some(header) = is_set_up.then(|| self.own_key_header()).flatten() {
            response.headers.push("KeyMgmt", header);
        }
        self.send(&response);
        let state = self.machine.state();
        self.record.details.has_session.store(state != State::Init, Ordering::Relaxed);
        self.record.set_role(match state {
            // Hooks and the audit trail must not take a replay for a viewer of the live stream.
            State::Playing if let Activity::Replaying(replay) = &self.activity => {
                replay.player.is_live().then_some(Role::Reader)
            }
            State::Playing => Some(Role::Reader),
            State::Recording => Some(Role::Publisher),
            State::Init | State::ReadyToPlay | State::ReadyToRecord => None,
        });
    }

    /// Awaits `work`, then replies with the outcome of `finish` or with the refusal. `role` and `path` are for logging.
    pub(super) fn reply_later<T: 'static>(
        &mut self,
        pending: PendingRequest,
        role: Role,
        path: String,
        work: impl Future<Output = Result<T, Refusal>> + 'static,
        finish: impl FnOnce(&mut Self, T) -> Outcome + 'static,
    ) {
        self.connection.defer(work, move |session, result| {
            let outcome = match result {
                Ok(value) => finish(session, value),
                Err(refusal) => session.refuse(role, &path, &refusal),
            };
            session.alive_at = session.connection.now();
            session.reply(pending, outcome);
            Ok(())
        });
    }

    /// Gets a permit to read a path, and the tracks of the path that has its media.
    fn readable_tracks(
        &self,
        request: AccessRequest,
    ) -> impl Future<Output = Result<(Permit, ReadTarget, Tracks), Refusal>> + use<> {
        let (permit, info) = (self.reader_permit(WantedAccess::Live(Role::Reader), request), self.record.info());
        let services = self.connection.services.clone();
        async move {
            let permit = permit.await?;
            let target = services.read_target(&permit.path, &permit.query)?;
            let _demand = services.hooks.demand(target.path(), &permit.query, &permit.user);
            let tracks = services.fabric.tracks(target.path(), info).await?;
            Ok((permit, target, tracks))
        }
    }

    /// Does not change the session's own permit, because a client may describe one path while playing another.
    fn describe(&mut self, pending: PendingRequest, uri: &str, request: AccessRequest) {
        self.booking = None;
        if let Some(outcome) = self.turn_away(&request) {
            return self.reply(pending, outcome);
        }
        if asks_for_replay(&request.query) {
            return self.describe_replay(pending, request);
        }
        self.booking = self.reader_slot.is_none().then(|| self.connection.services.capacity.book());
        let fallback = self.fallback(uri, &request);
        let (path, readable) = (request.path.clone(), self.readable_tracks(request));
        let services = self.connection.services.clone();
        let work = async move {
            match readable.await {
                Err(refusal) if is_missing_stream(&refusal) => fallback.map(Err).ok_or(refusal),
                Err(refusal) => Err(refusal),
                Ok((permit, target, tracks)) => {
                    let tracks = services.reader_tracks(&target, &permit.query, &tracks)?;
                    Ok(Ok((permit, tracks)))
                }
            }
        };
        self.reply_later(pending, Role::Reader, path, work, |session, found| {
            session.described = None;
            let (permit, tracks) = match found {
                Ok(found) => found,
                Err(redirect) => return redirect,
            };
            let description = session.description(&permit, &tracks);
            let outcome = description.unwrap_or_else(|why| session.refuse(Role::Reader, permit.path.as_str(), &why));
            session.described = Some((permit.path, tracks));
            outcome
        });
    }

    fn announce(&mut self, pending: PendingRequest, request: AccessRequest, body: Bytes) {
        let (path, permit) = (request.path.clone(), self.permit(WantedAccess::Live(Role::Publisher), request));
        let work = async move {
            let permit = permit.await?;
            let description = sdp::parse(&body).map_err(|error| Refusal::Malformed(format!("ANNOUNCE: {error}")))?;
            Ok((permit, description.media))
        };
        self.reply_later(pending, Role::Publisher, path, work, |session, (permit, media)| {
            session.record.grant(&permit);
            session.media = media;
            let controls = session.media.iter().map(|media| media.control.clone().unwrap_or_default());
            Outcome::Announced { controls: controls.collect() }
        });
    }

    fn set_up_reader(
        &mut self,
        pending: PendingRequest,
        request: AccessRequest,
        track: Option<usize>,
        mut transport: Transport,
    ) {
        let is_replay = asks_for_replay(&request.query);
        // Each needs its own permission, and a session follows only one.
        if is_replay && self.reader_slot.is_some() || !is_replay && self.replay.is_some() {
            let why = "a session is either live or a replay: use the same URL for all tracks";
            return self.reply(pending, refused_with(StatusCode::BAD_REQUEST, why));
        }
        if is_replay {
            return self.set_up_replay(pending, request, track, transport);
        }
        let (path, readable) = (request.path.clone(), self.readable_tracks(request));
        let (local, is_multicast) = (self.local.clone(), transport.delivery == Delivery::Multicast);
        let (reader_slot, info) = (self.reader_slot.clone(), self.record.info());
        let peer = self.record.peer;
        let work = async move {
            let (permit, target, tracks) = readable.await?;
            let own_tracks = local.server.services.reader_tracks(&target, &permit.query, &tracks)?;
            let has_data = asks_for_data(&permit.query);
            let index = track_index(track, data_track::added_to(&own_tracks, has_data).len());
            if is_multicast && has_data {
                return Err(Refusal::Unsupported("multicast is shared, so it cannot have `?data=1`".into()));
            }
            if is_multicast && asks_for_keyframes(&permit.query)? {
                return Err(Refusal::Unsupported("multicast is shared, so it cannot have `?frames=key`".into()));
            }
            let reader_slot = match reader_slot {
                Some(reader_slot) => reader_slot,
                None => {
                    local.server.services.check_capacity(peer)?;
                    local.server.services.viewer(&permit, info).attend(&target).await?
                }
            };
            if is_multicast && target.select(&tracks).len() != tracks.len() {
                return Err(Refusal::Unsupported("multicast is shared, so it carries all video tracks".into()));
            }
            let shared = ReadTarget { requested: target.path().clone(), rendition: None };
            if is_multicast && own_tracks != local.server.services.reader_tracks(&shared, "", &tracks)? {
                return Err(Refusal::Unsupported(
                    "multicast is shared, so it has all languages; use `readerAudio` instead of `?audio=`".into(),
                ));
            }
            let joins = is_multicast && index.is_ok();
            let group = if joins { Some(local.server.groups.join(&local, target.path()).await?) } else { None };
            Ok((permit, index, group, reader_slot))
        };
        self.reply_later(pending, Role::Reader, path, work, |session, (permit, index, group, reader_slot)| {
            let index = match index {
                Ok(index) => index,
                Err(status) => return Outcome::refused(status),
            };
            session.record.grant(&permit);
            if let Some(group) = &group {
                let target = group.target(index);
                transport.destination = Some(group.address.to_string());
                transport.port = Some(Ports { rtp: target.rtp.port(), rtcp: target.rtcp.port() });
                transport.ttl = Some(MULTICAST_TTL as u8);
            }
            session.group = group;
            let outcome = session.set_up(index, transport, false);
            if matches!(outcome, Outcome::SetUp { .. }) {
                session.reader_slot = Some(reader_slot);
                session.booking = None;
            }
            outcome
        });
    }

    pub(super) fn set_up(&mut self, track: usize, transport: Transport, record: bool) -> Outcome {
        let peer_key = match self.peer_key(track, &transport, record) {
            Ok(key) => key,
            Err(why) => {
                self.record.log_refusal("client", &self.record.status().path, format_args!("SETUP failed: {why}"));
                return Outcome::refused(StatusCode::BAD_REQUEST);
            }
        };
        if let Err(refused) = self
            .open_routes(track, &transport, record)
            .and_then(|()| self.apply_profile(track, &transport, peer_key.as_ref()))
        {
            return refused;
        }
        *self.record.details.transport.lock() = Some(match (transport.interleaved, transport.delivery) {
            (Some(_), _) => "TCP",
            (None, Delivery::Multicast) => "UDP-multicast",
            (None, Delivery::Unicast) => "UDP",
        });
        Outcome::SetUp { transport }
    }

    /// Registers the client's UDP ports. Media is only ever sent to the connection's peer address.
    fn open_routes(&mut self, track: usize, transport: &Transport, record: bool) -> Result<(), Outcome> {
        let Some(ports) = transport.client_port.filter(|_| transport.delivery == Delivery::Unicast) else {
            return Ok(());
        };
        let mut wanted = vec![(PortKind::Rtcp, SocketAddr::new(self.record.peer.ip(), ports.rtcp))];
        if record {
            wanted.push((PortKind::Rtp, SocketAddr::new(self.record.peer.ip(), ports.rtp)));
        }
        for (port, address) in wanted {
            if !self.local.server.routers.of(port).try_insert(address, &self.inbox, (track, port)) {
                return Err(Outcome::refused(StatusCode::BAD_REQUEST));
            }
            self.routes.push((port, address));
        }
        Ok(())
    }

    fn start_recording(&mut self, pending: PendingRequest) {
        let mut sections: Vec<usize> = self.machine.tracks().iter().map(|track| track.track).collect();
        sections.sort_unstable();
        let path = PathName::new(&self.record.status().path);
        let (Some(tracks), Ok(path)) = (announced(&self.media, &sections), path) else {
            return self.reply(pending, Outcome::refused(StatusCode::BAD_REQUEST));
        };
        let (counters, ordered, now) = (self.record.counters.clone(), !self.uses_udp(), self.connection.now());
        let config = self.connection.services.config.load();
        let media = (&self.media[..], &sections[..]);
        if let Some((_, settings)) = config.path(&path)
            && let Some(recording) = Publisher::demuxing(&path, &settings.protocol_keys, media, ordered, counters, now)
        {
            self.activity = Activity::Recording(Box::new(recording));
            return self.reply(pending, Outcome::Accepted);
        }
        let (fabric, info) = (self.connection.services.fabric.clone(), self.record.info());
        let (name, codecs) = (path.to_string(), labels(&tracks));
        let standby = standby_rank(&self.record.status().query);
        let work = async move { Ok(fabric.publish_as(path, info, tracks, standby?).await?) };
        self.reply_later(pending, Role::Publisher, name, work, move |session, publication| {
            session.log_publisher(&publication, &codecs);
            let (counters, now) = (session.record.counters.clone(), session.connection.now());
            let recording = Publisher::new(publication, &session.media, &sections, ordered, counters, now);
            session.activity = Activity::Recording(Box::new(recording));
            Outcome::Accepted
        });
    }

    pub(super) fn log_publisher(&self, publication: &Publication, codecs: &str) {
        let (path, peer, protocol) = (publication.path(), self.record.peer, self.record.kind.protocol);
        let who = if publication.is_active() { "publisher" } else { "standby" };
        info!(%path, session = %self.record.id, %peer, protocol, tracks = %codecs, transport = self.transport(), user = self.record.user(), "{who} joined");
    }

    fn play(&mut self, pending: PendingRequest, reader_slot: Arc<ReaderHandle>) {
        let (status, pace) = (self.record.status(), self.uses_udp().then_some(UDP_BURST_BYTES_PER_SECOND));
        let join = ClientLibrary::from_user_agent(&status.user_agent).join(pace);
        let local = self.local.clone();
        let info = self.record.info();
        let path = PathName::new(&status.path);
        let work = async move {
            let (services, start) = (&local.server.services, (join, local.worker.gate()));
            let path = path.map_err(|error| Refusal::Malformed(error.to_string()))?;
            let target = services.read_target(&path, &status.query)?;
            // SETUP has checked the permission.
            let permit = services.unchecked_permit(path, &status.query, &status.user);
            let viewer = services.viewer(&permit, info);
            let mut subscription = viewer.read(reader_slot, &target, start, |_| true).await?;
            if asks_for_data(&status.query) {
                subscription = viewer.with_messages(subscription, local.worker.gate());
            }
            Ok(viewer.list(subscription, &target))
        };
        self.reply_later(pending, Role::Reader, status.path, work, Self::start_playing);
    }

    fn start_playing(&mut self, subscription: Subscription) -> Outcome {
        let (server, tracks) = (&self.local.server, subscription.tracks().clone());
        if self.has_outdated_description(&tracks) {
            info!(path = %self.machine.path(), peer = %self.record.peer, "reader refused: {}", EndReason::TracksChanged.as_str());
            return Outcome::refused(StatusCode::SERVICE_UNAVAILABLE);
        }
        let egresses = if self.is_secure() { &server.secure_egresses } else { &server.egresses };
        let egress = egresses.of(subscription.stream(), &tracks, self.packet_bytes_max());
        let mut reader = self.new_reader(egress, &tracks, subscription.stream().zero());
        if ClientLibrary::from_user_agent(&self.record.status().user_agent) == ClientLibrary::Libavformat {
            reader.keep_reports_steady();
        }
        let Some(sender) = self.new_sender(reader, &tracks) else {
            return Outcome::refused(StatusCode::UNSUPPORTED_TRANSPORT);
        };
        let subscription = subscription.relying_on(sender.tracks().map(|(id, _)| id));
        let path_micros = self.path_micros(subscription.stream());
        let mut player = Player::new(Reading::for_rtp(subscription, &self.local.worker), sender);
        if player.sender.is_interleaved() {
            player.reading.mark_tcp_viewer();
        }
        let rtp_info = player.begin(path_micros);
        self.activity = Activity::Playing(Box::new(player));
        self.report_soon();
        let (path, peer, protocol) = (self.machine.path(), self.record.peer, self.record.kind.protocol);
        info!(%path, session = %self.record.id, %peer, protocol, transport = self.transport(), user = self.record.user(), "reader joined");
        Outcome::Playing { rtp_info, range: None }
    }

    /// Starts playback as a member of a multicast group, whose sender is already running.
    fn play_multicast(&mut self, pending: PendingRequest, reader_slot: Arc<ReaderHandle>, group: &MulticastGroup) {
        let rtp_info = group.rtp_info(self.path_micros(reader_slot.stream()));
        self.activity = Activity::Attending(Attending::at(reader_slot, self.record.clone()));
        group.schedule_reports();
        let (path, peer, protocol) = (self.machine.path(), self.record.peer, self.record.kind.protocol);
        info!(%path, session = %self.record.id, %peer, protocol, group = %group.address, transport = self.transport(), user = self.record.user(), "reader joined");
        self.reply(pending, Outcome::Playing { rtp_info, range: None });
    }

    /// Returns the current path time of a stream.
    fn path_micros(&self, stream: &Stream) -> i64 {
        i64::try_from(stream.age(self.connection.now()).as_micros()).unwrap_or(0)
    }

    /// Whether a track that was set up has changed its codec since DESCRIBE, as when a camera's first packets disprove
    /// its SDP.
    fn has_outdated_description(&self, tracks: &Tracks) -> bool {
        let Some((_, described)) = self.described.as_ref().filter(|(path, _)| path.as_str() == self.machine.path())
        else {
            return false;
        };
        let ids = self.machine.tracks().iter().map(|set_up| TrackId(set_up.track as u8));
        ids.filter_map(|id| tracks.get(id).zip(described.get(id))).any(|(new, old)| !new.continues(old))
    }
}

/// Resolves the track of a SETUP among `count` tracks. The index may be omitted if there is only one.
pub(super) const fn track_index(track: Option<usize>, count: usize) -> Result<usize, StatusCode> {
    match track {
        Some(index) if index < count => Ok(index),
        Some(_) => Err(StatusCode::NOT_FOUND),
        None if count == 1 => Ok(0),
        None => Err(StatusCode::AGGREGATE_NOT_ALLOWED),
    }
}
