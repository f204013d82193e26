//! Owns the recording state of a node, and starts its tasks.

mod edge_requests;
mod responder;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix_rt::Arbiter;
use futures_util::future::join_all;
use prometheus::proto::MetricFamily;
use tokio::sync::watch;
use weft_cluster::membership::Cluster;
use weft_config::{ChangeEffect, Paths};
use weft_proto::id::PathName;
use weft_serve::server::PeerResponder;
use weft_serve::session::Services;

use self::responder::Responder;
use crate::archive::{Archive, ArchiveError, ArchiveScope, HolderKind};
use crate::backup::{CopyPlacer, ThisInstallation, Uploader};
use crate::bucket::{Bucket, Buckets, Claim};
use crate::local::{LocalFiles, LocalHolder};
use crate::metrics::RecordMetrics;
use crate::problems::{ProblemChange, ProblemKind, Problems, RecordingProblem};
use crate::retention::Retention;
use crate::status::{RecorderStatus, RecordingStatus, StatusReporter};
use crate::write::{Recorders, WriteContext};

/// The pause between two audits of the index.
const AUDIT_EVERY: Duration = Duration::from_secs(60);

/// Records this node's publishers, and keeps, uploads and serves its files.
pub struct Recording {
    archive: Archive,
    retention: Arc<Retention>,
    status: StatusReporter,
    /// Makes the uploader survey the disks.
    reconfigured: watch::Sender<()>,
}

/// The reason why a second storage was not adopted.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// The request does not name one storage, or this node is an edge.
    #[error("{0}")]
    Refused(String),
    /// The storage cannot be written.
    #[error("cannot adopt the storage: {0}")]
    Failed(#[from] io::Error),
}

impl Recording {
    /// Starts all tasks. Call it on the control thread, after the fabric's relays have started. `revision` is that of
    /// the configuration.
    pub fn start(services: &Services, cluster: &Cluster, revision: u64) -> Arc<Self> {
        let Services { config, fabric, hooks, .. } = services;
        let data_dir = config.load().data_dir.clone();
        let thread = Arbiter::new().handle();
        let metrics = Arc::new(RecordMetrics::new());
        let problems = Arc::new(Problems::new(fabric.node()));
        let files = Arc::new(LocalFiles::load(config.clone(), &data_dir, problems.clone()));
        let installation = ThisInstallation { files: files.clone(), fabric: fabric.clone(), cluster: cluster.clone() };
        let buckets = Arc::new(Buckets::new(Arc::new(installation), problems));
        let context = Arc::new(WriteContext::new(files.clone(), metrics.clone(), hooks.clone()));
        let archive = Archive {
            local: LocalHolder::new(files.clone()),
            buckets: buckets.clone(),
            recorders: Recorders::start(services, context.clone(), thread.clone()),
            fabric: fabric.clone(),
            cluster: cluster.clone(),
            events: crate::local::EventLog::new(&data_dir),
            damage: Arc::default(),
            edge_paths: Arc::default(),
        };
        let retention = Arc::new(Retention::load(files.clone(), buckets, metrics, &data_dir));
        retention.set_revision(revision);
        let status = StatusReporter::new(archive.clone(), retention.clone());
        let (reconfigured, changes) = watch::channel(());
        let recording = Arc::new(Self { archive: archive.clone(), retention: retention.clone(), status, reconfigured });
        fabric.set_answers(Arc::new(Responder(recording.clone())));
        let cluster = cluster.clone();
        thread.spawn_fn(move || {
            actix_rt::spawn(retention.clone().keep_time(cluster.clone()));
            actix_rt::spawn(retention.clone().keep_disks(cluster.clone()));
            actix_rt::spawn(retention.clone().keep_storages(cluster));
            actix_rt::spawn(retention.clone().free_space(context.space_requests.clone()));
            actix_rt::spawn(archive.clone().observe_edges());
            actix_rt::spawn(CopyPlacer::new(archive.clone()).run());
            actix_rt::spawn(Uploader::new(archive, retention).run(changes));
            actix_rt::spawn(audit_index(files));
        });
        recording
    }

    /// The recordings of all nodes.
    pub const fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Applies the current configuration, which has this revision and has removed these paths.
    pub fn reconfigure(&self, revision: u64, removed: &[PathName]) {
        self.retention.note_removed(removed);
        self.retention.set_revision(revision);
        self.archive.recorders.reconfigure();
        self.reconfigured.send_replace(());
    }

    /// Completes all open segments at shutdown.
    pub async fn finish(&self) {
        self.archive.recorders.finish().await;
    }

    /// Lists the effects on footage of a change from `old` to `new`. `only` names the entries that may differ.
    pub async fn forecast(&self, old: &Paths, new: &Paths, only: Option<&[&str]>) -> Vec<ChangeEffect> {
        self.retention.forecast(&self.archive, old, new, only).await
    }

    /// Responds to the forecasts of other nodes.
    pub fn peer_responder(&self) -> PeerResponder {
        self.retention.clone().peer_responder(self.archive.cluster.clone())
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

    /// Makes a second storage this installation's, and returns its location. Without one, it takes the only storage
    /// that is foreign or down.
    pub async fn adopt(&self, location: Option<&str>) -> Result<String, AdoptError> {
        if self.archive.cluster.is_edge() {
            return Err(AdoptError::Refused("this node is an edge: adopt the storage through a core node".into()));
        }
        let buckets = self.archive.buckets.configured(&self.archive.config());
        let claims = join_all(buckets.iter().map(|bucket| bucket.current_claim())).await;
        let is_meant = |(bucket, claim): &(&Arc<Bucket>, io::Result<Claim>)| match location {
            Some(location) => [bucket.target.identity(), bucket.target.to_string()]
                .iter()
                .any(|name| name.trim_end_matches('/') == location.trim_end_matches('/')),
            None => !matches!(claim, Ok(Claim::Own)),
        };
        let meant: Vec<_> = buckets.iter().zip(claims).filter(is_meant).map(|(bucket, _)| bucket).collect();
        let [bucket] = meant[..] else {
            let all: Vec<_> = buckets.iter().map(|bucket| bucket.target.identity()).collect();
            return Err(AdoptError::Refused(match location {
                _ if all.is_empty() => "no path has a `recordUploadPath`".to_owned(),
                None if meant.is_empty() => "every second storage already belongs to this installation".to_owned(),
                _ => format!("name one of the second storages: {}", all.join(", ")),
            }));
        };
        bucket.adopt().await?;
        self.reconfigured.send_replace(());
        Ok(bucket.target.identity())
    }

    /// The state of all recordings.
    pub async fn status(&self, scope: ArchiveScope) -> Result<RecordingStatus, ArchiveError> {
        self.status.gather(scope).await
    }

    /// Whether a path is being recorded, if its publisher is on this node or it has none. `None` if it need not be.
    pub fn recorder(&self, path: &PathName) -> Option<RecorderStatus> {
        let status = self.status.recorder(&self.archive.config(), path);
        (!matches!(status.state.as_str(), "off" | "unconfigured")).then_some(status)
    }

    /// This node's problems, the most urgent first.
    pub fn problems(&self) -> Vec<RecordingProblem> {
        self.retention.files.problems.current()
    }

    /// The kind, subject and message of each problem, for the node's list of problems.
    pub fn all_problems(&self) -> Vec<(ProblemKind, String, String)> {
        self.retention.files.problems.all()
    }

    /// The latest beginnings and ends of this node's problems, oldest first.
    pub fn problem_changes(&self) -> Vec<ProblemChange> {
        self.retention.files.problems.changes()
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

async fn audit_index(files: Arc<LocalFiles>) {
    loop {
        tokio::time::sleep(AUDIT_EVERY).await;
        let files = files.clone();
        // A panic has been logged.
        let _ = tokio::task::spawn_blocking(move || files.index.audit()).await;
    }
}
