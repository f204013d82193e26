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
use super::overrides::OverriddenKey;
use super::plan::{ChangeEffect, PlanSide, plan};
use super::supplied::SuppliedSetting;
use crate::keys::catch_all::is_catch_all;
use crate::keys::flat::{ChangedKey, FlatSettings};
use crate::keys::json::{self, EditFields, Secrets};
use crate::keys::layers::Layers;
use crate::keys::place::KeyPlace;
use crate::keys::shared::{Difference, KeyValues, SharedConfig, is_shared};
use crate::keys::{self, Key, Kind, compatibility, stored_keys};
use crate::load::LoadedConfig;
use crate::records::{Contents, Records};
use crate::settings::auth::{AccessRule, Action, StoredSecret, UserConfig};
use crate::settings::model::Config;
use crate::settings::paths::Paths;
use crate::settings::rebuild::{Rebuilt, rebuild};
use crate::syntax::error::{Origin, Problem};

/// A node's local configuration: its file, environment, flags, and edits of its own keys.
#[derive(Clone, Debug)]
pub struct LocalConfig {
    /// Without the paths, which are in `shared`.
    layers: Layers,
    /// The local values of the shared keys.
    pub shared: SharedConfig,
    /// The configuration file, if there is one.
    pub file: Option<PathBuf>,
    /// The SHA-256 of that file's text.
    pub(crate) file_hash: Option<[u8; 32]>,
    /// The shared settings that come from variables and flags.
    pub supplied: Vec<SuppliedSetting>,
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
    /// The latest revision that is not minor, which is the one that users see. Whoever reads the history sets it.
    pub settings_revision: u64,
    /// The replicated document.
    pub document: Document,
    /// The effective shared settings.
    pub shared: SharedConfig,
    /// The records, without the links and logins that these settings have ended.
    pub records: Records,
    /// The complete typed configuration.
    pub config: Config,
    /// The keys outside `paths` that are set, for comparing configurations.
    settings: FlatSettings,
    /// Warnings for the user. After [`Self::followed_by`], they cover only the paths that changed.
    pub warnings: Vec<Problem>,
    /// The actions that [`Self::uphold_restrictions`] has taken from anonymous clients.
    pub withheld: Vec<Action>,
    /// The paths that have been deleted since the configuration that this one follows.
    pub removed_paths: Vec<PathName>,
}

impl LocalConfig {
    /// Creates it from a loaded configuration.
    pub fn of(loaded: &LoadedConfig) -> Self {
        let layers = Layers { paths: Default::default(), file: None, warnings: Vec::new(), ..loaded.layers.clone() };
        let restricted = restricted_actions(&loaded.config.auth);
        Self {
            shared: SharedConfig::of(&loaded.layers),
            file: loaded.file.clone(),
            file_hash: loaded.layers.file.as_ref().map(|file| StoredSecret::sha256(&file.text)),
            supplied: SuppliedSetting::all(&loaded.layers),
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

    /// Changes with the file's text, and with the shared settings that variables and flags supply.
    pub fn fingerprint(&self) -> uuid::Uuid {
        super::users::id_of(&serde_json::json!([self.file_hash, self.supplied]).to_string())
    }

    /// Whether a file, a variable or a flag has said anything.
    pub(crate) fn has_settings(&self) -> bool {
        self.file_has_keys() || !self.supplied.is_empty()
    }

    /// The value of a key inside a section, by its dotted name.
    pub(crate) fn section_value(&self, dotted: &str) -> Option<Json> {
        self.layers.sections.get(dotted).map(|setting| json::of(&setting.value))
    }

    /// The node-local top-level keys that are set.
    pub fn own(&self) -> KeyValues {
        let own = self.layers.global.iter().filter(|(name, _)| edit::is_own(name));
        own.map(|(name, setting)| ((*name).to_owned(), json::of(&setting.value))).collect()
    }

    /// Whether the API has set this node-local key.
    pub(crate) fn is_edited(&self, key: &str) -> bool {
        self.layers.beneath.contains_key(key)
    }

    /// The node-local keys that an edit overrides.
    pub(crate) fn overridden(&self) -> impl Iterator<Item = OverriddenKey> {
        self.layers.beneath.iter().filter_map(|(key, beneath)| {
            let in_file = beneath.as_ref().map(json::of);
            let in_effect = self.layers.global.get(key.as_str()).map(|setting| json::of(&setting.value));
            (in_file != in_effect).then(|| OverriddenKey { place: KeyPlace::Global(key.clone()), in_file, in_effect })
        })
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
        let contents = document.over(&local.shared);
        Self::build(local, (revision, document), contents, (&Paths::default(), &BTreeSet::new()))
    }

    /// Like [`Self::of`], but reuses the paths that have not changed. `changed` names the others, if they are known.
    pub fn followed_by(&self, revision: u64, document: Document, changed: Option<BTreeSet<String>>) -> Self {
        let file = &self.local.shared;
        let is_same_kind = document.whole.is_some() == self.document.whole.is_some();
        // Edits are few, however many paths the file has.
        let edited = || stored_keys::differing(&self.document.edits.paths, &document.edits.paths).map(str::to_owned);
        let changed = changed.or_else(|| document.whole.is_none().then(|| edited().collect()));
        let (contents, changed) = match changed.filter(|_| is_same_kind) {
            Some(changed) => (document.over_earlier(file, &self.shared, &changed), changed),
            None => {
                let contents = document.over(file);
                let changed = self.shared.changed_paths(&contents.shared).map(str::to_owned).collect();
                (contents, changed)
            }
        };
        let mut next = Self::build(self.local.clone(), (revision, document), contents, (&self.config.paths, &changed));
        // Entering a cluster deletes no camera, and neither does a change of an edge's scope.
        if is_same_kind && next.shared.edge.is_none() {
            let names = changed.iter().filter_map(|name| PathName::new(name).ok());
            let known = self.config.paths.last_rename();
            let is_renamed = |name: &PathName| {
                next.config.paths.former_cameras(name).last().is_some_and(|former| former.renamed_at > known)
            };
            let is_removed = |name: &PathName| {
                self.config.paths.has_name(name) && !next.config.paths.has_name(name) && !is_renamed(name)
            };
            next.removed_paths = names.filter(is_removed).collect();
        }
        next
    }

    fn build(
        local: Arc<LocalConfig>,
        (revision, document): (u64, Document),
        Contents { shared, mut records }: Contents,
        earlier: (&Paths, &BTreeSet<String>),
    ) -> Self {
        let Rebuilt { mut config, settings, problems, warnings } =
            local.rebuild(&shared, earlier, &Origin::Agreed(revision));
        let problems = problems.iter().map(|problem| {
            Problem::new(&problem.origin, format!("{}; this node ignores the setting", problem.message))
        });
        let warnings = problems.chain(warnings).collect();
        records.retain_upheld(&config.auth);
        records.apply_to(&mut config.paths);
        config.auth.links.clone_from(&records.links);
        config.auth.logins.clone_from(&records.logins);
        Self {
            local,
            revision,
            settings_revision: revision,
            document,
            shared,
            records,
            config,
            settings,
            warnings,
            withheld: Vec::new(),
            removed_paths: Vec::new(),
        }
    }

    /// The keys whose values differ from `before`. This compares all paths.
    pub fn changed_keys(&self, before: &Self) -> Vec<ChangedKey> {
        let of_paths = before.shared.differing_keys(&self.shared).into_iter().filter(|key| key.starts_with("paths."));
        let mut changed = self.settings.changed(&before.settings);
        changed.extend(of_paths.map(ChangedKey::of));
        changed.sort_by(|a, b| a.key.cmp(&b.key));
        changed
    }

    /// The consequences of a changed file. This compares all paths.
    pub fn plan_since(&self, before: &Self) -> Vec<ChangeEffect> {
        plan([before, self].map(|Self { shared, records, config, .. }| PlanSide { shared, records, config }), None)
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
        whole.only(names.iter().copied()).differences(&file.only(names))
    }

    /// The top-level settings as the API shows them.
    pub fn shown_global(&self) -> Map<String, Json> {
        let own = |key: &Key| match key.kind {
            Kind::Section(table) => Some(section(&self.local.layers, key.name, table)),
            _ if is_shared(key) => None,
            _ => self.local.layers.global.get(key.name).map(|setting| json::of(&setting.value)),
        };
        edit::all(&keys::GLOBAL, &[&compatibility::expanded(&self.shared).global.to_values()], own, Secrets::Redacted)
    }

    /// Removes from a PATCH of top-level keys what the client has only sent back: the records, and the unchanged keys of an
    /// echo, which would otherwise override the file for ever.
    pub fn changed_global(&self, mut fields: EditFields) -> EditFields {
        let shown = if edit::is_echo(&keys::GLOBAL, &fields) { self.shown_global() } else { Map::new() };
        fields.retain(|key, value| !keys::RECORD_KEYS.contains(key) && shown.get(key) != Some(value));
        fields
    }

    /// `pathDefaults` as the API shows them.
    pub fn shown_defaults(&self, secrets: Secrets) -> Map<String, Json> {
        self.with_earlier_names(self.inherited_keys(secrets))
    }

    /// A path as the API shows it: its name and all keys, including inherited ones.
    pub fn shown_path(&self, name: &str, secrets: Secrets) -> Option<Map<String, Json>> {
        self.path_display(secrets)(name)
    }

    /// [`Self::shown_path`] for many paths. What they inherit is worked out once.
    pub fn path_display(&self, secrets: Secrets) -> impl Fn(&str) -> Option<Map<String, Json>> {
        let mut inherited = Map::from_iter([("name".to_owned(), Json::Null)]);
        inherited.extend(self.inherited_keys(secrets));
        move |name| {
            let own = self.shared.paths.get(name)?.values();
            let mut shown = inherited.clone();
            shown["name"] = name.into();
            for (key, value) in &own {
                let known = keys::PATH.find(key).or_else(|| keys::PATH.kept().find(|kept| kept.name == key));
                shown.extend(known.map(|known| (key.clone(), secrets.show(&known.kind, value))));
            }
            Some(self.with_earlier_names(shown))
        }
    }

    /// A path's `title`; empty if it has none.
    pub fn title(&self, path: &str) -> String {
        let removed = || self.records.removed.iter().rfind(|camera| camera.removed == path);
        self.shared.title(path).or_else(|| Some(removed()?.title.clone())).unwrap_or_default()
    }

    /// All paths that have a title, also removed ones, with that title.
    pub fn titles(&self) -> impl Iterator<Item = (&str, String)> {
        let removed = self.records.removed.iter().map(|camera| camera.removed.as_str());
        let names = self.shared.paths.keys().map(String::as_str).chain(removed);
        names.map(|name| (name, self.title(name))).filter(|(_, title)| !title.is_empty())
    }

    fn inherited_keys(&self, secrets: Secrets) -> Map<String, Json> {
        edit::all(&keys::PATH, &[&compatibility::expanded(&self.shared).path_defaults], |_| None, secrets)
    }

    fn with_earlier_names(&self, mut shown: Map<String, Json>) -> Map<String, Json> {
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
