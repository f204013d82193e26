//! Requested changes to the shared configuration. They are validated like a file.

use std::collections::BTreeMap;

use aws_lc_rs::digest;
use serde::Serialize;
use serde_json::Value as Json;
use weft_base::text::sanitize;

use super::effective::EffectiveConfig;
use super::protected::PRIVILEGED_IPS;
use super::users::{self, UserEdit};
use crate::keys::json::{self, EditFields};
use crate::keys::layers::{KeyLevel, Layers};
use crate::keys::shared::{self, KeyValues, SharedConfig, is_shared, join_messages};
use crate::keys::stored_keys::StoredKeys;
use crate::keys::{self, KeyTable, Replacement, Scope, compatibility, hook_names};
use crate::limits::PROBLEMS_LISTED;
use crate::records::protections::ProtectionEdit;
use crate::records::{Contents, Records};
use crate::settings::auth::{LinkEdit, LoginEdit};
use crate::syntax::error::{EditError, Origin, Problem};
use crate::syntax::url_secrets::REDACTED;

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
    Protection(ProtectionEdit),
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
    /// Changes several paths, and perhaps their defaults, either all or none.
    Batch(Vec<Self>),
    /// Replaces all settings with those of the named file.
    Import(String, SharedConfig),
    /// Restores the settings of an earlier revision, with the ids and former names that belong to them.
    Rollback(u64, Box<Contents>),
    /// Replaces everything with what a backup had.
    Restore(Box<Contents>),
    /// Changes no setting. Ends the edits that the file agrees with, and stores what the file has done to users and links.
    Settle,
}

impl Edit {
    /// A hash that identifies the change. It is stable across releases and independent of the node's file.
    pub fn fingerprint(&self) -> String {
        let (tag, name, fields) = match self {
            Self::Global(fields) => ("global", "", canonical(fields)),
            Self::User(edit) => ("user", "", canonical(edit)),
            Self::Link(edit) => ("link", "", canonical(edit)),
            Self::Login(edit) => ("login", "", canonical(edit)),
            Self::Protection(edit) => ("note", "", canonical(edit)),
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
            Self::Restore(contents) => ("restore", "", canonical(&contents.shared)),
            Self::Settle => ("settle", "", String::new()),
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
    pub fn what(&self, before: &EffectiveConfig) -> String {
        match self {
            Self::Global(_) => "patch global".into(),
            Self::User(edit) => edit.what(before),
            Self::Link(edit) => edit.what(),
            Self::Login(edit) => edit.what(),
            Self::Protection(_) => "change the protection of footage".into(),
            Self::RenamePath(from, to) => format!("rename path {from} to {to}"),
            Self::Defaults(_) => "patch pathDefaults".into(),
            Self::AddPath(name, _) => format!("add path {name}"),
            Self::PatchPath(name, _) => format!("patch path {name}"),
            Self::ReplacePath(name, _) => format!("replace path {name}"),
            Self::DeletePath(name) => format!("delete path {name}"),
            Self::Batch(edits) => match edits.as_slice() {
                [] => "change nothing".into(),
                [only] => only.what(before),
                [first, others @ ..] => format!("{} and {} more", first.what(before), others.len()),
            },
            Self::Import(file, _) => format!("import {file}"),
            Self::Rollback(revision, _) => format!("rollback to {revision}"),
            Self::Restore(_) => "restore the file in the backup".into(),
            Self::Settle => "end the changes that the file agrees with".into(),
        }
    }

    /// Names the paths, keys or user that the change concerns, without any value.
    pub fn subject(&self, before: &EffectiveConfig) -> String {
        let keys = |fields: &EditFields| fields.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::User(edit @ UserEdit::Patch(_, fields)) => {
                format!("{} ({})", users::describe(&edit.name(before)), keys(fields))
            }
            Self::User(edit) => users::describe(&edit.name(before)),
            Self::Global(fields) | Self::Defaults(fields) => keys(fields),
            Self::PatchPath(name, fields) => format!("{name} ({})", keys(fields)),
            Self::RenamePath(from, to) => format!("{from} to {to}"),
            _ => match self.paths() {
                Some(paths) if !paths.is_empty() => paths.join(", "),
                _ => self.what(before),
            },
        }
    }

    /// The paths that the change names; `None` if it replaces the whole configuration.
    pub fn paths(&self) -> Option<Vec<&str>> {
        match self {
            Self::Batch(edits) => Some(edits.iter().filter_map(Self::paths).flatten().collect()),
            Self::RenamePath(from, to) => Some(vec![from, to]),
            Self::Import(..) | Self::Rollback(..) | Self::Restore(_) => None,
            _ => Some(self.path().into_iter().collect()),
        }
    }

    /// The paths whose settings may change; `None` for all.
    pub fn affected_paths(&self) -> Option<Vec<&str>> {
        match self {
            Self::Defaults(_) => None,
            Self::Global(fields) if fields.contains_key("compatibility") => None,
            Self::Batch(edits) if edits.iter().any(|edit| edit.affected_paths().is_none()) => None,
            _ => self.paths(),
        }
    }

    /// The old and the new name of each path that it renames.
    pub(crate) fn renames(&self) -> Vec<(&str, &str)> {
        match self {
            Self::RenamePath(from, to) => vec![(from, to)],
            Self::Batch(edits) => edits.iter().flat_map(Self::renames).collect(),
            _ => Vec::new(),
        }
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
    /// `contents` may be partly changed.
    pub(crate) fn apply(&self, contents: &mut Contents, file: Option<&SharedConfig>) -> Result<(), EditError> {
        let Contents { shared: config, records } = contents;
        match self {
            Self::Global(fields) => {
                let old = config.global.filtered(|key| fields.contains_key(key)).to_values();
                let (set, unset) = checked(KeyLevel::Global, fields, &old)?;
                config.global.extend(set);
                for key in unset {
                    // Unsetting reverts the edit, so the file's value applies again.
                    match file.and_then(|file| file.global.value(&key)) {
                        Some(value) => config.global.insert(key, value),
                        None => config.global.remove(&key),
                    }
                }
            }
            Self::User(edit) => edit.apply(contents)?,
            Self::Defaults(fields) => {
                let fields = path_fields(fields, &config.path_defaults, config);
                let changes = checked(KeyLevel::PathDefaults, &fields, &config.path_defaults)?;
                patch(&mut config.path_defaults, changes);
            }
            Self::Link(edit) => edit.apply(&mut records.links)?,
            Self::Login(edit) => edit.apply(&mut records.logins)?,
            Self::Protection(edit) => edit.apply(&mut records.protections)?,
            Self::AddPath(name, _) | Self::RenamePath(_, name) if config.paths.contains_key(name) => {
                return Err(EditError::Exists);
            }
            Self::AddPath(name, fields) | Self::ReplacePath(name, fields) => {
                let old = config.paths.get(name).map(StoredKeys::values).unwrap_or_default();
                let mut fields = path_fields(fields, &old, config);
                take_nulls(&keys::PATH, &mut fields);
                let (set, _) = checked(KeyLevel::Path(name), &fields, &old)?;
                config.paths.insert_mut(name.clone(), StoredKeys::of(&set));
            }
            Self::PatchPath(name, fields) => {
                let mut path = config.paths.get(name).ok_or(EditError::NotFound)?.values();
                let fields = path_fields(fields, &path, config);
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
                    let named = |error| match edit.paths().unwrap_or_default().first() {
                        Some(name) => EditError::Invalid(format!("path `{}`: {error}", sanitize(name))),
                        None => EditError::Invalid(format!("`pathDefaults`: {error}")),
                    };
                    edit.apply(contents, file).map_err(named)?;
                }
            }
            Self::Import(_, shared) => config.clone_from(shared),
            Self::Rollback(_, target) => {
                let Records { links, logins, protections, past_names, removed, .. } = std::mem::take(records);
                *records = Records { links, logins, protections, past_names, removed, ..target.records.clone() };
                config.clone_from(&target.shared);
            }
            Self::Restore(backup) => contents.clone_from(backup),
            Self::Settle => {}
        }
        Ok(())
    }
}

/// Whether a request sends back all that a GET has shown. It then means only the keys that it changes.
pub(crate) fn is_echo(table: &KeyTable, fields: &EditFields) -> bool {
    fields.len() * 2 > table.keys().count()
}

/// The fields of a request for a path, or for `pathDefaults`, that has the keys `own`.
fn path_fields(fields: &EditFields, own: &KeyValues, config: &SharedConfig) -> EditFields {
    let mut fields = hook_names::to_current(fields, &[own, &config.path_defaults]);
    if is_echo(&keys::PATH, &fields) {
        // Otherwise the path would no longer follow its defaults.
        let inherited =
            all(&keys::PATH, &[&compatibility::expanded(config).path_defaults], |_| None, json::Secrets::Redacted);
        fields.retain(|key, value| own.contains_key(key) || inherited.get(key) != Some(value));
    }
    fields
}

/// Removes the keys that are `null`, and returns their names. Unknown keys stay, to be reported.
pub fn take_nulls(table: &KeyTable, fields: &mut EditFields) -> Vec<String> {
    let is_known = |name: &str| table.find(name).is_some() || table.find_deprecated(name).is_some();
    let nulls = fields.iter().filter(|(name, value)| value.is_null() && is_known(name));
    let names: Vec<String> = nulls.map(|(name, _)| name.clone()).collect();
    fields.retain(|name, value| !value.is_null() || !names.contains(name));
    names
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
        if layers.problems.len() >= PROBLEMS_LISTED {
            break;
        }
        let key = level.table().find(name);
        if let Some(key) = key
            && written.is_null()
        {
            unset.push(key.name.to_owned());
            continue;
        }
        let kind = key.map_or(keys::Kind::Text, |key| key.kind);
        match json::with_secrets(&kind, written, old.get(name)) {
            Some(value) => layers.apply_json(level, name, &Origin::Request, &value),
            None => layers.problem(&Origin::Request, placeholder_message(name)),
        }
    }
    // A request must be valid even in keys that nothing uses yet.
    let problems: Vec<Problem> = layers
        .problems
        .drain(..)
        .chain(layers.deferred_problems.drain(..).map(|deferred_problem| deferred_problem.problem))
        .collect();
    if !problems.is_empty() {
        return Err(invalid(&problems));
    }
    let set = match level {
        KeyLevel::Global => shared::values(&layers.global),
        KeyLevel::PathDefaults => shared::values(&layers.path_defaults),
        KeyLevel::Path(name) => layers.paths.get(name).map(|path| shared::values(&path.values)).unwrap_or_default(),
    };
    Ok((set, unset))
}

fn placeholder_message(key: &str) -> String {
    format!("`{key}` is the placeholder {REDACTED}: send the real secret, which `?secrets=true` shows for a path")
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
    checked(KeyLevel::Global, &own.clone().into_iter().collect(), old)
}

/// Turns problems into the error for the caller.
pub(crate) fn invalid(problems: &[Problem]) -> EditError {
    let (listed, more) = problems.split_at(problems.len().min(PROBLEMS_LISTED));
    let more = if more.is_empty() { String::new() } else { format!("; and {} more", more.len()) };
    EditError::Invalid(join_messages(listed) + &more)
}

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
            Edit::Rollback(12, Box::new(Contents { shared, ..Contents::default() })).fingerprint()
        };
        assert_eq!(rollback("a"), rollback("b"), "independent of the current file");
        assert_eq!(patch("{}"), "8349cb5547b1ec0a4ca287b92e5a752b", "the same in every release");
    }
}
