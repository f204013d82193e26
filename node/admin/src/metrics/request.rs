//! Handles a request for `/metrics`: authorization, queueing and the response.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::StreamExt as _;
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use tokio::sync::Semaphore;
use weft_base::query::QueryRouter;
use weft_config::Config;
use weft_config::section::Declaration;
use weft_serve::http::HttpHandler;
use weft_serve::io::worker::admission::{Admission, PortAudience};
use weft_serve::server::ThreadedHandler;

use super::MetricSources;
use super::access::{ScrapeRefusal, ScrapeRules};
use super::filter::ScrapeFilter;
use super::page::MetricsPage;
use crate::limits::METRICS_PAGES_MAX;

/// How long a scrape waits for one of the [`METRICS_PAGES_MAX`] slots: half of Prometheus's default timeout.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// Answers the requests of all connections.
#[derive(Clone)]
pub struct ScrapeHandler {
    sources: Arc<MetricSources>,
}

impl ThreadedHandler for ScrapeHandler {
    const ADDRESS_KEY: &'static str = "metricsAddress";

    fn declaration(config: &Config) -> Declaration {
        config.metrics.declaration()
    }

    fn admission(&self) -> Arc<Admission> {
        self.sources.services.admission.clone()
    }
}

impl HttpHandler for ScrapeHandler {
    const NAME: &'static str = "metrics";
    const AUDIENCE: PortAudience = PortAudience::Operator;

    type Body = Body;

    async fn answer(self: Rc<Self>, request: Request<Incoming>, peer: SocketAddr, _: bool) -> Response<Body> {
        // Prometheus keeps its connection open, so each request reads the current configuration.
        let (request, config) = (request.into_parts().0, self.sources.services.config.load().metrics.clone());
        if !config.enabled {
            return text(StatusCode::NOT_FOUND, "metrics are off: set `metrics: yes`\n");
        }
        let trusted_proxies =
            config.declaration().trusted_proxies.and_then(|proxies| proxies.ranges).unwrap_or_default();
        let client_address_header = self.sources.services.config.load().client_address_header.clone();
        let rules = ScrapeRules { allow_origins: config.allow_origins, trusted_proxies, client_address_header };
        let (mut response, has_token) = match request.method {
            Method::OPTIONS => (text(StatusCode::NO_CONTENT, ""), false),
            _ => match rules.check(&*self.sources.auth, &self.sources.services.audit, &request, peer).await {
                Ok(has_token) => (self.page(&request).await, has_token),
                Err(refusal) => (refuse(&refusal), false),
            },
        };
        let headers = response.headers_mut();
        headers.insert(header::VARY, HeaderValue::from_static("Origin"));
        if let Some(origin) = rules.allowed_origin(&request, has_token) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("Authorization"));
        }
        response
    }
}

impl ScrapeHandler {
    /// Creates a handler that reads from `sources`.
    pub fn new(sources: MetricSources) -> Self {
        Self { sources: Arc::new(sources) }
    }

    /// Gives an edge's figures to the core node that exports them.
    pub fn add_queries(&self, router: &mut QueryRouter) {
        super::edges::add_queries(&self.sources, router);
    }

    async fn page(&self, request: &Parts) -> Response<Body> {
        static PAGES: Semaphore = Semaphore::const_new(METRICS_PAGES_MAX);
        if request.uri.path() != "/metrics" || !matches!(request.method, Method::GET | Method::HEAD) {
            return text(StatusCode::NOT_FOUND, "not found: this port serves only GET /metrics\n");
        }
        let Ok(Ok(place)) = tokio::time::timeout(QUEUE_TIMEOUT, PAGES.acquire()).await else {
            return text(StatusCode::SERVICE_UNAVAILABLE, "too many scrapes at a time: try again\n");
        };
        let filter = ScrapeFilter::parse(request.uri.query().unwrap_or_default());
        let sources = self.sources.clone();
        let pieces = MetricsPage::stream(|mut page| async move {
            sources.write(&mut page, &filter).await;
            drop(place);
            page
        });
        text(StatusCode::OK, Body::from_stream(pieces.map(Ok::<_, Infallible>)))
    }
}

fn refuse(refusal: &ScrapeRefusal) -> Response<Body> {
    let (status, header) = match refusal {
        ScrapeRefusal::Auth(error) => error.http_status(),
        ScrapeRefusal::ForeignHost => (StatusCode::FORBIDDEN, None),
    };
    let mut response = text(status, format!("{refusal}\n"));
    response.headers_mut().extend(header.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

fn text(status: StatusCode, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
