//! A node's effective configuration: local settings from its file, environment, flags and edits, plus shared settings
//! from the replicated document.

use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Map, Value as Json};

use super::document::{Document, RevisionInfo};
use super::edit::{self, Edit, EditError};
use super::error::{ConfigErrors, Origin, Problem};
use super::keys::{self, Key, Kind};
use super::layers::Layers;
use super::model::Config;
use super::settings::FlatSettings;
use super::shared::{Difference, KeyValues, SharedConfig, is_shared};
use super::{LoadedConfig, build, json, rules};

/// A node's local configuration: its file, environment, flags, and edits of its own keys.
#[derive(Clone, Debug)]
pub struct LocalConfig {
    layers: Layers,
    /// The local values of the shared keys.
    pub shared: SharedConfig,
    /// The configuration file, if there is one.
    pub file: Option<PathBuf>,
}

/// The configuration in effect on a node.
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
    /// The keys that are set, for comparing configurations.
    pub settings: FlatSettings,
    /// Warnings for the user.
    pub warnings: Vec<Problem>,
}

impl LocalConfig {
    /// Creates it from a loaded configuration.
    pub fn of(loaded: &LoadedConfig) -> Self {
        let layers = loaded.layers.clone();
        Self { shared: SharedConfig::of(&layers), file: loaded.file.clone(), layers }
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

    /// Builds the configuration with `shared` as its shared settings. The layers hold any problems.
    fn with(&self, shared: &SharedConfig, origin: &Origin) -> (Layers, Config) {
        let mut layers = self.layers.clone();
        layers.warnings.clear();
        layers.replace_shared(shared, origin);
        let config = build::build(&layers);
        rules::check(&mut layers, &config);
        (layers, config)
    }
}

impl EffectiveConfig {
    /// Computes the effective configuration for a revision. Settings that this node does not understand, such as those
    /// of a newer release, are skipped with a warning.
    pub fn of(local: Arc<LocalConfig>, revision: u64, document: Document) -> Self {
        let shared = document.over(&local.shared);
        let (mut layers, config) = local.with(&shared, &Origin::Agreed(revision));
        let problems = layers.problems.iter().map(|problem| {
            Problem::new(&problem.origin, format!("{}; this node ignores the setting", problem.message))
        });
        let warnings = problems.chain(layers.warnings.drain(..)).collect();
        let settings = FlatSettings::of(&layers);
        Self { local, revision, document, shared, config, settings, warnings }
    }

    /// Applies an edit and validates the result. Returns the new document and its warnings.
    pub fn edited(
        &self,
        edit: &Edit,
        whole: bool,
        id: &str,
        write: RevisionInfo,
    ) -> Result<(Document, Vec<Problem>), EditError> {
        let file = self.document.whole.is_none().then_some(&self.local.shared);
        let wanted = edit.apply(&self.shared, file)?;
        let (layers, _) = self.local.with(&wanted, &Origin::Request);
        if !layers.problems.is_empty() {
            // Existing problems, such as a newer release's keys, must not fail this request.
            let known = self.local.with(&self.shared, &Origin::Request).0.problems;
            let new: Vec<Problem> = layers.problems.into_iter().filter(|problem| !known.contains(problem)).collect();
            if !new.is_empty() {
                return Err(edit::invalid(&new));
            }
        }
        let write = RevisionInfo { what: edit.what(), ..write };
        let mut document = self.document.next(wanted, &self.local.shared, whole, id, write);
        document.fingerprints.insert(id.to_owned(), edit.fingerprint());
        Ok((document, layers.warnings))
    }

    /// How this node's file differs from the cluster's configuration; empty if the file is in effect.
    pub fn file_differs(&self) -> Vec<Difference> {
        match &self.document.whole {
            Some(whole) => whole.differences(&self.local.shared),
            None => Vec::new(),
        }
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
        edit::all(&keys::GLOBAL, &[&self.shared.global], own)
    }

    /// `pathDefaults` as the API shows them.
    pub fn shown_defaults(&self) -> Map<String, Json> {
        edit::all(&keys::PATH, &[&self.shared.path_defaults], |_| None)
    }

    /// A path as the API shows it: its name and all keys, including inherited ones.
    pub fn shown_path(&self, name: &str) -> Option<Map<String, Json>> {
        let own = self.shared.paths.get(name)?;
        let mut shown = Map::from_iter([("name".to_owned(), Json::from(name))]);
        shown.extend(edit::all(&keys::PATH, &[own, &self.shared.path_defaults], |_| None));
        Some(shown)
    }

    /// The `source` of a path, or of `pathDefaults`, with its password.
    pub fn source_with_password(&self, path: Option<&str>) -> Option<&Json> {
        let own = path.and_then(|name| self.shared.paths.get(name)?.get("source"));
        own.or_else(|| self.shared.path_defaults.get("source"))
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
    let node = super::tree::YamlNode::raw(&Origin::Default, key.default);
    super::check::check(&node, key.name, &key.kind, &mut Vec::new()).map_or(Json::Null, |value| json::of(&value))
}

/// The result of reading a file for import.
pub struct ImportedConfig {
    /// The file's shared settings.
    pub shared: SharedConfig,
    /// The node-local keys, which are not imported.
    pub own: Vec<String>,
    /// Warnings for the user.
    pub warnings: Vec<Problem>,
}

/// Loads a file's text for import, without environment variables or flags.
pub fn import(name: &str, text: &str) -> Result<ImportedConfig, ConfigErrors> {
    let loaded = super::load::text(name, text)?;
    if !loaded.layers.file_has_keys {
        let message = format!("{name} is empty: importing it would remove all paths and users");
        return Err(ConfigErrors(vec![Problem::new(&Origin::Default, message)]));
    }
    let shared = SharedConfig::of(&loaded.layers);
    let own = loaded.layers.global.keys().filter(|name| edit::is_own(name)).map(|name| (*name).to_owned());
    Ok(ImportedConfig { shared, own: own.collect(), warnings: loaded.warnings })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::model::PathSource;
    use super::*;

    fn local(text: &str) -> Arc<LocalConfig> {
        Arc::new(LocalConfig::of(
            &super::super::load::text("weft.yml", text).unwrap_or_else(|errors| panic!("{errors}")),
        ))
    }

    fn effective(text: &str) -> EffectiveConfig {
        EffectiveConfig::of(local(text), 0, Document::default())
    }

    fn edit(before: &EffectiveConfig, edit: &Edit, whole: bool) -> Result<EffectiveConfig, EditError> {
        let (document, _) = before.edited(edit, whole, "id", RevisionInfo::default())?;
        Ok(EffectiveConfig::of(before.local.clone(), before.revision + 1, document))
    }

    fn fields(value: Json) -> edit::EditFields {
        serde_json::from_value(value).unwrap()
    }

    fn refused(before: &EffectiveConfig, what: &Edit) -> String {
        edit(before, what, true).map(|_| ()).expect_err("refused").to_string()
    }

    #[test]
    fn edits_are_validated_like_files() {
        let before = effective("paths: {cam: {}}\n");
        let add = |name: &str, value: Json| refused(&before, &Edit::AddPath(name.into(), fields(value)));
        assert_eq!(add("cam", json!({})), "path already exists");
        assert_eq!(add("a/../b", json!({})).split(':').next(), Some("`a/../b` cannot be a path"));
        assert_eq!(add("x", json!({"maxReader": 1})), "unknown key `maxReader`; did you mean `maxReaders`?");
        assert!(add("x", json!({"maxReaders": "1"})).starts_with("`maxReaders` expects a whole number"));
        assert!(add("x", json!({"source": 5})).starts_with("`source` expects a string"));
        assert!(add("x", json!({"source": "nonsense"})).starts_with("`source` expects `publisher`"));
        assert!(add("~^x", json!({"source": "rtsp://a/b"})).contains("needs `sourceOnDemand: yes`"));
        assert!(add("x", json!({"maxReader": null})).starts_with("unknown key"));
        assert!(
            refused(&before, &Edit::PatchPath("cam".into(), fields(json!({"forward": null}))))
                .contains("may not be empty")
        );
        let patch = |value| refused(&before, &Edit::PatchPath("gone".into(), fields(value)));
        assert_eq!(patch(json!({})), "path configuration not found");
        assert_eq!(refused(&before, &Edit::DeletePath("gone".into())), "path configuration not found");
    }

    #[test]
    fn paths_are_added_patched_replaced_and_deleted() {
        for whole in [false, true] {
            let before = effective("pathDefaults: {maxReaders: 3}\npaths: {cam: {readerHold: 1s}}\n");
            let add = Edit::AddPath("new".into(), fields(json!({"source": "rtsp://u:p@a/b", "name": "new"})));
            let added = edit(&before, &add, whole).unwrap();
            let (_, path) = added.config.paths.iter().find(|(name, _)| *name == "new").unwrap();
            assert!(matches!(&path.source, PathSource::Pulled(source) if source.url == "rtsp://u:p@a/b"));
            assert_eq!(path.max_readers, Some(3));
            let shown = added.shown_path("new").unwrap();
            assert_eq!((&shown["source"], &shown["readerHold"]), (&json!("rtsp://u:<redacted>@a/b"), &json!("10s")));
            // The API's output can be written back.
            let again = edit(&added, &Edit::ReplacePath("new".into(), shown), whole).unwrap();
            assert_eq!(again.shared.paths["new"]["source"], "rtsp://u:p@a/b");
            let patch = Edit::PatchPath("cam".into(), fields(json!({"maxReaders": 7, "readerHold": null})));
            let patched = edit(&added, &patch, whole).unwrap();
            assert_eq!(serde_json::to_value(&patched.shared.paths["cam"]).unwrap(), json!({"maxReaders": 7}));
            let defaults = edit(&patched, &Edit::Defaults(fields(json!({"maxReaders": 9}))), whole).unwrap();
            assert_eq!(defaults.shown_defaults()["maxReaders"], 9);
            let gone = edit(&defaults, &Edit::DeletePath("cam".into()), whole).unwrap();
            assert_eq!(gone.shared.paths.keys().collect::<Vec<_>>(), ["new"]);
            assert_eq!(gone.document.write.changed, ["paths.cam", "paths.cam.maxReaders"]);
        }
    }

    #[test]
    fn whole_document_overrides_shared_file_keys() {
        let before = effective("logLevel: debug\nhlsVariant: fmp4\npaths: {cam: {}}\n");
        let set = Edit::Global(fields(json!({"hlsSegmentDuration": "2s"})));
        let whole = edit(&before, &set, true).unwrap();
        let other =
            EffectiveConfig::of(local("logLevel: warn\nhlsVariant: mpegts\npaths: {other: {}}\n"), 1, whole.document);
        assert_eq!(other.shown_global()["hlsVariant"], "fmp4");
        assert_eq!(
            (&other.shown_global()["hlsSegmentDuration"], &other.shown_global()["logLevel"]),
            (&json!("2s"), &json!("warn"))
        );
        let differs: Vec<String> = other.file_differs().into_iter().map(|one| one.key).collect();
        assert_eq!(differs, ["hlsSegmentDuration", "hlsVariant", "paths.cam", "paths.other"]);
    }

    #[test]
    fn shadowed_file_change_is_reported() {
        let before = effective("paths: {cam: {maxReaders: 1}}\n");
        let edited = edit(&before, &Edit::PatchPath("cam".into(), fields(json!({"maxReaders": 2}))), false).unwrap();
        let after = EffectiveConfig::of(local("paths: {cam: {maxReaders: 3, standby: yes}}\n"), 1, edited.document);
        assert_eq!(after.shadowed(&before.local.shared), ["paths.cam.maxReaders"]);
        assert_eq!(after.shown_path("cam").unwrap()["maxReaders"], 2);
        assert_eq!(after.shown_path("cam").unwrap()["standby"], true);
        assert_eq!(after.file_differs(), []);
    }

    #[test]
    fn unset_key_reverts_to_file_value() {
        let before = effective("hlsVariant: fmp4\n");
        let edited = edit(&before, &Edit::Global(fields(json!({"hlsVariant": "mpegts"}))), false).unwrap();
        let back = edit(&edited, &Edit::Global(fields(json!({"hlsVariant": null}))), false).unwrap();
        assert_eq!(
            (edited.shown_global()["hlsVariant"].clone(), back.shown_global()["hlsVariant"].clone()),
            (json!("mpegts"), json!("fmp4"))
        );
        assert!(back.document.edits.is_empty());
    }

    #[test]
    fn unknown_keys_are_skipped_with_warning() {
        let text = r#"{"whole": {"paths": {"cam": {"fromTheFuture": 1, "maxReaders": 2}}}}"#;
        let effective = EffectiveConfig::of(local(""), 7, Document::parse(text).unwrap());
        assert_eq!(effective.config.paths.iter().next().map(|(_, path)| path.max_readers), Some(Some(2)));
        assert!(effective.warnings.iter().any(|warning| warning.message.contains("fromTheFuture")));
        // Edits still work and preserve the unknown key.
        let after = edit(&effective, &Edit::AddPath("new".into(), fields(json!({}))), true).unwrap();
        assert_eq!(after.shared.paths["cam"]["fromTheFuture"], 1);
    }

    #[test]
    fn sections_are_shown_without_secrets() {
        let shown = effective("cluster: {node: a, join: weft-secret, bootstrap: {expect: 3, peers: [a, b, c]}}\n")
            .shown_global();
        let cluster = &shown["cluster"];
        assert_eq!((&cluster["join"], &cluster["bootstrap"]["expect"]), (&json!("<redacted>"), &json!(3)));
        assert_eq!((&cluster["node"], &cluster["heartbeat"]), (&json!("a"), &json!("40ms")));
    }

    #[test]
    fn import_takes_only_shared_keys() {
        let imported = import("f.yml", "logLevel: debug\nauthJWTIssuer: a\npaths: {cam: {}}\n").unwrap();
        assert_eq!(
            (imported.own, imported.shared.global.len(), imported.shared.paths.len()),
            (vec!["logLevel".to_owned()], 1, 1)
        );
        let error = import("f.yml", "paths: {cam: {x: 1}}\n").err().expect("import fails").to_string();
        assert!(error.starts_with("f.yml:1:") && error.contains("unknown key `x`"), "{error}");
    }

    #[test]
    fn unreadable_access_rules_fail_closed() {
        let newer = [r#"{"authMethod": "ldap"}"#, r#"{"authInternalUsers": [{"user": "a", "otp": "1"}]}"#];
        let newer = newer.map(|global| Document::parse(&format!(r#"{{"whole": {{"global": {global}}}}}"#)).unwrap());
        for document in newer.into_iter().chain([Document::closed()]) {
            assert_eq!(EffectiveConfig::of(local("api: yes"), 7, document).config.auth.anonymous, []);
        }
    }

    #[test]
    fn empty_file_is_not_imported() {
        assert!(import("f.yml", "# nothing yet\n").err().expect("refused").to_string().contains("f.yml is empty"));
    }
}
