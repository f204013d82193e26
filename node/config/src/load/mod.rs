//! Finds the file, applies the environment and command line, and returns the configuration or all its errors.

mod encrypted;
mod env;
mod env_lists;
#[cfg(test)]
mod env_tests;
mod placeholders;
#[cfg(test)]
mod switching_tests;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value as Json;
use weft_base::sys::fs::config_search;
use weft_base::unreadable::{self, is_absent};

use crate::keys::compatibility;
use crate::keys::flat::FlatSettings;
use crate::keys::layers::{KeyLevel, Layers};
use crate::keys::place::KeyPlace;
use crate::keys::shared::KeyValues;
use crate::settings::auth::Action;
use crate::settings::model::{Config, Mode};
use crate::settings::{build, rules};
use crate::syntax::encoding::{self, DecodedText};
use crate::syntax::error::{ConfigErrors, Location, Origin, Problem, SourceFile};
use crate::syntax::tree;

/// The sources of a configuration. A running node keeps them for reloading.
#[derive(Clone, Debug, Default)]
pub struct LoadSource {
    /// The file that the user named; it must exist.
    pub file: Option<PathBuf>,
    /// The paths to try if no file was named. The first that may exist is used, so one in a closed folder is an error.
    pub search: Vec<PathBuf>,
    /// Environment variables; unrelated ones are ignored.
    pub environment: Vec<(String, String)>,
    /// Command-line flags, in order.
    pub overrides: Vec<Override>,
    /// Node-local keys that were set through the API.
    pub edits: KeyValues,
    /// Whether the node runs without a data folder.
    pub is_ephemeral: bool,
}

/// A flag that sets a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Override {
    /// As the user wrote it, for messages: `--rtsp-port`.
    pub flag: String,
    /// The flag's effect.
    pub change: OverrideValue,
}

/// The effect of a flag on a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OverrideValue {
    /// Sets a key to a string: `paths.cam.maxReaders`, `3`.
    Set(String, String),
    /// Replaces the port of a listener's address.
    Port(&'static str, u16),
}

/// A valid configuration, with its warnings and sources.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// The typed configuration.
    pub config: Config,
    /// Warnings, such as for deprecated keys or keys without effect.
    pub warnings: Vec<Problem>,
    /// The keys that are set, for comparing with a later configuration.
    pub settings: FlatSettings,
    /// The file it came from, if there was one.
    pub file: Option<PathBuf>,
    /// All settings with their origins.
    pub(crate) layers: Layers,
}

impl LoadedConfig {
    /// Whether the file has a `paths` key.
    pub const fn file_has_paths(&self) -> bool {
        self.layers.file_has_paths
    }

    /// The node keys whose edits through the API say the same as the file, the variables and the flags.
    pub fn agreed_edits(&self) -> impl Iterator<Item = &str> {
        let in_effect = |key: &str| self.layers.global.get(key).map(|setting| &setting.value);
        let agreed = self.layers.beneath.iter().filter(move |(key, beneath)| beneath.as_ref() == in_effect(key));
        agreed.map(|(key, _)| key.as_str())
    }

    /// The origin of a top-level or section key, by its dotted name.
    pub fn place(&self, key: &str) -> Origin {
        let set = self.layers.sections.get(key).or_else(|| self.layers.global.get(key));
        set.map_or(Origin::Default, |setting| setting.origin.clone())
    }
}

impl LoadSource {
    /// The sources of a node that is started without flags.
    pub fn standard() -> Self {
        let environment = std::env::vars_os()
            .map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned()))
            .collect();
        Self { file: None, search: config_search(), environment, ..Self::default() }
    }

    /// A source with only this file.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self { file: Some(path.into()), ..Self::default() }
    }

    /// A source with only this file, and the key to decrypt it.
    pub fn other_file(&self, path: impl Into<PathBuf>) -> Self {
        Self { environment: Vec::from_iter(encrypted::key_variable(&self.environment).cloned()), ..Self::file(path) }
    }

    /// Reads a configuration file, which may be encrypted with the key in the environment.
    pub fn read_file(&self, path: &Path) -> io::Result<DecodedText> {
        encrypted::decrypted(encoding::read(path)?, &self.environment).map_err(io::Error::other)
    }
}

impl Config {
    /// Loads the configuration. The file overrides the defaults, the environment (`WEFT_*` over `MTX_*` over `RTSP_*`)
    /// overrides the file, and the command line overrides the environment. All errors are reported at once.
    ///
    /// Reads files, so it must not run on a worker thread.
    pub fn load(source: &LoadSource) -> Result<LoadedConfig, ConfigErrors> {
        let mut layers = Layers::default();
        let file = source.file.clone().or_else(|| source.search.iter().find(|path| !is_absent(path)).cloned());
        if let Some(path) = &file {
            apply_file(&mut layers, path, source);
        }
        apply_environment(&mut layers, &source.environment);
        for Override { flag, change } in &source.overrides {
            let origin = Origin::CommandLine(flag.clone());
            match change {
                OverrideValue::Set(key, text) => layers.apply_key(key, &origin, text),
                OverrideValue::Port(key, port) => layers.apply_port(key, &origin, *port),
            }
        }
        layers.apply_added();
        placeholders::refuse(&mut layers);
        for (key, value) in &source.edits {
            let beneath = layers.global.get(key.as_str()).map(|setting| setting.value.clone());
            layers.beneath.insert(key.clone(), beneath);
            layers.apply_json(KeyLevel::Global, key, &Origin::Edit, value);
        }
        let loaded = finish(layers, file)?;
        if source.is_ephemeral && loaded.config.mode != Mode::Standalone {
            let message = "an ephemeral node cannot be in a cluster: remove --ephemeral and WEFT_EPHEMERAL, or add \
                           `--mode standalone`";
            return Err(ConfigErrors(vec![Problem::new(&Origin::Default, message)]));
        }
        Ok(loaded)
    }
}

/// Loads a configuration from `text` alone. `name` is the file name for messages.
#[cfg(any(test, feature = "testing"))]
pub(crate) fn text(name: &str, text: &str) -> Result<LoadedConfig, ConfigErrors> {
    finish(text_layers(name, text), Some(name.into()))
}

fn text_layers(name: &str, text: &str) -> Layers {
    let mut layers = Layers::default();
    apply_text(&mut layers, Path::new(name), DecodedText { text: text.to_owned(), guessed_at: None });
    layers.apply_added();
    layers
}

/// A file that has been read alone.
pub(crate) struct TextForImport {
    pub(crate) layers: Layers,
    /// Whether it needed any of the present secrets.
    pub(crate) has_placeholders: bool,
    /// Its warnings, or the rules that it breaks. Variables may supply what it lacks.
    pub(crate) verdict: Result<Vec<Problem>, ConfigErrors>,
}

/// Reads `text` with the `present` secrets in place of `<redacted>`. Fails if a key or a value is invalid.
pub(crate) fn text_for_import(
    name: &str,
    text: &str,
    present: impl Fn(&KeyPlace) -> Option<Json>,
) -> Result<TextForImport, ConfigErrors> {
    let mut layers = text_layers(name, text);
    let has_placeholders = placeholders::resolve(&mut layers, present);
    match finish(layers.clone(), Some(name.into())) {
        Ok(loaded) => Ok(TextForImport { layers: loaded.layers, has_placeholders, verdict: Ok(loaded.warnings) }),
        Err(errors) if layers.problems.is_empty() => {
            Ok(TextForImport { layers, has_placeholders, verdict: Err(errors) })
        }
        Err(errors) => Err(errors),
    }
}

fn finish(mut layers: Layers, file: Option<PathBuf>) -> Result<LoadedConfig, ConfigErrors> {
    placeholders::warn_of_variables(&mut layers);
    let config = compatibility::with_defaults(&mut layers, |layers| {
        let config = build::build(layers);
        refuse_ignored_access_control(layers, &config);
        rules::check(layers, &config);
        crate::settings::renditions::check_targets(layers, &config, None);
        config
    });
    if let Some(file) = file.as_ref().filter(|_| !layers.file_has_keys) {
        let message = format!("{} is empty: the defaults apply", file.display());
        layers.warnings.push(Problem::new(&Origin::Default, message));
    }
    let settings = FlatSettings::of(&layers);
    let (mut problems, mut warnings) = (std::mem::take(&mut layers.problems), std::mem::take(&mut layers.warnings));
    sort(&mut problems);
    sort(&mut warnings);
    if problems.is_empty() {
        Ok(LoadedConfig { config, warnings, settings, file, layers })
    } else {
        Err(ConfigErrors(problems))
    }
}

/// A misspelt variable is normally a warning. It is an error if it was meant to restrict a node that would now start
/// open.
fn refuse_ignored_access_control(layers: &mut Layers, config: &Config) {
    if ![Action::Publish, Action::Read].into_iter().all(|action| config.auth.is_open_by_default_or_wider(action)) {
        return;
    }
    // Unknown names and unusable list entries all warn in these words. `env_tests` pins that for each kind.
    let is_ignored = |warning: &mut Problem| {
        matches!(&warning.origin, Origin::Environment(variable) if env::looks_like_access_control(variable))
            && warning.message.contains("has no effect")
    };
    for Problem { origin, message } in layers.warnings.extract_if(.., is_ignored) {
        layers
            .problems
            .push(Problem::new(&origin, format!("clients could publish and read without a login, because {message}")));
    }
}

/// Sorts problems by their location in the file. Problems from other sources come last.
fn sort(problems: &mut Vec<Problem>) {
    problems.sort_by_key(|problem| match &problem.origin {
        Origin::File(_, location) => (0, location.line, location.column),
        _ => (1, 0, 0),
    });
    problems.dedup();
}

fn apply_file(layers: &mut Layers, path: &Path, source: &LoadSource) {
    match source.read_file(path) {
        Ok(saved) => apply_text(layers, path, saved),
        Err(error) => {
            let mut message = match error.kind() {
                ErrorKind::PermissionDenied => unreadable::explain("read configuration file", path, &error),
                _ => format!("cannot read configuration file {}: {error}", path.display()),
            };
            if source.file.is_none() {
                message += "; to do without it, name another file with --config";
            }
            layers.problem(&Origin::Default, message);
        }
    }
}

fn apply_text(layers: &mut Layers, name: &Path, saved: DecodedText) {
    let file = Arc::new(SourceFile { name: name.to_owned(), text: saved.text });
    if let Some(line) = saved.guessed_at {
        let origin = Origin::File(file.clone(), Location { line, column: 1, width: 1 });
        layers.warnings.push(Problem::new(&origin, "the file is not saved as UTF-8: it is read as Windows-1252"));
    }
    if let Some(root) = tree::parse(&file, &mut layers.problems) {
        layers.apply_file(&root);
    }
    layers.file = Some(file);
}

fn apply_environment(layers: &mut Layers, variables: &[(String, String)]) {
    let configured: Vec<String> = layers.paths.keys().cloned().collect();
    let configured: Vec<&str> = configured.iter().map(String::as_str).chain(["all_others"]).collect();
    // Sorted, so that the result does not depend on the order of the environment.
    let mut variables: Vec<_> = variables.iter().collect();
    variables.sort_by_key(|(name, _)| env::split_prefix(name));
    let mut pieces = BTreeMap::new();
    for (name, value) in variables {
        let origin = Origin::Environment(name.clone());
        match env::meaning(name, value, &configured) {
            env::EnvMapping::None => {}
            env::EnvMapping::Ignored(why) => layers.warnings.push(Problem::new(&origin, why)),
            _ if value.contains(char::REPLACEMENT_CHARACTER) => layers.problem(&origin, "the value is not valid UTF-8"),
            env::EnvMapping::Path(path) => layers.add_path(&path, &origin),
            env::EnvMapping::Key(key) => layers.apply_key(&key, &origin, value),
            env::EnvMapping::Piece(piece) => drop(pieces.insert(piece, (name.clone(), value.clone()))),
        }
    }
    // Apply single entries after whole lists.
    layers.apply_pieces(pieces);
}
