//! Links that expire: each grants one action on one path to whoever has its token.
//!
//! The record of a link holds a hash of each token as its id. So any node can check a token, even an edge without its
//! uplink, while only a change of the configuration can make one.

use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde_json::{Value as Json, json};
use uuid::Uuid;
use weft_base::clock::{from_unix_micros, rfc3339};
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;

use super::{Access, AccessRule, Action, AuthConfig, StoredSecret, UserConfig};
use crate::limits::{LINKS_MAX, LINKS_PER_USER_MAX};
use crate::syntax::error::EditError;

/// A token has this prefix and 32 hexadecimal digits, so that no protocol needs to escape it.
const TOKEN_PREFIX: &str = "weftlink";

/// The expiry of a stream key, in seconds of Unix time: the year 9000, which every release can store.
const NEVER: Duration = Duration::from_secs(221_845_392_000);

/// The start of the user of a link's sessions.
const USER_PREFIX: &str = "link-";

/// The record of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessLink {
    /// The hash of its token.
    pub id: Uuid,
    /// `read`, `playback` or `publish`.
    pub action: Action,
    /// The only path that it opens.
    pub path: PathName,
    /// When it ends.
    pub expires: SystemTime,
    /// The name of its maker, if known.
    pub user: String,
    /// What it is for.
    pub note: String,
    /// Ties it to its maker's entry of `authInternalUsers`. Empty if the maker has none.
    maker: String,
}

/// A change of the links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LinkEdit {
    /// Adds a link, and drops those that have ended by this time. A stream key replaces that of its path.
    Add(#[serde(skip)] Box<AccessLink>, SystemTime),
    /// Removes a link.
    Revoke(Uuid),
}

impl AccessLink {
    /// Creates a link and its token. With a `maker`, it ends when that user's password or permission changes.
    pub fn new(action: Action, path: PathName, expires: SystemTime, maker: Option<&UserConfig>) -> (Self, String) {
        let token = format!("{TOKEN_PREFIX}{}", Uuid::new_v4().simple());
        let id = hash(&token);
        let maker = maker.map(|user| maker_tag(id, user)).unwrap_or_default();
        (Self { id, action, path, expires, user: String::new(), note: String::new(), maker }, token)
    }

    /// Creates a link to publish that never expires. It has no maker, so a new password does not stop every encoder.
    pub fn stream_key(path: PathName) -> (Self, String) {
        Self::new(Action::Publish, path, SystemTime::UNIX_EPOCH + NEVER, None)
    }

    /// Whether [`Self::stream_key`] has made it.
    pub fn is_stream_key(&self) -> bool {
        self.expires == SystemTime::UNIX_EPOCH + NEVER
    }

    /// The user that lists and hooks show for the sessions of the link with this id.
    pub fn session_user(id: Uuid) -> String {
        format!("{USER_PREFIX}{:08x}", id.as_fields().0)
    }

    /// The id of a token's link; `None` if the text is no such token.
    pub fn id_of(token: &str) -> Option<Uuid> {
        token.strip_prefix(TOKEN_PREFIX).filter(|digits| digits.len() == 32).map(|_| hash(token))
    }

    /// Whether this is the access that it grants until it expires.
    pub fn allows(&self, access: &Access<'_>) -> bool {
        self.action == access.action && access.path == Some(&self.path)
    }

    /// Zero once it has expired.
    pub fn time_left(&self) -> Duration {
        self.expires.duration_since(SystemTime::now()).unwrap_or_default()
    }

    /// Whether this user has made it, with the present password.
    pub fn is_made_by(&self, user: &UserConfig) -> bool {
        self.maker == maker_tag(self.id, user)
    }

    pub(crate) fn parse(record: &Json) -> Option<Self> {
        let text = |field: &str| record[field].as_str().unwrap_or_default().to_owned();
        Some(Self {
            id: text("id").parse().ok()?,
            action: Action::from_name(&text("action")).filter(|action| action.is_linkable())?,
            path: PathName::new(&text("path")).ok()?,
            expires: from_unix_micros(parse_iso8601(&text("expires"))?.unix_micros()),
            user: text("user"),
            note: text("note"),
            maker: text("secret"),
        })
    }

    /// Whether its maker could still make it. An administrator can also pass on what is `anonymous` or bound to an address.
    pub(crate) fn is_upheld(&self, auth: &AuthConfig) -> bool {
        // The name comes first, because hashing for each user would be slow.
        let is_maker =
            |user: &&UserConfig| user.name.plain().is_none_or(|name| name == self.user) && self.is_made_by(user);
        let entries = || auth.users().iter().filter(is_maker);
        let permits =
            |rule: &AccessRule| rule.permissions.iter().any(|one| one.action == self.action && one.covers(&self.path));
        self.maker.is_empty()
            || entries().any(|user| user.may_share(self.action, &self.path))
            || entries().any(|user| user.rule.mentions(Action::Api))
                && entries().map(|user| &user.rule).chain(&auth.anonymous).any(permits)
    }

    /// The link without anything about its maker.
    pub(crate) fn anonymous(self) -> Self {
        Self { user: String::new(), note: String::new(), maker: String::new(), ..self }
    }

    pub(crate) fn record(&self) -> Json {
        let Self { id, action, path, expires, user, note, maker } = self;
        json!({
            "id": id, "action": action.as_str(), "path": path.as_str(), "expires": rfc3339(*expires),
            "user": user, "note": note, "secret": maker,
        })
    }
}

impl AuthConfig {
    /// The note of the link whose sessions have this user. It is empty for other users.
    pub fn link_note(&self, user: &str) -> &str {
        let Some(Ok(start)) = user.strip_prefix(USER_PREFIX).map(|digits| u32::from_str_radix(digits, 16)) else {
            return "";
        };
        self.links.iter().find(|link| link.id.as_fields().0 == start).map_or("", |link| &link.note)
    }
}

impl LinkEdit {
    /// A summary for the history.
    pub(crate) fn what(&self) -> String {
        match self {
            Self::Add(link, _) if link.is_stream_key() => format!("make a stream key for {}", link.path),
            Self::Add(link, _) => format!("add a link to {} {}", link.action.as_str(), link.path),
            Self::Revoke(id) => format!("revoke link {id}"),
        }
    }

    pub(crate) fn apply(&self, links: &mut Vec<AccessLink>) -> Result<(), EditError> {
        match self {
            Self::Add(link, now) => {
                links.retain(|known| known.expires > *now && known.id != link.id);
                if link.is_stream_key() {
                    links.retain(|known| !known.is_stream_key() || known.path != link.path);
                }
                let own = links.iter().filter(|known| !link.maker.is_empty() && known.user == link.user).count();
                if links.len() >= LINKS_MAX || own >= LINKS_PER_USER_MAX {
                    return Err(EditError::Invalid(format!(
                        "there can be {LINKS_MAX} links, and {LINKS_PER_USER_MAX} for each user: revoke some"
                    )));
                }
                links.push((**link).clone());
            }
            Self::Revoke(id) => links.retain(|link| link.id != *id),
        }
        Ok(())
    }
}

pub(super) fn hash(text: &str) -> Uuid {
    Uuid::from_bytes(StoredSecret::sha256(text).first_chunk().copied().unwrap_or_default())
}

/// It would allow guessing the password, so it is stored as a secret.
pub(super) fn maker_tag(id: Uuid, user: &UserConfig) -> String {
    hash(&format!("{id} {}", user.revision)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUARD: &str = "authInternalUsers: [{user: guard, pass: x, permissions: [{action: read, path: door}]}]";

    fn add(links: &mut Vec<AccessLink>, now: u64) -> Result<(), EditError> {
        let auth = AuthConfig::from_yaml(GUARD);
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(now);
        let door = PathName::new("door").unwrap();
        let (link, token) = AccessLink::new(Action::Read, door, now + Duration::from_secs(60), auth.users().first());
        assert_eq!(AccessLink::id_of(&token), Some(link.id));
        LinkEdit::Add(Box::new(AccessLink { user: "guard".into(), ..link }), now).apply(links)
    }

    #[test]
    fn link_ends_with_its_makers_permission() {
        let mut links = Vec::new();
        add(&mut links, 0).unwrap();
        for (from, to, remains) in [
            ("path: door", "path: '~^do'", true),
            ("action: read", "action: api", false),
            ("}]}]", "}, {action: api}], ips: [10.0.0.1]}]", true),
            ("permissions:", "permissions: [{action: api}]}, {user: any, permissions:", true),
            ("pass: x", "pass: y", false),
            ("path: door", "path: yard", false),
            ("pass: x", "pass: x, ips: [10.0.0.1]", false),
        ] {
            assert_eq!(links[0].is_upheld(&AuthConfig::from_yaml(&GUARD.replace(from, to))), remains, "{to}");
        }
    }

    #[test]
    fn expired_links_free_their_places() {
        let mut links = Vec::new();
        (0..LINKS_PER_USER_MAX).for_each(|_| add(&mut links, 0).unwrap());
        assert!(add(&mut links, 59).is_err());
        add(&mut links, 60).unwrap();
        assert_eq!(links.len(), 1);
    }
}
