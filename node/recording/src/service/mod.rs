//! Owns the recording state of a node, and starts its tasks.

mod responder;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use actix_rt::Arbiter;
use prometheus::proto::MetricFamily;
use tokio::sync::watch;
use weft_cluster::membership::Cluster;
use weft_serve::session::Services;

use self::responder::Responder;
use crate::archive::Archive;
use crate::backup::{CopyPlacer, Uploader};
use crate::bucket::Buckets;
use crate::local::{LocalFiles, LocalHolder};
use crate::metrics::RecordMetrics;
use crate::retention::Retention;
use crate::write::{Recorders, WriteContext};

/// The pause between two audits of the index.
const AUDIT_EVERY: Duration = Duration::from_secs(60);

/// Records this node's publishers, and keeps, uploads and serves its files.
pub struct Recording {
    archive: Archive,
    reconfigured: watch::Sender<()>,
}

impl Recording {
    /// Starts all tasks. Call it on the control thread, after the fabric's relays have started.
    pub fn start(services: &Services, cluster: &Cluster) -> Arc<Self> {
        let thread = Arbiter::new().handle();
        let metrics = Arc::new(RecordMetrics::new());
        let files = Arc::new(LocalFiles::new(services.config.clone()));
        let buckets = Arc::<Buckets>::default();
        let context = Arc::new(WriteContext::new(files.clone(), metrics.clone(), services.hooks.clone()));
        let archive = Archive {
            local: LocalHolder::new(files.clone()),
            buckets: buckets.clone(),
            recorders: Recorders::start(services, context.clone(), thread.clone()),
            fabric: services.fabric.clone(),
            cluster: cluster.clone(),
        };
        let retention = Arc::new(Retention { files: files.clone(), buckets, metrics, started: SystemTime::now() });
        let (reconfigured, changes) = watch::channel(());
        let recording = Arc::new(Self { archive: archive.clone(), reconfigured });
        services.fabric.set_answers(Arc::new(Responder(recording.clone())));
        thread.spawn_fn(move || {
            actix_rt::spawn(retention.clone().clean_disks(changes.clone()));
            actix_rt::spawn(retention.clone().clean_storages(archive.cluster.clone(), changes.clone()));
            actix_rt::spawn(retention.free_space(context.space_requests.clone()));
            actix_rt::spawn(CopyPlacer::new(archive.clone()).run());
            actix_rt::spawn(Uploader::new(archive).run(changes));
            actix_rt::spawn(audit_index(files));
        });
        recording
    }

    /// The recordings of all nodes.
    pub const fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Applies the current configuration.
    pub fn reconfigure(&self) {
        self.archive.recorders.reconfigure();
        self.reconfigured.send_replace(());
    }

    /// Completes all open segments at shutdown.
    pub async fn finish(&self) {
        self.archive.recorders.finish().await;
    }

    /// Returns the current values of the metrics.
    pub fn metrics(&self) -> Vec<MetricFamily> {
        self.archive.recorders.context.metrics.gather()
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
