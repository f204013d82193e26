//! MediaMTX's `/v3/config/…` routes. Changes apply to the whole cluster, except for node-local global keys, which
//! apply to the node that receives the request.
//!
//! Responses carry the revision as `ETag`. A change with `If-Match` is applied only if that revision is still the
//! latest (412 otherwise). A change with an `Idempotency-Key` is applied once, however often it is sent. With
//! `?dryRun=true` it is only described.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Extension, FromRequestParts, Path, Query, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use weft_config::protected::{PRIVILEGED_IPS, identifies_callers, is_protected};
use weft_config::value::socket_file;
use weft_config::{
    ChangeEffect, Difference, Document, Edit, EditError, EditFields, EffectiveConfig, Formation, KeyValues,
    RevisionNote, Secrets, SuppliedSetting, check_own, keys, split,
};
use weft_proto::id::PathName;
use weft_proto::query::parameter;

use super::access::User;
use super::list::{PageQuery, is_set};
use super::openapi::{KeyLevelSchema, Operation, Routes, Schema, delete, get, patch, post};
use super::patch::Patch;
use super::source::{ApiError, ApiSource};
use super::{OK, failure, needs_credentials};
use super::{SourceTrial, audit, config_batch, config_paths, revisions, users};
use crate::limits::HTTP_BODY_BYTES_MAX;

/// The pending result of a configuration operation.
pub type ConfigFuture<'a, T> = BoxFuture<'a, Result<T, ConfigError>>;

/// Why a configuration request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The change is invalid (400), or its path does not exist (404).
    #[error(transparent)]
    Edit(#[from] EditError),
    /// The caller has no credentials, and this key needs them (401).
    #[error("changing `{0}` needs credentials")]
    Protected(String),
    /// The caller has no credentials, and asks for secrets (401).
    #[error("`secrets=true` needs credentials")]
    SecretsHidden,
    /// Callers without credentials may be guessing secrets (429).
    #[error("too many requests without credentials have touched secrets or protected keys: wait, or send credentials")]
    Throttled,
    /// The revision has been discarded or never existed (404).
    #[error("revision {0} is not in the history")]
    NoRevision(u64),
    /// The configuration has changed in the meantime and is now at this revision (412).
    #[error("the configuration has changed: it is now at revision {0}")]
    OtherRevision(u64),
    /// Another change was made under the same `Idempotency-Key` (422).
    #[error("another change was made under this Idempotency-Key")]
    OtherChange,
    /// This node is an edge, and the message names the core nodes (409).
    #[error("{0}")]
    OnEdge(String),
    /// The cluster cannot reach consensus right now (503).
    #[error("{0}")]
    Unavailable(String),
    /// An internal error, which is logged (500).
    #[error("{0}")]
    Internal(String),
}

/// The caller and preconditions of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteRequest {
    /// Apply the change only if this is the latest revision.
    pub expected: Option<u64>,
    /// The idempotency key.
    pub id: Option<String>,
    /// The authenticated user, if any.
    pub user: Option<String>,
    /// Whether the caller may change [protected keys](weft_config::protected).
    pub is_privileged: bool,
    /// Set if a new cluster imports its first configuration.
    pub formation: Option<Formation>,
}

/// A change that was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteResponse {
    /// The new revision, or the current one if nothing changed.
    pub revision: u64,
    /// Warnings for the user.
    pub warnings: Vec<String>,
    /// The consequences of the change.
    pub plan: Vec<ChangeEffect>,
}

/// The result of a dry run.
#[derive(Clone, Debug, PartialEq)]
pub struct DryRunResponse {
    /// The revision that the change was checked against.
    pub revision: u64,
    /// The keys that would change.
    pub differences: Vec<Difference>,
    /// Warnings for the user.
    pub warnings: Vec<String>,
    /// The consequences of the change.
    pub plan: Vec<ChangeEffect>,
}

/// The answer to a change.
#[derive(Serialize, ToSchema)]
pub(super) struct ChangedBody {
    status: &'static str,
    /// The footage that is older than the new retention and what becomes of it, paths that no node may serve, and keys
    /// whose `null` was ignored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// The consequences of the change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    plan: Vec<ChangeEffect>,
}

/// A stored revision.
#[derive(Clone, Debug, PartialEq)]
pub struct Revision {
    /// Its number.
    pub number: u64,
    /// Its description.
    pub note: RevisionNote,
}

/// The backend of the configuration routes.
pub trait ConfigSource: Send + Sync {
    /// Returns the configuration in effect on this node.
    fn in_force(&self) -> Arc<EffectiveConfig>;

    /// Changes the shared configuration. Completes once the change is committed and applied on this node.
    fn write(&self, edit: Edit, write_request: WriteRequest) -> ConfigFuture<'_, WriteResponse>;

    /// Sets and unsets node-local keys.
    fn write_own(&self, set: KeyValues, unset: Vec<String>) -> ConfigFuture<'_, ()>;

    /// Validates a change and reports its effects without applying it. See [`WriteRequest`] for `is_privileged`.
    fn dry_run(&self, edit: Edit, is_privileged: bool) -> ConfigFuture<'_, DryRunResponse>;

    /// Pulls the source that `path` would have after a change, from a node that may pull it.
    fn try_source(&self, edit: Edit, path: PathName, is_privileged: bool) -> ConfigFuture<'_, SourceTrial>;

    /// Returns what variables and flags supply on the other core nodes, as far as they respond.
    fn supplied_by_peers(&self) -> BoxFuture<'_, Vec<SuppliedSetting>>;

    /// Returns the newest revisions, oldest first.
    fn revisions(&self) -> ConfigFuture<'_, Vec<Revision>>;

    /// Returns the contents of a revision.
    fn document(&self, revision: u64) -> ConfigFuture<'_, Document>;
}

/// Maximum length of an `Idempotency-Key`. Keys are stored with the configuration.
const KEY_MAX: usize = 64;

/// Identifies a request so that retries are applied only once.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

pub(super) type ConfigState = State<Arc<dyn ConfigSource>>;
pub(super) type ConfigResult = Result<Response, ConfigError>;
/// The caller's identity, if known.
pub(super) type RequestUser = Option<Extension<User>>;

/// The headers of a change, and its `dryRun`.
pub(super) struct ChangeHead {
    pub(super) headers: HeaderMap,
    pub(super) is_dry_run: bool,
}

impl<S: Sync> FromRequestParts<S> for ChangeHead {
    type Rejection = ConfigError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ConfigError> {
        let is_dry_run =
            is_dry_run(&parts.uri).ok_or_else(|| EditError::Invalid("`dryRun` expects true or false".into()))?;
        if is_dry_run {
            audit::skip();
        }
        Ok(Self { headers: parts.headers.clone(), is_dry_run })
    }
}

/// Returns `None` for a misspelled value, which must not make the change.
pub(super) fn is_dry_run(uri: &Uri) -> Option<bool> {
    match parameter(uri.query().unwrap_or_default(), "dryRun") {
        None | Some("0" | "false" | "no") => Some(false),
        value => is_set(value).then_some(true),
    }
}

/// Builds the `/v3/config` and `/cluster/config` routes.
pub(super) fn routes(source: Arc<dyn ConfigSource>) -> Routes<Arc<dyn ApiSource>> {
    let (global_keys, path_keys) =
        (|| Schema::Keys(KeyLevelSchema::GlobalConf), || Schema::Keys(KeyLevelSchema::PathConf));
    let change = |operation| conditional(operation).returns(Schema::of::<ChangedBody>());
    let of_path = |operation| change(operation).may_take(path_keys());
    let with_secrets = |operation: Operation| operation.query("secrets", "boolean", "Show passwords and keys");
    let mut routes = Routes::default()
        .route(
            get("/v3/config/global/get", "The global keys")
                .query("records", "boolean", "With false, only the settings")
                .returns(global_keys()),
            global,
        )
        .route(change(patch("/v3/config/global/patch", "Change global keys")).may_take(global_keys()), patch_global)
        .route(
            with_secrets(get("/v3/config/pathdefaults/get", "The path defaults").also("/v3/config/path-defaults/get"))
                .returns(path_keys()),
            defaults,
        )
        .route(
            of_path(
                patch("/v3/config/pathdefaults/patch", "Change path defaults").also("/v3/config/path-defaults/patch"),
            ),
            patch_defaults,
        )
        .route(
            with_secrets(get("/v3/config/paths/list", "List the configured paths")).searchable().lists(path_keys()),
            paths,
        )
        .route(with_secrets(get("/v3/config/paths/get/{*name}", "The keys of a path")).returns(path_keys()), path)
        .route(of_path(post("/v3/config/paths/add/{*name}", "Add a path")), add_path)
        .route(of_path(patch("/v3/config/paths/patch/{*name}", "Change keys of a path")), patch_path)
        .route(of_path(post("/v3/config/paths/replace/{*name}", "Replace or add a path")), replace_path)
        .route(change(delete("/v3/config/paths/delete/{*name}", "Delete a path")), delete_path)
        .merge(config_batch::routes())
        .merge(config_paths::routes())
        .merge(users::routes())
        .merge(revisions::routes());
    routes.router = routes.router.layer(DefaultBodyLimit::max(HTTP_BODY_BYTES_MAX));
    routes.with_state(source)
}

/// Describes a [`ChangeHead`].
pub(super) fn conditional(operation: Operation) -> Operation {
    let header = |name, description| json!({"in": "header", "name": name, "description": description, "schema": {"type": "string"}});
    operation
        .query("dryRun", "boolean", "Change nothing, and answer like a dry run of /cluster/config/import")
        .parameter(header("If-Match", "Only if this ETag is still the current revision; otherwise 412"))
        .parameter(header("Idempotency-Key", "A request that is sent again with this key is applied once"))
}

async fn global(State(source): ConfigState, uri: Uri) -> Response {
    let in_force = source.in_force();
    let mut shown = in_force.shown_global();
    if parameter(uri.query().unwrap_or_default(), "records").is_none_or(|value| is_set(Some(value))) {
        shown.extend(in_force.records.shown());
    }
    tagged(in_force.settings_revision, shown)
}

async fn defaults(
    State(source): ConfigState,
    caller: RequestUser,
    Query(secrets): Query<SecretsQuery>,
) -> ConfigResult {
    let in_force = source.in_force();
    Ok(tagged(in_force.settings_revision, in_force.shown_defaults(secrets.granted(&caller)?)))
}

async fn paths(
    State(source): ConfigState,
    caller: RequestUser,
    Query(query): Query<PageQuery>,
    Query(secrets): Query<SecretsQuery>,
) -> ConfigResult {
    let window = query.window()?;
    let secrets = secrets.granted(&caller)?;
    let in_force = source.in_force();
    let search = query.search();
    let names = in_force.shared.paths.keys().filter(|name| search.matches(name));
    let show = in_force.path_display(secrets);
    // As text, a path takes a tenth of the memory.
    let page = window.page_of(names, |name| serde_json::value::to_raw_value(&show(name)).ok());
    Ok(tagged(in_force.settings_revision, page))
}

async fn path(
    State(source): ConfigState,
    caller: RequestUser,
    Path(name): Path<String>,
    Query(secrets): Query<SecretsQuery>,
) -> ConfigResult {
    let in_force = source.in_force();
    Ok(tagged(
        in_force.settings_revision,
        in_force.shown_path(&name, secrets.granted(&caller)?).ok_or(EditError::NotFound)?,
    ))
}

/// `?secrets=true`: show a path's passwords and keys.
#[derive(Deserialize)]
pub(super) struct SecretsQuery {
    secrets: Option<String>,
}

impl SecretsQuery {
    /// Tools in `apiPrivilegedIPs` get the secrets without asking: they copy a path to rename it.
    fn granted(&self, caller: &RequestUser) -> Result<Secrets, ConfigError> {
        self.granted_or(caller.as_ref().is_some_and(|user| user.has_privileged_address), caller)
    }

    pub(super) fn granted_or(&self, is_default: bool, caller: &RequestUser) -> Result<Secrets, ConfigError> {
        if !self.secrets.as_deref().map_or(is_default, |value| is_set(Some(value))) {
            return Ok(Secrets::Redacted);
        }
        audit::read_secrets();
        if is_privileged(caller) { Ok(Secrets::Shown) } else { Err(ConfigError::SecretsHidden) }
    }
}

/// Whether the caller authenticated as a user, or is in `apiPrivilegedIPs`.
pub(super) fn is_privileged(caller: &RequestUser) -> bool {
    caller.as_ref().is_some_and(|user| user.name.is_some() || user.has_privileged_address)
}

/// Whether only a privileged caller may change a top-level key.
pub(super) fn needs_privilege(in_force: &EffectiveConfig, key: &str) -> bool {
    let has_privileged_networks = in_force.config.privileged_networks.as_ref().is_some_and(|all| !all.is_empty());
    is_protected(key) || has_privileged_networks && identifies_callers(key)
}

async fn patch_global(State(source): ConfigState, caller: RequestUser, head: ChangeHead, body: Bytes) -> ConfigResult {
    let in_force = source.in_force();
    let Patch { fields, warning } = Patch::parse(&in_force, &keys::GLOBAL, &head, &body)?;
    let mut fields = in_force.changed_global(fields);
    // Clients send back what they read. Drop these keys if unchanged, or the request would be refused.
    let shown = in_force.shown_global();
    let is_protected = |key: &str| needs_privilege(&in_force, key);
    let is_guarded = |key: &str| is_protected(key) || matches!(key, "cluster" | "mode" | PRIVILEGED_IPS);
    fields.retain(|key, value| !is_guarded(key) || shown.get(key) != Some(value));
    let differing = fields.iter().filter(|(key, value)| shown.get(*key) != Some(value));
    audit::set_object(differing.map(|(key, _)| key.as_str()).collect::<Vec<_>>().join(", "));
    let (shared, own) = split(fields)?;
    let write_request = write_request(&head, &caller)?;
    let before = in_force.local.own();
    let (set, unset) = check_own(&own, &before)?;
    // Unsetting an edit exposes the file's value, which may be anything.
    let mut touched = set.keys().chain(unset.iter().filter(|key| before.contains_key(*key)));
    // Listening on a Unix socket creates a file, or replaces one.
    let names_socket =
        |key: &str| key == "apiAddress" && set.get(key).and_then(|value| socket_file(value.as_str()?)).is_some();
    if let Some(key) = touched.find(|key| (is_protected(key) || names_socket(key)) && !write_request.is_privileged) {
        return Err(ConfigError::Protected(key.clone()));
    }
    if head.is_dry_run {
        return dry_run(source, Edit::Global(shared), write_request, warning).await;
    }
    let mut revision = in_force.settings_revision;
    let mut plan = Vec::new();
    if !shared.is_empty() {
        WriteResponse { revision, plan, .. } = source.write(Edit::Global(shared), write_request).await?;
    }
    if !own.is_empty() {
        source.write_own(set, unset).await?;
    }
    Ok(changed(revision, plan, warning))
}

async fn patch_defaults(source: ConfigState, caller: RequestUser, head: ChangeHead, body: Bytes) -> ConfigResult {
    patch_path_keys(source, None, caller, &head, &body).await
}

async fn add_path(
    source: ConfigState,
    caller: RequestUser,
    Path(name): Path<String>,
    head: ChangeHead,
    body: Bytes,
) -> ConfigResult {
    change(source, Edit::AddPath(name, fields(&body)?), caller, &head).await
}

async fn patch_path(
    source: ConfigState,
    caller: RequestUser,
    Path(name): Path<String>,
    head: ChangeHead,
    body: Bytes,
) -> ConfigResult {
    patch_path_keys(source, Some(name), caller, &head, &body).await
}

async fn replace_path(
    source: ConfigState,
    caller: RequestUser,
    Path(name): Path<String>,
    head: ChangeHead,
    body: Bytes,
) -> ConfigResult {
    change(source, Edit::ReplacePath(name, fields(&body)?), caller, &head).await
}

async fn delete_path(
    source: ConfigState,
    caller: RequestUser,
    Path(name): Path<String>,
    head: ChangeHead,
) -> ConfigResult {
    change(source, Edit::DeletePath(name), caller, &head).await
}

pub(super) async fn change(source: ConfigState, edit: Edit, caller: RequestUser, head: &ChangeHead) -> ConfigResult {
    change_with_warning(source, edit, caller, head, None).await
}

async fn change_with_warning(
    State(source): ConfigState,
    edit: Edit,
    caller: RequestUser,
    head: &ChangeHead,
    warning: Option<String>,
) -> ConfigResult {
    let write_request = write_request(head, &caller)?;
    if head.is_dry_run {
        return dry_run(source, edit, write_request, warning).await;
    }
    audit::set_edit(&edit, &source.in_force());
    let written = source.write(edit, write_request).await?;
    Ok(changed(written.revision, written.plan, warning))
}

async fn dry_run(
    source: Arc<dyn ConfigSource>,
    edit: Edit,
    request: WriteRequest,
    warning: Option<String>,
) -> ConfigResult {
    let mut response = revisions::apply_change(source, edit, request, true).await?;
    response.warnings.extend(warning);
    Ok(response.into_response())
}

fn changed(revision: u64, plan: Vec<ChangeEffect>, warning: Option<String>) -> Response {
    let mut warnings = warnings_of(&plan);
    warnings.extend(warning);
    tagged(revision, ChangedBody { status: OK.status, warnings, plan })
}

/// The sentences that a response repeats in `warnings`, for clients that do not read its plan.
pub(super) fn warnings_of(plan: &[ChangeEffect]) -> Vec<String> {
    plan.iter().filter(|effect| effect.kind.is_warning()).map(|effect| effect.text.clone()).collect()
}

/// Patches a path, or else `pathDefaults`.
async fn patch_path_keys(
    source: ConfigState,
    path: Option<String>,
    caller: RequestUser,
    head: &ChangeHead,
    body: &[u8],
) -> ConfigResult {
    let Patch { fields, warning } = Patch::parse(&source.in_force(), &keys::PATH, head, body)?;
    let edit = match path {
        Some(name) => Edit::PatchPath(name, fields),
        None => Edit::Defaults(fields),
    };
    change_with_warning(source, edit, caller, head, warning).await
}

/// Parses the fields of a request. An empty body has none.
pub(super) fn fields(body: &[u8]) -> Result<EditFields, ConfigError> {
    if body.is_empty() {
        return Ok(EditFields::new());
    }
    let read = serde_json::from_slice(body);
    read.map_err(|error| EditError::Invalid(format!("the body is not a JSON object: {error}")).into())
}

pub(super) fn write_request(head: &ChangeHead, caller: &RequestUser) -> Result<WriteRequest, ConfigError> {
    let text = |name: &HeaderName| head.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let invalid = |message: &str| ConfigError::Edit(EditError::Invalid(message.to_owned()));
    let expected = match text(&header::IF_MATCH) {
        None | Some("*") => None,
        Some(tag) => {
            let number = tag.trim_start_matches("W/").trim_matches('"').parse();
            Some(number.map_err(|_| invalid("If-Match expects a revision number, as given in ETag"))?)
        }
    };
    let id = match text(&IDEMPOTENCY_KEY) {
        Some(id) if id.is_empty() || id.len() > KEY_MAX => {
            return Err(invalid("Idempotency-Key expects up to 64 characters"));
        }
        id => id.map(str::to_owned),
    };
    let user = caller.as_ref().and_then(|user| user.name.as_deref()).map(str::to_owned);
    Ok(WriteRequest { expected, id, user, is_privileged: is_privileged(caller), formation: None })
}

/// Builds a JSON response with the revision as its `ETag`.
pub(super) fn tagged(revision: u64, body: impl Serialize) -> Response {
    let mut response = Json(body).into_response();
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{revision}\"")) {
        response.headers_mut().insert(header::ETAG, tag);
    }
    response
}

/// The API's own errors are about the request's parameters.
impl From<ApiError> for ConfigError {
    fn from(error: ApiError) -> Self {
        EditError::Invalid(error.to_string()).into()
    }
}

impl IntoResponse for ConfigError {
    fn into_response(self) -> Response {
        let status = match &self {
            Self::Edit(EditError::Invalid(_)) => StatusCode::BAD_REQUEST,
            Self::Edit(EditError::Exists) => {
                let hint = Some("path already exists: to change it, use `replace` or `patch` instead of `add`");
                let code = weft_serve::http::ErrorCode::PathExists;
                let body = super::ErrorBody { status: "error", error: self.to_string(), code, hint };
                return (StatusCode::BAD_REQUEST, Json(body)).into_response();
            }
            Self::Edit(EditError::NotFound | EditError::NoUser) | Self::NoRevision(_) => StatusCode::NOT_FOUND,
            Self::Protected(_) | Self::SecretsHidden => return needs_credentials(&self.to_string()),
            Self::Throttled => {
                return ([(header::RETRY_AFTER, "1")], failure(StatusCode::TOO_MANY_REQUESTS, &self.to_string()))
                    .into_response();
            }
            Self::OtherRevision(_) => StatusCode::PRECONDITION_FAILED,
            Self::OnEdge(_) => StatusCode::CONFLICT,
            Self::OtherChange => StatusCode::UNPROCESSABLE_ENTITY,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Internal(error) => {
                tracing::error!(error, "API request failed");
                StatusCode::INTERNAL_SERVER_ERROR
            }
        };
        failure(status, &self.to_string())
    }
}
