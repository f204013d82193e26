//! Keys that nothing uses: their invalid values are no errors, and keys without effect warn only where that matters.

use std::collections::BTreeMap;

use super::model::{Config, PathConfig, PathSource};
use super::rules::path_setting;
use crate::keys::key_set::default_value;
use crate::keys::layers::{DeferredProblem, Layers};
use crate::keys::{self, Key, Kind, Precondition, json};
use crate::syntax::error::{Origin, Problem};
use crate::syntax::value::Value;

/// An invalid value is an error only if something would use it, as in MediaMTX.
pub(crate) fn classify_deferred_problems(layers: &mut Layers, config: &Config) {
    for DeferredProblem { key, path, problem } in std::mem::take(&mut layers.deferred_problems) {
        let Some(reason) = unmet(key, path.as_deref(), layers, config).or_else(|| unused_by_server(key, config)) else {
            layers.problems.push(problem);
            continue;
        };
        let set = match &path {
            Some(path) => path_setting(layers, path, key.name),
            None => layers.global.get(key.name).or_else(|| layers.path_defaults.get(key.name)),
        };
        let holds = set.map_or_else(|| key.default.into(), |setting| json::of(&setting.value));
        let holds = holds.as_str().map_or_else(|| holds.to_string(), str::to_owned);
        let message = format!("{}; `{holds}` is used instead, and {reason}", problem.message);
        layers.warnings.push(Problem::new(&problem.origin, message));
    }
}

/// Says which precondition of a key is not met. Without a `path`, a path key counts for all paths.
fn unmet(key: &'static Key, path: Option<&str>, layers: &Layers, config: &Config) -> Option<String> {
    let has_path = |uses: &dyn Fn(&PathConfig) -> bool| match path {
        Some(path) => config.paths.iter().any(|(name, found)| name == path && uses(found)),
        None => config.paths.iter().any(|(_, found)| uses(found)),
    };
    match key.concerns()? {
        Precondition::Server(switch) => {
            let set = layers.global.get(switch).map(|setting| setting.value.clone());
            let is_on = set.or_else(|| default_value(&keys::GLOBAL, switch)) == Some(Value::Bool(true));
            (!is_on).then(|| format!("`{switch}` is off"))
        }
        Precondition::Source(source) => {
            let uses = |path: &PathConfig| match &path.source {
                PathSource::NotServed(url) => url.starts_with(source),
                PathSource::Pulled(pulled) => pulled.url.starts_with(source),
                PathSource::Publisher | PathSource::Redirect => false,
            };
            (!has_path(&uses)).then(|| format!("only `source: {source}` would use it"))
        }
        Precondition::OnDemand => {
            (!has_path(&|path| path.on_demand().is_some())).then(|| "nothing starts on demand".to_owned())
        }
    }
}

/// Says why a running server does not use one of its keys.
fn unused_by_server(key: &Key, config: &Config) -> Option<String> {
    let reason = match key.kind {
        Kind::Address if config.listeners().iter().all(|listener| listener.key != key.name) => "nothing listens there",
        _ if key.name == "hlsPartDuration" && config.protocol_keys.text("hlsVariant") != "lowLatency" => {
            "only `hlsVariant: lowLatency` lists parts"
        }
        _ => return None,
    };
    Some(reason.to_owned())
}

/// Warns once about each key without effect from which its user expects one.
pub(crate) fn warn_of_unserved_keys(layers: &mut Layers, config: &Config) {
    let mut found: BTreeMap<&str, (Origin, usize)> = BTreeMap::new();
    let paths = layers.paths.iter().map(|(name, layer)| (&keys::PATH, Some(name.as_str()), &layer.values));
    let levels = [(&keys::GLOBAL, None, &layers.global), (&keys::PATH, None, &layers.path_defaults)];
    for (table, path, values) in levels.into_iter().chain(paths) {
        for (name, setting) in values {
            let Some(key) = table.find(name).filter(|key| !key.is_served) else { continue };
            // Disabling an unsupported feature already has the intended effect.
            let is_harmless = setting.value == Value::Bool(false)
                || default_value(table, name).as_ref() == Some(&setting.value)
                || unmet(key, path, layers, config).is_some();
            if !is_harmless {
                found.entry(key.name).or_insert_with(|| (setting.origin.clone(), 0)).1 += 1;
            }
        }
    }
    for (name, (origin, times)) in found {
        layers.warnings.push(Problem::new(&origin, unserved_text(name, times)));
    }
}

fn unserved_text(name: &str, times: usize) -> String {
    let again = if times > 1 { format!(" (set {times} times)") } else { String::new() };
    match name {
        "writeQueueSize" => {
            format!("`{name}` has no effect: Weft bounds readers by `groupMaxBytes` and `groupMaxAge`{again}")
        }
        _ => format!("`{name}` is accepted, but this version does not support it yet: it has no effect{again}"),
    }
}
