//! Writes the settings in effect as a file that a person would write, and that loads to the same settings.

use serde_json::Value as Json;

use super::effective::EffectiveConfig;
use crate::keys::json::{self, Secrets};
use crate::keys::shared::KeyValues;
use crate::keys::{self, ADDED_IN, Key, KeyTable, Kind};
use crate::syntax::url_secrets::REDACTED;
use crate::syntax::yaml_writer::Yaml;

impl EffectiveConfig {
    /// The keys that are set, in the order of the reference. Only a standalone node includes its node keys.
    pub fn export(&self, secrets: Secrets) -> String {
        let mut global = self.shared.global.to_values();
        if self.document.whole.is_none() {
            global.extend(self.local.own());
        }
        let mut file = level(&keys::GLOBAL, &global, |key, value| match key.kind {
            Kind::Section(table) => self.section(key.name, table, secrets),
            _ => setting(key, value, secrets),
        });
        let of_path = |values: &KeyValues| level(&keys::PATH, values, |key, value| setting(key, value, secrets));
        if !self.shared.path_defaults.is_empty() {
            file.push(("pathDefaults".to_owned(), Yaml::Map(of_path(&self.shared.path_defaults))));
        }
        let paths = self.shared.paths.iter().map(|(name, keys)| (name.clone(), Yaml::Map(of_path(&keys.values()))));
        file.push(("paths".to_owned(), Yaml::Map(paths.collect())));
        Yaml::Map(file).document()
    }

    fn section(&self, parent: &str, table: &'static [Key], secrets: Secrets) -> Yaml {
        let entry = |key: &Key| {
            let dotted = format!("{parent}.{}", key.name);
            let value = match key.kind {
                Kind::Section(inner) => Some(self.section(&dotted, inner, secrets)).filter(|it| !it.is_empty())?,
                _ => setting(key, &self.local.section_value(&dotted)?, secrets),
            };
            Some((key.name.to_owned(), value))
        };
        Yaml::Map(table.iter().filter_map(entry).collect())
    }
}

fn level(table: &KeyTable, values: &KeyValues, write: impl Fn(&Key, &Json) -> Yaml) -> Vec<(String, Yaml)> {
    let known = table.keys().chain(table.kept()).filter(|key| key.name != ADDED_IN);
    let known = known.filter_map(|key| Some((key.name.to_owned(), write(key, values.get(key.name)?))));
    // A key of a newer release may be a secret.
    let unknown = values.keys().filter(|name| table.find(name).is_none());
    known.chain(unknown.map(|name| (name.clone(), Yaml::Scalar(REDACTED.into())))).collect()
}

fn setting(key: &Key, value: &Json, secrets: Secrets) -> Yaml {
    match (key.kind, value) {
        (Kind::Duration(..), Json::String(text)) => Yaml::Scalar(short_duration(text).into()),
        (Kind::Records(fields), _) => tree(&secrets.show(&key.kind, value), value, fields),
        _ if secrets == Secrets::Shown => tree(value, value, &[]),
        _ => tree(&json::shown(&key.kind, value), value, &[]),
    }
}

/// Converts a value as the API shows it, without the fields that are not `stored`.
fn tree(shown: &Json, stored: &Json, order: &[&str]) -> Yaml {
    match shown {
        Json::Array(items) => {
            Yaml::List(items.iter().enumerate().map(|(at, item)| tree(item, &stored[at], order)).collect())
        }
        Json::Object(fields) => {
            let is_stored = |name: &&String| stored.get(name.as_str()).is_some();
            let mut names: Vec<_> = fields.keys().filter(is_stored).collect();
            names.sort_by_key(|name| (order.iter().position(|known| known == name), *name));
            Yaml::Map(names.into_iter().map(|name| (name.clone(), tree(&fields[name], &stored[name], &[]))).collect())
        }
        scalar => Yaml::Scalar(scalar.clone()),
    }
}

/// Turns `1h0m0s` into `1h`.
fn short_duration(text: &str) -> &str {
    let text = text.strip_suffix("0s").filter(|rest| rest.ends_with('m')).unwrap_or(text);
    text.strip_suffix("0m").filter(|rest| rest.ends_with('h')).unwrap_or(text)
}
