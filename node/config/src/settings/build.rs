//! Builds the typed configuration from the layers. Unset keys get their defaults from the table of keys.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use weft_cluster::stream::StartMode;

use super::acme::AcmeConfig;
use super::auth;
use super::balance::BalanceConfig;
use super::filler::FillerConfig;
use super::forward::ForwardConfig;
use super::hooks::{HookConfig, HookKind, PathHooks};
use super::http_server::HttpServerConfig;
use super::model::{
    BootstrapConfig, ClusterConfig, ClusterTimings, Config, LogConfig, LogLevel, LogRotation, Mode, PathConfig,
    PathSource, StreamConfig,
};
use super::paths::Paths;
use super::record::{RecordConfig, is_record_key};
use super::redirect::RedirectTarget;
use super::renditions::{self, RenditionEntry};
use super::sources::{self, OnDemandConfig, SourceConfig};
use super::transcode::{self, TranscoderConfig};
use super::webhooks::WebhookConfig;
use crate::keys::compatibility::Compatibility;
use crate::keys::key_set::KeySet;
use crate::keys::layers::{Layers, Values};
use crate::keys::protocols::LOCAL_CAMERA;
use crate::keys::protocols::sections;
use crate::keys::section::SourceKind;
use crate::keys::shared::KeyValues;
use crate::keys::stored_keys::StoredKeys;
use crate::keys::{self, Key, PRIVILEGED_IPS};
use crate::syntax::error::Origin;
use crate::syntax::network::IpRange;

/// Builds the configuration. Every key has a value of the right kind, because the layers hold only validated values.
pub(crate) fn build(layers: &Layers) -> Config {
    let view = KeySet::of(&keys::GLOBAL, &[&layers.global]);
    let paths = paths(layers);
    Config {
        // The rules report its errors.
        auth: auth::read(layers, &paths).0,
        mode: mode(layers, &view.text("mode")),
        cluster: cluster(layers),
        client_address_header: view.text("clientAddressHeader").parse().ok(),
        privileged_networks: view.texts(PRIVILEGED_IPS).iter().map(|text| IpRange::parse(text)).collect(),
        compatibility: Compatibility::of(layers),
        patch_ignores_null: view.text("apiPatchNull") == "ignore",
        chaos: view.bool("chaos"),
        data_dir: view.path("dataDir"),
        workers: some_unless_zero(view.int("workers")),
        log: log(&view, cluster(layers).node),
        read_timeout: view.duration("readTimeout"),
        write_timeout: view.duration("writeTimeout"),
        service_drain_timeout: view.duration("serviceDrainTimeout"),
        merge_write: view.duration("mergeWrite"),
        drain_delay: view.duration("drainDelay"),
        balance: BalanceConfig::of(&view),
        transcoder: TranscoderConfig::of(&view),
        udp_max_payload_size: some_unless_zero(view.int("udpMaxPayloadSize")).unwrap_or_default(),
        udp_read_buffer_size: some_unless_zero(view.int("udpReadBufferSize")),
        api: HttpServerConfig::of(&view, "api", "API"),
        metrics: HttpServerConfig::of(&view, "metrics", "metrics"),
        metrics_per_session: view.bool("metricsPerSession"),
        playback: HttpServerConfig::of(&view, "playback", "playback"),
        acme: AcmeConfig::of(&view),
        protocol_keys: view.only(sections().flat_map(|section| section.keys)),
        stream: StreamConfig {
            group_max_bytes: view.size("groupMaxBytes"),
            group_max_age: view.duration("groupMaxAge"),
            start_max_bytes: view.size("startMaxBytes"),
            start_max_age: view.duration("startMaxAge"),
            log_budget: view.budget("logBudget"),
            cadence: sections().find_map(|section| section.declaration(&view).cadence).unwrap_or_default(),
        },
        paths,
        default_record: default_record(layers),
        connect_hook: HookConfig::of(&view, HookKind::Connect),
        webhooks: WebhookConfig::all(&view),
    }
}

fn log(view: &KeySet, node: Option<String>) -> LogConfig {
    let destinations = view.texts("logDestinations");
    let has = |name: &str| destinations.iter().any(|destination| destination == name);
    let level = match view.text("logLevel").as_str() {
        "error" => LogLevel::Error,
        "warn" => LogLevel::Warn,
        "debug" => LogLevel::Debug,
        _ => LogLevel::Info,
    };
    let file = has("file").then(|| view.path("logFile"));
    let (bytes_max, keep) = (view.size("logFileMaxSize"), some_unless_zero(view.int("logFileKeep")).unwrap_or(1));
    LogConfig {
        level,
        stdout: has("stdout"),
        file,
        structured: view.bool("logStructured"),
        rotation: (bytes_max > 0).then_some(LogRotation { bytes_max, keep }),
        syslog: has("syslog").then(|| view.text("sysLogAddress")),
        journald: has("journald"),
        identifier: view.text("sysLogPrefix").replace(|c: char| !c.is_ascii_graphic(), "_"),
        node: node.unwrap_or_else(weft_base::sys::machine::host_name),
    }
}

/// A file with a `cluster` section means a cluster, unless it says otherwise.
fn mode(layers: &Layers, word: &str) -> Mode {
    let said = layers.global.contains_key("mode");
    match word {
        "cluster" => Mode::Cluster,
        "witness" => Mode::Witness,
        "edge" => Mode::Edge,
        "pool" => Mode::Pool,
        _ if !said && layers.global.contains_key("cluster") => Mode::Cluster,
        _ => Mode::Standalone,
    }
}

fn cluster(layers: &Layers) -> ClusterConfig {
    let view = |section: &str, table: &'static [Key]| KeySet::of_section(layers, section, table);
    let cluster = view("cluster", keys::CLUSTER);
    let bootstrap = view("cluster.bootstrap", keys::BOOTSTRAP);
    let some = |text: String| Some(text).filter(|text| !text.is_empty());
    ClusterConfig {
        node: some(cluster.text("node")),
        zone: cluster.text("zone"),
        address: cluster.address("address"),
        advertise: some(cluster.text("advertise")),
        peers: [cluster.texts("peers"), bootstrap.texts("peers")].concat(),
        public_host: cluster.text("publicHost"),
        timings: ClusterTimings {
            heartbeat: cluster.duration("heartbeat"),
            election_timeout: cluster.duration("electionTimeout"),
            suspect_after: cluster.duration("suspectAfter"),
            down_after: cluster.duration("downAfter"),
            claim_timeout: cluster.duration("claimTimeout"),
            voter_replace_after: cluster.duration("voterReplaceAfter"),
            elections_follow: !cluster.is_set("heartbeat") && !cluster.is_set("electionTimeout"),
            liveness_follows: !cluster.is_set("suspectAfter") && !cluster.is_set("downAfter"),
        },
        relay_latency_max: cluster.duration("relayLatencyMax"),
        is_metered: cluster.bool("metered"),
        join: some(cluster.text("join")),
        bootstrap: some(bootstrap.text("secretFile")).map(|secret_file| BootstrapConfig {
            expect: usize::try_from(bootstrap.int("expect")).unwrap_or(1),
            peers: bootstrap.texts("peers"),
            secret_file: secret_file.into(),
        }),
    }
}

/// The configured paths, plus `all_others` unless the file has a `paths` key.
fn paths(layers: &Layers) -> Paths {
    let none = Values::new();
    let (defaults, record) = (&layers.path_defaults, default_record(layers));
    let mut named: BTreeMap<String, PathConfig> =
        layers.paths.iter().map(|(name, layer)| (name.clone(), path(defaults, &layer.values, &record))).collect();
    if layers.has_implicit_path() {
        named.insert("all_others".to_owned(), path(defaults, &none, &record));
    }
    Paths::new(named)
}

fn default_record(layers: &Layers) -> Arc<RecordConfig> {
    Arc::new(RecordConfig::of(&Values::new(), &layers.path_defaults))
}

/// `pathDefaults`, kept to build a path's settings when it is first used.
#[derive(Debug)]
pub(crate) struct PathDefaults {
    pub(crate) keys: KeyValues,
    values: Values,
    pub(crate) record: Arc<RecordConfig>,
}

impl PathDefaults {
    /// `keys` is the stored form of the layers' defaults.
    pub(crate) fn of(layers: &Layers, keys: &KeyValues) -> Self {
        Self { keys: keys.clone(), values: layers.path_defaults.clone(), record: default_record(layers) }
    }

    /// Builds a path's settings. Its problems were reported when it was stored.
    pub(crate) fn path(&self, keys: &StoredKeys) -> PathConfig {
        let mut layers = Layers::default();
        layers.apply_stored("path", keys, &Origin::Default);
        let own = layers.paths.into_values().next().map(|layer| layer.values).unwrap_or_default();
        path(&self.values, &own, &self.record)
    }
}

fn path(defaults: &Values, own: &Values, default_record: &Arc<RecordConfig>) -> PathConfig {
    let view = KeySet::of(&keys::PATH, &[own, defaults]);
    let has_own_record = own.keys().any(|key| is_record_key(key));
    let source = match view.text("source") {
        source if source == "publisher" => PathSource::Publisher,
        source if source == "redirect" => PathSource::Redirect,
        // A second process would compete with the primary stream for the camera.
        source if source == LOCAL_CAMERA && view.bool("rpiCameraSecondary") => PathSource::NotServed(source),
        url => match sources::pulled_by(&url) {
            Some((kind, own)) => {
                PathSource::Pulled(Box::new(source(&view, url, kind, view.only(own.iter().chain(keys::INGEST)))))
            }
            None => PathSource::NotServed(url),
        },
    };
    let mut config = PathConfig {
        transcoded: None,
        camera_profiles: None,
        is_disabled: view.is_set("disabled") && view.bool("disabled"),
        title: view.text("title"),
        // The rules report mistakes in these four.
        filler: FillerConfig::of(&view).ok().flatten(),
        redirect: RedirectTarget::of(&view, &source).ok().flatten(),
        renditions: RenditionEntry::list(&view).unwrap_or_default(),
        recorded_track: renditions::recorded_track(&view).ok().flatten(),
        source,
        records_filler: view.bool("alwaysAvailableRecorded"),
        source_zone: view.text("sourceZone"),
        source_nodes: view.texts("sourceNodes"),
        max_readers: some_unless_zero(view.int("maxReaders")),
        max_publish_bitrate: some_unless_zero(view.int("maxPublishBitrate")),
        override_publisher: view.bool("overridePublisher"),
        reader_start: StartMode::named(&view.text("readerStart")).unwrap_or_default(),
        audio: super::audio::AudioConfig::of(&view),
        reader_hold: view.duration("readerHold"),
        reader_rewind: view.duration("readerRewind"),
        standby: view.bool("standby"),
        standby_return: view.bool("standbyReturn"),
        log_keep: view.duration("logKeep"),
        is_log_keep_explicit: view.is_set("logKeep"),
        record: if has_own_record { Arc::new(RecordConfig::of(own, defaults)) } else { default_record.clone() },
        uses_capture_time: view.bool("useAbsoluteTimestamp"),
        data_names: view.texts("data"),
        hooks: PathHooks::of(&view),
        forward: ForwardConfig::of(&view),
        protocol_keys: view.only(sections().flat_map(|section| section.path_keys).chain(keys::INGEST)),
    };
    if config.renditions.iter().any(|entry| entry.profile().is_some()) {
        config.transcoded = Some(Box::new(transcoded(&config, &view)));
    }
    if let PathSource::Pulled(source) = &config.source
        && config.renditions.iter().any(|entry| entry.camera_profile().is_some())
    {
        let source = SourceConfig { on_demand: Some(on_demand(&view)), has_standby: false, ..source.as_ref().clone() };
        let (source_zone, source_nodes) = (config.source_zone.clone(), config.source_nodes.clone());
        config.camera_profiles = Some(Box::new(PathConfig { source_zone, source_nodes, ..companion(&config, source) }));
    }
    config
}

fn default_path() -> PathConfig {
    let none = Values::default();
    path(&none, &none, &Arc::new(RecordConfig::of(&none, &none)))
}

/// The settings of every path that carries audio to a camera. It has one publisher at a time, and ends with it.
pub(crate) static TALK: LazyLock<PathConfig> =
    LazyLock::new(|| PathConfig { override_publisher: false, reader_hold: Duration::ZERO, ..default_path() });

/// The settings of a transcoded output's path.
fn transcoded(original: &PathConfig, view: &KeySet) -> PathConfig {
    let source = transcode::source(default_path().protocol_keys);
    PathConfig { source_nodes: view.texts("transcodeNodes"), ..companion(original, source) }
}

/// The settings of a rendition's hidden path. It inherits only those that concern readers.
fn companion(original: &PathConfig, source: SourceConfig) -> PathConfig {
    let plain = default_path();
    PathConfig {
        is_disabled: original.is_disabled,
        source: PathSource::Pulled(Box::new(source)),
        max_readers: original.max_readers,
        reader_start: original.reader_start,
        audio: original.audio,
        reader_hold: original.reader_hold.max(plain.reader_hold),
        ..plain
    }
}

fn on_demand(view: &KeySet) -> OnDemandConfig {
    OnDemandConfig {
        start_timeout: view.duration("sourceOnDemandStartTimeout"),
        close_after: view.duration("sourceOnDemandCloseAfter"),
    }
}

fn source(view: &KeySet, url: String, kind: &'static SourceKind, protocol_keys: KeySet) -> SourceConfig {
    SourceConfig {
        url,
        kind,
        // The rules report an invalid fingerprint.
        fingerprint: sources::fingerprint(&view.text("sourceFingerprint")),
        on_demand: view.bool("sourceOnDemand").then(|| on_demand(view)),
        exclusive: view.bool("sourceExclusive"),
        has_standby: view.bool("sourceStandby"),
        protocol_keys,
    }
}

fn some_unless_zero<T: TryFrom<i64>>(number: i64) -> Option<T> {
    (number != 0).then(|| T::try_from(number).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::Kind;
    use crate::keys::key_set::default_value;
    use crate::syntax::value::Address;

    #[test]
    fn every_default_is_valid() {
        for table in [&keys::GLOBAL, &keys::PATH] {
            for key in table.keys().filter(|key| !matches!(key.kind, Kind::Section(_) | Kind::PathKeys | Kind::Paths)) {
                assert!(default_value(table, key.name).is_some(), "{} has an invalid default", key.name);
            }
        }
    }

    #[test]
    fn defaults_build() {
        let config = build(&Layers::default());
        assert_eq!(config.protocol_keys.address("rtspAddress"), Address { host: String::new(), port: 8554 });
        assert_eq!(config.paths.iter().map(|(name, _)| name).collect::<Vec<_>>(), ["all_others"]);
    }
}
