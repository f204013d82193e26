//! Finds the backlog that a change makes expire, and the storages that it gives up, nests or cannot use.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use tokio::time::timeout_at;
use weft_config::upload::UploadTarget;
use weft_config::{ChangeEffect, EffectKind, Paths};
use weft_proto::id::PathName;

use super::Plan;
use super::query::PathStorages;
use crate::amount::PathAmounts;
use crate::archive::{ArchiveError, ArchiveScope, Gathered};
use crate::retention::memory::Tier;

/// This many fit into one query.
const PATHS_PER_QUERY: usize = 100;

/// An import may give each of many paths a storage of its own.
const STORAGES_TRIED_MAX: usize = 32;

impl Plan<'_> {
    pub(super) async fn upload_effects(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        [self.storage_effects(paths), self.expiring_backlog(paths).await].concat()
    }

    async fn expiring_backlog(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let now = self.retention.timekeeper.read().now();
        let expiring = paths.iter().filter_map(|path| {
            let after_micros = self.shortened(path, Tier::Storage)?;
            Some((path.to_string(), (storage_of(self.new, path)?.identity(), now - after_micros)))
        });
        let fate = "will be deleted without one if older than the new `recordUploadDeleteAfter`";
        let kind = EffectKind::FootageExpires;
        let storages: PathStorages = expiring.collect();
        if storages.is_empty() {
            return Vec::new();
        }
        let part_of = &|label: &str| -> Vec<_> {
            let scope = self.scope_of(label);
            storages.clone().into_iter().filter(|(path, _)| scope.contains(path)).collect()
        };
        let nodes = self.archive.nodes(ArchiveScope::Cluster, None);
        let answers = nodes.ask_until(self.deadline, |holder| async move {
            let mut amounts = Vec::new();
            for some in part_of(&holder.label).chunks(PATHS_PER_QUERY) {
                amounts.extend(
                    self.backlog_at(&holder, some.iter().cloned().collect()).await.ok_or(ArchiveError::NoAnswer)?,
                );
            }
            Ok(amounts)
        });
        let Gathered { found, missing } = answers.await;
        let mut backlog = PathAmounts::default();
        for (path, amount) in found.into_iter().flat_map(|(_, amounts)| amounts) {
            PathName::new(&path).iter().for_each(|path| backlog.add(path, amount));
        }
        let mut effects = Vec::from_iter(backlog.effect(kind, format!("{backlog} await an upload, and {fate}")));
        let nodes: Vec<_> = missing.into_iter().filter(|label| !part_of(label).is_empty()).collect();
        if !nodes.is_empty() {
            let text = format!("{} could not be asked; footage there that awaits an upload {fate}", nodes.join(", "));
            effects.push(ChangeEffect { nodes, ..ChangeEffect::new(kind, text) });
        }
        effects
    }

    /// Writes a file to each storage that the change introduces.
    pub(super) async fn try_new_storages(&self) -> Vec<ChangeEffect> {
        // An edge may use a storage through the core nodes.
        if !self.change.may_try_places || self.archive.cluster.is_edge() {
            return Vec::new();
        }
        let mut storages: BTreeSet<_> = match &self.named {
            Some(paths) => paths.iter().filter_map(|path| storage_of(self.new, path)).collect(),
            None => self.new.storages().collect(),
        };
        storages.retain(|storage| self.old.storages().all(|known| known != *storage));
        let trials = storages.into_iter().take(STORAGES_TRIED_MAX).map(|storage| async move {
            let trial = timeout_at(self.deadline, self.retention.buckets.try_out(storage.clone())).await;
            let cause = trial.unwrap_or_else(|_| Err("it does not respond".to_owned())).err()?;
            let text = format!(
                "the storage {storage} cannot be used, and a full disk will not wait for uploads to it: {cause}"
            );
            Some(ChangeEffect {
                key: Some("recordUploadPath".to_owned()),
                ..ChangeEffect::new(EffectKind::StorageFails, text)
            })
        });
        join_all(trials).await.into_iter().flatten().collect()
    }

    fn storage_effects(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let only_in = |one, other| -> BTreeSet<&UploadTarget> {
            let changed = paths.iter().filter(|path| storage_of(one, path) != storage_of(other, path));
            let mut storages: BTreeSet<_> = changed.filter_map(|path| storage_of(one, path)).collect();
            storages.retain(|storage| !Paths::storages(other).any(|known| known.identity() == storage.identity()));
            storages
        };
        let registry = self.retention.buckets.registry();
        let mut effects = Vec::new();
        for storage in only_in(self.old, self.new) {
            if registry.get(&storage.identity()).is_some_and(|known| known.was_reached) {
                let fate = "its recordings are still listed and still expire, until you run `weft recordings forget`";
                effects.push(ChangeEffect::new(
                    EffectKind::FootageLeft,
                    format!("no path names the storage {storage} any more; {fate}"),
                ));
            }
        }
        for storage in only_in(self.new, self.old) {
            if let Some(outer) =
                self.new.storages().find(|outer| storage.folder_in(outer).is_some_and(|it| !it.is_empty()))
            {
                let risk = "a path of one can hide a path of the other: choose a place beside it";
                effects.push(ChangeEffect::new(
                    EffectKind::FootageUnreachable,
                    format!("{storage} is inside the storage {outer}, so {risk}"),
                ));
            }
        }
        effects
    }
}

fn storage_of<'a>(paths: &'a Paths, path: &PathName) -> Option<&'a UploadTarget> {
    paths.record(path)?.1.upload()
}
