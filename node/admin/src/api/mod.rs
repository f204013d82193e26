//! The HTTP API: MediaMTX's `/v3` with the same shapes, plus `/cluster`, `/health`, `/ready` and the console.
//!
//! [`router`] queries an [`ApiSource`] and renders the results as JSON. It is stateless, sees sessions only as rows
//! and names no protocol. Serve it with `into_make_service_with_connect_info::<SocketAddr>()`: a request without a
//! peer address is treated as remote.

mod access;
#[cfg(test)]
mod access_test;
mod aggregate;
#[cfg(test)]
mod aggregate_test;
mod audit;
mod audit_list;
mod auth;
mod balance;
mod camera_state;
mod cameras;
mod cluster;
mod config;
mod config_batch;
mod config_paths;
mod console;
mod disk_allowance;
mod drain;
mod fan_out;
mod faults;
#[cfg(test)]
mod faults_test;
mod fleet;
mod inspect;
mod links;
mod list;
mod logins;
mod move_path;
mod node_plan;
mod openapi;
mod password;
mod patch;
mod path_access;
mod paths;
mod peers;
#[cfg(test)]
mod peers_test;
mod problems;
mod recording_evacuation;
mod recording_events;
mod recording_gaps;
mod recording_protection;
mod recording_status;
mod recordings;
mod revisions;
mod rows;
mod secrets_guard;
mod setup;
mod shapes;
mod snapshot;
mod source;
mod startup;
#[cfg(test)]
mod tests;
mod users;
mod v3;
mod viewer;
mod viewer_catalog;

use std::sync::Arc;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::middleware::{Next, from_fn, from_fn_with_state, map_response};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use http_body::Body as _;
use serde::Serialize;
use tokio::sync::Semaphore;
use utoipa::ToSchema;
use weft_base::query::QueryRouter;
use weft_config::network::IpRange;
use weft_recording::Recording;
use weft_serve::audit::AuditTrail;
use weft_serve::auth::{AuthManager, Authenticator};
use weft_serve::http::ErrorCode;

use self::openapi::{Routes, Schema, get};
use crate::limits::{HTTP_BODY_BYTES_MAX, HTTP_BODY_SMALL_BYTES, HTTP_BODY_TIMEOUT, HTTP_LARGE_BODIES_MAX};
use crate::problems::ProblemBoard;

pub use balance::{BalanceSource, LoadView, PlannedMove, PlannedNode, RebalanceView, RouteView};
pub use cameras::CameraSearch;
pub use cluster::{
    ClusterBackup, ClusterError, ClusterFuture, ClusterSource, DetourView, NodeView, PathView, RelayLinkView,
    StatusView, WARNING_HEADER, WhyView,
};
pub use config::{ConfigError, ConfigFuture, ConfigSource, DryRunResponse, Revision, WriteRequest, WriteResponse};
pub use config_paths::SourceTrial;
pub use console::{Console, ConsoleBackends, ConsoleSource, PathOwnerView, PathOwners, PathTraffic};
pub use drain::{DrainCommand, DrainView, NamedNode};
pub use faults::{
    Direction, FaultBandwidth, FaultBursts, FaultError, FaultKind, FaultRequest, FaultSource, FaultView, Plane,
};
pub use fleet::{EdgeScopeView, FleetSource, InviteKind, OpenTokenView, RefusedBoxView, TokenView};
pub use move_path::{MoveTarget, TakeSource};
pub use node_plan::NodeChange;
pub use peers::PeerNodes;
pub use setup::{SETUP_LINK_LIFETIME, SetupLink};
pub use shapes::{
    CodecProps, ConversionInfo, DataStatus, PathInfo, PeerRef, ReaderRef, RelayRef, RenditionStatus, StandbyRef,
    Timestamp, TrackInfo,
};
pub use source::{ApiError, ApiFuture, ApiSource, NodeInfo, Readiness};
pub use startup::{WaitReason, waiting};

/// Answers the APIs of the other nodes.
pub fn add_queries(
    source: &Arc<dyn ApiSource>,
    auth: &Arc<AuthManager>,
    audit: &Arc<AuditTrail>,
    router: &mut QueryRouter,
) {
    rows::add_queries(source, router);
    drain::add_queries(source, router);
    move_path::add_queries(source, router);
    auth::add_queries(auth, router);
    audit_list::add_queries(audit, router);
}

/// Access rules and optional backends of the API.
#[derive(Clone)]
pub struct RouterOptions {
    /// Checks every request except those for `/health`, `/ready` and the console's files.
    pub authenticator: Arc<dyn Authenticator>,
    /// Enables the routes for login counters and JWKS refresh.
    pub auth: Option<Arc<AuthManager>>,
    /// Web origins that may use the API. `*` allows any origin that sends a token and no cookie.
    pub allow_origins: Vec<String>,
    /// This machine's names, besides `localhost`. Browsers without credentials must use one of them or an IP address.
    pub hosts: Vec<String>,
    /// Networks whose callers count as having credentials.
    pub privileged_networks: Vec<IpRange>,
    /// Proxies that are trusted to report the client's address.
    pub trusted_proxies: Vec<IpRange>,
    /// Enables `/cluster`.
    pub cluster: Option<Arc<dyn ClusterSource>>,
    /// Enables `/cluster/problems`.
    pub problems: Option<Arc<ProblemBoard>>,
    /// Enables `/cluster/route` and `/cluster/rebalance`.
    pub balance: Option<Arc<dyn BalanceSource>>,
    /// Enables `/v3/config` and `/cluster/config`.
    pub config: Option<Arc<dyn ConfigSource>>,
    /// Enables the console and `/cluster/live`.
    pub console: Option<Arc<Console>>,
    /// Enables `/v3/cameras/discover`.
    pub cameras: Option<Arc<dyn CameraSearch>>,
    /// Enables `/v3/setup`.
    pub setup: Option<Arc<SetupLink>>,
    /// The peers whose data is merged into responses. Without them, responses cover only this node.
    pub others: Option<Arc<dyn PeerNodes>>,
    /// Enables `/cluster/inspect` and `/cluster/snapshot`.
    pub services: Option<Arc<weft_serve::session::Services>>,
    /// Enables `/v3/recordings`.
    pub recordings: Option<Arc<Recording>>,
    /// Enables `/cluster/faults`.
    pub faults: Option<Arc<dyn FaultSource>>,
    /// The keys of the open listeners. A server's lists have routes only while it listens.
    pub listeners: Vec<&'static str>,
}

#[cfg(test)]
impl Default for RouterOptions {
    /// Has no users, so only local clients are admitted.
    fn default() -> Self {
        Self {
            authenticator: Arc::new(AuthManager::new(
                weft_config::auth::AuthConfig::from_yaml(""),
                Arc::default(),
                None,
            )),
            allow_origins: vec!["*".into()],
            hosts: Vec::new(),
            privileged_networks: Vec::new(),
            trusted_proxies: Vec::new(),
            auth: None,
            cluster: None,
            problems: None,
            balance: None,
            config: None,
            console: None,
            cameras: None,
            setup: None,
            others: None,
            services: None,
            recordings: None,
            faults: None,
            listeners: Vec::new(),
        }
    }
}

/// Builds the API's router.
pub fn router(source: Arc<dyn ApiSource>, options: RouterOptions) -> Router {
    let rules = Arc::new(access::AccessRules {
        authenticator: options.authenticator.clone(),
        allow_origins: options.allow_origins.clone(),
        hosts: options.hosts.clone(),
        privileged_networks: options.privileged_networks.clone(),
        trusted_proxies: options.trusted_proxies.clone(),
        services: options.services.clone(),
    });
    let mut open = probes().merge(routes_for_others(&source, &options, &rules).unwrap_or_default());
    if options.console.is_some() {
        open.router = open.router.merge(console::assets());
    }
    if let Some(services) = options.services.clone() {
        open.router = open.router.merge(console::media(services, rules.clone()));
    }
    let trail = options.services.as_ref().map(|services| services.audit.clone());
    let routes = routes_for_administrators(&source, options);
    let operations: Arc<[_]> = open.operations.into_iter().chain(routes.operations).collect();
    let audit = trail.map(|trail| audit::ApiAudit { trail, rules: rules.clone(), operations: operations.clone() });
    let protected = routes
        .router
        .route("/openapi.json", axum::routing::get(move || async move { Json(openapi::document(&operations)) }))
        .fallback(unknown_route)
        .method_not_allowed_fallback(wrong_method)
        .layer(map_response(rejection_as_json))
        .layer(from_fn(buffer_body))
        .layer(from_fn_with_state(rules.clone(), access::authenticate));
    let mut router = open.router.merge(protected);
    if let Some(audit) = audit {
        router = router.layer(from_fn_with_state(Arc::new(audit), audit::record));
    }
    router.layer(from_fn_with_state(rules, access::cross_origin)).layer(map_response(no_sniffing)).with_state(source)
}

fn routes_for_administrators(source: &Arc<dyn ApiSource>, access: RouterOptions) -> Routes<Arc<dyn ApiSource>> {
    let cluster = access.cluster.clone().map(|cluster| cluster::routes(cluster, source.clone(), &access));
    let (node, others) = (source.info().node, access.others.clone());
    let auth = access.auth.clone().map(|manager| auth::AuthRoutes { node, manager, others }.routes());
    let aggregator = aggregate::Aggregator::new(source.clone(), access.others.clone());
    let snapshots = access.services.as_ref().map(|it| snapshot::routes(it.fabric.clone(), it.snapshots.clone()));
    let audit = access.services.as_ref().zip(access.config.clone()).map(|(services, config)| {
        audit_list::AuditList { trail: services.audit.clone(), config, others: access.others.clone() }.routes()
    });
    let protection =
        access.recordings.as_ref().map(|it| recording_protection::routes(it.archive().clone(), access.config.clone()));
    v3::routes(source.clone(), &access)
        .merge(protection.unwrap_or_default())
        .merge(audit.unwrap_or_default())
        .merge(access.config.clone().map(path_access::routes).unwrap_or_default())
        .merge(auth.unwrap_or_default())
        .merge(cluster.unwrap_or_default())
        .merge(access.problems.map(problems::routes).unwrap_or_default())
        .merge(access.balance.map(balance::routes).unwrap_or_default())
        .merge(snapshots.unwrap_or_default())
        .merge(access.cameras.map(cameras::discovery_routes).unwrap_or_default())
        .merge(access.services.map(|services| inspect::routes(services, aggregator)).unwrap_or_default())
        .merge(access.setup.zip(access.config.clone()).map(|(link, config)| link.routes(config)).unwrap_or_default())
        .merge(access.config.map(config::routes).unwrap_or_default())
        .merge(access.recordings.map(recordings::routes).unwrap_or_default())
        .merge(access.console.map(console::routes).unwrap_or_default())
        .merge(access.faults.map(faults::routes).unwrap_or_default())
}

/// The routes of viewers, and of the holder of a setup link.
fn routes_for_others(
    source: &Arc<dyn ApiSource>,
    options: &RouterOptions,
    rules: &Arc<access::AccessRules>,
) -> Option<Routes<Arc<dyn ApiSource>>> {
    let config = options.config.clone()?;
    let aggregator = aggregate::Aggregator::new(source.clone(), options.others.clone());
    let catalog = viewer_catalog::PathCatalog::new(
        aggregator,
        options.console.clone()?,
        config.clone(),
        options.recordings.clone()?,
    );
    let controls = options.services.clone().map(|services| cameras::control_routes(services, rules.clone()));
    let mut routes = viewer::routes(catalog)
        .merge(links::routes(config.clone()))
        .merge(logins::routes(config.clone()))
        .merge(password::routes(config.clone()))
        .merge(controls.unwrap_or_default());
    routes.router =
        routes.router.route_layer(from_fn_with_state((rules.clone(), options.auth.clone()?), access::identify));
    let mut routes = routes.merge(options.setup.clone()?.public_routes(config));
    routes.router = (routes.router.method_not_allowed_fallback(wrong_method))
        .route_layer(map_response(rejection_as_json))
        .route_layer(from_fn(buffer_small_body));
    Some(routes)
}

fn probes() -> Routes<Arc<dyn ApiSource>> {
    let readiness = Schema::of::<ReadyBody>;
    Routes::default()
        .route(get("/health", "The process is alive").public().returns(Schema::of::<HealthBody>()), health)
        .route(
            get("/ready", "The node accepts clients").public().returns(readiness()).or_unavailable(readiness()),
            ready,
        )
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
    /// Problems of a node that is ready nevertheless.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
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
    /// A message for people. Programs use `code`.
    error: String,
    code: ErrorCode,
    /// Advice for the caller, where `error` is a fixed string.
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'static str>,
}

async fn health(State(source): State<Arc<dyn ApiSource>>) -> Json<HealthBody> {
    let NodeInfo { version, uptime, .. } = source.info();
    Json(HealthBody { status: "up", version, uptime: uptime.as_secs() })
}

async fn ready(State(source): State<Arc<dyn ApiSource>>) -> (StatusCode, Json<ReadyBody>) {
    match source.readiness().await {
        Readiness::Ready => (StatusCode::OK, Json(ReadyBody { status: "ready", reason: None, warnings: Vec::new() })),
        Readiness::Impaired(warnings) => (StatusCode::OK, Json(ReadyBody { status: "ready", reason: None, warnings })),
        Readiness::NotReady(reason) => (
            StatusCode::SERVICE_UNAVAILABLE,
            Json(ReadyBody { status: "not ready", reason: Some(reason), warnings: Vec::new() }),
        ),
    }
}

async fn unknown_route() -> Response {
    failure_with_code(StatusCode::NOT_FOUND, ErrorCode::NoRoute, "not found")
}

async fn wrong_method() -> Response {
    failure(StatusCode::METHOD_NOT_ALLOWED, "method not allowed")
}

/// Buffers the body before the handler runs, so that an endless body cannot tie up a handler. Routes may apply
/// their own, lower size limits.
async fn buffer_body(request: Request, next: Next) -> Response {
    static LARGE: Semaphore = Semaphore::const_new(HTTP_LARGE_BODIES_MAX);
    let (parts, body) = request.into_parts();
    let is_large = body.size_hint().upper().is_none_or(|bytes| bytes > HTTP_BODY_SMALL_BYTES);
    let whole = async {
        let _permit = if is_large { LARGE.acquire().await.ok() } else { None };
        to_bytes(body, HTTP_BODY_BYTES_MAX).await
    };
    run_buffered(parts, whole, next).await
}

/// Like [`buffer_body`], for callers who are no administrators and must not take their places.
async fn buffer_small_body(request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    run_buffered(parts, to_bytes(body, HTTP_BODY_SMALL_BYTES as usize), next).await
}

async fn run_buffered(parts: Parts, whole: impl Future<Output = Result<Bytes, axum::Error>>, next: Next) -> Response {
    match tokio::time::timeout(HTTP_BODY_TIMEOUT, whole).await {
        Ok(Ok(body)) => next.run(Request::from_parts(parts, Body::from(body))).await,
        Ok(Err(_)) => failure(StatusCode::PAYLOAD_TOO_LARGE, "the request's body is too long, or ended early"),
        Err(_) => failure(StatusCode::REQUEST_TIMEOUT, "timed out reading the request body"),
    }
}

/// Keeps a route that has no dry run from making the change when one is requested.
async fn refuse_dry_run(request: Request, next: Next) -> Response {
    if config::is_dry_run(request.uri()) == Some(false) {
        return next.run(request).await;
    }
    let advice =
        if request.uri().path().starts_with("/cluster/nodes/") { ": use /cluster/nodes/NODE/plan" } else { "" };
    failure(StatusCode::BAD_REQUEST, &format!("this route has no `dryRun`, so nothing was done{advice}"))
}

/// Responses contain client-supplied strings, so browsers must not interpret them as HTML.
async fn no_sniffing(mut response: Response) -> Response {
    let value = axum::http::HeaderValue::from_static("nosniff");
    response.headers_mut().insert(axum::http::header::X_CONTENT_TYPE_OPTIONS, value);
    response
}

/// An error with the general code of its status.
fn failure(status: StatusCode, error: &str) -> Response {
    failure_with_code(status, ErrorCode::of_status(status), error)
}

/// `{"status":"error","error":…,"code":…}`.
fn failure_with_code(status: StatusCode, code: ErrorCode, error: &str) -> Response {
    (status, Json(ErrorBody { status: "error", error: error.to_owned(), code, hint: None })).into_response()
}

/// Refuses a caller who was admitted without credentials. Some clients send theirs only after this challenge.
fn needs_credentials(what: &str) -> Response {
    let error = format!(
        "{what}: send those of a user with the `api` permission, or the file api.token of the node's data folder as a \
         Bearer token, or list this client's network in `apiPrivilegedIPs`"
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
            Self::Conflict(error) => failure(StatusCode::CONFLICT, &error),
            Self::Unavailable(error) => failure(StatusCode::SERVICE_UNAVAILABLE, &error),
            Self::Specific(status, code, error) => failure_with_code(status, code, &error),
        }
    }
}
