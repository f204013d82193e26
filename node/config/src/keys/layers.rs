//! Merges the configuration layers, tracking each key's final value and origin.
//!
//! The loader applies the file first, then single keys from the environment and the command line. The last one wins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value as Json, json};
use weft_base::text::sanitize;
use weft_proto::id::PathName;

use super::check::{check, parse_raw};
use super::key_set::default_value;
use super::protocols::LOCAL_CAMERA;
use super::{DeprecatedKey, Key, KeyTable, Kind, Replacement, later_keys, misplaced};
use crate::keys;
use crate::limits::PROBLEMS_LISTED;
use crate::syntax::error::{Location, Origin, Problem, SourceFile, suggestion};
use crate::syntax::tree::{Quoting, YamlEntry, YamlNode, YamlValue};
use crate::syntax::value::{Address, Value};

/// A value and its origin.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) value: Value,
    pub(crate) origin: Origin,
}

/// Explicitly set values by key. Defaults are in the table of keys.
pub(crate) type Values = BTreeMap<&'static str, Setting>;

/// An explicitly configured path.
#[derive(Clone, Debug)]
pub(crate) struct PathLayer {
    pub(crate) origin: Origin,
    pub(crate) values: Values,
}

/// An invalid value of a key that may be unused, in which case it is only a warning.
#[derive(Clone, Debug)]
pub(crate) struct DeferredProblem {
    pub(crate) key: &'static Key,
    /// The path that the key was set on; `None` for `pathDefaults` and for server keys.
    pub(crate) path: Option<String>,
    pub(crate) problem: Problem,
}

/// The settings applied so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layers {
    pub(crate) global: Values,
    pub(crate) path_defaults: Values,
    pub(crate) paths: BTreeMap<String, PathLayer>,
    /// Keys of sections by dotted name, such as `cluster.node`.
    pub(crate) sections: BTreeMap<String, Setting>,
    /// The file, if there is one.
    pub(crate) file: Option<Arc<SourceFile>>,
    /// Whether the file has a `paths` key, which disables the implicit `all_others`.
    pub(crate) file_has_paths: bool,
    /// Whether there is a file with at least one key.
    pub(crate) file_has_keys: bool,
    /// Set if the shared settings are an edge's part of them.
    pub(crate) edge: Option<super::edge_profile::EdgeProfile>,
    /// The values that top-level keys had before API edits were applied.
    pub(crate) beneath: BTreeMap<String, Option<Value>>,
    /// The lists whose entries variables have changed, by dotted name, with their values before that.
    pub(crate) patched_lists: BTreeMap<String, Option<Json>>,
    /// Global keys whose value was rejected. Cross-key rules skip them.
    pub(crate) refused: BTreeSet<&'static str>,
    /// List entries added by deprecated keys.
    pub(crate) added: Vec<(&'static str, Origin, Json)>,
    /// Problems that the rules later classify as errors or warnings.
    pub(crate) deferred_problems: Vec<DeferredProblem>,
    pub(crate) problems: Vec<Problem>,
    pub(crate) warnings: Vec<Problem>,
}

/// Which level of the file a key is on.
#[derive(Clone, Copy)]
pub(crate) enum KeyLevel<'a> {
    Global,
    PathDefaults,
    Path(&'a str),
}

impl KeyLevel<'_> {
    pub(crate) fn table(self) -> &'static KeyTable {
        match self {
            Self::Global => &keys::GLOBAL,
            Self::PathDefaults | Self::Path(_) => &keys::PATH,
        }
    }
}

impl Layers {
    /// Whether `all_others` exists implicitly: the file has no `paths` key and no catch-all is configured.
    pub(crate) fn has_implicit_path(&self) -> bool {
        !self.file_has_paths && !self.paths.keys().any(|name| super::catch_all::is_catch_all(name))
    }

    /// Applies a whole file on top of the current values.
    pub(crate) fn apply_file(&mut self, root: &YamlNode) {
        if let YamlValue::Map(entries) = &root.body {
            self.file_has_keys = !entries.is_empty();
            self.file_has_paths = entries.iter().any(|entry| entry.key == "paths");
        }
        self.apply_map(KeyLevel::Global, root);
    }

    /// Sets one key, named as `key`, `pathDefaults.key`, `paths.NAME.key` or `cluster.key`.
    pub(crate) fn apply_key(&mut self, dotted: &str, origin: &Origin, text: &str) {
        self.apply_dotted(dotted, origin, &Arc::new(YamlNode::raw(origin, text)));
    }

    pub(crate) fn apply_dotted(&mut self, dotted: &str, origin: &Origin, node: &Arc<YamlNode>) {
        if let Some(key) = dotted.strip_prefix("pathDefaults.") {
            return self.apply_entry(KeyLevel::PathDefaults, key, origin, node);
        }
        if let Some(rest) = dotted.strip_prefix("paths.") {
            let Some((name, key)) = rest.rsplit_once('.') else {
                return self.problem(origin, format!("expected `paths.NAME.KEY`, found `{dotted}`"));
            };
            self.add_path(name, origin);
            return self.apply_entry(KeyLevel::Path(name), key, origin, node);
        }
        if let Some(key) = dotted.strip_prefix("cluster.") {
            return self.apply_cluster_key(key, origin, node);
        }
        self.apply_entry(KeyLevel::Global, dotted, origin, node);
    }

    /// Replaces the port of a listener's address and keeps its host.
    pub(crate) fn apply_port(&mut self, name: &'static str, origin: &Origin, port: u16) {
        let Some(key) = keys::GLOBAL.find(name) else { return };
        let host = match self.global.get(name) {
            Some(Setting { value: Value::Address(address), .. }) => address.host.clone(),
            _ => Address::parse(key.default).map_or_else(String::new, |address| address.host),
        };
        let value = Value::Address(Address { host, port });
        self.global.insert(key.name, Setting { value, origin: origin.clone() });
    }

    fn apply_map(&mut self, level: KeyLevel<'_>, node: &YamlNode) {
        let YamlValue::Map(entries) = &node.body else {
            return self.problem(&node.origin, misplaced::expected_map(level, node));
        };
        // Apply deprecated keys first, so that a current key wins. The exception is the endpoint, which a leftover
        // `authMethod: internal` must not disable.
        let mut entries: Vec<&YamlEntry> = entries.iter().collect();
        entries.sort_by_key(|entry| match level.table().find_deprecated(&entry.key) {
            Some(DeprecatedKey { now: Replacement::AuthEndpoint, .. }) => 2,
            None => 1,
            Some(_) => 0,
        });
        for entry in entries {
            self.apply_entry(level, &entry.key, &entry.origin, &entry.value);
        }
    }

    pub(crate) fn apply_entry(&mut self, level: KeyLevel<'_>, name: &str, origin: &Origin, node: &Arc<YamlNode>) {
        if let Some(old) = level.table().find_deprecated(name) {
            self.apply_deprecated(level, old, origin, node);
        } else if let Some(key) = level.table().find(name) {
            self.apply(level, key, origin, node);
        } else {
            self.apply_unknown(level, name, origin, node);
        }
    }

    fn apply_unknown(&mut self, level: KeyLevel<'_>, name: &str, origin: &Origin, node: &YamlNode) {
        // Clients send back and save all that the API shows: the records, and the `name` in a path.
        let is_only_shown = match level {
            KeyLevel::Global => keys::RECORD_KEYS.contains(name),
            _ => name == "name" && matches!(node.body, YamlValue::Scalar(..)),
        };
        if is_only_shown {
            return;
        }
        if self.problems.len() >= PROBLEMS_LISTED && later_keys::warning(name, origin, node).is_none() {
            return self.problem(origin, format!("unknown key `{name}`"));
        }
        let hint = misplaced::hint(level, name, node);
        match later_keys::warning(name, origin, node).filter(|_| hint.is_empty()) {
            Some(warning) => self.warnings.push(warning),
            None => self.problem(origin, format!("unknown key `{name}`{hint}")),
        }
    }

    fn apply(&mut self, level: KeyLevel<'_>, key: &'static Key, origin: &Origin, node: &Arc<YamlNode>) {
        let map = self.as_map(key, node);
        match key.kind {
            Kind::PathKeys => self.apply_section(&map, |layers, map| layers.apply_map(KeyLevel::PathDefaults, map)),
            Kind::Paths => self.apply_section(&map, Self::apply_paths),
            Kind::Section(table) => {
                self.apply_section(&map, |layers, map| layers.check_section(key.name, table, map));
                self.set(level, key.name, Value::Present, origin);
            }
            _ => {
                let node = &later_keys::without_ignored_fields(key, node, &mut self.warnings);
                let mut found = Vec::new();
                if let Some(value) = check(node, key.name, &key.kind, &mut found) {
                    self.set(level, key.name, value, &place(origin, node));
                } else if !found.is_empty() {
                    self.refused.insert(key.name);
                }
                if !found.is_empty() && key.concerns().is_some() && matches!(node.body, YamlValue::Scalar(..)) {
                    let path = if let KeyLevel::Path(name) = level { Some(name.to_owned()) } else { None };
                    let deferred_problem = |problem| DeferredProblem { key, path: path.clone(), problem };
                    self.deferred_problems.extend(found.into_iter().map(deferred_problem));
                } else {
                    self.problems.extend(found);
                }
            }
        }
    }

    /// A section given as text in the environment or on the command line is YAML.
    fn as_map(&mut self, key: &Key, node: &Arc<YamlNode>) -> Arc<YamlNode> {
        match &node.body {
            YamlValue::Scalar(text, Quoting::Raw)
                if matches!(key.kind, Kind::PathKeys | Kind::Paths | Kind::Section(_)) =>
            {
                parse_raw(node, text, &mut self.problems).unwrap_or_else(|| node.clone())
            }
            _ => node.clone(),
        }
    }

    fn apply_section(&mut self, node: &YamlNode, then: impl FnOnce(&mut Self, &YamlNode)) {
        if !node.is_null() {
            then(self, node);
        }
    }

    fn apply_paths(&mut self, node: &YamlNode) {
        let YamlValue::Map(entries) = &node.body else {
            return self.problem(&node.origin, "expected path names, each with its keys below it");
        };
        for (at, entry) in entries.iter().enumerate() {
            if let Some(message) = misplaced::key_for_path(entry, &entries[..at]) {
                self.problem(&entry.origin, message);
                continue;
            }
            self.add_path(&entry.key, &entry.origin);
            if !entry.value.is_null() {
                self.apply_map(KeyLevel::Path(&entry.key), &entry.value);
            }
        }
    }

    pub(crate) fn add_path(&mut self, name: &str, origin: &Origin) {
        if self.paths.contains_key(name) {
            return;
        }
        if let Some(expression) = name.strip_prefix('~') {
            if let Err(error) = crate::syntax::pattern::compile(expression) {
                let reason = error.to_string().lines().last().unwrap_or_default().to_owned();
                self.problem(origin, format!("`{name}` is not a regular expression: {reason}"));
            }
        } else if let Err(error) = PathName::new(name) {
            self.problem(origin, format!("`{}` cannot be a path: {error}", sanitize(name)));
        }
        self.paths.insert(name.to_owned(), PathLayer { origin: origin.clone(), values: Values::new() });
    }

    fn apply_deprecated(&mut self, level: KeyLevel<'_>, old: &DeprecatedKey, origin: &Origin, node: &Arc<YamlNode>) {
        if needs_advice(level, old, node) {
            self.warnings.push(Problem::new(origin, old.advice()));
        }
        match old.now {
            Replacement::Is(new) => self.apply_entry(level, new, origin, node),
            Replacement::OneOf(new) => {
                let list = YamlNode { origin: origin.clone(), body: YamlValue::List(vec![node.clone()]) };
                self.apply_entry(level, new, origin, &Arc::new(list));
            }
            Replacement::IceServers(new) => {
                if let Some(Value::List(servers)) = check(node, old.name, &Kind::Texts, &mut self.problems) {
                    let texts =
                        servers.iter().filter_map(|one| if let Value::Text(text) = one { Some(text) } else { None });
                    self.added.extend(texts.map(|text| (new, origin.clone(), ice_server(text))));
                }
            }
            Replacement::PathDefault(new) => self.apply_entry(KeyLevel::PathDefaults, new, origin, node),
            Replacement::IsNot(new) => {
                let value = check(node, old.name, &Kind::Bool, &mut self.problems);
                if let (Some(Value::Bool(is)), Some(key)) = (value, level.table().find(new)) {
                    self.set(level, key.name, Value::Bool(!is), origin);
                }
            }
            Replacement::Kept(key, _) if !node.is_null() => self.apply(level, key, origin, node),
            Replacement::AuthEndpoint if !node.is_empty() => {
                self.set(level, "authMethod", Value::Text("http".into()), origin);
                self.apply_entry(level, "authHTTPAddress", origin, node);
            }
            Replacement::Kept(..) | Replacement::AuthEndpoint | Replacement::See(_) | Replacement::Gone => {}
        }
    }

    /// Keys of a section are kept by their dotted names.
    fn check_section(&mut self, parent: &str, table: &'static [Key], node: &YamlNode) {
        let YamlValue::Map(entries) = &node.body else {
            return self.problem(&node.origin, format!("`{parent}` expects a map of keys"));
        };
        for YamlEntry { key: name, origin, value } in entries {
            let dotted = format!("{parent}.{name}");
            match table.iter().find(|key| key.name == name) {
                Some(Key { kind: Kind::Section(inner), .. }) => {
                    self.apply_section(value, |layers, map| layers.check_section(&dotted, inner, map));
                }
                Some(key) => {
                    if let Some(checked) = check(value, &dotted, &key.kind, &mut self.problems) {
                        self.sections.insert(dotted, Setting { value: checked, origin: place(origin, value) });
                    }
                }
                None if self.problems.len() >= PROBLEMS_LISTED => {
                    self.problem(origin, format!("unknown key `{dotted}`"));
                }
                None => {
                    let hint = suggestion(name, table.iter().map(|key| key.name));
                    self.problem(origin, format!("unknown key `{dotted}`{hint}"));
                }
            }
        }
    }

    fn apply_cluster_key(&mut self, dotted: &str, origin: &Origin, node: &Arc<YamlNode>) {
        let mut wrapped = node.clone();
        for key in dotted.rsplit('.') {
            let entry = YamlEntry { key: key.to_owned(), origin: origin.clone(), value: wrapped };
            wrapped = Arc::new(YamlNode { origin: origin.clone(), body: YamlValue::Map(vec![entry]) });
        }
        self.apply_entry(KeyLevel::Global, "cluster", origin, &wrapped);
    }

    pub(crate) fn set(&mut self, level: KeyLevel<'_>, name: &'static str, value: Value, origin: &Origin) {
        let values = match level {
            KeyLevel::Global => &mut self.global,
            KeyLevel::PathDefaults => &mut self.path_defaults,
            KeyLevel::Path(path) => match self.paths.get_mut(path) {
                Some(layer) => &mut layer.values,
                None => return,
            },
        };
        values.insert(name, Setting { value, origin: origin.clone() });
    }

    pub(crate) fn problem(&mut self, origin: &Origin, message: impl Into<String>) {
        self.problems.push(Problem::new(origin, message));
    }
}

/// Whether a deprecated key does anything. Old sample files list them all with their defaults.
fn needs_advice(level: KeyLevel<'_>, old: &DeprecatedKey, node: &YamlNode) -> bool {
    let read = |kind: &Kind| check(node, old.name, kind, &mut Vec::new());
    let differs = |table: &KeyTable, new: &str, read: &dyn Fn(&Kind) -> Option<Value>| {
        table.find(new).is_some_and(|key| key.is_served && read(&key.kind) != default_value(table, new))
    };
    let table = level.table();
    match old.now {
        _ if node.is_null() => false,
        // The camera's old keys had other defaults, which every sample file of those releases lists.
        Replacement::Is(new) if new.starts_with(LOCAL_CAMERA) => false,
        Replacement::Is(new) => differs(table, new, &read),
        Replacement::PathDefault(new) => differs(&keys::PATH, new, &read),
        Replacement::OneOf(new) => differs(table, new, &|_| Some(Value::List(vec![read(&Kind::Text)?]))),
        Replacement::IsNot(_) => read(&Kind::Bool) != Some(Value::Bool(false)),
        Replacement::Gone => read(&Kind::Bool) != Some(Value::Bool(true)),
        Replacement::See(_) => read(&Kind::Int(0, 0)).is_none(),
        Replacement::IceServers(_) | Replacement::Kept(..) | Replacement::AuthEndpoint => !node.is_empty(),
    }
}

/// The span of a setting: its key and value, or only its key if the value came from an alias.
fn place(key: &Origin, value: &YamlNode) -> Origin {
    match (key, &value.origin) {
        (Origin::File(file, key), Origin::File(_, value)) if key.line == value.line && value.width < usize::MAX => {
            let width = (value.column + value.width).saturating_sub(key.column);
            Origin::File(file.clone(), Location { width, ..*key })
        }
        _ => key.clone(),
    }
}

/// Parses the old `turn:user:password:host:port` format. Anything without these five parts is taken as a URL.
fn ice_server(text: &str) -> Json {
    match text.split(':').collect::<Vec<_>>()[..] {
        [kind, user, password, host, port] => {
            json!({"url": format!("{kind}:{host}:{port}"), "username": user, "password": password})
        }
        _ => json!({"url": text}),
    }
}
