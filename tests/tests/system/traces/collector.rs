//! An OTLP receiver for gRPC and HTTP that keeps all spans.

use std::convert::Infallible;
use std::fmt;
use std::future::poll_fn;
use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use hyper::body::{Body, Bytes, Frame, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTracePartialSuccess, ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use weft_tests::cluster::Setup;
use weft_tests::{ports, wait};

/// The gRPC message prefix: a compression flag and a length.
const GRPC_HEAD: [u8; 5] = [0; 5];

/// Collects spans and merges the resource attributes into each.
#[derive(Clone)]
pub(super) struct Collector {
    pub(super) address: SocketAddr,
    spans: Arc<Mutex<Vec<Span>>>,
    refuses: Arc<AtomicBool>,
    rejects: Arc<AtomicBool>,
}

impl Collector {
    /// Creates a collector that is not listening yet.
    pub(super) fn down() -> Self {
        Self {
            address: ([127, 0, 0, 1], ports::tcp()).into(),
            spans: Arc::default(),
            refuses: Arc::default(),
            rejects: Arc::default(),
        }
    }

    pub(super) fn start() -> Self {
        let collector = Self::down();
        collector.listen();
        collector
    }

    pub(super) fn listen(&self) {
        let (listener, this) = (TcpListener::bind(self.address).unwrap(), self.clone());
        listener.set_nonblocking(true).unwrap();
        let accept = async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(this.clone().serve(stream));
            }
        };
        std::thread::spawn(|| {
            tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(accept);
        });
    }

    /// The next export fails with a status that is not retried.
    pub(super) fn refuse_next(&self) {
        self.refuses.store(true, Ordering::Relaxed);
    }

    /// From now on, each export succeeds, but one of its spans is reported as rejected.
    pub(super) fn reject_spans(&self) {
        self.rejects.store(true, Ordering::Relaxed);
    }

    /// Returns the setup of a node that exports to this collector.
    pub(super) fn node(&self, name: &str, protocol: &str) -> Setup {
        Setup::new(name)
            .with_variable("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("http://{}", self.address))
            .with_variable("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
            .with_variable("OTEL_EXPORTER_OTLP_HEADERS", "api-key=hunter2")
    }

    pub(super) fn spans(&self) -> Vec<Span> {
        self.spans.lock().unwrap().clone()
    }

    /// Waits for a span with this ancestry, such as `path cam > publish@a`. The node name follows the `@`.
    pub(super) fn wait(&self, line: &str) -> Span {
        self.wait_where(line, |_| true)
    }

    pub(super) fn wait_where(&self, line: &str, is_wanted: impl Fn(&Span) -> bool) -> Span {
        let is_step = |(wanted, found): (&str, &String)| found == wanted || found.starts_with(&format!("{wanted}@"));
        wait::until(format_args!("{line} among\n{self}"), 60, || {
            let spans = self.spans();
            let has_line = |span: &&Span| {
                let found = ancestors(span, &spans);
                found.len() == line.split(" > ").count() && line.split(" > ").zip(&found).all(is_step)
            };
            spans.iter().filter(|span| is_wanted(span)).find(has_line).cloned()
        })
    }

    async fn serve(self, stream: tokio::net::TcpStream) {
        // HTTP/2 begins with `PRI`.
        let mut start = [0; 2];
        let is_grpc = stream.peek(&mut start).await.is_ok() && start == *b"PR";
        let (stream, service) =
            (TokioIo::new(stream), service_fn(move |request| self.clone().answer(request, is_grpc)));
        let _ = if is_grpc {
            http2::Builder::new(TokioExecutor::new()).serve_connection(stream, service).await
        } else {
            http1::Builder::new().serve_connection(stream, service).await
        };
    }

    async fn answer(self, mut request: Request<Incoming>, is_grpc: bool) -> hyper::Result<Response<Frames>> {
        let route = if is_grpc { "/opentelemetry.proto.collector.trace.v1.TraceService/Export" } else { "/v1/traces" };
        assert!(request.uri().path() == route && request.headers()["api-key"] == "hunter2", "{request:?}");
        let mut body = Vec::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(request.body_mut()).poll_frame(cx)).await {
            body.extend(frame?.into_data().unwrap_or_default());
        }
        if self.refuses.swap(false, Ordering::Relaxed) {
            return Ok(Response::builder().status(400).body(Frames(Vec::new())).unwrap());
        }
        let message = &body[if is_grpc { GRPC_HEAD.len() } else { 0 }..];
        for of_node in ExportTraceServiceRequest::decode(message).unwrap().resource_spans {
            let resource = of_node.resource.unwrap();
            for mut span in of_node.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                span.attributes.extend(resource.attributes.clone());
                self.spans.lock().unwrap().push(span);
            }
        }
        let status = HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())]);
        let rejection = ExportTracePartialSuccess { rejected_spans: 1, error_message: "over quota".into() };
        let partial_success = self.rejects.load(Ordering::Relaxed).then_some(rejection);
        let message = ExportTraceServiceResponse { partial_success }.encode_to_vec();
        let frames = if is_grpc {
            let framed = [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), &message].concat();
            vec![Frame::trailers(status), Frame::data(framed.into())]
        } else {
            vec![Frame::data(message.into())]
        };
        let response = Response::builder().header("content-type", &request.headers()["content-type"]);
        Ok(response.body(Frames(frames)).unwrap())
    }
}

impl fmt::Display for Collector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let spans = self.spans();
        spans.iter().try_for_each(|span| writeln!(f, "{}", ancestors(span, &spans).join(" > ")))
    }
}

/// Lists the span's ancestry from the root down. The list starts with `?` if a parent is missing.
pub(super) fn ancestors(span: &Span, all: &[Span]) -> Vec<String> {
    let mut line =
        match all.iter().find(|other| other.trace_id == span.trace_id && other.span_id == span.parent_span_id) {
            Some(parent) => ancestors(parent, all),
            None if span.parent_span_id.is_empty() => Vec::new(),
            None => vec!["?".to_owned()],
        };
    line.push(format!("{}@{}", span.name, attribute(span, "weft.node")));
    line
}

/// Returns a string attribute, or an empty string if it is missing.
pub(super) fn attribute<'a>(span: &'a Span, key: &str) -> &'a str {
    let value = |pair: &'a KeyValue| pair.value.as_ref()?.value.as_ref();
    match span.attributes.iter().find(|pair| pair.key == key).and_then(value) {
        Some(any_value::Value::StringValue(text)) => text,
        _ => "",
    }
}

/// A response body, stored in reverse frame order.
struct Frames(Vec<Frame<Bytes>>);

impl Body for Frames {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.pop().map(Ok))
    }
}
