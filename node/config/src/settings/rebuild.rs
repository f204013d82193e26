//! Builds and checks a configuration after a change, looking only at the paths that have changed.

use std::collections::BTreeSet;

use super::build::{self, PathDefaults};
use super::model::Config;
use super::paths::Paths;
use super::{auth, renditions, rules};
use crate::keys::catch_all::CATCH_ALLS;
use crate::keys::compatibility;
use crate::keys::edge_profile::EdgeProfile;
use crate::keys::flat::FlatSettings;
use crate::keys::layers::Layers;
use crate::keys::shared::SharedConfig;
use crate::syntax::error::{Origin, Problem};

/// A typed configuration, and what was found in the parts that were checked.
pub(crate) struct Rebuilt {
    pub(crate) config: Config,
    /// The keys that are set, except those of paths.
    pub(crate) settings: FlatSettings,
    pub(crate) problems: Vec<Problem>,
    pub(crate) warnings: Vec<Problem>,
}

/// Paths that are checked together. The settings of each take about 10 KB meanwhile.
const CHUNK: usize = 512;

/// Builds the configuration of a node whose own settings are in `local`. `earlier` has the paths of a configuration
/// that differs from `shared` only in the `changed` paths and in keys outside `paths`.
pub(crate) fn rebuild(
    local: &Layers,
    shared: &SharedConfig,
    (earlier, changed): (&Paths, &BTreeSet<String>),
    origin: &Origin,
) -> Rebuilt {
    let shared = &*compatibility::expanded(shared);
    let mut paths = earlier.inherits(&shared.path_defaults).then(|| earlier.clone());
    let names: Vec<&str> = match paths {
        Some(_) => changed.iter().map(String::as_str).collect(),
        None => shared.paths.keys().map(String::as_str).collect(),
    };
    let (mut rest, mut problems, mut warnings) = (names.as_slice(), Vec::new(), Vec::new());
    loop {
        let chunk;
        (chunk, rest) = rest.split_at(rest.len().min(CHUNK));
        // The entries that match every name exclude each other.
        let (mut layers, config) = check(local, &shared.only(chunk.iter().copied().chain(CATCH_ALLS)), origin);
        if auth::depends_on_paths(&layers) {
            let (mut layers, config) = check(local, shared, origin);
            renditions::check_targets(&mut layers, &config, None);
            return Rebuilt::of(layers, config);
        }
        let all = paths.get_or_insert_with(|| Paths::inheriting(PathDefaults::of(&layers, &shared.path_defaults)));
        chunk.iter().for_each(|name| all.store(name, shared.paths.get(*name), &config.paths));
        problems.append(&mut layers.problems);
        warnings.append(&mut layers.warnings);
        if rest.is_empty() {
            (layers.problems, layers.warnings) = (problems, warnings);
            let config = Config { paths: all.clone(), ..config };
            renditions::check_targets(&mut layers, &config, Some(&names));
            return Rebuilt::of(layers, config);
        }
    }
}

/// Builds the configuration with `shared` as its shared settings. The layers hold any problems.
fn check(local: &Layers, shared: &SharedConfig, origin: &Origin) -> (Layers, Config) {
    let mut layers = local.clone();
    layers.replace_shared(shared, origin);
    let config = build::build(&layers);
    rules::check(&mut layers, &config);
    (layers, config)
}

impl Rebuilt {
    fn of(mut layers: Layers, mut config: Config) -> Self {
        config.paths.limit_to(layers.edge.as_ref().map(EdgeProfile::scope));
        layers.paths.clear();
        let settings = FlatSettings::of(&layers);
        Self { config, settings, problems: distinct(layers.problems), warnings: distinct(layers.warnings) }
    }
}

/// Each chunk repeats what was found outside its paths.
fn distinct(mut problems: Vec<Problem>) -> Vec<Problem> {
    let mut seen = BTreeSet::new();
    problems.retain(|problem| seen.insert(problem.message.clone()));
    problems
}
