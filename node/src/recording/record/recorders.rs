//! Keeps one recorder for each publisher of this node whose path has `record: yes`.
//!
//! The fabric reports only active publishers, which are on the path's owner. Relays, standbys and fillers are not
//! recorded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use actix_rt::{Arbiter, ArbiterHandle};
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tracing::warn;
use weft_cluster::Fabric;
use weft_cluster::path::{PublisherObserver, SessionInfo};
use weft_cluster::stream::Start;
use weft_proto::id::PathName;

use super::cleaner::Cleaner;
use super::index::INDEX;
use super::recorder::Recorder;
use super::writer::{OpenFiles, SegmentWriter};
use crate::config::Config;
use crate::config::record::RecordConfig;
use crate::hooks::Hooks;
use crate::media::convert::Conversions;
use crate::serve::session::Services;

/// How long shutdown waits for the disk. Recorders already started to finish when the sessions were closed.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause between two [audits](super::index::SegmentIndex::audit) of the index.
const AUDIT_EVERY: Duration = Duration::from_secs(60);

/// The recorders and the cleaner of one node.
pub struct Recorders {
    config: Arc<ArcSwap<Config>>,
    fabric: Fabric,
    hooks: Arc<Hooks>,
    conversions: Arc<Conversions>,
    thread: ArbiterHandle,
    publishers: Mutex<BTreeMap<PathName, Publisher>>,
    open_files: OpenFiles,
    wake_cleaner: Arc<Notify>,
    /// Each recorder holds a receiver until its last file is closed.
    running: watch::Sender<()>,
}

struct Publisher {
    /// Identifies the publisher's units in the log.
    generation: u32,
    /// Sends new settings to the recorder. Dropping it stops the recorder.
    recorder: Option<watch::Sender<Arc<RecordConfig>>>,
}

impl Recorders {
    /// Starts recording future publishers. Call it on the control thread.
    pub fn start(services: &Services) -> Arc<Self> {
        super::recovery::start(&services.config.load().data_dir, services.hooks.clone());
        let fabric = &services.fabric;
        let recorders = Arc::new(Self {
            config: services.config.clone(),
            fabric: fabric.clone(),
            hooks: services.hooks.clone(),
            conversions: services.conversions.clone(),
            thread: Arbiter::new().handle(),
            publishers: Mutex::default(),
            open_files: OpenFiles::default(),
            wake_cleaner: Arc::default(),
            running: watch::Sender::default(),
        });
        let cleaner = Cleaner::new(recorders.config.clone(), recorders.open_files.clone(), SystemTime::now());
        recorders.thread.spawn(cleaner.run(recorders.wake_cleaner.clone()));
        recorders.thread.spawn(async {
            loop {
                tokio::time::sleep(AUDIT_EVERY).await;
                // A panic has been logged.
                let _ = tokio::task::spawn_blocking(|| INDEX.audit()).await;
            }
        });
        fabric.add_publisher_observer(recorders.clone());
        recorders
    }

    /// Applies the current configuration.
    pub fn reconfigure(&self) {
        for (path, publisher) in self.publishers.lock().iter_mut() {
            self.apply(path, publisher, Start::NewestGroup);
        }
        self.wake_cleaner.notify_one();
    }

    /// Completes all open segments at shutdown.
    pub async fn finish(&self) {
        self.publishers.lock().clear();
        if tokio::time::timeout(FINISH_TIMEOUT, self.running.closed()).await.is_err() {
            warn!("the disk is too slow: some recordings end with their last written part");
        }
    }

    /// Starts, changes or ends a publisher's recorder. A new one begins at `from`.
    fn apply(&self, path: &PathName, publisher: &mut Publisher, from: Start) {
        let config = self.config.load();
        let wanted = config.path(path).map(|(_, path)| &path.record).filter(|it| it.active_template().is_some());
        match (wanted, &publisher.recorder) {
            (None, _) => publisher.recorder = None,
            (Some(wanted), Some(recorder)) => {
                let is_changed = {
                    let old = recorder.borrow();
                    (&old.template, old.options) != (&wanted.template, wanted.options)
                };
                if is_changed {
                    recorder.send_replace(wanted.clone());
                }
            }
            (Some(wanted), None) => {
                let (sender, settings) = watch::channel(wanted.clone());
                let writer =
                    SegmentWriter::new(path.clone(), self.config.clone(), self.hooks.clone(), self.open_files.clone());
                let recorder = Recorder::new(path.clone(), publisher.generation, settings, writer);
                let (fabric, running) = (self.fabric.clone(), self.running.subscribe());
                let conversions = self.conversions.clone();
                self.thread.spawn(async move {
                    recorder.run(&fabric, &conversions, from).await;
                    drop(running);
                });
                publisher.recorder = Some(sender);
            }
        }
    }
}

impl PublisherObserver for Recorders {
    fn publisher_changed(&self, path: &PathName, publisher: Option<&SessionInfo>) {
        let mut publishers = self.publishers.lock();
        publishers.remove(path);
        if let Some(generation) = publisher.and_then(|_| self.fabric.publisher_generation(path)) {
            let mut publisher = Publisher { generation, recorder: None };
            // Its first units may reach the log before the recorder subscribes.
            self.apply(path, &mut publisher, Start::Everything);
            publishers.insert(path.clone(), publisher);
        }
    }
}
