//! `/v3/config/internal-users`: the entries of `authInternalUsers`, one at a time.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use uuid::Uuid;
use weft_cluster::task::spawn_blocking;
use weft_config::auth::StoredSecret;
use weft_config::users::{self, UserEdit};
use weft_config::{ChangeEffect, Edit, EditError, EditFields, EffectiveConfig};

use super::OK;
use super::audit;
use super::config::{
    ChangeHead, ChangedBody, ConfigError, ConfigResult, ConfigSource, ConfigState, RequestUser, change, conditional,
    fields, tagged, write_request,
};
use super::list::{PageQuery, is_set};
use super::openapi::{Routes, Schema, delete, get, patch, post};
use super::v3::parse_id;

/// An entry of `authInternalUsers`.
#[derive(ToSchema)]
#[schema(as = InternalUser)]
#[expect(dead_code, reason = "it only describes the JSON")]
struct UserView {
    /// Its id, which is the same on all core nodes and survives changes through these routes.
    id: String,
    /// Its position in the list, from 1.
    pos: usize,
    user: String,
    /// `<redacted>`, or empty if it has none.
    pass: String,
    ips: Vec<String>,
    permissions: Vec<PermissionView>,
}

/// The fields of a user in a request.
#[derive(ToSchema)]
#[schema(as = InternalUserFields)]
#[expect(dead_code, reason = "it only describes the JSON")]
struct UserFields {
    user: Option<String>,
    /// `<redacted>` keeps the password.
    pass: Option<String>,
    ips: Option<Vec<String>>,
    permissions: Option<Vec<PermissionView>>,
    /// Stores `pass` as a salted hash, unless Digest or Adobe's challenge needs it as it is.
    #[schema(rename = "hashPass")]
    hash_pass: Option<bool>,
}

#[derive(ToSchema)]
#[schema(as = Permission)]
#[expect(dead_code, reason = "it only describes the JSON")]
struct PermissionView {
    action: String,
    path: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct AddedUserBody {
    status: &'static str,
    /// A dry run has none.
    #[schema(required = false)]
    id: String,
    /// The effects on users, access and links.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    plan: Vec<ChangeEffect>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeleteQuery {
    all_entries: Option<String>,
}

pub(super) fn routes() -> Routes<Arc<dyn ConfigSource>> {
    let url = |rest| format!("/v3/config/internal-users/{rest}");
    let changes = |operation| conditional(operation).returns(Schema::of::<ChangedBody>());
    let user = Schema::of::<UserView>;
    let body = Schema::of::<UserFields>;
    let adds = conditional(post(&url("add"), "Add a user")).takes(body()).returns(Schema::of::<AddedUserBody>());
    let deletes = delete(&url("delete/{id}"), "Delete a user");
    let deletes = deletes.query("allEntries", "boolean", "Also the other entries with its name");
    Routes::default()
        .route(get(&url("list"), "List the users").searchable().lists(user()), list)
        .route(get(&url("get/{id}"), "One user").returns(user()), one)
        .route(adds, add)
        .route(changes(patch(&url("patch/{id}"), "Change fields of a user")).takes(body()), patch_user)
        .route(changes(post(&url("replace/{id}"), "Replace a user")).takes(body()), replace)
        .route(changes(deletes), delete_user)
}

async fn list(State(source): ConfigState, Query(query): Query<PageQuery>) -> ConfigResult {
    let in_force = source.in_force();
    let search = query.search();
    let all = users::shown(&in_force).into_iter().enumerate();
    let found = all.filter(|(_, (_, user))| search.matches(user["user"].as_str().unwrap_or_default()));
    Ok(tagged(in_force.settings_revision, query.window()?.page_of(found, view)))
}

async fn one(State(source): ConfigState, Path(id): Path<String>) -> ConfigResult {
    let id = parse_id(&id)?;
    let in_force = source.in_force();
    let found = users::shown(&in_force).into_iter().enumerate().find(|(_, (known, _))| *known == id);
    Ok(tagged(in_force.settings_revision, view(found.ok_or(EditError::NoUser)?)))
}

fn view((index, (id, mut user)): (usize, (Uuid, Value))) -> Value {
    user["id"] = id.to_string().into();
    user["pos"] = (index + 1).into();
    user
}

async fn add(State(source): ConfigState, caller: RequestUser, head: ChangeHead, body: Bytes) -> ConfigResult {
    let request = write_request(&head, &caller)?;
    // A repeated request must get the id of the first.
    let id = request.id.as_deref().map_or_else(Uuid::new_v4, users::id_of);
    let edit = Edit::User(UserEdit::Add(id, user_fields(&head, &body, &*source).await?));
    if head.is_dry_run {
        return change(State(source), edit, caller, &head).await;
    }
    audit::set_edit(&edit, &source.in_force());
    let written = source.write(edit, request).await?;
    Ok(tagged(written.revision, AddedUserBody { status: OK.status, id: id.to_string(), plan: written.plan }))
}

async fn patch_user(
    source: ConfigState,
    caller: RequestUser,
    Path(id): Path<String>,
    head: ChangeHead,
    body: Bytes,
) -> ConfigResult {
    let edit = UserEdit::Patch(parse_id(&id)?, user_fields(&head, &body, &*source.0).await?);
    change(source, Edit::User(edit), caller, &head).await
}

async fn replace(
    source: ConfigState,
    caller: RequestUser,
    Path(id): Path<String>,
    head: ChangeHead,
    body: Bytes,
) -> ConfigResult {
    let edit = UserEdit::Replace(parse_id(&id)?, user_fields(&head, &body, &*source.0).await?);
    change(source, Edit::User(edit), caller, &head).await
}

async fn delete_user(
    source: ConfigState,
    caller: RequestUser,
    Path(id): Path<String>,
    Query(query): Query<DeleteQuery>,
    head: ChangeHead,
) -> ConfigResult {
    let edit = if is_set(query.all_entries.as_deref()) { UserEdit::DeleteAll } else { UserEdit::Delete };
    change(source, Edit::User(edit(parse_id(&id)?)), caller, &head).await
}

async fn user_fields(head: &ChangeHead, body: &[u8], source: &dyn ConfigSource) -> Result<EditFields, ConfigError> {
    let mut fields = fields(body)?;
    match fields.remove("hashPass") {
        Some(Value::Bool(true)) => {
            // With another salt, a repeated request would count as another change.
            let key = write_request(head, &None)?.id;
            let salt = key.map_or_else(Uuid::new_v4, |key| users::id_of(&format!("{key} {:?}", fields.get("user"))));
            hash_password(fields, salt, &source.in_force()).await
        }
        None | Some(Value::Null | Value::Bool(false)) => Ok(fields),
        Some(_) => Err(EditError::Invalid("`hashPass` expects true or false".into()).into()),
    }
}

/// Replaces a new password by its hash, if the configuration allows hashes.
pub(super) async fn hash_password(
    mut fields: EditFields,
    salt: Uuid,
    in_force: &EffectiveConfig,
) -> Result<EditFields, ConfigError> {
    let keys = in_force.shown_global();
    let has_digest = keys["rtspAuthMethods"].as_array().is_some_and(|methods| methods.contains(&"digest".into()));
    let password = fields.get("pass").and_then(Value::as_str).filter(|pass| !["", "<redacted>"].contains(pass));
    if let Some(password) = password.map(str::to_owned).filter(|_| !has_digest && keys["rtmpAuthChallenge"] != true) {
        let hash = spawn_blocking(move || StoredSecret::hashed(&password, salt)).await.ok().flatten();
        fields.insert(
            "pass".into(),
            hash.ok_or_else(|| ConfigError::Internal("cannot hash the password".into()))?.into(),
        );
    }
    Ok(fields)
}
