//! Runs the sources and fillers assigned to this node, as one task each on the workers.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use actix_rt::ArbiterHandle;
use arc_swap::ArcSwap;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, error};
use weft_cluster::task::{spawn_local, spawn_local_on};
use weft_cluster::{Assignment, Fabric};
use weft_config::{Config, PathSource, SourceConfig};
use weft_media::filler::Fillers;
use weft_proto::id::PathName;
use weft_serve::auth::Authenticator;
use weft_serve::hooks::Hooks;
use weft_serve::io::worker::WorkerPool;
use weft_serve::pull::{PullContext, SourceRegistry, run_with_retries};
use weft_serve::server::ProtocolClient;
use weft_serve::session::Services;

/// The protocol clients, by source kind.
pub(super) type ProtocolClients = BTreeMap<&'static str, Arc<dyn ProtocolClient>>;

/// How long a source waits for its predecessor on the same path to close its connection.
const PREDECESSOR_TIMEOUT: Duration = Duration::from_millis(500);

/// How often to check for finished tasks.
const REAP_INTERVAL: Duration = Duration::from_secs(1);

/// How long the sources have to disconnect cleanly at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

/// Starts and stops the source tasks. Runs on the control thread.
pub(super) struct SourceManager {
    config: watch::Sender<Arc<Config>>,
    stop: oneshot::Sender<oneshot::Sender<()>>,
}

impl SourceManager {
    /// Starts following the fabric's assignments.
    pub(super) fn start(
        config: &Config,
        services: &Services,
        pool: &WorkerPool,
        clients: ProtocolClients,
        registry: SourceRegistry,
    ) -> Self {
        let (config, changes) = watch::channel(Arc::new(config.clone()));
        let (stop, stopped) = oneshot::channel();
        let workers = pool.handles().into_iter().map(|handle| (handle, 0)).collect();
        let (fabric, hooks) = (services.fabric.clone(), services.hooks.clone());
        let fillers = Fillers::new(fabric.clone(), pool.handles());
        let pulling = SourceTasks {
            config: services.config.clone(),
            fillers,
            fabric,
            hooks,
            authenticator: services.authenticator.clone(),
            workers,
            clients,
            registry,
            running: BTreeMap::new(),
        };
        spawn_local(pulling.run(changes, stopped));
        Self { config, stop }
    }

    /// Applies a new configuration. Only sources whose settings changed are restarted.
    pub(super) fn change(&self, config: &Config) {
        self.config.send_replace(Arc::new(config.clone()));
    }

    /// Stops all sources and waits for them to disconnect.
    pub(super) async fn stop(self) {
        let (ended, end) = oneshot::channel();
        if self.stop.send(ended).is_ok() {
            // Sources that take longer are abandoned.
            let _ = tokio::time::timeout(STOP_TIMEOUT, end).await;
        }
    }
}

struct SourceTasks {
    config: Arc<ArcSwap<Config>>,
    fabric: Fabric,
    hooks: Arc<Hooks>,
    authenticator: Arc<dyn Authenticator>,
    fillers: Fillers,
    /// The workers, and how many sources each has.
    workers: Vec<(ArbiterHandle, usize)>,
    clients: ProtocolClients,
    registry: SourceRegistry,
    running: BTreeMap<PathName, SourceTask>,
}

/// The settings that a task was started with. If they change, the task is restarted.
#[derive(Clone, PartialEq)]
struct SourceSpec {
    url: String,
    config: SourceConfig,
    read_timeout: Duration,
}

struct SourceTask {
    spec: SourceSpec,
    worker: usize,
    /// Dropping this stops the source.
    stopper: DropGuard,
    ended: oneshot::Receiver<()>,
}

impl SourceTasks {
    async fn run(mut self, mut config: watch::Receiver<Arc<Config>>, mut stop: oneshot::Receiver<oneshot::Sender<()>>) {
        let mut assignments = self.fabric.assignments();
        let mut standbys = self.fabric.standby_sources();
        let mut quorum = self.fabric.quorum();
        let mut suspended = self.registry.suspended.subscribe();
        loop {
            self.reap();
            // A standby that takes over is assigned before it leaves this list.
            let standing_by = standbys.borrow_and_update().clone();
            let mut now = assignments.borrow_and_update().clone();
            let settings = config.borrow_and_update().clone();
            self.fillers.follow(&now, &settings);
            let standby = |path| Some(Assignment { source: self.fabric.permitted_source(&path)?, path });
            now.extend(standing_by.into_iter().filter_map(standby));
            let has_quorum = *quorum.borrow_and_update();
            now.retain(|assignment| has_quorum || !assignment.source.exclusive);
            let stopped = suspended.borrow_and_update().clone();
            now.retain(|assignment| !stopped.contains(&assignment.path));
            self.follow(&now, &settings);
            tokio::select! {
                biased;
                asked = &mut stop => return self.end(asked.ok()).await,
                changed = assignments.changed() => if changed.is_err() { return },
                changed = standbys.changed() => if changed.is_err() { return },
                changed = config.changed() => if changed.is_err() { return },
                changed = quorum.changed() => if changed.is_err() { return },
                changed = suspended.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(REAP_INTERVAL) => {}
            }
        }
    }

    /// Removes tasks that have exited or panicked, so that sources that are still assigned get restarted.
    fn reap(&mut self) {
        let workers = &mut self.workers;
        self.running.retain(|path, it| match it.ended.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => true,
            ended => {
                if ended.is_err() {
                    error!(%path, "source task ended unexpectedly");
                }
                workers[it.worker].1 -= 1;
                false
            }
        });
    }

    /// Starts and stops tasks to match the assignments.
    fn follow(&mut self, assignments: &[Assignment], config: &Config) {
        let spec = |assignment: &Assignment| Some((assignment.path.clone(), spec(assignment, config)?));
        let mut all: BTreeMap<PathName, SourceSpec> = assignments.iter().filter_map(spec).collect();
        let over: Vec<PathName> = self
            .running
            .iter()
            .filter(|(path, it)| all.get(*path) != Some(&it.spec))
            .map(|(path, _)| path.clone())
            .collect();
        let mut ended: BTreeMap<PathName, oneshot::Receiver<()>> = BTreeMap::new();
        for path in over {
            if let Some(it) = self.running.remove(&path) {
                drop(it.stopper);
                self.workers[it.worker].1 -= 1;
                ended.insert(path, it.ended);
            }
        }
        all.retain(|path, _| !self.running.contains_key(path));
        for (path, spec) in all {
            let before = ended.remove(&path);
            self.begin(path, spec, before);
        }
    }

    fn begin(&mut self, path: PathName, spec: SourceSpec, before: Option<oneshot::Receiver<()>>) {
        let Some(client) = self.clients.get(spec.config.kind.name).cloned() else { return };
        let least = self.workers.iter().enumerate().min_by_key(|(_, (_, sources))| *sources);
        let Some(worker) = least.map(|(index, _)| index) else { return };
        let stop = CancellationToken::new();
        let stopper = stop.clone().drop_guard();
        let (done, ended) = oneshot::channel();
        let pull = self.context(path.clone(), spec.clone(), stop);
        let (handle, sources) = &mut self.workers[worker];
        *sources += 1;
        spawn_local_on(handle, async move || {
            if let Some(before) = before {
                // Some cameras allow only one connection at a time.
                let _ = tokio::time::timeout(PREDECESSOR_TIMEOUT, before).await;
            }
            let attempt = async |pull: &PullContext| {
                if let Some(address) = client.local_address(&pull.url) {
                    pull.record.listens(UdpSocket::bind((address, 0)).is_ok());
                }
                client.pull(pull).await
            };
            run_with_retries(pull.await, attempt).await;
            // The receiver may have been dropped.
            let _ = done.send(());
        });
        self.running.insert(path, SourceTask { spec, worker, stopper, ended });
    }

    /// Builds a task's context. This may require fetching `$MTX_QUERY` from other nodes.
    fn context(
        &self,
        path: PathName,
        spec: SourceSpec,
        stop: CancellationToken,
    ) -> impl Future<Output = PullContext> + use<> {
        let (registry, fabric, hooks) = (self.registry.clone(), self.fabric.clone(), self.hooks.clone());
        let udp_read_buffer_size = self.config.load().udp_read_buffer_size;
        let authenticator = self.authenticator.clone();
        async move {
            let SourceSpec { mut url, config, read_timeout } = spec;
            if config.needs_query() {
                url = SourceConfig::with_query(&url, &hooks.reader_query(&path).await);
            }
            let record = registry.record(&path, &url);
            PullContext {
                path,
                url,
                config,
                read_timeout,
                udp_read_buffer_size,
                fabric,
                authenticator,
                stop,
                record,
                usage: hooks.usage.clone(),
            }
        }
    }

    async fn end(self, done: Option<oneshot::Sender<()>>) {
        drop(self.fillers);
        // Stop all sources first, so that they wind down in parallel.
        let stopping: BTreeMap<_, _> = self.running.into_iter().map(|(path, task)| (path, task.ended)).collect();
        for (path, ended) in stopping {
            if ended.await.is_err() {
                debug!(%path, "source task has stopped");
            }
        }
        // The receiver may have been dropped.
        let _ = done.map(|done| done.send(()));
    }
}

/// Returns the configured settings of an assigned source.
fn spec(assignment: &Assignment, config: &Config) -> Option<SourceSpec> {
    // Just after a reload, the assignment may refer to a path that no longer has a source.
    let (_, found) = config.path(&assignment.path).filter(|_| !assignment.source.is_hosted())?;
    let PathSource::Pulled(source) = &found.source else { return None };
    // These settings only decide when the source is pulled, so changing them must not restart the task.
    let settings = SourceConfig { on_demand: None, exclusive: false, has_standby: false, ..source.as_ref().clone() };
    Some(SourceSpec { url: assignment.source.url.clone(), config: settings, read_timeout: config.read_timeout })
}
