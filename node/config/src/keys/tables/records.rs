//! The top-level keys under which records are stored and shown. They are not settings: files and requests may have
//! them, without effect.

use crate::keys::Kind::{Records, Texts};
use crate::keys::{Key, key};

/// A key for each kind of record.
pub struct RecordKeys {
    pub(crate) links: Key,
    pub(crate) logins: Key,
    pub(crate) notes: Key,
    pub(crate) user_ids: Key,
    pub(crate) former_paths: Key,
    pub(crate) renames: Key,
}

/// The keys of the records.
pub static RECORD_KEYS: RecordKeys = RecordKeys {
    links: key(
        "authLinks",
        Records(&["id", "action", "path", "expires", "user", "note", "secret"]),
        "[]",
        "The links that expire.",
    ),
    logins: key(
        "authLogins",
        Records(&["id", "user", "note", "created", "secret"]),
        "[]",
        "The browsers that stay logged in.",
    ),
    notes: key(
        "protectionNotes",
        Records(&["path", "start", "end", "note"]),
        "[]",
        "The protected intervals, with their notes.",
    ),
    user_ids: key("internalUserIDs", Texts, "[]", "Keeps the ids of the users that the API has changed."),
    former_paths: key(
        "formerPaths",
        Texts,
        "[]",
        "Old names of paths, whose permissions for playback end when they are used again.",
    ),
    renames: key(
        "renamedPaths",
        Records(&["from", "to"]),
        "[]",
        "Earlier names of paths, by which Weft finds their older footage.",
    ),
};

impl RecordKeys {
    /// All of them.
    pub const fn all(&self) -> [&Key; 6] {
        [&self.links, &self.logins, &self.notes, &self.user_ids, &self.former_paths, &self.renames]
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.all().iter().any(|key| key.name == name)
    }
}
