//! Single entries of lists out of environment variables, and what old keys add to lists.
//!
//! `MTX_WEBRTCICESERVERS2_0_URL` is the `url` of the first entry of `webrtcICEServers2`. It changes the entry that the file
//! has there, or adds one after the last.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, Value as Json};

use super::error::{Origin, Problem};
use super::key_set::default_value;
use super::keys::{self, Kind};
use super::layers::{KeyLevel, Layers};
use super::{env, json};

/// A way into a list: `0`, `permissions`, `1`, `action`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ListPathSegment {
    /// An entry.
    At(usize),
    /// A field of one.
    Field(&'static str),
}

/// What a variable says of a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ListOverride {
    /// The list's dotted key.
    pub(super) key: String,
    /// Where in it.
    pub(super) steps: Vec<ListPathSegment>,
}

impl Layers {
    /// Lays pieces over the lists that are there, in the order of the entries.
    pub(super) fn apply_pieces(&mut self, pieces: BTreeMap<ListOverride, (String, String)>) {
        let mut lists: BTreeMap<String, (Origin, Json)> = BTreeMap::new();
        for (ListOverride { key, steps }, (variable, text)) in pieces {
            let origin = Origin::Environment(variable);
            let (_, list) =
                lists.entry(key.clone()).or_insert_with(|| (origin.clone(), self.list(&key).unwrap_or_default()));
            if let Err(missing) = put(list, &steps, leaf(&key, &steps, text)) {
                let message = format!("`{key}` has no entry {missing} before it: this has no effect");
                self.warnings.push(Problem::new(&origin, message));
            }
        }
        for (key, (origin, list)) in lists {
            self.apply_dotted(&key, &origin, &Arc::new(json::node(&list, &origin)));
        }
    }

    /// What a list has so far.
    fn list(&self, dotted: &str) -> Option<Json> {
        let (set, default) = if let Some(key) = dotted.strip_prefix("pathDefaults.") {
            (self.path_defaults.get(key), default_value(&keys::PATH, key))
        } else if let Some((name, key)) = dotted.strip_prefix("paths.").and_then(|rest| rest.rsplit_once('.')) {
            (self.paths.get(name).and_then(|path| path.values.get(key)), None)
        } else {
            let set = self.sections.get(dotted).or_else(|| self.global.get(dotted));
            (set, default_value(&keys::GLOBAL, dotted))
        };
        set.map(|setting| setting.value.clone()).or(default).map(|value| json::of(&value))
    }

    /// Adds what old keys have said to the lists of today.
    pub(super) fn apply_added(&mut self) {
        for (key, origin, entry) in std::mem::take(&mut self.added) {
            let mut list = self.list(key).unwrap_or_default();
            if let Some(entries) = array(&mut list) {
                entries.push(entry);
            }
            self.apply_json(KeyLevel::Global, key, &origin, &list);
        }
    }
}

/// Puts a value where the steps lead; `Err` says which entry is missing on the way.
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

/// The entries of a list, which begins here if there is none.
fn array(list: &mut Json) -> Option<&mut Vec<Json>> {
    if !list.is_array() {
        *list = Json::Array(Vec::new());
    }
    list.as_array_mut()
}

/// The text as the list wants it.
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
