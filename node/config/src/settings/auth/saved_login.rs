//! Saved logins: a token stands for an internal user until it is revoked, or that user's name or password changes.
//!
//! As with links, the record holds only a hash of the token.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_base::clock::rfc3339;

use super::UserConfig;
use super::link::{hash, maker_tag};
use crate::limits::{LOGINS_MAX, LOGINS_PER_USER_MAX};
use crate::syntax::error::EditError;

/// A token has this prefix and 32 hexadecimal digits.
const TOKEN_PREFIX: &str = "weftlogin";

/// The record of a saved login.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedLogin {
    /// The hash of its token.
    pub id: Uuid,
    /// The name of its user.
    pub user: String,
    /// The device that has it.
    pub note: String,
    /// When it was made, in RFC 3339.
    pub created: String,
    /// A tag for each entry of `authInternalUsers` that the password has matched, separated by spaces.
    secret: String,
}

/// A change of the saved logins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LoginEdit {
    /// Adds a login.
    Add(Box<SavedLogin>),
    /// Removes a login.
    Revoke(Uuid),
}

impl SavedLogin {
    /// Creates a login and its token, for a client that has proved the password of these entries.
    pub fn new(user: &str, entries: &[UserConfig], note: String, now: SystemTime) -> (Self, String) {
        let token = format!("{TOKEN_PREFIX}{}", Uuid::new_v4().simple());
        let id = hash(&token);
        let mut tags: Vec<_> = entries.iter().map(|entry| maker_tag(id, entry)).collect();
        tags.dedup();
        (Self { id, user: user.to_owned(), note, created: rfc3339(now), secret: tags.join(" ") }, token)
    }

    /// The id of a token's login; `None` if the text is no such token.
    pub fn id_of(token: &str) -> Option<Uuid> {
        (token.strip_prefix(TOKEN_PREFIX)?.len() == 32).then(|| hash(token))
    }

    /// Whether it stands for this entry, with its present password.
    pub fn is_of(&self, user: &UserConfig) -> bool {
        // The name comes first, because hashing for each user would be slow.
        user.name.plain().is_none_or(|name| name == self.user) && self.secret.contains(&maker_tag(self.id, user))
    }
}

impl LoginEdit {
    /// A summary for the history.
    pub(crate) fn what(&self) -> String {
        match self {
            Self::Add(login) => format!("save login {}", login.id),
            Self::Revoke(id) => format!("revoke login {id}"),
        }
    }

    pub(crate) fn apply(&self, logins: &mut Vec<SavedLogin>) -> Result<(), EditError> {
        match self {
            Self::Add(login) => {
                logins.retain(|known| known.id != login.id);
                let own = logins.iter().filter(|known| known.user == login.user).count();
                if logins.len() >= LOGINS_MAX || own >= LOGINS_PER_USER_MAX {
                    return Err(EditError::Invalid(format!(
                        "there can be {LOGINS_MAX} saved logins, and {LOGINS_PER_USER_MAX} for each user: revoke some"
                    )));
                }
                logins.push((**login).clone());
            }
            Self::Revoke(id) => logins.retain(|login| login.id != *id),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_user_cannot_take_all_places() {
        let mut logins = Vec::new();
        let mut add = |user| {
            let (login, _) = SavedLogin::new(user, &[], String::new(), SystemTime::UNIX_EPOCH);
            LoginEdit::Add(Box::new(login)).apply(&mut logins).is_ok()
        };
        assert!((0..LOGINS_PER_USER_MAX).all(|_| add("guard")));
        assert!(!add("guard") && add("owner"));
    }
}
