//! A node's effective configuration: local settings from its file, environment, flags and edits, plus shared settings
//! from the replicated document.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Map, Value as Json};
use weft_proto::id::PathName;

use super::document::Document;
use super::edit;
use super::formation::restricted_actions;
use super::names::FORMER_PATHS;
use super::plan::{ChangeEffect, plan};
use crate::keys::catch_all::is_catch_all;
use crate::keys::flat::{ChangedKey, FlatSettings};
use crate::keys::json::{self, Secrets};
use crate::keys::layers::Layers;
use crate::keys::shared::{Difference, KeyValues, SharedConfig, is_shared};
use crate::keys::{self, Key, Kind, compatibility};
use crate::load::LoadedConfig;
use crate::records::renames::RENAMES;
use crate::settings::auth::{AccessRule, Action, UserConfig, delete_ended_tokens};
use crate::settings::model::Config;
use crate::settings::paths::Paths;
use crate::settings::rebuild::{Rebuilt, rebuild};
use crate::syntax::error::{ConfigErrors, Origin, Problem};

/// A node's local configuration: its file, environment, flags, and edits of its own keys.
#[derive(Clone, Debug)]
pub struct LocalConfig {
    /// Without the paths, which are in `shared`.
    layers: Layers,
    /// The local values of the shared keys.
    pub shared: SharedConfig,
    /// The configuration file, if there is one.
    pub file: Option<PathBuf>,
    /// The actions that are open by default, and that these settings restrict.
    pub restricted: Vec<Action>,
    /// The access that needs no credentials with these settings.
    pub(crate) anonymous: Vec<AccessRule>,
    /// The internal users of these settings.
    pub(crate) users: Vec<UserConfig>,
}

/// The configuration in effect on a node. Copying it costs the same for any number of paths.
#[derive(Clone, Debug)]
pub struct EffectiveConfig {
    /// The local configuration.
    pub local: Arc<LocalConfig>,
    /// The revision of the document; 0 before the first.
    pub revision: u64,
    /// The replicated document.
    pub document: Document,
    /// The effective shared settings.
    pub shared: SharedConfig,
    /// The complete typed configuration.
    pub config: Config,
    /// The keys outside `paths` that are set, for comparing configurations.
    settings: FlatSettings,
    /// Warnings for the user. After [`Self::followed_by`], they cover only the paths that changed.
    pub warnings: Vec<Problem>,
    /// The actions that [`Self::uphold_restrictions`] has taken from anonymous clients.
    pub withheld: Vec<Action>,
}

impl LocalConfig {
    /// Creates it from a loaded configuration.
    pub fn of(loaded: &LoadedConfig) -> Self {
        let layers = Layers { paths: Default::default(), warnings: Vec::new(), ..loaded.layers.clone() };
        let restricted = restricted_actions(&loaded.config.auth);
        Self {
            shared: SharedConfig::of(&loaded.layers),
            file: loaded.file.clone(),
            layers,
            restricted,
            anonymous: loaded.config.auth.anonymous.clone(),
            users: loaded.config.auth.users().to_vec(),
        }
    }

    /// Whether there is a file with at least one key.
    pub const fn file_has_keys(&self) -> bool {
        self.layers.file_has_keys
    }

    /// The node-local top-level keys that are set.
    pub fn own(&self) -> KeyValues {
        let own = self.layers.global.iter().filter(|(name, _)| edit::is_own(name));
        own.map(|(name, setting)| ((*name).to_owned(), json::of(&setting.value))).collect()
    }

    /// The node-local keys that have changed in the file since `before` but are overridden by an edit.
    pub fn own_shadowed(&self, before: &Self) -> Vec<String> {
        let (now, was) = (&self.layers.beneath, &before.layers.beneath);
        let differs = |key: &&String| was.get(*key).is_some_and(|value| Some(value) != now.get(*key));
        now.keys().filter(differs).cloned().collect()
    }

    /// See [`rebuild`].
    pub(crate) fn rebuild(
        &self,
        shared: &SharedConfig,
        earlier: (&Paths, &BTreeSet<String>),
        origin: &Origin,
    ) -> Rebuilt {
        rebuild(&self.layers, shared, earlier, origin)
    }
}

/// The most paths that are listed as differing from the file. A backend may have added any number.
const DIFFERING_PATHS_MAX: usize = 1000;

impl EffectiveConfig {
    /// Computes the effective configuration for a revision. Settings that this node does not understand, such as those
    /// of a newer release, are skipped with a warning.
    pub fn of(local: Arc<LocalConfig>, revision: u64, document: Document) -> Self {
        let shared = document.over(&local.shared);
        Self::build(local, (revision, document), shared, (&Paths::default(), &BTreeSet::new()))
    }

    /// Like [`Self::of`], but reuses the paths that have not changed. `changed` names the others, if they are known.
    pub fn followed_by(&self, revision: u64, document: Document, changed: Option<BTreeSet<String>>) -> Self {
        let file = &self.local.shared;
        let (shared, changed) = match changed.filter(|_| document.whole.is_some() == self.document.whole.is_some()) {
            Some(changed) => (document.over_earlier(file, &self.shared, &changed), changed),
            None => {
                let shared = document.over(file);
                let changed = self.shared.changed_paths(&shared).map(str::to_owned).collect();
                (shared, changed)
            }
        };
        Self::build(self.local.clone(), (revision, document), shared, (&self.config.paths, &changed))
    }

    fn build(
        local: Arc<LocalConfig>,
        (revision, document): (u64, Document),
        shared: SharedConfig,
        earlier: (&Paths, &BTreeSet<String>),
    ) -> Self {
        let Rebuilt { config, settings, problems, warnings } =
            local.rebuild(&shared, earlier, &Origin::Agreed(revision));
        let problems = problems.iter().map(|problem| {
            Problem::new(&problem.origin, format!("{}; this node ignores the setting", problem.message))
        });
        let warnings = problems.chain(warnings).collect();
        Self { local, revision, document, shared, config, settings, warnings, withheld: Vec::new() }
    }

    /// The keys whose values differ from `before`. This compares all paths.
    pub fn changed_keys(&self, before: &Self) -> Vec<ChangedKey> {
        let differences = before.shared.differences(&self.shared).into_iter();
        let of_paths = differences.map(|difference| difference.key).filter(|key| key.starts_with("paths."));
        let mut changed = self.settings.changed(&before.settings);
        changed.extend(of_paths.map(ChangedKey::of));
        changed.sort_by(|a, b| a.key.cmp(&b.key));
        changed
    }

    /// The paths that this revision has deleted or renamed, as far as its note lists them.
    pub fn removed_paths(&self, before: &Self) -> Vec<PathName> {
        let names =
            self.document.write.changed.iter().filter_map(|key| PathName::new(key.strip_prefix("paths.")?).ok());
        names.filter(|name| before.config.paths.has_name(name) && self.config.paths.lacks_name(name)).collect()
    }

    /// The consequences of a changed file. This compares all paths.
    pub fn plan_since(&self, before: &Self) -> Vec<ChangeEffect> {
        plan(
            [&before.without_ended_tokens(), &self.without_ended_tokens()],
            [&before.config.paths, &self.config.paths],
            None,
        )
    }

    pub(crate) fn without_ended_tokens(&self) -> SharedConfig {
        let mut shared = self.shared.clone();
        delete_ended_tokens(&mut shared, &self.config);
        shared
    }

    /// How this node's file differs from the cluster's configuration; empty if the file is in effect. Of the paths that
    /// the file lacks, and of the others, only the first [`DIFFERING_PATHS_MAX`] are compared.
    pub fn file_differs(&self) -> Vec<Difference> {
        let (Some(whole), file) = (&self.document.whole, &self.local.shared) else { return Vec::new() };
        if self.config.mode == crate::settings::model::Mode::Pool {
            // Only its node keys are meant to apply, and it often has no file at all.
            return Vec::new();
        }
        if whole.edge.is_some() {
            // An edge cannot compare values, because it lacks the secrets.
            let lacking = file.paths.keys().filter(|name| !whole.paths.contains_key(*name) && !is_catch_all(name));
            let difference =
                |name| Difference { key: format!("paths.{name}"), from: None, to: Some(Map::new().into()) };
            return lacking.take(DIFFERING_PATHS_MAX).map(difference).collect();
        }
        let listed =
            file.paths.iter().filter(|(name, keys)| whole.paths.get(*name) != Some(keys)).map(|(name, _)| name);
        let unlisted = whole.paths.keys().filter(|name| !file.paths.contains_key(*name));
        let names = listed.take(DIFFERING_PATHS_MAX).chain(unlisted.take(DIFFERING_PATHS_MAX));
        let names: Vec<&str> = names.map(String::as_str).collect();
        let mut differences = whole.only(names.iter().copied()).differences(&file.only(names));
        let is_maintained = |key: &str| edit::UNVERSIONED.contains(&key) || [FORMER_PATHS, RENAMES].contains(&key);
        differences.retain(|difference| !is_maintained(&difference.key));
        differences
    }

    /// The keys that have changed in the file since `before` but are overridden by an edit.
    pub fn shadowed(&self, before: &SharedConfig) -> Vec<String> {
        let changed = before.differences(&self.local.shared).into_iter().map(|difference| difference.key);
        changed.filter(|key| self.document.edits.shadows(key)).collect()
    }

    /// The top-level keys as the API shows them.
    pub fn shown_global(&self) -> Map<String, Json> {
        let own = |key: &Key| match key.kind {
            Kind::Section(table) => Some(section(&self.local.layers, key.name, table)),
            _ if is_shared(key) => None,
            _ => self.local.layers.global.get(key.name).map(|setting| json::of(&setting.value)),
        };
        edit::all(&keys::GLOBAL, &[&compatibility::expanded(&self.shared).global], own, Secrets::Redacted)
    }

    /// `pathDefaults` as the API shows them.
    pub fn shown_defaults(&self, secrets: Secrets) -> Map<String, Json> {
        self.shown_path_keys(&KeyValues::new(), secrets)
    }

    /// A path as the API shows it: its name and all keys, including inherited ones.
    pub fn shown_path(&self, name: &str, secrets: Secrets) -> Option<Map<String, Json>> {
        let own = &self.shared.paths.get(name)?.values();
        let mut shown = Map::from_iter([("name".to_owned(), Json::from(name))]);
        shown.extend(self.shown_path_keys(own, secrets));
        Some(shown)
    }

    /// A path's `title`; empty if it has none.
    pub fn title(&self, path: &str) -> String {
        let keys = self.shared.paths.get(path).filter(|keys| keys.text().contains("title"));
        keys.and_then(|keys| Some(keys.values().get("title")?.as_str()?.to_owned())).unwrap_or_default()
    }

    fn shown_path_keys(&self, own: &KeyValues, secrets: Secrets) -> Map<String, Json> {
        let defaults = &compatibility::expanded(&self.shared).path_defaults;
        let mut shown = edit::all(&keys::PATH, &[own, defaults], |_| None, secrets);
        keys::hook_names::add_earlier(&mut shown, self.config.compatibility.matched_release.is_some());
        shown
    }
}

/// The keys of a section, with secrets redacted.
fn section(layers: &Layers, parent: &str, table: &'static [Key]) -> Json {
    let value = |key: &'static Key| {
        let dotted = format!("{parent}.{}", key.name);
        let shown = match key.kind {
            Kind::Section(inner) => section(layers, &dotted, inner),
            _ => {
                let set = layers.sections.get(&dotted).map(|setting| json::of(&setting.value));
                json::shown(&key.kind, &set.unwrap_or_else(|| default(key)))
            }
        };
        (key.name.to_owned(), shown)
    };
    Json::Object(table.iter().map(value).collect())
}

fn default(key: &Key) -> Json {
    let node = crate::syntax::tree::YamlNode::raw(&Origin::Default, key.default);
    keys::check::check(&node, key.name, &key.kind, &mut Vec::new()).map_or(Json::Null, |value| json::of(&value))
}

/// The result of reading a file for import.
pub struct ImportedConfig {
    /// The file's shared settings.
    pub shared: SharedConfig,
    /// The node-local keys, which are not imported.
    pub own: Vec<String>,
    /// Warnings for the user.
    pub warnings: Vec<Problem>,
    /// Whether `all_others` is among the paths only because the file lists none.
    pub(crate) has_implicit_path: bool,
}

/// Loads a file's text for import, without environment variables or flags.
pub fn import(name: &str, text: &str) -> Result<ImportedConfig, ConfigErrors> {
    let loaded = crate::load::text(name, text)?;
    if !loaded.layers.file_has_keys {
        let message = format!("{name} is empty: importing it would remove all paths and users");
        return Err(ConfigErrors(vec![Problem::new(&Origin::Default, message)]));
    }
    let shared = SharedConfig::of(&loaded.layers);
    let own = loaded.layers.global.keys().filter(|name| edit::is_own(name)).map(|name| (*name).to_owned());
    let has_implicit_path = loaded.layers.has_implicit_path();
    Ok(ImportedConfig { shared, own: own.collect(), warnings: loaded.warnings, has_implicit_path })
}
