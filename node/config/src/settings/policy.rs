//! Adapts the configuration to the fabric's `Policy` interface.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use weft_cluster::ownership::{SourceRule, State};
use weft_cluster::path::{OnDemand, PathSettings};
use weft_cluster::stream::{History, LogLimits, StartLimits, StreamSettings};
use weft_cluster::{PathPolicy, Policy, PulledSource};
use weft_proto::id::PathName;
use weft_proto::media::marks::Cadence;

use super::hooks::HookKind;
use super::model::{Config, Mode, PathConfig, PathSource};
use super::paths::PathSet;
use super::sources::SourceConfig;
use crate::syntax::value::addressable;

/// Minimum `readerHold` for an always-available path, whose readers must wait until some node plays the filler.
const FILLER_HOLD: Duration = Duration::from_secs(10);

/// A relay whose parent has died subscribes to another within this time, and resumes at its position.
const FAILOVER_HISTORY: Duration = Duration::from_secs(1);

/// The most history that is kept for HLS: two segments, with keyframes up to 10 s apart.
const SEGMENT_HISTORY_MAX: Duration = Duration::from_secs(22);

/// Derives path policies from the current configuration.
pub struct ConfigPolicy {
    /// Shared with the sessions.
    pub config: Arc<ArcSwap<Config>>,
    /// The paths that always have an owner.
    always: ArcSwap<Arc<[PathName]>>,
}

impl ConfigPolicy {
    /// Starts with the node's first configuration.
    pub fn new(config: Config) -> Self {
        let always = ArcSwap::from_pointee(listed(config.paths.always_placed()));
        Self { config: Arc::new(ArcSwap::from_pointee(config)), always }
    }

    /// Replaces the configuration.
    pub fn set(&self, config: Config) {
        if !config.paths.always_placed().ptr_eq(self.config.load().paths.always_placed()) {
            self.always.store(Arc::new(listed(config.paths.always_placed())));
        }
        self.config.store(Arc::new(config));
    }

    /// Returns the paths configured by name, sorted. Operators see them even before any client connects.
    pub fn named(&self) -> Arc<[PathName]> {
        self.config.load().paths.names().collect()
    }
}

fn listed(paths: &PathSet) -> Arc<[PathName]> {
    paths.iter().cloned().collect()
}

/// Returns the pseudo-source that places a pushed path on a node, if the path has a command or a filler.
fn hosted(path: &PathConfig) -> Option<PulledSource> {
    let has_command = path.hooks.get(HookKind::Init).is_some() || path.hooks.on_demand.is_some();
    if has_command { Some(PulledSource::COMMAND) } else { path.filler.is_some().then_some(PulledSource::FILLER) }
}

fn is_rendition(config: &Config, path: &PathName) -> bool {
    path.is_transcoded() || config.paths.rendition_paths().values().any(|targets| targets.contains(path))
}

/// How much media a path's log keeps.
fn log_keep(config: &Config, path: &PathName, found: &PathConfig) -> Duration {
    if found.is_log_keep_explicit || !config.protocol_keys.bool("hls") {
        found.log_keep
    } else if is_rendition(config, path) {
        // HLS cuts a rendition at the segments of its main stream, and its first playlist needs a complete one.
        SEGMENT_HISTORY_MAX
    } else {
        found.log_keep.max(open_segment_history(config))
    }
}

/// The history that holds the start of the current HLS segment. Without it, a first viewer waits for the next one too.
fn open_segment_history(config: &Config) -> Duration {
    let segment = config.stream.cadence.segment;
    // Segments of the default length usually start with the newest group, which is always kept.
    if config.protocol_keys.bool("hls") && segment > Cadence::default().segment {
        segment.min(SEGMENT_HISTORY_MAX)
    } else {
        Duration::ZERO
    }
}

impl Policy for ConfigPolicy {
    fn path(&self, path: &PathName) -> Option<PathPolicy> {
        let config = self.config.load();
        let (conf_name, found) = config.path(path)?;
        if found.is_disabled || matches!(found.source, PathSource::Redirect | PathSource::NotServed(_)) {
            return None;
        }
        let (pulled, original) = (found.pulled(), path.original());
        let stream = &config.stream;
        Some(PathPolicy {
            conf_name: conf_name.to_owned(),
            life: PathSettings {
                max_readers: found.max_readers.map_or(0, |count| usize::try_from(count).unwrap_or(usize::MAX)),
                override_publisher: found.override_publisher,
                reader_hold: if found.filler.is_some() {
                    found.reader_hold.max(FILLER_HOLD)
                } else {
                    found.reader_hold
                },
                standby: found.standby,
                standby_return: found.standby_return,
                on_demand: found.on_demand().map(|on_demand| OnDemand {
                    start_timeout: on_demand.start_timeout,
                    close_after: on_demand.close_after,
                }),
                has_cuts: pulled.is_some_and(|source| source.kind.has_cuts),
            },
            stream: StreamSettings {
                log: LogLimits {
                    keep: log_keep(&config, path, found),
                    group_bytes_max: addressable(stream.group_max_bytes),
                    group_age_max: stream.group_max_age,
                },
                cadence: stream.cadence,
            },
            start: StartLimits {
                bytes_max: addressable(stream.start_max_bytes),
                age_max: stream.start_max_age,
                beginning: found.reader_start,
            },
            source: match pulled {
                Some(source) => Some(PulledSource {
                    kind: source.kind.name,
                    url: source.url_for(original.as_str(), &config.paths.groups(conf_name, &original))?,
                    exclusive: source.exclusive,
                }),
                None => hosted(found),
            },
        })
    }

    fn history(&self, path: &PathName) -> History {
        let config = self.config.load();
        // Relays and recorders resume at a position.
        let has_only_players = |(_, found): (&str, &PathConfig)| !found.is_log_keep_explicit && !found.record.enabled;
        if config.mode != Mode::Standalone || !config.path(path).is_some_and(has_only_players) {
            History::Everything
        } else if config.protocol_keys.bool("hls") {
            History::WholeGroups
        } else {
            History::NewestGroup
        }
    }

    fn history_min(&self, path: &PathName) -> Option<Duration> {
        let config = self.config.load();
        let (_, found) = config.path(path)?;
        // A transcoder starts with the history of its original, and costs far more memory than that.
        if found.is_log_keep_explicit || found.transcoded.is_some() || path.is_transcoded() {
            return None;
        }
        let least = if !found.renditions.is_empty() || is_rendition(&config, path) {
            // The bitrates and offsets of renditions are measured in their logs.
            found.log_keep
        } else if config.mode == Mode::Standalone {
            Duration::ZERO
        } else {
            FAILOVER_HISTORY
        };
        Some(least.max(open_segment_history(&config)))
    }

    fn has_renditions(&self, path: &PathName) -> bool {
        self.config.load().path(path).is_some_and(|(_, found)| !found.renditions.is_empty())
    }

    fn uses_capture_time(&self, path: &PathName) -> bool {
        self.config.load().path(path).is_some_and(|(_, found)| found.uses_capture_time)
    }

    fn message_names(&self, path: &PathName) -> Vec<String> {
        self.config.load().path(path).map(|(_, found)| found.data_names.clone()).unwrap_or_default()
    }

    fn keeps_clients_of_deleted_entry(&self) -> bool {
        self.config.load().compatibility.matched_release.is_some()
    }

    fn device_paths(&self, path: &PathName) -> Vec<PathName> {
        self.config.load().paths.of_same_device(path)
    }

    fn source_rule(&self, path: &PathName) -> Option<SourceRule> {
        let config = self.config.load();
        let (_, found) = config.path(path)?;
        let (is_exclusive, is_hosted) = match &found.source {
            PathSource::Pulled(source) => (source.exclusive, false),
            _ => (hosted(found).is_some() || !found.source_nodes.is_empty()).then_some((false, true))?,
        };
        let recording = found.record.needs_recorder(false).then(|| found.record.folder_key.target(path));
        Some(SourceRule {
            is_exclusive,
            is_hosted,
            is_transcoded: path.is_transcoded(),
            recording,
            ..found.node_rule()
        })
    }

    fn sources(&self) -> Arc<[PathName]> {
        self.always.load_full().as_ref().clone()
    }
}

impl PathConfig {
    /// Its source, if that is pulled.
    pub fn pulled(&self) -> Option<&SourceConfig> {
        if let PathSource::Pulled(source) = &self.source { Some(source) } else { None }
    }

    /// The nodes that the path names.
    pub fn node_rule(&self) -> SourceRule {
        SourceRule { zone: self.source_zone.clone(), nodes: self.source_nodes.clone(), ..SourceRule::default() }
    }
}

/// Returns the entries of `paths` whose `sourceZone` and `sourceNodes` match no member, among `only` if that is given. A
/// standalone node ignores those keys.
pub fn unplaceable<'a>(config: &'a Config, state: &State, only: Option<&[&str]>) -> Vec<&'a str> {
    if config.mode == Mode::Standalone { Vec::new() } else { config.paths.unplaceable(state, only) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LoadSource;

    fn policy_of(yaml: &str) -> ConfigPolicy {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, yaml).unwrap();
        ConfigPolicy::new(Config::load(&LoadSource::file(&file)).unwrap().config)
    }

    #[test]
    fn history_is_optional_unless_configured() {
        for (mode, least) in [("standalone", 0), ("cluster", 1)] {
            let paths = "{plain: {}, cam: {renditions: [sub]}, sub: {}, kept: {logKeep: 4s}}";
            let policy = policy_of(&format!("mode: {mode}\npaths: {paths}"));
            let seconds = |name| policy.history_min(&PathName::new(name).unwrap()).map(|min| min.as_secs());
            assert_eq!(["plain", "cam", "sub", "kept"].map(seconds), [Some(least), Some(4), Some(4), None]);
        }
    }

    #[test]
    fn history_covers_a_long_hls_segment() {
        let path = PathName::new("cam").unwrap();
        for (hls, segment, expected) in
            [(true, "3s", [4, 3]), (true, "10s", [10, 10]), (true, "1h", [22, 22]), (false, "10s", [4, 0])]
        {
            let policy = policy_of(&format!("hls: {hls}\nhlsSegmentDuration: {segment}\npaths: {{cam: {{}}}}"));
            let keep = policy.path(&path).unwrap().stream.log.keep;
            assert_eq!([keep.as_secs(), policy.history_min(&path).unwrap().as_secs()], expected);
        }
    }

    #[test]
    fn renditions_keep_two_long_segments() {
        let policy = policy_of("paths: {cam: {renditions: [sub, low]}, sub: {}, low: {logKeep: 1s}}");
        let seconds = |name| policy.path(&PathName::new(name).unwrap()).unwrap().stream.log.keep.as_secs();
        assert_eq!(["cam", "sub", "low"].map(seconds), [4, 22, 1]);
    }

    #[test]
    fn history_follows_the_possible_readers() {
        for (yaml, history) in [
            ("hls: yes", History::WholeGroups),
            ("hls: no", History::NewestGroup),
            ("hls: no\npathDefaults: {logKeep: 4s}", History::Everything),
            ("hls: no\npathDefaults: {record: yes}", History::Everything),
            ("hls: no\nmode: cluster", History::Everything),
        ] {
            let policy = policy_of(&format!("{yaml}\npaths: {{cam: {{}}}}"));
            assert_eq!(policy.history(&PathName::new("cam").unwrap()), history, "{yaml}");
        }
    }
}
