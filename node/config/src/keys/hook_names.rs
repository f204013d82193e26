//! The earlier names of three hooks, such as `runOnReady`, which most consoles still read and write.
//!
//! Only the current name is stored. The API shows its value under both, so a client may send both back.

use serde_json::Value as Json;

use super::json::{self, EditFields};
use super::key_set::default_value;
use super::shared::KeyValues;
use super::{Kind, PATH, Replacement};

/// Each earlier name with its current one.
fn pairs() -> impl Iterator<Item = (&'static str, &'static str)> {
    PATH.deprecated.iter().filter_map(|old| match old.now {
        Replacement::Is(new) if old.name.starts_with("runOn") => Some((old.name, new)),
        _ => None,
    })
}

/// Repeats hooks under their earlier names: those that are set, or with `even_unset` all of them.
pub(crate) fn add_earlier(shown: &mut EditFields, even_unset: bool) {
    for (old, new) in pairs() {
        if let Some(value) = shown.get(new).filter(|value| even_unset || **value != default(new)).cloned() {
            shown.insert(old.to_owned(), value);
        }
    }
}

/// Rewrites a request to the current names. If it has both, the one that the client has changed wins. `layered` holds
/// the values in effect, the most specific first.
pub(crate) fn to_current(fields: &EditFields, layered: &[&KeyValues]) -> EditFields {
    let mut fields = fields.clone();
    for (old, new) in pairs() {
        let Some(value) = fields.remove(old) else { continue };
        let before = layered.iter().find_map(|values| values.get(new)).cloned().unwrap_or_else(|| default(new));
        let is_untouched =
            |sent: &Json| sent.is_null() || *sent == before || *sent == json::shown(&Kind::Text, &before);
        if fields.get(new).is_none_or(|sent| is_untouched(sent) && !is_untouched(&value)) {
            fields.insert(new.to_owned(), value);
        }
    }
    fields
}

fn default(name: &str) -> Json {
    default_value(&PATH, name).map(|value| json::of(&value)).unwrap_or_default()
}
