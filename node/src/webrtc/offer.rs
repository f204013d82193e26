//! An offer becomes a session and its answer.

use std::rc::Rc;
use std::sync::Arc;

use tracing::info;
use uuid::Uuid;
use weft_cluster::path::PublishError;
use weft_cluster::stream::{Join, Start, Times};
use weft_cluster::{Fabric, Publication, Subscription};
use weft_proto::id::PathName;
use weft_proto::media::{TrackId, Tracks};
use weft_proto::query::parameter;
use weft_proto::webrtc::answer::{Source, Written, WrittenSection};
use weft_proto::webrtc::description::{Credentials, Description, Setup};
use weft_proto::webrtc::ice::LiteAgent;
use weft_proto::webrtc::negotiate::{self, PublishLine, ReadLine};

use super::CNAME;
use super::activity::{labels, tracks_of};
use super::ice_session::{IceSession, entity_tag};
use super::line::repeat_ssrc;
use super::playing::{Playing, Reordered};
use super::record::{Details, KIND, register};
use super::request::Asking;
use super::respond::Failure;
use super::secure::Secure;
use super::server::LocalServer;
use super::session::{Begin, Parts, Session};
use super::ways::new_credentials;
use crate::egress::rtp_reader::{ReaderTrack, RtpReader};
use crate::session::permit::{Permit, Refusal, Role, standby_rank};
use crate::session::reading::Reading;
use crate::session::record::SessionRecord;

/// Bytes of an RTP packet before it is protected: what browsers send themselves, and what passes every tunnel.
const PACKET_BYTES: usize = 1_200;

/// Bytes a second of the burst that a reader begins with.
const BURST_BYTES_PER_SECOND: u32 = 8 << 20;

/// What is to be published once there is a way.
pub(super) struct Wanted {
    path: PathName,
    standby: Option<std::num::NonZeroU8>,
    pub(super) lines: Vec<PublishLine>,
}

impl Wanted {
    /// Publishes.
    pub(super) async fn publish(&self, fabric: &Fabric, record: &SessionRecord) -> Result<Publication, PublishError> {
        let tracks = tracks_of(self.lines.iter().map(|line| &line.track)).ok_or(PublishError::Unavailable)?;
        fabric.publish_as(self.path.clone(), record.info(), tracks, self.standby).await
    }
}

/// A session that was opened.
pub(super) struct Opened {
    pub(super) record: Arc<SessionRecord<Details>>,
    /// The description that answers the offer.
    pub(super) answer: String,
    /// Names its ICE session.
    pub(super) entity_tag: String,
    /// The codecs that the stream has and this client does not take, for people; empty where it takes all.
    pub(super) left_out: String,
}

/// A publisher's offer: the session and its answer.
pub(super) fn publish(
    site: &Rc<LocalServer>,
    asking: &Asking,
    permit: Permit,
    offer: &Description,
) -> Result<Opened, Failure> {
    let standby = standby_rank(&asking.query)?;
    let (record, local) = new_record(site, asking, &permit, Role::Publisher, offer);
    let fabric = &site.server.services.fabric;
    fabric.may_publish(&permit.path, &record.info().identity, standby.is_some()).map_err(Refusal::from)?;
    let agreed = negotiate::publishing(offer);
    if agreed.lines.is_empty() {
        return Err(Failure::Unusable(
            "the offer has no supported codec: H.264, H.265, AV1, VP8, VP9, Opus, G.711, G.722 or L16".into(),
        ));
    }
    let wanted = Box::new(Wanted { path: permit.path, standby, lines: agreed.lines });
    open(site, record, local, offer, &agreed.sections, Begin::Publishing(wanted))
}

/// A reader's offer: the session and its answer.
pub(super) async fn read(
    site: &Rc<LocalServer>,
    asking: &Asking,
    permit: Permit,
    offer: &Description,
) -> Result<Opened, Failure> {
    let fabric = &site.server.services.fabric;
    let (record, local) = new_record(site, asking, &permit, Role::Reader, offer);
    let path = permit.path;
    let join = Join { from: Start::NewestGroup, times: Times::Squeezed, pace: Some(BURST_BYTES_PER_SECOND) };
    let subscribed = fabric.subscribe(path.clone(), record.info(), join, site.worker.gate()).await;
    let subscription = subscribed.map_err(Refusal::from)?;
    let tracks = subscription.tracks().clone();
    let mut agreed = negotiate::reading(offer, &tracks);
    if agreed.lines.is_empty() && agreed.data.is_empty() {
        return Err(Failure::Unusable(format!(
            "the client offers no codec that the stream has: {}",
            labels(tracks.iter().map(|(_, track)| track))
        )));
    }
    let reordered = reordered(&subscription, &agreed.lines, asking)?;
    let left_out = labels(agreed.left_out.iter().filter_map(|id| tracks.get(*id)));
    if !left_out.is_empty() {
        info!(%path, peer = %asking.peer, protocol = "WebRTC", "skipping tracks that the client does not support: {left_out}");
    }
    let reader = reader(site, &subscription, &tracks, &agreed.lines);
    name_sources(&mut agreed.sections, &agreed.lines, &reader);
    let subscription = subscription.relying_on(reader.tracks().map(|(id, _)| id));
    let playing =
        Playing::new(Reading::new(subscription, &site.worker), reader, (&agreed.lines, &agreed.data), reordered);
    let label = |id: &TrackId| Some((*id, tracks.get(*id)?.codec.label().to_lowercase()));
    let data = agreed.data.iter().filter_map(label).collect();
    let begin = Begin::Reading(Box::new(playing), data);
    let opened = open(site, record, local, offer, &agreed.sections, begin)?;
    Ok(Opened { left_out, ..opened })
}

/// Browsers show pictures in the order in which they are decoded.
fn reordered(subscription: &Subscription, agreed: &[ReadLine], asking: &Asking) -> Result<Reordered, Failure> {
    if asking.takes_reordered || parameter(&asking.query, "reordered") == Some("1") {
        return Ok(Reordered::Taken);
    }
    let (mut kept, mut state) = (Vec::new(), Reordered::Refused(Vec::new()));
    subscription.peek(&mut kept);
    for delivery in kept.iter().filter(|delivery| agreed.iter().any(|line| line.track == delivery.entry.unit.track)) {
        state.note(delivery).ok_or_else(|| {
            Failure::Unusable(
                "the stream has B-frames, which browsers cannot play over WebRTC; encode without them (x264: \
                 bframes=0, tune zerolatency), or add ?reordered=1 to the URL if this client can"
                    .into(),
            )
        })?;
    }
    Ok(Reordered::Refused(Vec::new()))
}

fn reader(site: &Rc<LocalServer>, subscription: &Subscription, tracks: &Tracks, agreed: &[ReadLine]) -> RtpReader {
    let egress = site.server.egresses.of(subscription.stream(), tracks, PACKET_BYTES);
    let lines = egress.lines_of(tracks);
    let track = |((id, track), line): ((TrackId, &weft_proto::media::Track), Option<crate::egress::rtp::Line>)| {
        let agreed = agreed.iter().find(|line| line.track == id)?;
        Some(ReaderTrack {
            channel: 0,
            payload_type: agreed.format.payload_type,
            rate: track.clock_rate,
            line: line?,
            next_sequence: None,
            packets: 0,
            octets: 0,
        })
    };
    let reader_tracks = tracks.iter().zip(lines).map(track).collect();
    RtpReader::new(egress, tracks.clone(), reader_tracks, subscription.stream().born_wall())
}

/// Says in the answer what is sent.
fn name_sources(sections: &mut [WrittenSection], agreed: &[ReadLine], reader: &RtpReader) {
    for (id, track) in reader.tracks() {
        let Some(line) = agreed.iter().find(|line| line.track == id) else { continue };
        let Some(media) = sections.get_mut(line.section).and_then(|section| section.media.as_mut()) else { continue };
        let repeat = line.format.repeat_type.map(|_| repeat_ssrc(track.line.ssrc));
        let track_name = format!("track{}", id.0);
        media.source = Some(Source { ssrc: track.line.ssrc, repeat, cname: CNAME.into(), track: track_name });
    }
}

/// The record of a session that may come of an offer, and this end's ICE credentials.
fn new_record(
    site: &LocalServer,
    asking: &Asking,
    permit: &Permit,
    role: Role,
    offer: &Description,
) -> (SessionRecord<Details>, Credentials) {
    let local = new_credentials();
    let ice = IceSession::new(&local, offer.transport.credentials.clone());
    let record = SessionRecord::new(&KIND, asking.peer, Details::new(ice, site.server.ice_servers.permits()));
    record.set_user_agent(&asking.user_agent);
    record.set_role(Some(role));
    record.grant(permit);
    (record, local)
}

/// Starts the session on this worker and writes its answer.
fn open(
    site: &Rc<LocalServer>,
    record: SessionRecord<Details>,
    local: Credentials,
    offer: &Description,
    sections: &[WrittenSection],
    begin: Begin,
) -> Result<Opened, Failure> {
    let server = &site.server;
    let candidates = server.candidates();
    if candidates.is_empty() {
        return Err(Failure::Later("the node has no address to offer as an ICE candidate".into()));
    }
    let remote = offer.transport.credentials.clone();
    let entity_tag = entity_tag(&local);
    let is_client = offer.transport.setup == Setup::Passive;
    let answer = Written {
        session: Uuid::new_v4().as_u64_pair().1 >> 1,
        credentials: &local,
        is_lite: true,
        fingerprint: server.certificate.fingerprint(),
        setup: if is_client { Setup::Active } else { Setup::Passive },
        candidates: &candidates,
        sections,
    }
    .to_string();
    // It was asked before the description was read; many may have been read at once.
    let registered = register(&server.sessions, record).ok_or_else(full)?;
    let record = registered.clone();
    // Who names no address but that of its own network is seen as it is seen here.
    record.details.permits.lock().add([record.peer.ip()].iter().chain(&offer.transport.addresses));
    let session = Session::new(Parts {
        site: site.clone(),
        port: site.udp.clone(),
        begin,
        record: registered,
        ice: LiteAgent::new(local, Some(remote)),
        secure: Secure::new(server.certificate.clone(), offer.transport.fingerprint, is_client),
    });
    actix_rt::spawn(session.run());
    Ok(Opened { record, answer, entity_tag, left_out: String::new() })
}

/// The answer to who would be one too many.
pub(super) fn full() -> Failure {
    Failure::Later("too many WebRTC sessions on this node".into())
}
