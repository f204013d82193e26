//! One run of an evacuation: finds the segments that only the source has, and has them saved one by one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;
use tracing::info;
use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;
use weft_proto::wire::recording::ListedSegment;

use super::queries::{
    CheckRecordingDisks, LearnStoragesFrom, OfferFootage, ReceiveSegment, SpaceForSegment, StorageSuffices,
};
use super::source::{OfferedSegment, SegmentOffer};
use super::{EvacuationProgress, Evacuations, cause};
use crate::amount::Amount;
use crate::archive::{ArchiveError, LabelledHolder};
use crate::holder::HolderResult;
use crate::peers::serving_cores;

/// A job ends when nobody has asked for its progress for this long.
const LEASE: Duration = Duration::from_secs(30);

/// A request without a response is repeated this often.
const RETRIES: usize = 5;
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// A drained node records a copy until its lease runs out.
const CLOSE_WAIT: Duration = Duration::from_secs(10);

const UPLOAD_POLL: Duration = Duration::from_millis(500);

pub(super) struct EvacuationJob {
    node: NodeId,
    /// The source was still recording during this pass.
    found_open: AtomicBool,
    pub(super) source: Arc<LabelledHolder>,
    pub(super) only: Option<PathName>,
    progress: Mutex<EvacuationProgress>,
    polled_at: Mutex<Instant>,
}

impl EvacuationJob {
    pub(super) fn new(node: NodeId, source: Arc<LabelledHolder>, only: Option<PathName>) -> Self {
        Self {
            node,
            found_open: AtomicBool::new(false),
            source,
            only,
            progress: Mutex::default(),
            polled_at: Mutex::new(Instant::now()),
        }
    }

    pub(super) fn poll(&self) -> EvacuationProgress {
        *self.polled_at.lock() = Instant::now();
        self.progress.lock().clone()
    }

    pub(super) fn is_running(&self) -> bool {
        !self.progress.lock().finished
    }

    pub(super) async fn run(self: Arc<Self>, nodes: Arc<Evacuations>) {
        let begun = Instant::now();
        loop {
            if let Err(error) = self.save_all(&nodes).await {
                self.fail(cause(&error));
            }
            let is_in_service = serving_cores(&nodes.archive.cluster).contains(&self.node);
            if !self.found_open.swap(false, Ordering::Relaxed) || is_in_service || begun.elapsed() > CLOSE_WAIT {
                break;
            }
            *self.progress.lock() = EvacuationProgress::default();
            sleep(RETRY_PAUSE).await;
        }
        let mut progress = self.progress.lock();
        progress.finished = true;
        info!(
            source = self.source.label,
            error = progress.error,
            "an evacuation has saved {} of {}",
            progress.saved,
            progress.total
        );
    }

    async fn save_all(&self, nodes: &Evacuations) -> HolderResult<()> {
        let wanted = patiently(|| self.count(nodes)).await?;
        for (path, segments) in &wanted {
            for segment in segments {
                self.check_lease()?;
                let mut saved = self.progress.lock().saved;
                let outcome = patiently(|| self.save(nodes, path, segment, saved)).await;
                if outcome.is_ok() {
                    saved += Amount::of(segment.bytes);
                }
                self.progress.lock().saved = saved;
                match outcome {
                    // One unreadable file does not stop the others.
                    Err(ArchiveError::Failed(why)) => self.fail(why),
                    outcome => outcome?,
                }
            }
        }
        // The node may be removed next, so the others must list its uploads now. One that misses this catches up by itself.
        let learn = |node| nodes.ask(node, LearnStoragesFrom(self.node.0));
        join_all(serving_cores(&nodes.archive.cluster).into_iter().map(learn)).await;
        // The last segment of a path may have been closed, and another begun, during a long run.
        for (path, segments) in &wanted {
            let Some(last) = segments.last() else { continue };
            if !self.unsaved(nodes, path, last.start_micros.saturating_add(1)).await?.is_empty() {
                return Err(self.still_records(path));
            }
        }
        Ok(())
    }

    async fn count(&self, nodes: &Evacuations) -> HolderResult<Vec<(PathName, Vec<ListedSegment>)>> {
        nodes.ask(self.node, CheckRecordingDisks).await?;
        let scope = nodes.archive.cluster.state().read().scope(self.node).clone();
        let label = &self.source.label;
        let mut paths = self.source.paths().await?;
        if let Some(only) = &self.only {
            paths.retain(|path| path == only);
            paths.first().ok_or_else(|| ArchiveError::Failed(format!("{label} has no footage of {only}")))?;
        }
        let mut wanted = Vec::new();
        self.progress.lock().total = Amount::default();
        for path in paths {
            let segments = self.unsaved(nodes, &path, i64::MIN).await?;
            self.progress.lock().total += segments.iter().map(|segment| Amount::of(segment.bytes)).sum();
            // A stolen edge must not plant footage under other names.
            if self.only.is_some() || scope.contains(path.as_str()) {
                wanted.push((path, segments));
            } else if !segments.is_empty() {
                self.fail(format!("{path} is outside the scope of {label}: name the path if you trust that edge"));
            }
        }
        Ok(wanted)
    }

    async fn unsaved(
        &self,
        nodes: &Evacuations,
        path: &PathName,
        from_micros: i64,
    ) -> HolderResult<Vec<ListedSegment>> {
        let storage_suffices = nodes.ask(self.node, StorageSuffices(path.to_string())).await?;
        nodes.archive.unsaved_segments(&self.source, path, from_micros, storage_suffices).await
    }

    async fn save(
        &self,
        nodes: &Evacuations,
        path: &PathName,
        segment: &ListedSegment,
        before: Amount,
    ) -> HolderResult<()> {
        loop {
            let query = OfferFootage { path: path.to_string(), start: segment.start_micros, bytes: segment.bytes };
            match nodes.ask(self.node, query).await? {
                SegmentOffer::Gone | SegmentOffer::Stored => return Ok(()),
                SegmentOffer::Open => return Err(self.still_records(path)),
                SegmentOffer::Uploading => sleep(UPLOAD_POLL).await,
                // An edge may not choose the path, nor the node to read from.
                SegmentOffer::Offered(offered) => {
                    return self
                        .transfer(
                            nodes,
                            OfferedSegment { node: self.node.0, path: path.to_string(), ..*offered },
                            before,
                        )
                        .await;
                }
            }
            self.check_lease()?;
        }
    }

    /// Tries the other core nodes, the fittest first.
    async fn transfer(&self, nodes: &Evacuations, segment: OfferedSegment, before: Amount) -> HolderResult<()> {
        let others: Vec<_> =
            serving_cores(&nodes.archive.cluster).into_iter().filter(|node| *node != self.node).collect();
        let ask = |node: &NodeId| nodes.ask(*node, SpaceForSegment(segment.clone()));
        let mut failure =
            ArchiveError::Failed("there is neither a working second storage nor another core node in service".into());
        let mut receivers = Vec::new();
        for (space, node) in join_all(others.iter().map(ask)).await.into_iter().zip(&others) {
            match space {
                Ok(space) => receivers.push((space, *node)),
                Err(error) => failure = error,
            }
        }
        receivers.sort();
        while let Some((_, receiver)) = receivers.last() {
            self.check_lease()?;
            match patiently(|| nodes.ask(*receiver, ReceiveSegment(segment.clone()))).await {
                Ok(bytes) if bytes >= segment.bytes => return Ok(()),
                Ok(bytes) => self.progress.lock().saved.bytes = before.bytes.saturating_add(bytes),
                Err(error) => {
                    failure = error;
                    receivers.pop();
                }
            }
        }
        Err(failure)
    }

    fn check_lease(&self) -> HolderResult<()> {
        let is_wanted = self.polled_at.lock().elapsed() < LEASE;
        is_wanted.then_some(()).ok_or_else(|| ArchiveError::Failed("it was interrupted".into()))
    }

    fn still_records(&self, path: &PathName) -> ArchiveError {
        self.found_open.store(true, Ordering::Relaxed);
        ArchiveError::Failed(format!("{} still records {path}: drain it", self.source.label))
    }

    fn fail(&self, why: String) {
        self.progress.lock().error.get_or_insert(why);
    }
}

/// Outlasts a short outage of a node or its link.
async fn patiently<T, F: Future<Output = HolderResult<T>>>(attempt: impl Fn() -> F) -> HolderResult<T> {
    for _ in 0..RETRIES {
        match attempt().await {
            Err(ArchiveError::NoAnswer) => {}
            outcome => return outcome,
        }
        sleep(RETRY_PAUSE).await;
    }
    attempt().await
}
