//! Keeps one recorder for each publisher of this node whose path has `record: yes`, a pre-roll or an event.
//!
//! The fabric reports only active publishers, which are on the path's owner. Standbys are not recorded, and fillers only
//! with `alwaysAvailableRecorded`. A relayed publisher is recorded only as a copy, while its owner renews the lease.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use actix_rt::ArbiterHandle;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tracing::warn;
use weft_cluster::Fabric;
use weft_cluster::path::PublisherObserver;
use weft_cluster::stream::Start;
use weft_cluster::task::spawn_blocking;
use weft_config::record::RecordConfig;
use weft_config::{Config, Mode};
use weft_media::convert::Conversions;
use weft_media::rendition::Renditions;
use weft_proto::id::PathName;
use weft_proto::recording::PublisherId;
use weft_proto::wire::recording::{CopyLease, EventCommand, EventStart, EventStatus};
use weft_serve::session::Services;

use super::WriteContext;
use super::events::{EventWindow, KEYFRAME_WAIT, PreRoll, SharedEvent};
use super::publisher::{RecordedPublisher, RecorderFeed};
use super::recorder::Recorder;
use super::stop::StopReport;
use super::writer::SegmentWriter;
use crate::limits::{RECORDING_COPIES_PER_PATH_MAX, RECORDING_EVENTS_MAX};

/// How long shutdown waits for the disk. Recorders already started to finish when the sessions were closed.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a copy is recorded after its owner's last request. A copy that moves overlaps its successor by this much.
const LEASE: Duration = Duration::from_secs(6);

/// A hung event service is noticed within this time, so fallback footage begins that much earlier.
const FALLBACK_LOOKBACK: Duration = Duration::from_secs(15);

/// How long after an event the fallback recording continues. The pre-roll bridges that.
const FALLBACK_DELAY: Duration = Duration::from_millis(500);

/// The recorders of one node.
pub(crate) struct Recorders {
    config: Arc<ArcSwap<Config>>,
    fabric: Fabric,
    pub(crate) context: Arc<WriteContext>,
    conversions: Arc<Conversions>,
    renditions: Arc<Renditions>,
    thread: ArbiterHandle,
    /// At most one of a path's publishers is on this node. No list is empty.
    publishers: Mutex<BTreeMap<PathName, Vec<Publisher>>>,
    /// Notified when a publisher of this node may need a copy.
    pub(crate) needs_copy: Notify,
    /// Locked after `publishers`. Each event has a task that removes it.
    events: Arc<Mutex<BTreeMap<PathName, EventWindow>>>,
    /// The bytes in the pre-rolls of all paths.
    pre_roll_bytes: Arc<AtomicUsize>,
    /// Each recorder holds a receiver until its last file is closed.
    running: watch::Sender<()>,
}

struct Publisher {
    recorded: RecordedPublisher,
    /// The end of a copy's lease.
    leased_until: Option<Instant>,
    /// Sends new settings to the recorder. Dropping it stops the recorder.
    recorder: Option<watch::Sender<Arc<RecordConfig>>>,
    event: SharedEvent,
    /// Set while the path should be recorded, but has no usable `recordPath`.
    unusable: Option<StopReport>,
    /// Whether the path had a source when this publisher began.
    is_pulled: bool,
}

impl Recorders {
    /// Starts recording future publishers. Call it on the control thread.
    pub(crate) fn start(services: &Services, context: Arc<WriteContext>, thread: ArbiterHandle) -> Arc<Self> {
        super::recovery::start(context.clone());
        let fabric = &services.fabric;
        let recorders = Arc::new(Self {
            config: services.config.clone(),
            fabric: fabric.clone(),
            context,
            conversions: services.conversions.clone(),
            renditions: services.renditions.clone(),
            thread,
            publishers: Mutex::default(),
            needs_copy: Notify::new(),
            events: Arc::default(),
            pre_roll_bytes: Arc::default(),
            running: watch::Sender::default(),
        });
        fabric.add_publisher_observer(recorders.clone());
        recorders
    }

    /// Applies the current configuration.
    pub(crate) fn reconfigure(&self) {
        let config = self.config.load();
        for (path, publishers) in self.publishers.lock().iter_mut() {
            for publisher in publishers {
                if publisher.is_pulled && !is_pulled(&config, path) {
                    // A removed source is about to stop. The pattern that now matches its name must not record its end.
                    publisher.recorder = None;
                } else {
                    self.apply(path, publisher, Start::NewestGroup);
                }
            }
        }
        for path in self.fabric.names() {
            let has_filler = self.fabric.local_feed(&path).is_some_and(|feed| feed.is_filler);
            if has_filler && self.records_filler(&path) != self.has_event(&path).is_some() {
                self.follow(&path, Start::NewestGroup);
            }
        }
    }

    /// Replaces a path's publisher on this node with the current one.
    fn follow(&self, path: &PathName, from: Start) {
        let mut publishers = self.publishers.lock();
        remove_first(&mut publishers, path, |publisher| !publisher.recorded.is_copy());
        if let Some(feed) = self.fabric.local_feed(path).filter(|feed| !feed.is_filler || self.records_filler(path)) {
            let mut publisher = self.new_publisher(path, RecordedPublisher::local(feed));
            self.apply(path, &mut publisher, from);
            publishers.entry(path.clone()).or_default().push(publisher);
        }
    }

    fn records_filler(&self, path: &PathName) -> bool {
        self.config.load().path(path).is_some_and(|(_, path)| path.records_filler)
    }

    /// Completes all open segments at shutdown.
    pub(crate) async fn finish(&self) {
        self.publishers.lock().clear();
        if tokio::time::timeout(FINISH_TIMEOUT, self.running.closed()).await.is_err() {
            warn!("the disk is too slow: some recordings end with their last written part");
        }
        let files = self.context.files.clone();
        // The data folder may be on the disk that is too slow.
        let _ = tokio::time::timeout(FINISH_TIMEOUT, spawn_blocking(move || files.gaps.close())).await;
    }

    /// Starts, extends or ends a path's event, whether or not its publisher is here. Returns `None` if there is none
    /// to end.
    pub(crate) fn change_event(
        self: &Arc<Self>,
        path: &PathName,
        command: EventCommand,
    ) -> io::Result<Option<EventStatus>> {
        let (config, clock) = (self.config.load(), self.fabric.clock());
        let settings = &config.path(path).ok_or_else(|| io::Error::other("the path is not configured"))?.1.record;
        let (mut publishers, mut events) = (self.publishers.lock(), self.events.lock());
        let current = events.get(path).copied().filter(|event| !event.is_fallback);
        let now = clock.now();
        let event = match (command, current) {
            (EventCommand::Start(_), None) if events.len() >= RECORDING_EVENTS_MAX => {
                return Err(io::Error::other("too many events at a time"));
            }
            (EventCommand::Start(request), _) => EventWindow::start(current, &request, settings, now),
            (EventCommand::Stop, Some(current)) if now < current.until => EventWindow { until: now, ..current },
            (EventCommand::Stop, _) => return Ok(None),
        };
        let is_recording = self.set_event(path, event, &mut publishers, &mut events);
        Ok(Some(event.status(now, clock.wall(), is_recording)))
    }

    /// Ends the events of the paths that have a new name, and continues them under it. Returns each change, in order.
    pub(crate) fn move_events(
        self: &Arc<Self>,
        new_name: impl Fn(&PathName) -> Option<PathName>,
    ) -> Vec<(PathName, EventStatus)> {
        let mut publishers = self.publishers.lock();
        let mut events = self.events.lock();
        let clock = self.fabric.clock();
        let now = clock.now();
        // All of them end first, because two cameras may have swapped their names.
        let mut ended = Vec::new();
        let mut continued = Vec::new();
        for (path, event) in events.iter().filter(|(_, event)| !event.is_fallback && now < event.until) {
            if let Some(name) = new_name(path) {
                ended.push((path.clone(), EventWindow { until: now, ..*event }));
                continued.push((name, *event));
            }
        }
        let apply = |(path, event): (PathName, EventWindow)| {
            let is_recording = self.set_event(&path, event, &mut publishers, &mut events);
            (path, event.status(now, clock.wall(), is_recording))
        };
        ended.into_iter().chain(continued).map(apply).collect()
    }

    /// Whether a path's event has ended within the last [`KEYFRAME_WAIT`].
    pub(crate) fn has_event_just_ended(&self, path: &PathName) -> bool {
        self.events.lock().get(path).is_some_and(|event| !event.is_fallback && event.until <= self.fabric.clock().now())
    }

    /// Records a path as fallback footage for this long, unless it has an event.
    pub(crate) fn extend_fallback(self: &Arc<Self>, path: &PathName, length: Duration) {
        let mut publishers = self.publishers.lock();
        let mut events = self.events.lock();
        let now = self.fabric.clock().now();
        // The recorder gets its units a moment late, and must see the end of the event first.
        if events.get(path).is_some_and(|event| !event.is_fallback && now < event.until.after(FALLBACK_DELAY)) {
            return;
        }
        let request = EventStart { before_micros: None, after_micros: length.as_micros() as u64, is_protected: false };
        let event = EventWindow::start(None, &request, self.config.load().record(path), now);
        self.set_event(path, EventWindow { is_fallback: true, ..event }, &mut publishers, &mut events);
    }

    /// Returns whether this node records the event.
    fn set_event(
        self: &Arc<Self>,
        path: &PathName,
        event: EventWindow,
        publishers: &mut BTreeMap<PathName, Vec<Publisher>>,
        events: &mut BTreeMap<PathName, EventWindow>,
    ) -> bool {
        if events.insert(path.clone(), event).is_none() {
            self.thread.spawn(self.clone().expire_event(path.clone()));
        }
        let mut is_recording = false;
        for publisher in publishers.get_mut(path).into_iter().flatten() {
            *publisher.event.lock() = Some(event);
            self.apply(path, publisher, Start::NewestGroup);
            is_recording |= publisher.recorder.is_some() && !publisher.recorded.is_copy();
        }
        is_recording
    }

    /// The paths whose publisher is on this node.
    pub(crate) fn published(&self) -> Vec<PathName> {
        let publishers = self.publishers.lock();
        publishers
            .iter()
            .filter(|(_, all)| all.iter().any(|it| !it.recorded.is_copy()))
            .map(|(path, _)| path.clone())
            .collect()
    }

    /// If a path's publisher is on this node, returns whether it has an event.
    pub(crate) fn has_event(&self, path: &PathName) -> Option<bool> {
        let publishers = self.publishers.lock();
        publishers.get(path)?.iter().find(|it| !it.recorded.is_copy()).map(|publisher| publisher.event.lock().is_some())
    }

    /// The publishers of this node that need a copy, with their generation and id.
    pub(crate) fn wanted_copies(&self) -> Vec<(PathName, u32, PublisherId)> {
        let (config, mut wanted) = (self.config.load(), Vec::new());
        for (path, publishers) in self.publishers.lock().iter() {
            for Publisher { recorded, .. } in publishers.iter().filter(|publisher| publisher.recorder.is_some()) {
                if let RecorderFeed::Local { generation, .. } = recorded.feed
                    && has_copy(&config, path)
                {
                    wanted.push((path.clone(), generation, recorded.id));
                }
            }
        }
        wanted
    }

    /// Starts or continues recording a copy. Returns whether this node is able to.
    pub(crate) fn lease_copy(self: &Arc<Self>, lease: &CopyLease) -> bool {
        let CopyLease { path, epoch, publication, publisher: id } = lease;
        if self.fabric.is_draining() || !has_copy(&self.config.load(), path) {
            return false;
        }
        let feed = RecorderFeed::Relayed { epoch: *epoch, publication: *publication };
        let mut all = self.publishers.lock();
        let publishers = all.entry(path.clone()).or_default();
        let is_leased = |publisher: &Publisher| (publisher.recorded.feed, publisher.recorded.id) == (feed, *id);
        if !publishers.iter().any(is_leased) && publishers.len() < RECORDING_COPIES_PER_PATH_MAX {
            publishers.push(self.new_publisher(path, RecordedPublisher { id: *id, feed, is_failing: Arc::default() }));
            self.thread.spawn(self.clone().expire_leases(path.clone()));
        }
        let Some(publisher) = publishers.iter_mut().find(|publisher| is_leased(publisher)) else { return false };
        publisher.leased_until = Some(Instant::now() + LEASE);
        // A recorder ends by itself if its relay does.
        publisher.recorder.take_if(|recorder| recorder.is_closed());
        self.apply(path, publisher, Start::Everything);
        publisher.recorder.is_some() && !publisher.recorded.is_failing.load(Ordering::Relaxed)
    }

    /// Runs until one of a path's leases has ended.
    async fn expire_leases(self: Arc<Self>, path: PathName) {
        self.context.metrics.copies.inc();
        let is_over = |publisher: &Publisher| publisher.leased_until.is_some_and(|until| until <= Instant::now());
        while !remove_first(&mut self.publishers.lock(), &path, is_over) {
            tokio::time::sleep(LEASE / 8).await;
        }
        self.context.metrics.copies.dec();
    }

    fn new_publisher(&self, path: &PathName, recorded: RecordedPublisher) -> Publisher {
        let event = self.events.lock().get(path).copied().filter(|event| self.fabric.clock().now() < event.until);
        let is_pulled = is_pulled(&self.config.load(), path);
        Publisher {
            recorded,
            is_pulled,
            leased_until: None,
            recorder: None,
            unusable: None,
            event: Arc::new(Mutex::new(event)),
        }
    }

    /// Removes a path's event once its clip has had time to end. The end may move either way, so it is polled.
    async fn expire_event(self: Arc<Self>, path: PathName) {
        loop {
            tokio::time::sleep(KEYFRAME_WAIT / 4).await;
            let (mut publishers, mut events) = (self.publishers.lock(), self.events.lock());
            if events.get(&path).is_none_or(|event| event.until.after(KEYFRAME_WAIT) <= self.fabric.clock().now()) {
                events.remove(&path);
                for publisher in publishers.get_mut(&path).into_iter().flatten() {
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
        match config
            .paths
            .record(path)
            .filter(|(_, it)| it.enabled && !publisher.recorded.is_copy())
            .map(|(_, it)| &it.template)
        {
            Some(Err(error)) => {
                let report =
                    publisher.unusable.get_or_insert_with(|| StopReport::new(self.context.clone(), path.clone()));
                report.stop(&format!("`recordPath` cannot be used: {error}"));
            }
            _ => publisher.unusable = None,
        }
        match (wanted, &publisher.recorder) {
            (None, _) => publisher.recorder = None,
            (Some(wanted), Some(recorder)) => {
                let is_changed = {
                    let old = recorder.borrow();
                    (&old.template, old.options, old.enabled) != (&wanted.template, wanted.options, wanted.enabled)
                        || old.has_copy != wanted.has_copy
                        || old.omits_audio != wanted.omits_audio
                        || !wanted.enabled && old.pre_roll != wanted.pre_roll
                };
                if is_changed {
                    recorder.send_replace(wanted.clone());
                }
            }
            (Some(wanted), None) => {
                let (sender, settings) = watch::channel(wanted.clone());
                let mut writer = SegmentWriter::new(path.clone(), self.context.clone());
                if publisher.recorded.is_copy() {
                    writer.write_copies();
                }
                let mut pre_roll = PreRoll::new(self.pre_roll_bytes.clone(), self.fabric.budget().max());
                let source = config.path(path).and_then(|(_, path)| path.pulled());
                if !publisher.recorded.is_copy()
                    && source.is_some_and(|it| it.is_onvif() && it.protocol_keys.bool("onvifRecordFallback"))
                {
                    pre_roll.reserve = FALLBACK_LOOKBACK;
                }
                let clips = (publisher.event.clone(), pre_roll);
                let recorded = publisher.recorded.clone();
                let mut recorder = Recorder::new(path.clone(), recorded, settings, writer, self.fabric.clock(), clips);
                let (fabric, running) = (self.fabric.clone(), self.running.subscribe());
                let (conversions, renditions) = (self.conversions.clone(), self.renditions.clone());
                let video_track = self.config.load().path(path).and_then(|(_, config)| config.recorded_track);
                // In a cluster, input that still waits in a socket would leave a hole when the path moves.
                let tolerates_delay = self.config.load().mode == Mode::Standalone;
                let events = self.events.clone();
                let path = path.clone();
                self.thread.spawn(async move {
                    recorder.run(&fabric, (&conversions, &renditions), video_track, from, tolerates_delay).await;
                    drop(running);
                    recorder.keep_pre_roll(&fabric, || events.lock().get(&path).copied()).await;
                });
                publisher.recorder = Some(sender);
            }
        }
        if wanted.is_some_and(|wanted| wanted.has_copy) && !publisher.recorded.is_copy() {
            self.needs_copy.notify_one();
        }
    }
}

impl PublisherObserver for Recorders {
    fn feed_changed(&self, path: &PathName) {
        // Its first units may reach the log before the recorder subscribes.
        self.follow(path, Start::Everything);
    }
}

fn is_pulled(config: &Config, path: &PathName) -> bool {
    config.path(path).is_some_and(|(_, found)| found.pulled().is_some())
}

/// A relay counts as demand, so a copy would keep an on-demand path running.
fn has_copy(config: &Config, path: &PathName) -> bool {
    config.path(path).is_some_and(|(_, path)| path.record.has_copy && path.on_demand().is_none())
}

/// Removes a publisher, which stops its recorder. Returns whether one matched.
fn remove_first(
    all: &mut BTreeMap<PathName, Vec<Publisher>>,
    path: &PathName,
    matches: impl Fn(&Publisher) -> bool,
) -> bool {
    let Some(publishers) = all.get_mut(path) else { return false };
    let removed = publishers.iter().position(matches).map(|index| publishers.swap_remove(index));
    if publishers.is_empty() {
        all.remove(path);
    }
    removed.is_some()
}
