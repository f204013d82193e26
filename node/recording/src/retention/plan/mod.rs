//! Tells whoever changes the configuration what becomes of the footage, on all nodes and in the storages.
//!
//! | File | Job |
//! |---|---|
//! | `disks` | Tries the change on one node |
//! | `expiry` | Gathers the footage that is deleted or held, and the forecasts |
//! | `uploads` | Finds the backlog that expires, and the storages that are given up or do not work |
//! | `query` | Asks other nodes, and responds to them |

mod disks;
mod expiry;
mod query;
mod uploads;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use tokio::time::{Instant, timeout_at};
use weft_cluster::ownership::PathScope;
use weft_config::record::{KeySource, RecordConfig};
use weft_config::{ChangeEffect, Config, EffectKind, NamedFootage, Paths, RecordingChange};
use weft_proto::id::PathName;

use super::Retention;
use super::memory::{RetentionSetting, Tier};
use crate::archive::{Archive, ArchiveScope};

/// The answer waits no longer than this, and then says what has been counted so far.
const PLAN_TIMEOUT: Duration = Duration::from_secs(3);

/// For more paths, it is cheaper to list all that have footage.
const PATHS_AT_ONCE: usize = 8;

/// A change of the configuration that is about to be made, or has just been.
pub struct PlannedChange<'a> {
    /// The configuration before it.
    pub old: &'a Config,
    /// The configuration after it.
    pub new: Arc<Config>,
    /// The difference between the two.
    pub keys: RecordingChange,
    /// Whether new folders and storages may be accessed. A caller who may not set them must not learn about them.
    pub may_try_places: bool,
}

/// One change, while its effects are gathered.
struct Plan<'a> {
    retention: &'a Arc<Retention>,
    archive: &'a Archive,
    change: &'a PlannedChange<'a>,
    old: &'a Paths,
    new: &'a Paths,
    /// See [`named_paths`].
    named: Option<BTreeSet<PathName>>,
    deadline: Instant,
}

impl Retention {
    /// Lists the effects on footage.
    pub(crate) async fn plan(self: &Arc<Self>, archive: &Archive, change: &PlannedChange<'_>) -> Vec<ChangeEffect> {
        if change.keys.is_empty() {
            return Vec::new();
        }
        let old = &change.old.paths;
        let new = &change.new.paths;
        let named = named_paths(&change.keys, [old, new]);
        let plan = Plan { retention: self, archive, change, old, new, named, deadline: Instant::now() + PLAN_TIMEOUT };
        let footage = async { if plan.concerns_footage() { plan.footage_effects().await } else { Vec::new() } };
        let (footage, (paths, storages)) = join(footage, join(plan.path_effects(), plan.try_new_storages())).await;
        [footage, paths, storages].concat()
    }
}

impl Plan<'_> {
    /// A path that neither records nor deletes costs no request.
    fn concerns_footage(&self) -> bool {
        let is_active = |(_, record): (&str, &RecordConfig)| {
            record.needs_recorder(false)
                || record.deletes_oldest
                || record.delete_after.or(record.upload_delete_after).is_some()
        };
        self.named.as_ref().is_none_or(|paths| paths.iter().filter_map(|path| self.new.record(path)).any(is_active))
    }

    async fn path_effects(&self) -> Vec<ChangeEffect> {
        let (recorded, uploads) = match &self.named {
            Some(paths) if paths.len() <= PATHS_AT_ONCE => {
                join(self.recorded_among(paths), self.upload_effects(paths)).await
            }
            None if has_same_retention(self.old, self.new) => return Vec::new(),
            named => {
                let mut recorded = self.recorded_paths().await;
                recorded.retain(|path| named.as_ref().is_none_or(|named| named.contains(path)));
                let uploads = self.upload_effects(&recorded).await;
                (recorded, uploads)
            }
        };
        [self.name_effects(&recorded), uploads].concat()
    }

    /// The name that a path had before the change.
    fn old_name<'a>(&'a self, path: &'a PathName) -> &'a PathName {
        self.new.former_names(path).find(|name| self.old.has_name(name)).unwrap_or(path)
    }

    /// The new retention of a path, if somebody has shortened it.
    fn shortened(&self, path: &PathName, tier: Tier) -> Option<i64> {
        let old = RetentionSetting::of(self.old, self.old_name(path), tier)?;
        let new = RetentionSetting::of(self.new, path, tier)?;
        let is_shortened =
            new.effective_micros() < old.effective_micros() && old.is_replaced_on_purpose(&new, path, self.new);
        is_shortened.then_some(new.after_micros)
    }

    /// The entries for which a holder that cannot be asked should be expected to delete footage.
    fn shortened_entries(&self, tier: Tier) -> Vec<&str> {
        if let Some(paths) = &self.named {
            return paths.iter().filter(|path| self.shortened(path, tier).is_some()).map(PathName::as_str).collect();
        }
        let retention = |record: &RecordConfig| match tier {
            Tier::Disk => (record.delete_after.unwrap_or(Duration::MAX), record.delete_after_source),
            Tier::Storage => (record.upload_delete_after.unwrap_or(Duration::MAX), record.upload_delete_after_source),
        };
        let is_shortened = |(entry, new): &(&str, &RecordConfig)| {
            let (after, source) = retention(new);
            self.old.record_of_entry(entry).map_or(source == KeySource::Entry, |old| after < retention(old).0)
        };
        self.new.records().filter(is_shortened).map(|(entry, _)| entry).collect()
    }

    fn scope_of(&self, label: &str) -> PathScope {
        let state = self.archive.cluster.state().read();
        let node = state.members().iter().find(|(_, member)| member.facts.name == label);
        node.map_or(PathScope::all(), |(node, _)| state.scope(node)).clone()
    }

    /// All paths that have footage.
    async fn recorded_paths(&self) -> BTreeSet<PathName> {
        let holders = self.archive.holders(ArchiveScope::Cluster, None);
        // Half of the time remains for those that respond.
        let answers = holders.ask_until(self.deadline - PLAN_TIMEOUT / 2, |holder| async move { holder.paths().await });
        answers.await.found.into_iter().flat_map(|(_, paths)| paths).collect()
    }

    /// Finds the added and removed paths that have footage. A path without any sign of recording costs no request.
    async fn recorded_among(&self, paths: &BTreeSet<PathName>) -> BTreeSet<PathName> {
        let may_have_footage = |path: &PathName| {
            [self.old, self.new].iter().filter_map(|paths| paths.record(path)).any(|(_, record)| record.enabled)
                || !self.retention.remembered(path).is_empty()
        };
        let now = self.retention.timekeeper.read().now();
        let mut searches = Vec::new();
        for path in paths {
            if self.old.has_name(path) == self.new.has_name(path) || !may_have_footage(path) {
                continue;
            }
            for NamedFootage { name, dates } in self.footage_that_changes_hands(path) {
                searches.push(async move {
                    let starts = dates.start..dates.end.min(now);
                    let first = self.archive.listed(ArchiveScope::Cluster, &name, &starts, 1);
                    let (first, _) = timeout_at(self.deadline, first).await.ok()?.ok()?.found;
                    (!first.is_empty()).then(|| path.clone())
                });
            }
        }
        join_all(searches).await.into_iter().flatten().collect()
    }

    /// The footage that a removed path leaves, or that an added one gains from another camera.
    fn footage_that_changes_hands(&self, path: &PathName) -> Vec<NamedFootage> {
        if self.old.has_name(path) {
            return self.old.footage_of(path);
        }
        let old_name = self.old_name(path);
        let mut all = self.new.footage_of(path);
        all.retain(|it| it.name == *path && (old_name == path || self.old.camera_of(path, it.dates.start) != old_name));
        all
    }

    /// Footage keeps its name, whatever happens to the entry.
    fn name_effects(&self, recorded: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let Self { old, new, .. } = self;
        let left =
            recorded.iter().filter(|path| new.record(path).is_none() || old.has_name(path) && !new.has_name(path));
        let (mut renamed, left): (Vec<_>, Vec<_>) = left.partition(|path| new.renamed_to(path).is_some());
        renamed.retain(|path| old.has_name(path));
        let renamed = ChangeEffect::on_paths(EffectKind::FootageLeft, renamed, |names| {
            format!("the recordings under {names} stay in their folder, and belong to the renamed path")
        });
        let left = ChangeEffect::on_paths(EffectKind::FootageLeft, left, |names| {
            format!("the recordings of {names} keep their name and the retention that they had")
        });
        let inherited = recorded.iter().filter(|path| new.has_name(path) && !old.has_name(path));
        let inherited = ChangeEffect::on_paths(EffectKind::FootageInherited, inherited, |names| {
            format!("there are earlier recordings under {names}; whoever may play back the new path can play them too")
        });
        [renamed, left, inherited].into_iter().flatten().collect()
    }
}

/// Whether all paths have the same retention and the same storage under both configurations.
pub(super) fn has_same_retention(one: &Paths, other: &Paths) -> bool {
    let is_same = |one: &RecordConfig, other: &RecordConfig| {
        (one.delete_after, one.delete_after_source, one.upload())
            == (other.delete_after, other.delete_after_source, other.upload())
            && (one.upload_delete_after, one.upload_delete_after_source)
                == (other.upload_delete_after, other.upload_delete_after_source)
    };
    let mut others = other.records();
    one.records()
        .all(|(name, one)| others.next().is_some_and(|(other_name, other)| name == other_name && is_same(one, other)))
        && others.next().is_none()
}

/// The paths that a change concerns, or `None` if it changes the defaults or a pattern.
fn named_paths(change: &RecordingChange, sides: [&Paths; 2]) -> Option<BTreeSet<PathName>> {
    let named = |entry| PathName::new(entry).ok().filter(|name| sides.iter().any(|paths| paths.has_name(name)));
    change.entries()?.map(named).collect()
}
