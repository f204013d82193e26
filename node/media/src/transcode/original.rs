//! Makes all outputs of one original that are assigned to this node, with one process.
//!
//! When the outputs change, a new process starts for all of them. The old one runs on until each has moved over, which is
//! at the next keyframe at the latest.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, select_all};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{info, warn};
use weft_cluster::path::{Identity, ReaderRole, SessionInfo};
use weft_cluster::stream::{Join, Start, Stream, Times, WorkerWaker};
use weft_cluster::task::spawn_local;
use weft_cluster::trace::Trace;
use weft_cluster::{Backoff, Fabric, Publication, Subscription};
use weft_config::transcode::{TRANSCODER, TranscodeProfile, TranscoderConfig};
use weft_proto::id::PathName;
use weft_proto::media::VideoSet;
use weft_proto::time::ClockRate;

use super::Transcoders;
use super::encoder::{Encoder, EncoderChoice};
use super::input::FrameReader;
use super::output::Output;
use super::run::{self, OutputFrame, RunCounters, RunPlan};

/// The pause after a failure doubles between these bounds, and resets after a process has run for the longer one.
const RETRY_FIRST: Duration = Duration::from_millis(250);
const RETRY_LAST: Duration = Duration::from_secs(8);

/// How often the speed is measured.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// How long a backlog waits for its next frame. The encoder holds the last one while the video pauses.
const BACKLOG_WAIT: Duration = Duration::from_millis(700);

/// How often and how long the first frame waits for this node to own its path.
const CLAIM_ATTEMPTS: u32 = 20;
const CLAIM_RETRY: Duration = Duration::from_millis(50);

/// The outputs of one original that are assigned to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OriginalPlan {
    pub(super) settings: TranscoderConfig,
    pub(super) encoders: EncoderChoice,
    pub(super) outputs: BTreeMap<PathName, TranscodeProfile>,
}

/// A running process. Dropping it kills that.
struct ActiveRun {
    serial: u64,
    encoder: Encoder,
    /// The output of each of its streams.
    outputs: Vec<PathName>,
    counters: Rc<RunCounters>,
    began: Instant,
    has_output: bool,
    task: actix_rt::task::JoinHandle<Result<(), String>>,
}

struct OriginalTask {
    transcoders: Arc<Transcoders>,
    path: PathName,
    plan: OriginalPlan,
    outputs: BTreeMap<PathName, Output>,
    /// Oldest first.
    runs: Vec<ActiveRun>,
    next_serial: u64,
    frames: mpsc::Sender<OutputFrame>,
    /// When the next process is due.
    start_at: Option<Instant>,
    backoff: Backoff,
    /// When the backlogs are published even without their end.
    backlog_due: Option<Instant>,
    /// Hardware has failed for this original, perhaps because of its size or a limit on sessions.
    uses_software: bool,
}

fn session_info() -> SessionInfo {
    SessionInfo { kind: TRANSCODER.name, id: String::new(), identity: Identity { user: String::new(), address: None } }
}

/// Runs until the plan's sender is dropped.
pub(super) async fn supervise(transcoders: Arc<Transcoders>, path: PathName, plans: watch::Receiver<OriginalPlan>) {
    let mut closed = plans.clone();
    let work = async {
        loop {
            let error = transcode(&transcoders, &path, plans.clone()).await;
            transcoders
                .status
                .lock()
                .fail(plans.borrow().outputs.keys(), &format!("cannot read the original: {error}"));
            sleep(RETRY_FIRST).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = async { while closed.changed().await.is_ok() {} } => {}
    }
}

/// Transcodes for as long as the original can be read. Returns why it cannot.
async fn transcode(
    transcoders: &Arc<Transcoders>,
    path: &PathName,
    mut plans: watch::Receiver<OriginalPlan>,
) -> String {
    let (fabric, waker) = (&transcoders.fabric, WorkerWaker::new());
    let handle = fabric.register(path.clone(), session_info(), ReaderRole::Asking, VideoSet::only(0)).await;
    let join = Join { from: Start::Live, times: Times::True, pace: None };
    // This reader takes the other tracks, and keeps the video coming while no process runs.
    let mut original = match handle.and_then(|it| fabric.subscribe_to(Arc::new(it), VideoSet::only(0), join, &waker)) {
        Ok(subscription) => subscription.with_covered_audio().with_messages(),
        Err(error) => return error.to_string(),
    };
    let ((frames, mut encoded), plan) = (mpsc::channel(16), plans.borrow().clone());
    let mut task = OriginalTask::new(transcoders.clone(), path.clone(), plan, frames);
    let mut ticks = tokio::time::interval(MEASURE_INTERVAL);
    plans.mark_changed();
    loop {
        let mut woken = Vec::new();
        tokio::select! {
            biased;
            Some(frame) = encoded.recv() => task.publish(frame, original.stream()).await,
            Ok(()) = plans.changed() => task.follow(plans.borrow_and_update().clone(), &original),
            () = waker.rung(&mut woken) => task.copy_other_tracks(&mut original),
            (index, result) = next_end(&mut task.runs) => task.run_ended(index, result),
            () = sleep_until(task.start_at.unwrap_or_else(Instant::now)), if task.start_at.is_some() => task.start(&original),
            () = sleep_until(task.backlog_due.unwrap_or_else(Instant::now)), if task.backlog_due.is_some() => {
                task.publish_backlogs(original.stream()).await;
            }
            _ = ticks.tick() => task.measure(),
        }
        if let Some(reason) = original.ended() {
            return reason.as_str().to_owned();
        }
    }
}

fn next_end(runs: &mut [ActiveRun]) -> LocalBoxFuture<'_, (usize, Result<(), String>)> {
    if runs.is_empty() {
        return std::future::pending().boxed_local();
    }
    let ended = select_all(runs.iter_mut().map(|run| &mut run.task));
    ended.map(|(result, index, _)| (index, result.unwrap_or_else(|error| Err(error.to_string())))).boxed_local()
}

impl OriginalTask {
    const fn new(
        transcoders: Arc<Transcoders>,
        path: PathName,
        plan: OriginalPlan,
        frames: mpsc::Sender<OutputFrame>,
    ) -> Self {
        Self {
            transcoders,
            path,
            plan,
            outputs: BTreeMap::new(),
            runs: Vec::new(),
            next_serial: 0,
            frames,
            start_at: None,
            backoff: Backoff::new(RETRY_FIRST, RETRY_LAST),
            backlog_due: None,
            uses_software: false,
        }
    }

    fn fabric(&self) -> &Fabric {
        &self.transcoders.fabric
    }

    fn follow(&mut self, plan: OriginalPlan, original: &Subscription) {
        let tracks = original.stream().tracks().unwrap_or_else(|| original.tracks().clone());
        self.outputs.retain(|path, _| plan.outputs.contains_key(path));
        for (path, profile) in &plan.outputs {
            let output =
                self.outputs.entry(path.clone()).or_insert_with(|| Output::new(profile.clone(), tracks.clone()));
            output.profile.clone_from(profile);
            // The node that had the output must stop first, so that this one starts after its last frame.
            self.transcoders.fabric.complete_take(path);
        }
        (self.plan, self.start_at) = (plan, Some(Instant::now()));
    }

    fn start(&mut self, original: &Subscription) {
        self.start_at = None;
        let wants_backlog = self.outputs.values().any(|output| output.publication.is_none());
        let from = if wants_backlog { Start::Everything } else { Start::NewestGroup };
        let reader = match FrameReader::new(self.fabric(), original.handle().clone(), from) {
            Ok(_) if original.stream().tracks().is_some_and(|tracks| tracks.video().next().is_none()) => {
                return self.fail("the stream has no video");
            }
            Ok(reader) => reader,
            Err(error) => return self.fail(&error),
        };
        // Earlier processes run on only for the outputs that they feed.
        self.runs.retain(|run| self.outputs.values().any(|output| output.run == Some(run.serial)));
        let EncoderChoice { best, software, .. } = self.plan.encoders;
        let encoder = software.filter(|_| self.uses_software).unwrap_or(best);
        let (outputs, profiles) =
            self.outputs.iter().map(|(path, output)| (path.clone(), output.profile.clone())).unzip();
        let plan = RunPlan { settings: self.plan.settings.clone(), encoder, profiles, wants_backlog };
        let names = Vec::from_iter(plan.profiles.iter().map(|profile| profile.name.as_str())).join(", ");
        if self.backoff.last_delay().is_zero() {
            info!(path = %self.path, outputs = names, encoder = encoder.name(), "transcoder started");
        }
        Trace::Path(&self.path).span("transcode").set("weft.outputs", names).set("weft.encoder", encoder.name());
        self.next_serial += 1;
        let (serial, counters) = (self.next_serial, Rc::<RunCounters>::default());
        let task = spawn_local(run::run(serial, plan, reader, counters.clone(), self.frames.clone()));
        self.runs.push(ActiveRun {
            serial,
            encoder,
            outputs,
            counters,
            began: Instant::now(),
            has_output: false,
            task,
        });
    }

    fn run_ended(&mut self, index: usize, result: Result<(), String>) {
        let run = self.runs.remove(index);
        self.outputs.values_mut().for_each(|output| output.forget(run.serial));
        if run.began.elapsed() > RETRY_LAST {
            self.backoff.reset();
        }
        match result {
            _ if run.serial != self.next_serial => {}
            Ok(()) => self.start_at = Some(Instant::now().max(run.began + RETRY_FIRST)),
            Err(error) => {
                self.uses_software |= !run.has_output;
                self.fail(&error);
            }
        }
    }

    fn fail(&mut self, error: &str) {
        let delay = self.backoff.next_delay();
        if delay < RETRY_LAST {
            warn!(path = %self.path, "transcoder failed: {error}");
            Trace::Path(&self.path).span("transcode").fail(error.split(':').next().unwrap_or_default());
        }
        self.transcoders.status.lock().fail(self.outputs.keys(), error);
        self.start_at = Some(Instant::now() + delay);
    }

    async fn publish(&mut self, mut frame: OutputFrame, original: &Stream) {
        frame.unit.captured = Some(original.date_of(ClockRate::VIDEO.to_micros(frame.unit.pts)));
        let Some(run) = self.runs.iter_mut().find(|run| run.serial == frame.run) else { return };
        run.has_output = true;
        let Some((path, output)) =
            run.outputs.get(frame.index).and_then(|path| Some((path, self.outputs.get_mut(path)?)))
        else {
            return;
        };
        let was_fed = output.run == Some(run.serial);
        if !output.accepts(&frame) {
            return;
        }
        if output.publication.is_none() {
            let is_live = !frame.is_backlog;
            output.backlog.push(frame);
            self.backlog_due = Some(Instant::now() + BACKLOG_WAIT);
            if is_live {
                begin(&self.transcoders.fabric, path, output, original).await;
            }
        } else if output.push_video(frame).is_err() {
            output.unpublish();
        }
        if !was_fed && output.run.is_some() {
            self.transcoders.status.lock().begin(path, run.encoder);
            let is_used = |serial| serial == self.next_serial || self.outputs.values().any(|it| it.run == Some(serial));
            self.runs.retain(|run| is_used(run.serial));
        }
    }

    async fn publish_backlogs(&mut self, original: &Stream) {
        self.backlog_due = None;
        for (path, output) in self.outputs.iter_mut().filter(|(_, output)| !output.backlog.is_empty()) {
            begin(&self.transcoders.fabric, path, output, original).await;
        }
    }

    fn copy_other_tracks(&mut self, original: &mut Subscription) {
        let (mut batch, mut has_more) = (Vec::new(), true);
        while has_more {
            has_more = original.read(&mut batch).more;
        }

        for output in self.outputs.values_mut() {
            if batch.iter().try_for_each(|delivery| output.push_other(&delivery.entry)).is_err() {
                output.unpublish();
            }
            if output.publication.as_ref().is_some_and(Publication::take_keyframe_wanted) {
                original.want_keyframe();
            }
        }
    }

    fn measure(&mut self) {
        let Some(run) = self.runs.last() else { return };
        if run.counters.lacks_keyframe.get() {
            self.transcoders.status.lock().explain(&run.outputs, "waiting for a keyframe of the original");
        }
        if !run.has_output {
            return;
        }
        if run.counters.is_outdated.take() {
            self.start_at.get_or_insert_with(Instant::now);
        }
        let (fed, skipped) = (run.counters.fed.take(), run.counters.skipped.take());
        if self.transcoders.status.lock().measure(&run.outputs, fed, skipped) {
            warn!(path = %self.path, "the transcoder is too slow, and skips frames: lower the outputs or `transcodeSlots`");
        }
    }
}

/// Publishes an output's backlog.
async fn begin(fabric: &Fabric, path: &PathName, output: &mut Output, original: &Stream) {
    let publication = claim(fabric, path, output).await;
    if publication.is_none_or(|publication| output.begin(publication, original).is_err()) {
        output.unpublish();
    }
}

/// Starts an output's publication. In a move, this node's claim may still be on its way.
async fn claim(fabric: &Fabric, path: &PathName, output: &Output) -> Option<Publication> {
    let tracks = output.tracks(output.backlog.first()?.codec.clone())?;
    for _ in 0..CLAIM_ATTEMPTS {
        if let Ok(mut publication) = fabric.publish_source(path.clone(), session_info(), tracks.clone()).await {
            publication.keep_timestamps();
            return Some(publication);
        }
        sleep(CLAIM_RETRY).await;
    }
    None
}

impl Drop for ActiveRun {
    fn drop(&mut self) {
        self.task.abort();
    }
}
