//! `/v3/setup`: the first administrator of a cluster that has none, and a new password for a user who has lost theirs.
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
use weft_base::text::sanitize;
use weft_config::auth::UserConfig;
use weft_config::users::{self, UserEdit};
use weft_config::{Edit, EditError, EffectiveConfig};
use weft_serve::audit::AuditAct;
use weft_serve::auth::{Action, constant_time_eq};

use super::config::{ConfigResult, RequestUser, is_privileged};
use super::openapi::{Routes, Schema, post};
use super::password::new_password;
use super::revisions::request;
use super::{ConfigError, ConfigSource, OK, OkBody, WriteRequest, audit, failure, needs_credentials};

/// How long a setup link is valid.
pub const SETUP_LINK_LIFETIME: Duration = Duration::from_secs(30 * 60);

const HAS_ADMINISTRATOR: &str =
    "there is an administrator already: log in, or run `weft setup --reset USER` if the password is lost";

const NEEDS_CREDENTIALS: &str = "a setup link needs credentials";

const LINK_OVER: &str =
    "this setup link has expired or has been used: run `weft setup` on the node's machine for a new one";

/// This node's current setup link. It outlives reloads.
#[derive(Default)]
pub struct SetupLink(Mutex<Option<OpenLink>>);

struct OpenLink {
    token: String,
    until: Instant,
    /// The user whose password it sets. Otherwise it creates the first administrator.
    resets: Option<ResetUser>,
}

/// A user's entries when the link was made. It does not apply to a later user of that name, or after a change of password.
struct ResetUser {
    name: String,
    entries: Vec<UserConfig>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ResetRequest {
    user: String,
}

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
    /// The user whose password the link sets, if it is such a link.
    resets: Option<String>,
}

impl SetupLink {
    /// Returns a new link, relative to the API's address. An earlier one ends.
    pub async fn renew(&self) -> String {
        self.open(None).await
    }

    async fn open(&self, resets: Option<ResetUser>) -> String {
        let token = Uuid::new_v4().simple().to_string();
        let link = format!("console/#setup?token={token}");
        *self.0.lock().await = Some(OpenLink { token, until: Instant::now() + SETUP_LINK_LIFETIME, resets });
        link
    }

    /// The routes for callers with credentials.
    pub(super) fn routes<S>(self: Arc<Self>, config: Arc<dyn ConfigSource>) -> Routes<S> {
        let operation = |path, summary| post(path, summary).returns(Schema::of::<SetupLinkView>());
        let resets = operation("/v3/setup/reset", "Make a link that sets a user's password");
        Routes::default()
            .route(operation("/v3/setup/link", "Make a link that creates the first administrator"), renew)
            .route(resets.takes(Schema::of::<ResetRequest>()), renew_for_reset)
            .with_state((self, config))
    }

    /// The routes for the holder of the link.
    pub(super) fn public_routes<S>(self: Arc<Self>, config: Arc<dyn ConfigSource>) -> Routes<S> {
        let operation = |path, summary| post(path, summary).public().takes(Schema::of::<SetupRequest>());
        let checks = operation("/v3/setup/check", "Check a setup link, and list the anonymous access").unaudited();
        let creates = operation("/v3/setup/administrator", "Create the first administrator with a setup link");
        let resets =
            operation("/v3/setup/password", "Set a user's password with a reset link").audited_as(AuditAct::Password);
        Routes::default()
            .route(resets.returns(Schema::of::<OkBody>()), reset)
            .route(checks.returns(Schema::of::<SetupView>()), check)
            .route(creates.returns(Schema::of::<OkBody>()), create)
            .with_state((self, config))
    }
}

async fn renew(State((link, config)): SetupState, caller: RequestUser) -> Response {
    if !is_privileged(&caller) {
        needs_credentials(NEEDS_CREDENTIALS)
    } else if config.in_force().config.auth.has_administrator() {
        failure(StatusCode::CONFLICT, HAS_ADMINISTRATOR)
    } else {
        show(link.renew().await)
    }
}

async fn renew_for_reset(State((link, config)): SetupState, caller: RequestUser, body: Bytes) -> ConfigResult {
    if !is_privileged(&caller) {
        return Ok(needs_credentials(NEEDS_CREDENTIALS));
    }
    let ResetRequest { user: name } = request(&body, "{\"user\": …}")?;
    audit::set_object(users::describe(&name));
    let in_force = config.in_force();
    let all = in_force.config.auth.users();
    let entries = Vec::from_iter(all.iter().filter(|user| user.name.plain() == Some(&name)).cloned());
    if users::ids_of(&in_force, &entries).is_empty() {
        let administrators = all.iter().filter(|user| user.rule.mentions(Action::Api));
        let names = Vec::from_iter(administrators.filter_map(|user| user.name.plain()).take(10)).join(", ");
        let hint = if names.is_empty() { names } else { format!("; the administrators are: {}", sanitize(&names)) };
        return Ok(failure(StatusCode::NOT_FOUND, &format!("{} does not exist{hint}", users::describe(&name))));
    }
    Ok(show(link.open(Some(ResetUser { name, entries })).await))
}

fn show(link: String) -> Response {
    Json(SetupLinkView { link, valid_for_seconds: SETUP_LINK_LIFETIME.as_secs() }).into_response()
}

async fn check(State((link, config)): SetupState, body: Bytes) -> ConfigResult {
    let request = parse(&body)?;
    let in_force = config.in_force();
    let link = link.0.lock().await;
    if let Some((name, _)) = user_to_reset(link.as_ref(), &request, &in_force) {
        return Ok(Json(SetupView { anonymous: Vec::new(), resets: Some(name) }).into_response());
    }
    Ok(refusal(link.as_ref(), &request, &in_force).unwrap_or_else(|| {
        let users = users::shown(&in_force).into_iter().map(|(_, user)| user);
        Json(SetupView { anonymous: users.filter(|user| user["user"] == "any").collect(), resets: None })
            .into_response()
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
    name_in_audit(&user);
    if user.contains(':') {
        return Err(EditError::Invalid("the name can have no `:`".into()).into());
    }
    let permissions = ["api", "publish", "read", "playback", "ptz", "talk", "metrics"];
    let mut fields = new_password(pass, &in_force).await?;
    fields.insert("user".into(), json!(user));
    fields.insert("permissions".into(), json!(permissions.map(|action| json!({"action": action}))));
    write(&*config, UserEdit::Setup(Uuid::new_v4(), fields, keep), user, &in_force).await?;
    *link = None;
    Ok(Json(OK).into_response())
}

async fn reset(State((link, config)): SetupState, body: Bytes) -> ConfigResult {
    let request = parse(&body)?;
    let mut link = link.0.lock().await;
    let in_force = config.in_force();
    let Some((user, ids)) = user_to_reset(link.as_ref(), &request, &in_force) else {
        return Ok(failure(StatusCode::FORBIDDEN, LINK_OVER));
    };
    name_in_audit(&user);
    write(&*config, UserEdit::Password(ids, new_password(request.pass, &in_force).await?), user, &in_force).await?;
    *link = None;
    Ok(Json(OK).into_response())
}

fn name_in_audit(user: &str) {
    audit::admit(Some(user));
    audit::set_object(users::describe(user));
}

/// The revision keeps a link of another node from being used at the same time.
async fn write(
    config: &dyn ConfigSource,
    edit: UserEdit,
    user: String,
    in_force: &EffectiveConfig,
) -> Result<(), ConfigError> {
    let expected = Some(in_force.revision);
    let request = WriteRequest { expected, user: Some(user), is_privileged: true, ..WriteRequest::default() };
    config.write(Edit::User(edit), request).await.map(drop)
}

fn parse(body: &[u8]) -> Result<SetupRequest, ConfigError> {
    request(body, "{\"token\": …, \"user\": …, \"pass\": …}")
}

fn is_current(link: &OpenLink, request: &SetupRequest) -> bool {
    Instant::now() < link.until && constant_time_eq(link.token.as_bytes(), request.token.as_bytes())
}

/// The user's name and entries, if the request has a reset link that still applies.
fn user_to_reset(
    link: Option<&OpenLink>,
    request: &SetupRequest,
    in_force: &EffectiveConfig,
) -> Option<(String, Vec<Uuid>)> {
    let ResetUser { name, entries } = link.filter(|link| is_current(link, request))?.resets.as_ref()?;
    Some((name.clone(), users::ids_of(in_force, entries))).filter(|(_, ids)| !ids.is_empty())
}

/// Refuses a request that may not create the first administrator.
fn refusal(link: Option<&OpenLink>, request: &SetupRequest, in_force: &EffectiveConfig) -> Option<Response> {
    if !link.is_some_and(|link| is_current(link, request) && link.resets.is_none()) {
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
        assert!(is_current(link.0.lock().await.as_ref().unwrap(), &request));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(!is_current(link.0.lock().await.as_ref().unwrap(), &request));
    }
}
