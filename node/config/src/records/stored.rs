//! The stored form of the records: six top-level keys among the settings, as since 0.3.0 and 0.4.0.

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::Records;
use crate::keys::global_keys::GlobalKeys;
use crate::keys::json;
use crate::keys::{Key, RECORD_KEYS, RecordKeys};
use crate::settings::auth::AccessLink;

impl Records {
    /// Takes the records out of stored top-level keys. An entry that cannot be read is dropped, which grants nothing.
    pub fn take_from(global: &mut GlobalKeys) -> Self {
        let global = global.others_mut();
        let mut take = |key: &Key| match global.remove(key.name) {
            Some(Json::Array(entries)) => entries,
            _ => Vec::new(),
        };
        let id_pair = |pair: &Json| {
            let (derived, original) = pair.as_str()?.split_once('=')?;
            Some((derived.parse().ok()?, original.parse().ok()?))
        };
        let RecordKeys { links, logins, notes, user_ids, former_paths, renames } = &RECORD_KEYS;
        // 0.5.0 skips the entries of this key that it cannot read, but would warn of another key.
        let names = take(renames);
        Self {
            links: take(links).iter().filter_map(AccessLink::parse).collect(),
            logins: take(logins).iter().flat_map(Deserialize::deserialize).collect(),
            protections: take(notes).iter().flat_map(Deserialize::deserialize).collect(),
            user_ids: take(user_ids).iter().filter_map(id_pair).collect(),
            former_paths: take(former_paths).iter().flat_map(Deserialize::deserialize).collect(),
            renames: names.iter().flat_map(Deserialize::deserialize).collect(),
            past_names: names.iter().flat_map(Deserialize::deserialize).collect(),
            removed: names.iter().flat_map(Deserialize::deserialize).collect(),
        }
    }

    /// Adds the records to top-level keys that are about to be stored. In edits, an empty list of links keeps those of a
    /// file from returning with a downgrade.
    pub(crate) fn store_in(&self, global: &mut GlobalKeys, are_edits: bool) {
        let hides_file = |key: &Key| are_edits && key.name == RECORD_KEYS.links.name;
        let mut lists = self.lists();
        if let [.., (_, Json::Array(names))] = &mut lists {
            names.extend(self.past_names.iter().map(|past| json!(past)));
            names.extend(self.removed.iter().map(|camera| json!(camera)));
        }
        let used = lists.into_iter().filter(|(key, list)| !list[0].is_null() || hides_file(key));
        global.extend(used.map(|(key, list)| (key.name.to_owned(), list)));
    }

    /// The keys as GET shows them, without secrets.
    pub fn shown(&self) -> impl Iterator<Item = (String, Json)> + use<> {
        self.lists().into_iter().map(|(key, list)| (key.name.to_owned(), json::shown(&key.kind, &list)))
    }

    fn lists(&self) -> [(&'static Key, Json); 6] {
        let RecordKeys { links, logins, notes, user_ids, former_paths, renames } = &RECORD_KEYS;
        [
            (links, self.links.iter().map(AccessLink::record).collect()),
            (logins, json!(self.logins)),
            (notes, json!(self.protections)),
            (user_ids, self.user_ids.iter().map(|(derived, original)| format!("{derived}={original}")).collect()),
            (former_paths, json!(self.former_paths)),
            (renames, json!(self.renames)),
        ]
    }
}
