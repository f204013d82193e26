//! The configuration as the rest of the node uses it: typed, complete, checked.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::HeaderName;
use weft_cluster::stream::StartMode;
use weft_proto::id::PathName;
use weft_proto::media::marks::Cadence;

use super::acme::AcmeConfig;
use super::auth::AuthConfig;
use super::balance::BalanceConfig;
use super::filler::FillerConfig;
use super::forward::ForwardConfig;
use super::hooks::{HookConfig, HookKind, PathHooks};
use super::http_server::HttpServerConfig;
use super::paths::Paths;
use super::record::RecordConfig;
use super::redirect::RedirectTarget;
use super::sources::{OnDemandConfig, SourceConfig};
use super::webhooks::WebhookConfig;
use crate::keys::compatibility::Compatibility;
use crate::keys::key_set::KeySet;
use crate::syntax::network::IpRange;
use crate::syntax::value::{Address, Budget};

/// The complete configuration of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// `mode`.
    pub mode: Mode,
    /// `dataDir`: where the node keeps its state.
    pub data_dir: PathBuf,
    /// `workers`: worker threads; `None` is one for each core.
    pub workers: Option<usize>,
    /// Where and how to log.
    pub log: LogConfig,
    /// `readTimeout`: a peer that sends nothing for this long is disconnected.
    pub read_timeout: Duration,
    /// `writeTimeout`: a peer that accepts no data for this long is disconnected.
    pub write_timeout: Duration,
    /// `mergeWrite`: how long media waits, so that RTSP, RTMP and SRT readers get it in fewer writes.
    pub merge_write: Duration,
    /// `serviceDrainTimeout`: how long a service drains before it stops.
    pub service_drain_timeout: Duration,
    /// `drainDelay`: how long a draining node still accepts clients.
    pub drain_delay: Duration,
    /// The capacity for viewers, and the rebalancing of sources.
    pub balance: BalanceConfig,
    /// How this node transcodes.
    pub transcoder: super::transcode::TranscoderConfig,
    /// `udpMaxPayloadSize`: largest UDP payload sent, in bytes.
    pub udp_max_payload_size: usize,
    /// `udpReadBufferSize`: receive buffer of UDP sockets in bytes; `None` leaves the choice to each socket.
    pub udp_read_buffer_size: Option<usize>,
    /// The `cluster:` section, for a node that is in a cluster.
    pub cluster: ClusterConfig,
    /// Authentication and permissions.
    pub auth: AuthConfig,
    /// `clientAddressHeader`.
    pub client_address_header: Option<HeaderName>,
    /// `apiPrivilegedIPs`; `None` if an entry is malformed, which the rules report.
    pub privileged_networks: Option<Vec<IpRange>>,
    /// `compatibility`.
    pub compatibility: Compatibility,
    /// `apiPatchNull: ignore`.
    pub patch_ignores_null: bool,
    /// `chaos`: faults may be injected through the API.
    pub chaos: bool,
    /// The HTTP API.
    pub api: HttpServerConfig,
    /// The metrics server.
    pub metrics: HttpServerConfig,
    /// Whether each session has its own metric series.
    pub metrics_per_session: bool,
    /// The playback server.
    pub playback: HttpServerConfig,
    /// Automatic certificates, if `acme` is on.
    pub acme: Option<AcmeConfig>,
    /// The top-level keys of the protocols; each server reads its own.
    pub protocol_keys: KeySet,
    /// Limits that apply to every stream.
    pub stream: StreamConfig,
    /// `runOnConnect` and `runOnDisconnect`.
    pub connect_hook: HookConfig,
    /// `webhooks`.
    pub webhooks: Vec<WebhookConfig>,
    /// `paths`.
    pub paths: Paths,
    /// The `record…` keys of `pathDefaults`.
    pub default_record: Arc<RecordConfig>,
}

impl Config {
    /// Finds a path's configuration and the name of its entry. Tries the exact name, then the regular expressions in
    /// name order, then `all` or `all_others`.
    pub fn path(&self, name: &PathName) -> Option<(&str, &PathConfig)> {
        self.paths.lookup(name)
    }

    /// Whether a path has `alwaysAvailable: yes`.
    pub fn has_filler(&self, name: &PathName) -> bool {
        self.path(name).is_some_and(|(_, path)| path.filler.is_some())
    }

    /// Whether a path has `readerAudio: none`.
    pub fn withholds_audio(&self, name: &PathName) -> bool {
        self.path(name).is_some_and(|(_, path)| path.audio.reader == super::audio::AudioChoice::None)
    }

    /// The recording settings of a path, or those of `pathDefaults` if it is not configured.
    pub fn record(&self, name: &PathName) -> &RecordConfig {
        self.paths.record(name).map_or(&self.default_record, |(_, record)| record)
    }
}

/// The `cluster:` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// `node`: the label; `None` uses the host name.
    pub node: Option<String>,
    /// `zone`.
    pub zone: String,
    /// `address`.
    pub address: Address,
    /// `advertise`: the address that other nodes connect to, if it differs from `address`.
    pub advertise: Option<String>,
    /// `peers` and `bootstrap.peers`: where other nodes may be found.
    pub peers: Vec<String>,
    /// `publicHost`.
    pub public_host: String,
    /// Heartbeat intervals and timeouts.
    pub timings: ClusterTimings,
    /// `relayLatencyMax`.
    pub relay_latency_max: Duration,
    /// `metered`.
    pub is_metered: bool,
    /// `join`: a token.
    pub join: Option<String>,
    /// `bootstrap`, if it has a `secretFile`.
    pub bootstrap: Option<BootstrapConfig>,
}

/// The intervals and timeouts of a cluster. They are the same on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterTimings {
    /// `heartbeat`.
    pub heartbeat: Duration,
    /// `electionTimeout`.
    pub election_timeout: Duration,
    /// `suspectAfter`.
    pub suspect_after: Duration,
    /// `downAfter`.
    pub down_after: Duration,
    /// `claimTimeout`.
    pub claim_timeout: Duration,
    /// `voterReplaceAfter`.
    pub voter_replace_after: Duration,
    /// Neither `heartbeat` nor `electionTimeout` is set: they follow the measured round trips.
    pub elections_follow: bool,
    /// Neither `suspectAfter` nor `downAfter` is set: they follow the measured round trips.
    pub liveness_follows: bool,
}

/// The `cluster.bootstrap:` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapConfig {
    /// `expect`.
    pub expect: usize,
    /// `peers`.
    pub peers: Vec<String>,
    /// `secretFile`.
    pub secret_file: PathBuf,
}

/// A node's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A cluster of one.
    Standalone,
    /// A full member of a cluster.
    Cluster,
    /// Votes but carries no media.
    Witness,
    /// Carries media at a site, and never votes. The join token decides that; this only checks it.
    Edge,
    /// Serves viewers, stores nothing, and is forgotten when it goes.
    Pool,
}

/// Where and how to log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `logLevel`.
    pub level: LogLevel,
    /// `logDestinations` has `stdout`.
    pub stdout: bool,
    /// `logFile`, if `logDestinations` has `file`.
    pub file: Option<PathBuf>,
    /// `logStructured`: JSON lines.
    pub structured: bool,
    /// When the file is rotated, if ever.
    pub rotation: Option<LogRotation>,
    /// `sysLogAddress`, if `logDestinations` has `syslog`; empty for this machine's.
    pub syslog: Option<String>,
    /// `logDestinations` has `journald`.
    pub journald: bool,
    /// `sysLogPrefix`, as one word.
    pub identifier: String,
    /// The node's name, included in every line.
    pub node: String,
}

/// `logFileMaxSize` and `logFileKeep`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRotation {
    /// The maximum size of the file.
    pub bytes_max: u64,
    /// How many rotated files are kept; at least one.
    pub keep: u32,
}

/// The log verbosity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Failures that need an operator's attention.
    Error,
    /// Failures that the node can tolerate.
    Warn,
    /// Normal events.
    Info,
    /// Details for troubleshooting.
    Debug,
}

/// Limits that apply to every stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamConfig {
    /// `groupMaxBytes`: a group that grows beyond this is cut.
    pub group_max_bytes: u64,
    /// `groupMaxAge`: a group that lasts longer than this is cut.
    pub group_max_age: Duration,
    /// `startMaxBytes`: the largest cached group that a new reader starts with.
    pub start_max_bytes: u64,
    /// `startMaxAge`: the oldest cached group that a new reader starts with.
    pub start_max_age: Duration,
    /// `logBudget`: total memory for all stream logs and their HLS segments.
    pub log_budget: Budget,
    /// The durations of the segments and parts that owners mark.
    pub cadence: Cadence,
}

/// The configuration of a path.
#[derive(Clone, Debug, PartialEq)]
pub struct PathConfig {
    /// `disabled`.
    pub is_disabled: bool,
    /// `title`.
    pub title: String,
    /// `source`.
    pub source: PathSource,
    /// `sourceZone`; empty for any.
    pub source_zone: String,
    /// `sourceNodes`; empty for any.
    pub source_nodes: Vec<String>,
    /// `maxReaders`; `None` is no limit.
    pub max_readers: Option<u64>,
    /// `maxPublishBitrate`; `None` is no limit.
    pub max_publish_bitrate: Option<u64>,
    /// `overridePublisher`: a new publisher replaces the current one.
    pub override_publisher: bool,
    /// `readerStart`: where readers start.
    pub reader_start: StartMode,
    /// `convertAudio`, `readerAudio` and `recordAudio`.
    pub audio: super::audio::AudioConfig,
    /// `readerHold`: how long readers wait for the publisher to come back.
    pub reader_hold: Duration,
    /// `readerRewind`; see [`Config::rewind_rule`].
    pub reader_rewind: Duration,
    /// `standby`: a second publisher waits until the active one fails.
    pub standby: bool,
    /// `standbyReturn`: a better publisher gets the path back once it has recovered.
    pub standby_return: bool,
    /// `logKeep`: how much media the stream's log keeps, besides the two newest groups.
    pub log_keep: Duration,
    /// Whether `logKeep` is set, so that the log keeps that much even if no reader could use it.
    pub is_log_keep_explicit: bool,
    /// The `record…` keys. Paths that set none share one value.
    pub record: Arc<RecordConfig>,
    /// `useAbsoluteTimestamp`: media is dated by the publisher's clock.
    pub uses_capture_time: bool,
    /// `data`.
    pub data_names: Vec<String>,
    /// The `runOn…` keys.
    pub hooks: PathHooks,
    /// The filler, if `alwaysAvailable` is on.
    pub filler: Option<FillerConfig>,
    /// `alwaysAvailableRecorded`.
    pub records_filler: bool,
    /// `forward` and `forwardExclusive`.
    pub forward: ForwardConfig,
    /// `renditions`; see [`Config::renditions`].
    pub renditions: Vec<super::renditions::RenditionEntry>,
    /// The settings of the paths that carry its transcoded outputs, if it has any.
    pub transcoded: Option<Box<Self>>,
    /// The settings of the paths that carry its camera's further profiles, if it uses any.
    pub camera_profiles: Option<Box<Self>>,
    /// `recordRendition`, as a position among the video tracks; `None` records all.
    pub recorded_track: Option<u8>,
    /// `sourceRedirect` or `fallback`; see [`Config::redirect`].
    pub redirect: Option<RedirectTarget>,
    /// The path keys of the protocols; a session gets them with its permit.
    pub protocol_keys: KeySet,
}

impl Config {
    /// Whether a path has `source: rpiCamera`, which nodes of 0.5.0 do not run.
    pub fn uses_local_camera(&self) -> bool {
        self.paths.iter().any(|(_, path)| path.pulled().is_some_and(SourceConfig::is_local_camera))
    }
}

impl PathConfig {
    /// The timeouts of `sourceOnDemand` or `runOnDemand`, if the path uses either.
    pub fn on_demand(&self) -> Option<OnDemandConfig> {
        match &self.source {
            PathSource::Pulled(source) => source.on_demand,
            _ => self.hooks.on_demand,
        }
    }

    /// Whether some node owns the path all the time, because there is always work to do for it.
    pub fn is_always_placed(&self) -> bool {
        let has_work = match self.source {
            PathSource::Pulled(_) => true,
            PathSource::Publisher => self.hooks.get(HookKind::Init).is_some() || self.filler.is_some(),
            PathSource::Redirect | PathSource::NotServed(_) => false,
        };
        has_work && !self.is_disabled && self.on_demand().is_none()
    }
}

/// Where a path's stream comes from.
#[derive(Clone, Debug, PartialEq)]
pub enum PathSource {
    /// A client that publishes.
    Publisher,
    /// A node of the cluster pulls it.
    Pulled(Box<SourceConfig>),
    /// No stream: readers are sent to `sourceRedirect`.
    Redirect,
    /// A source that this version cannot pull yet. Clients may not publish to the path.
    NotServed(String),
}
