//! Records which camera had a name until when. Footage keeps the name under which it was recorded, so this decides whose
//! it is. Times are Unix microseconds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_proto::id::PathName;

use super::Contents;
use super::renames::PathRename;
use crate::limits::{PAST_NAMES_MAX, RENAMES_MAX};
use crate::settings::cameras::{FormerCamera, NameHistory};
use crate::settings::paths::Paths;

/// A camera's first segment may be dated this much before its entry was added, by a burst or by another node's clock.
const BACKDATING_MICROS: i64 = 10_000_000;

/// A name that a camera has given up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PastName {
    /// The name.
    pub name: String,
    /// The camera's present name, or its last one.
    pub camera: String,
    /// Increases with each rename. It is zero if 0.5.0 made the rename.
    pub renamed_at: i64,
    /// The footage under the name is the camera's up to this date, back to that of the previous entry for the name.
    pub until: i64,
    /// The camera was removed, and another has taken over its last name and its footage.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_inherited: bool,
}

/// The title of a removed camera, whose footage may remain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RemovedCamera {
    pub(crate) removed: String,
    pub(crate) title: String,
}

/// New names by old ones. They take effect together, so two cameras can swap.
pub(crate) type NameChanges = BTreeMap<String, String>;

/// One edit, as far as it concerns the history.
pub(crate) struct HistoryUpdate<'a> {
    pub(crate) before: &'a Contents,
    /// The paths of `before`.
    pub(crate) paths: &'a Paths,
    pub(crate) now: i64,
}

impl HistoryUpdate<'_> {
    /// The renames that an import or a rollback to `target` implies.
    pub(crate) fn undone_renames(&self, after: &Contents, target: Option<&Contents>) -> NameChanges {
        let has = |name: &str| after.shared.paths.contains_key(name);
        let mut changes = NameChanges::new();
        if let Some(target) = target {
            let known = last_rename(&target.records.past_names);
            let later = self.before.records.past_names.iter().filter(|it| it.renamed_at > known && !it.is_inherited);
            for past in later {
                changes.entry(past.camera.clone()).or_insert_with(|| past.name.clone());
            }
        }
        for PathRename { from, to } in self.before.records.renames(&self.before.shared) {
            if has(&from) && !has(&to) {
                changes.entry(to).or_insert(from);
            }
        }
        changes.retain(|present, earlier| present != earlier && has(earlier));
        changes
    }

    /// Updates the records of `after`, whose `renames` must be up to date. `steps` are applied in order.
    pub(crate) fn apply(&self, after: &mut Contents, steps: &[NameChanges], is_rollback: bool) {
        self.close_ended_renames(after);
        let Contents { shared, records } = after;
        if !is_rollback {
            let is_taken = |name: &str| shared.paths.contains_key(name) && !self.before.shared.paths.contains_key(name);
            records.past_names.iter_mut().for_each(|past| past.is_inherited |= is_taken(&past.camera));
        }
        for changes in steps {
            let cameras = records.past_names.iter_mut().map(|past| &mut past.camera);
            for name in cameras.chain(records.protections.iter_mut().map(|protection| &mut protection.path)) {
                if let Some(new) = changes.get(name) {
                    name.clone_from(new);
                }
            }
            let renamed_at = self.now.max(last_rename(&records.past_names) + 1);
            for (name, camera) in changes.clone() {
                records.past_names.push(PastName { name, camera, renamed_at, until: self.now, is_inherited: false });
            }
        }
        records.past_names.drain(..records.past_names.len().saturating_sub(PAST_NAMES_MAX));
    }

    /// Keeps the titles of the `touched` paths that are gone, and not renamed.
    pub(crate) fn keep_titles<'a>(&self, after: &mut Contents, touched: impl Iterator<Item = &'a String>) {
        let Contents { shared, records } = after;
        for name in touched.filter(|name| !shared.paths.contains_key(*name)) {
            if records.renames.iter().all(|rename| rename.from != *name)
                && let Some(title) = self.before.shared.title(name)
            {
                records.removed.push(RemovedCamera { removed: name.clone(), title });
            }
        }
        records.removed.retain(|camera| !shared.paths.contains_key(&camera.removed));
        records.removed.drain(..records.removed.len().saturating_sub(RENAMES_MAX));
    }

    /// All footage under a former name is its camera's while nothing else uses the name. When that ends, a date takes over.
    fn close_ended_renames(&self, after: &mut Contents) {
        let records = &mut after.records;
        for PathRename { from, to } in self.before.records.renames(&self.before.shared) {
            if records.renames.iter().any(|rename| rename.from == from) {
                continue;
            }
            for protection in records.protections.iter_mut().filter(|protection| protection.path == from) {
                protection.path.clone_from(&to);
            }
            // An edge that was cut off has gone on recording under the old name.
            let until = self.now - BACKDATING_MICROS;
            let is_recorded = PathName::new(&from).is_ok_and(|name| self.paths.is_recorded(&name));
            match records.past_names.iter_mut().rfind(|past| past.name == from).filter(|past| past.camera == to) {
                Some(_) if is_recorded => {}
                Some(past) => past.until = past.until.max(until).max(past.until.midpoint(self.now)),
                None => {
                    let past = PastName { name: from, camera: to, renamed_at: 0, until, is_inherited: false };
                    records.past_names.push(past);
                }
            }
        }
    }
}

/// Parses the records about names.
pub(crate) fn name_history(renames: &[PathRename], past_names: &[PastName]) -> NameHistory {
    let mut past = BTreeMap::<_, Vec<_>>::new();
    for &PastName { ref name, ref camera, renamed_at, until, .. } in past_names {
        if let (Ok(name), Ok(camera)) = (PathName::new(name), PathName::new(camera)) {
            past.entry(name).or_default().push(FormerCamera { camera, renamed_at, until });
        }
    }
    NameHistory::new(renames.iter().filter_map(PathRename::names).collect(), past)
}

fn last_rename(names: &[PastName]) -> i64 {
    names.iter().map(|past| past.renamed_at).max().unwrap_or(0)
}
