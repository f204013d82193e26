//! The queue of finished spans, and the loop that sends them.
//!
//! The SDK's batch processor lacks two required features: waiting for a path's creation time, and pausing recording
//! while the collector is down.

use std::pin::pin;
use std::time::Duration;

use opentelemetry::Context;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{Span, SpanData, SpanProcessor};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};
use weft_cluster::raft::SharedState;
use weft_cluster::{LogThrottle, trace};

use super::ids;
use super::rejection::Rejection;
use super::settings::TraceSettings;
use super::transport::OtlpTransport;

/// How long to wait for a path's creation time. A follower learns that its claim succeeded before it applies the entry.
const PATH_CREATION_WAIT: Duration = Duration::from_millis(500);

/// After a failed export, nothing is recorded for this long.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);

/// A collector may object to every batch, so that is logged only this often.
pub(super) const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(600);

const OVERDUE_INTERVAL: Duration = Duration::from_secs(1);

/// Accepts spans from any thread without blocking.
#[derive(Debug)]
pub(super) struct SpanQueue(pub(super) mpsc::Sender<SpanData>);

impl SpanProcessor for SpanQueue {
    fn on_start(&self, _: &mut Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        if self.0.try_send(span).is_err() {
            trace::count_dropped(1);
        }
    }

    // The provider lives as long as the process and calls neither of these; `Traces::finish` flushes.
    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

/// Drains the queue and exports the spans.
pub(super) struct ExportLoop {
    pub(super) transport: OtlpTransport,
    pub(super) queue: mpsc::Receiver<SpanData>,
    pub(super) settings: TraceSettings,
    pub(super) state: SharedState,
    pub(super) stopping: watch::Receiver<bool>,
    /// The last export failed, and the failure has been logged.
    pub(super) is_failing: bool,
    pub(super) rejections: LogThrottle,
}

impl ExportLoop {
    /// Runs until the node stops and the queue is empty.
    pub(super) async fn run(self) {
        let state = self.state.clone();
        let mut export = pin!(self.export());
        while timeout(OVERDUE_INTERVAL, &mut export).await.is_err() {
            // Locked first, as it is when an entry is applied.
            let state = state.read();
            trace::record_overdue(|path| state.paths().get(path).is_some_and(|record| record.owner.is_some()));
        }
    }

    async fn export(mut self) {
        while let Some(spans) = self.gather().await {
            let mut spans: Vec<_> =
                spans.into_iter().filter_map(|span| ids::assign(span, &self.state, self.settings.ratio)).collect();
            while !spans.is_empty() {
                let unsent = spans.len();
                self.send(spans.drain(..unsent.min(self.settings.batch_max)).collect()).await;
                if self.is_failing {
                    trace::count_dropped(unsent);
                    trace::set_paused(true);
                    self.sleep(FAILURE_PAUSE).await;
                    trace::set_paused(false);
                    break;
                }
            }
        }
    }

    async fn gather(&mut self) -> Option<Vec<SpanData>> {
        let first = tokio::select! {
            biased;
            span = self.queue.recv() => span?,
            _ = self.stopping.wait_for(|is_stopping| *is_stopping) => return None,
        };
        self.sleep(self.settings.delay).await;
        let mut spans = vec![first];
        spans.extend(std::iter::from_fn(|| self.queue.try_recv().ok()).take(self.settings.queue_max));
        if spans.iter().any(|span| ids::lacks_birth(span, &self.state)) {
            self.sleep(PATH_CREATION_WAIT).await;
        }
        // An unreachable collector must not delay shutdown.
        (!(self.is_failing && *self.stopping.borrow())).then_some(spans)
    }

    async fn send(&mut self, batch: Vec<SpanData>) {
        let sent = batch.len();
        let error = match timeout(self.settings.timeout, self.transport.send(batch)).await {
            Ok(Ok(None)) => None,
            Ok(Ok(Some(rejection))) => {
                self.report_rejection(&rejection, sent);
                None
            }
            Ok(Err(error)) => Some(self.settings.redact(&error)),
            Err(_) => Some("timed out".to_owned()),
        };
        let collector = self.settings.collector();
        match (std::mem::replace(&mut self.is_failing, error.is_some()), error) {
            (false, Some(error)) => warn!(
                collector,
                error,
                "cannot export traces, so they are dropped: check the collector, OTEL_EXPORTER_OTLP_ENDPOINT and \
                 OTEL_EXPORTER_OTLP_PROTOCOL"
            ),
            (true, None) => info!(collector, "traces are exported again"),
            _ => {}
        }
    }

    /// OTLP forbids sending rejected spans again.
    fn report_rejection(&mut self, rejection: &Rejection, sent: usize) {
        let rejected = rejection.spans.min(sent);
        trace::count_dropped(rejected);
        if self.rejections.allows(Instant::now()) {
            let reason = self.settings.redact(&rejection.message);
            warn!(collector = self.settings.collector(), rejected, sent, reason, "the collector objects to spans");
        }
    }

    /// Ends early when the node stops.
    async fn sleep(&mut self, duration: Duration) {
        let _ = timeout(duration, self.stopping.wait_for(|is_stopping| *is_stopping)).await;
    }
}
