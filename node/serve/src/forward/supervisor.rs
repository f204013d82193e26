//! Keeps one task for each destination of the paths that are published on this node. Runs on the control thread.
//!
//! Only a path's owner has its publisher or filler, so a destination is served once in a cluster. While the publisher
//! is away, a task keeps its connection for as long as readers are held, unless another node takes the path.
//! A destination with `fillerFor` has a task only while there is a publisher, and for that long afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use actix_rt::ArbiterHandle;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use weft_cluster::path::PublisherObserver;
use weft_cluster::task::{spawn_local, spawn_local_on};
use weft_config::forward::Destination;
use weft_proto::id::PathName;
use weft_proto::ts::MessageStreams;

use super::fence::Fence;
use super::status::{ForwardRegistry, ForwardStatus};
use super::task::{ForwardTask, TEARDOWN_TIMEOUT};
use super::{ForwardClient, ForwardEnd};
use crate::io::worker::{Worker, WorkerPool};
use crate::session::Services;

/// The shortest time between two starts of a task, in case it panics.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);

const CUT_OFF: &str = "this node is cut off from its cluster, so another node may be forwarding";
const BAD_NAME: &str = "the path's name is not allowed in this part of `dest`";

/// The handle of a node's forwards.
pub struct Forwarder {
    inbox: Arc<SupervisorInbox>,
    stop: CancellationToken,
    /// Each task holds a receiver until it has disconnected.
    running: watch::Sender<()>,
}

/// The changes that the supervisor has yet to look at.
#[derive(Default)]
struct SupervisorInbox {
    paths: Mutex<BTreeSet<PathName>>,
    changed: Notify,
    reconfigured: Notify,
}

struct ForwardSupervisor {
    services: Arc<Services>,
    inbox: Arc<SupervisorInbox>,
    registry: ForwardRegistry,
    /// The protocol clients, by scheme.
    clients: BTreeMap<&'static str, Arc<dyn ForwardClient>>,
    /// Used round-robin.
    workers: Vec<ArbiterHandle>,
    running: watch::Sender<()>,
}

/// A path with destinations that is published here, or was a moment ago.
struct ForwardedPath {
    forwards: Vec<ForwardSlot>,
    is_exclusive: bool,
    /// Whether it had a publisher here when it was last looked at.
    was_online: bool,
    /// When the next `fillerFor` runs out.
    filler_ends_at: Option<Instant>,
}

struct ForwardSlot {
    status: Arc<ForwardStatus>,
    /// The expanded URL; `None` if the entry cannot be used.
    url: Option<String>,
    /// A connection cannot change these, so it restarts if they do.
    message_streams: Option<MessageStreams>,
    /// `fillerFor`, if the path has a filler. It can change without a new connection.
    filler_for: Option<Duration>,
    task: Option<ForwardTaskHandle>,
}

struct ForwardTaskHandle {
    started: Instant,
    /// Dropping this stops the task.
    stopper: Option<DropGuard>,
    /// Cancelling this stops the task, and ends the broadcast at its destination.
    finish: CancellationToken,
    has_ended: Arc<AtomicBool>,
}

/// Reports the end of a task to the supervisor, even after a panic.
struct ForwardTaskGuard {
    has_ended: Arc<AtomicBool>,
    inbox: Arc<SupervisorInbox>,
    _running: watch::Receiver<()>,
}

impl Forwarder {
    /// Starts following this node's publishers. `isolation` reports whether the node is cut off from its cluster.
    pub fn start(
        services: Arc<Services>,
        pool: &WorkerPool,
        clients: BTreeMap<&'static str, Arc<dyn ForwardClient>>,
        registry: ForwardRegistry,
        isolation: watch::Receiver<bool>,
    ) -> Self {
        let this = Self { inbox: Arc::default(), stop: CancellationToken::new(), running: watch::Sender::default() };
        services.fabric.add_publisher_observer(this.inbox.clone());
        this.reconfigure();
        let supervisor = ForwardSupervisor {
            services,
            inbox: this.inbox.clone(),
            registry,
            clients,
            workers: pool.handles(),
            running: this.running.clone(),
        };
        spawn_local(this.stop.clone().run_until_cancelled_owned(supervisor.run(isolation)));
        this
    }

    /// Applies the current configuration. Destinations that have not changed stay connected.
    pub fn reconfigure(&self) {
        self.inbox.reconfigured.notify_one();
    }

    /// Stops all forwards and waits for them to disconnect.
    pub async fn stop(self) {
        self.stop.cancel();
        // Tasks that take longer are abandoned.
        let _ = tokio::time::timeout(TEARDOWN_TIMEOUT, self.running.closed()).await;
    }
}

impl PublisherObserver for SupervisorInbox {
    fn feed_changed(&self, path: &PathName) {
        self.paths.lock().insert(path.clone());
        self.changed.notify_one();
    }
}

impl ForwardTaskHandle {
    fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    /// When a task that has ended may be replaced.
    fn restart_at(&self) -> Option<Instant> {
        self.has_ended().then(|| self.started + RESTART_INTERVAL)
    }
}

impl Drop for ForwardTaskGuard {
    fn drop(&mut self) {
        self.has_ended.store(true, Ordering::Release);
        self.inbox.changed.notify_one();
    }
}

impl ForwardSupervisor {
    async fn run(mut self, mut isolation: watch::Receiver<bool>) {
        let fabric = self.services.fabric.clone();
        let inbox = self.inbox.clone();
        let mut fence = Fence::default();
        let mut paths: BTreeMap<PathName, ForwardedPath> = BTreeMap::new();
        loop {
            // Taken before the owners are read, so that no change is missed.
            let owners_changed = fabric.owners_changed();
            let is_fenced = fence.update(*isolation.borrow_and_update(), Instant::now());
            paths.retain(|name, path| {
                let is_kept = self.supervise(name, path, is_fenced);
                if !is_kept {
                    self.registry.remove(name);
                }
                is_kept
            });
            let tasks = paths.values().flat_map(|path| &path.forwards).filter_map(|slot| slot.task.as_ref());
            let filler_ends = paths.values().filter_map(|path| path.filler_ends_at);
            let due =
                tasks.filter_map(ForwardTaskHandle::restart_at).chain(filler_ends).chain(fence.next_timeout()).min();
            let changed: BTreeSet<PathName> = tokio::select! {
                biased;
                () = inbox.reconfigured.notified() => fabric.names().into_iter().chain(paths.keys().cloned()).collect(),
                () = inbox.changed.notified() => std::mem::take(&mut *inbox.paths.lock()),
                Ok(()) = isolation.changed() => continue,
                () = owners_changed, if !paths.is_empty() => continue,
                () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now).into()), if due.is_some() => continue,
            };
            for name in changed {
                match self.configure(&name, paths.remove(&name)) {
                    Some(path) => drop(paths.insert(name, path)),
                    None => self.registry.remove(&name),
                }
            }
        }
    }

    /// Matches a path's forwards to its configuration. Returns `None` if it has no destinations.
    fn configure(&self, name: &PathName, old: Option<ForwardedPath>) -> Option<ForwardedPath> {
        let config = self.services.config.load();
        let (entry, path) = config.path(name).filter(|(_, path)| !path.forward.destinations.is_empty())?;
        let was_online = old.as_ref().is_some_and(|old| old.was_online);
        let (mut old, groups) = (old.map(|old| old.forwards).unwrap_or_default(), config.paths.groups(entry, name));
        let slot = |destination: &Destination| {
            let url = destination.url_for(name.as_str(), &groups).filter(|_| destination.mistake.is_none());
            let client = destination.scheme().and_then(|scheme| self.clients.get(scheme));
            let is_transport_stream = client.is_some_and(|client| client.sends_transport_stream());
            let message_streams = is_transport_stream.then(|| MessageStreams::of_names(&path.data_names));
            let filler_for = path.filler.as_ref().and(destination.filler_for);
            let is_same = |slot: &ForwardSlot| {
                slot.status.destination.has_connection_of(destination)
                    && slot.url == url
                    && slot.message_streams == message_streams
            };
            match old.iter().position(is_same) {
                Some(index) => ForwardSlot { filler_for, ..old.swap_remove(index) },
                None => ForwardSlot {
                    status: Arc::new(ForwardStatus::new(name, destination)),
                    url,
                    message_streams,
                    filler_for,
                    task: None,
                },
            }
        };
        let forwards: Vec<ForwardSlot> = path.forward.destinations.iter().map(slot).collect();
        self.registry.set(name, forwards.iter().map(|slot| slot.status.clone()).collect());
        Some(ForwardedPath { forwards, is_exclusive: path.forward.is_exclusive, was_online, filler_ends_at: None })
    }

    /// Starts and stops a path's tasks. Returns whether this node still forwards the path, or is about to.
    fn supervise(&mut self, name: &PathName, path: &mut ForwardedPath, is_fenced: bool) -> bool {
        let fabric = &self.services.fabric;
        let is_elsewhere = fabric.is_owned_elsewhere(name);
        let is_published = fabric.is_published_here(name);
        let is_cut_off = is_fenced && path.is_exclusive;
        let now = Instant::now();
        let is_online = fabric.is_online_here(name);
        let was_online = std::mem::replace(&mut path.was_online, is_online);
        if (is_online || was_online) && path.forwards.iter().any(|slot| slot.filler_for.is_some()) {
            self.registry.shows().note(name, now);
        }
        path.filler_ends_at = None;
        for slot in path.forwards.iter_mut().filter(|slot| slot.status.destination.is_active()) {
            slot.task.take_if(|task| task.restart_at().is_some_and(|at| at <= now));
            let mut is_show_over = false;
            if !is_online && let Some(limit) = slot.filler_for {
                let ends_at = self.registry.shows().time_left(name, limit, now).map(|left| now + left);
                is_show_over = ends_at.is_none();
                path.filler_ends_at = path.filler_ends_at.into_iter().chain(ends_at).min();
            }
            match (&mut slot.task, &slot.url) {
                (Some(task), _) if is_elsewhere || is_cut_off => task.stopper = None,
                (Some(task), _) if is_show_over => task.finish.cancel(),
                (Some(_), _) => {}
                (None, _) if is_show_over => slot.status.stop(ForwardEnd::Stopped),
                (None, _) if is_elsewhere || !is_published => {}
                (None, None) => slot.status.fail(BAD_NAME),
                (None, Some(_)) if is_cut_off => slot.status.fail(CUT_OFF),
                (None, Some(url)) => slot.task = self.spawn(slot.status.clone(), url.clone()),
            }
        }
        let is_held = path.forwards.iter().flat_map(|slot| &slot.task).any(|task| !task.has_ended());
        // The leader can grant a claim before this node has applied it, so a path may be published here and owned elsewhere.
        is_published || is_held && !is_elsewhere
    }

    fn spawn(&mut self, status: Arc<ForwardStatus>, url: String) -> Option<ForwardTaskHandle> {
        let client = self.clients.get(status.destination.scheme()?)?.clone();
        let finish = CancellationToken::new();
        let stop = finish.child_token();
        let has_ended = Arc::new(AtomicBool::new(false));
        let guard = ForwardTaskGuard {
            has_ended: has_ended.clone(),
            inbox: self.inbox.clone(),
            _running: self.running.subscribe(),
        };
        let task = ForwardTask {
            services: self.services.clone(),
            client,
            status,
            url,
            stop: stop.clone(),
            finish: finish.clone(),
        };
        self.workers.rotate_left(1);
        spawn_local_on(self.workers.first()?, async move || {
            let Some(worker) = Worker::current() else { return };
            task.run(worker).await;
            drop(guard);
        });
        Some(ForwardTaskHandle { started: Instant::now(), stopper: Some(stop.drop_guard()), finish, has_ended })
    }
}
