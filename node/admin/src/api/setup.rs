//! `/v3/setup`: the first administrator of a cluster that has none.
//!
//! An administrator can run commands, so an address is not enough to become one. The token of a setup link proves access to
//! the node's terminal or its data folder. It is kept in memory, is valid on this node only, and works once.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;
use utoipa::ToSchema;
use uuid::Uuid;
use weft_config::users::{self, UserEdit};
use weft_config::{Edit, EditError, EditFields, EffectiveConfig};
use weft_serve::auth::constant_time_eq;

use super::config::{ConfigResult, RequestUser, is_privileged};
use super::openapi::{Routes, Schema, post};
use super::revisions::request;
use super::users::hash_password;
use super::{ConfigSource, OK, OkBody, WriteRequest, audit, failure, needs_credentials};

/// How long a setup link is valid.
pub const SETUP_LINK_LIFETIME: Duration = Duration::from_secs(30 * 60);

const PASSWORD_CHARS_MIN: usize = 8;

const HAS_ADMINISTRATOR: &str = "there is an administrator already: log in";

const LINK_OVER: &str =
    "this setup link has expired or has been used: run `weft setup` on the node's machine for a new one";

/// This node's current setup link. It outlives reloads.
#[derive(Default)]
pub struct SetupLink(Mutex<Option<(String, Instant)>>);

type SetupState = State<(Arc<SetupLink>, Arc<dyn ConfigSource>)>;

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct SetupLinkView {
    /// Relative to the API's address.
    link: String,
    valid_for_seconds: u64,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct SetupRequest {
    /// The token in the setup link.
    token: String,
    #[serde(default)]
    user: String,
    #[serde(default)]
    pass: String,
    /// The actions that stay open to clients without credentials. All other anonymous access ends.
    #[serde(default)]
    keep: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct SetupView {
    /// The entries of `authInternalUsers` that need no credentials.
    #[schema(value_type = Vec<Object>)]
    anonymous: Vec<Value>,
}

impl SetupLink {
    /// Returns a new link, relative to the API's address. An earlier one ends.
    pub async fn renew(&self) -> String {
        let token = Uuid::new_v4().simple().to_string();
        let link = format!("console/#setup?token={token}");
        *self.0.lock().await = Some((token, Instant::now() + SETUP_LINK_LIFETIME));
        link
    }

    /// The route for callers with credentials.
    pub(super) fn routes<S>(self: Arc<Self>, config: Arc<dyn ConfigSource>) -> Routes<S> {
        let operation = post("/v3/setup/link", "Make a link that creates the first administrator");
        Routes::default().route(operation.returns(Schema::of::<SetupLinkView>()), renew).with_state((self, config))
    }

    /// The routes for the holder of the link.
    pub(super) fn public_routes<S>(self: Arc<Self>, config: Arc<dyn ConfigSource>) -> Routes<S> {
        let operation = |path, summary| post(path, summary).public().takes(Schema::of::<SetupRequest>());
        let checks = operation("/v3/setup/check", "Check a setup link, and list the anonymous access").unaudited();
        let creates = operation("/v3/setup/administrator", "Create the first administrator with a setup link");
        Routes::default()
            .route(checks.returns(Schema::of::<SetupView>()), check)
            .route(creates.returns(Schema::of::<OkBody>()), create)
            .with_state((self, config))
    }
}

async fn renew(State((link, config)): SetupState, caller: RequestUser) -> Response {
    if !is_privileged(&caller) {
        needs_credentials("a setup link needs credentials")
    } else if config.in_force().config.auth.has_administrator() {
        failure(StatusCode::CONFLICT, HAS_ADMINISTRATOR)
    } else {
        Json(SetupLinkView { link: link.renew().await, valid_for_seconds: SETUP_LINK_LIFETIME.as_secs() })
            .into_response()
    }
}

async fn check(State((link, config)): SetupState, body: Bytes) -> ConfigResult {
    let request = parse(&body)?;
    let in_force = config.in_force();
    Ok(refusal(link.0.lock().await.as_ref(), &request, &in_force).unwrap_or_else(|| {
        let users = users::shown(&in_force).into_iter().map(|(_, user)| user);
        Json(SetupView { anonymous: users.filter(|user| user["user"] == "any").collect() }).into_response()
    }))
}

async fn create(State((link, config)): SetupState, body: Bytes) -> ConfigResult {
    let request = parse(&body)?;
    let mut link = link.0.lock().await;
    let in_force = config.in_force();
    if let Some(refusal) = refusal(link.as_ref(), &request, &in_force) {
        return Ok(refusal);
    }
    let SetupRequest { user, pass, keep, .. } = request;
    audit::admit(Some(&user));
    audit::set_object(users::describe(&user));
    if pass.chars().count() < PASSWORD_CHARS_MIN || user.contains(':') {
        let message =
            format!("the password needs {PASSWORD_CHARS_MIN} characters or more, and the name can have no `:`");
        return Err(EditError::Invalid(message).into());
    }
    let permissions = ["api", "publish", "read", "playback", "metrics"].map(|action| json!({"action": action}));
    let fields = [("user", json!(user)), ("pass", json!(pass)), ("permissions", json!(permissions))];
    let fields =
        hash_password(EditFields::from_iter(fields.map(|(name, value)| (name.to_owned(), value))), &in_force).await?;
    // The revision keeps a link of another node from creating a second one.
    let write = WriteRequest {
        expected: Some(in_force.revision),
        user: Some(user),
        is_privileged: true,
        ..WriteRequest::default()
    };
    config.write(Edit::User(UserEdit::Setup(Uuid::new_v4(), fields, keep)), write).await?;
    *link = None;
    Ok(Json(OK).into_response())
}

fn parse(body: &[u8]) -> Result<SetupRequest, super::ConfigError> {
    request(body, "{\"token\": …, \"user\": …, \"pass\": …}")
}

fn is_current(link: Option<&(String, Instant)>, request: &SetupRequest) -> bool {
    link.is_some_and(|(token, until)| {
        Instant::now() < *until && constant_time_eq(token.as_bytes(), request.token.as_bytes())
    })
}

fn refusal(link: Option<&(String, Instant)>, request: &SetupRequest, in_force: &EffectiveConfig) -> Option<Response> {
    if !is_current(link, request) {
        return Some(failure(StatusCode::FORBIDDEN, LINK_OVER));
    }
    in_force.config.auth.has_administrator().then(|| failure(StatusCode::CONFLICT, HAS_ADMINISTRATOR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn link_expires() {
        let link = SetupLink::default();
        let token = link.renew().await.rsplit('=').next().unwrap().to_owned();
        let request = parse(json!({"token": token}).to_string().as_bytes()).unwrap();
        tokio::time::sleep(SETUP_LINK_LIFETIME - Duration::from_secs(1)).await;
        assert!(is_current(link.0.lock().await.as_ref(), &request));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(!is_current(link.0.lock().await.as_ref(), &request));
    }
}
