//! `/v3/links`: links that grant one action on one path until they expire. The routes need no permission `api`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use weft_config::auth::{AccessLink, LinkEdit};
use weft_config::{Edit, PathSource};
use weft_proto::id::PathName;
use weft_serve::audit::AuditAct;
use weft_serve::auth::{Action, Rights};

use super::list::{Page, PageQuery};
use super::openapi::{Routes, Schema, delete, get, post};
use super::recordings::path_name;
use super::revisions::request;
use super::shapes::Timestamp;
use super::v3::parse_id;
use super::viewer::ViewerError;
use super::{ApiError, ConfigSource, OK, OkBody, WriteRequest, audit, failure};

const LIFETIME_SECONDS_MAX: u64 = 366 * 86_400;

const NOTE_CHARS_MAX: usize = 100;

const NOT_PERMITTED: &str = "a link needs its maker's own permission for that action and path; without the permission \
     `api`, that must be an internal user with a password and no `ips`";

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct LinkRequest {
    path: String,
    /// `read`, `playback` or `publish`.
    action: String,
    /// At most 366 days.
    valid_for_seconds: u64,
    /// What it is for, in up to 100 characters.
    #[serde(default)]
    note: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = AccessLink)]
pub(super) struct AccessLinkView {
    id: String,
    path: String,
    action: &'static str,
    expires: Timestamp,
    /// Its maker; empty if that was admitted by address.
    user: String,
    note: String,
    /// Whether it is its path's stream key, which does not expire.
    #[serde(rename = "streamKey", skip_serializing_if = "std::ops::Not::not")]
    is_stream_key: bool,
    /// Only when it is made. Any protocol takes it as `?token=`.
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
}

pub(super) fn routes<S>(config: Arc<dyn ConfigSource>) -> Routes<S> {
    let link = Schema::of::<AccessLinkView>;
    Routes::default()
        .route(get("/v3/links/list", "List the caller's links; an administrator gets all").lists(link()), list)
        .route(
            post("/v3/links/add", "Make a link that expires")
                .audited_as(AuditAct::Link)
                .takes(Schema::of::<LinkRequest>())
                .returns(link()),
            add,
        )
        .route(
            post(
                "/v3/links/stream-key/{*name}",
                "Make a link to publish that never expires, in place of the path's last",
            )
            .audited_as(AuditAct::Link)
            .returns(link()),
            replace_stream_key,
        )
        .route(
            delete("/v3/links/delete/{id}", "Revoke a link, and end its sessions")
                .audited_as(AuditAct::Link)
                .returns(Schema::of::<OkBody>()),
            revoke,
        )
        .with_state(config)
}

async fn list(
    Extension(rights): Extension<Arc<Rights>>,
    Query(query): Query<PageQuery>,
) -> Result<Json<Page>, ViewerError> {
    rights.confirm().await?;
    Ok(Json(query.window()?.page_of(rights.links(), |link| json!(AccessLinkView::of(link)))))
}

async fn add(
    State(config): State<Arc<dyn ConfigSource>>,
    Extension(rights): Extension<Arc<Rights>>,
    body: Bytes,
) -> Result<Json<AccessLinkView>, ViewerError> {
    rights.confirm_afresh(Action::Api, None).await?;
    let request: LinkRequest = request(&body, "{\"path\": …, \"action\": …, \"validForSeconds\": …}")?;
    let (action, path) = request.check().map_err(ApiError::BadRequest)?;
    audit::set_object(path.to_string());
    if !rights.may_share(action, &path).await? {
        return Err(ViewerError::Other(Box::new(failure(StatusCode::FORBIDDEN, NOT_PERMITTED))));
    }
    rights.confirm_afresh(action, Some(&path)).await?;
    let expires = SystemTime::now() + Duration::from_secs(request.valid_for_seconds);
    let maker = rights.maker(action, &path);
    store(&*config, &rights, AccessLink::new(action, path, expires, maker), request.note).await
}

async fn replace_stream_key(
    State(config): State<Arc<dyn ConfigSource>>,
    Extension(rights): Extension<Arc<Rights>>,
    Path(name): Path<String>,
) -> Result<Json<AccessLinkView>, ViewerError> {
    rights.confirm_afresh(Action::Api, None).await?;
    let path = path_name(&name)?;
    // An administrator with a login could grant the permission to anybody.
    if !(rights.is_administrator && (rights.user.is_some() || rights.may_share(Action::Publish, &path).await?)) {
        let refusal = failure(StatusCode::FORBIDDEN, "a stream key needs the login of an administrator");
        return Err(ViewerError::Other(Box::new(refusal)));
    }
    if config.in_force().config.path(&path).is_none_or(|(_, found)| found.source != PathSource::Publisher) {
        return Err(ApiError::BadRequest(format!("no encoder can publish to `{path}`")).into());
    }
    store(&*config, &rights, AccessLink::stream_key(path), "Stream key".to_owned()).await
}

async fn store(
    config: &dyn ConfigSource,
    rights: &Rights,
    (mut link, token): (AccessLink, String),
    note: String,
) -> Result<Json<AccessLinkView>, ViewerError> {
    link.user = rights.user.as_deref().unwrap_or_default().to_owned();
    link.note = note;
    name_in_audit(&link);
    let view = AccessLinkView { token: Some(token), ..AccessLinkView::of(&link) };
    write(config, rights, Edit::Link(LinkEdit::Add(Box::new(link), SystemTime::now()))).await?;
    Ok(Json(view))
}

async fn revoke(
    State(config): State<Arc<dyn ConfigSource>>,
    Extension(rights): Extension<Arc<Rights>>,
    Path(id): Path<String>,
) -> Result<Json<OkBody>, ViewerError> {
    rights.confirm_afresh(Action::Api, None).await?;
    let id = parse_id(&id)?;
    let link = rights.links().find(|link| link.id == id);
    name_in_audit(link.ok_or_else(|| ApiError::NotFound("link not found".into()))?);
    write(&*config, &rights, Edit::Link(LinkEdit::Revoke(id))).await?;
    Ok(Json(OK))
}

/// The object contains the user of the link's sessions, so one search finds both.
fn name_in_audit(link: &AccessLink) {
    audit::set_object(format!("{} ({}, link-{})", link.path, link.action.as_str(), link.id));
    audit::set_note(&link.note);
}

/// Makes a change that the caller's own rights have allowed.
pub(super) async fn write(config: &dyn ConfigSource, rights: &Rights, edit: Edit) -> Result<(), ViewerError> {
    let user = rights.user.as_deref().map(str::to_owned);
    config.write(edit, WriteRequest { user, is_privileged: true, ..WriteRequest::default() }).await?;
    Ok(())
}

pub(super) fn check_note(note: &str) -> Result<(), String> {
    if note.chars().count() > NOTE_CHARS_MAX || note.contains(char::is_control) {
        return Err(format!("`note` expects one line of at most {NOTE_CHARS_MAX} characters"));
    }
    Ok(())
}

impl LinkRequest {
    fn check(&self) -> Result<(Action, PathName), String> {
        if !(1..=LIFETIME_SECONDS_MAX).contains(&self.valid_for_seconds) {
            return Err(format!("`validForSeconds` expects a number from 1 to {LIFETIME_SECONDS_MAX}"));
        }
        check_note(&self.note)?;
        let action = Action::from_name(&self.action).filter(|action| action.is_linkable());
        let action = action.ok_or("`action` expects read, playback or publish")?;
        Ok((action, PathName::new(&self.path).map_err(|error| error.to_string())?))
    }
}

impl AccessLinkView {
    pub(super) fn of(link: &AccessLink) -> Self {
        Self {
            id: link.id.to_string(),
            path: link.path.to_string(),
            action: link.action.as_str(),
            expires: Timestamp(link.expires),
            user: link.user.clone(),
            note: link.note.clone(),
            is_stream_key: link.is_stream_key(),
            token: None,
        }
    }
}
