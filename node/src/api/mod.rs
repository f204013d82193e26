//! The HTTP API: MediaMTX's `/v3` with the same shapes, beside it `/cluster`, `/health`, `/ready` and the console.
//!
//! [`router`] asks an [`ApiSource`] and turns answers into JSON; it holds no state and knows sessions as rows, and names no protocol.
//! Whoever serves it must use `into_make_service_with_connect_info::<SocketAddr>()`: a request whose peer is not known is
//! treated as a stranger's.

mod access;
#[cfg(test)]
mod access_test;
mod aggregate;
#[cfg(test)]
mod aggregate_test;
mod auth;
mod cluster;
mod config;
mod console;
mod drain;
mod fan_out;
mod faults;
#[cfg(test)]
mod faults_test;
mod forwards;
mod inspect;
mod list;
mod move_path;
mod openapi;
mod recordings;
mod revisions;
mod rows;
mod secrets_guard;
mod shapes;
mod source;
mod startup;
#[cfg(test)]
mod tests;
mod v3;

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use http_body::Body as _;
use serde::Serialize;
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use self::openapi::{Routes, Schema, get};
use crate::auth::{AuthManager, Authenticator};
use crate::config::network::IpRange;
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_BODY_SMALL_BYTES, HTTP_BODY_WITHIN, HTTP_LARGE_BODIES_MAX};
use crate::record::Archive;

pub use aggregate::PeerNodes;
pub use auth::{AuthPeerRequest, answer_auth};
pub use cluster::{
    ClusterError, ClusterFuture, ClusterSource, NodeView, PathView, RelayLinkView, StatusView, TokenView, WhyView,
};
pub use config::{ConfigError, ConfigFuture, ConfigSource, DryRunResponse, Revision, WriteRequest, WriteResponse};
pub use console::{Console, ConsoleBackends, ConsoleSource, PathOwnerView, PathOwners, PathTraffic, ReportRequest};
pub use drain::{DrainCommand, DrainView, NamedNode};
pub use faults::{
    Direction, FaultBandwidth, FaultBursts, FaultError, FaultKind, FaultRequest, FaultSource, FaultView, Plane,
};
pub use move_path::{MoveTarget, take_source};
pub use rows::{PeerRequest, answer};
pub use shapes::{CodecProps, PathInfo, PeerRef, ReaderRef, RelayRef, StandbyRef, Timestamp, TrackInfo};
pub use source::{ApiError, ApiFuture, ApiSource, NodeInfo, Readiness};
pub use startup::{WaitReason, waiting};

/// Who may use the API, and which parts of it there are.
#[derive(Clone)]
pub struct RouterOptions {
    /// Asked for every request except those for `/health`, `/ready` and the console's files.
    pub authenticator: Arc<dyn Authenticator>,
    /// Counts logins and holds the keys of JWTs; without it, their routes are not there.
    pub auth: Option<Arc<AuthManager>>,
    /// Web origins whose pages may ask. `*` stands for all that show a token.
    pub allow_origins: Vec<String>,
    /// Names of this machine, beside `localhost`: who shows no user must ask under one of these, or an address.
    pub hosts: Vec<String>,
    /// Proxies whose word on the client's address is taken.
    pub trusted_proxies: Vec<IpRange>,
    /// The only header in which they report it, if one is configured.
    pub client_address_header: Option<axum::http::HeaderName>,
    /// Answers for the cluster; without it, `/cluster` is not there.
    pub cluster: Option<Arc<dyn ClusterSource>>,
    /// Knows the configuration; without it, `/v3/config` and `/cluster/config` are not there.
    pub config: Option<Arc<dyn ConfigSource>>,
    /// Gathers live data; without it, the page and `/cluster/live` are not there.
    pub console: Option<Arc<Console>>,
    /// The other nodes, whose part belongs into each answer; without them the node is alone.
    pub others: Option<Arc<dyn PeerNodes>>,
    /// Has the streams; without it, `/cluster/inspect` is not there.
    pub fabric: Option<weft_cluster::Fabric>,
    /// Knows the recorded files of all nodes; without it, `/v3/recordings` is not there.
    pub recordings: Option<Archive>,
    /// Keeps injected faults; without it, `/cluster/faults` is not there.
    pub faults: Option<Arc<dyn FaultSource>>,
    /// The keys of the listeners that are open: a server's lists have routes only while it listens.
    pub listeners: Vec<&'static str>,
}

#[cfg(test)]
impl Default for RouterOptions {
    /// Without users only this machine may ask.
    fn default() -> Self {
        Self {
            authenticator: Arc::new(AuthManager::new(
                crate::config::auth::AuthConfig::from_yaml(""),
                Arc::default(),
                None,
            )),
            allow_origins: vec!["*".into()],
            hosts: Vec::new(),
            trusted_proxies: Vec::new(),
            client_address_header: None,
            auth: None,
            cluster: None,
            config: None,
            console: None,
            others: None,
            fabric: None,
            recordings: None,
            faults: None,
            listeners: Vec::new(),
        }
    }
}

/// The routes of the API.
pub fn router(source: Arc<dyn ApiSource>, access: RouterOptions) -> Router {
    let cluster = access.cluster.clone().map(|cluster| cluster::routes(cluster, source.clone(), &access));
    let (node, others) = (source.info().node, access.others.clone());
    let auth = access.auth.clone().map(|manager| auth::AuthRoutes { node, manager, others }.routes());
    let routes = v3::routes(source.clone(), &access)
        .merge(auth.unwrap_or_default())
        .merge(cluster.unwrap_or_default())
        .merge(access.fabric.map(inspect::routes).unwrap_or_default())
        .merge(access.config.map(config::routes).unwrap_or_default())
        .merge(access.recordings.map(recordings::routes).unwrap_or_default())
        .merge(access.console.clone().map(console::routes).unwrap_or_default())
        .merge(access.faults.map(faults::routes).unwrap_or_default());
    let rules = Arc::new(access::AccessRules {
        authenticator: access.authenticator,
        allow_origins: access.allow_origins,
        hosts: access.hosts,
        trusted_proxies: access.trusted_proxies,
        client_address_header: access.client_address_header,
    });
    let probes = probes();
    let operations: Arc<[_]> = probes.operations.into_iter().chain(routes.operations).collect();
    let protected = routes
        .router
        .route("/openapi.json", axum::routing::get(move || async move { Json(openapi::document(&operations)) }))
        .fallback(unknown_route)
        .method_not_allowed_fallback(wrong_method)
        .layer(map_response(rejection_as_json))
        .layer(from_fn(whole_soon))
        .layer(from_fn_with_state(rules.clone(), access::authenticate));
    probes
        .router
        .merge(access.console.map(console::assets).unwrap_or_default())
        .merge(protected)
        .layer(from_fn_with_state(rules, access::cross_origin))
        .layer(map_response(no_sniffing))
        .with_state(source)
}

fn probes() -> Routes<Arc<dyn ApiSource>> {
    let readiness = Schema::of::<ReadyBody>;
    Routes::default()
        .route(get("/health", "The process is alive").public().returns(Schema::of::<HealthBody>()), health)
        .route(get("/ready", "The node takes clients").public().returns(readiness()).or_unavailable(readiness()), ready)
}

#[derive(Serialize, ToSchema)]
struct HealthBody {
    status: &'static str,
    version: String,
    /// In seconds.
    uptime: u64,
}

#[derive(Serialize, ToSchema)]
struct ReadyBody {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

/// A success without content.
#[derive(Serialize, ToSchema)]
struct OkBody {
    status: &'static str,
}

const OK: OkBody = OkBody { status: "ok" };

#[derive(Serialize, ToSchema)]
struct ErrorBody {
    status: &'static str,
    error: String,
    /// What to do, where `error` is a fixed text.
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'static str>,
}

async fn health(State(source): State<Arc<dyn ApiSource>>) -> Json<HealthBody> {
    let NodeInfo { version, uptime, .. } = source.info();
    Json(HealthBody { status: "up", version, uptime: uptime.as_secs() })
}

async fn ready(State(source): State<Arc<dyn ApiSource>>) -> (StatusCode, Json<ReadyBody>) {
    match source.readiness().await {
        Readiness::Ready => (StatusCode::OK, Json(ReadyBody { status: "ready", reason: None })),
        Readiness::NotReady(reason) => {
            (StatusCode::SERVICE_UNAVAILABLE, Json(ReadyBody { status: "not ready", reason: Some(reason) }))
        }
    }
}

async fn unknown_route() -> Response {
    failure(StatusCode::NOT_FOUND, "not found")
}

async fn wrong_method() -> Response {
    failure(StatusCode::METHOD_NOT_ALLOWED, "method not allowed")
}

/// Takes the body before anybody answers: one that never ends is not to hold a handler. How long it may be for what it is sent to is
/// the route's own to say.
async fn whole_soon(request: Request, next: Next) -> Response {
    static LARGE: Semaphore = Semaphore::const_new(HTTP_LARGE_BODIES_MAX);
    let (parts, body) = request.into_parts();
    let is_large = body.size_hint().upper().is_none_or(|bytes| bytes > HTTP_BODY_SMALL_BYTES);
    let whole = async {
        let _place = if is_large { LARGE.acquire().await.ok() } else { None };
        to_bytes(body, HTTP_BODY_BYTES_MAX).await
    };
    match tokio::time::timeout(HTTP_BODY_WITHIN, whole).await {
        Ok(Ok(body)) => next.run(Request::from_parts(parts, Body::from(body))).await,
        Ok(Err(_)) => failure(StatusCode::PAYLOAD_TOO_LARGE, "the request's body is too long, or ended early"),
        Err(_) => failure(StatusCode::REQUEST_TIMEOUT, "timed out reading the request body"),
    }
}

/// Answers hold texts that clients chose; no browser shall take one for a page.
async fn no_sniffing(mut response: Response) -> Response {
    let value = axum::http::HeaderValue::from_static("nosniff");
    response.headers_mut().insert(axum::http::header::X_CONTENT_TYPE_OPTIONS, value);
    response
}

/// `{"status":"error","error":…}`.
fn failure(status: StatusCode, error: &str) -> Response {
    (status, Json(ErrorBody { status: "error", error: error.to_owned(), hint: None })).into_response()
}

/// Refuses a caller who was let in without credentials. Some clients send theirs only after this challenge.
fn needs_credentials(what: &str) -> Response {
    let error = format!(
        "{what}: send those of a user with the `api` permission, or the file api.token of the node's data folder as a \
         Bearer token"
    );
    ([(WWW_AUTHENTICATE, "Basic realm=\"mediamtx\"")], failure(StatusCode::UNAUTHORIZED, &error)).into_response()
}

/// axum rejects a malformed path or query in plain text; clients expect every error as JSON.
async fn rejection_as_json(response: Response) -> Response {
    let status = response.status();
    let is_text = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"));
    if !is_text || !status.is_client_error() {
        return response;
    }
    let text = to_bytes(response.into_body(), HTTP_BODY_BYTES_MAX).await.unwrap_or_default();
    failure(status, &String::from_utf8_lossy(&text))
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        match self {
            Self::BadRequest(error) => failure(StatusCode::BAD_REQUEST, &error),
            Self::NotFound(error) => failure(StatusCode::NOT_FOUND, &error),
            Self::Unavailable(error) => failure(StatusCode::SERVICE_UNAVAILABLE, &error),
            Self::Internal(error) => {
                tracing::error!(error, "API request failed");
                failure(StatusCode::INTERNAL_SERVER_ERROR, &error)
            }
        }
    }
}
