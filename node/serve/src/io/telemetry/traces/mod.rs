//! Exports the spans of [`weft_cluster::trace`] over OTLP, if the `OTEL_*` variables enable it.
//!
//! `tracing-opentelemetry` puts each finished span into a bounded queue. A dedicated thread (`export`) assigns its
//! `ids`, samples it, and sends it over the `transport` selected in the `settings`. `rejection` learns what the
//! collector has not accepted.

mod export;
mod ids;
mod rejection;
mod settings;
mod transport;

use std::error::Error;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};
use tracing_subscriber::layer::SubscriberExt as _;
use weft_cluster::LogThrottle;
use weft_cluster::membership::Cluster;

use self::export::{ExportLoop, REJECTION_LOG_INTERVAL, SpanQueue};
use self::settings::TraceSettings;
use self::transport::OtlpTransport;

/// How long a stopping node waits for its last spans to be sent.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

/// A handle to the trace export. It does nothing if tracing is disabled.
pub struct Traces {
    stopping: watch::Sender<bool>,
}

impl Traces {
    /// Starts the export. Invalid variables are logged and do not prevent the node from starting.
    pub fn start(node: &str, cluster: &Cluster) -> Self {
        let stopping = watch::Sender::new(false);
        match TraceSettings::read(|name| std::env::var(name).ok()) {
            Ok(None) => {}
            Ok(Some(settings)) => match spawn(settings.clone(), node, cluster, stopping.subscribe()) {
                Ok(()) => info!(collector = settings.collector(), ratio = settings.ratio, "exporting traces"),
                Err(error) => warn!("traces are off: {}", settings.redact(&error)),
            },
            Err(error) => warn!("traces are off: {error}"),
        }
        Self { stopping }
    }

    /// Sends what is queued, and ends the export.
    pub async fn finish(self) {
        self.stopping.send_replace(true);
        // Spans that a slow collector has not accepted by then are lost.
        let _ = tokio::time::timeout(FINISH_TIMEOUT, self.stopping.closed()).await;
    }
}

fn spawn(
    settings: TraceSettings,
    node: &str,
    cluster: &Cluster,
    stopping: watch::Receiver<bool>,
) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let built = {
        // gRPC spawns its tasks on the runtime that it is built in.
        let _inside = runtime.enter();
        OtlpTransport::new(&settings, &resource(&settings, node, cluster))
    };
    let transport = match built {
        Ok(transport) => transport,
        Err(error) => {
            runtime.shutdown_background();
            return Err(error);
        }
    };
    let (sender, queue) = mpsc::channel(settings.queue_max);
    let export = ExportLoop {
        transport,
        queue,
        settings,
        state: cluster.state().clone(),
        stopping,
        is_failing: false,
        rejections: LogThrottle::new(REJECTION_LOG_INTERVAL),
    };
    std::thread::Builder::new().name("traces".into()).spawn(move || runtime.block_on(export.run()))?;

    // Sampling needs the trace id, which only the export knows.
    let provider = SdkTracerProvider::builder().with_sampler(Sampler::AlwaysOn).with_max_attributes_per_span(u32::MAX);
    let layer = tracing_opentelemetry::layer()
        .with_tracer(provider.with_span_processor(SpanQueue(sender)).build().tracer("weft"))
        .with_location(false)
        .with_threads(false)
        .with_target(false)
        .with_tracked_inactivity(false);
    weft_cluster::trace::install(
        tracing_subscriber::registry().with(layer).with(tracing::level_filters::LevelFilter::INFO).into(),
    );
    Ok(())
}

/// Describes the process that produces the spans. Later attributes override earlier ones.
fn resource(settings: &TraceSettings, node: &str, cluster: &Cluster) -> Resource {
    Resource::builder_empty()
        .with_service_name("weft")
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .with_attribute(KeyValue::new("service.instance.id", cluster.id().to_string()))
        .with_attribute(KeyValue::new("weft.node", node.to_owned()))
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes(settings.attributes.clone())
        .with_attributes(settings.service_name.clone().map(|name| KeyValue::new("service.name", name)))
        .build()
}
