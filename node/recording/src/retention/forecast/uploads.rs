//! Finds the uploads that a change stops, and the storages that it hides.

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::future::join;
use weft_cluster::ownership::PathScope;
use weft_config::upload::UploadTarget;
use weft_config::{ChangeEffect, EffectKind, Paths};
use weft_proto::id::PathName;

use super::Forecast;
use super::outlook::RetentionChange;
use super::query::PathStorages;
use crate::amount::PathAmounts;
use crate::archive::{ArchiveError, ArchiveScope, Gathered};
use crate::retention::memory::Tier;

/// This many fit into one query.
const PATHS_PER_QUERY: usize = 100;

impl Forecast<'_> {
    pub(super) async fn upload_effects(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let (stopped, expiring) = join(self.stopped_uploads(paths), self.expiring_backlog(paths)).await;
        [self.storage_effects(paths), stopped, expiring].concat()
    }

    /// The storage of a path that will have none.
    pub(super) fn lost_storage(&self, path: &PathName) -> Option<&UploadTarget> {
        if storage_of(self.new, path).is_some() { None } else { storage_of(self.old, path) }
    }

    async fn stopped_uploads(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let lost =
            paths.iter().filter_map(|path| Some((path.to_string(), (self.lost_storage(path)?.identity(), i64::MAX))));
        // A node finishes its uploads to a storage that it still has for another path.
        let stops = |scope: &PathScope, storage: &str| self.new.storages_in(scope).all(|it| it.identity() != storage);
        self.backlog_effects(lost.collect(), stops, EffectKind::UploadStopped, "will no longer be uploaded").await
    }

    async fn expiring_backlog(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let now = self.retention.timekeeper.read().now();
        let expiring = paths.iter().filter_map(|path| {
            let change =
                RetentionChange::of(path, Tier::Storage, [self.old, self.new]).filter(RetentionChange::is_risky)?;
            Some((path.to_string(), (storage_of(self.new, path)?.identity(), now - change.new.after_micros)))
        });
        let fate = "will be deleted without one if older than the new `recordUploadDeleteAfter`";
        self.backlog_effects(expiring.collect(), |_, _| true, EffectKind::FootageExpires, fate).await
    }

    /// Counts the files that await an upload, on the nodes whose scope `is_affected` for a storage.
    async fn backlog_effects(
        &self,
        storages: PathStorages,
        is_affected: impl Fn(&PathScope, &str) -> bool,
        kind: EffectKind,
        fate: &str,
    ) -> Vec<ChangeEffect> {
        if storages.is_empty() {
            return Vec::new();
        }
        let part_of = &|label: &str| -> Vec<_> {
            let scope = self.scope_of(label);
            let mut affected: BTreeSet<_> = storages.values().map(|(storage, _)| storage).collect();
            affected.retain(|storage| is_affected(&scope, storage));
            storages
                .clone()
                .into_iter()
                .filter(|(path, (storage, _))| scope.contains(path) && affected.contains(storage))
                .collect()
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

    fn scope_of(&self, label: &str) -> PathScope {
        let state = self.archive.cluster.state().read();
        let node = state.members().iter().find(|(_, member)| member.facts.name == label);
        node.map_or(PathScope::all(), |(node, _)| state.scope(node)).clone()
    }

    fn storage_effects(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let only_in = |one, other| -> BTreeSet<&UploadTarget> {
            let changed = paths.iter().filter(|path| storage_of(one, path) != storage_of(other, path));
            let mut storages: BTreeSet<_> = changed.filter_map(|path| storage_of(one, path)).collect();
            storages.retain(|storage| !Paths::storages(other).any(|known| known.identity() == storage.identity()));
            storages
        };
        let mut texts = Vec::new();
        for storage in only_in(self.old, self.new) {
            texts.push(format!(
                "no path names the storage {storage} any more, so its recordings are neither listed nor deleted"
            ));
        }
        for storage in only_in(self.new, self.old) {
            if let Some(outer) = self.new.storages().find(|outer| is_inside(storage, outer)) {
                texts.push(format!("{storage} is inside the storage {outer}, whose recordings in that folder would be hidden: choose a place beside it"));
            }
        }
        texts.into_iter().map(|text| ChangeEffect::new(EffectKind::FootageUnreachable, text)).collect()
    }
}

fn storage_of<'a>(paths: &'a Paths, path: &PathName) -> Option<&'a UploadTarget> {
    paths.record(path)?.1.upload()
}

fn is_inside(inner: &UploadTarget, outer: &UploadTarget) -> bool {
    let is_below = |inner: &Path, outer: &Path| inner != outer && inner.starts_with(outer);
    match (inner, outer) {
        (UploadTarget::Folder(inner), UploadTarget::Folder(outer)) => is_below(inner, outer),
        (UploadTarget::Bucket(inner), UploadTarget::Bucket(outer)) => {
            inner.endpoint == outer.endpoint
                && inner.bucket == outer.bucket
                && is_below(inner.prefix.as_ref(), outer.prefix.as_ref())
        }
        _ => false,
    }
}
