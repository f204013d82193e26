//! Requested changes to the shared configuration. They are validated like a file.

use std::collections::BTreeMap;

use aws_lc_rs::digest;
use serde::Serialize;
use serde_json::Value as Json;
use weft_base::text::sanitize;

use super::protected::PRIVILEGED_IPS;
use super::users::UserEdit;
use crate::keys::json::{self, EditFields};
use crate::keys::layers::{KeyLevel, Layers};
use crate::keys::shared::{self, KeyValues, SharedConfig, is_shared, join_messages};
use crate::keys::stored_keys::StoredKeys;
use crate::keys::{self, KeyTable, Replacement, Scope, hook_names};
use crate::records::clip_notes::{CLIP_NOTES, ClipNoteEdit};
use crate::settings::auth::{LINKS, LOGINS, LinkEdit, LoginEdit};
use crate::syntax::error::{EditError, Origin, Problem};
use crate::syntax::url_secrets::REDACTED;

/// The shared keys that hold state instead of settings. The history, imports and rollbacks leave them out.
pub(crate) const UNVERSIONED: [&str; 3] = [LINKS, LOGINS, CLIP_NOTES];

/// A change to the shared configuration.
#[derive(Clone, Debug, PartialEq)]
pub enum Edit {
    /// Sets shared top-level keys.
    Global(EditFields),
    /// Changes one entry of `authInternalUsers`.
    User(UserEdit),
    /// Adds or revokes a link.
    Link(LinkEdit),
    /// Saves or revokes a login.
    Login(LoginEdit),
    /// Changes the notes on protected footage.
    ClipNote(ClipNoteEdit),
    /// Sets keys of `pathDefaults`.
    Defaults(EditFields),
    /// Adds a new path.
    AddPath(String, EditFields),
    /// Sets keys of an existing path.
    PatchPath(String, EditFields),
    /// Creates or replaces a path with exactly these keys.
    ReplacePath(String, EditFields),
    /// Moves the keys of a path to a new name.
    RenamePath(String, String),
    /// Deletes a path.
    DeletePath(String),
    /// Changes several paths, either all or none.
    Batch(Vec<Self>),
    /// Replaces the whole configuration with that of the named file.
    Import(String, SharedConfig),
    /// Restores the configuration of an earlier revision.
    Rollback(u64, SharedConfig),
}

impl Edit {
    /// A hash that identifies the change. It is stable across releases and independent of the node's file.
    pub fn fingerprint(&self) -> String {
        let (tag, name, fields) = match self {
            Self::Global(fields) => ("global", "", canonical(fields)),
            Self::User(edit) => ("user", "", canonical(edit)),
            Self::Link(edit) => ("link", "", canonical(edit)),
            Self::Login(edit) => ("login", "", canonical(edit)),
            Self::ClipNote(edit) => ("note", "", canonical(edit)),
            Self::RenamePath(from, to) => ("rename", from.as_str(), to.clone()),
            Self::Defaults(fields) => ("defaults", "", canonical(fields)),
            Self::AddPath(name, fields) => ("add", name.as_str(), canonical(fields)),
            Self::PatchPath(name, fields) => ("patch", name.as_str(), canonical(fields)),
            Self::ReplacePath(name, fields) => ("replace", name.as_str(), canonical(fields)),
            Self::DeletePath(name) => ("delete", name.as_str(), String::new()),
            Self::Batch(edits) => ("batch", "", edits.iter().map(Self::fingerprint).collect()),
            Self::Import(file, shared) => ("import", file.as_str(), canonical(shared)),
            // Only the revision: the configuration depends on the current file, which is not part of the request.
            Self::Rollback(revision, _) => ("rollback", "", revision.to_string()),
        };
        let digest = digest::digest(&digest::SHA256, Json::from(vec![tag, name, &fields]).to_string().as_bytes());
        digest.as_ref().iter().take(FINGERPRINT_BYTES).map(|byte| format!("{byte:02x}")).collect()
    }
}

/// Serializes to JSON with the keys sorted at every level.
fn canonical(fields: &impl Serialize) -> String {
    fn sorted(json: &Json) -> Json {
        match json {
            Json::Object(fields) => {
                let fields: BTreeMap<_, _> = fields.iter().map(|(key, value)| (key, sorted(value))).collect();
                fields.into_iter().map(|(key, value)| (key.clone(), value)).collect()
            }
            Json::Array(items) => items.iter().map(sorted).collect(),
            other => other.clone(),
        }
    }
    // Cannot fail: all map keys are strings.
    serde_json::to_value(fields).map_or_else(|_| String::new(), |json| sorted(&json).to_string())
}

/// Long enough to rule out collisions in practice.
const FINGERPRINT_BYTES: usize = 16;

impl Edit {
    /// A summary for the history.
    pub fn what(&self) -> String {
        match self {
            Self::Global(fields) if fields.is_empty() => "update users and links".into(),
            Self::Global(_) => "patch global".into(),
            Self::User(edit) => edit.what(),
            Self::Link(edit) => edit.what(),
            Self::Login(edit) => edit.what(),
            Self::ClipNote(_) => "change the notes on protected footage".into(),
            Self::RenamePath(from, to) => format!("rename path {from} to {to}"),
            Self::Defaults(_) => "patch pathDefaults".into(),
            Self::AddPath(name, _) => format!("add path {name}"),
            Self::PatchPath(name, _) => format!("patch path {name}"),
            Self::ReplacePath(name, _) => format!("replace path {name}"),
            Self::DeletePath(name) => format!("delete path {name}"),
            Self::Batch(edits) => format!("batch of {} path changes", edits.len()),
            Self::Import(file, _) => format!("import {file}"),
            Self::Rollback(revision, _) => format!("rollback to {revision}"),
        }
    }

    /// Names the paths, keys or user that the change concerns, without any value.
    pub fn subject(&self, before: &SharedConfig) -> String {
        let keys = |fields: &EditFields| fields.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::User(edit @ UserEdit::Patch(_, fields)) => {
                format!("{} ({})", edit.subject(&before.global), keys(fields))
            }
            Self::User(edit) => edit.subject(&before.global),
            Self::Global(fields) | Self::Defaults(fields) => keys(fields),
            Self::PatchPath(name, fields) => format!("{name} ({})", keys(fields)),
            Self::RenamePath(from, to) => format!("{from} to {to}"),
            Self::Link(_) | Self::Login(_) | Self::ClipNote(_) | Self::Import(..) | Self::Rollback(..) => self.what(),
            _ => self.paths().unwrap_or_default().join(", "),
        }
    }

    /// The paths that the change names; `None` if it replaces the whole configuration.
    pub fn paths(&self) -> Option<Vec<&str>> {
        match self {
            Self::Batch(edits) => Some(edits.iter().filter_map(Self::path).collect()),
            Self::RenamePath(from, to) => Some(vec![from, to]),
            Self::Import(..) | Self::Rollback(..) => None,
            _ => Some(self.path().into_iter().collect()),
        }
    }

    /// The paths whose settings may change; `None` for all.
    pub fn affected_paths(&self) -> Option<Vec<&str>> {
        match self {
            Self::Defaults(_) => None,
            Self::Global(fields) if fields.contains_key("compatibility") => None,
            _ => self.paths(),
        }
    }

    /// The old and the new name, if it is a rename.
    pub(crate) fn renamed(&self) -> Option<(&str, &str)> {
        if let Self::RenamePath(from, to) = self { Some((from, to)) } else { None }
    }

    /// The path of a change to a single path.
    pub fn path(&self) -> Option<&str> {
        match self {
            Self::AddPath(name, _) | Self::PatchPath(name, _) | Self::ReplacePath(name, _) | Self::DeletePath(name) => {
                Some(name)
            }
            _ => None,
        }
    }

    /// Applies the change. `file` holds the file's settings, if edits are layered on top of it. After an error,
    /// `config` may be partly changed.
    pub(crate) fn apply(&self, config: &mut SharedConfig, file: Option<&SharedConfig>) -> Result<(), EditError> {
        match self {
            Self::Global(fields) => {
                let (set, unset) = checked(KeyLevel::Global, fields, &config.global)?;
                config.global.extend(set);
                for key in unset {
                    // Unsetting reverts the edit, so the file's value applies again.
                    match file.and_then(|file| file.global.get(&key)) {
                        Some(value) => drop(config.global.insert(key, value.clone())),
                        None => drop(config.global.remove(&key)),
                    }
                }
            }
            Self::User(edit) => edit.apply(&mut config.global)?,
            Self::Defaults(fields) => {
                let fields = hook_names::to_current(fields, &[&config.path_defaults]);
                let changes = checked(KeyLevel::PathDefaults, &fields, &config.path_defaults)?;
                patch(&mut config.path_defaults, changes);
            }
            Self::Link(edit) => edit.apply(&mut config.global)?,
            Self::Login(edit) => edit.apply(&mut config.global)?,
            Self::ClipNote(edit) => edit.apply(&mut config.global)?,
            Self::AddPath(name, _) | Self::RenamePath(_, name) if config.paths.contains_key(name) => {
                return Err(EditError::Exists);
            }
            Self::AddPath(name, fields) | Self::ReplacePath(name, fields) => {
                let old = config.paths.get(name).map(StoredKeys::values).unwrap_or_default();
                let fields = hook_names::to_current(fields, &[&old, &config.path_defaults]);
                let (set, _) = checked(KeyLevel::Path(name), &without_nulls(&keys::PATH, fields), &old)?;
                config.paths.insert_mut(name.clone(), StoredKeys::of(&set));
            }
            Self::PatchPath(name, fields) => {
                let mut path = config.paths.get(name).ok_or(EditError::NotFound)?.values();
                let fields = hook_names::to_current(fields, &[&path, &config.path_defaults]);
                let changes = checked(KeyLevel::Path(name), &fields, &path)?;
                patch(&mut path, changes);
                config.paths.insert_mut(name.clone(), StoredKeys::of(&path));
            }
            Self::RenamePath(from, to) => {
                let keys = config.paths.get(from).ok_or(EditError::NotFound)?.clone();
                checked(KeyLevel::Path(to), &EditFields::new(), &KeyValues::new())?;
                config.paths.remove_mut(from);
                config.paths.insert_mut(to.clone(), keys);
            }
            Self::DeletePath(name) => config.paths.remove_mut(name).then_some(()).ok_or(EditError::NotFound)?,
            Self::Batch(edits) => {
                for edit in edits {
                    let name = edit.path().unwrap_or_default();
                    let named = |error| EditError::Invalid(format!("path `{}`: {error}", sanitize(name)));
                    edit.apply(config, file).map_err(named)?;
                }
            }
            Self::Import(_, shared) | Self::Rollback(_, shared) => {
                // A revoked link or login must not come back.
                let kept = UNVERSIONED.map(|key| (key, config.global.remove(key)));
                config.clone_from(shared);
                for (key, records) in kept {
                    if let Some(records) = records {
                        config.global.insert(key.to_owned(), records);
                    } else if config.global.get(key).is_some_and(|records| records[0].is_object()) {
                        config.global.remove(key);
                    }
                }
            }
        }
        Ok(())
    }
}

/// Drops the keys that are `null`, which serializers write for unset fields. Unknown keys stay, to be reported.
pub fn without_nulls(table: &KeyTable, mut fields: EditFields) -> EditFields {
    fields
        .retain(|name, value| !value.is_null() || table.find(name).is_none() && table.find_deprecated(name).is_none());
    fields
}

/// Rewrites the deprecated global keys of a request. A current key in the same request wins.
fn with_current_keys(mut fields: EditFields) -> EditFields {
    for old in keys::GLOBAL.deprecated {
        let Some(value) = fields.get(old.name).cloned() else { continue };
        let current = match old.now {
            _ if value.is_null() => Vec::new(),
            Replacement::Is(new) => vec![(new, value)],
            Replacement::OneOf(new) => vec![(new, Json::Array(vec![value]))],
            Replacement::IsNot(new) => vec![(new, value.as_bool().map_or(value, |is| Json::Bool(!is)))],
            Replacement::AuthEndpoint if value != "" => vec![("authMethod", "http".into()), ("authHTTPAddress", value)],
            Replacement::AuthEndpoint | Replacement::Gone | Replacement::See(_) => Vec::new(),
            Replacement::IceServers(_) | Replacement::PathDefault(_) | Replacement::Kept(..) => continue,
        };
        fields.remove(old.name);
        for (name, value) in current {
            // As in a file, a left-over `authMethod: internal` must not switch the endpoint off.
            if matches!(old.now, Replacement::AuthEndpoint) || fields.get(name).is_none_or(Json::is_null) {
                fields.insert(name.to_owned(), value);
            }
        }
    }
    fields
}

fn patch(values: &mut KeyValues, (set, unset): (KeyValues, Vec<String>)) {
    values.extend(set);
    unset.iter().for_each(|key| drop(values.remove(key)));
}

/// Validates the fields. Returns the keys to set, in their stored form, and the keys to unset.
pub(crate) fn checked(
    level: KeyLevel<'_>,
    fields: &EditFields,
    old: &KeyValues,
) -> Result<(KeyValues, Vec<String>), EditError> {
    let mut layers = Layers::default();
    if let KeyLevel::Path(name) = level {
        layers.add_path(name, &Origin::Request);
    }
    let mut unset = Vec::new();
    for (name, written) in fields {
        let key = level.table().find(name);
        if let Some(key) = key.filter(|_| written.is_null()).filter(|key| !key.kind.is_list()) {
            unset.push(key.name.to_owned());
            continue;
        }
        let kind = key.map_or(keys::Kind::Text, |key| key.kind);
        match json::with_secrets(&kind, written, old.get(name)) {
            Some(value) => layers.apply_json(level, name, &Origin::Request, &value),
            None => layers
                .problem(&Origin::Request, format!("`{name}` is the placeholder {}: send the real secret", REDACTED)),
        }
    }
    // A request must be valid even in keys that nothing uses yet.
    let problems: Vec<Problem> = layers
        .problems
        .drain(..)
        .chain(layers.deferred_problems.drain(..).map(|deferred_problem| deferred_problem.problem))
        .collect();
    if !problems.is_empty() {
        return Err(EditError::Invalid(join_messages(&problems)));
    }
    let set = match level {
        KeyLevel::Global => SharedConfig::of(&layers).global,
        KeyLevel::PathDefaults => shared::values(&layers.path_defaults),
        KeyLevel::Path(name) => layers.paths.get(name).map(|path| shared::values(&path.values)).unwrap_or_default(),
    };
    Ok((set, unset))
}

/// Splits a request's top-level fields into shared keys and this node's own.
pub fn split(fields: EditFields) -> Result<(EditFields, BTreeMap<String, Json>), EditError> {
    let (mut shared, mut own, mut problems) = (EditFields::new(), BTreeMap::new(), Vec::new());
    for (name, value) in with_current_keys(fields) {
        let found = keys::GLOBAL.find(&name);
        match name.as_str() {
            "pathDefaults" | "paths" => {
                problems.push(format!("`{name}` cannot be changed here: use /v3/config/{}", name.to_lowercase()));
            }
            old if keys::GLOBAL.find_deprecated(old).is_some() => {
                problems.extend(keys::GLOBAL.find_deprecated(old).map(keys::DeprecatedKey::advice));
            }
            "cluster" | "mode" | "dataDir" => {
                problems.push(format!(
                    "`{name}` cannot be changed through the API, because it is needed at startup: set it in the file"
                ));
            }
            PRIVILEGED_IPS => problems.push(format!("`{name}` cannot be changed through the API: set it in the file")),
            _ if found.is_some_and(is_shared) => drop(shared.insert(name, value)),
            _ => drop(own.insert(name, value)),
        }
    }
    if problems.is_empty() { Ok((shared, own)) } else { Err(EditError::Invalid(problems.join("; "))) }
}

/// Validates the names and values of this node's own keys in a request. Cross-key rules are checked later.
pub fn check_own(own: &BTreeMap<String, Json>, old: &KeyValues) -> Result<(KeyValues, Vec<String>), EditError> {
    let fields: EditFields = own.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
    let mut layers = Layers::default();
    let mut unset = Vec::new();
    for (name, written) in &fields {
        match keys::GLOBAL.find(name) {
            Some(key) if written.is_null() && !key.kind.is_list() => unset.push(name.clone()),
            found => {
                let kind = found.map_or(keys::Kind::Text, |key| key.kind);
                let value = json::with_secrets(&kind, written, old.get(name));
                layers.apply_json(KeyLevel::Global, name, &Origin::Request, &value.unwrap_or_else(|| written.clone()));
            }
        }
    }
    // A request must be valid even in keys that nothing uses yet.
    let problems: Vec<Problem> = layers
        .problems
        .drain(..)
        .chain(layers.deferred_problems.drain(..).map(|deferred_problem| deferred_problem.problem))
        .collect();
    if !problems.is_empty() {
        return Err(EditError::Invalid(join_messages(&problems)));
    }
    let set = layers.global.iter().map(|(name, setting)| ((*name).to_owned(), json::of(&setting.value)));
    Ok((set.collect(), unset))
}

/// Turns problems into the error for the caller.
pub(crate) fn invalid(problems: &[Problem]) -> EditError {
    let (listed, more) = problems.split_at(problems.len().min(PROBLEMS_LISTED));
    let more = if more.is_empty() { String::new() } else { format!("; and {} more", more.len()) };
    EditError::Invalid(join_messages(listed) + &more)
}

/// A change of `pathDefaults` can make every path invalid.
const PROBLEMS_LISTED: usize = 20;

/// Every key of a table with its value as the API shows it.
pub(crate) fn all(
    table: &'static KeyTable,
    layered: &[&KeyValues],
    own: impl Fn(&keys::Key) -> Option<Json>,
    secrets: json::Secrets,
) -> EditFields {
    let keys = table.keys().filter(|key| !matches!(key.kind, keys::Kind::PathKeys | keys::Kind::Paths));
    let value = |key: &'static keys::Key| {
        let set = layered.iter().find_map(|values| values.get(key.name)).cloned().or_else(|| own(key));
        let default = || keys::key_set::default_value(table, key.name).map(|value| json::of(&value));
        let value = set.or_else(default).unwrap_or_default();
        (key.name.to_owned(), secrets.show(&key.kind, &value))
    };
    let kept = table.kept().filter(|key| layered.iter().any(|values| values.contains_key(key.name)));
    keys.chain(kept).map(value).collect()
}

/// Whether a key is local to the node, so that an import skips it.
pub(crate) fn is_own(name: &str) -> bool {
    keys::GLOBAL.find(name).is_some_and(|key| key.scope != Scope::Cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_identifies_the_change() {
        let fields = |text: &str| serde_json::from_str::<EditFields>(text).unwrap();
        let patch = |text: &str| Edit::PatchPath("cam".into(), fields(text)).fingerprint();
        let once = patch(r#"{"source": "publisher", "recordPath": {"a": 1, "b": 2}}"#);
        assert_eq!(once, patch(r#"{"recordPath": {"b": 2, "a": 1}, "source": "publisher"}"#), "in another order");
        assert_ne!(once, patch(r#"{"source": "publisher"}"#));
        let [add, replace] =
            [Edit::AddPath, Edit::ReplacePath].map(|kind| kind("a".into(), EditFields::default()).fingerprint());
        assert_ne!(add, replace);
        let rollback = |name: &str| {
            let shared = SharedConfig {
                paths: [(name.to_owned(), StoredKeys::default())].into_iter().collect(),
                ..SharedConfig::default()
            };
            Edit::Rollback(12, shared).fingerprint()
        };
        assert_eq!(rollback("a"), rollback("b"), "independent of the current file");
        assert_eq!(patch("{}"), "8349cb5547b1ec0a4ca287b92e5a752b", "the same in every release");
    }
}
