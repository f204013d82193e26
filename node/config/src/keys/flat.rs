//! Settings flattened to dotted keys, for comparing two configurations.

use std::collections::{BTreeMap, BTreeSet};

use super::key_set::default_value;
use super::layers::{Layers, Values};
use super::{KeyTable, Reload};
use crate::keys;
use crate::syntax::value::Value;

/// The explicitly set values: `logLevel`, `paths.cam.source` and so on. `paths.cam` records that the path exists.
#[derive(Clone, Debug, Default)]
pub struct FlatSettings(BTreeMap<String, Value>);

/// A key whose value differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedKey {
    /// The dotted name. Values are omitted because some are secrets.
    pub key: String,
    /// When the change takes effect.
    pub reload: Reload,
}

impl ChangedKey {
    pub(crate) fn of(key: String) -> Self {
        Self { reload: reload(&key), key }
    }
}

impl FlatSettings {
    /// Flattens the layers.
    pub(crate) fn of(layers: &Layers) -> Self {
        let mut all = BTreeMap::new();
        add(&mut all, "", &layers.global);
        all.extend(layers.sections.iter().map(|(dotted, setting)| (dotted.clone(), setting.value.clone())));
        add(&mut all, "pathDefaults.", &layers.path_defaults);
        if layers.has_implicit_path() {
            all.insert("paths.all_others".to_owned(), Value::Present);
        }
        for (name, layer) in &layers.paths {
            all.insert(format!("paths.{name}"), Value::Present);
            add(&mut all, &format!("paths.{name}."), &layer.values);
        }
        Self(all)
    }

    /// Whether a key is explicitly set.
    pub fn is_set(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// The keys whose values differ, sorted by name. Setting a key to its default is not a change.
    pub fn changed(&self, other: &Self) -> Vec<ChangedKey> {
        let keys: BTreeSet<&String> = self.0.keys().chain(other.0.keys()).collect();
        let differs = |key: &&&String| self.value(key) != other.value(key);
        keys.iter().filter(differs).map(|key| ChangedKey::of((**key).clone())).collect()
    }

    fn value(&self, key: &str) -> Option<Value> {
        if let Some(value) = self.0.get(key) {
            return Some(value.clone());
        }
        match table(key) {
            (table, SettingLevel::Whole, name) => default_value(table, name),
            (table, SettingLevel::Defaults, name) => default_value(table, name),
            // A path inherits unset keys from `pathDefaults`.
            (_, SettingLevel::Path, name) => {
                let inherited = format!("pathDefaults.{name}");
                self.0.get(&inherited).cloned().or_else(|| default_value(&keys::PATH, name))
            }
            (_, SettingLevel::PathItself, _) => None,
        }
    }
}

fn add(all: &mut BTreeMap<String, Value>, prefix: &str, values: &Values) {
    all.extend(values.iter().map(|(name, setting)| (format!("{prefix}{name}"), setting.value.clone())));
}

enum SettingLevel {
    Whole,
    Defaults,
    Path,
    PathItself,
}

/// The table that a dotted key is in, and its name there.
fn table(key: &str) -> (&'static KeyTable, SettingLevel, &str) {
    if let Some(name) = key.strip_prefix("pathDefaults.") {
        return (&keys::PATH, SettingLevel::Defaults, name);
    }
    match key.strip_prefix("paths.") {
        // Path names may contain dots, but keys do not.
        Some(rest) => match rest.rsplit_once('.').filter(|(_, name)| keys::PATH.find(name).is_some()) {
            Some((_, name)) => (&keys::PATH, SettingLevel::Path, name),
            None => (&keys::PATH, SettingLevel::PathItself, rest),
        },
        None => (&keys::GLOBAL, SettingLevel::Whole, key),
    }
}

fn reload(key: &str) -> Reload {
    let (table, _, name) = table(key);
    let top = name.split_once('.').map_or(name, |(section, _)| section);
    table.find(top).map_or(Reload::Now, |key| key.reload)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, LoadSource};

    fn settings(text: &str) -> FlatSettings {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, text).unwrap();
        Config::load(&LoadSource::file(&file)).unwrap_or_else(|errors| panic!("{errors}")).settings
    }

    fn changed(old: &str, new: &str) -> Vec<String> {
        settings(new).changed(&settings(old)).into_iter().map(|changed| changed.key).collect()
    }

    #[test]
    fn only_effective_differences_are_changes() {
        assert_eq!(changed("logLevel: info\n", "rtspAddress: :8554\n"), [""; 0]);
        assert_eq!(changed("logLevel: info\n", "logLevel: debug\n"), ["logLevel"]);
        assert_eq!(changed("paths: {a.b: {}}\n", "paths: {a.b: {maxReaders: 1}}\n"), ["paths.a.b.maxReaders"]);
        assert_eq!(changed("paths: {a: {}}\n", "paths: {b: {}}\n"), ["paths.a", "paths.b"]);
        let inherited = "pathDefaults: {maxReaders: 3}\npaths: {a: {}}\n";
        assert_eq!(changed(inherited, "pathDefaults: {maxReaders: 3}\npaths: {a: {maxReaders: 3}}\n"), [""; 0]);
    }

    #[test]
    fn changes_report_their_reload_mode() {
        let changed = settings("workers: 3\nreadTimeout: 1s\n").changed(&settings(""));
        let when: Vec<Reload> = changed.iter().map(|changed| changed.reload).collect();
        assert_eq!(when, [Reload::Now, Reload::Restart]);
    }

    #[test]
    fn cluster_keys_need_a_restart() {
        let new = settings("cluster: {zone: b, bootstrap: {expect: 1}}\n");
        let zone = ChangedKey { key: "cluster.zone".to_owned(), reload: Reload::Restart };
        assert_eq!(new.changed(&settings("cluster: {zone: a}\n")), [zone]);
    }
}
