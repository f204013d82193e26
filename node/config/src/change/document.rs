//! The replicated configuration: one document per revision, which is stored as one text or as items (`items.rs`).
//!
//! In a cluster a document is *whole*: it defines all shared settings. On a standalone node it holds *edits* that are
//! applied on top of the node's file, such as an added path or a changed key. Unknown fields are ignored, so that an
//! older node can read documents from a newer one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::names::clear_reused_names;
use super::user_merge::EditedUsers;
use super::users;
use crate::keys::global_keys::GlobalKeys;
use crate::keys::place::KeyPlace;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::keys::stored_keys::{self, PathMap, StoredKeys};
use crate::keys::{ADDED_IN, USERS};
use crate::records::{Contents, Records};

/// The content of one revision.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Document {
    /// This revision changes only records, and the history leaves it out. The cluster expects it as the first field.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub minor: bool,
    /// All shared settings, if the document is whole.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole: Option<SharedConfig>,
    /// The edits on top of the file, if the document is not whole.
    #[serde(skip_serializing_if = "Edits::is_empty")]
    pub edits: Edits,
    /// The records. Their stored form is among the top-level keys.
    #[serde(skip)]
    pub records: Records,
    /// The metadata of this revision. A minor one repeats that of the revision before it.
    pub write: RevisionInfo,
    /// The ids of the latest writes, ending with this one. Only a revision that was stored as a document has any.
    #[serde(skip_serializing_if = "VecDeque::is_empty")]
    pub recent: VecDeque<String>,
    /// The [`super::edit::Edit::fingerprint`] of those writes by id, where known. Stored documents may lack it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub fingerprints: BTreeMap<String, String>,
}

/// The time, author and summary of a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RevisionInfo {
    /// Microseconds since the Unix epoch, by the clock of the node that received the request.
    pub at_micros: i64,
    /// The label of that node.
    pub node: String,
    /// The user who made the request, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A summary of the request: `add path cam`, `import weft.yml`, `rollback to 12`.
    pub what: String,
    /// The dotted names of the changed keys, up to [`CHANGED_MAX`].
    pub changed: Vec<String>,
    /// The number of changed keys that are not listed.
    pub more: usize,
    /// Set if a cluster has chosen this revision when it formed. Read it with [`Self::formation`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub formed: Option<Formation>,
}

/// Whether a new cluster could choose among the files of all its nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Formation {
    /// All nodes were present.
    Complete,
    /// A node was absent.
    #[serde(other)]
    Incomplete,
}

impl Formation {
    /// The end of the revision's summary. Revisions stored before 0.5.0 are recognized by it, so it must not change.
    pub const fn remark(self) -> &'static str {
        match self {
            Self::Complete => " at formation",
            Self::Incomplete => ", with a node missing, at formation",
        }
    }
}

/// Edits on top of a file. A `null` value removes the file's setting.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Edits {
    /// Top-level keys.
    #[serde(skip_serializing_if = "GlobalKeys::is_empty")]
    pub global: GlobalKeys,
    /// `pathDefaults`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub path_defaults: KeyValues,
    /// Edited paths; `None` for a deleted path.
    #[serde(skip_serializing_if = "PathMap::is_empty")]
    pub paths: PathMap<Option<PathEdit>>,
    /// The users that do not follow the file. Without it, a list in `global` replaces all of the file's users.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<EditedUsers>,
    /// The configured paths that have links. Deleting one from the file ends them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub linked_paths: BTreeSet<String>,
}

/// The edits of one path.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PathEdit {
    /// The path was added, and does not come from the file.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub added: bool,
    /// Its keys.
    pub keys: StoredKeys,
}

/// The maximum number of changed keys listed in a revision.
const CHANGED_MAX: usize = 32;

impl RevisionInfo {
    /// Set if a cluster has chosen this revision when it formed.
    pub fn formation(&self) -> Option<Formation> {
        let of_earlier_release =
            || [Formation::Incomplete, Formation::Complete].into_iter().find(|it| self.what.ends_with(it.remark()));
        self.formed.or_else(of_earlier_release)
    }

    /// Lists the keys that the revision changes.
    pub(crate) fn listing(self, mut changed: Vec<String>) -> Self {
        let more = changed.len().saturating_sub(CHANGED_MAX);
        changed.truncate(CHANGED_MAX);
        Self { changed, more, ..self }
    }
}

impl Document {
    /// Parses a revision's text; `None` if it is unreadable.
    pub fn parse(text: &str) -> Option<Self> {
        let mut document: Self = serde_json::from_str(text).ok()?;
        document.records = Records::take_from(document.global_mut());
        Some(document)
    }

    /// Replaces an unreadable revision. That may have defined users, so all access is denied, regardless of the file.
    pub fn closed() -> Self {
        let global = [("authMethod".into(), "internal".into()), ("authInternalUsers".into(), Json::Array(Vec::new()))];
        Self { edits: Edits { global: global.into_iter().collect(), ..Edits::default() }, ..Self::default() }
    }

    /// Serializes the document.
    pub fn text(&self) -> String {
        let mut stored = self.clone();
        self.records.store_in(stored.global_mut(), self.whole.is_none());
        // Cannot fail: all map keys are strings.
        serde_json::to_string(&stored).unwrap_or_default()
    }

    fn global_mut(&mut self) -> &mut GlobalKeys {
        self.whole.as_mut().map_or(&mut self.edits.global, |whole| &mut whole.global)
    }

    /// The settings and records on a node with this file.
    pub fn over(&self, file: &SharedConfig) -> Contents {
        self.completed(file, || self.edits.over(file))
    }

    /// Like [`Self::over`], given the result for a document of the same kind that differs only in the `changed` paths
    /// and in keys outside `paths`.
    pub(crate) fn over_earlier(
        &self,
        file: &SharedConfig,
        earlier: &SharedConfig,
        changed: &BTreeSet<String>,
    ) -> Contents {
        self.completed(file, || {
            let names = || changed.iter().map(String::as_str);
            let (part, mut paths) = (self.edits.only(names()).over(&file.only(names())), earlier.paths.clone());
            stored_keys::splice(&mut paths, names(), &part.paths);
            SharedConfig { paths, ..part }
        })
    }

    fn completed(&self, file: &SharedConfig, edited: impl FnOnce() -> SharedConfig) -> Contents {
        let mut contents =
            Contents { shared: self.whole.clone().unwrap_or_else(edited), records: self.records.clone() };
        if self.whole.is_none() {
            self.edits.follow_access(&mut contents, file);
        }
        contents
    }

    /// Builds the next document, which puts `wanted` into effect. Of its paths, only the `touched` ones may be new.
    pub(crate) fn next(
        &self,
        (wanted, touched): (&Contents, &BTreeSet<String>),
        file: &SharedConfig,
        whole: bool,
        write: RevisionInfo,
    ) -> Self {
        let mut next = Self { records: wanted.records.clone(), ..self.clone() };
        let names = || touched.iter().map(String::as_str);
        // A whole document stays whole, so the last remaining node keeps its cluster's configuration.
        if whole || self.whole.is_some() {
            (next.whole, next.edits) = (Some(wanted.shared.clone()), Edits::default());
        } else {
            let part = Edits::between(&file.only(names()), &wanted.shared.only(names()));
            stored_keys::splice(&mut next.edits.paths, names(), &part.paths);
            next.edits = Edits { paths: next.edits.paths, ..part };
            next.edits.note_access(&self.edits, wanted, file);
        }
        let edited = |document: &Self| {
            let Edits { global, path_defaults, paths, .. } = document.edits.only(names());
            (
                document.whole.is_some(),
                global.keys().filter(|key| *key != USERS).map(str::to_owned).collect::<Vec<_>>(),
                path_defaults,
                paths,
            )
        };
        next.minor = write.changed.is_empty() && edited(&next) == edited(self);
        if !next.minor {
            next.write = write;
        }
        next
    }

    /// Whether this document, which follows `earlier`, has nothing new to store.
    pub fn repeats(&self, earlier: &Self) -> bool {
        let [ours, theirs] = [self, earlier].map(|it| (&it.records, it.edits.only([])));
        self.minor && ours == theirs
    }

    /// The ids and fingerprints of the latest requests. A fingerprint is empty if it is not known.
    pub fn requests(&self) -> impl Iterator<Item = (&str, &str)> {
        self.recent.iter().map(|id| (id.as_str(), self.fingerprints.get(id).map_or("", String::as_str)))
    }
}

impl Edits {
    /// Whether nothing was edited.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// A copy with only these paths.
    pub(crate) fn only<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let paths = stored_keys::only(&self.paths, names);
        Self { paths, ..self.clone() }
    }

    /// The edits that turn `file` into `wanted`.
    fn between(file: &SharedConfig, wanted: &SharedConfig) -> Self {
        let edit = |name: &str| {
            let keys = wanted.paths.get(name)?;
            Some(match file.paths.get(name) {
                None => PathEdit { added: true, keys: keys.clone() },
                Some(old) => PathEdit { added: false, keys: StoredKeys::of(&between(&old.values(), &keys.values())) },
            })
        };
        let paths = file.changed_paths(wanted).map(|name| (name.to_owned(), edit(name))).collect();
        Self {
            global: file.global.edits_to(&wanted.global),
            path_defaults: between(&file.path_defaults, &wanted.path_defaults),
            paths,
            ..Self::default()
        }
    }

    fn over(&self, file: &SharedConfig) -> SharedConfig {
        let mut shared = file.clone();
        shared.global = shared.global.with_edits(&self.global);
        apply_edits(&mut shared.path_defaults, &self.path_defaults);
        for (name, edit) in &self.paths {
            let keys = edit.as_ref().and_then(|edit| match file.paths.get(name) {
                Some(old) => {
                    let mut values = old.values();
                    apply_edits(&mut values, &edit.keys.values());
                    Some(StoredKeys::of(&values))
                }
                // Edits to a path that was removed from the file have no effect.
                None => edit.added.then(|| edit.keys.clone()),
            });
            stored_keys::set(&mut shared.paths, name, keys);
        }
        shared
    }

    /// Applies what the file has done to users and links since these edits were stored.
    fn follow_access(&self, contents: &mut Contents, file: &SharedConfig) {
        // This comes first, so that permissions which the file grants for the new path stay.
        // It fails only on users that this release cannot read, and then nobody is admitted.
        let _ = clear_reused_names(contents, |key| self.global.contains_key(key));
        let Contents { shared, records } = contents;
        if let Some(edited) = &self.users {
            shared.global.set_users(edited.merge(&users::stored(&shared.global), &file.global));
        }
        let is_deleted = |name: &str| self.linked_paths.contains(name) && !shared.paths.contains_key(name);
        records.links.retain(|link| !is_deleted(link.path.as_str()));
    }

    /// Records what [`Self::follow_access`] needs, for edits that follow `earlier` ones.
    fn note_access(&mut self, earlier: &Self, wanted: &Contents, file: &SharedConfig) {
        let linked = wanted.records.links.iter().map(|link| link.path.to_string());
        self.linked_paths = linked.filter(|name| wanted.shared.paths.contains_key(name)).collect();
        let Some(after) = wanted.shared.global.users() else { return };
        let has_list = self.global.contains_key(USERS);
        if !has_list && !earlier.global.contains_key(USERS) && earlier.users.is_none() {
            // The users still follow the file.
            return;
        }
        let list = users::stored(if earlier.global.contains_key(USERS) { &earlier.global } else { &file.global });
        let edited = earlier.users.clone().unwrap_or_else(|| EditedUsers::of_whole_list(&list, &file.global));
        let edited = edited.after_edit(&list, after, &file.global);
        if !edited.is_empty() || has_list {
            self.global.set_users(after.clone());
            self.users = Some(edited);
        }
    }

    /// The paths whose edits say more than is needed to get from `file` to what is in `effect`.
    pub(crate) fn agreed_paths(&self, file: &SharedConfig, effect: &SharedConfig) -> BTreeSet<String> {
        let may_agree = |name: &str, edit: &Option<PathEdit>| {
            file.paths.contains_key(name) || edit.as_ref().is_none_or(|edit| !edit.added)
        };
        let names = || self.paths.iter().filter(|(name, edit)| may_agree(name, edit)).map(|(name, _)| name.as_str());
        let needed = Self::between(&file.only(names()), &effect.only(names())).paths;
        let has_keys = |edit: &PathEdit| edit.keys.values().keys().any(|key| key != ADDED_IN);
        let says_more = |name: &&str| match (self.paths.get(*name), needed.get(*name)) {
            // An added path must outlive its entry in the file, until that agrees with all of it.
            (Some(Some(stored)), Some(Some(needed))) if stored.added && has_keys(needed) => false,
            (stored, needed) => stored != needed,
        };
        names().filter(says_more).map(str::to_owned).collect()
    }

    /// The edited settings, except those of paths that `file` lacks.
    pub(crate) fn places(&self, file: &SharedConfig) -> Vec<KeyPlace> {
        let follows_file = |key: &str| key == USERS && self.users.as_ref().is_some_and(EditedUsers::is_empty);
        let mut places: Vec<_> =
            self.global.keys().filter(|key| !follows_file(key)).map(|key| KeyPlace::Global(key.to_owned())).collect();
        places.extend(self.path_defaults.keys().cloned().map(KeyPlace::Defaults));
        for name in self.paths_in(file) {
            match self.paths.get(name) {
                Some(Some(edit)) => {
                    let keys = edit.keys.values().into_keys().filter(|key| key != ADDED_IN);
                    places.extend(keys.map(|key| KeyPlace::PathKey(name.clone(), key)));
                }
                Some(None) => places.push(KeyPlace::Path(name.clone())),
                None => {}
            }
        }
        places
    }

    /// The edited paths that `file` has too. Either side may have very many, so only the smaller one is walked.
    pub(crate) fn paths_in<'a>(&'a self, file: &'a SharedConfig) -> Vec<&'a String> {
        if self.paths.size() < file.paths.size() {
            self.paths.keys().filter(|name| file.paths.contains_key(*name)).collect()
        } else {
            file.paths.keys().filter(|name| self.paths.contains_key(*name)).collect()
        }
    }
}

fn between(file: &KeyValues, wanted: &KeyValues) -> KeyValues {
    let set = wanted.iter().filter(|(key, value)| file.get(*key) != Some(*value));
    let gone = file.keys().filter(|key| !wanted.contains_key(*key)).map(|key| (key.clone(), Json::Null));
    set.map(|(key, value)| (key.clone(), value.clone())).chain(gone).collect()
}

fn apply_edits(values: &mut KeyValues, edits: &KeyValues) {
    for (key, value) in edits {
        if value.is_null() {
            values.remove(key);
        } else {
            values.insert(key.clone(), value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shared(value: Json) -> SharedConfig {
        serde_json::from_value(value).unwrap()
    }

    fn file() -> SharedConfig {
        shared(json!({"pathDefaults": {"maxReaders": 3}, "paths": {"all_others": {}, "cam": {"source": "rtsp://a/b"}}}))
    }

    fn next(document: &Document, wanted: &SharedConfig, whole: bool) -> Document {
        let before = document.over(&file()).shared;
        let touched = before.changed_paths(wanted).map(str::to_owned).collect();
        document.next(
            (&Contents { shared: wanted.clone(), ..Contents::default() }, &touched),
            &file(),
            whole,
            RevisionInfo::default().listing(before.differing_keys(wanted)),
        )
    }

    #[test]
    fn edits_store_only_differences_from_file() {
        let wanted = shared(json!({
            "global": {"authMethod": "jwt"},
            "paths": {"cam": {"source": "rtsp://a/b", "maxReaders": 1}, "new": {"standby": true}}
        }));
        let document = next(&Document::default(), &wanted, false);
        let edits = serde_json::to_value(&document.edits).unwrap();
        assert_eq!(
            edits,
            json!({
                "global": {"authMethod": "jwt"},
                "pathDefaults": {"maxReaders": null},
                "paths": {
                    "all_others": null,
                    "cam": {"keys": {"maxReaders": 1}},
                    "new": {"added": true, "keys": {"standby": true}}
                }
            })
        );
        assert_eq!(document.over(&file()).shared, wanted);
        assert_eq!(
            document.write.changed,
            [
                "authMethod",
                "pathDefaults.maxReaders",
                "paths.all_others",
                "paths.cam.maxReaders",
                "paths.new",
                "paths.new.standby"
            ]
        );
        let back = Document::parse(&document.text()).unwrap();
        assert_eq!(back, document);
        // Later changes to the file still apply beneath the edits.
        let mut changed = file();
        changed.paths.insert_mut("cam".into(), StoredKeys::of(&[("source".into(), json!("rtsp://c/d"))].into()));
        assert_eq!(
            document.over(&changed).shared.paths["cam"],
            shared(json!({"paths": {"cam": {"source": "rtsp://c/d", "maxReaders": 1}}})).paths["cam"]
        );
        changed.paths.remove_mut("cam");
        assert!(!document.over(&changed).shared.paths.contains_key("cam"));
    }

    #[test]
    fn full_replacement_overrides_file() {
        let wanted = shared(json!({"paths": {"x": {}}}));
        let document = next(&Document::default(), &wanted, true);
        assert_eq!(document.over(&file()).shared, wanted);
        assert_eq!(next(&document, &file(), false).whole, Some(file()));
    }

    #[test]
    fn unknown_fields_are_ignored() {
        let document =
            Document::parse(r#"{"whole": {"paths": {}, "new": 1}, "write": {"node": "a"}, "more": 2}"#).unwrap();
        assert_eq!((document.whole.is_some(), document.write.node.as_str()), (true, "a"));
        assert_eq!(Document::parse("nothing of that kind"), None);
    }
}
