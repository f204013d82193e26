//! An import that keeps the paths, users and settings that its file does not mention.

use serde_json::Value as Json;

use super::effective::ImportedConfig;
use super::users::{self, USERS, name_of};
use crate::keys::catch_all::ALL_OTHERS;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::keys::stored_keys::StoredKeys;

impl ImportedConfig {
    /// Returns `current` with the keys that the file sets.
    pub fn merged_into(&self, current: &SharedConfig) -> SharedConfig {
        let mut merged = current.clone();
        merged.global.extend(self.shared.global.clone());
        if let Some(Json::Array(listed)) = self.shared.global.get(USERS) {
            merged.global.insert(USERS.to_owned(), Json::Array(merge_users(&current.global, listed)));
        }
        merged.path_defaults.extend(self.shared.path_defaults.clone());
        for (name, keys) in &self.shared.paths {
            if self.has_implicit_path && name == ALL_OTHERS {
                continue;
            }
            let mut values = current.paths.get(name).map(StoredKeys::values).unwrap_or_default();
            values.extend(keys.values());
            merged.paths.insert_mut(name.clone(), StoredKeys::of(&values));
        }
        merged
    }
}

/// Replaces users by name. Anonymous access is never kept, because a list of users is expected to end it.
fn merge_users(current: &KeyValues, listed: &[Json]) -> Vec<Json> {
    let mut merged = users::stored(current);
    merged.retain(|user| name_of(user) != "any" && listed.iter().all(|new| name_of(new) != name_of(user)));
    merged.extend_from_slice(listed);
    merged
}

#[cfg(test)]
mod tests {
    use crate::import;

    #[track_caller]
    fn assert_merges(current: &str, file: &str, expected: &str) {
        let [current, file, expected] = [current, file, expected].map(|text| import("weft.yml", text).unwrap());
        assert_eq!(file.merged_into(&current.shared), expected.shared);
    }

    fn user_list(logins: &[(&str, &str)]) -> String {
        let entries: Vec<String> = logins
            .iter()
            .map(|(name, pass)| format!("{{user: {name}, pass: '{pass}', permissions: [{{action: read}}]}}"))
            .collect();
        format!("authInternalUsers: [{}]", entries.join(", "))
    }

    #[test]
    fn paths_are_merged_by_key() {
        assert_merges(
            "paths: {door: {maxReaders: 1, record: yes}, yard: {}}",
            "paths: {door: {maxReaders: 2}, till: {}}",
            "paths: {door: {maxReaders: 2, record: yes}, till: {}, yard: {}}",
        );
    }

    #[test]
    fn silent_file_opens_nothing() {
        let closed = user_list(&[("ann", "old")]) + "\npaths: {door: {}}";
        assert_merges(&closed, "logLevel: debug", &closed);
    }

    #[test]
    fn listed_users_end_anonymous_access() {
        assert_merges(
            &user_list(&[("any", ""), ("ann", "old"), ("bob", "old")]),
            &user_list(&[("ann", "new")]),
            &user_list(&[("bob", "old"), ("ann", "new")]),
        );
    }
}
