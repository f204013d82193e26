//! The second storages that the cluster has configured, now or earlier. Performs no I/O.
//!
//! Each node registers what its own configuration names. Core nodes merge their registries, in any order.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_cluster::ownership::PathScope;
use weft_config::record::RecordConfig;
use weft_config::upload::UploadTarget;
use weft_config::{Config, may_concern};

/// The most present entries, and the most former ones, that a node registers for one storage.
const ENTRIES_MAX: usize = 10_000;

/// Storages by their identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StorageRegistry(pub(crate) BTreeMap<String, KnownStorage>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KnownStorage {
    pub(crate) target: UploadTarget,
    /// Incremented when the storage is forgotten, and when it is configured again. Odd while it is forgotten.
    generation: u64,
    /// A node has reached it, so it may have footage. A mistyped location is never searched.
    pub(crate) was_reached: bool,
    /// The entries of `paths` that upload to it. The configuration may change while the node is stopped.
    entries: BTreeMap<String, EntryRetention>,
    /// The entries that no longer upload to it.
    pub(crate) former_entries: BTreeMap<String, EntryRetention>,
    /// Only on an edge: the id in the marker that the core nodes see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) core_marker: Option<String>,
}

/// The retention for a backlog that arrives after its entry is gone. The greater value keeps footage longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EntryRetention {
    pub(crate) after_micros: i64,
    pub(crate) uses_capture_time: bool,
}

impl StorageRegistry {
    /// Registers a new configuration.
    pub(crate) fn follow(&mut self, config: &Config) {
        let mut by_target: BTreeMap<_, _> =
            configured_targets(config).into_iter().map(|target| (target, Vec::new())).collect();
        for (entry, record) in config.paths.uploading() {
            if let Some(entries) = record.upload().and_then(|target| by_target.get_mut(target))
                && entries.len() < ENTRIES_MAX
            {
                entries.push((entry.to_owned(), EntryRetention::of(record)));
            }
        }
        let mut present = BTreeMap::<String, BTreeMap<_, _>>::new();
        for (target, entries) in by_target {
            let known = self.0.entry(target.identity()).or_insert_with(|| KnownStorage::new(target.clone()));
            known.generation += u64::from(known.is_forgotten());
            known.target.clone_from(target);
            present.entry(target.identity()).or_default().extend(entries);
        }
        for (identity, known) in &mut self.0 {
            for (entry, retention) in
                std::mem::replace(&mut known.entries, present.remove(identity).unwrap_or_default())
            {
                if !known.entries.contains_key(&entry) {
                    known.add_former(entry, retention);
                }
            }
        }
    }

    /// The part that other nodes cannot take from their configuration.
    pub(crate) fn for_core(&self) -> Self {
        let mut part = self.clone();
        part.0.values_mut().for_each(|known| known.entries.clear());
        part
    }

    /// Takes in what a core node has sent.
    pub(crate) fn merge(&mut self, other: Self) {
        for (identity, theirs) in other.0 {
            let known = self.0.entry(identity).or_insert_with(|| KnownStorage::new(theirs.target));
            known.generation = known.generation.max(theirs.generation);
            known.was_reached |= theirs.was_reached;
            known.core_marker = theirs.core_marker.or(known.core_marker.take());
            theirs.former_entries.into_iter().for_each(|(entry, former)| known.add_former(entry, former));
        }
    }

    /// The part that an edge with this scope may know. `markers` are this node's.
    pub(crate) fn for_edge(&self, config: &Config, scope: &PathScope, markers: &BTreeMap<String, String>) -> Self {
        let mut part = self.for_core();
        let served: Vec<_> = self.0.values().filter(|known| known.serves(config, scope)).collect();
        // The edge also meets the markers of inner storages above its paths.
        let is_met = |folder: String| folder.is_empty() || scope.may_overlap(&format!("{folder}/*"));
        part.0.retain(|_, known| served.iter().any(|outer| known.target.folder_in(&outer.target).is_some_and(is_met)));
        for (identity, known) in &mut part.0 {
            known.former_entries.retain(|entry, _| may_concern(scope, entry));
            known.core_marker = markers.get(identity).cloned();
        }
        part
    }

    /// Returns a storage unless it is forgotten.
    pub(crate) fn get(&self, identity: &str) -> Option<&KnownStorage> {
        self.0.get(identity).filter(|known| !known.is_forgotten())
    }

    /// The storages that are not forgotten.
    pub(crate) fn remembered(&self) -> impl Iterator<Item = (&String, &KnownStorage)> {
        self.0.iter().filter(|(_, known)| !known.is_forgotten())
    }

    pub(crate) fn forget(&mut self, identity: &str) {
        if let Some(known) = self.0.get_mut(identity) {
            known.generation |= 1;
        }
    }
}

impl KnownStorage {
    const fn new(target: UploadTarget) -> Self {
        Self {
            target,
            generation: 0,
            was_reached: false,
            entries: BTreeMap::new(),
            former_entries: BTreeMap::new(),
            core_marker: None,
        }
    }

    const fn is_forgotten(&self) -> bool {
        self.generation % 2 == 1
    }

    /// Whether any path in a scope uploads here, or has done so.
    pub(crate) fn serves(&self, config: &Config, scope: &PathScope) -> bool {
        let identity = self.target.identity();
        self.former_entries.keys().any(|entry| may_concern(scope, entry))
            || !scope.is_empty() && config.paths.storages_in(scope).any(|target| target.identity() == identity)
    }

    fn add_former(&mut self, entry: String, former: EntryRetention) {
        if let Some(known) = self.former_entries.get_mut(&entry) {
            *known = former.max(*known);
        } else if self.former_entries.len() < ENTRIES_MAX {
            self.former_entries.insert(entry, former);
        }
    }
}

impl EntryRetention {
    fn of(record: &RecordConfig) -> Self {
        let after_micros = record.upload_delete_after.and_then(|after| after.as_micros().try_into().ok());
        Self { after_micros: after_micros.unwrap_or(i64::MAX), uses_capture_time: record.uses_capture_time }
    }
}

/// The storages of all paths and of `pathDefaults`.
pub(super) fn configured_targets(config: &Config) -> BTreeSet<&UploadTarget> {
    config.paths.storages().chain(config.default_record.upload()).collect()
}

#[cfg(test)]
mod tests {
    use weft_config::testing::config;

    use super::*;

    const SHOP: &str = "paths: {shop/door: {recordUploadPath: /nas, recordUploadDeleteAfter: 3s}}";
    const NONE: &str = "paths: {}";

    fn after_closing_the_shop() -> StorageRegistry {
        let mut registry = StorageRegistry::default();
        registry.follow(&config(SHOP));
        registry.follow(&config(NONE));
        registry
    }

    #[test]
    fn file_keeps_its_format() {
        let text = r#"{"/nas": {"target": {"folder": "/nas"}, "generation": 0, "wasReached": false, "entries": {},
            "formerEntries": {"shop/door": {"afterMicros": 3000000, "usesCaptureTime": false}}}}"#;
        assert_eq!(serde_json::from_str::<StorageRegistry>(text).unwrap(), after_closing_the_shop());
    }

    #[test]
    fn absent_node_does_not_undo_a_decision() {
        let mut absent = after_closing_the_shop();
        let mut registry = absent.clone();
        registry.forget("/nas");
        registry.merge(absent.clone());
        absent.merge(registry.clone());
        assert_eq!([registry.get("/nas"), absent.get("/nas")], [None, None]);

        registry.follow(&config(SHOP));
        registry.merge(absent);
        assert!(registry.get("/nas").is_some());
    }

    #[test]
    fn edge_learns_only_its_own_storages() {
        let sent_to = |pattern: &str| {
            let scope = PathScope::parse(&[pattern.to_owned()]).unwrap();
            let mut registry = after_closing_the_shop();
            registry.follow(&config("paths: {a: {recordUploadPath: /nas/shop}, b: {recordUploadPath: /nas/bank}}"));
            registry.for_edge(&config(NONE), &scope, &BTreeMap::new()).0.len()
        };
        assert_eq!(["shop/*", "bank/*"].map(sent_to), [2, 0]);
    }
}
