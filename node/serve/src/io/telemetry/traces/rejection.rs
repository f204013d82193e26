//! Learns which spans a collector has rejected, although the export has succeeded (OTLP's `partial_success`).
//!
//! The exporter does not return the response. It only logs this part of it, as a `tracing` event.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::{Context, SubscriberExt as _};

/// A collector's objection to a batch.
#[derive(Default)]
pub(super) struct Rejection {
    /// Zero if the collector only gives advice.
    pub(super) spans: usize,
    pub(super) message: String,
}

/// Keeps the last rejection that the exporter has logged.
#[derive(Clone, Default)]
pub(super) struct RejectionListener(Arc<Mutex<Option<Rejection>>>);

impl RejectionListener {
    /// The subscriber under which an export must run.
    pub(super) fn subscriber(&self) -> Dispatch {
        tracing_subscriber::registry().with(self.clone()).with(LevelFilter::WARN).into()
    }

    pub(super) fn take(&self) -> Option<Rejection> {
        self.0.lock().take()
    }
}

impl<S: Subscriber> Layer<S> for RejectionListener {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if event.metadata().name().ends_with(".PartialSuccess") {
            let mut rejection = Rejection::default();
            event.record(&mut rejection);
            *self.0.lock() = Some(rejection);
        }
    }
}

impl Visit for Rejection {
    fn record_i64(&mut self, field: &Field, value: i64) {
        if field.name() == "rejected_spans" {
            self.spans = value.try_into().unwrap_or(0);
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "error_message" {
            value.clone_into(&mut self.message);
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}
