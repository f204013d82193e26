//! The web console and its live data. The console makes changes through the API's other routes.
//!
//! The event `journal` and the load `meter` always run, and the other nodes' loads are always copied, so that a newly
//! opened page can show history. While a viewer is connected, each node's `report` is fetched once a second and merged
//! into an `inventory`, from which each viewer's `stream` builds a `frame`. Work that grows with the number of paths or
//! sessions runs on the blocking pool, not on the control thread.

mod assets;
mod frame;
mod inventory;
mod journal;
mod media;
mod meter;
mod other_consoles;
mod report;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout, timeout_at};
use weft_base::query::{Encoded, QueryRouter};
use weft_cluster::ownership::PathScope;
use weft_cluster::task::{spawn, spawn_blocking, spawn_local};
use weft_proto::id::PathName;
use weft_recording::Recording;

pub(super) use self::assets::router as assets;
use self::frame::LiveQuery;
use self::inventory::{Inventory, ReportCache};
use self::journal::{ClusterEvent, Journal};
pub(super) use self::media::router as media;
use self::meter::Meter;
pub use self::meter::PathTraffic;
use self::other_consoles::KnownConsoles;
pub(super) use self::other_consoles::OtherConsole;
use self::report::{HistoryRequest, NodeReport, ReportRequest};
pub(super) use self::stream::routes;
use super::{ApiSource, ClusterSource, ConfigSource, PeerNodes, StatusView};
use crate::problems::{ProblemBoard, ProblemEntry};

/// Provides the data that the API's other backends lack. Called on the blocking pool.
pub trait ConsoleSource: Send + Sync {
    /// The counters of this node's live paths.
    fn traffic(&self) -> Vec<PathTraffic>;

    /// The owners of all paths that have one.
    fn owners(&self) -> PathOwners;

    /// The label of a path's previous owner, and why it lost the path.
    fn previous_owner(&self, path: &PathName) -> Option<(String, &'static str)>;
}

/// Owners by path.
pub type PathOwners = BTreeMap<PathName, PathOwnerView>;

/// The owner of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathOwnerView {
    /// The node's label.
    pub node: Arc<str>,
    /// Whether the owner pulls a source, in which case the path can be moved.
    pub is_pulled: bool,
}

/// The console's data sources.
pub struct ConsoleBackends {
    /// This node's paths and sessions.
    pub node: Arc<dyn ApiSource>,
    /// The members.
    pub cluster: Arc<dyn ClusterSource>,
    /// The configuration.
    pub config: Arc<dyn ConfigSource>,
    /// The other nodes.
    pub others: Arc<dyn PeerNodes>,
    /// This node's recordings.
    pub recording: Arc<Recording>,
    /// The list of problems.
    pub problems: Arc<ProblemBoard>,
    /// Traffic and owners.
    pub paths: Arc<dyn ConsoleSource>,
}

/// Gathers live data, once for all viewers. It outlives reloads.
pub struct Console {
    backends: ConsoleBackends,
    meter: Mutex<Meter>,
    journal: Mutex<Journal>,
    reports: Mutex<ReportCache>,
    consoles: Mutex<KnownConsoles>,
    live: watch::Sender<LiveState>,
    /// The query of each open stream.
    viewers: Mutex<Vec<Weak<LiveQuery>>>,
    viewer_joined: Notify,
    /// Held while a report is built, so that reports use one thread however many nodes request them.
    reporting: tokio::sync::Mutex<()>,
}

/// The latest data for all viewers.
#[derive(Clone, Default)]
struct LiveState {
    status: Option<Arc<StatusView>>,
    /// How many configurations this node has been seen to apply.
    applied: u64,
    /// Oldest first.
    events: Arc<[ClusterEvent]>,
    /// `None` while there are no viewers.
    inventory: Option<Arc<Inventory>>,
}

/// How often the cluster is checked for events. An event reaches viewers at once, without waiting for reports.
const JOURNAL_INTERVAL: Duration = Duration::from_millis(500);

/// How often reports are collected, which is also the timeout for peers.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum pause between two rounds of reports, however many viewers join.
const REPORT_PAUSE: Duration = Duration::from_millis(200);

/// How many peers are asked for their points per step, on average. Larger clusters copy more points less often.
const COPIES_PER_STEP: usize = 16;

impl Console {
    /// Spawns the console's tasks on this thread. They run until the node stops.
    pub fn start(backends: ConsoleBackends) -> Arc<Self> {
        let console = Arc::new(Self {
            backends,
            meter: Mutex::new(Meter::new(Instant::now())),
            journal: Mutex::default(),
            reports: Mutex::default(),
            consoles: Mutex::default(),
            live: watch::Sender::default(),
            viewers: Mutex::default(),
            viewer_joined: Notify::new(),
            reporting: tokio::sync::Mutex::default(),
        });
        spawn_local(console.clone().keep_journal());
        spawn_local(console.clone().keep_history());
        spawn_local(console.clone().keep_inventory());
        console
    }

    /// The paths that have an owner or are configured by name. Blocks.
    pub(super) fn path_names(&self) -> impl Iterator<Item = PathName> {
        let configured = self.backends.node.configured_paths().into_iter().flat_map(|name| PathName::new(&name));
        self.backends.paths.owners().into_keys().chain(configured)
    }

    pub(super) fn publisher_absent_since(&self, path: &PathName) -> Option<SystemTime> {
        self.backends.problems.publisher_absent_since(path)
    }

    /// Whether this node is one of several, and has no quorum.
    pub(super) fn lacks_quorum(&self) -> bool {
        self.live.borrow().status.as_ref().is_some_and(|status| !status.quorum && status.nodes.len() > 1)
    }

    /// The list of problems. A silent node must not delay the caller, so the request continues in its own task.
    pub(super) async fn problems(&self) -> Vec<ProblemEntry> {
        let board = self.backends.problems.clone();
        let _ = timeout(REPORT_PAUSE, spawn(async move { board.list().await })).await;
        self.backends.problems.known().items
    }

    /// Gives peers this node's history, and its report on the paths in their scope.
    pub fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |console, caller, request: ReportRequest| {
            let report = console.report(caller.scope, request).await?;
            spawn_blocking(move || Encoded::new(&report)).await.ok()
        });
        router.add(self, async |console, _, HistoryRequest(points)| {
            let mut history = console.off_thread(|console| console.meter.lock().history()).await?;
            history.drain(..history.len().saturating_sub(points));
            Some(Encoded::new(&history))
        });
    }

    /// Returns `None` if the node is too busy.
    async fn report(self: &Arc<Self>, scope: PathScope, request: ReportRequest) -> Option<NodeReport> {
        let _turn = timeout(REPORT_INTERVAL, self.reporting.lock()).await.ok()?;
        let runtime = tokio::runtime::Handle::current();
        self.off_thread(move |console| runtime.block_on(NodeReport::of(console, &scope, &request))).await
    }

    async fn keep_journal(self: Arc<Self>) {
        loop {
            if let Ok(status) = self.backends.cluster.status().await {
                self.off_thread(|console| console.observe(Arc::new(status))).await;
            }
            sleep(JOURNAL_INTERVAL).await;
        }
    }

    fn observe(&self, status: Arc<StatusView>) {
        let (mut journal, config, now) = (self.journal.lock(), self.backends.config.in_force(), SystemTime::now());
        let is_new_config = journal.config.replace(config.clone()).is_none_or(|old| !Arc::ptr_eq(&old, &config));
        journal.observe_cluster(&status, &*self.backends.paths, now);
        journal.observe_configuration(&config, now);
        journal.observe_recordings(&status.node, &self.backends.recording.problem_changes());
        self.live.send_if_modified(|live| {
            live.status = Some(status);
            live.applied += u64::from(is_new_config);
            let has_news = live.events.last() != journal.events().last();
            if has_news {
                live.events = journal.events().into();
            }
            has_news
        });
    }

    async fn keep_history(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(meter::HISTORY_STEP);
        for step in 0..usize::MAX {
            ticks.tick().await;
            self.off_thread(|console| console.meter.lock().record(&*console.backends.paths, Instant::now())).await;
            let members = self.live.borrow().status.as_ref().map_or(1, |status| status.nodes.len());
            // An edge's line may be metered.
            if let Some(points) = points_to_copy(step, members).filter(|_| self.backends.others.referral().is_none()) {
                self.copy_history(points).await;
            }
        }
    }

    async fn copy_history(self: &Arc<Self>, points: usize) {
        let others = self.backends.others.ask_unmetered(&HistoryRequest(points), REPORT_INTERVAL).await;
        self.off_thread(move |console| {
            let (mut reports, now) = (console.reports.lock(), console.backends.node.info().uptime);
            reports.expire_history(now);
            for part in others.parts {
                let points = part.answer.decode().unwrap_or_default();
                reports.add_history(&part.name, &points, now);
            }
        })
        .await;
    }

    async fn keep_inventory(self: Arc<Self>) {
        loop {
            let viewers: Vec<_> = self.viewers.lock().iter().filter_map(Weak::upgrade).collect();
            let Some(request) = ReportRequest::for_viewers(viewers) else {
                self.off_thread(|console| {
                    console.reports.lock().forget_reports();
                    console.publish(None);
                })
                .await;
                self.viewer_joined.notified().await;
                continue;
            };
            let next = tokio::time::Instant::now() + REPORT_INTERVAL;
            self.gather(request).await;
            sleep(REPORT_PAUSE).await;
            let _ = timeout_at(next, self.viewer_joined.notified()).await;
        }
    }

    async fn gather(self: &Arc<Self>, request: ReportRequest) {
        let has_sessions = request.wants_sessions();
        // A silent node must not delay the frame, so the request continues in its own task.
        let board = self.backends.problems.clone();
        let fetching = spawn_local(async move { board.list().await });
        let (own, others, _) = tokio::join!(
            self.report(PathScope::all().clone(), request.clone()),
            self.backends.others.poll(&request, REPORT_INTERVAL),
            timeout(REPORT_INTERVAL, fetching)
        );
        self.off_thread(move |console| {
            let Some(status) = console.live.borrow().status.clone() else { return };
            let others = others.parts.into_iter();
            let others = others.filter_map(|part| Some((part.name, part.answer.decode()?)));
            let others: Vec<(String, NodeReport)> = others.collect();
            let mut journal = console.journal.lock();
            others.iter().for_each(|(node, report)| journal.observe_recordings(node, &report.problem_changes));
            let owners = journal.owners();
            drop(journal);
            let mut reports = console.reports.lock();
            reports.update(
                others.into_iter().chain(own.map(|own| (status.node.clone(), own))),
                &status,
                console.backends.node.info().uptime,
            );
            let mut inventory = reports.merge(&owners, console.backends.node.configured_paths());
            let problems = console.backends.problems.known().items;
            inventory.mark_dark_paths(&problems);
            inventory.settle_states(&console.backends.config.in_force().config);
            console.publish(Some(Arc::new(Inventory { problems, has_sessions, ..inventory })));
        })
        .await;
    }

    /// The old inventory is freed outside the channel's lock, which the control thread takes too.
    fn publish(&self, mut inventory: Option<Arc<Inventory>>) {
        self.live.send_modify(|live| std::mem::swap(&mut live.inventory, &mut inventory));
    }

    /// Runs `work` on the blocking pool; `None` if it panics.
    async fn off_thread<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Option<T> {
        let console = self.clone();
        spawn_blocking(move || work(&console)).await.ok()
    }
}

/// How many points to copy from each peer in this step, if any. Rounds overlap, so that a missed response leaves no hole.
fn points_to_copy(step: usize, members: usize) -> Option<usize> {
    let steps = members.div_ceil(COPIES_PER_STEP).max(1);
    step.is_multiple_of(steps).then_some(2 * steps + 1)
}
