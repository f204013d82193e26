//! Creates a session and an SDP answer from an offer.

use std::rc::Rc;
use std::sync::Arc;

use tracing::info;
use uuid::Uuid;
use weft_cluster::ownership::NoTranscoder;
use weft_cluster::path::{PublishError, SessionInfo};
use weft_cluster::stream::{Join, Start, Times};
use weft_cluster::task::spawn_local;
use weft_cluster::{Fabric, Publication, SubscribeError, Subscription};
use weft_config::audio::AudioTarget;
use weft_media::convert::audio_tracks;
use weft_media::egress::rtp_reader::RtpReader;
use weft_proto::id::PathName;
use weft_proto::media::{TrackId, TrackTags, Tracks};
use weft_proto::query::parameter;
use weft_proto::webrtc::answer::{LocalDescription, LocalSection, SsrcAttributes};
use weft_proto::webrtc::description::{DtlsSetup, IceCredentials, RemoteDescription};
use weft_proto::webrtc::ice::LiteAgent;
use weft_proto::webrtc::negotiate::{self, PublishTrack, ReadNegotiation, ReadTrack};
use weft_proto::webrtc::screen::ScreenSize;
use weft_serve::data::FrameDates;
use weft_serve::http::ErrorCode;
use weft_serve::session::datagram_loop::DatagramLoop;
use weft_serve::session::permit::{Permit, Refusal, Role, standby_rank};
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::SessionRecord;
use weft_serve::view::{
    Catalog, ReadTarget, RenditionState, TRANSCODE_HINT, Viewer, asks_for_keyframes, choose, hint_if_without_video,
    offered_languages, with_transcode_hint,
};

use super::CNAME;
use super::activity::{labels, tracks_of};
use super::adaptive::AdaptiveSession;
use super::candidate_pairs::new_credentials;
use super::dtls::DtlsTransport;
use super::ice_session::{IceSession, entity_tag};
use super::outbound_track::rtx_ssrc;
use super::play::{BFramePolicy, Player};
use super::registry::{Details, KIND, register};
use super::request::RequestHead;
use super::respond::HttpError;
use super::server::LocalServer;
use super::session::{InitialActivity, Session, SessionParts};
use super::session_request::new_secret;
use super::timed_data::{self, TimedData};

/// Maximum RTP packet size before encryption. Browsers use the same size, and it fits through any tunnel.
pub(super) const PACKET_BYTES: usize = 1_200;

/// A reader starts with the newest group, in a burst of 8 MB/s.
pub(super) const JOIN: Join = Join { from: Start::NewestGroup, times: Times::Squeezed, pace: Some(8 << 20) };

/// A publish request that is waiting for the client to connect.
pub(super) struct PendingPublish {
    path: PathName,
    standby: Option<std::num::NonZeroU8>,
    pub(super) negotiated: Vec<PublishTrack>,
}

impl PendingPublish {
    /// Claims the path for these tracks.
    pub(super) fn publish(
        &self,
        tracks: &[PublishTrack],
        fabric: Fabric,
        info: SessionInfo,
    ) -> impl Future<Output = Result<Publication, PublishError>> + use<> {
        let (path, standby) = (self.path.clone(), self.standby);
        let tracks = tracks_of(tracks.iter().map(|mapping| &mapping.track));
        async move { fabric.publish_as(path, info, tracks.ok_or(PublishError::Unavailable)?, standby).await }
    }
}

/// A session that was opened.
pub(super) struct OpenedSession {
    pub(super) record: Arc<SessionRecord<Details>>,
    /// The SDP answer.
    pub(super) answer: String,
    /// Identifies its ICE session.
    pub(super) entity_tag: String,
    /// Human-readable names of the stream's codecs that this client does not support; empty if it supports all.
    pub(super) left_out: String,
    /// The audio languages among which a reader can choose.
    pub(super) languages: Vec<String>,
}

/// Handles a publisher's offer.
pub(super) fn publish(
    local_server: &Rc<LocalServer>,
    head: &RequestHead,
    permit: Permit,
    offer: &RemoteDescription,
) -> Result<OpenedSession, HttpError> {
    let standby = standby_rank(&head.query)?;
    let (record, local) = new_record(local_server, head, &permit, Role::Publisher, offer);
    let fabric = &local_server.server.services.fabric;
    fabric.may_publish(&permit.path, &record.info().identity, standby.is_some()).map_err(Refusal::from)?;
    let agreed = negotiate::publishing(offer);
    if agreed.negotiated.is_empty() {
        return Err(HttpError::Unusable(
            "the offer has no supported codec: H.264, H.265, AV1, VP8, VP9, Opus, G.711, G.722 or L16".into(),
        ));
    }
    let pending = Box::new(PendingPublish { path: permit.path, standby, negotiated: agreed.negotiated });
    open(local_server, record, local, offer, &agreed.sections, |_| InitialActivity::Publishing(pending))
}

/// A reader's request.
struct ReadOffer<'a> {
    local_server: &'a Rc<LocalServer>,
    head: &'a RequestHead,
    viewer: Viewer<'a>,
    offer: &'a RemoteDescription,
}

/// A stream of which the client can play something.
struct PlayableStream {
    subscription: Subscription,
    agreed: ReadNegotiation,
    reordered: BFramePolicy,
}

impl PlayableStream {
    /// Negotiates audio even if this rendition has none, because a better one may.
    fn with_audio_section(self, offer: &RemoteDescription) -> Self {
        let own = self.subscription.tracks();
        let tagged = own.iter().map(|(id, track)| (track.clone(), own.tags(id)));
        let extended = Tracks::tagged(tagged.chain([(AudioTarget::Opus.track(), TrackTags::default())]));
        let Some(tracks) = extended.ok().filter(|_| audio_tracks(own).next().is_none()) else { return self };
        let mut agreed = negotiate::reading(offer, &tracks);
        agreed.left_out.retain(|id| own.get(*id).is_some());
        Self { subscription: self.subscription.described_as(tracks), agreed, ..self }
    }

    /// The video track, if the client can play it.
    fn video(&self) -> Option<TrackId> {
        let mut video = self.subscription.tracks().video().map(|(id, _)| id);
        video.find(|id| self.agreed.negotiated.iter().any(|mapping| mapping.track == *id))
    }
}

impl ReadOffer<'_> {
    async fn negotiate(&self, target: &ReadTarget) -> Result<PlayableStream, HttpError> {
        let handle = self.viewer.attend(target).await.map_err(Refusal::from)?;
        let accepts = |track: &_| negotiate::is_receivable(self.offer, track);
        let subscribed = self.viewer.read(handle, target, (JOIN, self.local_server.worker.gate()), accepts).await;
        let subscription = subscribed?;
        let agreed = negotiate::reading(self.offer, subscription.tracks());
        if agreed.negotiated.is_empty() && agreed.data.is_empty() {
            let codecs = labels(subscription.tracks().iter().map(|(_, track)| track));
            let message = format!("the client offers no codec that the stream has: {codecs}");
            return Err(HttpError::NoCodec { message: with_transcode_hint(message, subscription.tracks()), codecs });
        }
        let reordered = reordered(&subscription, &agreed.negotiated, self.head)?;
        Ok(PlayableStream { subscription, agreed, reordered })
    }

    /// Returns the first rendition whose video the client can play, or else the first result.
    async fn first_playable(
        &self,
        catalog: &Catalog,
        screen: Option<ScreenSize>,
    ) -> Result<(PlayableStream, usize), HttpError> {
        let mut first = None;
        // Why a rendition that the client could play is not available now.
        let mut obstacle = None;
        let fills_screen = |size| screen.is_some_and(|screen| screen.is_filled_by(size));
        for index in choose::start_order(catalog, fills_screen, |track| negotiate::is_receivable(self.offer, track)) {
            let RenditionState { rendition, tracks, .. } = &catalog.entries[index];
            if let Some(Err(lack)) = tracks {
                if *lack == NoTranscoder::Slot.into() {
                    obstacle = Some(Refusal::from(*lack).into());
                }
                continue;
            }
            let target = ReadTarget { requested: catalog.path.clone(), rendition: Some(rendition.clone()) };
            let has_track = |stream: &PlayableStream| {
                let tracks = stream.subscription.handle().stream().tracks();
                tracks.is_some_and(|tracks| tracks.video().count() > rendition.track.into())
            };
            match self.negotiate(&target).await {
                Ok(stream) if stream.video().is_some() && has_track(&stream) => {
                    return Ok((if index == 0 { stream } else { stream.with_audio_section(self.offer) }, index));
                }
                Err(error @ HttpError::RetryLater(..)) if rendition.profile.is_some() => obstacle = Some(error),
                Err(error @ HttpError::RetryLater(..)) => return Err(error),
                result if result.is_ok() && !matches!(first, Some(Ok(_))) || first.is_none() => {
                    first = Some(result.map(|stream| (stream, index)));
                }
                _ => {}
            }
        }
        if let Some(obstacle) = obstacle
            && first
                .as_ref()
                .is_some_and(|first| matches!(first, Ok(_) | Err(HttpError::Unusable(_) | HttpError::NoCodec { .. })))
        {
            return Err(obstacle);
        }
        first.unwrap_or_else(|| Err(Refusal::from(SubscribeError::NoStream).into()))
    }
}

/// Handles a reader's offer. `screen` is the size at which it will show the video.
pub(super) async fn read(
    local_server: &Rc<LocalServer>,
    head: &RequestHead,
    permit: Permit,
    offer: &RemoteDescription,
    screen: Option<ScreenSize>,
) -> Result<OpenedSession, HttpError> {
    let services = &local_server.server.services;
    services.check_capacity(head.peer).map_err(Refusal::from)?;
    let (record, local) = new_record(local_server, head, &permit, Role::Reader, offer);
    *record.details.screen.lock() = screen;
    let (path, target) = (&permit.path, services.read_target(&permit.path, &permit.query)?);
    let catalog = services.catalog(path);
    let request = ReadOffer { local_server, head, viewer: services.viewer(&permit, record.info()), offer };
    let (stream, current) = if target.rendition.is_some() || catalog.entries.is_empty() {
        (request.negotiate(&target).await?, None)
    } else {
        let (stream, index) = request.first_playable(&catalog, screen).await?;
        // A stream of keyframes tells nothing about the link, and would seem to stall between them.
        (stream, (!asks_for_keyframes(&permit.query)?).then_some(index))
    };
    let video = stream.video();
    let PlayableStream { subscription, mut agreed, reordered } = stream;
    let subscription = request.viewer.list(subscription, &target);
    let tracks = subscription.tracks().clone();
    let languages = offered_languages(&subscription);
    if audio_tracks(&tracks).next().is_some() {
        record.details.audio_path.get_or_init(|| subscription.handle().stream().path().clone());
    }
    let left_out = labels(agreed.left_out.iter().filter_map(|id| tracks.get(*id)));
    if !left_out.is_empty() {
        let hint = hint_if_without_video(&tracks, |id, _| !agreed.left_out.contains(&id));
        info!(%path, session = %head.id, peer = %head.peer, protocol = "WebRTC", hint, "skipping tracks that the client does not support: {left_out}");
    }
    let reader = reader(local_server, &subscription, &tracks, &agreed.negotiated);
    name_sources(&mut agreed.sections, &agreed.negotiated, &reader);
    let subscription = subscription.relying_on(reader.tracks().map(|(id, _)| id));
    let label = |id: &TrackId| Some((*id, tracks.get(*id)?.codec.label().to_lowercase()));
    let mut data: Vec<_> = agreed.data.iter().filter_map(label).collect();
    let mut messages = None;
    if let Some(dates) = FrameDates::of_query(&head.query)
        && negotiate::accept_data_section(offer, &mut agreed)
    {
        // A reader that switches between renditions needs one source that outlasts them.
        let source = if current.is_some() { path.clone() } else { request.viewer.message_path(&subscription) };
        let subscriptions = request.viewer.follow_messages(source, &subscription, local_server.worker.gate());
        messages = Some(Box::new(TimedData::new(subscriptions, local_server.worker.clone(), dates)));
        data.push((TrackId::MESSAGES, timed_data::LABEL.to_owned()));
    }
    let reading = Reading::for_rtp(subscription, &local_server.worker);
    let mut player = Box::new(Player::new(reading, reader, (&agreed.negotiated, &agreed.data), reordered.clone()));
    player.timed_data = messages;
    let begin = |record: &Arc<SessionRecord<Details>>| {
        if let Some((current, video)) = current.zip(video) {
            let (local_server, joined) = (local_server.clone(), tracks);
            let renditions = catalog.entries.into_iter().map(|entry| entry.rendition).collect();
            let session = AdaptiveSession { local_server, permit, renditions, joined, video, reordered };
            player.make_adaptive(session, record.clone(), current);
        }
        InitialActivity::Reading(player, data)
    };
    let opened = open(local_server, record, local, offer, &agreed.sections, begin)?;
    Ok(OpenedSession { left_out, languages, ..opened })
}

/// Refuses a stream with B-frames unless the client accepts them. Browsers display frames in decoding order.
fn reordered(subscription: &Subscription, agreed: &[ReadTrack], head: &RequestHead) -> Result<BFramePolicy, HttpError> {
    if head.takes_reordered || parameter(&head.query, "reordered") == Some("1") {
        return Ok(BFramePolicy::Taken);
    }
    let mut state = BFramePolicy::Refused(Vec::new());
    let has_b_frames = subscription.stream().read_log(|log| {
        // Only the latest publisher counts: the log may begin with a filler, or with the show before it.
        let latest = log.from(0).next_back().map(|entry| entry.publication);
        let own = log.from(0).filter(|entry| Some(entry.publication) == latest);
        let mut sent = own.filter(|entry| agreed.iter().any(|mapping| mapping.track == entry.unit.track));
        sent.any(|entry| state.note(entry).is_none())
    });
    if has_b_frames {
        return Err(HttpError::Unusable(format!(
            "the stream has B-frames, which browsers cannot play over WebRTC; encode without them (x264: \
             bframes=0, tune zerolatency), or add ?reordered=1 to the URL if this client can; {TRANSCODE_HINT}"
        )));
    }
    Ok(BFramePolicy::Refused(Vec::new()))
}

fn reader(
    local_server: &Rc<LocalServer>,
    subscription: &Subscription,
    tracks: &Tracks,
    agreed: &[ReadTrack],
) -> RtpReader {
    let egress = local_server.server.egresses.of(subscription.stream(), tracks, PACKET_BYTES);
    let setup = |id, _: &_| Some((0, agreed.iter().find(|mapping| mapping.track == id)?.format.payload_type));
    RtpReader::with_setup(egress, tracks, subscription.stream().zero(), setup)
}

/// Adds the SSRCs of the outgoing tracks to the answer.
fn name_sources(sections: &mut [LocalSection], agreed: &[ReadTrack], reader: &RtpReader) {
    for (id, track) in reader.tracks() {
        let Some(mapping) = agreed.iter().find(|mapping| mapping.track == id) else { continue };
        let Some(media) = sections.get_mut(mapping.section).and_then(|section| section.media.as_mut()) else {
            continue;
        };
        let repeat = mapping.format.rtx_payload_type.map(|_| rtx_ssrc(track.rtp_stream.ssrc));
        let track_name = format!("track{}", id.0);
        media.source =
            Some(SsrcAttributes { ssrc: track.rtp_stream.ssrc, repeat, cname: CNAME.into(), track: track_name });
    }
}

/// Creates the session's record and the local ICE credentials.
fn new_record(
    local_server: &LocalServer,
    head: &RequestHead,
    permit: &Permit,
    role: Role,
    offer: &RemoteDescription,
) -> (SessionRecord<Details>, IceCredentials) {
    let local = new_credentials();
    let ice = IceSession::new(&local, offer.transport.credentials.clone());
    let details = Details::new(new_secret(&local_server.server), ice, local_server.server.ice_servers.permits());
    let mut record = SessionRecord::new(&KIND, head.peer, details);
    record.id = head.id;
    record.set_user_agent(&head.user_agent);
    record.set_role(Some(role));
    record.grant(permit);
    (record, local)
}

/// Starts the session on this worker and writes its answer.
fn open(
    local_server: &Rc<LocalServer>,
    record: SessionRecord<Details>,
    local: IceCredentials,
    offer: &RemoteDescription,
    sections: &[LocalSection],
    begin: impl FnOnce(&Arc<SessionRecord<Details>>) -> InitialActivity,
) -> Result<OpenedSession, HttpError> {
    let server = &local_server.server;
    let candidates = server.candidates();
    if candidates.is_empty() {
        return Err(HttpError::RetryLater(
            ErrorCode::Unavailable,
            "the node has no address to offer as an ICE candidate".into(),
        ));
    }
    let remote = offer.transport.credentials.clone();
    let entity_tag = entity_tag(&local);
    let is_client = offer.transport.setup == DtlsSetup::Passive;
    let answer = LocalDescription {
        session: Uuid::new_v4().as_u64_pair().1 >> 1,
        credentials: &local,
        is_lite: true,
        fingerprint: server.certificate.fingerprint(),
        setup: if is_client { DtlsSetup::Active } else { DtlsSetup::Passive },
        candidates: &candidates,
        sections,
    }
    .to_string();
    // The limits were checked before the offer was read, but many offers may be read concurrently.
    let registered = register(&server.sessions, record).ok_or_else(full)?;
    let record = registered.clone();
    // A client that lists only private addresses reaches the TURN server from the address that we see.
    record.details.permits.lock().add([record.peer.ip()].iter().chain(&offer.transport.addresses));
    let session = Session::new(SessionParts {
        local_server: local_server.clone(),
        port: local_server.udp.clone(),
        begin: begin(&record),
        record: registered,
        ice: LiteAgent::new(local, Some(remote)),
        dtls: DtlsTransport::new(server.certificate.clone(), offer.transport.fingerprint, is_client),
    });
    spawn_local(DatagramLoop::new(session).run());
    Ok(OpenedSession { record, answer, entity_tag, left_out: String::new(), languages: Vec::new() })
}

/// The error for a session that would exceed the limits.
pub(super) fn full() -> HttpError {
    HttpError::RetryLater(ErrorCode::Unavailable, "too many WebRTC sessions on this node".into())
}
