//! Drains this node. It fails its readiness checks, and serves on until load balancers have noticed. Then it gives up
//! leadership, hands over the paths that can move, asks clients to leave, and disconnects the rest at the deadline.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, sleep_until};
use tracing::{info, warn};
use weft_admin::api::{DrainCommand, DrainView};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::MemberState;
use weft_cluster::task::spawn_local;
use weft_cluster::trace::{SpanKey, Trace};
use weft_cluster::{Fabric, Occupants};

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
    /// Tells the mover to give the sources away.
    moves_sources: Arc<AtomicBool>,
}

/// The most recently requested state.
#[derive(Clone, Copy, Debug)]
enum DrainTarget {
    /// No request so far.
    Nothing,
    Empty {
        /// When the node starts to refuse clients.
        from: Instant,
        /// When the remaining clients are disconnected.
        until: Option<Instant>,
        trace: Trace<'static>,
    },
    Full(Trace<'static>),
}

/// Timeout for one commit attempt.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

/// How often to check for remaining clients.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Drain {
    /// Must be called on the control thread, where the drain task runs.
    pub(super) fn new(fabric: Fabric, cluster: Cluster, moves_sources: Arc<AtomicBool>) -> Self {
        let shared = Arc::new(DrainContext { fabric, cluster, commit_lock: Arc::default(), moves_sources });
        let (wanted, requests) = watch::channel(DrainTarget::Nothing);
        spawn_local(shared.clone().run(requests));
        Self { shared, wanted: Arc::new(wanted) }
    }

    /// Whether a drain or a shutdown has begun, even if clients are still accepted.
    pub(super) fn has_begun(&self) -> bool {
        self.times().is_some() || self.shared.fabric.is_draining()
    }

    /// Starts or ends a drain, or reports its progress. Starting it again replaces the deadline, and never extends the
    /// `delay` before clients are refused.
    pub(super) fn handle(&self, request: DrainCommand, delay: Duration) -> DrainView {
        let (fabric, trace) = (&self.shared.fabric, Trace::Local(SpanKey::random()));
        match request {
            DrainCommand::Begin { deadline_seconds } => {
                let within = deadline_seconds.map(Duration::from_secs_f64);
                info!(deadline = ?within, again = self.has_begun(), "draining the node");
                let _span = trace.root("drain");
                let now = Instant::now();
                // Clients need the rest of the time to leave.
                let from = now + within.map_or(delay, |within| delay.min(within / 2));
                let from = self.times().map_or(from, |(earlier, _)| from.min(earlier));
                if from <= now {
                    fabric.drain();
                }
                self.wanted.send_replace(DrainTarget::Empty { from, until: within.map(|within| now + within), trace });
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

    /// When the current drain refuses clients, and its deadline.
    fn times(&self) -> Option<(Instant, Option<Instant>)> {
        match *self.wanted.borrow() {
            DrainTarget::Empty { from, until, .. } => Some((from, until)),
            DrainTarget::Nothing | DrainTarget::Full(_) => None,
        }
    }

    fn view(&self) -> DrainView {
        let DrainContext { fabric, cluster, .. } = &*self.shared;
        let Occupants { publishers, readers } = fabric.occupants();
        let (from, until) = self.times().unzip();
        let seconds_to = |time: Instant| time.saturating_duration_since(Instant::now()).as_secs_f64();
        let state = cluster.state().read();
        let agreed = state.members().get(cluster.id()).is_some_and(|me| me.state == MemberState::Draining);
        DrainView {
            node: fabric.node().to_owned(),
            draining: self.has_begun(),
            agreed,
            publishers,
            readers,
            seconds_left: until.flatten().map(seconds_to),
            delay_seconds_left: from.filter(|_| !fabric.is_draining()).map(seconds_to),
        }
    }
}

impl DrainContext {
    async fn run(self: Arc<Self>, mut requests: watch::Receiver<DrainTarget>) {
        loop {
            let wanted = *requests.borrow_and_update();
            tokio::select! {
                biased;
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
            DrainTarget::Empty { from, until, trace } => {
                sleep_until(from.into()).await;
                self.fabric.drain();
                tokio::join!(self.hand_over(trace), self.evict_at_deadline(until, trace));
            }
            DrainTarget::Full(trace) => {
                // The delay may have ended while the request was being handled.
                self.fabric.undrain();
                self.moves_sources.store(false, Ordering::Relaxed);
                self.commit(false, trace).await;
            }
        }
        std::future::pending::<()>().await;
    }

    /// Retries until the state is committed. Without a quorum that can take long; clients are asked to leave meanwhile.
    async fn commit(&self, drained: bool, trace: Trace<'_>) {
        let _span = trace.span("commit");
        loop {
            let (cluster, commit_lock) = (self.cluster.clone(), self.commit_lock.clone());
            // Spawned and serialized, because a cancelled attempt could otherwise commit after the next request.
            let attempt = spawn_local(async move {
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
        loop {
            match self.cluster.hand_to_standbys(COMMIT_TIMEOUT).await {
                Ok(0) => {}
                Ok(paths) => {
                    info!(paths, "paths handed over to standbys on other nodes");
                    trace.span("hand over").set_number("weft.count", paths as u64);
                }
                Err(error) => warn!(%error, "standbys cannot be promoted yet"),
            }
            self.move_sources(trace);
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Lets the mover begin. Any earlier, its claims would time out during the election, or race with the standbys'.
    fn move_sources(&self, trace: Trace<'_>) {
        let sources = self.fabric.assignments().borrow().len();
        if !self.moves_sources.swap(true, Ordering::Relaxed) && sources > 0 {
            info!(sources, "moving sources to other nodes");
            trace.span("move sources").set_number("weft.count", sources as u64);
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
