//! Builds this node's report about its recordings, and merges the reports of all nodes.
//!
//! Reports are exchanged as JSON. Every field has a default, so that releases can add fields.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use weft_base::clock::{from_unix_micros, rfc3339, rfc3339_millis};
use weft_cluster::ownership::PathScope;
use weft_cluster::task::spawn_blocking;
use weft_config::Config;
use weft_config::record::RecordConfig;
use weft_problems::ProblemCode;
use weft_proto::id::PathName;

use super::cached::Cached;
use super::inventory::{DiskInventory, FootageCount, StorageInventory};
use super::{DiskStatus, PathFootage, RecorderStatus, RecordingStatus, StorageStatus};
use crate::amount::{Amount, PathAmounts};
use crate::archive::{Archive, ArchiveError, ArchiveScope, HolderKind};
use crate::bucket::{Bucket, Claim};
use crate::problems::{self, RecordingProblem};
use crate::retention::Retention;

/// The disks are counted for at most this fraction of the time.
const DISK_COUNT_SHARE: u32 = 50;

/// A storage is counted with at most one listing in this time, on average, and at least once in the longer one.
const LISTING_INTERVAL: Duration = Duration::from_secs(5);
const STORAGE_COUNT_LIFETIME_MAX: Duration = Duration::from_secs(6 * 3600);

/// Reports on the recordings of this node and of the cluster.
pub(crate) struct StatusReporter {
    archive: Archive,
    pub(super) retention: Arc<Retention>,
    disks: Cached<DiskInventory>,
    /// By the storage's identity.
    storages: Mutex<BTreeMap<String, Cached<StorageInventory>>>,
}

/// One node's contribution.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NodeRecordingReport {
    /// The paths whose publisher is on the node.
    recorders: BTreeMap<String, RecorderStatus>,
    /// `None` while the files are counted for the first time.
    inventory: Option<Arc<DiskInventory>>,
    held_on_disks: BTreeMap<String, Amount>,
    held_in_storages: BTreeMap<String, Amount>,
    problems: Vec<RecordingProblem>,
}

/// A path while the reports are merged.
#[derive(Default)]
struct MergedFootage {
    view: PathFootage,
    /// By the id of the folder, which nodes may share.
    folders: BTreeMap<String, FootageCount>,
    held: BTreeMap<String, Amount>,
    stored: FootageCount,
}

impl NodeRecordingReport {
    /// Leaves out all that does not concern the paths of a scope.
    pub(crate) fn within(mut self, scope: &PathScope) -> Self {
        self.recorders.retain(|path, _| scope.contains(path));
        self.held_on_disks.retain(|path, _| scope.contains(path));
        self.held_in_storages.retain(|path, _| scope.contains(path));
        let inventory = self.inventory.as_ref().map(|all| {
            let paths = all.paths.iter().filter(|(path, _)| scope.contains(path));
            Arc::new(DiskInventory {
                paths: paths.map(|(path, it)| (path.clone(), it.clone())).collect(),
                ..DiskInventory::default()
            })
        });
        Self { inventory, problems: Vec::new(), ..self }
    }
}

impl StatusReporter {
    pub(crate) fn new(archive: Archive, retention: Arc<Retention>) -> Self {
        Self { archive, retention, disks: Cached::default(), storages: Mutex::default() }
    }

    /// The state of a path's recorder, as far as this node knows it.
    pub(crate) fn recorder(&self, config: &Config, path: &PathName) -> RecorderStatus {
        let stop = self.archive.local.files.problems.get(ProblemCode::NotRecorded, path.as_str());
        let record = config.paths.record(path).map(|(_, record)| record);
        let (state, reason) = match (record, self.archive.recorders.has_event(path)) {
            _ if stop.is_some() => ("stopped", None),
            (None, _) => ("unconfigured", Some("the path is not configured")),
            (Some(record), Some(has_event)) if record.enabled || has_event => ("recording", None),
            (Some(record), _) if !expects_footage(record) => ("off", Some("the path has `record: no`")),
            (Some(_), Some(_)) => ("armed", Some("the path is recorded only during events")),
            (Some(_), None) => ("waiting", Some("the path has no publisher")),
        };
        let (cause, since) = stop.map(|stop| (stop.finding.cause, rfc3339_millis(stop.since))).unzip();
        RecorderStatus { state: state.to_owned(), reason: cause.or(reason.map(str::to_owned)), since }
    }

    /// Returns `None` while the files are counted for the first time.
    pub(super) async fn inventory(&self) -> Option<Arc<DiskInventory>> {
        let retention = self.retention.clone();
        let published = self.archive.recorders.published().into_iter().collect();
        let count = async move {
            let begun = Instant::now();
            (
                spawn_blocking(move || DiskInventory::count(&retention, published)).await.ok(),
                begun.elapsed() * DISK_COUNT_SHARE,
            )
        };
        self.disks.get(count).await
    }

    pub(crate) async fn local(&self) -> NodeRecordingReport {
        let inventory = self.inventory().await;
        let config = self.archive.config();
        let recorders = self
            .archive
            .recorders
            .published()
            .into_iter()
            .map(|path| (path.to_string(), self.recorder(&config, &path)));
        let by_name =
            |amounts: PathAmounts| amounts.0.into_iter().map(|(path, amount)| (path.to_string(), amount)).collect();
        let [held_on_disks, held_in_storages] = self.retention.held().map(by_name);
        NodeRecordingReport {
            recorders: recorders.filter(|(_, recorder)| recorder.state != "off").collect(),
            inventory,
            held_on_disks,
            held_in_storages,
            problems: problems::current(&self.archive.local.files.problems),
        }
    }

    pub(crate) async fn gather(&self, scope: ArchiveScope) -> Result<RecordingStatus, ArchiveError> {
        let config = self.archive.config();
        let nodes = self.archive.nodes(scope, None);
        let reports = nodes.ask(|holder| async move {
            match &holder.kind {
                HolderKind::Node(node) => {
                    serde_json::from_str(&node.status().await?).map_err(|_| ArchiveError::NoAnswer)
                }
                _ => Ok(self.local().await),
            }
        });
        let buckets = if scope == ArchiveScope::Cluster { self.archive.buckets.searched() } else { Vec::new() };
        let (reports, storages) = join(reports, join_all(buckets.iter().map(|bucket| self.storage(bucket)))).await;
        let mut reports = reports?;
        let mut status = RecordingStatus::default();
        let mut paths = BTreeMap::<String, MergedFootage>::new();
        for path in config.paths.names().filter(|path| expects_footage(config.record(path))) {
            paths.entry(path.to_string()).or_default();
        }
        let silent = reports.missing.clone();
        for (holder, report) in reports.found {
            reports.missing.extend(report.inventory.is_none().then(|| holder.label.clone()));
            report.merge_into(&holder.label, &mut status, &mut paths);
        }
        let is_counted = !storages.is_empty() && storages.iter().all(|(_, inventory)| inventory.is_some());
        for (bucket, (storage, inventory)) in buckets.iter().zip(storages) {
            let is_own =
                |path: &PathName| storage.state != "foreign" || config.record(path).upload() == Some(&bucket.target);
            for ((name, _), count) in inventory.iter().flat_map(|inventory| &inventory.paths) {
                // The count may be older than a rename.
                let camera = config.paths.camera_of(name, count.oldest_micros.unwrap_or_default());
                if is_own(camera) {
                    paths.entry(camera.to_string()).or_default().stored.add(*count);
                }
            }
            status.storages.push(storage);
        }
        status.paths =
            paths.into_iter().filter_map(|(name, path)| self.finish(&config, name, path, is_counted)).collect();
        for path in status.paths.iter_mut().filter(|path| !silent.is_empty() && path.recorder.state == "waiting") {
            if let Some(node) = self.possible_recorder(&path.name, &silent) {
                let reason = Some(format!("{node} does not answer, and may be recording it"));
                path.recorder = RecorderStatus { state: "unknown".to_owned(), reason, since: None };
            }
        }
        status.problems.sort_by_key(|problem| problem.severity);
        status.missing_nodes = reports.missing.into_iter().collect();
        Ok(status)
    }

    /// Finds the path's owner among these nodes, or an edge that is named as its source and so records it while cut off.
    fn possible_recorder(&self, path: &str, nodes: &BTreeSet<String>) -> Option<String> {
        let path = PathName::new(path).ok()?;
        let rule = self.archive.cluster.source_rule(&path);
        let state = self.archive.cluster.state().read();
        let owner = state.paths().get(&path).and_then(|record| record.owner_node());
        let may_record = |node| owner == Some(node) || state.is_edge(node) && rule.permits_path(&state, node, &path);
        let found =
            state.members().iter().find(|(node, member)| nodes.contains(&member.facts.name) && may_record(*node));
        found.map(|(_, member)| member.facts.name.clone())
    }

    async fn storage(&self, bucket: &Arc<Bucket>) -> (StorageStatus, Option<Arc<StorageInventory>>) {
        let location = bucket.target.identity();
        let cached = self.storages.lock().entry(location.clone()).or_default().clone();
        let counted = bucket.clone();
        let config = self.archive.config();
        let count = async move {
            let inventory = StorageInventory::count(&counted, &config.paths).await.ok();
            let listings = inventory.as_ref().map_or(1, |inventory| inventory.listings);
            (inventory, (LISTING_INTERVAL * listings).min(STORAGE_COUNT_LIFETIME_MAX))
        };
        let inventory = cached.get(count).await;
        let (state, error) = match bucket.check_up() {
            Err(error) => ("down", Some(error.to_string())),
            Ok(()) => (if bucket.last_claim() == Some(Claim::Foreign) { "foreign" } else { "ok" }, None),
        };
        let stored = inventory.as_ref().map(|inventory| inventory.paths.values().map(|count| count.all).sum());
        (
            StorageStatus { location, state: state.to_owned(), earlier: !bucket.is_configured(), error, stored },
            inventory,
        )
    }

    fn finish(&self, config: &Config, name: String, merged: MergedFootage, is_counted: bool) -> Option<PathFootage> {
        let MergedFootage { mut view, folders, held, stored } = merged;
        let path = PathName::new(&name).ok()?;
        if view.node.is_none() {
            view.recorder = self.recorder(config, &path);
        }
        let mut local = FootageCount::default();
        folders.into_values().for_each(|count| local.add(count));
        let oldest = local.oldest_micros.into_iter().chain(stored.oldest_micros).min();
        view.held += held.into_values().sum();
        Some(PathFootage {
            name,
            oldest: oldest.map(|micros| rfc3339(from_unix_micros(micros))),
            expires: local.expires_micros.filter(|at| *at != i64::MAX).map(|at| rfc3339(from_unix_micros(at))),
            retention_seconds: config.paths.record(&path).map(|(_, it)| it.delete_after.unwrap_or_default().as_secs()),
            local: local.all,
            stored: (is_counted || stored.all.segments > 0).then_some(stored.all),
            upload_backlog: local.upload_backlog,
            ..view
        })
    }
}

impl NodeRecordingReport {
    fn merge_into(self, node: &str, status: &mut RecordingStatus, paths: &mut BTreeMap<String, MergedFootage>) {
        for (name, recorder) in self.recorders {
            let view = &mut paths.entry(name).or_default().view;
            view.recorder = recorder;
            view.node = Some(node.to_owned());
        }
        let inventory = self.inventory.unwrap_or_default();
        let shared_id = |id: &String| if id.is_empty() { node.to_owned() } else { id.clone() };
        for (name, folders) in &inventory.paths {
            let path = paths.entry(name.clone()).or_default();
            for (id, count) in folders {
                let known = path.folders.entry(shared_id(id)).or_insert(*count);
                // A node does not know what another has uploaded from their folder until its next survey.
                let upload_backlog = std::cmp::min_by_key(known.upload_backlog, count.upload_backlog, |it| it.bytes);
                *known = FootageCount { upload_backlog, ..std::cmp::max_by_key(*known, *count, |it| it.all.bytes) };
            }
        }
        for (name, held) in self.held_on_disks {
            // The count may be older than a rename.
            let folders = inventory.paths.get(&name).or_else(|| inventory.paths.values().next());
            if let Some(id) = folders.and_then(|folders| folders.keys().next()) {
                paths.entry(name).or_default().held.insert(shared_id(id), held);
            }
        }
        for (name, held) in self.held_in_storages {
            paths.entry(name).or_default().view.held += held;
        }
        for problem in self.problems.iter().filter(|problem| problem.kind == ProblemCode::CopyMissing.name()) {
            paths.entry(problem.subject.clone()).or_default().view.missing_copies = 1;
        }
        status.disks.extend(inventory.disks.iter().map(|disk| DiskStatus { node: node.to_owned(), ..disk.clone() }));
        status.problems.extend(self.problems);
    }
}

/// Whether a path is set up to be recorded, all the time or during events.
const fn expects_footage(record: &RecordConfig) -> bool {
    record.enabled || !record.pre_roll.is_zero()
}
