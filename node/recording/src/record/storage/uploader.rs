//! Schedules the uploads of this node: segments as they are finished, and any others that a survey of the disk finds.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::warn;
use weft_config::Config;

use super::bucket::Bucket;
use super::ledger::LEDGER;
use super::upload::{self, UploadJob, UploadOutcome};
use super::{requests, retention};
use crate::limits::RECORDING_UPLOADS_MAX;
use crate::record::archive::Archive;
use crate::record::metrics::METRICS;
use crate::record::search;
use crate::record::writer::OpenFiles;

/// Surveys are half the shortest `recordUploadDeleteAfter` apart, within these bounds.
const SURVEY_MIN: Duration = Duration::from_secs(1);
const SURVEY_MAX: Duration = Duration::from_secs(600);

/// The pause after a file's first failure. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(15);

/// The shortest interval between two warnings about failed uploads.
const WARN_EVERY: Duration = Duration::from_secs(60);

pub(in crate::record) struct Uploader {
    archive: Archive,
    open_files: OpenFiles,
    started: SystemTime,
    /// The waiting files by the time of their next attempt and their name, with the pause after another failure.
    queue: BTreeMap<(Instant, String), (UploadJob, Duration)>,
    /// The names of the files that wait or are being worked on.
    pending: HashSet<String>,
    warned_at: Option<Instant>,
}

impl Uploader {
    pub(in crate::record) fn new(archive: Archive, open_files: OpenFiles) -> Self {
        let (queue, pending) = Default::default();
        Self { archive, open_files, started: SystemTime::now(), queue, pending, warned_at: None }
    }

    /// Runs until the node stops.
    pub(in crate::record) async fn run(mut self) {
        let (found, mut surveys) = tokio::sync::mpsc::channel(1);
        actix_rt::spawn(maintain(self.archive.clone(), self.open_files.clone(), found));
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < RECORDING_UPLOADS_MAX
                && let Some(due) = self.queue.first_entry().filter(|first| first.key().0 <= Instant::now())
            {
                running.push(attempt(self.archive.clone(), due.remove(), self.started));
            }
            METRICS.uploads_pending.set(self.pending.len() as i64);
            let next = self.queue.keys().next().map(|(due, _)| *due).filter(|_| running.len() < RECORDING_UPLOADS_MAX);
            tokio::select! {
                biased;
                () = LEDGER.has_finished.notified() => self.add_finished(),
                Some((job, pause, outcome)) = running.next() => self.conclude(job, pause, outcome),
                Some(jobs) = surveys.recv() => jobs.into_iter().for_each(|job| self.add(job)),
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }

    fn add_finished(&mut self) {
        let config = self.archive.config();
        for (path, file) in LEDGER.take_finished() {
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
                METRICS.upload_errors.inc();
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
            settings.upload().inspect(|target| LEDGER.set_safety(target, &job.file, Some(safety)));
            None
        }
        UploadOutcome::Later(wait) => Some(wait),
        UploadOutcome::Void => None,
    });
    (job, pause, outcome)
}

/// Surveys the disk and applies the storage's retention, now and then and after a change of the configuration.
async fn maintain(archive: Archive, open_files: OpenFiles, found: tokio::sync::mpsc::Sender<Vec<UploadJob>>) {
    let mut cleaned_at = Instant::now();
    loop {
        let config = archive.config();
        let targets = requests::targets(&config);
        Bucket::retain(&targets);
        let shortest =
            config.paths.records().filter_map(|(_, record)| record.upload().and(record.upload_delete_after)).min();
        if !targets.is_empty() {
            let (config, open_files) = (config.clone(), open_files.clone());
            // A panic has been logged.
            let jobs = spawn_blocking(move || survey(&config, &open_files)).await.unwrap_or_default();
            if found.send(jobs).await.is_err() {
                return;
            }
        }
        let pause = shortest.map_or(SURVEY_MAX, |shortest| (shortest / 2).clamp(SURVEY_MIN, SURVEY_MAX));
        // Waiting first lets a returning node learn whether the cluster's retention has been raised.
        sleep(SURVEY_MIN).await;
        let _ = timeout_at(cleaned_at + pause, LEDGER.reconfigured.notified()).await;
        if cleaned_at.elapsed() < pause {
            continue;
        }
        cleaned_at = Instant::now();
        let now_micros = archive.holders.fabric.clock().wall().unix_micros();
        if shortest.is_some()
            && is_first_node(&archive)
            && let Err(error) = retention::delete_expired(&archive.config(), now_micros).await
        {
            METRICS.errors.inc();
            warn!("cannot delete expired recordings from the second storage: {error}");
        }
    }
}

/// Finds the closed files that are not known to be safe. Blocks.
fn survey(config: &Arc<Config>, open_files: &OpenFiles) -> Vec<UploadJob> {
    let (begun, mut ids, mut jobs) = (std::time::Instant::now(), HashSet::new(), Vec::new());
    search::visit_all(config, |path, segment| {
        let Some(target) = config.path(&path).and_then(|(_, path)| path.record.upload()) else { return };
        let id = LEDGER.id(target, &segment.file);
        ids.insert(id);
        if !LEDGER.is_settled(id) && !open_files.lock().contains(&segment.file) {
            jobs.push(UploadJob { path, file: segment.file, is_own: false });
        }
    });
    LEDGER.retain(&ids, begun);
    jobs
}

/// One node applies the retention for all. If two do for a moment, they delete the same objects.
fn is_first_node(archive: &Archive) -> bool {
    let cluster = &archive.holders.cluster;
    let state = cluster.state().read();
    let first = state.members().iter().find(|(node, member)| member.is_serving() && !state.is_edge(*node));
    first.is_some_and(|(node, _)| node == cluster.id())
}
