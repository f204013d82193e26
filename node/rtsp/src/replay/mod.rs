//! Sessions whose URL has `?from=`, and which get recordings instead of the live stream.
//!
//! SETUP decides that, with the permission `playback`. No later request can turn one kind of session into the other.
//! `setup` handles DESCRIBE and SETUP, and this file PLAY. `player` sends the media.

mod player;
mod setup;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::TryStreamExt as _;
use tracing::{info, warn};
use weft_base::clock::{from_unix_micros, rfc3339};
use weft_media::egress::reader_start::ClientLibrary;
use weft_media::egress::rtp::{PacketRetention, RtpEgress};
use weft_media::egress::rtp_reader::STEADY_ERROR_MICROS_MAX;
use weft_proto::rtsp::machine::{Outcome, PendingRequest, State};
use weft_proto::rtsp::{ClockRange, Request, StatusCode};
use weft_proto::time::WallClock;
use weft_serve::audit::{AuditAct, AuditEvent, AuditedSession};
use weft_serve::auth::Action;
use weft_serve::replay::{FootageRequest, ReplayError, ReplayItem, ReplayProgress};
use weft_serve::session::SessionEnd;
use weft_serve::session::permit::Role;
use weft_serve::view::ReplayFeed;

pub(super) use self::player::ReplayPlayer;
use self::player::ReplayStep;
pub(super) use self::setup::ReplaySetup;
use super::activity::Activity;
use super::auth::refused_with;
use super::limits::RTSP_REPLAY_START_TIMEOUT;
use super::session::Session;

const NEEDS_TCP: &str = "a replay without rate control needs TCP, because UDP cannot tell how fast the client reads";

/// A replay that has had its first PLAY.
pub(super) struct Replay {
    pub(super) player: ReplayPlayer,
    position: ReplayPosition,
    _audited: AuditedSession,
}

/// The interval that is being played, and how much of it has been queued.
#[derive(Clone)]
struct ReplayPosition {
    dates: Range<i64>,
    progress: Rc<RefCell<ReplayProgress>>,
}

/// The range and the pace that a PLAY asks for.
#[derive(Clone, Copy)]
struct PlayOptions {
    range: Option<ClockRange>,
    is_paced: bool,
}

impl Session {
    /// Starts, resumes or moves a replay.
    pub(super) fn play_replay(&mut self, pending: PendingRequest, request: &Request, setup: &Rc<ReplaySetup>) {
        let options = match self.play_options(request, setup) {
            Ok(options) => options,
            Err(refused) => return self.reply(pending, refused),
        };
        if options.range.is_none() && matches!(self.activity, Activity::Replaying(_)) {
            let outcome =
                self.resume_replay(setup, options).unwrap_or_else(|error| self.refuse_replay(setup.path(), &error));
            return self.reply(pending, outcome);
        }
        let dates = options.range.map_or_else(|| setup.query.dates.clone(), |range| setup.dates_of(range));
        let position = ReplayPosition { dates, progress: Rc::default() };
        let feed = self.open_feed(setup, &position);
        let setup = setup.clone();
        // The response names the first frame. A replay that is running continues meanwhile, and after a refusal.
        self.connection.defer(async move { read_first(feed?).await }, move |session, first| {
            let outcome = match first {
                Ok((first, feed)) => session.start_replay(&setup, position, first, feed, options),
                Err(error) => session.refuse_replay(setup.path(), &error),
            };
            session.alive_at = session.connection.now();
            session.reply(pending, outcome);
            Ok(())
        });
    }

    /// Sends the next packets of a replay, if there is one.
    pub(super) fn poll_replay(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        let Activity::Replaying(replay) = &mut self.activity else { return Poll::Pending };
        let player = &mut replay.player;
        let was_live = player.is_live();
        let step = ready!(player.poll(cx, &mut self.connection.write_queue, &self.record.counters));
        if player.is_live() != was_live {
            self.record.set_role(player.is_live().then_some(Role::Reader));
        }
        let ReplayStep::Ended(outcome) = step else { return Poll::Ready(Ok(())) };
        let path = self.machine.path();
        if let Err(error) = outcome {
            // Without a BYE, a client can tell this from the end.
            warn!(%path, session = %self.record.id, peer = %self.record.peer, "replay cut off: {error}");
            return Poll::Ready(Err(SessionEnd::Failed(error.to_string())));
        }
        info!(%path, session = %self.record.id, peer = %self.record.peer, "replay ended");
        // The client closes the connection. If the server did, a reset could discard what the client has yet to read.
        player.sender.send_byes(&mut self.connection.write_queue);
        self.alive_at = self.connection.now();
        Poll::Ready(Ok(()))
    }

    fn play_options(&self, request: &Request, setup: &ReplaySetup) -> Result<PlayOptions, Outcome> {
        let refuse = |status, why: &str| {
            self.record.log_refusal("reader", setup.path(), why);
            refused_with(status, why)
        };
        let range = request.headers.get("Range").map_or(Ok(None), ClockRange::parse);
        let range = range.map_err(|error| refuse(StatusCode::INVALID_RANGE, &error.to_string()))?;
        if range.is_some_and(|range| setup.dates_of(range).is_empty()) {
            return Err(refuse(StatusCode::INVALID_RANGE, "the Range must end after its start"));
        }
        // ONVIF Streaming Specification, section 6.5.2.
        let is_unlimited = request.headers.get("Rate-Control").is_some_and(|value| value.eq_ignore_ascii_case("no"));
        let is_paced = setup.query.is_paced && !is_unlimited;
        if !is_paced && self.uses_udp() {
            return Err(refuse(StatusCode::UNSUPPORTED_TRANSPORT, NEEDS_TCP));
        }
        Ok(PlayOptions { range, is_paced })
    }

    fn open_feed(&self, setup: &ReplaySetup, position: &ReplayPosition) -> Result<ReplayFeed, ReplayError> {
        let request = FootageRequest {
            path: setup.permit.path.clone(),
            camera: setup.camera.clone(),
            dates: position.dates.clone(),
            tracks: setup.recorded.clone(),
            only_keyframes: setup.only_keyframes,
            with_messages: setup.has_data || setup.klv().is_some(),
        };
        self.connection.services.replay(request, position.progress.clone(), setup.live_access.clone())
    }

    fn resume_replay(&mut self, setup: &ReplaySetup, options: PlayOptions) -> Result<Outcome, ReplayError> {
        // Some players repeat PLAY as a keepalive.
        if self.machine.state() == State::Playing {
            return Ok(Outcome::Playing { rtp_info: Vec::new(), range: None });
        }
        let Activity::Replaying(replay) = &self.activity else { return Ok(Outcome::refused(StatusCode::BAD_REQUEST)) };
        let feed = self.open_feed(setup, &replay.position)?;
        Ok(self.play_feed(feed, options))
    }

    fn start_replay(
        &mut self,
        setup: &ReplaySetup,
        position: ReplayPosition,
        first: Vec<ReplayItem>,
        feed: ReplayFeed,
        options: PlayOptions,
    ) -> Outcome {
        let player = match std::mem::replace(&mut self.activity, Activity::Idle) {
            Activity::Replaying(replay) => Some(replay.player),
            _ => self.new_replay_player(setup),
        };
        let Some(mut player) = player else { return Outcome::refused(StatusCode::UNSUPPORTED_TRANSPORT) };
        player.seek(first);
        self.record.begin_replay();
        let from = rfc3339(from_unix_micros(position.dates.start));
        let peer = self.record.peer;
        let mut event =
            AuditEvent::viewing(AuditAct::Use(Action::Playback), &setup.permit.user, peer.ip(), setup.path());
        event.detail = format!("RTSP from {from}");
        let audited = self.connection.services.audit.record_session(event);
        info!(path = setup.path(), session = %self.record.id, %peer, protocol = self.record.kind.protocol, transport = self.transport(), user = self.record.user(), from, "replay started");
        self.activity = Activity::Replaying(Box::new(Replay { player, position, _audited: audited }));
        self.play_feed(feed, options)
    }

    fn play_feed(&mut self, feed: ReplayFeed, options: PlayOptions) -> Outcome {
        let Activity::Replaying(replay) = &mut self.activity else { return Outcome::refused(StatusCode::BAD_REQUEST) };
        replay.player.play(feed, options.is_paced);
        let (micros, date) = replay.player.position().unwrap_or((0, WallClock::default()));
        // A client that has not sent dates would take them for a position in seconds.
        let range = options.range.map(|asked| ClockRange { start: date, ..asked }.to_string());
        Outcome::Playing { rtp_info: replay.player.sender.rtp_info(micros), range }
    }

    fn new_replay_player(&self, setup: &ReplaySetup) -> Option<ReplayPlayer> {
        let egress = Arc::new(RtpEgress::new(&setup.tracks, self.packet_bytes_max(), PacketRetention::SHARING));
        let sender = self.new_sender(self.new_reader(egress, &setup.tracks, None), &setup.tracks)?;
        // libavformat moves its timestamps with each report, so a small correction would take them back.
        let is_libavformat =
            ClientLibrary::from_user_agent(&self.record.status().user_agent) == ClientLibrary::Libavformat;
        let date_tolerance_micros = if is_libavformat { STEADY_ERROR_MICROS_MAX } else { 0 };
        Some(ReplayPlayer::new(sender, setup, date_tolerance_micros))
    }

    fn refuse_replay(&self, path: &str, error: &ReplayError) -> Outcome {
        self.record.log_refusal("reader", path, error);
        let status = match error {
            ReplayError::Invalid(_) => StatusCode::BAD_REQUEST,
            ReplayError::NotFound(_) => StatusCode::NOT_FOUND,
            ReplayError::Unsupported(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            ReplayError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        refused_with(status, error)
    }
}

/// Reads a feed up to its first media.
async fn read_first(mut feed: ReplayFeed) -> Result<(Vec<ReplayItem>, ReplayFeed), ReplayError> {
    let read = async move {
        let mut first = Vec::new();
        while !first.iter().any(|item| matches!(item, ReplayItem::Unit { .. })) {
            let batch = feed.try_next().await?;
            first.extend(batch.ok_or_else(|| ReplayError::NotFound("no recording segments found".into()))?);
        }
        Ok((first, feed))
    };
    let too_slow = |_| ReplayError::Unavailable("the first frame has not come in time: try again".into());
    tokio::time::timeout(RTSP_REPLAY_START_TIMEOUT, read).await.map_err(too_slow)?
}
