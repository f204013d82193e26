//! The configured paths, and the lookup of a path's entry by name.
//!
//! On a running node most entries hold only the path's stored keys. The typed settings are built when the path is first
//! used, and stay for as long as the entry does.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use weft_cluster::ownership::{PathScope, SourceRule, State};
use weft_proto::id::{PathKind, PathName};

use super::build::{self, PathDefaults};
use super::cameras::NameHistory;
use super::devices::DeviceIndex;
use super::hooks::HookKind;
use super::model::PathConfig;
use super::record::RecordConfig;
use super::renditions::RenditionEntry;
use super::upload::UploadTarget;
use crate::keys::ADDED_IN;
use crate::keys::catch_all::{ALL_OTHERS, is_catch_all};
use crate::keys::shared::KeyValues;
use crate::keys::stored_keys::{self, PathMap, StoredKeys};
use crate::syntax::pattern::{self, Pattern};

/// A sorted set of names whose copies share their entries.
pub type PathSet = rpds::RedBlackTreeSetSync<PathName>;

/// Configured paths by name. Names are path names, `~` and a regular expression, `all` or `all_others`. Copying it
/// costs the same for any number of paths.
#[derive(Clone, Debug, Default)]
pub struct Paths {
    named: PathMap<PathEntry>,
    patterns: PathMap<Pattern>,
    /// The defaults of the stored entries; `None` if all entries were built at once.
    defaults: Option<Arc<PathDefaults>>,
    always_placed: PathSet,
    unplaced_with_init: PathSet,
    /// The entries that have `sourceZone` or `sourceNodes`.
    node_rules: PathMap<SourceRule>,
    /// The other paths that each entry lists in `renditions`, without those that have variables.
    rendition_paths: PathMap<Vec<PathName>>,
    /// The entries that have `transcode`.
    transcoding: PathMap<()>,
    /// The entries that have a second storage.
    uploading: PathMap<()>,
    devices: DeviceIndex,
    history: Arc<NameHistory>,
    /// The protected intervals, by the path that they were requested for.
    protections: Arc<BTreeMap<PathName, Vec<Range<i64>>>>,
    /// On an edge, no other path has an entry.
    scope: Option<PathScope>,
}

#[derive(Debug)]
enum PathEntry {
    Built(Box<PathConfig>),
    Stored {
        keys: StoredKeys,
        defaults: Arc<PathDefaults>,
        record: Arc<RecordConfig>,
        built: OnceLock<Box<PathConfig>>,
    },
}

impl PathEntry {
    fn config(&self) -> &PathConfig {
        match self {
            Self::Built(config) => config,
            Self::Stored { keys, defaults, built, .. } => built.get_or_init(|| Box::new(defaults.path(keys))),
        }
    }

    fn record(&self) -> &RecordConfig {
        match self {
            Self::Built(config) => &config.record,
            Self::Stored { record, .. } => record,
        }
    }
}

impl Paths {
    /// Indexes the configured paths. An invalid expression, which the loader rejects, never matches.
    pub(crate) fn new(named: BTreeMap<String, PathConfig>) -> Self {
        let mut paths = Self::default();
        for (name, config) in named {
            if let Some(Ok(expression)) = name.strip_prefix('~').map(pattern::compile) {
                paths.patterns.insert_mut(name.clone(), expression);
            }
            paths.index(&name, Some(&config));
            paths.named.insert_mut(name, PathEntry::Built(Box::new(config)));
        }
        paths
    }

    /// Creates an empty set of stored entries.
    pub(crate) fn inheriting(defaults: PathDefaults) -> Self {
        Self { defaults: Some(Arc::new(defaults)), ..Self::default() }
    }

    /// Whether the entries are stored ones that inherit these `pathDefaults`, so that they can be changed one by one.
    pub(crate) fn inherits(&self, path_defaults: &KeyValues) -> bool {
        self.defaults.as_ref().is_some_and(|defaults| defaults.keys == *path_defaults)
    }

    pub(crate) fn limit_to(&mut self, scope: Option<PathScope>) {
        self.scope = scope;
    }

    /// Sets or removes a stored entry. `checked` has the same entry in its built form.
    pub(crate) fn store(&mut self, name: &str, keys: Option<&StoredKeys>, checked: &Self) {
        let config = checked.named.get(name).map(PathEntry::config);
        let entry = keys.zip(config).zip(self.defaults.clone()).map(|((keys, config), defaults)| {
            let record = if config.record == defaults.record { &defaults.record } else { &config.record }.clone();
            PathEntry::Stored { keys: keys.clone(), defaults, record, built: OnceLock::new() }
        });
        stored_keys::set(&mut self.named, name, entry);
        stored_keys::splice(&mut self.patterns, [name], &checked.patterns);
        self.index(name, config);
    }

    fn index(&mut self, name: &str, config: Option<&PathConfig>) {
        let rule = config.map(PathConfig::node_rule).filter(|rule| *rule != SourceRule::default());
        stored_keys::set(&mut self.node_rules, name, rule);
        let renditions = config.iter().flat_map(|config| &config.renditions);
        let others: Vec<PathName> = renditions.filter_map(RenditionEntry::fixed_path).collect();
        stored_keys::set(&mut self.rendition_paths, name, Some(others).filter(|others| !others.is_empty()));
        stored_keys::set(&mut self.transcoding, name, config.and_then(|config| config.transcoded.as_ref()).map(drop));
        stored_keys::set(&mut self.uploading, name, config.and_then(|config| config.record.upload()).map(drop));
        let Some(name) = plain_name(name) else { return };
        self.devices.set(&name, config.filter(|config| !config.is_disabled).and_then(PathConfig::pulled));
        let is_placed = config.is_some_and(PathConfig::is_always_placed);
        let has_init = config.is_some_and(|path| !path.is_disabled && path.hooks.get(HookKind::Init).is_some());
        for (set, belongs) in
            [(&mut self.always_placed, is_placed), (&mut self.unplaced_with_init, has_init && !is_placed)]
        {
            // An unchanged set keeps its identity.
            match (set.contains(&name), belongs) {
                (false, true) => set.insert_mut(name.clone()),
                (true, false) => _ = set.remove_mut(&name),
                _ => {}
            }
        }
    }

    /// See [`Config::path`](super::model::Config::path).
    pub(crate) fn lookup(&self, name: &PathName) -> Option<(&str, &PathConfig)> {
        let (entry, original) = self.entry(&name.original()).map(|(name, entry)| (name, entry.config()))?;
        let mut renditions = original.renditions.iter();
        let config = match name.kind() {
            PathKind::Plain => original,
            PathKind::Profile(number) => {
                renditions.find(|entry| entry.camera_profile() == Some(number))?;
                original.camera_profiles.as_deref()?
            }
            PathKind::Talk => {
                original.pulled().filter(|source| source.may_take_talk() && !original.is_disabled)?;
                &build::TALK
            }
            PathKind::Output(output) => {
                renditions.filter_map(RenditionEntry::profile).find(|profile| profile.name == output)?;
                original.transcoded.as_deref()?
            }
            PathKind::Reserved => return None,
        };
        Some((entry, config))
    }

    /// Finds a path's recording settings and the name of its entry, without building its other settings.
    pub fn record(&self, name: &PathName) -> Option<(&str, &RecordConfig)> {
        if name.is_companion() {
            return self.lookup(name).map(|(name, config)| (name, &*config.record));
        }
        self.entry(name).map(|(name, entry)| (name, entry.record()))
    }

    /// The recording settings of the entry with this name or pattern.
    pub fn record_of_entry(&self, entry: &str) -> Option<&RecordConfig> {
        self.named.get(entry).map(PathEntry::record)
    }

    /// The named paths that have `sourceZone` or `sourceNodes`.
    pub fn node_rules(&self) -> impl Iterator<Item = (PathName, &SourceRule)> {
        self.node_rules.iter().filter_map(|(name, rule)| Some((plain_name(name)?, rule)))
    }

    /// The named paths that are pulled from the same ONVIF device as this path or profile, in order.
    pub fn of_same_device(&self, name: &PathName) -> Vec<PathName> {
        match name.kind() {
            PathKind::Plain | PathKind::Profile(_) => self.devices.paths_with(&name.original()),
            _ => Vec::new(),
        }
    }

    /// Whether any entry has `transcode`.
    pub fn has_transcoding(&self) -> bool {
        !self.transcoding.is_empty()
    }

    /// The entries whose `sourceZone` and `sourceNodes` match no member that has them in its scope, among `only` if that is given.
    pub(crate) fn unplaceable(&self, state: &State, only: Option<&[&str]>) -> Vec<&str> {
        let rules: Vec<_> = match only {
            Some(names) => names.iter().filter_map(|name| self.node_rules.get_key_value(*name)).collect(),
            None => self.node_rules.iter().collect(),
        };
        let mut verdicts = HashMap::new();
        let unplaceable = rules.into_iter().filter(|&(name, rule)| {
            let permitted = || state.members().iter().map(|(node, _)| node).filter(|node| rule.permits(state, *node));
            let nodes: &Vec<_> = verdicts.entry((&rule.zone, &rule.nodes)).or_insert_with(|| permitted().collect());
            !nodes.iter().any(|node| may_concern(state.scope(*node), name))
        });
        unplaceable.map(|(name, _)| name.as_str()).collect()
    }

    pub(crate) const fn rendition_paths(&self) -> &PathMap<Vec<PathName>> {
        &self.rendition_paths
    }

    /// Whether `paths` has an entry of this name or pattern.
    pub fn has_entry(&self, entry: &str) -> bool {
        self.named.contains_key(entry)
    }

    /// Whether a path has no entry of its own. An edge cannot know that outside its scope.
    pub fn lacks_name(&self, name: &PathName) -> bool {
        !self.has_name(name) && self.scope.as_ref().is_none_or(|scope| scope.contains(name.as_str()))
    }

    /// The revision in which the API has added a path, if it has marked it.
    pub fn added_in(&self, name: &PathName) -> Option<u64> {
        let PathEntry::Stored { keys, .. } = self.named.get(name.as_str())? else { return None };
        keys.values().get(ADDED_IN)?.as_u64().filter(|revision| *revision > 0)
    }

    /// The protected intervals in Unix microseconds, by the path that they were requested for.
    pub fn protections(&self) -> &BTreeMap<PathName, Vec<Range<i64>>> {
        &self.protections
    }

    pub(super) fn history(&self) -> &NameHistory {
        &self.history
    }

    pub(crate) fn set_history(&mut self, history: NameHistory) {
        self.history = Arc::new(history);
    }

    pub(crate) fn set_protections(&mut self, protections: BTreeMap<PathName, Vec<Range<i64>>>) {
        self.protections = Arc::new(protections);
    }

    fn entry(&self, name: &PathName) -> Option<(&str, &PathEntry)> {
        self.scope.as_ref().is_none_or(|scope| scope.contains(name.as_str())).then_some(())?;
        let exact = self.named.get_key_value(name.as_str()).filter(|(name, _)| !is_last(name));
        let (name, entry) = exact.or_else(|| self.named.get_key_value(self.wildcard_entry(name)?))?;
        Some((name, entry))
    }

    /// The capture groups, in order, from matching `name` against the regular expression entry `conf_name`.
    pub fn groups(&self, conf_name: &str, name: &PathName) -> Vec<String> {
        self.patterns.get(conf_name).map_or_default(|pattern| pattern.groups(name.as_str()))
    }

    fn wildcard_entry(&self, name: &PathName) -> Option<&str> {
        let pattern = self.patterns.iter().find(|(_, expression)| expression.is_match(name.as_str()));
        let catch_all = || ["all", ALL_OTHERS].into_iter().find(|name| self.named.contains_key(*name));
        pattern.map(|(name, _)| name.as_str()).or_else(catch_all)
    }

    /// All entries, sorted by name. This builds the settings of each, so it is only for checking a configuration.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &PathConfig)> {
        self.named.iter().map(|(name, entry)| (name.as_str(), entry.config()))
    }

    /// The paths that are configured by name rather than by pattern, sorted.
    pub fn names(&self) -> impl Iterator<Item = PathName> {
        self.named.keys().filter_map(|name| plain_name(name))
    }

    /// Whether a path is configured by name.
    pub fn has_name(&self, name: &PathName) -> bool {
        !is_last(name.as_str()) && self.named.contains_key(name.as_str())
    }

    /// The recording settings of all entries, sorted by name.
    pub fn records(&self) -> impl Iterator<Item = (&str, &RecordConfig)> {
        self.named.iter().map(|(name, entry)| (name.as_str(), entry.record()))
    }

    /// Like [`Self::records`], for the entries that have a second storage.
    pub fn uploading(&self) -> impl Iterator<Item = (&str, &RecordConfig)> {
        self.uploading.keys().filter_map(|entry| Some((entry.as_str(), self.record_of_entry(entry)?)))
    }

    /// The second storages of `pathDefaults` and of all entries, with repeats.
    pub fn storages(&self) -> impl Iterator<Item = &UploadTarget> {
        self.storages_in(PathScope::all())
    }

    /// The same for the entries that concern a scope.
    pub fn storages_in<'a>(&'a self, scope: &'a PathScope) -> impl Iterator<Item = &'a UploadTarget> {
        let entries = self.uploading().filter(|(entry, _)| may_concern(scope, entry));
        let defaults = self.defaults.iter().map(|defaults| &*defaults.record);
        defaults.chain(entries.map(|(_, record)| record)).filter_map(RecordConfig::upload)
    }

    /// The named paths that always have an owner.
    pub const fn always_placed(&self) -> &PathSet {
        &self.always_placed
    }

    /// The named paths that have `runOnInit` but no permanent owner, such as on-demand paths.
    pub const fn unplaced_with_init(&self) -> &PathSet {
        &self.unplaced_with_init
    }

    /// How many entries have their settings built.
    #[cfg(test)]
    pub(crate) fn built(&self) -> usize {
        let is_stored = |entry: &&PathEntry| matches!(entry, PathEntry::Stored { built, .. } if built.get().is_none());
        self.named.size() - self.named.values().filter(is_stored).count()
    }
}

impl PartialEq for Paths {
    fn eq(&self, other: &Self) -> bool {
        // The other fields are derived from `named`.
        self.scope == other.scope && self.iter().eq(other.iter())
    }
}

/// The path that an entry names, unless it is a pattern.
pub(crate) fn plain_name(entry: &str) -> Option<PathName> {
    PathName::new(entry).ok().filter(|name| !is_last(entry) && !name.is_companion())
}

/// Whether an entry is tried after all others. `~^.*$` is not: it keeps its position among the expressions.
fn is_last(name: &str) -> bool {
    matches!(name, "all" | "all_others")
}

/// Whether an entry may apply to a path in a scope.
pub fn may_concern(scope: &PathScope, entry: &str) -> bool {
    scope.may_overlap(if is_catch_all(entry) { "*" } else { entry })
}
