//! `/v3/viewer/password`: an internal user changes their own password. It needs no permission `api`.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::Deserialize;
use utoipa::ToSchema;
use weft_config::auth::UserConfig;
use weft_config::users::{self, UserEdit};
use weft_config::{Edit, EditError, EditFields, EffectiveConfig};
use weft_serve::audit::AuditAct;
use weft_serve::auth::{Action, Rights};

use super::links::write;
use super::openapi::{Routes, Schema, post};
use super::revisions::request;
use super::users::hash_password;
use super::viewer::ViewerError;
use super::{ConfigError, ConfigSource, OK, OkBody, failure};

const PASSWORD_CHARS_MIN: usize = 8;

const NOT_PERMITTED: &str = "only an internal user who may watch or administer can change their password here, and the \
     request needs the present one";

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordRequest {
    /// The new password, of 8 characters or more.
    pass: String,
}

pub(super) fn routes<S>(config: Arc<dyn ConfigSource>) -> Routes<S> {
    let operation = post("/v3/viewer/password", "Change the caller's password, which ends their sessions and links")
        .audited_as(AuditAct::Password)
        .takes(Schema::of::<PasswordRequest>())
        .returns(Schema::of::<OkBody>());
    Routes::default().route(operation, change).with_state(config)
}

async fn change(
    State(config): State<Arc<dyn ConfigSource>>,
    rights: Extension<Arc<Rights>>,
    body: Bytes,
) -> Result<Json<OkBody>, ViewerError> {
    let PasswordRequest { pass } = request(&body, "{\"pass\": …}")?;
    // Cameras and scrapers share their logins, so one of them must not lock out the others.
    let is_person =
        |user: &UserConfig| [Action::Read, Action::Playback, Action::Api].into_iter().any(|it| user.rule.mentions(it));
    let in_force = config.in_force();
    let entries = rights.proven_entries().filter(|entries| entries.iter().any(is_person));
    let ids = users::ids_of(&in_force, entries.unwrap_or_default());
    if ids.is_empty() {
        return Err(ViewerError::Other(Box::new(failure(StatusCode::FORBIDDEN, NOT_PERMITTED))));
    }
    write(&*config, &rights, Edit::User(UserEdit::Password(ids, new_password(pass, &in_force).await?))).await?;
    Ok(Json(OK))
}

/// Checks a password that a person has chosen, and returns it as the field to store.
pub(super) async fn new_password(pass: String, in_force: &EffectiveConfig) -> Result<EditFields, ConfigError> {
    if pass.chars().count() < PASSWORD_CHARS_MIN {
        return Err(EditError::Invalid(format!("the password needs {PASSWORD_CHARS_MIN} characters or more")).into());
    }
    hash_password(EditFields::from_iter([("pass".to_owned(), pass.into())]), uuid::Uuid::new_v4(), in_force).await
}
