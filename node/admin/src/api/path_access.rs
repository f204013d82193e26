//! `/v3/paths/access`: who may see a camera.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use serde::Serialize;
use utoipa::ToSchema;
use weft_config::VideoPermission;
use weft_config::auth::AuthMethod;

use super::links::AccessLinkView;
use super::openapi::{Routes, Schema, get};
use super::recordings::path_name;
use super::{ApiError, ConfigSource};

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct PathAccessView {
    /// They include those for the camera's renditions and earlier names.
    permissions: Vec<VideoPermission>,
    links: Vec<AccessLinkView>,
    /// Unless it is `internal`, another server admits further clients, which Weft cannot list.
    auth_method: &'static str,
}

pub(super) fn routes<S>(config: Arc<dyn ConfigSource>) -> Routes<S> {
    let operation = get("/v3/paths/access/{*name}", "The permissions and links that show a camera's video");
    Routes::default().route(operation.returns(Schema::of::<PathAccessView>()), show).with_state(config)
}

async fn show(
    State(config): State<Arc<dyn ConfigSource>>,
    Path(name): Path<String>,
) -> Result<Json<PathAccessView>, ApiError> {
    let path = path_name(&name)?;
    let in_force = config.in_force();
    let (permissions, links) = in_force.viewers_of(&path);
    let auth_method = match in_force.config.auth.method {
        AuthMethod::Internal(_) => "internal",
        AuthMethod::Http(_) => "http",
        AuthMethod::Jwt(_) => "jwt",
    };
    Ok(Json(PathAccessView { permissions, links: links.into_iter().map(AccessLinkView::of).collect(), auth_method }))
}
