//! Finds who gains or loses access by a change. It cannot know what an endpoint or a token allows.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde_json::{Value as Json, json};
use weft_base::text::sanitize;
use weft_proto::id::PathName;

use super::{ChangeEffect, EffectKind};
use crate::change::edit::Edit;
use crate::change::names::name_before;
use crate::change::users::{self, name_of};
use crate::keys::global_keys::GlobalKeys;
use crate::keys::shared::SharedConfig;
use crate::keys::{self, compatibility, json, key_set};
use crate::settings::auth::{AccessRule, Action, Permission, parse_networks};
use crate::settings::paths::plain_name;
use crate::syntax::network::PRIVATE_NETWORKS;
use crate::syntax::user_list::{StoredUser, UserList};

const ANYBODY: &str = "any";

/// Whom a permission is for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Grantee {
    User(String),
    Role { claim: String, value: String, issuer: String },
}

/// One permission of one user or role.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct UserPermission {
    grantee: Grantee,
    /// Empty for all paths; `None` if the action has no path.
    path: Option<String>,
    networks: UserNetworks,
    action: String,
}

/// The `ips` of one user.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct UserNetworks {
    /// Empty for all addresses.
    written: String,
    /// Whether they are exactly those of the default user.
    are_private: bool,
}

pub(super) fn effects(before: &SharedConfig, after: &SharedConfig, edit: Option<&Edit>) -> Vec<ChangeEffect> {
    let names = edit.and_then(Edit::paths).unwrap_or_else(|| before.changed_paths(after).collect());
    let added = names.into_iter().filter(|name| !before.paths.contains_key(*name) && after.paths.contains_key(*name));
    let added: BTreeSet<PathName> = added.filter_map(plain_name).collect();
    let renames = edit.map(Edit::renames).unwrap_or_default();
    let former_names = renames.iter().filter_map(|(from, _)| plain_name(from));
    let paths: Vec<PathName> = added.iter().cloned().chain(former_names).collect();
    let all = [before, after].map(|shared| entries_in_effect(&shared.global));
    let has_same_rules = compatibility::is_stated(&before.global) == compatibility::is_stated(&after.global);
    let entries =
        if has_same_rules { concerned_entries(&all, &paths) } else { all.each_ref().map(|it| it.records().collect()) };
    let old = permissions(&entries[0], &before.global);
    let new = permissions(&entries[1], &after.global);
    let is_rollback = matches!(edit, Some(Edit::Rollback(..)));
    let without_password = if compatibility::is_stated(&after.global) {
        "is admitted with any password"
    } else {
        "has no password, and cannot log in"
    };
    let mut effects = user_effects(&entries[0], &entries[1], is_rollback, without_password);
    effects.extend(describe(EffectKind::AccessGained, &new - &old));
    effects.extend(describe(EffectKind::AccessLost, &old - &new));

    let mut covered = BTreeSet::new();
    let mut uncovered = BTreeSet::new();
    // It is no news that a permission for all paths covers a new one.
    for one in old.intersection(&new).filter(|one| one.path.as_ref().is_some_and(|path| !path.is_empty())) {
        let Ok(permission) = Permission::parse(&json!({"action": one.action, "path": one.path})) else { continue };
        for path in &added {
            let former = Some(name_before(&renames, path.as_str())).filter(|former| *former != path.as_str());
            let was_covered = former.and_then(plain_name).is_some_and(|former| permission.covers(&former));
            if permission.covers(path) == was_covered {
                continue;
            }
            let exact = UserPermission { path: Some(path.to_string()), ..one.clone() };
            if !was_covered {
                covered.insert(exact);
            } else if !new.contains(&exact) {
                uncovered.insert(exact);
            }
        }
    }
    effects.extend(describe(EffectKind::PathCovered, covered));
    effects.extend(describe(EffectKind::PathUncovered, uncovered));
    effects
}

/// Leaves out the users whose entries are unchanged and cover none of the `paths`. There may be thousands of them.
fn concerned_entries<'a>(sides: &'a [UserList; 2], paths: &[PathName]) -> [Vec<&'a Json>; 2] {
    let mut users = HashMap::<&str, [Vec<&StoredUser>; 2]>::new();
    for (side, entries) in sides.iter().enumerate() {
        for entry in entries.iter() {
            users.entry(entry.name()).or_default()[side].push(entry);
        }
    }
    let may_cover_a_path = |entry: &&StoredUser| {
        let Ok(entry) = entry.parsed() else { return true };
        entry.rule().permissions.iter().any(|permission| paths.iter().any(|path| permission.covers(path)))
    };
    users.retain(|_, [old, new]| old != new || !paths.is_empty() && old.iter().any(may_cover_a_path));
    [0, 1].map(|side| users.values().flat_map(|entries| &entries[side]).map(|&entry| &**entry).collect())
}

/// The internal users that count with the configured method, and that method's exclusions as an entry of `any`.
fn entries_in_effect(global: &GlobalKeys) -> UserList {
    let stored = users::stored(global);
    let global = global.others();
    let key = match global.get("authMethod").and_then(Json::as_str) {
        Some("http") => "authHTTPExclude",
        Some("jwt") => "authJWTExclude",
        _ => return stored,
    };
    let has_users = global.get("authInternalUsersFirst").is_some_and(|value| value == true);
    let users = stored.iter().filter(|entry| has_users && !is_default_or_wider(entry)).cloned();
    let default = || key_set::default_value(&keys::GLOBAL, key).as_ref().map(json::of);
    let excluded = json!({"user": ANYBODY, "permissions": global.get(key).cloned().or_else(default)});
    users.chain([excluded.into()]).collect()
}

/// Whether the entry admits anybody, from at least the networks of the default user.
fn is_default_or_wider(entry: &Json) -> bool {
    let Ok(networks) = parse_networks(&entry["ips"]) else { return false };
    let rule = AccessRule { networks, permissions: Vec::new() };
    name_of(entry) == ANYBODY && rule.is_default_or_wider()
}

fn networks(entry: &Json) -> UserNetworks {
    let written = match &entry["ips"] {
        Json::Array(networks) => networks.iter().map(text).collect::<Vec<_>>().join(", "),
        other => text(other).to_owned(),
    };
    let are_private = parse_networks(&entry["ips"]).is_ok_and(|ranges| ranges == PRIVATE_NETWORKS);
    UserNetworks { written, are_private }
}

fn text(value: &Json) -> &str {
    value.as_str().unwrap_or_default()
}

/// The entries of `authJWTRoles`, if they count with the configured method.
fn roles_in_effect(global: &GlobalKeys) -> impl Iterator<Item = (Grantee, &Json)> {
    let global = global.others();
    let accepts_jwts = match global.get("authMethod").and_then(Json::as_str) {
        Some("http") => global.get("authJWTFirst").is_some_and(|value| value == true),
        method => method == Some("jwt"),
    };
    let roles = if accepts_jwts { global.get("authJWTRoles").and_then(Json::as_array) } else { None };
    roles.into_iter().flatten().map(|role| {
        let [claim, value, issuer] = ["claim", "value", "issuer"].map(|field| text(&role[field]).to_owned());
        (Grantee::Role { claim, value, issuer }, role)
    })
}

fn permissions(entries: &[&Json], global: &GlobalKeys) -> BTreeSet<UserPermission> {
    let is_like_mediamtx = compatibility::is_stated(global);
    let users = entries.iter().map(|&entry| (Grantee::User(name_of(entry).to_owned()), entry));
    let mut all = BTreeSet::new();
    for (grantee, entry) in users.chain(roles_in_effect(global)) {
        for permission in entry["permissions"].as_array().into_iter().flatten() {
            let action = text(&permission["action"]).to_owned();
            let path =
                Action::from_name(&action).is_some_and(Action::has_path).then(|| text(&permission["path"]).to_owned());
            // `api` or `metrics` with a path grants nothing.
            if path.is_none() && !text(&permission["path"]).is_empty() && !is_like_mediamtx {
                continue;
            }
            all.insert(UserPermission { grantee: grantee.clone(), path, networks: networks(entry), action });
        }
    }
    all
}

fn user_effects(before: &[&Json], after: &[&Json], is_rollback: bool, without_password: &str) -> Vec<ChangeEffect> {
    let mut passwords = BTreeMap::<&str, [BTreeSet<&str>; 2]>::new();
    for (side, entries) in [before, after].into_iter().enumerate() {
        for entry in entries.iter().filter(|entry| name_of(entry) != ANYBODY) {
            passwords.entry(name_of(entry)).or_default()[side].insert(text(&entry["pass"]));
        }
    }
    let mut effects = Vec::new();
    for (name, [old, new]) in passwords.into_iter().filter(|(_, [old, new])| old != new) {
        let mut add = |kind, predicate| effects.push(about(name, kind, predicate));
        let drops_password = new.contains("") && !old.contains("");
        if old.is_empty() {
            add(EffectKind::UserAdded, "is added");
        } else if new.is_empty() {
            add(EffectKind::UserRemoved, "is removed");
        } else if !drops_password {
            let predicate = match (old.is_disjoint(&new), is_rollback) {
                (true, true) => "gets an earlier password back",
                (true, false) => "gets another password",
                (false, _) if new.is_subset(&old) => "loses one of its passwords",
                (false, _) => "gets another password, but an earlier one still works in another entry",
            };
            add(EffectKind::PasswordChanged, predicate);
        }
        if drops_password {
            add(EffectKind::PasswordRemoved, without_password);
        }
    }
    effects
}

/// Makes one effect of all actions that a user has on a path.
fn describe(kind: EffectKind, permissions: BTreeSet<UserPermission>) -> Vec<ChangeEffect> {
    let mut groups = BTreeMap::<_, Vec<String>>::new();
    for UserPermission { grantee, path, networks, action } in permissions {
        groups.entry((grantee, path, networks)).or_default().push(action);
    }
    let mut effects = Vec::new();
    for ((grantee, path, networks), actions) in groups {
        let target = match path.as_deref() {
            None => String::new(),
            Some("") => " on all paths".to_owned(),
            Some(path) => format!(" on `{path}`"),
        };
        let ips = Some(networks.written).filter(|written| !written.is_empty());
        let origin = match &ips {
            None => String::new(),
            Some(_) if networks.are_private => " from private networks".to_owned(),
            Some(ips) => format!(" from {ips}"),
        };
        let access = format!("{}{target}{origin}", actions.join(", "));
        let predicate = match kind {
            EffectKind::AccessGained => format!("gains {access}"),
            EffectKind::PathCovered => format!("has {access}, by a permission that exists already"),
            EffectKind::PathUncovered if actions.iter().any(|action| action == Action::Playback.as_str()) => {
                format!(
                    "loses {access}, but keeps the footage recorded so far, by a pattern that matches only the old name"
                )
            }
            EffectKind::PathUncovered => format!("loses {access}, by a pattern that matches only the old name"),
            _ => format!("loses {access}"),
        };
        let effect = match grantee {
            Grantee::User(user) => about(&user, kind, &sanitize(&predicate)),
            Grantee::Role { claim, value, .. } => {
                ChangeEffect::new(kind, sanitize(&format!("the role `{value}` in `{claim}` {predicate}")))
            }
        };
        effects.push(ChangeEffect { actions, path, ips, ..effect });
    }
    effects
}

fn about(user: &str, kind: EffectKind, predicate: &str) -> ChangeEffect {
    let subject = if user == ANYBODY { "anybody without a login".to_owned() } else { users::describe(user) };
    ChangeEffect {
        user: (!user.contains(':')).then(|| user.to_owned()),
        ..ChangeEffect::new(kind, format!("{subject} {predicate}"))
    }
}
