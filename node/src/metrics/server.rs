//! Serves `/metrics` on a thread of its own, so that a large page delays neither joins nor media.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix_rt::Arbiter;
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::MetricSources;
use super::access::{ScrapeRefusal, ScrapeRules};
use super::filter::ScrapeFilter;
use crate::config::Config;
use crate::limits::METRICS_PAGES_MAX;
use crate::server::{Generation, ServerError, Sockets};
use crate::web::{self, Body, HttpHandler, HttpOptions};
use crate::worker::admission::Admission;

/// How long a scrape waits for one of the [`METRICS_PAGES_MAX`] places: half of Prometheus's default timeout.
const TURN_WITHIN: Duration = Duration::from_secs(5);

/// The server, whether it is switched on or not.
pub struct MetricsServer {
    sources: Arc<MetricSources>,
    sockets: Sockets,
    /// Its own, so that a flood of media clients does not blind the operator.
    admission: Arc<Admission>,
    generation: Generation,
    /// Started when the server is first switched on.
    thread: Option<Arbiter>,
}

impl MetricsServer {
    /// Its sockets under a configuration; keeps those of `old` that fit.
    pub fn bind(config: &Config, old: &Sockets) -> Result<Sockets, ServerError> {
        old.reopen(config.metrics.declaration(), config, 1)
    }

    /// Serves, if it has a socket.
    pub fn start(config: &Config, sources: MetricSources, sockets: Sockets) -> Self {
        let mut server = Self {
            sources: Arc::new(sources),
            sockets: Sockets::default(),
            admission: Arc::default(),
            generation: Generation::default(),
            thread: None,
        };
        server.commit(config, sockets);
        server
    }

    /// The part of a reload that can fail.
    pub fn prepare(&self, config: &Config) -> Result<Sockets, ServerError> {
        Self::bind(config, &self.sockets)
    }

    /// Goes on with other settings and sockets.
    pub fn commit(&mut self, config: &Config, sockets: Sockets) {
        (self.sockets, self.generation) = (sockets, Generation::default());
        let mut listeners = self.sockets.take_listeners(&self.generation);
        if listeners.is_empty() {
            return;
        }
        let handler = ScrapeHandler { sources: self.sources.clone() };
        let options = HttpOptions {
            admission: self.admission.clone(),
            tls: listeners.tls().cloned(),
            write_timeout: config.write_timeout,
        };
        let accept =
            move || listeners.accept("metricsAddress", |listener| web::accept(Rc::new(handler), options, listener));
        self.thread.get_or_insert_with(Arbiter::new).spawn_fn(accept);
    }
}

struct ScrapeHandler {
    sources: Arc<MetricSources>,
}

impl HttpHandler for ScrapeHandler {
    const NAME: &'static str = "metrics";

    type Body = Body;

    async fn answer(self: Rc<Self>, request: Request<Incoming>, peer: SocketAddr, _: bool) -> Response<Body> {
        // Prometheus keeps its connection for ever, so each request looks at the configuration in force.
        let (request, config) = (request.into_parts().0, self.sources.services.config.load().metrics.clone());
        if !config.enabled {
            return text(StatusCode::NOT_FOUND, "metrics are off: set `metrics: yes`\n");
        }
        let trusted_proxies =
            config.declaration().trusted_proxies.and_then(|proxies| proxies.ranges).unwrap_or_default();
        let rules = ScrapeRules { allow_origins: config.allow_origins, trusted_proxies };
        let (mut response, has_token) = match request.method {
            Method::OPTIONS => (text(StatusCode::NO_CONTENT, ""), false),
            _ => match rules.check(&*self.sources.auth, &request, peer).await {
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
    async fn page(&self, request: &Parts) -> Response<Body> {
        static PAGES: Semaphore = Semaphore::const_new(METRICS_PAGES_MAX);
        if request.uri.path() != "/metrics" || !matches!(request.method, Method::GET | Method::HEAD) {
            return text(StatusCode::NOT_FOUND, "not found: this port serves only GET /metrics\n");
        }
        let Ok(Ok(_place)) = tokio::time::timeout(TURN_WITHIN, PAGES.acquire()).await else {
            return text(StatusCode::SERVICE_UNAVAILABLE, "too many scrapes at a time: try again\n");
        };
        let filter = ScrapeFilter::parse(request.uri.query().unwrap_or_default());
        let (mut pieces, last) = self.sources.render(&filter).await.finish();
        pieces.push(Bytes::from_owner(LastPiece { text: last, _place }));
        text(StatusCode::OK, Body::pieces(pieces))
    }
}

/// Holds a page's place until all of it is sent.
struct LastPiece {
    text: String,
    _place: SemaphorePermit<'static>,
}

impl AsRef<[u8]> for LastPiece {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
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
