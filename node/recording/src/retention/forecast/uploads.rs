//! Finds the uploads that a change stops, and the storages that it hides.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use weft_cluster::ownership::PathScope;
use weft_config::upload::UploadTarget;
use weft_config::{ChangeEffect, EffectKind, Paths};
use weft_proto::id::PathName;

use super::Forecast;
use super::query::PathStorages;
use crate::amount::{PathAmounts, name_paths};
use crate::archive::{ArchiveError, ArchiveScope};

/// This many fit into one query.
const PATHS_PER_QUERY: usize = 100;

impl Forecast<'_> {
    pub(super) async fn upload_effects(&self, paths: &BTreeSet<PathName>) -> Vec<ChangeEffect> {
        let stopped =
            paths.iter().filter_map(|path| Some((path.clone(), self.lost_storage(path)?.identity()))).collect();
        [self.storage_effects(paths), self.backlog_effects(stopped).await].concat()
    }

    /// The storage of a path that will have none.
    pub(super) fn lost_storage(&self, path: &PathName) -> Option<&UploadTarget> {
        if storage_of(self.new, path).is_some() { None } else { storage_of(self.old, path) }
    }

    async fn backlog_effects(&self, stopped: BTreeMap<PathName, String>) -> Vec<ChangeEffect> {
        let storages: Vec<_> = stopped.iter().map(|(path, storage)| (path.to_string(), storage.clone())).collect();
        let only = if stopped.len() == 1 { stopped.keys().next() } else { None };
        let mut backlog = PathAmounts::default();
        let mut missing = BTreeSet::new();
        for some in storages.chunks(PATHS_PER_QUERY) {
            let nodes = self.archive.nodes(ArchiveScope::Cluster, only);
            let answers = nodes.ask_until(self.deadline, |holder| async move {
                let stopped = self.stopped_at(&holder.label, some);
                if stopped.is_empty() {
                    return Ok(BTreeMap::new());
                }
                self.backlog_at(&holder, stopped).await.ok_or(ArchiveError::NoAnswer)
            });
            let answers = answers.await;
            missing.extend(answers.missing.into_iter().filter(|label| !self.stopped_at(label, some).is_empty()));
            for (path, amount) in answers.found.into_iter().flat_map(|(_, amounts)| amounts) {
                PathName::new(&path).iter().for_each(|path| backlog.add(path, amount));
            }
            if tokio::time::Instant::now() >= self.deadline {
                break;
            }
        }
        let text = format!("{backlog} await their upload, and are no longer uploaded");
        let mut effects = Vec::from_iter(backlog.effect(EffectKind::UploadStopped, text));
        if !missing.is_empty() {
            let nodes = Vec::from_iter(missing);
            let text = format!(
                "{} could not be asked; footage of {} that awaits its upload there is no longer uploaded",
                nodes.join(", "),
                name_paths(stopped.keys())
            );
            effects.push(ChangeEffect { nodes, ..ChangeEffect::new(EffectKind::UploadStopped, text) });
        }
        effects
    }

    /// A node finishes its uploads to a storage that it still has for another path.
    fn stopped_at(&self, label: &str, storages: &[(String, String)]) -> PathStorages {
        let state = self.archive.cluster.state().read();
        let node = state.members().iter().find(|(_, member)| member.facts.name == label);
        let scope = node.map_or(PathScope::all(), |(node, _)| state.scope(node)).clone();
        drop(state);
        let is_used = |storage: &str| self.new.storages_in(&scope).any(|it| it.identity() == storage);
        storages.iter().filter(|(path, storage)| scope.contains(path) && !is_used(storage)).cloned().collect()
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
