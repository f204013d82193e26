//! Turns a file into the settings that an import commits, so that it opens nothing by accident.

use std::collections::BTreeSet;

use super::effective::EffectiveConfig;
use super::supplied::{SuppliedSetting, Supplier};
use super::users;
use super::{edit, names};
use crate::keys::catch_all::ALL_OTHERS;
use crate::keys::global_keys::GlobalKeys;
use crate::keys::key_set::default_value;
use crate::keys::place::KeyPlace;
use crate::keys::shared::{self, KeyValues, SharedConfig};
use crate::keys::stored_keys::StoredKeys;
use crate::keys::{GLOBAL, json};
use crate::limits::PROBLEMS_LISTED;
use crate::load;
use crate::records::Contents;
use crate::settings::auth::StoredSecret;
use crate::syntax::error::{ConfigErrors, EditError};
use crate::syntax::url_secrets::REDACTED;
use crate::syntax::user_list::{StoredUser, UserList};

/// A file to be imported.
#[derive(Clone, Copy)]
pub struct ImportFile<'a> {
    /// Its name, for messages.
    pub name: &'a str,
    /// Its contents.
    pub text: &'a str,
    /// Whether the paths, named users and settings that it does not mention stay.
    pub merges: bool,
}

/// The result of reading a file for import.
#[derive(Debug)]
pub struct ImportedConfig {
    /// The next shared settings.
    pub shared: SharedConfig,
    /// The file's other values for the node keys that the API has set. The import changes these too.
    pub own_edits: KeyValues,
    /// The other node keys in which the file differs from this node. They are not imported.
    pub own: Vec<String>,
    /// Warnings about the file.
    pub warnings: Vec<String>,
    /// Warnings about its values that variables override. They could confirm the guess of a secret.
    pub overridden: Vec<String>,
    /// Whether `shared` has parts of the present settings, and so must not replace later ones.
    pub is_conditional: bool,
}

impl EffectiveConfig {
    /// Reads a file for import. It keeps the present secrets where the file says `<redacted>`, and what the variables
    /// and flags of this node and of its `peers` supply.
    pub fn import(&self, file: ImportFile<'_>, peers: &[SuppliedSetting]) -> Result<ImportedConfig, EditError> {
        let ImportFile { name, text, merges } = file;
        let own_keys = self.local.own();
        let present = |place: &KeyPlace| self.shared.get(place).or_else(|| own_keys.get(&place.to_string()).cloned());
        let loaded = load::text_for_import(name, text, present).map_err(invalid)?;
        if !loaded.layers.file_has_keys {
            return Err(EditError::Invalid(format!("{name} is empty: importing it would remove all paths and users")));
        }
        let mut shared = SharedConfig::of(&loaded.layers);
        if merges {
            let current = Contents { shared: self.shared.clone(), records: self.records.clone() };
            shared = merged(current, &shared, loaded.layers.has_implicit_path())?;
        }

        let is_own_file = self.local.file_hash == Some(StoredSecret::sha256(text));
        let this_node = if is_own_file { Supplier::OwnerOfFile } else { Supplier::Importer };
        let own = self.local.supplied.iter().map(|setting| (setting, this_node));
        let is_also_own = |setting: &&SuppliedSetting| self.local.supplied.iter().any(|it| it.has_place_of(setting));
        let of_peers = peers.iter().filter(|setting| !is_also_own(setting)).map(|setting| (setting, Supplier::Peer));
        let stated = shared.clone();
        let mut overridden = Vec::new();
        for (setting, supplier) in own.chain(of_peers) {
            overridden.extend(setting.keep(&mut shared, &self.shared, supplier).map_err(EditError::Invalid)?);
        }
        let warnings = match loaded.verdict {
            // Variables may have completed it. The commit validates the result.
            Err(_) if shared != stated => Vec::new(),
            verdict => verdict.map_err(invalid)?.iter().map(ToString::to_string).collect(),
        };
        let variables_set_users =
            !is_own_file && self.local.supplied.iter().chain(peers).any(SuppliedSetting::is_users);
        refuse_lost_passwords(&self.shared.global, &shared.global, variables_set_users)?;

        let mut own = Vec::new();
        let mut own_edits = KeyValues::new();
        for (key, value) in shared::values(&loaded.layers.global).into_iter().filter(|(key, _)| edit::is_own(key)) {
            let default = || default_value(&GLOBAL, &key).as_ref().map(json::of);
            if own_keys.get(&key).cloned().or_else(default).as_ref() == Some(&value) {
                continue;
            }
            if self.local.is_edited(&key) {
                own_edits.insert(key, value);
            } else if !is_own_file {
                // Where the node's own file differs from the node, a variable or a flag overrides it on purpose.
                own.push(key);
            }
        }
        Ok(ImportedConfig {
            shared,
            own_edits,
            own,
            warnings,
            overridden,
            is_conditional: merges || loaded.has_placeholders,
        })
    }
}

fn invalid(mut errors: ConfigErrors) -> EditError {
    let more = errors.0.len().saturating_sub(PROBLEMS_LISTED);
    errors.0.truncate(PROBLEMS_LISTED);
    EditError::Invalid(if more == 0 { errors.to_string() } else { format!("{errors}\nand {more} more") })
}

/// A password may be missing because it came from a variable that is gone, or that this node does not have. While
/// variables set users, one of them may also be meant for a user that the file adds or renames.
fn refuse_lost_passwords(
    present: &GlobalKeys,
    imported: &GlobalKeys,
    variables_set_users: bool,
) -> Result<(), EditError> {
    let names = |global: &GlobalKeys, has_password: bool| -> BTreeSet<String> {
        let users = users::stored(global);
        let users = users.iter().filter(|user| user.get("pass").is_some() == has_password);
        users.map(|user| user.name().to_owned()).filter(|name| name != "any").collect()
    };
    let guarded = names(present, true);
    for name in &names(imported, false) - &names(present, false) {
        let remedy = match guarded.contains(&name) {
            true => format!("write `pass: {REDACTED}` to keep the present one, or remove that in the console first"),
            false if variables_set_users => "give it one, or add it in the console first".to_owned(),
            false => continue,
        };
        let user = users::describe(&name);
        return Err(EditError::Invalid(format!("{user} has no password in this file: {remedy}")));
    }
    Ok(())
}

/// Returns the `current` settings with the keys that the `file` sets.
fn merged(mut current: Contents, file: &SharedConfig, has_implicit_path: bool) -> Result<SharedConfig, EditError> {
    for (name, keys) in file.paths.iter().filter(|(name, _)| !has_implicit_path || *name != ALL_OTHERS) {
        let mut values = current.shared.paths.get(name).map(StoredKeys::values).unwrap_or_default();
        values.extend(keys.values());
        current.shared.paths.insert_mut(name.clone(), StoredKeys::of(&values));
    }
    // This comes before the file's users, who keep every permission that it lists.
    names::clear_reused_names(&mut current, |_| true)?;
    let mut merged = current.shared;
    if let Some(listed) = file.global.users() {
        merged.global.set_users(merge_users(&merged.global, listed));
    }
    merged.global.extend(file.global.others().clone());
    merged.path_defaults.extend(file.path_defaults.clone());
    Ok(merged)
}

/// Replaces users by name. Anonymous access is never kept, because a list of users is expected to end it.
fn merge_users(current: &GlobalKeys, listed: &UserList) -> UserList {
    let replaced: BTreeSet<&str> = listed.iter().map(StoredUser::name).chain(["any"]).collect();
    let current = users::stored(current);
    current.iter().filter(|user| !replaced.contains(user.name())).chain(listed.iter()).cloned().collect()
}

#[cfg(test)]
#[path = "import_test.rs"]
mod tests;
