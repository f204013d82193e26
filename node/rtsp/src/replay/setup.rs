//! DESCRIBE and SETUP of a replay: checks the permission, and finds the recorded tracks.

use std::ops::Range;
use std::rc::Rc;

use futures_util::FutureExt as _;
use weft_config::NamedFootage;
use weft_proto::media::message::names;
use weft_proto::media::{Kind, TrackId, Tracks};
use weft_proto::rtsp::machine::{Outcome, PendingRequest};
use weft_proto::rtsp::{ClockRange, Delivery, StatusCode, Transport};
use weft_proto::sdp::track_of;
use weft_serve::data::asks_for_data;
use weft_serve::http::{Arrival, Exposure};
use weft_serve::replay::{ReplayError, ReplayQuery};
use weft_serve::session::permit::{Permit, Refusal, Role};
use weft_serve::view::{LiveAccess, asks_for_keyframes, replay_tracks};

use super::NEEDS_TCP;
use crate::activity::Activity;
use crate::auth::{AccessRequest, WantedAccess, refused_with};
use crate::data_track;
use crate::request::track_index;
use crate::session::Session;

/// A replay that the client may have.
pub(crate) struct ReplaySetup {
    pub(super) permit: Permit,
    /// The query as it was sent. That of the permit may be cut.
    sent_query: String,
    pub(super) query: ReplayQuery,
    /// See [`FootageRequest::camera`](weft_serve::replay::FootageRequest::camera).
    pub(super) camera: Vec<NamedFootage>,
    /// The recorded tracks that the client gets.
    pub(super) recorded: Tracks,
    /// The same, and then the track for KLV if the path carries that.
    pub(super) tracks: Tracks,
    pub(super) only_keyframes: bool,
    pub(super) has_data: bool,
    pub(super) live_access: LiveAccess,
}

impl ReplaySetup {
    pub(super) fn path(&self) -> &str {
        self.permit.path.as_str()
    }

    pub(super) fn klv(&self) -> Option<TrackId> {
        (self.tracks.len() > self.recorded.len()).then(|| data_track::id_after(&self.recorded))
    }

    /// The interval that a `Range` asks for. Without an end, it has that of the URL.
    pub(super) fn dates_of(&self, range: ClockRange) -> Range<i64> {
        range.start.unix_micros()..range.end.map_or(self.query.dates.end, |end| end.unix_micros())
    }
}

impl Session {
    pub(crate) fn describe_replay(&mut self, pending: PendingRequest, request: AccessRequest) {
        self.with_replay(pending, request, |session, setup| {
            let description = session.description(&setup.permit, &setup.tracks);
            description.unwrap_or_else(|refusal| session.refuse(Role::Reader, setup.path(), &refusal))
        });
    }

    pub(crate) fn set_up_replay(
        &mut self,
        pending: PendingRequest,
        request: AccessRequest,
        track: Option<usize>,
        transport: Transport,
    ) {
        self.with_replay(pending, request, move |session, setup| {
            if transport.delivery == Delivery::Multicast {
                let why = "multicast is shared, so it cannot carry a replay: use TCP or UDP";
                return session.refuse(Role::Reader, setup.path(), &Refusal::Unsupported(why.into()));
            }
            // With this status, players try TCP next.
            if !setup.query.is_paced && transport.interleaved.is_none() {
                return refused_with(StatusCode::UNSUPPORTED_TRANSPORT, NEEDS_TCP);
            }
            let outcome = match track_index(track, data_track::added_to(&setup.tracks, setup.has_data).len()) {
                Ok(index) => session.set_up(index, transport, false),
                Err(status) => Outcome::refused(status),
            };
            if matches!(outcome, Outcome::SetUp { .. }) {
                session.record.grant(&setup.permit);
                session.replay = Some(setup);
                // A player that has paused has other channels or ports now.
                session.activity = Activity::Idle;
            }
            outcome
        });
    }

    /// Replies with the outcome of `finish`, if the client may play the path back and that has footage.
    fn with_replay(
        &mut self,
        pending: PendingRequest,
        request: AccessRequest,
        finish: impl FnOnce(&mut Self, Rc<ReplaySetup>) -> Outcome + 'static,
    ) {
        let exposure = self.playback_exposure();
        if exposure == Exposure::Closed {
            let outcome = self.refuse_replay(&request.path, &ReplayError::off());
            return self.reply(pending, outcome);
        }
        let path = request.path.clone();
        let work = self.find_replay(request, exposure);
        self.reply_later(pending, Role::Reader, path.clone(), work, move |session, found| match found {
            Ok(setup) => finish(session, Rc::new(setup)),
            Err(error) => session.refuse_replay(&path, &error),
        });
    }

    /// A client that is refused learns nothing about the footage, or about mistakes in its query.
    fn find_replay(
        &self,
        request: AccessRequest,
        exposure: Exposure,
    ) -> impl Future<Output = Result<Result<ReplaySetup, ReplayError>, Refusal>> + use<> {
        let services = self.connection.services.clone();
        let sent_query = request.query.clone();
        let is_same = |setup: &&Rc<ReplaySetup>| setup.path() == request.path && setup.sent_query == request.query;
        let known = self.replay.as_ref().filter(is_same).map(|setup| setup.recorded.clone());
        let live_access = self.live_access(request.clone());
        let permit = self.reader_permit(WantedAccess::Footage(exposure), request);
        async move {
            let permit = permit.await?;
            let find = async {
                let query = ReplayQuery::parse(&sent_query)?;
                let stored = match known {
                    Some(tracks) => tracks,
                    None => services.footage.source()?.tracks(permit.path.clone(), query.dates.clone()).await?,
                };
                Ok((query, stored))
            };
            let (query, stored) = match find.await {
                Ok(found) => found,
                Err(error) => return Ok(Err(error)),
            };
            let recorded = replay_tracks(&stored, &permit.query)?;
            let has_klv = services.config.load().carries_data(&permit.path, names::KLV);
            let klv = has_klv.then(|| track_of(Kind::Data, 96, "SMPTE336M/90000", None));
            Ok(Ok(ReplaySetup {
                tracks: data_track::with_further(&recorded, klv),
                only_keyframes: asks_for_keyframes(&permit.query)?,
                camera: services.config.load().paths.footage_of(&permit.path),
                has_data: asks_for_data(&permit.query),
                permit,
                sent_query,
                query,
                recorded,
                live_access,
            }))
        }
    }

    /// The permission to read is asked for only if the replay runs out of footage.
    fn live_access(&self, request: AccessRequest) -> LiveAccess {
        let permit = self.permit(WantedAccess::Live(Role::Reader), request).map(Result::ok);
        LiveAccess {
            permit: permit.boxed_local().shared(),
            record: (*self.record).clone(),
            worker: self.local.worker.clone(),
        }
    }

    fn playback_exposure(&self) -> Exposure {
        let accepted = self.connection.accepted;
        let services = &self.connection.services;
        // This key keeps recordings off the viewers' ports, for users who protect them with a firewall alone.
        let is_offered = services.config.load().protocol_keys.bool("hlsPlayback");
        match services.footage.source() {
            Ok(source) if is_offered => source.exposure(&Arrival::of_connection(accepted.peer, accepted.local_ip)),
            _ => Exposure::Closed,
        }
    }
}
