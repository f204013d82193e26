//! Keys that the API changes only for a caller with credentials, never because of the caller's address.
//!
//! These keys run a command, name a file, redirect hook events or media, or could give the caller credentials for the API. The
//! effective values before and after a change are compared, so the route or deprecated name used does not matter.

use std::collections::BTreeSet;

use serde_json::Value as Json;

pub use crate::keys::PRIVILEGED_IPS;
use crate::keys::key_set::default_value;
use crate::keys::protocols::LOCAL_CAMERA;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::keys::stored_keys::StoredKeys;
use crate::keys::{GLOBAL, KeyTable, PATH, USERS, json};
use crate::syntax::user_list::UserList;

/// Whether a key could make a caller, or a web page, pass for one of [`PRIVILEGED_IPS`]. Such keys are protected while
/// that list has entries.
pub fn identifies_callers(key: &str) -> bool {
    matches!(key, "apiTrustedProxies" | "apiAllowOrigins" | "clientAddressHeader")
}

/// Whether a key is protected. The name decides, so new keys and those of a newer release are covered too.
pub fn is_protected(key: &str) -> bool {
    let harmless = ["Exclude", "Duration", "Interval", "Refresh", "Timeout", "CloseAfter"];
    let is_harmless = key == USERS || harmless.iter().any(|end| key.ends_with(end));
    // `compatibility` sets the default of a protected key.
    key == "compatibility"
        || ["webhook", "acme", "forward"].iter().any(|prefix| key.starts_with(prefix))
        || ["runOn", "auth"].iter().any(|prefix| key.starts_with(prefix)) && !is_harmless
        || ["File", "Path", "Dir", "Directory", "ServerKey", "ServerCert"].iter().any(|suffix| key.ends_with(suffix))
}

/// The dotted names of the protected keys that differ. A missing path counts as having the defaults.
pub(crate) fn shared_changes(before: &SharedConfig, after: &SharedConfig) -> Vec<String> {
    let mut found = changes(&GLOBAL, "", [before.global.others(), after.global.others()], None);
    found.extend(changes(&PATH, "pathDefaults.", [&before.path_defaults, &after.path_defaults], None));
    // Backends manage publishers and readers by their address.
    if before.global.users() != after.global.users() && changes_api_logins(before, after) {
        found.push(USERS.to_owned());
    }
    for name in before.changed_paths(after) {
        let [old, new] =
            [before, after].map(|shared| shared.paths.get(name).map(StoredKeys::values).unwrap_or_default());
        found.extend(changes(&PATH, &format!("paths.{name}."), [&old, &new], Some(&before.path_defaults)));
    }
    found
}

fn changes_api_logins(before: &SharedConfig, after: &SharedConfig) -> bool {
    let [old, new] = [before, after].map(api_logins);
    // Without any login, the next setup link would make its holder the administrator.
    !new.is_subset(&old) || new.is_empty() && !old.is_empty() || drops_api_password(before, after)
}

/// Whether a name loses its password for the API. With `compatibility`, it would then get in with any.
fn drops_api_password(before: &SharedConfig, after: &SharedConfig) -> bool {
    let names = |shared: &SharedConfig, has_password: bool| -> BTreeSet<String> {
        let users = shared.global.users().into_iter().flat_map(UserList::records).filter(has_api);
        users
            .filter(|user| normalized(&user["pass"]).is_null() != has_password)
            .map(|user| user["user"].to_string())
            .collect()
    };
    !(&names(after, false) - &names(before, false)).is_disjoint(&names(before, true))
}

fn has_api(user: &&Json) -> bool {
    user["permissions"].as_array().into_iter().flatten().any(|one| one["action"] == "api")
}

/// The name, password, networks and API permission of each entry that has a password and whose name may use the API.
/// The name's other entries count because a guess stored in one could be compared with a copy of the real password.
fn api_logins(shared: &SharedConfig) -> BTreeSet<([String; 3], bool)> {
    let users = shared.global.users().into_iter().flat_map(UserList::records);
    let has_password = |user: &&Json| !normalized(&user["pass"]).is_null();
    let with_api = users.clone().filter(has_api).filter(has_password);
    let names: BTreeSet<_> = with_api.map(|user| user["user"].as_str()).collect();
    let logins = users.filter(|user| names.contains(&user["user"].as_str())).filter(has_password);
    logins
        .map(|user| (["user", "pass", "ips"].map(|field| normalized(&user[field]).to_string()), has_api(&user)))
        .collect()
}

fn changes(table: &KeyTable, prefix: &str, sides: [&KeyValues; 2], inherited: Option<&KeyValues>) -> Vec<String> {
    // Such a source creates a file, or switches a camera of the node's machine on.
    let is_local = |source: &str| source.starts_with("unix") || source == LOCAL_CAMERA;
    let is_local_source = |key: &str, value: &Json| key == "source" && value.as_str().is_some_and(is_local);
    let protected = sides.into_iter().flatten().filter(|(key, value)| is_protected(key) || is_local_source(key, value));
    let keys: BTreeSet<&String> = protected.map(|(key, _)| key).collect();
    let in_effect = |side: &KeyValues, key: &str| {
        let set = side.get(key).or_else(|| inherited?.get(key)).cloned();
        normalized(&set.or_else(|| default_value(table, key).as_ref().map(json::of)).unwrap_or_default())
    };
    let written = keys.into_iter().filter(|key| sides[0].get(*key) != sides[1].get(*key));
    let changed = written.filter(|key| in_effect(sides[0], key) != in_effect(sides[1], key));
    changed.map(|key| format!("{prefix}{key}")).collect()
}

/// Removes empty fields, because the API shows fields that a file omits.
pub(crate) fn normalized(value: &Json) -> Json {
    match value {
        Json::String(text) if text.is_empty() => Json::Null,
        Json::Array(items) if items.is_empty() => Json::Null,
        Json::Array(items) => items.iter().map(normalized).collect(),
        Json::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| (name.clone(), normalized(value)));
            fields.filter(|(_, value)| !value.is_null()).collect()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::Kind;
    use crate::testing::shared;

    #[test]
    fn file_and_command_keys_are_protected() {
        for key in GLOBAL.keys().chain(PATH.keys()).filter(|key| matches!(key.kind, Kind::Text | Kind::Texts)) {
            let doc = key.doc.to_lowercase();
            let mut words = doc.split(|c: char| !c.is_alphabetic());
            let is_sensitive = words.any(|word| ["file", "folder", "command"].contains(&word));
            assert!(!is_sensitive || is_protected(key.name), "name `{}` so that it is protected", key.name);
        }
    }

    #[test]
    fn only_api_users_are_protected() {
        let before = "authInternalUsers: [{user: a, pass: x, permissions: [{action: api}]}, \
            {user: c, pass: w, permissions: [{action: api }]}, {user: b, pass: y1, permissions: [{action: read}]}]";
        for (from, to, is_protected) in [
            ("y1", "z", false),
            ("api}", "read}", false),
            ("api", "read", true),
            ("user: b", "user: a", true),
            ("x", "z", true),
            ("x", "''", true),
            ("read", "api", true),
        ] {
            let changes = shared_changes(&shared(before), &shared(&before.replace(from, to)));
            assert_eq!(!changes.is_empty(), is_protected, "{from} to {to}");
        }
    }

    #[test]
    fn only_effective_values_are_compared() {
        let changed = |paths: &str| {
            let shared = |paths| shared(&format!("pathDefaults: {{runOnRead: x}}\npaths: {paths}"));
            shared_changes(&shared("{a: {}}"), &shared(paths)).join(" ")
        };
        assert_eq!(changed("{a: {runOnRead: x, runOnUnread: '', maxReaders: 1}, b: {}}"), "");
        assert_eq!(changed("{a: {runOnDemandCloseAfter: 1s, runOnDemandStartTimeout: 1s}}"), "");
        assert_eq!(changed("{a: {runOnRead: ''}}"), "paths.a.runOnRead");
        assert_eq!(changed("{b.c: {runOnReady: y}}"), "paths.b.c.runOnAvailable");
        assert_eq!(changed("{a: {forward: []}}"), "");
        assert_eq!(changed("{a: {forward: [{dest: 'rtmp://h/live#key'}]}}"), "paths.a.forward");
        assert_eq!(changed("{a: {source: 'unix+mpegts://a.sock'}}"), "paths.a.source");
        assert_eq!(changed("{a: {source: rpiCamera}}"), "paths.a.source");
    }
}
