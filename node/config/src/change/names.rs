//! Keeps access with a camera, not with its name, when paths are renamed, deleted and added.
//!
//! Footage keeps its name. So after a rename, the permissions and links for playback of the old name stay, and
//! a record lists that name. They end when another path takes it.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use weft_proto::id::PathName;

use super::edit::Edit;
use super::users;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::keys::stored_keys::StoredKeys;
use crate::keys::{ADDED_IN, USERS};
use crate::records::Contents;
use crate::records::history::NameChanges;
use crate::settings::auth::Action;
use crate::settings::paths::plain_name;
use crate::settings::renditions;
use crate::syntax::error::EditError;
use crate::syntax::url_secrets;

/// Marks the new paths of an edit whose settings may delete footage. Of the `touched` paths, all others keep their mark.
pub(crate) fn mark_new_paths(
    (before, after): (&SharedConfig, &mut SharedConfig),
    (edit, touched): (&Edit, &BTreeSet<String>),
    revision: u64,
) {
    let may_delete = |keys: &KeyValues| {
        keys.iter().any(|(key, value)| key == "record" && value == true || key.ends_with("DeleteAfter"))
    };
    if matches!(edit, Edit::Rollback(..) | Edit::Restore(_)) {
        return;
    }
    let names_paths = edit.paths().is_some();
    let renames = edit.renames();
    for name in touched {
        let Some(mut keys) = after.paths.get(name).map(StoredKeys::values) else { continue };
        let earlier = before.paths.get(name_before(&renames, name));
        let is_new = names_paths && !before.paths.contains_key(name);
        let needs_mark = is_new && (may_delete(&keys) || may_delete(&after.path_defaults));
        let mark =
            earlier.and_then(|keys| keys.values().remove(ADDED_IN)).or_else(|| needs_mark.then(|| revision.into()));
        if keys.remove(ADDED_IN) != mark {
            keys.extend(mark.map(|mark| (ADDED_IN.to_owned(), mark)));
            after.paths.insert_mut(name.clone(), StoredKeys::of(&keys));
        }
    }
}

/// The name that a path had before these renames.
pub(crate) fn name_before<'a>(renames: &[(&'a str, &'a str)], name: &'a str) -> &'a str {
    renames.iter().find(|(_, to)| *to == name).map_or(name, |(from, _)| from)
}

/// The name that a path has after these renames.
pub(crate) fn name_after<'a>(renames: &[(&'a str, &'a str)], name: &'a str) -> &'a str {
    renames.iter().find(|(from, _)| *from == name).map_or(name, |(_, to)| to)
}

/// Moves the permissions, links and references of a path that has been renamed. Returns the other paths that it changes.
pub(crate) fn follow_rename(contents: &mut Contents, from: &str, to: &str) -> Result<Vec<String>, EditError> {
    let (Some(from), Some(to)) = (plain_name(from), plain_name(to)) else { return Ok(Vec::new()) };
    let links = &mut contents.records.links;
    // Nobody has shared this camera under its new name.
    links.retain(|link| link.path != to);
    for link in links.iter_mut().filter(|link| link.path == from && link.action != Action::Playback) {
        link.path = to.clone();
    }
    let mut has_playback = links.iter().any(|link| link.path == from);
    let follow = |permissions: &mut Vec<Json>| {
        let mut copies = Vec::new();
        for permission in permissions.iter_mut().filter(|permission| permission["path"] == from.as_str()) {
            if permission["action"] == Action::Playback.as_str() {
                copies.push(permission.clone());
            }
            permission["path"] = to.as_str().into();
        }
        has_playback |= !copies.is_empty();
        permissions.extend(copies);
    };
    edit_permissions(contents, |_| true, follow)?;
    if has_playback {
        contents.records.former_paths.insert(from.to_string());
    }
    Ok(move_references(&mut contents.shared, &from, &to))
}

/// Ends the playback that has remained on former names which are in use again. Only the lists of permissions for whose
/// key `may_edit` holds lose it: a file, an import and a rollback keep every permission that they list.
pub(crate) fn clear_reused_names(contents: &mut Contents, may_edit: impl Fn(&str) -> bool) -> Result<(), EditError> {
    let Contents { shared, records } = contents;
    let reused: BTreeSet<_> = records.former_paths.extract_if(.., |name| shared.paths.contains_key(name)).collect();
    if reused.is_empty() {
        return Ok(());
    }
    records.links.retain(|link| !reused.contains(link.path.as_str()));
    let is_left = |permission: &Json| {
        permission["action"] == Action::Playback.as_str()
            && permission["path"].as_str().is_some_and(|it| reused.contains(it))
    };
    edit_permissions(contents, may_edit, |permissions| permissions.retain(|permission| !is_left(permission)))
}

/// Ends the links of deleted paths, and of former names that a rollback has forgotten.
pub(crate) fn end_orphaned_links(before: &Contents, after: &mut Contents, renames: &[(&str, &str)]) {
    let forgotten = &before.records.former_paths - &after.records.former_paths;
    after.records.links.retain(|link| {
        let name = link.path.as_str();
        let is_deleted = before.shared.paths.contains_key(name) && !after.shared.paths.contains_key(name);
        let is_renamed = renames.iter().any(|&(from, to)| name == to || name == from && plain_name(to).is_some());
        is_renamed || !is_deleted && !forgotten.contains(name)
    });
}

/// Ends the newer links to names that had another source in the revision `target`.
pub(crate) fn end_links_to_other_sources(before: &SharedConfig, after: &mut Contents, target: &Contents) {
    after.records.links.retain(|link| {
        let name = link.path.as_str();
        target.records.links.contains(link) || source_of(before, name) == source_of(&target.shared, name)
    });
}

/// Takes the links of a camera back to the name that a rollback or an import has given it again.
pub(crate) fn follow_undone_renames(before: &Contents, after: &mut Contents, undone: &NameChanges) {
    let Contents { shared, records } = after;
    // The links that a name has had in between were for another camera.
    records.links.retain(|link| {
        let is_affected = |(from, to): (&String, &String)| from == link.path.as_str() || to == link.path.as_str();
        link.action == Action::Playback || !undone.iter().any(is_affected)
    });
    for link in before.records.links.iter().filter(|link| link.action != Action::Playback) {
        if let Some(name) = undone.get(link.path.as_str())
            && source_of(&before.shared, link.path.as_str()) == source_of(shared, name)
            && let Some(path) = plain_name(name)
        {
            let mut moved = link.clone();
            moved.path = path;
            records.links.push(moved);
        }
    }
}

/// Leaves out the password, because another one does not make it another camera.
fn source_of(config: &SharedConfig, name: &str) -> Option<String> {
    config.paths.get(name)?.values().get("source")?.as_str().map(url_secrets::redacted)
}

/// Edits the lists of permissions: those of the users and roles, and those that need no credentials.
fn edit_permissions(
    contents: &mut Contents,
    may_edit: impl Fn(&str) -> bool,
    mut edit: impl FnMut(&mut Vec<Json>),
) -> Result<(), EditError> {
    for key in ["authHTTPExclude", "authJWTExclude"].into_iter().filter(|key| may_edit(key)) {
        contents.shared.global.others_mut().get_mut(key).and_then(Json::as_array_mut).into_iter().for_each(&mut edit);
    }
    if may_edit("authJWTRoles") {
        let roles = contents
            .shared
            .global
            .others_mut()
            .get_mut("authJWTRoles")
            .and_then(Json::as_array_mut)
            .into_iter()
            .flatten();
        roles.filter_map(|role| role.get_mut("permissions")?.as_array_mut()).for_each(&mut edit);
    }
    if may_edit(USERS) { users::edit_permissions(contents, edit) } else { Ok(()) }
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
