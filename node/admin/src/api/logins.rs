//! `/v3/logins`: tokens with which a browser stays logged in. The routes need no permission `api`.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use weft_config::Edit;
use weft_config::auth::{LoginEdit, SavedLogin};
use weft_serve::audit::AuditAct;
use weft_serve::auth::{Action, Rights};

use super::links::{check_note, write};
use super::list::{Page, PageQuery};
use super::openapi::{Routes, Schema, delete, get, post};
use super::revisions::request;
use super::v3::parse_id;
use super::viewer::ViewerError;
use super::{ApiError, ConfigSource, OK, OkBody, audit, failure};

const NEEDS_PASSWORD: &str = "staying logged in needs the name and password of an internal user";

type LoginStore = State<Arc<dyn ConfigSource>>;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SavedLoginRequest {
    /// The device, in up to 100 characters.
    #[serde(default)]
    note: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = SavedLogin)]
struct SavedLoginView {
    id: String,
    user: String,
    note: String,
    #[schema(format = DateTime)]
    created: String,
    /// Only when it is made. Send it as `Authorization: Bearer TOKEN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
}

pub(super) fn routes<S>(config: Arc<dyn ConfigSource>) -> Routes<S> {
    let login = Schema::of::<SavedLoginView>;
    let lists = get("/v3/logins/list", "List the caller's saved logins; an administrator gets all").lists(login());
    let adds = post("/v3/logins/add", "Exchange the caller's password for a token that can be revoked");
    let revokes = delete("/v3/logins/delete/{id}", "Revoke a saved login, and end its sessions");
    Routes::default()
        .route(lists, list)
        .route(adds.audited_as(AuditAct::Link).takes(Schema::of::<SavedLoginRequest>()).returns(login()), add)
        .route(revokes.audited_as(AuditAct::Link).returns(Schema::of::<OkBody>()), revoke)
        .with_state(config)
}

async fn list(rights: Extension<Arc<Rights>>, Query(query): Query<PageQuery>) -> Result<Json<Page>, ViewerError> {
    rights.confirm().await?;
    Ok(Json(query.window()?.page_of(rights.logins(), |login| json!(SavedLoginView::of(login, None)))))
}

async fn add(
    State(config): LoginStore,
    rights: Extension<Arc<Rights>>,
    body: Bytes,
) -> Result<Json<SavedLoginView>, ViewerError> {
    rights.confirm().await?;
    let SavedLoginRequest { note } = request(&body, "{\"note\": …}")?;
    check_note(&note).map_err(ApiError::BadRequest)?;
    let Some((login, token)) = rights.new_login(note) else {
        return Err(ViewerError::Other(Box::new(failure(StatusCode::FORBIDDEN, NEEDS_PASSWORD))));
    };
    name_in_audit(&login);
    let view = SavedLoginView::of(&login, Some(token));
    write(&*config, &rights, Edit::Login(LoginEdit::Add(Box::new(login)))).await?;
    Ok(Json(view))
}

async fn revoke(
    State(config): LoginStore,
    rights: Extension<Arc<Rights>>,
    Path(id): Path<String>,
) -> Result<Json<OkBody>, ViewerError> {
    rights.confirm_afresh(Action::Api, None).await?;
    let id = parse_id(&id)?;
    let login = rights.logins().find(|login| login.id == id);
    name_in_audit(login.ok_or_else(|| ApiError::NotFound("login not found".into()))?);
    write(&*config, &rights, Edit::Login(LoginEdit::Revoke(id))).await?;
    Ok(Json(OK))
}

fn name_in_audit(login: &SavedLogin) {
    audit::set_object(format!("saved login {} of {}", login.id, login.user));
}

impl SavedLoginView {
    fn of(login: &SavedLogin, token: Option<String>) -> Self {
        let SavedLogin { id, user, note, created, .. } = login.clone();
        Self { id: id.to_string(), user, note, created, token }
    }
}
