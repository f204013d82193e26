//! Emptying this node: leadership first, then what can go on elsewhere by itself, then everybody else, and after a deadline
//! whoever is still there.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, watch};
use tokio::time::sleep;
use tracing::{info, warn};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::MemberState;
use weft_cluster::trace::{SpanKey, Trace};
use weft_cluster::{Fabric, Occupants};

use crate::api::{DrainCommand, DrainView, take_source};

/// The drain of this node, if there is one. Cheap to clone.
#[derive(Clone)]
pub(super) struct Drain {
    shared: Arc<DrainContext>,
    wanted: Arc<watch::Sender<DrainTarget>>,
}

struct DrainContext {
    fabric: Fabric,
    cluster: Cluster,
    /// Held by the request that is being agreed on.
    agreeing: Arc<Mutex<()>>,
}

/// What was asked for last.
#[derive(Clone, Copy, Debug)]
enum DrainTarget {
    /// Nothing yet.
    Nothing,
    Empty {
        /// Then whoever stays is sent away.
        until: Option<Instant>,
        trace: Trace<'static>,
    },
    Full(Trace<'static>),
}

/// How long an agreement may take before it is tried again.
const AGREE: Duration = Duration::from_secs(3);

/// A source that is still pulled here after this time has not moved: somebody is asked again.
const ASK_AGAIN: Duration = Duration::from_secs(3);

/// How often it is looked who is still there.
const LOOK: Duration = Duration::from_millis(100);

impl Drain {
    /// On the control thread, which does what it takes.
    pub(super) fn new(fabric: Fabric, cluster: Cluster) -> Self {
        let shared = Arc::new(DrainContext { fabric, cluster, agreeing: Arc::default() });
        let (wanted, requests) = watch::channel(DrainTarget::Nothing);
        actix_rt::spawn(shared.clone().run(requests));
        Self { shared, wanted: Arc::new(wanted) }
    }

    /// Begins, or ends, or says how far it is. A drain that is asked for again gets the new deadline.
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
                // Another request ends what is done for this one.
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
                tokio::join!(self.hand_over(trace), self.send_away(until, trace));
            }
            DrainTarget::Full(trace) => self.agree(false, trace).await,
        }
        std::future::pending::<()>().await;
    }

    /// Until the others have agreed: without a majority that may take long, and people are asked to go meanwhile.
    async fn agree(&self, drained: bool, trace: Trace<'_>) {
        let _span = trace.span("commit");
        loop {
            let (cluster, agreeing) = (self.cluster.clone(), self.agreeing.clone());
            // On its own, and one after the other: what was given up half-way would be agreed on after what was asked for next.
            let attempt = actix_rt::spawn(async move {
                let _turn = agreeing.lock().await;
                cluster.set_drained(drained, AGREE).await
            });
            match attempt.await {
                Ok(Ok(_)) | Err(_) => return,
                Ok(Err(error)) => warn!(%error, drained, "cannot commit the node's drain state to the cluster yet"),
            }
            sleep(LOOK).await;
        }
    }

    /// What goes on elsewhere without anybody who publishes or reads doing anything.
    async fn hand_over(&self, trace: Trace<'_>) {
        self.agree(true, trace).await;
        let span = trace.span("resign");
        if self.cluster.resign().await {
            drop(span);
        } else {
            span.fail("leadership not transferred yet");
            warn!("Raft leadership not transferred yet");
        }
        let mut asked: Option<Instant> = None;
        loop {
            match self.cluster.hand_to_standbys(AGREE).await {
                Ok(0) => {}
                Ok(paths) => {
                    info!(paths, "paths handed over to standbys on other nodes");
                    trace.span("hand over").set_number("weft.count", paths as u64);
                }
                Err(error) => warn!(%error, "standbys cannot be promoted yet"),
            }
            if asked.is_none_or(|asked| asked.elapsed() >= ASK_AGAIN) {
                asked = Some(Instant::now());
                self.move_sources(trace).await;
            }
            sleep(LOOK).await;
        }
    }

    /// Other nodes connect to the sources first, then the paths become theirs.
    async fn move_sources(&self, trace: Trace<'_>) {
        let mut questions: Vec<_> = self.cluster.sources_elsewhere();
        questions.retain(|(path, _)| self.fabric.is_movable(path));
        if !questions.is_empty() {
            info!(sources = questions.len(), "moving sources to other nodes");
            let _span = trace.span("move sources").set_number("weft.count", questions.len() as u64);
            let questions = questions.iter().map(|(path, to)| (*to, take_source(path))).collect();
            // Who does not answer, or is not willing, is asked again.
            let _ = self.cluster.query_client().ask_each(questions, AGREE).await;
        }
    }

    /// Whoever stays is sent away when the time is over.
    async fn send_away(&self, until: Option<Instant>, trace: Trace<'_>) {
        let (begun, mut said) = (Instant::now(), false);
        loop {
            let left = self.fabric.occupants();
            if left != Occupants::default() && until.is_some_and(|until| until <= Instant::now()) {
                warn!(left.publishers, left.readers, "drain deadline reached: disconnecting the remaining clients");
                trace.span("evict").set_number("weft.count", (left.publishers + left.readers) as u64);
                self.fabric.evict();
            }
            if !said && left == Occupants::default() {
                said = true;
                trace.span("drained").took(begun.elapsed());
                info!("drain complete: no publishers or readers left");
            }
            sleep(LOOK).await;
        }
    }
}
