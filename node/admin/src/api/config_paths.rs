//! Routes below `/v3/config/paths` that MediaMTX lacks: renaming a path, and trying a source before it is saved.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::IntoResponse as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_config::{Edit, EditError};
use weft_proto::id::PathName;
use weft_serve::audit::AuditAct;

use super::access::IMAGES_NEED_LOGIN;
use super::config::{
    ChangeHead, ChangedBody, ConfigResult, ConfigSource, ConfigState, RequestUser, change, conditional, fields,
    is_privileged,
};
use super::openapi::{KeyLevelSchema, Routes, Schema, post};
use super::revisions::request;

/// What a source has delivered.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SourceTrial {
    /// The codecs; empty if the source cannot be pulled.
    pub tracks: Vec<String>,
    /// A JPEG image in Base64.
    image: Option<String>,
    /// Why there are no tracks, or no image of the video.
    pub error: Option<String>,
    /// For an ONVIF device, the value of `?profile=` for each of its channels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub channels: Vec<String>,
}

impl SourceTrial {
    /// The result of a source that cannot be pulled.
    pub fn failed(error: String) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    /// Adds a JPEG image of the video.
    pub fn set_image(&mut self, image: &[u8]) {
        self.image = Some(STANDARD.encode(image));
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RenameRequest {
    /// The new name.
    name: String,
}

pub(super) fn routes() -> Routes<Arc<dyn ConfigSource>> {
    let renames =
        conditional(post("/v3/config/paths/rename/{*name}", "Rename a path; its recordings keep the old name"));
    let tries = post("/v3/config/paths/try/{*name}", "Pull the source of a new or patched path once, and save nothing")
        .audited_as(AuditAct::Probe);
    Routes::default()
        .route(renames.takes(Schema::of::<RenameRequest>()).returns(Schema::of::<ChangedBody>()), rename)
        .route(tries.may_take(Schema::Keys(KeyLevelSchema::PathConf)).returns(Schema::of::<SourceTrial>()), try_source)
}

async fn rename(
    source: ConfigState,
    caller: RequestUser,
    Path(from): Path<String>,
    head: ChangeHead,
    body: Bytes,
) -> ConfigResult {
    let RenameRequest { name } = request(&body, "{\"name\": …}")?;
    change(source, Edit::RenamePath(from, name), caller, &head).await
}

async fn try_source(
    State(source): ConfigState,
    caller: RequestUser,
    Path(name): Path<String>,
    body: Bytes,
) -> ConfigResult {
    let path = PathName::new(&name).map_err(|error| EditError::Invalid(error.to_string()))?;
    let mut fields = fields(&body)?;
    fields.extend(["sourceOnDemand", "disabled"].map(|key| (key.to_owned(), false.into())));
    let exists = source.in_force().shared.paths.contains_key(&name);
    let edit = if exists { Edit::PatchPath(name, fields) } else { Edit::AddPath(name, fields) };
    let mut trial = source.try_source(edit, path, is_privileged(&caller)).await?;
    if trial.image.is_some() && !caller.is_some_and(|user| user.may_see_images()) {
        trial.image = None;
        trial.error = Some(IMAGES_NEED_LOGIN.to_owned());
    }
    Ok(Json(trial).into_response())
}
