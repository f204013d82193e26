//! Lets the files of later MediaMTX releases start: their new keys are ignored with a warning.
//!
//! That holds only in a file named `mediamtx.yml`, and never for a key that may be a mistake, or whose loss could let
//! strangers in or lose footage.

use std::sync::Arc;

use super::{Key, Kind};
use crate::keys;
use crate::syntax::error::{Origin, Problem, suggestion};
use crate::syntax::tree::{YamlEntry, YamlNode, YamlValue};

/// A key with one of these in its name must not be ignored.
const GUARDED_WORDS: [&str; 7] = ["auth", "user", "pass", "ips", "allow", "encryption", "record"];

/// The warning for an unknown key that may be ignored; `None` if the key is an error.
pub(crate) fn warning(name: &str, origin: &Origin, value: &YamlNode) -> Option<Problem> {
    // MediaMTX has no sections besides those for paths, and one of another server may hold its passwords.
    if matches!(value.body, YamlValue::Map(_)) {
        return None;
    }
    let Origin::File(file, _) = origin else { return None };
    let folded = name.to_lowercase();
    let is_ignored = file.name.file_name()?.eq_ignore_ascii_case("mediamtx.yml")
        && !GUARDED_WORDS.iter().any(|word| folded.contains(word))
        && suggestion(name, known_names()).is_empty();
    let message = || format!("unknown key `{name}` has no effect; it may belong to a later release of MediaMTX");
    is_ignored.then(|| Problem::new(origin, message()))
}

/// Returns a key's value without the fields of its entries that are ignored.
pub(crate) fn without_ignored_fields(key: &Key, node: &Arc<YamlNode>, warnings: &mut Vec<Problem>) -> Arc<YamlNode> {
    let (Kind::Records(fields), YamlValue::List(items)) = (key.kind, &node.body) else { return node.clone() };
    let mut is_ignored = |field: &YamlEntry| match field.key.as_str() {
        name if key.name.starts_with("auth") || fields.contains(&name) => false,
        name => warning(name, &field.origin, &field.value).map(|warning| warnings.push(warning)).is_some(),
    };
    let entry = |item: &Arc<YamlNode>| match &item.body {
        YamlValue::Map(entries) => {
            let kept = entries.iter().filter(|field| !is_ignored(field)).cloned().collect();
            Arc::new(YamlNode { origin: item.origin.clone(), body: YamlValue::Map(kept) })
        }
        _ => item.clone(),
    };
    Arc::new(YamlNode { origin: node.origin.clone(), body: YamlValue::List(items.iter().map(entry).collect()) })
}

/// The names of all levels of the file.
fn known_names() -> impl Iterator<Item = &'static str> {
    let all = keys::GLOBAL.keys().chain(keys::PATH.keys()).chain(keys::CLUSTER).chain(keys::BOOTSTRAP);
    let with_fields = |key: &'static Key| {
        let fields = if let Kind::Records(fields) = key.kind { fields } else { &[] };
        fields.iter().copied().chain([key.name])
    };
    let deprecated = keys::GLOBAL.deprecated.iter().chain(keys::PATH.deprecated);
    all.flat_map(with_fields).chain(deprecated.map(|old| old.name))
}
