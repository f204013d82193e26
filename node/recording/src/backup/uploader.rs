//! Schedules the uploads of this node: segments as they are finished, and any others that a survey of the disk finds.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::warn;

use super::upload::{self, UploadJob, UploadOutcome};
use crate::archive::Archive;
use crate::limits::RECORDING_UPLOADS_MAX;
use crate::local::LocalFiles;

/// Surveys follow changes of the configuration, within these bounds.
const SURVEY_MIN: Duration = Duration::from_secs(1);
const SURVEY_MAX: Duration = Duration::from_secs(600);

/// The pause after a file's first failure. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(15);

/// The shortest interval between two warnings about failed uploads.
const WARN_EVERY: Duration = Duration::from_secs(60);

pub(crate) struct Uploader {
    archive: Archive,
    started: SystemTime,
    /// The waiting files by the time of their next attempt and their name, with the pause after another failure.
    queue: BTreeMap<(Instant, String), (UploadJob, Duration)>,
    /// The names of the files that wait or are being worked on.
    pending: HashSet<String>,
    warned_at: Option<Instant>,
}

impl Uploader {
    pub(crate) fn new(archive: Archive) -> Self {
        let (queue, pending) = Default::default();
        Self { archive, started: SystemTime::now(), queue, pending, warned_at: None }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self, reconfigured: watch::Receiver<()>) {
        let (found, mut surveys) = mpsc::channel(1);
        actix_rt::spawn(keep_surveying(self.archive.clone(), reconfigured, found));
        let files = self.archive.local.files.clone();
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < RECORDING_UPLOADS_MAX
                && let Some(due) = self.queue.first_entry().filter(|first| first.key().0 <= Instant::now())
            {
                running.push(attempt(self.archive.clone(), due.remove(), self.started));
            }
            self.archive.recorders.context.metrics.uploads_pending.set(self.pending.len() as i64);
            let next = self.queue.keys().next().map(|(due, _)| *due).filter(|_| running.len() < RECORDING_UPLOADS_MAX);
            tokio::select! {
                biased;
                () = files.ledger.has_finished.notified() => self.add_finished(),
                Some((job, pause, outcome)) = running.next() => self.conclude(job, pause, outcome),
                Some(jobs) = surveys.recv() => jobs.into_iter().for_each(|job| self.add(job)),
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }

    fn add_finished(&mut self) {
        let config = self.archive.config();
        for (path, file) in self.archive.local.files.ledger.take_finished() {
            if config.path(&path).is_some_and(|(_, path)| path.record.upload().is_some()) {
                // A survey may have found it first, and would let it wait.
                if self.pending.contains(&file) && self.queue.extract_if(.., |key, _| key.1 == file).count() > 0 {
                    self.pending.remove(&file);
                }
                self.add(UploadJob { path, file, is_own: true });
            }
        }
    }

    fn add(&mut self, job: UploadJob) {
        if self.pending.insert(job.file.clone()) {
            self.queue.insert((Instant::now(), job.file.clone()), (job, RETRY_MIN));
        }
    }

    fn conclude(&mut self, job: UploadJob, pause: Duration, outcome: io::Result<Option<Duration>>) {
        let (wait, pause) = match outcome {
            Ok(None) => {
                self.pending.remove(&job.file);
                return;
            }
            Ok(Some(wait)) => (wait, RETRY_MIN),
            Err(error) => {
                self.archive.recorders.context.metrics.upload_errors.inc();
                if self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
                    self.warned_at = Some(Instant::now());
                    let (file, waiting) = (&job.file, self.pending.len());
                    warn!(file, waiting, "cannot upload a segment: {error}; it is kept, and retried");
                }
                (pause, (pause * 2).min(RETRY_MAX))
            }
        };
        self.queue.insert((Instant::now() + wait, job.file.clone()), (job, pause));
    }
}

/// Works on a file once. The outcome is the time until the next attempt, if one is needed.
async fn attempt(
    archive: Archive,
    (job, pause): (UploadJob, Duration),
    started: SystemTime,
) -> (UploadJob, Duration, io::Result<Option<Duration>>) {
    let Some(settings) = archive.config().path(&job.path).map(|(_, path)| path.record.clone()) else {
        return (job, pause, Ok(None));
    };
    let outcome = upload::settle(&archive, &settings, &job, started).await.map(|outcome| match outcome {
        UploadOutcome::Safe(safety) => {
            settings.upload().inspect(|target| archive.local.files.ledger.set_safety(target, &job.file, Some(safety)));
            None
        }
        UploadOutcome::Later(wait) => Some(wait),
        UploadOutcome::Void => None,
    });
    (job, pause, outcome)
}

/// Surveys the disk now and then, and after a change of the configuration.
async fn keep_surveying(archive: Archive, mut reconfigured: watch::Receiver<()>, found: mpsc::Sender<Vec<UploadJob>>) {
    loop {
        if !archive.buckets.configured(&archive.config()).is_empty() {
            let files = archive.local.files.clone();
            // A panic has been logged.
            let jobs = spawn_blocking(move || survey(&files)).await.unwrap_or_default();
            if found.send(jobs).await.is_err() {
                return;
            }
        }
        sleep(SURVEY_MIN).await;
        let _ = timeout(SURVEY_MAX, reconfigured.changed()).await;
    }
}

/// Finds the closed files that are not known to be safe. Blocks.
fn survey(files: &LocalFiles) -> Vec<UploadJob> {
    let config = files.config.load_full();
    let (begun, mut ids, mut jobs) = (std::time::Instant::now(), HashSet::new(), Vec::new());
    files.visit_all(&config, |path, segment| {
        let Some(target) = config.path(&path).and_then(|(_, path)| path.record.upload()) else { return };
        let id = files.ledger.id(target, &segment.file);
        ids.insert(id);
        if !files.ledger.is_settled(id) && !files.is_open(&segment.file) {
            jobs.push(UploadJob { path, file: segment.file, is_own: false });
        }
    });
    files.ledger.retain(&ids, begun);
    jobs
}
