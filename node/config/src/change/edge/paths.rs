//! The entries of `paths` that an edge gets. Keys that may hold secrets move from `pathDefaults` into the entries.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use weft_cluster::ownership::SourceRule;
use weft_proto::id::PathName;

use super::exposure::KeyExposure;
use super::{EdgeProjection, inherited, text};
use crate::keys::PATH;
use crate::keys::catch_all::{ALL_OTHERS, is_catch_all};
use crate::keys::protocols::LOCAL_CAMERA;
use crate::keys::shared::KeyValues;
use crate::keys::stored_keys::{PathMap, StoredKeys};
use crate::settings::paths::may_concern;
use crate::syntax::pattern;

/// Stands in for the description of a source that runs elsewhere.
const ANY_SDP: &str = "v=0\r\no=- 0 0 IN IP4 0.0.0.0\r\ns=-\r\nt=0 0\r\nm=audio 0 RTP/AVP 0\r\n";

impl EdgeProjection<'_> {
    pub(super) fn defaults(&self) -> KeyValues {
        let mut defaults = self.shared.path_defaults.clone();
        defaults.retain(|key, _| is_public(key));
        defaults
    }

    pub(super) fn paths(&self) -> PathMap<StoredKeys> {
        let entries: Vec<_> =
            self.shared.paths.iter().filter(|(name, _)| may_concern(&self.site.scope, name)).collect();
        let owned = self.owned_entries(entries.iter().map(|(name, _)| name.as_str()));
        let entry = |(name, keys): (&String, &StoredKeys)| {
            (name.clone(), StoredKeys::of(&self.entry(name, &keys.values(), owned.contains(name.as_str()))))
        };
        entries.into_iter().map(entry).collect()
    }

    /// Finds the entries that the edge's paths use.
    fn owned_entries<'a>(&'a self, names: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
        let is_listed = |name: &&str| self.shared.paths.contains_key(*name);
        let (mut entries, mut unmatched): (BTreeSet<_>, _) =
            self.site.owned.iter().map(PathName::as_str).partition(is_listed);
        for name in names {
            if !unmatched.is_empty()
                && let Some(Ok(regex)) = name.strip_prefix('~').map(pattern::compile)
                && unmatched.extract_if(.., |path| regex.is_match(path)).count() > 0
            {
                entries.insert(name);
            }
        }
        if !unmatched.is_empty() {
            entries.extend(["all", ALL_OTHERS].into_iter().find(is_listed));
        }
        entries
    }

    fn entry(&self, name: &str, own: &KeyValues, is_owned: bool) -> KeyValues {
        let defaults = &self.shared.path_defaults;
        let get = |key| inherited(own, defaults, key);
        let nodes = get("sourceNodes").as_array().into_iter().flatten().map(|node| text(node).to_owned()).collect();
        let rule = SourceRule { zone: text(get("sourceZone")).to_owned(), nodes, ..SourceRule::default() };
        let is_named = rule.names(&self.site.name, &self.site.zone);
        let (is_limited, is_pattern) = (!self.site.scope.is_all(), name.starts_with('~') || is_catch_all(name));
        let is_pulled = text(get("source")).contains("://") || get("source") == LOCAL_CAMERA;
        let awaits_publisher = is_limited && !is_pattern && !is_pulled;
        let derive = |(key, value): (&String, &Json)| {
            let value = match KeyExposure::of(&PATH, key)? {
                KeyExposure::Public => value.clone(),
                _ if value == "" => value.clone(),
                KeyExposure::Source if is_named => value.clone(),
                KeyExposure::Source => source_placeholder(key, text(value))?.into(),
                KeyExposure::Owner if is_named || is_owned || awaits_publisher => value.clone(),
                KeyExposure::Passphrase if is_named || is_limited || is_catch_all(name) || !own.contains_key(key) => {
                    value.clone()
                }
                KeyExposure::Passphrase => self.tag(&["passphrase", &self.site.name, name]).into(),
                KeyExposure::Password => {
                    let user = if key == "readPass" { "readUser" } else { "publishUser" };
                    self.password(text(get(user)), text(value)).into()
                }
                _ => return None,
            };
            Some((key.clone(), value))
        };
        let moved = defaults.iter().filter(|(key, _)| !is_public(key) && !own.contains_key(*key));
        own.iter().chain(moved).filter_map(derive).collect()
    }
}

fn is_public(key: &str) -> bool {
    KeyExposure::of(&PATH, key) == Some(KeyExposure::Public)
}

/// Returns a value that makes the path behave as before for readers.
fn source_placeholder(key: &str, value: &str) -> Option<String> {
    Some(match (key, value.split_once("://")) {
        ("source", Some((scheme, _))) => format!("{scheme}://withheld.invalid:1/"),
        ("source", None) => value.to_owned(),
        ("rtpSDP", _) => ANY_SDP.to_owned(),
        ("runOnInit" | "runOnDemand", _) => "withheld".to_owned(),
        _ => return None,
    })
}
