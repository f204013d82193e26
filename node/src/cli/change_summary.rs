//! Summarizes in one sentence what an import or a rollback adds, changes and removes.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use super::table::some;

/// Counts derived from the API's list of differences.
#[derive(Default)]
pub(super) struct ChangeSummary {
    added_paths: Vec<String>,
    removed_paths: Vec<String>,
    added_users: Vec<String>,
    removed_users: Vec<String>,
    /// Keys that are added, changed and removed, other than those of added and removed paths.
    keys: [usize; 3],
}

impl ChangeSummary {
    pub(super) fn of(differences: &Value) -> Self {
        let mut summary = Self::default();
        // Sorted by key, so a path comes before its keys.
        let mut whole_paths = BTreeSet::new();
        for difference in differences.as_array().into_iter().flatten() {
            let (key, from, to) =
                (difference["key"].as_str().unwrap_or_default(), &difference["from"], &difference["to"]);
            if let Some(path) = key.strip_prefix("paths.").filter(|_| from.is_object() || to.is_object()) {
                let list = if to.is_null() { &mut summary.removed_paths } else { &mut summary.added_paths };
                list.push(path.to_owned());
                whole_paths.insert(key);
            } else if key.rsplit_once('.').is_none_or(|(parent, _)| !whole_paths.contains(parent)) {
                summary.keys[usize::from(!from.is_null()) + usize::from(to.is_null())] += 1;
            }
            if key == "authInternalUsers" {
                summary.added_users = user_names(to).difference(&user_names(from)).cloned().collect();
                summary.removed_users = user_names(from).difference(&user_names(to)).cloned().collect();
            }
        }
        summary
    }

    pub(super) fn removes_something(&self) -> bool {
        !self.removed_paths.is_empty() || !self.removed_users.is_empty() || self.keys[2] > 0
    }
}

impl fmt::Display for ChangeSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named =
            |names: &[String], noun| count(names.len(), noun).map(|count| format!("{count} ({})", some(names, 60)));
        let [added, changed, removed] = self.keys.map(|keys| count(keys, "setting"));
        let clause = |verb: &str, parts: &[Option<String>]| {
            let parts: Vec<_> = parts.iter().flatten().cloned().collect();
            format!("{verb} {}", if parts.is_empty() { "nothing".to_owned() } else { parts.join(" and ") })
        };
        let adds = clause("adds", &[named(&self.added_paths, "path"), named(&self.added_users, "user"), added]);
        let removes =
            clause("removes", &[named(&self.removed_paths, "path"), named(&self.removed_users, "user"), removed]);
        write!(f, "{adds}; {}; {removes}", clause("changes", &[changed]))
    }
}

fn count(count: usize, noun: &str) -> Option<String> {
    (count > 0).then(|| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }))
}

fn user_names(users: &Value) -> BTreeSet<String> {
    users.as_array().into_iter().flatten().filter_map(|user| user["user"].as_str()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn counts_paths_users_and_settings() {
        let summary = ChangeSummary::of(&json!([
            {"key": "authInternalUsers", "from": [{"user": "ann"}, {"user": "bob"}], "to": [{"user": "bob"}, {"user": "cat"}]},
            {"key": "paths.a.b", "from": {}, "to": null},
            {"key": "paths.a.b.source", "from": "rtsp://a/b", "to": null},
            {"key": "paths.door", "from": {}, "to": null},
            {"key": "paths.kept.record", "from": true, "to": null},
            {"key": "paths.new", "from": null, "to": {}},
        ]));
        let expected = "adds 1 path (new) and 1 user (cat); changes 1 setting; removes 2 paths (a.b, door) and 1 user (ann) and 1 setting";
        assert_eq!((summary.to_string().as_str(), summary.removes_something()), (expected, true));
        assert!(!ChangeSummary::of(&json!([{"key": "hlsVariant", "from": null, "to": "fmp4"}])).removes_something());
    }
}
