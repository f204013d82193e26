//! `/cluster/config/…`: history, diff, export, import and rollback of the shared configuration. Any node can serve these.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;
use weft_cluster::task::spawn_blocking;
use weft_config::{
    ChangeEffect, Difference, Edit, EditError, EffectiveConfig, ImportFile, KeyValues, RevisionNote, SharedConfig,
};

use super::OK;
use super::audit;
use super::config::{
    ChangeHead, ConfigError, ConfigResult, ConfigSource, ConfigState, DryRunResponse, RequestUser, Revision,
    SecretsQuery, WriteRequest, conditional, needs_privilege, tagged, warnings_of, write_request,
};
use super::openapi::{Routes, Schema, get, post};
use super::shapes::Timestamp;

/// Builds the `/cluster/config` routes.
pub(super) fn routes() -> Routes<Arc<dyn ConfigSource>> {
    let change = |path, summary| conditional(post(path, summary)).returns(Schema::of::<ChangeResponse>());
    let comparison = get("/cluster/config/diff", "Compare two revisions")
        .query("from", "integer", "If omitted, the current revision is compared with this node's file")
        .query("to", "integer", "Defaults to the current revision");
    let one = Schema::of::<RevisionView>;
    Routes::default()
        .route(get("/cluster/config", "The current revision").returns(one()), document)
        .route(get("/cluster/config/history", "List the revisions").returns(Schema::list_of::<RevisionView>()), history)
        .route(get("/cluster/config/revisions/{number}", "One revision").returns(one()), revision)
        .route(comparison.returns(Schema::of::<DiffView>()), diff)
        .route(
            get("/cluster/config/export", "The settings in effect, as a file")
                .query("secrets", "boolean", "Include passwords, their hashes, and keys")
                .returns(Schema::of::<ExportView>()),
            export,
        )
        .route(change("/cluster/config/import", "Import a file").takes(Schema::of::<ImportRequest>()), import_file)
        .route(
            change("/cluster/config/rollback", "Restore a revision").takes(Schema::of::<RollbackRequest>()),
            rollback,
        )
}

/// The author, time and changes of a revision.
#[derive(Default, Serialize, ToSchema)]
struct RevisionView {
    revision: u64,
    time: Option<Timestamp>,
    node: String,
    user: Option<String>,
    what: String,
    changed: Vec<String>,
    /// How many more keys have changed.
    more: usize,
    /// Whether the revision replaces the file instead of overlaying it.
    whole: bool,
    /// Only for the current revision: `global`, `pathDefaults`, and the number of `paths`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    shared: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<FileView>,
    /// Only for the current revision: the node keys that the API has changed on this node. No revision has them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    own: Vec<Difference>,
    /// Only for a revision requested by number: its values, by dotted key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    says: Option<Value>,
}

/// This node's file, and the keys in which it differs from the cluster's configuration.
#[derive(Serialize, ToSchema)]
struct FileView {
    name: Option<String>,
    counts: bool,
    differs: Vec<String>,
}

/// The configuration of the responding node.
#[derive(Serialize, ToSchema)]
pub(super) struct ConfigStatus {
    revision: u64,
    file: FileView,
}

impl ConfigStatus {
    pub(super) fn of(in_force: &EffectiveConfig) -> Self {
        Self { revision: in_force.settings_revision, file: file(in_force) }
    }
}

#[derive(Serialize, ToSchema)]
struct DiffView {
    from: u64,
    /// A revision, or `file`.
    to: Value,
    differences: Vec<Difference>,
}

/// Returns the latest revision known to this node.
async fn document(State(source): ConfigState) -> ConfigResult {
    let in_force = source.in_force();
    let revision = Revision { number: in_force.settings_revision, note: RevisionNote::of(&in_force.document) };
    let mut shown = described(&revision);
    shown.shared = Some(json!({
        "global": redacted(&in_force, in_force.shared.global.keys()),
        "pathDefaults": redacted(&in_force, in_force.shared.path_defaults.keys().map(String::as_str)),
        "paths": in_force.shared.paths.size(),
    }));
    shown.file = Some(file(&in_force));
    shown.own = in_force.local.own_differences();
    Ok(tagged(in_force.settings_revision, shown))
}

fn redacted<'a>(in_force: &EffectiveConfig, keys: impl Iterator<Item = &'a str>) -> Value {
    let all = [in_force.shown_global(), in_force.shown_defaults(weft_config::Secrets::Redacted)];
    let shown = |key: &str| all.iter().find_map(|keys| keys.get(key)).cloned().unwrap_or_default();
    keys.map(|key| (key.to_owned(), shown(key))).collect::<serde_json::Map<_, _>>().into()
}

fn file(in_force: &EffectiveConfig) -> FileView {
    let differs: Vec<String> = in_force.file_differs().into_iter().map(|difference| difference.key).collect();
    let name = in_force.local.file.as_ref().map(|file| file.display().to_string());
    FileView { name, counts: in_force.document.whole.is_none(), differs }
}

async fn history(State(source): ConfigState) -> ConfigResult {
    let revisions = source.revisions().await?;
    let items: Vec<RevisionView> = revisions.iter().map(described).collect();
    Ok(Json(items).into_response())
}

/// Returns a revision's metadata, without its values.
fn described(revision: &Revision) -> RevisionView {
    let write = revision.note.write.clone();
    let at = SystemTime::UNIX_EPOCH + Duration::from_micros(u64::try_from(write.at_micros).unwrap_or(0));
    RevisionView {
        revision: revision.number,
        time: (write.at_micros != 0).then_some(Timestamp(at)),
        node: write.node,
        user: write.user,
        what: write.what,
        changed: write.changed,
        more: write.more,
        whole: revision.note.whole,
        ..RevisionView::default()
    }
}

async fn revision(State(source): ConfigState, Path(number): Path<u64>) -> ConfigResult {
    let document = source.document(number).await?;
    let mut shown = described(&Revision { number, note: RevisionNote::of(&document) });
    let nothing = SharedConfig::default();
    let says = nothing.differences(&document.over(&source.in_force().local.shared).shared);
    shown.says = Some(says.into_iter().map(|one| (one.key, one.to.unwrap_or_default())).collect());
    Ok(tagged(number, shown))
}

/// The revisions to compare. Without `from`, the effective configuration is compared with this node's file.
#[derive(Debug, Deserialize)]
struct DiffQuery {
    from: Option<u64>,
    to: Option<u64>,
}

async fn diff(State(source): ConfigState, Query(DiffQuery { from, to }): Query<DiffQuery>) -> ConfigResult {
    let in_force = source.in_force();
    let local = &in_force.local.shared;
    let Some(from) = from else {
        let differences = in_force.shared.differences(local);
        let shown = DiffView { from: in_force.settings_revision, to: "file".into(), differences };
        return Ok(Json(shown).into_response());
    };
    let before = source.document(from).await?.over(local).shared;
    let (number, after) = match to {
        Some(to) => (to, source.document(to).await?.over(local).shared),
        None => (in_force.settings_revision, in_force.shared.clone()),
    };
    let shown = DiffView { from, to: number.into(), differences: before.differences(&after) };
    Ok(Json(shown).into_response())
}

/// A file with the settings in effect.
#[derive(Serialize, ToSchema)]
struct ExportView {
    revision: u64,
    /// YAML, as an import takes it.
    text: String,
}

async fn export(State(source): ConfigState, caller: RequestUser, Query(query): Query<SecretsQuery>) -> ConfigResult {
    let in_force = source.in_force();
    if in_force.shared.edge.is_some() {
        return Err(ConfigError::OnEdge(
            "an edge has only a part of the settings: export them from a core node".into(),
        ));
    }
    let secrets = query.granted_or(false, &caller)?;
    let revision = in_force.settings_revision;
    let text = spawn_blocking(move || in_force.export(secrets)).await;
    Ok(tagged(revision, ExportView { revision, text: text.map_err(|error| ConfigError::Internal(error.to_string()))? }))
}

/// A file to be imported.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ImportRequest {
    /// Its name, for messages and the history.
    name: String,
    /// Its contents.
    text: String,
    /// Keep the paths, named users and settings that the file does not mention.
    #[serde(default)]
    merge: bool,
    /// Only report what would change.
    #[serde(default)]
    dry_run: bool,
}

/// The result of an import or a rollback, or of its dry run.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChangeResponse {
    status: &'static str,
    revision: u64,
    dry_run: bool,
    differences: Vec<Difference>,
    /// The node-local keys in which the file differs from this node, and which were not imported.
    own: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// Whether some of the warnings are about footage that is older than the new retention.
    expires_footage: bool,
    /// The consequences of the change.
    plan: Vec<ChangeEffect>,
}

async fn import_file(State(source): ConfigState, caller: RequestUser, head: ChangeHead, body: Bytes) -> ConfigResult {
    let ImportRequest { name, text, merge, dry_run } = request(&body, "{\"name\": …, \"text\": …}")?;
    let mut write = write_request(&head, &caller)?;
    let peers = source.supplied_by_peers().await;
    let in_force = source.in_force();
    let applied = in_force.settings_revision;
    let read =
        spawn_blocking(move || (in_force.import(ImportFile { name: &name, text: &text, merges: merge }, &peers), name));
    let (imported, name) = read.await.map_err(|error| ConfigError::Internal(error.to_string()))?;
    let mut imported = imported?;
    if imported.is_conditional {
        // The result must not undo a change that this node has not applied yet.
        write.expected = Some(write.expected.unwrap_or(u64::MAX).min(applied));
    }
    if write.is_privileged {
        imported.warnings.append(&mut imported.overridden);
    }
    let differences = source.in_force().local.differences_to(&imported.own_edits);
    let edit = Edit::Import(name, imported.shared);
    let own = OwnChange { differences, set: imported.own_edits, unset: Vec::new() };
    let response = apply_with_own_keys(source, edit, own, write, dry_run || head.is_dry_run).await?;
    // The warnings about the file have line numbers.
    let is_new = |warning: &String| !imported.warnings.iter().any(|known| known.contains(warning));
    let warnings = imported.warnings.iter().cloned().chain(response.warnings.into_iter().filter(is_new)).collect();
    Ok(ChangeResponse { own: imported.own, warnings, ..response }.into_response())
}

/// A revision to roll back to.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct RollbackRequest {
    revision: u64,
    #[serde(default)]
    dry_run: bool,
}

async fn rollback(State(source): ConfigState, caller: RequestUser, head: ChangeHead, body: Bytes) -> ConfigResult {
    let RollbackRequest { revision, dry_run } = request(&body, "{\"revision\": n}")?;
    let old = source.document(revision).await?;
    let in_force = source.in_force();
    if old.whole.is_none() && in_force.document.whole.is_some() {
        let message = format!("cannot roll back to revision {revision}: it was made before this node was in a cluster");
        return Err(EditError::Invalid(message).into());
    }
    let edit = Edit::Rollback(revision, old.over(&in_force.local.shared).into());
    // Revision 0 is the file alone, so the edits of node keys end too.
    let differences = if revision == 0 { in_force.local.own_differences() } else { Vec::new() };
    let unset = differences.iter().map(|difference| difference.key.clone()).collect();
    let own = OwnChange { differences, set: KeyValues::new(), unset };
    let response =
        apply_with_own_keys(source, edit, own, write_request(&head, &caller)?, dry_run || head.is_dry_run).await?;
    Ok(response.into_response())
}

/// The part of an import or a rollback that concerns this node's own keys.
struct OwnChange {
    differences: Vec<Difference>,
    set: KeyValues,
    unset: Vec<String>,
}

async fn apply_with_own_keys(
    source: Arc<dyn ConfigSource>,
    edit: Edit,
    own: OwnChange,
    write: WriteRequest,
    dry_run: bool,
) -> Result<ChangeResponse, ConfigError> {
    let in_force = source.in_force();
    if let Some(difference) =
        own.differences.iter().find(|it| needs_privilege(&in_force, &it.key) && !write.is_privileged)
    {
        return Err(ConfigError::Protected(difference.key.clone()));
    }
    let mut response = apply_change(source.clone(), edit, write, dry_run).await?;
    if !dry_run && !own.differences.is_empty() {
        source.write_own(own.set, own.unset).await?;
    }
    response.differences.splice(..0, own.differences);
    Ok(response)
}

pub(super) async fn apply_change(
    source: Arc<dyn ConfigSource>,
    edit: Edit,
    write_request: WriteRequest,
    dry_run: bool,
) -> Result<ChangeResponse, ConfigError> {
    audit::set_edit(&edit, &source.in_force());
    if dry_run {
        audit::skip();
    }
    let DryRunResponse { revision, differences, mut warnings, plan } =
        source.dry_run(edit.clone(), write_request.is_privileged).await?;
    warnings.extend(warnings_of(&plan));
    let revision = if dry_run { revision } else { source.write(edit, write_request).await?.revision };
    let expires_footage = plan.iter().any(|effect| effect.kind.is_expiry());
    Ok(ChangeResponse {
        status: OK.status,
        revision,
        dry_run,
        differences,
        own: Vec::new(),
        warnings,
        expires_footage,
        plan,
    })
}

impl IntoResponse for ChangeResponse {
    fn into_response(self) -> Response {
        tagged(self.revision, self)
    }
}

pub(super) fn request<'a, T: Deserialize<'a>>(body: &'a [u8], expected: &str) -> Result<T, ConfigError> {
    let read = serde_json::from_slice(body);
    read.map_err(|error| EditError::Invalid(format!("expected {expected}: {error}")).into())
}
