//! Accepts or rejects a call: first the permit, then the passphrase, then the fabric.

use std::fmt::Display;
use std::time::Duration;

use tracing::info;
use weft_cluster::stream::Join;
use weft_cluster::{PublishError, SubscribeError, Subscription, TrackTolerance};
use weft_config::KeySet;
use weft_media::egress::reader_start::ClientLibrary;
use weft_media::ingress::ts::TsIngress;
use weft_proto::srt::{BandwidthOptions, Rejection, SrtDirection, SrtStreamId};
use weft_proto::ts::carries;
use weft_serve::auth::{AuthError, Credentials};
use weft_serve::data::DataForms;
use weft_serve::session::SessionEnd;
use weft_serve::session::permit::{Permit, PermitRequest, Refusal, Role, standby_rank};
use weft_serve::session::reading::Reading;
use weft_serve::view::{hint_if_without_video, with_transcode_hint};

use super::api::KIND;
use super::budget::BufferShare;
use super::config;
use super::crypto::AwsLcCrypto;
use super::session::{Activity, Player, Publisher, Session};

/// A reader whose stream is still starting is accepted after this time, because callers give up after 3 s.
const ACCEPT_ANYWAY_AFTER: Duration = Duration::from_millis(1_500);

impl Session {
    /// Requests the permit that the stream id needs.
    pub(super) fn authorize(&mut self, id: SrtStreamId) {
        let role = if id.is_publisher { Role::Publisher } else { Role::Reader };
        let (services, peer, session_id) = (self.flow.services.clone(), self.record.peer, Some(self.record.id));
        self.requested = (role, services.loggable_path(role, &id.path).to_owned());
        let permit = async move {
            if role == Role::Reader {
                services.check_capacity(peer)?;
            }
            let (path, query, protocol) = (&*id.path, &*id.query, KIND.protocol);
            let credentials = id.credentials.as_ref().map(Credentials::from);
            let request = PermitRequest {
                role,
                path,
                query,
                protocol,
                peer,
                credentials,
                id: session_id,
                user_agent: "",
                needs_login: false,
            };
            services.permit(request).await
        };
        self.flow.defer(permit, |session, permit| match permit {
            Ok(permit) => session.on_permit(permit),
            Err(refusal) => Err(session.refuse(&refusal)),
        });
    }

    fn on_permit(&mut self, permit: Permit) -> Result<(), SessionEnd> {
        let (config, is_reader) = (self.flow.services.config.load_full(), self.requested.0 == Role::Reader);
        let Some((_, path)) = config.path(&permit.path) else {
            return Err(self.refuse(&SubscribeError::NotConfigured.into()));
        };
        let direction = if is_reader { SrtDirection::Send } else { SrtDirection::Receive };
        let options = config::link_options(&path.protocol_keys, direction, config.udp_max_payload_size);
        let link = self.call.accept(&options, self.route.socket_id, &AwsLcCrypto, self.flow.now());
        self.link = Some(link.map_err(|rejection| match rejection {
            Rejection::UNSECURE if options.passphrase.is_empty() => {
                self.reject(rejection, "the client uses a passphrase, but the path has none")
            }
            Rejection::UNSECURE => self.reject(rejection, "the path requires a passphrase"),
            _ => self.reject(rejection, rejection),
        })?);
        self.idle_timeout = config::idle_timeout(&path.protocol_keys, config.read_timeout);
        self.record.grant(&permit);
        if is_reader {
            let given = BandwidthOptions::parse(&permit.query);
            let given = given.map_err(|error| self.reject(Rejection::BAD_REQUEST, error))?;
            if let Some(link) = &mut self.link {
                link.set_bandwidth(config::bandwidth(&path.protocol_keys, given));
            }
            self.subscribe(permit);
            return Ok(());
        }
        self.start_publishing(permit, &path.protocol_keys).map_err(|refusal| self.refuse(&refusal))
    }

    fn start_publishing(&mut self, permit: Permit, keys: &KeySet) -> Result<(), Refusal> {
        let standby = standby_rank(&permit.query)?;
        self.flow.services.fabric.may_publish(&permit.path, &self.record.info().identity, standby.is_some())?;
        let ingress = TsIngress::new(permit.path.clone(), keys, self.flow.now());
        let share = BufferShare::new(self.server.buffered.clone());
        let publisher = Publisher { path: permit.path, standby, ingress, is_claiming: false, share };
        self.activity = Activity::Publishing(Box::new(publisher));
        self.record.set_role(Some(Role::Publisher));
        self.accept();
        Ok(())
    }

    fn subscribe(&mut self, permit: Permit) {
        let join = READER_JOIN;
        let (services, info, worker) = (self.flow.services.clone(), self.record.info(), self.worker.clone());
        let peer = self.record.peer;
        let subscription = async move {
            services.check_capacity(peer)?;
            let viewer = services.viewer(&permit, info);
            let subscription = viewer.subscribe((join, worker.gate()), |track| carries(&track.codec)).await?;
            Ok::<_, Refusal>((subscription, viewer.data_forms()))
        };
        self.accept_at = Some(self.flow.now().after(ACCEPT_ANYWAY_AFTER));
        self.flow.defer(subscription, |session, subscription| {
            let playing = subscription.and_then(|(subscription, forms)| session.start_playing(subscription, forms));
            playing.map_err(|refusal| session.refuse(&refusal))
        });
    }

    fn start_playing(&mut self, subscription: Subscription, forms: DataForms) -> Result<(), Refusal> {
        let tracks = subscription.tracks().clone();
        let (taken, left_out): (Vec<_>, Vec<_>) = tracks.iter().partition(|(_, track)| carries(&track.codec));
        let left_out = left_out.iter().map(|(_, track)| track.codec.label()).collect::<Vec<_>>().join(", ");
        if taken.is_empty() {
            return Err(Refusal::Unsupported(with_transcode_hint(
                format!("MPEG-TS carries none of the codecs ({left_out})"),
                &tracks,
            )));
        }
        let (path, session, peer) = (subscription.stream().path(), self.record.id, self.record.peer);
        info!(%path, %session, %peer, protocol = KIND.protocol, user = self.record.user(), "reader joined");
        if !left_out.is_empty() {
            let hint = hint_if_without_video(&tracks, |_, track| carries(&track.codec));
            info!(%path, %session, %peer, tracks = left_out, hint, "skipping tracks that the reader cannot receive");
        }
        let muxed = self.server.egresses.reader(subscription.stream(), forms.in_transport_stream());
        let subscription = subscription.relying_on(taken.iter().map(|(id, _)| *id));
        let reading = Reading::new(subscription.tolerating(TrackTolerance::Codec), &self.worker);
        self.activity = Activity::Playing(Box::new(Player { reading, muxed }));
        self.record.set_role(Some(Role::Reader));
        self.accept();
        Ok(())
    }

    /// Logs a refusal and ends the session with the matching code.
    pub(super) fn refuse(&mut self, refusal: &Refusal) -> SessionEnd {
        self.reject(rejection_of(refusal), refusal)
    }

    fn reject(&mut self, rejection: Rejection, why: impl Display) -> SessionEnd {
        self.record.log_refusal(self.requested.0.as_str(), &self.requested.1, why);
        self.rejection = rejection;
        SessionEnd::Refused
    }
}

/// SRT clients do not name their library, and most use libavformat. The connection paces the cached group.
const READER_JOIN: Join = ClientLibrary::Libavformat.join(None);

const fn rejection_of(refusal: &Refusal) -> Rejection {
    match refusal {
        Refusal::InvalidPath(_) | Refusal::Malformed(_) => Rejection::BAD_REQUEST,
        Refusal::Auth(AuthError::Forbidden | AuthError::MalformedPermission | AuthError::Denied) => {
            Rejection::FORBIDDEN
        }
        Refusal::Auth(error) if !error.is_temporary() => Rejection::UNAUTHORIZED,
        Refusal::Auth(AuthError::Throttled | AuthError::Busy)
        | Refusal::Subscribe(SubscribeError::TooManyReaders | SubscribeError::NodeFull) => Rejection::OVERLOAD,
        Refusal::Publish(PublishError::AlreadyPublished | PublishError::PublishedElsewhere | PublishError::Pulled) => {
            Rejection::CONFLICT
        }
        Refusal::Publish(PublishError::NotConfigured)
        | Refusal::Subscribe(SubscribeError::NoStream | SubscribeError::NotConfigured) => Rejection::NOT_FOUND,
        Refusal::Unsupported(_) | Refusal::Publish(PublishError::NoRandomAccess(_)) => Rejection::UNSUPPORTED_MEDIA,
        Refusal::Publish(PublishError::PoolNode) => Rejection::BAD_MODE,
        Refusal::Auth(_) | Refusal::Publish(_) | Refusal::Subscribe(_) => Rejection::UNAVAILABLE,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use weft_cluster::stream::{Cursor, Entry, Log, LogLimits, StartLimits};
    use weft_proto::id::{Epoch, Position};
    use weft_proto::media::{Codec, H264Config, OpusConfig, Payload, Track, TrackId, Tracks, Unit};
    use weft_proto::time::{ClockRate, Now};

    use super::*;

    /// Appends a video frame of 40 ms, and audio that is 100 ms ahead of it. A group has 50 frames.
    fn push_frame(log: &mut Log, tracks: &Tracks, frame: u64) {
        for (track, lead_micros) in [(0, 0), (1, 100_000)] {
            let dts_micros = frame as i64 * 40_000 + lead_micros;
            let dts = ClockRate::VIDEO.from_micros(dts_micros);
            let group_start = track == 0 && frame.is_multiple_of(50);
            let unit = Unit {
                track: TrackId(track),
                pts: dts,
                dts,
                captured: None,
                random_access: group_start || track == 1,
                discardable: false,
                marker: false,
                payload: Payload::single(vec![0].into()),
            };
            log.push(Arc::new(Entry {
                position: Position { epoch: Epoch(1), seq: log.head() },
                unit,
                dts_micros,
                arrived: Now::from_micros(frame * 40_000),
                marks: None,
                group_start,
                group: frame / 50 * 100,
                generation: 0,
                publication: 0,
                date: Default::default(),
                missed: false,
                omitted_bytes: 0,
                is_relayed: false,
                tracks: tracks.clone(),
            }));
        }
    }

    #[test]
    fn joining_late_in_a_group_loses_no_frame() {
        let codecs = [Codec::H264(H264Config::default()), Codec::Opus(OpusConfig { channels: 2 })];
        let tracks = Tracks::new(codecs.map(|codec| Track { codec, clock_rate: ClockRate::VIDEO }).into()).unwrap();
        let mut log = Log::new(LogLimits::default());
        let mut cursor = Cursor::new(READER_JOIN, StartLimits::default());
        let mut delivered = Vec::new();
        for frame in 0..60 {
            push_frame(&mut log, &tracks, frame);
            let mut has_more = frame >= 49;
            while has_more {
                let mut batch = Vec::new();
                has_more = cursor.read(&log, Now::from_micros(frame * 40_000), None, &mut batch).more;
                delivered.append(&mut batch);
            }
        }
        assert_eq!(delivered.iter().filter(|delivery| delivery.is_dependent()).count(), 60);
    }
}
