//! Keeps one recorder for each publisher of this node whose path has `record: yes`, a pre-roll or an event.
//!
//! The fabric reports only active publishers, which are on the path's owner. Relays, standbys and fillers are not
//! recorded.

use std::collections::BTreeMap;
use std::io;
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
use weft_proto::wire::recording::{EventCommand, EventStatus};

use super::cleaner::Cleaner;
use super::events::{EventWindow, KEYFRAME_WAIT, PreRoll, SharedEvent};
use super::index::INDEX;
use super::recorder::Recorder;
use super::writer::{OpenFiles, SegmentWriter};
use crate::base::limits::RECORDING_EVENTS_MAX;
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
    /// Locked after `publishers`. Each event has a task that removes it.
    events: Mutex<BTreeMap<PathName, EventWindow>>,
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
    event: SharedEvent,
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
            events: Mutex::default(),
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

    /// Starts, extends or ends a path's event, whether or not its publisher is here. Returns `None` if there is none
    /// to end.
    pub(super) fn change_event(
        self: &Arc<Self>,
        path: &PathName,
        command: EventCommand,
    ) -> io::Result<Option<EventStatus>> {
        let (config, clock) = (self.config.load(), self.fabric.clock());
        let settings = &config.path(path).ok_or_else(|| io::Error::other("the path is not configured"))?.1.record;
        let (mut publishers, mut events) = (self.publishers.lock(), self.events.lock());
        let (current, now) = (events.get(path).copied(), clock.now());
        let event = match (command, current) {
            (EventCommand::Start(_), None) if events.len() >= RECORDING_EVENTS_MAX => {
                return Err(io::Error::other("too many events at a time"));
            }
            (EventCommand::Start(request), _) => EventWindow::start(current, &request, settings, now),
            (EventCommand::Stop, Some(current)) if now < current.until => EventWindow { until: now, ..current },
            (EventCommand::Stop, _) => return Ok(None),
        };
        if events.insert(path.clone(), event).is_none() {
            self.thread.spawn(self.clone().expire_event(path.clone()));
        }
        let is_recording = publishers.get_mut(path).is_some_and(|publisher| {
            *publisher.event.lock() = Some(event);
            self.apply(path, publisher, Start::NewestGroup);
            publisher.recorder.is_some()
        });
        Ok(Some(event.status(now, clock.wall(), is_recording)))
    }

    /// Removes a path's event once its clip has had time to end. The end may move either way, so it is polled.
    async fn expire_event(self: Arc<Self>, path: PathName) {
        loop {
            tokio::time::sleep(KEYFRAME_WAIT / 4).await;
            let (mut publishers, mut events) = (self.publishers.lock(), self.events.lock());
            if events.get(&path).is_none_or(|event| event.until.after(KEYFRAME_WAIT) <= self.fabric.clock().now()) {
                events.remove(&path);
                if let Some(publisher) = publishers.get_mut(&path) {
                    *publisher.event.lock() = None;
                    self.apply(&path, publisher, Start::NewestGroup);
                }
                return;
            }
        }
    }

    /// Starts, changes or ends a publisher's recorder. A new one begins at `from`.
    fn apply(&self, path: &PathName, publisher: &mut Publisher, from: Start) {
        let (config, has_event) = (self.config.load(), publisher.event.lock().is_some());
        let wanted = config.path(path).map(|(_, path)| &path.record).filter(|it| it.needs_recorder(has_event));
        match (wanted, &publisher.recorder) {
            (None, _) => publisher.recorder = None,
            (Some(wanted), Some(recorder)) => {
                let is_changed = {
                    let old = recorder.borrow();
                    (&old.template, old.options, old.enabled) != (&wanted.template, wanted.options, wanted.enabled)
                        || !wanted.enabled && old.pre_roll != wanted.pre_roll
                };
                if is_changed {
                    recorder.send_replace(wanted.clone());
                }
            }
            (Some(wanted), None) => {
                let (sender, settings) = watch::channel(wanted.clone());
                let writer =
                    SegmentWriter::new(path.clone(), self.config.clone(), self.hooks.clone(), self.open_files.clone());
                let clips = (publisher.event.clone(), PreRoll::new(self.fabric.budget().max()));
                let recorder = Recorder::new(path.clone(), publisher.generation, settings, writer, clips);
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
            let event = self.events.lock().get(path).copied().filter(|event| self.fabric.clock().now() < event.until);
            let mut publisher = Publisher { generation, recorder: None, event: Arc::new(Mutex::new(event)) };
            // Its first units may reach the log before the recorder subscribes.
            self.apply(path, &mut publisher, Start::Everything);
            publishers.insert(path.clone(), publisher);
        }
    }
}
