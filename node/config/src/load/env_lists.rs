//! Sets single list entries from environment variables, and appends entries from deprecated keys.
//!
//! `MTX_WEBRTCICESERVERS2_0_URL` is the `url` of the first entry of `webrtcICEServers2`. It changes the file's entry at
//! that index, or appends one.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, Value as Json};

use super::env;
use crate::keys::key_set::default_value;
use crate::keys::layers::{KeyLevel, Layers};
use crate::keys::{self, Kind, USERS, compatibility, json};
use crate::syntax::error::{Origin, Problem};

/// One step of a path into a list, such as `0`, `permissions`, `1`, `action`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ListPathSegment {
    /// The index of an entry.
    At(usize),
    /// A field of an entry.
    Field(&'static str),
}

/// The part of a list that a variable sets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListOverride {
    /// The list's dotted key.
    pub(crate) key: String,
    /// The path into the list.
    pub(crate) steps: Vec<ListPathSegment>,
}

impl Layers {
    /// Applies the overrides to the existing lists, in index order.
    pub(crate) fn apply_pieces(&mut self, pieces: BTreeMap<ListOverride, (String, String)>) {
        let mut lists: BTreeMap<String, (Origin, Json)> = BTreeMap::new();
        for (ListOverride { key, steps }, (variable, text)) in pieces {
            let origin = Origin::Environment(variable);
            let (_, list) =
                lists.entry(key.clone()).or_insert_with(|| (origin.clone(), self.list(&key).unwrap_or_default()));
            if names_default_user(&key, &steps, list) {
                // The variable configures access, and its user is meant to log in from anywhere.
                list[0]["ips"] = Json::Array(Vec::new());
            }
            if let Err(missing) = put(list, &steps, leaf(&key, &steps, text)) {
                let message = format!("`{key}` has no entry {missing} before it: this has no effect");
                self.warnings.push(Problem::new(&origin, message));
            }
        }
        for (key, (origin, list)) in lists {
            self.patched_lists.insert(key.clone(), self.stated_list(&key));
            self.apply_dotted(&key, &origin, &Arc::new(json::node(&list, &origin)));
        }
    }

    /// The current value of a list.
    fn list(&self, dotted: &str) -> Option<Json> {
        let default = || match dotted.strip_prefix("pathDefaults.") {
            Some(key) => default_value(&keys::PATH, key),
            None => default_value(&keys::GLOBAL, dotted),
        };
        match self.stated_list(dotted) {
            Some(list) => Some(list),
            None if dotted == USERS && compatibility::is_on(self) => {
                Some(compatibility::default_users(true).to_json().into())
            }
            None => default().as_ref().map(json::of),
        }
    }

    fn stated_list(&self, dotted: &str) -> Option<Json> {
        let set = if let Some(key) = dotted.strip_prefix("pathDefaults.") {
            self.path_defaults.get(key)
        } else if let Some((name, key)) = dotted.strip_prefix("paths.").and_then(|rest| rest.rsplit_once('.')) {
            self.paths.get(name)?.values.get(key)
        } else {
            self.sections.get(dotted).or_else(|| self.global.get(dotted))
        };
        set.map(|setting| json::of(&setting.value))
    }

    /// Appends the entries from deprecated keys to the lists that replaced them.
    pub(crate) fn apply_added(&mut self) {
        for (key, origin, entry) in std::mem::take(&mut self.added) {
            let mut list = self.list(key).unwrap_or_default();
            if let Some(entries) = array(&mut list) {
                entries.push(entry);
            }
            self.apply_json(KeyLevel::Global, key, &origin, &list);
        }
    }
}

/// Whether a variable sets the name of the first user, who still has the default networks.
fn names_default_user(key: &str, steps: &[ListPathSegment], list: &Json) -> bool {
    let default = || default_value(&keys::GLOBAL, USERS).as_ref().map(json::of).unwrap_or_default();
    key == USERS
        && steps == [ListPathSegment::At(0), ListPathSegment::Field("user")]
        && list[0]["ips"] == default()[0]["ips"]
}

/// Stores `leaf` at the given path. `Err` holds the index of the first missing entry.
fn put(into: &mut Json, steps: &[ListPathSegment], leaf: Json) -> Result<(), usize> {
    match steps {
        [] => *into = leaf,
        [ListPathSegment::At(at), rest @ ..] => {
            let Some(entries) = array(into) else { return Ok(()) };
            if *at > entries.len() {
                return Err(entries.len());
            }
            if *at == entries.len() {
                entries.push(Json::Null);
            }
            put(&mut entries[*at], rest, leaf)?;
        }
        [ListPathSegment::Field(name), rest @ ..] => {
            if !into.is_object() {
                *into = Json::Object(Map::new());
            }
            put(&mut into[*name], rest, leaf)?;
        }
    }
    Ok(())
}

/// The entries of a list, which is created if necessary.
fn array(list: &mut Json) -> Option<&mut Vec<Json>> {
    if !list.is_array() {
        *list = Json::Array(Vec::new());
    }
    list.as_array_mut()
}

/// Converts a variable's text to the type that the list expects.
fn leaf(key: &str, steps: &[ListPathSegment], text: String) -> Json {
    let numbers = matches!(env::list_kind(key), Some(Kind::Numbers(_)));
    match steps.last() {
        Some(ListPathSegment::Field("ips" | "events")) => {
            text.split(',').map(str::trim).filter(|ip| !ip.is_empty()).collect()
        }
        Some(ListPathSegment::At(_)) if numbers => text.parse::<f64>().map_or(Json::String(text), Json::from),
        _ => text.into(),
    }
}
