//! Keeps access with a camera, not with its name, when paths are renamed, deleted and added.
//!
//! Footage keeps its name. So after a rename, the permissions and links for playback of the old name stay, and
//! `formerPaths` lists that name. They end when another path takes it.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use weft_proto::id::PathName;

use super::edit::Edit;
use super::users;
use crate::keys::ADDED_IN;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::keys::stored_keys::StoredKeys;
use crate::settings::auth::{Action, retain_links, stored_links};
use crate::settings::paths::plain_name;
use crate::settings::renditions;
use crate::syntax::error::EditError;
use crate::syntax::url_secrets;

/// The key.
pub(crate) const FORMER_PATHS: &str = "formerPaths";

/// Marks the new paths of an edit whose settings may delete footage. Renamed and replaced paths keep their mark.
pub(crate) fn mark_new_paths(before: &SharedConfig, after: &mut SharedConfig, edit: &Edit, revision: u64) {
    let may_delete = |keys: &KeyValues| {
        keys.iter().any(|(key, value)| key == "record" && value == true || key.ends_with("DeleteAfter"))
    };
    for name in edit.paths().unwrap_or_default() {
        let Some(mut keys) = after.paths.get(name).map(StoredKeys::values) else { continue };
        let earlier = before.paths.get(edit.renamed().map_or(name, |(from, _)| from));
        let needs_mark = !before.paths.contains_key(name) && (may_delete(&keys) || may_delete(&after.path_defaults));
        let mark =
            earlier.and_then(|keys| keys.values().remove(ADDED_IN)).or_else(|| needs_mark.then(|| revision.into()));
        if keys.remove(ADDED_IN) != mark {
            keys.extend(mark.map(|mark| (ADDED_IN.to_owned(), mark)));
            after.paths.insert_mut(name.to_owned(), StoredKeys::of(&keys));
        }
    }
}

/// Moves the permissions, links and references of a path that has been renamed. Returns the other paths that it changes.
pub(crate) fn follow_rename(config: &mut SharedConfig, from: &str, to: &str) -> Result<Vec<String>, EditError> {
    let (Some(from), Some(to)) = (plain_name(from), plain_name(to)) else { return Ok(Vec::new()) };
    // Nobody has shared this camera under its new name.
    retain_links(&mut config.global, |link| {
        let is_foreign = link.path == to;
        if link.path == from && link.action != Action::Playback {
            link.path = to.clone();
        }
        !is_foreign
    });
    let mut has_playback = stored_links(&config.global).iter().any(|link| link.path == from);
    edit_permissions(&mut config.global, |permissions| {
        let mut copies = Vec::new();
        for permission in permissions.iter_mut().filter(|permission| permission["path"] == from.as_str()) {
            if permission["action"] == Action::Playback.as_str() {
                copies.push(permission.clone());
            }
            permission["path"] = to.as_str().into();
        }
        has_playback |= !copies.is_empty();
        permissions.extend(copies);
    })?;
    if has_playback {
        let mut names = former_paths(config);
        names.insert(from.to_string());
        set_former_paths(config, names);
    }
    Ok(move_references(config, &from, &to))
}

/// Ends the playback that has remained on former names which are in use again.
pub(crate) fn clear_reused_names(config: &mut SharedConfig) -> Result<(), EditError> {
    let (reused, unused): (BTreeSet<_>, _) =
        former_paths(config).into_iter().partition(|name| config.paths.contains_key(name));
    if reused.is_empty() {
        return Ok(());
    }
    retain_links(&mut config.global, |link| !reused.contains(link.path.as_str()));
    let is_left = |permission: &Json| {
        permission["action"] == Action::Playback.as_str()
            && permission["path"].as_str().is_some_and(|it| reused.contains(it))
    };
    edit_permissions(&mut config.global, |permissions| permissions.retain(|permission| !is_left(permission)))?;
    set_former_paths(config, unused);
    Ok(())
}

/// Ends the links of deleted paths, and of former names that an import or a rollback has forgotten.
pub(crate) fn end_orphaned_links(before: &SharedConfig, after: &mut SharedConfig, renamed: Option<(&str, &str)>) {
    let forgotten = &former_paths(before) - &former_paths(after);
    let paths = &after.paths;
    retain_links(&mut after.global, |link| {
        let name = link.path.as_str();
        let is_deleted = before.paths.contains_key(name) && !paths.contains_key(name);
        let is_renamed = renamed.is_some_and(|(from, to)| name == to || name == from && plain_name(to).is_some());
        is_renamed || !is_deleted && !forgotten.contains(name)
    });
}

/// Ends the newer links to names that had another source in the revision `target`.
pub(crate) fn end_links_to_other_sources(before: &SharedConfig, after: &mut SharedConfig, target: &SharedConfig) {
    let known = stored_links(&target.global);
    retain_links(&mut after.global, |link| {
        // Another password does not make it another camera.
        let source = |config: &SharedConfig| {
            config.paths.get(link.path.as_str())?.values().get("source")?.as_str().map(url_secrets::redacted)
        };
        known.contains(link) || source(before) == source(target)
    });
}

fn former_paths(config: &SharedConfig) -> BTreeSet<String> {
    let names = config.global.get(FORMER_PATHS).and_then(Json::as_array).into_iter().flatten();
    names.filter_map(Json::as_str).map(str::to_owned).collect()
}

fn set_former_paths(config: &mut SharedConfig, names: BTreeSet<String>) {
    if names.is_empty() {
        config.global.remove(FORMER_PATHS);
    } else {
        config.global.insert(FORMER_PATHS.to_owned(), names.into_iter().collect());
    }
}

/// Edits each list of permissions: those of the users, and those that need no credentials.
fn edit_permissions(global: &mut KeyValues, mut edit: impl FnMut(&mut Vec<Json>)) -> Result<(), EditError> {
    for key in ["authHTTPExclude", "authJWTExclude"] {
        global.get_mut(key).and_then(Json::as_array_mut).into_iter().for_each(&mut edit);
    }
    users::edit_permissions(global, edit)
}

fn move_references(config: &mut SharedConfig, from: &PathName, to: &PathName) -> Vec<String> {
    let redirect = |keys: &mut KeyValues| {
        for key in ["fallback", "sourceRedirect"] {
            if let Some(target) = keys.get_mut(key).filter(|target| **target == format!("/{from}")) {
                *target = format!("/{to}").into();
            }
        }
        let entries = keys.get_mut(renditions::KEY).and_then(Json::as_array_mut).into_iter().flatten();
        for entry in entries.filter(|entry| entry["path"] == from.as_str()) {
            // Without a name, readers and other keys choose the rendition by its path.
            if entry["name"].is_null() {
                entry["name"] = from.as_str().into();
            }
            entry["path"] = to.as_str().into();
        }
    };
    redirect(&mut config.path_defaults);
    let mut changed = Vec::new();
    let mention = format!("{from}\"");
    for (name, stored) in config.paths.clone().iter().filter(|(_, stored)| stored.text().contains(&mention)) {
        let mut keys = stored.values();
        redirect(&mut keys);
        if keys != stored.values() {
            config.paths.insert_mut(name.clone(), StoredKeys::of(&keys));
            changed.push(name.clone());
        }
    }
    changed
}
