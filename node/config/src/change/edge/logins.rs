//! The users that an edge gets. It has slow salted hashes of their passwords, and none of those that open the API.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use argon2::{Argon2, PasswordHasher as _};
use serde_json::Value as Json;

use super::{EdgeProjection, text, with_field};
use crate::keys::edge_profile::{AT_CORE, REHASHED};
use crate::keys::shared::KeyValues;
use crate::settings::auth::{Action, StoredSecret};
use crate::settings::paths::may_concern;

/// The cache starts over at this size.
const HASHES_MAX: usize = 1 << 18;

/// The hashes that a core node has computed for its edges, by salt and password.
#[derive(Default)]
pub struct PasswordHashes(Mutex<HashMap<[[u8; 32]; 2], String>>);

impl PasswordHashes {
    fn get(&self, salt: [u8; 32], digest: [u8; 32]) -> Option<String> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(hash) = known.get(&[salt, digest]) {
            return Some(hash.clone());
        }
        if known.len() >= HASHES_MAX {
            known.clear();
        }
        let hash = Argon2::default().hash_password_with_salt(&digest, &salt[..16]).ok()?.to_string();
        Some(known.entry([salt, digest]).or_insert(hash).clone())
    }
}

impl EdgeProjection<'_> {
    /// Returns `None` if the users have no effect.
    pub(super) fn users(&self) -> Option<Json> {
        let is_first = self.shared.global.others().get("authInternalUsersFirst").is_some_and(|value| value == true);
        let user = |record: &Json| {
            let relevant = self.with_relevant_permissions(record)?;
            let (name, password) = (text(&record["user"]), text(&record["pass"]));
            (name == "any" || !self.site.scope.is_empty())
                .then(|| with_field(&relevant, "pass", self.password(name, password).into()))
        };
        (self.is_internal() || is_first).then(|| self.records().filter_map(user).collect())
    }

    /// Returns a user or role without the permissions for other sites, or `None` if none is left.
    pub(super) fn with_relevant_permissions(&self, record: &Json) -> Option<Json> {
        let relevant: Vec<_> = permissions(record).filter(|it| self.is_relevant(it)).cloned().collect();
        (!relevant.is_empty()).then(|| with_field(record, "permissions", relevant.into()))
    }

    /// Whether a permission may apply on the edge.
    pub(super) fn is_relevant(&self, permission: &Json) -> bool {
        let has_path = Action::from_name(text(&permission["action"])).is_some_and(Action::has_path);
        let path = text(&permission["path"]);
        path.is_empty() || !has_path || self.site.scope.may_overlap(path)
    }

    /// Returns what the edge stores in place of a password.
    pub(super) fn password(&self, user: &str, password: &str) -> String {
        let at_core = || format!("{AT_CORE}{}", self.tag(&["password", user, password]));
        let stored = StoredSecret::parse(password).ok();
        let mut api_users = self.records().filter(|record| permissions(record).any(|it| it["action"] == "api"));
        let is_same = |record: &Json| {
            let theirs = text(&record["pass"]);
            record["user"] == user
                || theirs == password
                || digest(theirs).is_some_and(|it| Some(it) == digest(password))
        };
        match stored {
            _ if password.is_empty() => String::new(),
            _ if api_users.any(is_same) => at_core(),
            Some(StoredSecret::Argon2(_)) => password.to_owned(),
            _ => {
                let salt = StoredSecret::sha256(&format!("weft edge salt\0{}\0{user}", self.salt));
                let hash = digest(password).and_then(|digest| self.hashes.get(salt, digest));
                hash.map_or_else(at_core, |hash| format!("{REHASHED}argon2:{hash}"))
            }
        }
    }

    /// Whether the core nodes have the plain names and passwords that a challenge needs.
    pub(super) fn accepts_proofs(&self) -> bool {
        let is_plain = |value: &Json| StoredSecret::parse(text(value)).is_ok_and(|secret| secret.plain().is_some());
        let has_plain_keys = |keys: &KeyValues| {
            ["publishUser", "publishPass", "readUser", "readPass"].iter().filter_map(|key| keys.get(*key)).all(is_plain)
        };
        let mut entries = self.shared.paths.iter().filter(|(name, _)| may_concern(&self.site.scope, name));
        self.is_internal()
            && self.records().all(|record| is_plain(&record["user"]) && is_plain(&record["pass"]))
            && has_plain_keys(&self.shared.path_defaults)
            && entries.all(|(_, keys)| has_plain_keys(&keys.values()))
    }

    fn is_internal(&self) -> bool {
        self.shared.global.others().get("authMethod").is_none_or(|method| method == "internal")
    }

    fn records(&self) -> impl Iterator<Item = &Json> {
        self.shared.global.users().into_iter().flat_map(|users| users.records())
    }
}

fn permissions(user: &Json) -> impl Iterator<Item = &Json> {
    user["permissions"].as_array().into_iter().flatten()
}

/// The SHA-256 of a password that is stored plain or as that.
fn digest(password: &str) -> Option<[u8; 32]> {
    match StoredSecret::parse(password).ok()? {
        StoredSecret::Plain(_, digest) | StoredSecret::Sha256(digest) => Some(digest),
        _ => None,
    }
}
