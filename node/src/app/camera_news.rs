//! Tells the nodes that may take a camera over what they must know: its refused logins, its stream, and that its
//! events have worked.
//!
//! Nothing waits for this, and nothing passes through Raft. News is repeated for the nodes that have missed it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, interval, sleep};
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_base::state::StateFile;
use weft_base::state::files::{CAMERA_EVENTS, CAMERA_STREAMS};
use weft_cluster::fitness::Task;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{NodeId, State};
use weft_cluster::task::spawn_local;
use weft_proto::id::PathName;
use weft_serve::camera::{SavedStream, WorkingEvents};
use weft_serve::logins::{LoginLedger, LoginReport};
use weft_serve::session::Services;

const LOGINS_REPEAT_INTERVAL: Duration = Duration::from_secs(10);
const HISTORY_REPEAT_INTERVAL: Duration = Duration::from_secs(120);

/// Changes within this time go into one message.
const LOGINS_PAUSE: Duration = Duration::from_millis(50);
const HISTORY_PAUSE: Duration = Duration::from_secs(1);

/// The most items in one message, which keeps it well below the limit on queries.
const ITEMS_MAX: usize = 64;

const SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Logins that cameras have refused.
#[derive(Serialize, Deserialize)]
struct RefusedLogins(Vec<LoginReport>);

impl PeerQuery for RefusedLogins {
    const NAME: &str = "refusedLogins";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        self.0.iter().all(|item| caller.scope.contains(&item.path))
    }
}

/// Cameras whose events have worked.
#[derive(Serialize, Deserialize)]
struct WorkingCameraEvents(Vec<WorkingEvents>);

impl PeerQuery for WorkingCameraEvents {
    const NAME: &str = "workingCameraEvents";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        self.0.iter().all(|item| caller.scope.contains(&item.path))
    }
}

/// The streams that cameras last had.
#[derive(Serialize, Deserialize)]
struct CameraStreams(Vec<SavedStream>);

impl PeerQuery for CameraStreams {
    const NAME: &str = "cameraStreams";
    const CALLERS: Callers = Callers::Any;
    type Response = bool;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        self.0.iter().all(|item| caller.scope.contains(&item.path))
    }
}

/// Starts the tasks on this thread.
pub(super) fn start(services: &Arc<Services>, cluster: &Cluster) {
    let events_file = StateFile::<Vec<WorkingEvents>>::new(&services.data_folder, CAMERA_EVENTS);
    for entry in events_file.load().unwrap_or_default() {
        services.cameras.history.add(&entry);
    }
    let streams_file = StateFile::<Vec<SavedStream>>::new(&services.data_folder, CAMERA_STREAMS);
    for stream in streams_file.load().unwrap_or_default() {
        services.cameras.streams.add(&stream);
    }
    spawn_local(keep_history(services.clone(), cluster.clone(), events_file, streams_file));
    if cluster.identity().is_some() {
        spawn_local(share_logins(cluster.clone()));
    }
}

/// Takes news in. An edge is believed only about sources that this node may pull, and only about their logins.
pub(super) fn add_queries(services: &Arc<Services>, router: &mut QueryRouter) {
    router.add(services, async |services, caller, RefusedLogins(reports)| {
        for report in reports.iter().take(ITEMS_MAX) {
            if is_believed(&services, &caller, &report.path, |url| report.concerns(url)) {
                LoginLedger::of_process().merge(report);
            }
        }
        Some(true)
    });
    router.add(services, async |services, caller, WorkingCameraEvents(entries)| {
        for entry in entries.iter().take(ITEMS_MAX) {
            if is_believed(&services, &caller, &entry.path, |url| url.to_ascii_lowercase().contains(&entry.address)) {
                services.cameras.history.add(entry);
            }
        }
        Some(true)
    });
    router.add(services, async |services, caller, CameraStreams(streams)| {
        for stream in streams.iter().take(ITEMS_MAX) {
            if is_believed(&services, &caller, &stream.path, |_| true) {
                services.cameras.streams.add(stream);
            }
        }
        Some(true)
    });
}

fn is_believed(services: &Services, caller: &Caller, path: &str, concerns: impl Fn(&str) -> bool) -> bool {
    if caller.is_among(Callers::Trusted) {
        return true;
    }
    let source = PathName::new(path).ok().and_then(|path| services.fabric.permitted_source(&path));
    source.is_some_and(|source| concerns(&source.url))
}

async fn share_logins(cluster: Cluster) {
    let ledger = LoginLedger::of_process();
    let mut repetitions = interval(LOGINS_REPEAT_INTERVAL);
    loop {
        let repeats = tokio::select! {
            _ = repetitions.tick() => true,
            () = ledger.has_news.notified() => false,
        };
        let reports = ledger.take_reports(repeats);
        if let Some(report) = reports.first() {
            let earlier = recipients(&cluster, &report.path).into_iter().filter(|node| *node < cluster.id());
            ledger.set_position(earlier.count() as u32);
        }
        send(&cluster, reports, |report| &report.path, RefusedLogins);
        sleep(LOGINS_PAUSE).await;
    }
}

/// Saves the event history and the streams when they change, and sends the part about this node's paths.
async fn keep_history(
    services: Arc<Services>,
    cluster: Cluster,
    events_file: StateFile<Vec<WorkingEvents>>,
    streams_file: StateFile<Vec<SavedStream>>,
) {
    let cameras = &services.cameras;
    let is_own = |path: &str| PathName::new(path).is_ok_and(|path| services.fabric.is_online_here(&path));
    let mut sent_at = Instant::now();
    loop {
        sleep(HISTORY_PAUSE).await;
        let has_new_events = cameras.history.take_change();
        let has_new_streams = cameras.streams.take_change();
        if !has_new_events && !has_new_streams && sent_at.elapsed() < HISTORY_REPEAT_INTERVAL {
            continue;
        }
        sent_at = Instant::now();
        let config = services.config.load_full();
        let exists = |path: &str| PathName::new(path).is_ok_and(|path| config.paths.record(&path).is_some());
        let entries = cameras.history.prune(exists);
        let own: Vec<WorkingEvents> = entries.iter().filter(|entry| is_own(&entry.path)).cloned().collect();
        send(&cluster, own, |entry| &entry.path, WorkingCameraEvents);
        let mut streams = cameras.streams.prune(exists);
        let own: Vec<SavedStream> = streams.iter().filter(|stream| is_own(&stream.path)).cloned().collect();
        send(&cluster, own, |stream| &stream.path, CameraStreams);
        if has_new_events {
            let _ = events_file.save_in_background(&entries).await;
        }
        if has_new_streams {
            streams.retain(|stream| stream.secret_target.is_none());
            let _ = streams_file.save_in_background(&streams).await;
        }
    }
}

/// Sends each item to the nodes that may take its path over.
pub(super) fn send<T: Clone, Q: PeerQuery>(
    cluster: &Cluster,
    items: Vec<T>,
    path_of: fn(&T) -> &str,
    wrap: fn(Vec<T>) -> Q,
) {
    let mut by_node = BTreeMap::<NodeId, Vec<T>>::new();
    for item in items {
        for node in recipients(cluster, path_of(&item)) {
            by_node.entry(node).or_default().push(item.clone());
        }
    }
    for (node, items) in by_node {
        let queries: Vec<Q> = items.chunks(ITEMS_MAX).map(|items| wrap(items.to_vec())).collect();
        let cluster = cluster.clone();
        spawn_local(async move {
            for query in queries {
                if query::ask_slowly(&cluster, node, &query, SEND_TIMEOUT).await.is_err() {
                    break;
                }
            }
        });
    }
}

/// The other nodes that may pull a path, and so have its password. Core nodes also tell each other about all paths.
fn recipients(cluster: &Cluster, path: &str) -> Vec<NodeId> {
    let Ok(path) = PathName::new(path) else { return Vec::new() };
    let rule = cluster.source_rule(&path);
    let state = cluster.state().read();
    let is_concerned =
        |node: &NodeId| state.is_core(cluster.id()) && state.is_core(*node) || rule.permits_path(&state, *node, &path);
    let others = state.members().iter().map(|(node, _)| node).filter(|node| *node != cluster.id());
    others.filter(|node| Task::Own.is_open_to(&state, *node) && is_concerned(node)).collect()
}
