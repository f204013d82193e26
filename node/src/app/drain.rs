//! Drains this node. It gives up leadership, hands over the paths that can move, asks clients to leave, and
//! disconnects the remaining ones at the deadline.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, watch};
use tokio::time::sleep;
use tracing::{info, warn};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::MemberState;
use weft_cluster::trace::{SpanKey, Trace};
use weft_cluster::{Fabric, Occupants};

use crate::admin::api::{DrainCommand, DrainView, take_source};

/// Controls this node's drain. Cheap to clone.
#[derive(Clone)]
pub(super) struct Drain {
    shared: Arc<DrainContext>,
    wanted: Arc<watch::Sender<DrainTarget>>,
}

struct DrainContext {
    fabric: Fabric,
    cluster: Cluster,
    /// Held while a drain state is being committed.
    commit_lock: Arc<Mutex<()>>,
}

/// The most recently requested state.
#[derive(Clone, Copy, Debug)]
enum DrainTarget {
    /// No request so far.
    Nothing,
    Empty {
        /// When the remaining clients are disconnected.
        until: Option<Instant>,
        trace: Trace<'static>,
    },
    Full(Trace<'static>),
}

/// Timeout for one commit attempt.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

/// If a source is still pulled here after this time, its move is requested again.
const MOVE_RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// How often to check for remaining clients.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Drain {
    /// Must be called on the control thread, where the drain task runs.
    pub(super) fn new(fabric: Fabric, cluster: Cluster) -> Self {
        let shared = Arc::new(DrainContext { fabric, cluster, commit_lock: Arc::default() });
        let (wanted, requests) = watch::channel(DrainTarget::Nothing);
        actix_rt::spawn(shared.clone().run(requests));
        Self { shared, wanted: Arc::new(wanted) }
    }

    /// Starts or ends a drain, or reports its progress. Starting it again replaces the deadline.
    pub(super) fn handle(&self, request: DrainCommand) -> DrainView {
        let (fabric, trace) = (&self.shared.fabric, Trace::Local(SpanKey::random()));
        match request {
            DrainCommand::Begin { deadline_seconds } => {
                let within = deadline_seconds.map(Duration::from_secs_f64);
                info!(deadline = ?within, again = fabric.is_draining(), "draining the node");
                let _span = trace.root("drain");
                fabric.drain();
                let until = within.map(|within| Instant::now() + within);
                self.wanted.send_replace(DrainTarget::Empty { until, trace });
            }
            DrainCommand::End => {
                info!("node undrained: accepting publishers and readers");
                let _span = trace.root("undrain");
                fabric.undrain();
                self.wanted.send_replace(DrainTarget::Full(trace));
            }
            DrainCommand::Look => {}
        }
        self.view()
    }

    fn view(&self) -> DrainView {
        let DrainContext { fabric, cluster, .. } = &*self.shared;
        let Occupants { publishers, readers } = fabric.occupants();
        let until = match *self.wanted.borrow() {
            DrainTarget::Empty { until, .. } => until,
            DrainTarget::Nothing | DrainTarget::Full(_) => None,
        };
        let state = cluster.state().read();
        let agreed = state.members().get(cluster.id()).is_some_and(|me| me.state == MemberState::Draining);
        DrainView {
            node: fabric.node().to_owned(),
            draining: fabric.is_draining(),
            agreed,
            publishers,
            readers,
            seconds_left: until.map(|until| until.saturating_duration_since(Instant::now()).as_secs_f64()),
        }
    }
}

impl DrainContext {
    async fn run(self: Arc<Self>, mut requests: watch::Receiver<DrainTarget>) {
        loop {
            let wanted = *requests.borrow_and_update();
            tokio::select! {
                // A new request cancels the work for the current one.
                next = requests.changed() => if next.is_err() {
                    return;
                },
                () = self.follow(wanted) => {}
            }
        }
    }

    async fn follow(&self, wanted: DrainTarget) {
        match wanted {
            DrainTarget::Nothing => {}
            DrainTarget::Empty { until, trace } => {
                tokio::join!(self.hand_over(trace), self.evict_at_deadline(until, trace));
            }
            DrainTarget::Full(trace) => self.commit(false, trace).await,
        }
        std::future::pending::<()>().await;
    }

    /// Retries until the state is committed. Without a quorum that can take long; clients are asked to leave meanwhile.
    async fn commit(&self, drained: bool, trace: Trace<'_>) {
        let _span = trace.span("commit");
        loop {
            let (cluster, commit_lock) = (self.cluster.clone(), self.commit_lock.clone());
            // Spawned and serialized, because a cancelled attempt could otherwise commit after the next request.
            let attempt = actix_rt::spawn(async move {
                let _turn = commit_lock.lock().await;
                cluster.set_drained(drained, COMMIT_TIMEOUT).await
            });
            match attempt.await {
                Ok(Ok(_)) | Err(_) => return,
                Ok(Err(error)) => warn!(%error, drained, "cannot commit the node's drain state to the cluster yet"),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Hands over everything that can move without help from clients: leadership, standby paths and sources.
    async fn hand_over(&self, trace: Trace<'_>) {
        self.commit(true, trace).await;
        let span = trace.span("resign");
        if self.cluster.resign().await {
            drop(span);
        } else {
            span.fail("leadership not transferred yet");
            warn!("Raft leadership not transferred yet");
        }
        let mut asked: Option<Instant> = None;
        loop {
            match self.cluster.hand_to_standbys(COMMIT_TIMEOUT).await {
                Ok(0) => {}
                Ok(paths) => {
                    info!(paths, "paths handed over to standbys on other nodes");
                    trace.span("hand over").set_number("weft.count", paths as u64);
                }
                Err(error) => warn!(%error, "standbys cannot be promoted yet"),
            }
            if asked.is_none_or(|asked| asked.elapsed() >= MOVE_RETRY_INTERVAL) {
                asked = Some(Instant::now());
                self.move_sources(trace).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks other nodes to take over the sources. They connect first and then take ownership.
    async fn move_sources(&self, trace: Trace<'_>) {
        let mut questions: Vec<_> = self.cluster.sources_elsewhere();
        questions.retain(|(path, _)| self.fabric.is_movable(path));
        if !questions.is_empty() {
            info!(sources = questions.len(), "moving sources to other nodes");
            let _span = trace.span("move sources").set_number("weft.count", questions.len() as u64);
            let questions = questions.iter().map(|(path, to)| (*to, take_source(path))).collect();
            // Moves that time out or are refused are retried in the next round.
            let _ = self.cluster.query_client().query_each(questions, COMMIT_TIMEOUT).await;
        }
    }

    /// Disconnects the remaining clients at the deadline.
    async fn evict_at_deadline(&self, until: Option<Instant>, trace: Trace<'_>) {
        let (begun, mut logged) = (Instant::now(), false);
        loop {
            let left = self.fabric.occupants();
            if left != Occupants::default() && until.is_some_and(|until| until <= Instant::now()) {
                warn!(left.publishers, left.readers, "drain deadline reached: disconnecting the remaining clients");
                trace.span("evict").set_number("weft.count", (left.publishers + left.readers) as u64);
                self.fabric.evict();
            }
            if !logged && left == Occupants::default() {
                logged = true;
                trace.span("drained").took(begun.elapsed());
                info!("drain complete: no publishers or readers left");
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
