//! The OTLP exporter, which uses tonic for gRPC and the node's own client for HTTP.

use std::error::Error;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use hyper::{Request, Response};
use opentelemetry_otlp::tonic_types::transport::{Certificate, ClientTlsConfig};
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig as _, WithHttpConfig as _, WithTonicConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as _};
use parking_lot::Mutex;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tracing::Dispatch;
use tracing::instrument::WithSubscriber as _;

use super::rejection::{Rejection, RejectionListener};
use super::settings::TraceSettings;
use crate::io::client::{HttpClient, Trust};

/// Maximum response size. A collector returns at most a count and a message.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

const CERTIFICATE: &str = "OTEL_EXPORTER_OTLP_CERTIFICATE";

/// Why the last HTTP request failed. The exporter itself says only "network error".
type LastFailure = Arc<Mutex<Option<String>>>;

/// The connection to the collector.
pub(super) struct OtlpTransport {
    exporter: SpanExporter,
    failure: LastFailure,
    rejections: RejectionListener,
    subscriber: Dispatch,
}

impl OtlpTransport {
    /// Creates the transport. It connects lazily, on the first send.
    pub(super) fn new(settings: &TraceSettings, resource: &Resource) -> Result<Self, Box<dyn Error>> {
        let failure = LastFailure::default();
        let mut exporter = exporter(settings, failure.clone())?;
        exporter.set_resource(resource);
        let rejections = RejectionListener::default();
        Ok(Self { exporter, failure, subscriber: rejections.subscriber(), rejections })
    }

    /// Sends a batch, with the retries of OTLP. The caller sets the deadline.
    pub(super) async fn send(&self, batch: Vec<SpanData>) -> Result<Option<Rejection>, String> {
        let result = self.exporter.export(batch).with_subscriber(self.subscriber.clone()).await;
        result.map_err(|error| self.failure.lock().take().unwrap_or_else(|| error.to_string()))?;
        Ok(self.rejections.take())
    }
}

fn exporter(settings: &TraceSettings, failure: LastFailure) -> Result<SpanExporter, Box<dyn Error>> {
    let read = |file| std::fs::read(file).map_err(|error| format!("cannot read {file} of {CERTIFICATE}: {error}"));
    let authorities = settings.certificate.as_ref().map(read).transpose()?;
    let trust = authorities.as_deref().map(trust).transpose()?.unwrap_or_default();
    if !settings.is_grpc {
        let client = CollectorClient { http: HttpClient::new(trust).with_trust_setting(CERTIFICATE), failure };
        let builder = SpanExporter::builder().with_http().with_protocol(Protocol::HttpBinary);
        return Ok(builder.with_http_client(client).with_timeout(settings.timeout).build()?);
    }
    let mut builder = SpanExporter::builder().with_tonic().with_timeout(settings.timeout);
    if settings.endpoint.scheme() == "https" {
        builder = builder.with_tls_config(match authorities {
            Some(pem) => ClientTlsConfig::new().ca_certificate(Certificate::from_pem(pem)),
            None => ClientTlsConfig::new().with_native_roots(),
        });
    }
    Ok(builder.build()?)
}

fn trust(pem: &[u8]) -> Result<Trust, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem).map_while(Result::ok));
    if roots.is_empty() {
        return Err(format!("the file of {CERTIFICATE} holds no certificate in PEM format"));
    }
    Ok(Trust::Roots(Arc::new(roots)))
}

#[derive(Debug)]
struct CollectorClient {
    http: HttpClient,
    failure: LastFailure,
}

#[async_trait]
impl opentelemetry_http::HttpClient for CollectorClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, opentelemetry_http::HttpError> {
        let result = self.http.send(request, RESPONSE_BYTES_MAX).await;
        *self.failure.lock() = result.as_ref().err().map(ToString::to_string);
        Ok(result?)
    }
}
