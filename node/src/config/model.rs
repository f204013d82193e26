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
use super::filler::FillerConfig;
use super::hooks::{HookConfig, HookKind, PathHooks};
use super::http_server::HttpServerConfig;
use super::key_set::KeySet;
use super::paths::Paths;
use super::record::RecordConfig;
use super::redirect::RedirectTarget;
use super::sources::{OnDemandConfig, SourceConfig};
use super::value::{Address, Budget};
use super::webhooks::WebhookConfig;

/// Everything that is configured and served.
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
    /// `readTimeout`: a peer that sends nothing for so long is dropped.
    pub read_timeout: Duration,
    /// `writeTimeout`: a peer that takes nothing for so long is dropped.
    pub write_timeout: Duration,
    /// `udpMaxPayloadSize`: largest UDP payload sent, in bytes.
    pub udp_max_payload_size: usize,
    /// `udpReadBufferSize`: receive buffer of UDP sockets in bytes; `None` leaves the system's.
    pub udp_read_buffer_size: Option<usize>,
    /// The `cluster:` section, for a node that is in a cluster.
    pub cluster: ClusterConfig,
    /// Who may do what.
    pub auth: AuthConfig,
    /// `clientAddressHeader`.
    pub client_address_header: Option<HeaderName>,
    /// `apiPatchNull: ignore`.
    pub patch_ignores_null: bool,
    /// `chaos`: faults may be injected through the API.
    pub chaos: bool,
    /// The HTTP API.
    pub api: HttpServerConfig,
    /// The server of metrics.
    pub metrics: HttpServerConfig,
    /// Whether each session has series of its own.
    pub metrics_per_session: bool,
    /// The server of recordings.
    pub playback: HttpServerConfig,
    /// Automatic certificates, if `acme` is on.
    pub acme: Option<AcmeConfig>,
    /// The top-level keys of the protocols; each server reads its own.
    pub protocol_keys: KeySet,
    /// Bounds of every stream.
    pub stream: StreamConfig,
    /// `runOnConnect` and `runOnDisconnect`.
    pub connect_hook: HookConfig,
    /// `webhooks`.
    pub webhooks: Vec<WebhookConfig>,
    /// `paths`.
    pub paths: Paths,
}

impl Config {
    /// Which configuration a path has, and under which name: by its exact name, else the first regular expression that
    /// matches, in order of their names, else `all` or `all_others`.
    pub fn path(&self, name: &PathName) -> Option<(&str, &PathConfig)> {
        self.paths.lookup(name)
    }
}

/// The `cluster:` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// `node`: the label; none for the host name.
    pub node: Option<String>,
    /// `zone`.
    pub zone: String,
    /// `address`.
    pub address: Address,
    /// `advertise`: what other nodes dial, where that is not `address`.
    pub advertise: Option<String>,
    /// `peers` and `bootstrap.peers`: where other nodes may be found.
    pub peers: Vec<String>,
    /// `publicHost`.
    pub public_host: String,
    /// How fast.
    pub timings: ClusterTimings,
    /// `relayLatencyMax`.
    pub relay_latency_max: Duration,
    /// `join`: a token.
    pub join: Option<String>,
    /// `bootstrap`, where it has a secret.
    pub bootstrap: Option<BootstrapConfig>,
}

/// How fast things happen in a cluster. The same on all nodes.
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
    /// Neither `suspectAfter` nor `downAfter` is set: they follow as well.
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

/// How a node takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Alone: a cluster of one.
    Standalone,
    /// With others.
    Cluster,
    /// Votes and carries no media.
    Witness,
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
    /// The node's name, which each line has.
    pub node: String,
}

/// `logFileMaxSize` and `logFileKeep`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRotation {
    /// The size that the file does not pass.
    pub bytes_max: u64,
    /// Older files that are kept; at least one.
    pub keep: u32,
}

/// How much is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// A person must look.
    Error,
    /// Something went wrong, and the node goes on.
    Warn,
    /// What happens.
    Info,
    /// Why it happens.
    Debug,
}

/// Which of the plain and the encrypted server run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// Only the plain one.
    No,
    /// Both.
    Optional,
    /// Only the encrypted one.
    Strict,
}

/// Bounds of every stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamConfig {
    /// `groupMaxBytes`: a group that grows beyond this is cut.
    pub group_max_bytes: u64,
    /// `groupMaxAge`: a group that lasts longer than this is cut.
    pub group_max_age: Duration,
    /// `startMaxBytes`: the most that a new reader is sent at once to start.
    pub start_max_bytes: u64,
    /// `startMaxAge`: the oldest group that a new reader is started with.
    pub start_max_age: Duration,
    /// `logBudget`: memory that all stream logs, and the HLS segments made of them, may use together.
    pub log_budget: Budget,
    /// How long the segments and parts are that owners mark.
    pub cadence: Cadence,
}

/// What is configured for a path.
#[derive(Clone, Debug, PartialEq)]
pub struct PathConfig {
    /// `disabled`.
    pub is_disabled: bool,
    /// `source`.
    pub source: PathSource,
    /// `maxReaders`; `None` is no limit.
    pub max_readers: Option<u64>,
    /// `overridePublisher`: a new publisher replaces the one that is there.
    pub override_publisher: bool,
    /// `readerStart`: with what readers begin.
    pub reader_start: StartMode,
    /// `readerHold`: how long readers wait for the publisher to come back.
    pub reader_hold: Duration,
    /// `standby`: a second publisher waits until the active one fails.
    pub standby: bool,
    /// `standbyReturn`: a better publisher that is well again gets the path back.
    pub standby_return: bool,
    /// `logKeep`: how much media the stream's log keeps, beside the newest group.
    pub log_keep: Duration,
    /// The `record…` keys. Paths that set none share one value.
    pub record: Arc<RecordConfig>,
    /// The `runOn…` keys.
    pub hooks: PathHooks,
    /// What `alwaysAvailable` plays, if that is on.
    pub filler: Option<FillerConfig>,
    /// `sourceRedirect` or `fallback`; see [`Config::redirect`].
    pub redirect: Option<RedirectTarget>,
    /// The path keys of the protocols; a session gets them with its permit.
    pub protocol_keys: KeySet,
}

impl PathConfig {
    /// The times of `sourceOnDemand` or `runOnDemand`, if the path has one of them.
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
    /// Nowhere: readers are sent to `sourceRedirect`.
    Redirect,
    /// A source that this version does not pull yet; nobody may publish in its place.
    NotServed(String),
}
