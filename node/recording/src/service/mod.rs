//! Owns the recording state of a node, and starts its tasks.

mod commands;
mod edge_requests;
mod missed_events;
mod responder;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix_rt::Arbiter;
use arc_swap::ArcSwap;
use prometheus::proto::MetricFamily;
use weft_base::query::QueryRouter;
use weft_cluster::DiskFaults;
use weft_cluster::fitness::Task;
use weft_cluster::membership::Cluster;
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_config::{ChangeEffect, EffectiveConfig};
use weft_problems::Problems;
use weft_proto::id::PathName;
use weft_serve::session::Services;

pub use self::commands::StorageCommandError;
use self::responder::Responder;
use crate::archive::{Archive, ArchiveError, ArchiveScope, EdgePaths, HolderKind};
use crate::backup::{CopyPlacer, ThisInstallation, Uploader};
use crate::bucket::Buckets;
use crate::evacuation::Evacuations;
use crate::local::{EventLog, EventStore, LocalFiles, LocalHolder};
use crate::metrics::RecordMetrics;
use crate::problems::{self, ProblemChange, RecordingProblem};
use crate::retention::{DiskStatus, PlannedChange, Retention};
use crate::status::{RecorderStatus, RecordingStatus, StatusReporter};
use crate::write::{Recorders, SavedEvents, WriteContext, report_unwritable};

/// The pause between two audits of the index.
const AUDIT_EVERY: Duration = Duration::from_secs(60);

const CHECK_FOLDERS_EVERY: Duration = Duration::from_secs(5);

/// Records this node's publishers, and keeps, uploads and serves its files.
pub struct Recording {
    archive: Archive,
    retention: Arc<Retention>,
    status: StatusReporter,
    evacuations: Arc<Evacuations>,
    /// The base to which other nodes' plans are applied.
    effective: ArcSwap<EffectiveConfig>,
}

impl Recording {
    /// Starts all tasks. Call it on the control thread, after the fabric's relays have started.
    pub fn start(
        services: &Services,
        cluster: &Cluster,
        problems: Arc<Problems>,
        effective: &EffectiveConfig,
    ) -> Arc<Self> {
        let Services { config, data_folder, fabric, hooks, .. } = services;
        let thread = Arbiter::new().handle();
        let metrics = Arc::new(RecordMetrics::new());
        let files = Arc::new(LocalFiles::load(config.clone(), data_folder, problems));
        let installation = ThisInstallation { files: files.clone(), fabric: fabric.clone(), cluster: cluster.clone() };
        let buckets = Arc::new(Buckets::load(Arc::new(installation), files.clone()));
        let context = Arc::new(WriteContext::new(files.clone(), metrics.clone(), hooks.clone()));
        let archive = Archive {
            local: LocalHolder::new(files.clone()),
            buckets: buckets.clone(),
            recorders: Recorders::start(services, context.clone(), thread.clone()),
            fabric: fabric.clone(),
            cluster: cluster.clone(),
            hooks: hooks.clone(),
            events: EventLog::new(data_folder),
            event_store: Arc::new(EventStore::new(data_folder)),
            saved_events: Arc::new(SavedEvents::load(data_folder)),
            damage: Arc::default(),
            edge_paths: Arc::new(EdgePaths::load(data_folder)),
        };
        for (path, start) in archive.running_events() {
            archive.resume_event(&path, start);
        }
        let retention = Arc::new(Retention::load(files.clone(), buckets, metrics));
        retention.set_revision(effective.revision);
        let status = StatusReporter::new(archive.clone(), retention.clone());
        let evacuations = Arc::new(Evacuations::new(archive.clone(), retention.clone()));
        let changes = retention.storages_changed.subscribe();
        let recording = Arc::new(Self {
            archive: archive.clone(),
            retention: retention.clone(),
            status,
            evacuations,
            effective: ArcSwap::from_pointee(effective.clone()),
        });
        fabric.set_answers(Arc::new(Responder(recording.clone())));
        let cluster = cluster.clone();
        let watched = recording.clone();
        thread.spawn_fn(move || {
            spawn_local(archive.buckets.clone().keep_registry(cluster.clone()));
            spawn_local(archive.clone().observe_edges());
            if !cluster.suits(Task::ManageFootage) {
                return;
            }
            if cluster.identity().is_some() {
                spawn_local(report_unwritable(context.clone(), cluster.clone()));
                spawn_local(watched.clone().fetch_missed_events());
            }
            spawn_local(retention.clone().keep_time(cluster.clone()));
            spawn_local(retention.clone().keep_disks(cluster.clone()));
            spawn_local(retention.clone().keep_storages(cluster));
            spawn_local(retention.clone().free_space(context.space_requests.clone()));
            spawn_local(archive.clone().keep_events());
            spawn_local(archive.saved_events.clone().keep_saved());
            spawn_local(async move { watched.status.watch_disks(&context).await });
            spawn_local(CopyPlacer::new(archive.clone()).run());
            spawn_local(Uploader::new(archive, retention).run(changes));
            spawn_local(repeat(files.clone(), AUDIT_EVERY, |files| files.index.audit()));
            spawn_local(files.clone().save_gaps());
            spawn_local(files.clone().report_gaps());
            spawn_local(repeat(files, CHECK_FOLDERS_EVERY, LocalFiles::check_folders));
        });
        recording
    }

    /// The recordings of all nodes.
    pub const fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Saves the footage of nodes that are retired.
    pub const fn evacuations(&self) -> &Arc<Evacuations> {
        &self.evacuations
    }

    /// Applies the current configuration.
    pub fn reconfigure(&self, effective: &EffectiveConfig) {
        // This registers the storages, even if the next change follows at once.
        self.archive.buckets.registry();
        self.retention.note_removed(&effective.removed_paths);
        let earlier = self.effective.swap(Arc::new(effective.clone()));
        self.retention.set_revision(effective.revision);
        self.archive.follow_renames(&earlier.config.paths);
        self.archive.recorders.reconfigure();
        self.retention.storages_changed.send_replace(());
    }

    /// Lets injected faults delay the writes of recorders too.
    pub fn follow_faults(&self, faults: DiskFaults) {
        self.archive.recorders.context.faults.get_or_init(|| faults);
    }

    /// Completes all open segments at shutdown.
    pub async fn finish(&self) {
        self.archive.recorders.finish().await;
    }

    /// Lists the effects of a change on footage.
    pub async fn plan(&self, change: &PlannedChange<'_>) -> Vec<ChangeEffect> {
        self.retention.plan(&self.archive, change).await
    }

    /// Responds to the queries of other nodes.
    pub fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        self.archive.buckets.add_queries(router, &self.archive.cluster);
        let recording = self.clone();
        self.retention.add_queries(router, move || recording.effective.load_full());
        self.evacuations.add_queries(router);
        self.archive.add_event_store_queries(router);
        self.archive.add_gap_queries(router);
        self.archive.add_message_queries(router);
        Archive::add_protection_queries(router);
        self.add_command_queries(router);
        self.add_event_queries(router);
    }

    /// Makes all nodes delete the held footage of one path, or of all. Returns the labels of those that did not answer.
    pub async fn release(&self, path: Option<&PathName>) -> Result<BTreeSet<String>, ArchiveError> {
        let nodes = self.archive.nodes(ArchiveScope::Cluster, path);
        let answers = nodes.ask(|holder| async move {
            if let HolderKind::Node(node) = &holder.kind {
                return node.release(path.cloned()).await;
            }
            self.retention.release(path);
            Ok(())
        });
        Ok(answers.await?.missing)
    }

    /// The present and earlier second storages as JSON, for a backup. `None` if there are none.
    pub fn storage_registry(&self) -> Option<Vec<u8>> {
        serde_json::to_vec(&Some(self.archive.buckets.registry()).filter(|registry| !registry.0.is_empty())?).ok()
    }

    /// The state of all recordings.
    pub async fn status(&self, scope: ArchiveScope) -> Result<RecordingStatus, ArchiveError> {
        self.status.gather(scope).await
    }

    /// The disk on which this node would record a path, which need not exist yet. Blocks.
    pub fn disk_for(&self, path: &PathName) -> Option<DiskStatus> {
        DiskStatus::of_path(path, self.archive.config().record(path))
    }

    /// Whether a path is being recorded, if its publisher is on this node or it has none. `None` if it need not be.
    pub fn recorder(&self, path: &PathName) -> Option<RecorderStatus> {
        let status = self.status.recorder(&self.archive.config(), path);
        (!matches!(status.state.as_str(), "off" | "unconfigured")).then_some(status)
    }

    /// This node's problems, the most urgent first.
    pub fn problems(&self) -> Vec<RecordingProblem> {
        problems::current(&self.retention.files.problems)
    }

    /// The latest beginnings and ends of this node's problems, oldest first.
    pub fn problem_changes(&self) -> Vec<ProblemChange> {
        problems::changes(&self.retention.files.problems)
    }

    /// Returns the current values of the metrics.
    pub fn metrics(&self) -> Vec<MetricFamily> {
        self.archive.recorders.context.metrics.gather(&self.retention.files.problems)
    }

    /// Returns the least free space of any disk that is being recorded to, and the number of recordings that have
    /// stopped for lack of space.
    pub fn disk_status(&self) -> (Option<u64>, usize) {
        self.archive.recorders.context.readings.summary()
    }
}

/// Runs a blocking job until the node stops.
async fn repeat(files: Arc<LocalFiles>, pause: Duration, job: fn(&LocalFiles)) {
    loop {
        tokio::time::sleep(pause).await;
        let files = files.clone();
        // A panic has been logged.
        let _ = spawn_blocking(move || job(&files)).await;
    }
}
