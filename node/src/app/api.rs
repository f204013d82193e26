//! Implements the API's backend on top of the fabric and the servers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use weft_admin::api::{
    ApiFuture, ApiSource, CodecProps, ConversionInfo, DataStatus, DrainCommand, DrainView, NodeInfo, PathInfo, PeerRef,
    ReaderRef, Readiness, RelayRef, RenditionStatus, StandbyRef, Timestamp, TrackInfo,
};
use weft_cluster::fitness::{Task, Unfit};
use weft_cluster::membership::{Cluster, MemberStatus};
use weft_cluster::ownership::NodeId;
use weft_cluster::path::NodeReadings;
use weft_cluster::stream::MessageRate;
use weft_cluster::{Fabric, PathDescription, Policy as _, SessionDescription, StandbyDescription};
use weft_config::PathSource;
use weft_config::policy::ConfigPolicy;
use weft_config::renditions::VideoRendition;
use weft_media::convert::{ConversionSpec, ConversionStatus, source_track};
use weft_media::transcode::EncoderStatus;
use weft_proto::bitstream::{CodecProp, codec_props};
use weft_proto::id::PathName;
use weft_proto::media::Codec;
use weft_proto::time::WallClock;
use weft_recording::Recording;
use weft_serve::forward::{ForwardRegistry, ForwardView};
use weft_serve::http::HealthProbes;
use weft_serve::pull::SourceRegistry;
use weft_serve::session::Services;
use weft_serve::session::registry::Collection;

use super::drain::Drain;
use super::moves::SourceMoves;
use super::problems::links;
use super::problems::members::Members;

/// This node's [`ApiSource`].
pub(super) struct NodeApi {
    pub(super) fabric: Fabric,
    pub(super) services: Arc<Services>,
    cluster: Cluster,
    sources: SourceRegistry,
    pub(super) forwards: ForwardRegistry,
    policy: Arc<ConfigPolicy>,
    recording: Arc<Recording>,
    drain: Drain,
    moves: Arc<SourceMoves>,
    collections: Vec<Collection>,
    started: SystemTime,
    since: Instant,
    /// Whether the node has ever been ready.
    settled: AtomicBool,
}

/// How long a new node reports "not ready" while the voters are being reassigned. The reassignment may never happen.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);

impl NodeApi {
    pub(super) fn new(
        (services, recording): (&Arc<Services>, Arc<Recording>),
        cluster: Cluster,
        sources: SourceRegistry,
        forwards: ForwardRegistry,
        policy: Arc<ConfigPolicy>,
        moves: Arc<SourceMoves>,
        collections: Vec<Collection>,
    ) -> Self {
        let drain = Drain::new(services.fabric.clone(), cluster.clone(), moves.is_draining.clone());
        Self {
            fabric: services.fabric.clone(),
            services: services.clone(),
            cluster,
            sources,
            forwards,
            policy,
            drain,
            moves,
            recording,
            collections,
            started: SystemTime::now(),
            since: Instant::now(),
            settled: AtomicBool::new(false),
        }
    }

    /// Makes the media ports report the same readiness as the API.
    pub(super) fn report_readiness(self: &Arc<Self>, probes: &HealthProbes) {
        let api = self.clone();
        probes.check_with(move || {
            let api = api.clone();
            async move { !matches!(api.readiness().await, Readiness::NotReady(_)) }.boxed()
        });
    }

    /// Whether a drain or a shutdown has begun.
    pub(super) fn has_begun_drain(&self) -> bool {
        self.drain.has_begun()
    }

    /// Returns a node's label.
    fn label(&self, node: NodeId) -> String {
        let state = self.cluster.state().read();
        state.members().get(node).map_or_else(|| node.to_string(), |member| member.facts.name.clone())
    }

    fn conversions_of(&self, path: &PathName) -> Vec<ConversionInfo> {
        let Some(stream) = self.fabric.stream(path) else { return Vec::new() };
        let info = |(spec, status): (ConversionSpec, ConversionStatus)| {
            Some(ConversionInfo {
                from: source_track(spec, &stream.tracks()?)?.1.codec.label(),
                to: spec.target.label(),
                node: self.fabric.node().to_owned(),
                converting: status.is_running,
                readers: status.readers,
            })
        };
        self.services.conversions.status_of(&stream).into_iter().filter_map(info).collect()
    }

    fn renditions_of(&self, path: &PathName) -> Vec<RenditionStatus> {
        let status = |VideoRendition { name, path: carrier, track, profile }| RenditionStatus {
            transcoder: profile.and_then(|_| self.services.transcoders.status(&carrier)),
            readers: self.services.renditions.readers(path, &name),
            name,
            path: carrier.to_string(),
            track: track + 1,
        };
        self.policy.config.load().renditions(path).into_iter().map(status).collect()
    }

    fn reader_refs(&self, sessions: &[SessionDescription]) -> Vec<ReaderRef> {
        let reader = |session: &SessionDescription| ReaderRef {
            kind: session.kind,
            id: session.id.clone(),
            node: self.fabric.node().to_owned(),
        };
        sessions.iter().map(reader).collect()
    }

    fn path_info(&self, path: &PathDescription) -> PathInfo {
        let here = self.fabric.node();
        let relay = |to: &NodeId| RelayRef { from: here.to_owned(), to: self.label(*to) };
        let peer = |session: &SessionDescription| PeerRef { kind: session.kind, id: session.id.clone() };
        let standby = |standby: &StandbyDescription| StandbyRef {
            kind: standby.session.kind,
            id: standby.session.id.clone(),
            node: here.to_owned(),
            rank: standby.rank,
            ready: standby.ready,
        };
        let takeover = self.fabric.last_takeover(&path.name);
        PathInfo {
            name: path.name.to_string(),
            conf_name: path.conf_name.clone(),
            is_disabled: self.is_disabled(&path.name),
            available: self.available_since(path).map(timestamp),
            online: path.online_since.map(timestamp),
            source: path.publisher.as_ref().map(peer).or_else(|| self.pulled(&path.name)),
            tracks: path
                .tracks
                .iter()
                .flat_map(|tracks| tracks.iter())
                .map(|(_, track)| track_info(&track.codec))
                .collect(),
            readers: self.reader_refs(&path.readers),
            relays: path.relays.iter().map(relay).collect(),
            standbys: path.standbys.iter().map(standby).collect(),
            conversions: self.conversions_of(&path.name),
            renditions: self.renditions_of(&path.name),
            forward_count: self.forward_count(&path.name),
            data: path.messages.iter().map(data_status).collect(),
            takeovers: path.takeovers,
            seamless_takeover: takeover.map(|takeover| takeover.is_ok()),
            takeover_reason: takeover.and_then(Result::err).map(|reason| reason.to_string()),
            inbound_bytes: path.inbound_bytes,
            outbound_bytes: path.outbound_bytes,
            inbound_frames_in_error: path.inbound_units_in_error,
            trouble: self.failure(&path.name),
            record_state: self.recording.recorder(&path.name),
            camera_events: self.sources.events(&path.name),
            node: path.node.clone(),
        }
    }
}

impl NodeApi {
    /// When `runOnAvailable` began, if that state holds. With a filler it lasts across publishers.
    fn available_since(&self, path: &PathDescription) -> Option<WallClock> {
        if self.policy.config.load().has_filler(&path.name) {
            return path.tracks.is_some().then_some(path.available_since);
        }
        path.online_since.filter(|_| self.fabric.is_available(&path.name))
    }

    /// Returns the path's configured source, whether or not it is connected, as MediaMTX does.
    fn pulled(&self, path: &PathName) -> Option<PeerRef> {
        if self.policy.config.load().path(path)?.1.source == PathSource::Redirect {
            return Some(PeerRef { kind: "redirect", id: String::new() });
        }
        Some(PeerRef { kind: self.source_kind(path)?, id: String::new() })
    }

    /// Describes a path that is not live on this node. Its renditions may have viewers here.
    fn idle(&self, name: &PathName) -> PathInfo {
        PathInfo {
            name: name.to_string(),
            conf_name: self.policy.config.load().path(name).map(|(entry, _)| entry.to_owned()).unwrap_or_default(),
            is_disabled: self.is_disabled(name),
            available: None,
            online: None,
            source: self.pulled(name),
            tracks: Vec::new(),
            readers: self.reader_refs(&self.fabric.seated_viewers(name)),
            relays: Vec::new(),
            standbys: Vec::new(),
            conversions: Vec::new(),
            renditions: self.renditions_of(name),
            forward_count: self.forward_count(name),
            takeovers: 0,
            seamless_takeover: None,
            takeover_reason: None,
            data: Vec::new(),
            inbound_bytes: 0,
            outbound_bytes: self.fabric.sent_earlier(name),
            inbound_frames_in_error: 0,
            trouble: self.failure(name),
            record_state: self.recording.recorder(name),
            camera_events: None,
            node: String::new(),
        }
    }

    fn forward_count(&self, path: &PathName) -> usize {
        self.policy.config.load().path(path).map_or(0, |(_, config)| config.forward.destinations.len())
    }

    fn is_disabled(&self, path: &PathName) -> bool {
        self.policy.config.load().path(path).is_some_and(|(_, config)| config.is_disabled)
    }

    fn failure(&self, path: &PathName) -> Option<(String, Timestamp)> {
        self.sources.failure(path).map(|failure| (failure.reason, Timestamp(failure.since)))
    }
}

impl ApiSource for NodeApi {
    fn info(&self) -> NodeInfo {
        let version = format!("v{}", env!("CARGO_PKG_VERSION"));
        let node = self.fabric.node().to_owned();
        let matched_release = self.policy.config.load().compatibility.matched_release;
        NodeInfo { node, version, matched_release, started: Timestamp(self.started), uptime: self.since.elapsed() }
    }

    fn encoder(&self) -> EncoderStatus {
        self.services.transcoders.encoder_status()
    }

    fn readiness(&self) -> BoxFuture<'_, Readiness> {
        async {
            if self.drain.has_begun() {
                return Readiness::NotReady("draining".into());
            }
            if let Some(refusal) = self.cluster.own_refusal().await {
                return Readiness::NotReady(refusal.to_string());
            }
            let relays = self.cluster.fitness().check(&self.cluster.state().read(), self.cluster.id(), Task::Relay);
            if let Err(unfit @ Unfit::CannotRelay) = relays {
                return Readiness::NotReady(format!("this node {unfit}: open its relay port, see `weft problems`"));
            }
            match self.cluster.status().await {
                Some(MemberStatus { quorum: true, behind: Some(entries), .. }) => {
                    Readiness::NotReady(format!("catching up: the log is behind the leader's by {entries} entries"))
                }
                Some(status) if status.quorum && !status.is_up => {
                    Readiness::NotReady("catching up with the cluster".into())
                }
                Some(status) if status.quorum => {
                    // Rolling restarts check this before stopping the next node. Later voter changes are ignored.
                    let is_new = !self.settled.load(Ordering::Relaxed) && self.since.elapsed() < SETTLE_TIMEOUT;
                    if is_new && status.is_settling(self.cluster.id()) {
                        return Readiness::NotReady("waiting to become a voter or to replace a dead node".into());
                    }
                    if is_new && self.cluster.identity().is_some() && self.cluster.state().read().revision() == 0 {
                        return Readiness::NotReady("the cluster is choosing its first configuration".into());
                    }
                    self.settled.store(true, Ordering::Relaxed);
                    let members = Members { status: &status, me: self.cluster.id(), name: self.fabric.node() };
                    let warnings = links::unreadable(&members);
                    if warnings.is_empty() { Readiness::Ready } else { Readiness::Impaired(warnings) }
                }
                Some(status) => Readiness::NotReady(match status.raft_status.stalled {
                    Some(why) => format!("{why}: streams continue, new publishers have to wait"),
                    None => "no quorum: streams continue, new publishers have to wait".into(),
                }),
                None => Readiness::NotReady("this node no longer takes part in the cluster".into()),
            }
        }
        .boxed()
    }

    fn path_names(&self) -> ApiFuture<'_, Vec<String>> {
        ready(Ok(self.fabric.names().iter().map(ToString::to_string).collect())).boxed()
    }

    fn path(&self, name: PathName) -> ApiFuture<'_, Option<PathInfo>> {
        let described = self.fabric.describe(&name).map(|path| self.path_info(&path));
        let is_known = || {
            self.policy.config.load().paths.has_name(&name)
                || !self.fabric.seated_viewers(&name).is_empty()
                || self.fabric.sent_earlier(&name) > 0
        };
        ready(Ok(described.or_else(|| is_known().then(|| self.idle(&name))))).boxed()
    }

    fn show_totals(&self, name: &PathName, readings: &NodeReadings<'_>) -> Option<(u64, u64)> {
        self.fabric.show_totals(name, readings)
    }

    fn unused_path(&self, name: &PathName) -> Option<PathInfo> {
        Some(self.idle(name))
    }

    fn source_kind(&self, path: &PathName) -> Option<&'static str> {
        self.policy.path(path)?.source.filter(|source| !source.is_hosted()).map(|source| source.kind)
    }

    fn configured_paths(&self) -> Vec<String> {
        self.policy.named().iter().map(ToString::to_string).collect()
    }

    fn idle_forwards(&self, path: &PathName) -> Vec<ForwardView> {
        let config = self.policy.config.load();
        config.path(path).map(|(_, config)| self.forwards.idle(path, &config.forward.destinations)).unwrap_or_default()
    }

    fn take_source(&self, path: &PathName, is_pinned: bool) -> bool {
        self.moves.start_taking(path, is_pinned)
    }

    fn collections(&self) -> &[Collection] {
        &self.collections
    }

    fn drain(&self, request: DrainCommand) -> ApiFuture<'_, DrainView> {
        ready(Ok(self.drain.handle(request, self.policy.config.load().drain_delay))).boxed()
    }
}

fn data_status(rate: &MessageRate) -> DataStatus {
    DataStatus {
        name: rate.name.clone(),
        messages: rate.messages,
        messages_dropped: rate.dropped,
        messages_per_second: rate.messages_per_second,
        bytes_per_second: rate.bytes_per_second,
    }
}

fn track_info(codec: &Codec) -> TrackInfo {
    TrackInfo { codec: codec.label(), codec_props: props(codec) }
}

fn props(codec: &Codec) -> Option<CodecProps> {
    let props = codec_props(codec);
    let number = |name: &str| {
        props.iter().find_map(|(key, value)| match value {
            CodecProp::Number(number) if *key == name => Some(*number),
            _ => None,
        })
    };
    let text = |name: &str| {
        props.iter().find_map(|(key, value)| match value {
            CodecProp::Text(text) if *key == name => Some(text.to_string()),
            _ => None,
        })
    };
    let small = |name: &str| number(name).map(|value| value as u8);
    Some(match codec {
        Codec::H264(_) | Codec::H265(_) => CodecProps::H26x {
            width: number("width")?,
            height: number("height")?,
            profile: text("profile")?,
            level: text("level")?,
        },
        Codec::Av1(_) => CodecProps::Av1 {
            width: number("width")?,
            height: number("height")?,
            profile: small("profile")?,
            level: small("level")?,
            tier: small("tier")?,
        },
        Codec::Vp9(_) => CodecProps::Vp9 { profile: small("profile")? },
        Codec::Opus(opus) => CodecProps::Opus { channel_count: opus.channels },
        Codec::Aac(aac) => CodecProps::Audio { sample_rate: aac.sample_rate, channel_count: aac.channels },
        Codec::Ac3(ac3) => CodecProps::Audio { sample_rate: ac3.sample_rate, channel_count: ac3.channels },
        Codec::G711(law, layout) => CodecProps::G711 {
            mu_law: *law == weft_proto::media::G711Law::Mu,
            sample_rate: layout.sample_rate,
            channel_count: layout.channels,
        },
        Codec::Lpcm(lpcm) => {
            CodecProps::Lpcm { bit_depth: lpcm.bit_depth, sample_rate: lpcm.sample_rate, channel_count: lpcm.channels }
        }
        Codec::Vp8(_) | Codec::MpegAudio(_) | Codec::Flac(_) | Codec::Opaque(_) => return None,
    })
}

fn timestamp(at: WallClock) -> Timestamp {
    let micros = u64::try_from(at.unix_micros()).unwrap_or(0);
    Timestamp(SystemTime::UNIX_EPOCH + Duration::from_micros(micros))
}
