//! Schedules the uploads of this node: segments as they are finished, and any others that a survey of the disk finds.
//!
//! Each storage has a queue of its own, so that one that hangs delays no other.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::warn;
use weft_base::text::count;
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_cluster::{Backoff, LogThrottle};
use weft_config::upload::UploadTarget;
use weft_problems::{ProblemCode, ProblemFinding, SubjectKind};

use super::backlog::BacklogWatch;
use super::upload::{UploadJob, UploadWorker};
use crate::archive::Archive;
use crate::bucket::Bucket;
use crate::limits::{RECORDING_UPLOADS_MAX, RECORDING_UPLOADS_PER_STORAGE_MAX};
use crate::local::{Reach, UploadLedger};
use crate::retention::Retention;

/// Surveys follow changes of the configuration, within these bounds.
const SURVEY_MIN: Duration = Duration::from_secs(1);
const SURVEY_MAX: Duration = Duration::from_secs(600);

/// A bucket gets far fewer requests, because its claim lasts for minutes.
const PROBE_EVERY: Duration = Duration::from_secs(5);

/// The pauses after a file's failures.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(15));

/// The shortest interval between two warnings about failed uploads.
const WARN_EVERY: Duration = Duration::from_secs(60);

pub(crate) struct Uploader {
    worker: UploadWorker,
    queues: BTreeMap<UploadTarget, UploadQueue>,
}

/// The files for one storage.
struct UploadQueue {
    /// The waiting files by the time of their next attempt and their name, with the pauses after further failures.
    waiting: BTreeMap<(Instant, String), (UploadJob, Backoff)>,
    /// The names of the files that wait or are being worked on.
    pending: HashSet<String>,
    /// The entries whose last upload attempt failed.
    failing: HashSet<String>,
    /// The entries that wait for something else than their turn, such as a copy for its original.
    deferred: HashSet<String>,
    backlog: BacklogWatch,
    running: usize,
    warnings: LogThrottle,
}

/// The end of an attempt.
struct UploadAttempt {
    target: UploadTarget,
    job: UploadJob,
    backoff: Backoff,
    /// The time until the next attempt, if one is needed.
    outcome: io::Result<Option<Duration>>,
}

impl Uploader {
    pub(crate) fn new(archive: Archive, retention: Arc<Retention>) -> Self {
        Self { worker: UploadWorker { archive, retention, started: SystemTime::now() }, queues: BTreeMap::new() }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self, reconfigured: watch::Receiver<()>) {
        let archive = self.worker.archive.clone();
        let (found, mut surveys) = mpsc::channel(1);
        spawn_local(keep_surveying(self.worker.retention.clone(), reconfigured, found));
        if !archive.cluster.is_edge() {
            spawn_local(keep_probing(self.worker.retention.clone()));
        }
        let mut running = FuturesUnordered::new();
        loop {
            // The storage with the fewest running uploads goes first.
            while running.len() < RECORDING_UPLOADS_MAX
                && let due =
                    self.queues.iter_mut().filter(|(_, it)| it.next_due().is_some_and(|at| at <= Instant::now()))
                && let Some((target, queue)) = due.min_by_key(|(_, queue)| (queue.running, queue.next_due()))
                && let Some((_, (job, backoff))) = queue.waiting.pop_first()
            {
                queue.running += 1;
                running.push(attempt(self.worker.clone(), target.clone(), job, backoff));
            }
            let pending: usize = self.queues.values().map(|queue| queue.pending.len()).sum();
            archive.recorders.context.metrics.uploads_pending.set(pending as i64);
            let next = self.queues.values().filter_map(UploadQueue::next_due).min();
            let next = next.filter(|_| running.len() < RECORDING_UPLOADS_MAX);
            tokio::select! {
                biased;
                () = archive.local.files.ledger.has_finished.notified() => {
                    let finished = archive.local.files.ledger.take_finished().into_iter();
                    finished.for_each(|(path, file)| self.add(UploadJob { path, file, is_own: true }));
                }
                Some(attempt) = running.next() => self.conclude(attempt),
                Some(jobs) = surveys.recv() => jobs.into_iter().for_each(|job| self.add(job)),
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }

    fn add(&mut self, job: UploadJob) {
        let Some(target) = self.worker.retention.upload_target(&job.path) else { return };
        let queue = self.queues.entry(target).or_insert_with(UploadQueue::new);
        let is_new = queue.pending.insert(job.file.clone());
        // A survey may have found a finished file first, and would let it wait.
        let is_found = |_: &_, (waiting, _): &mut (UploadJob, _)| waiting.file == job.file && !waiting.is_own;
        if is_new || job.is_own && queue.waiting.extract_if(.., is_found).count() > 0 {
            queue.waiting.insert((Instant::now(), job.file.clone()), (job, RETRY_BACKOFF));
        }
    }

    fn conclude(&mut self, UploadAttempt { target, job, mut backoff, outcome }: UploadAttempt) {
        let Some(queue) = self.queues.get_mut(&target) else { return };
        let context = &self.worker.archive.recorders.context;
        queue.running -= 1;
        if matches!(outcome, Ok(Some(_))) {
            queue.deferred.insert(job.file.clone());
        } else {
            queue.deferred.remove(&job.file);
        }
        let segment = self.worker.archive.config().record(&job.path).options.segment_duration;
        let retry = match outcome {
            Ok(wait) => {
                queue.failing.remove(&job.file);
                backoff.reset();
                wait
            }
            Err(error) => {
                context.metrics.upload_errors.inc();
                queue.failing.insert(job.file.clone());
                let message = format!("cannot upload a segment: {error}; it is kept, and retried");
                if queue.warnings.allows(Instant::now()) {
                    warn!(file = job.file, waiting = queue.pending.len(), "{message}");
                }
                // An outage is a problem of its own.
                if self.worker.archive.buckets.of(&target).check_up().is_ok() {
                    let remedy = "check the storage's permissions and its space";
                    let finding = ProblemFinding::new(
                        ProblemCode::UploadFailing,
                        SubjectKind::Storage,
                        target.identity(),
                        message,
                        remedy,
                    );
                    context.files.problems.raise(finding);
                }
                Some(backoff.next_delay())
            }
        };
        if queue.failing.is_empty() {
            context.files.problems.resolve(ProblemCode::UploadFailing, &target.identity());
        }
        match retry {
            Some(wait) => drop(queue.waiting.insert((Instant::now() + wait, job.file.clone()), (job, backoff))),
            None => drop(queue.pending.remove(&job.file)),
        }
        let cause = queue.describe_backlog(segment);
        let remedy = "lower the bitrates, or use a faster line";
        context.files.problems.set(ProblemCode::UploadBacklog, SubjectKind::Storage, &target.identity(), cause, remedy);
        if queue.pending.is_empty() {
            self.queues.remove(&target);
        }
    }
}

impl UploadQueue {
    fn new() -> Self {
        Self {
            waiting: BTreeMap::new(),
            pending: HashSet::new(),
            failing: HashSet::new(),
            deferred: HashSet::new(),
            backlog: BacklogWatch::default(),
            running: 0,
            warnings: LogThrottle::new(WARN_EVERY),
        }
    }

    /// Returns a message if the queue does not shrink. Failing uploads are a problem of their own.
    fn describe_backlog(&mut self, segment: Duration) -> Option<String> {
        let length = if self.failing.is_empty() { self.pending.len() - self.deferred.len() } else { 0 };
        let is_stuck = self.backlog.update(length, segment, Instant::now());
        is_stuck.then(|| {
            format!("segments are finished faster than they are uploaded: {} waiting", count(length, "segment"))
        })
    }

    /// The time of the next attempt, unless the storage has all the uploads that it may have.
    fn next_due(&self) -> Option<Instant> {
        self.waiting.keys().next().map(|(due, _)| *due).filter(|_| self.running < RECORDING_UPLOADS_PER_STORAGE_MAX)
    }
}

async fn attempt(worker: UploadWorker, target: UploadTarget, job: UploadJob, backoff: Backoff) -> UploadAttempt {
    let is_wanted = worker.retention.upload_target(&job.path).as_ref() == Some(&target);
    let outcome = if is_wanted { worker.attempt(&worker.archive.buckets.of(&target), &job).await } else { Ok(None) };
    UploadAttempt { target, job, backoff, outcome }
}

/// Surveys the disk now and then, and after a change of the configuration.
async fn keep_surveying(
    retention: Arc<Retention>,
    mut reconfigured: watch::Receiver<()>,
    found: mpsc::Sender<Vec<UploadJob>>,
) {
    retention.first_survey().await;
    loop {
        if retention.buckets.registry().remembered().next().is_some() {
            let retention = retention.clone();
            // A panic has been logged.
            let jobs = spawn_blocking(move || survey(&retention)).await.unwrap_or_default();
            if found.send(jobs).await.is_err() {
                return;
            }
        }
        // This finds the problems and the clock of a storage that is not used otherwise.
        for bucket in retention.buckets.searched() {
            spawn_local(async move { bucket.claim().await });
        }
        sleep(SURVEY_MIN).await;
        let _ = timeout(SURVEY_MAX, reconfigured.changed()).await;
    }
}

/// Reads the markers of idle storages too. That shows a lost mount before somebody needs its footage, and edges ask
/// for the markers.
async fn keep_probing(retention: Arc<Retention>) {
    retention.first_survey().await;
    loop {
        sleep(PROBE_EVERY).await;
        join_all(retention.buckets.searched().iter().map(Bucket::claim)).await;
    }
}

/// Finds the closed files that this process has not found to be safe. Blocks.
fn survey(retention: &Retention) -> Vec<UploadJob> {
    let files = &retention.files;
    let config = files.config.load_full();
    let begun = std::time::Instant::now();
    let mut ids = HashSet::new();
    let mut jobs = Vec::new();
    files.visit(&files.current_places(&config), Reach::Known, |series, segment| {
        let Some(storage) = retention.storage_of(series, segment.start.unix_micros()) else { return };
        let id = UploadLedger::id(&storage, &segment.file);
        ids.insert(id);
        if files.ledger.confirmation(id).is_none_or(|known| known.at.is_none()) && !files.is_open(&segment.file) {
            jobs.push(UploadJob { path: series.path.clone(), file: segment.file, is_own: false });
        }
    });
    files.ledger.retain(&ids, begun);
    jobs
}
