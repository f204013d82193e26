//! `/v3/viewer/paths`: the paths that the caller may watch. It needs no permission `api`, and tells nothing about other
//! paths. Of the cluster, it tells only users where else they find the console.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::SystemTime;

use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use weft_base::clock::from_unix_micros;
use weft_base::text::without_url_paths;
use weft_cluster::relay::RELAY_KIND;
use weft_config::{EffectiveConfig, PathSource};
use weft_problems::{ProblemCode, ProblemSeverity};
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;
use weft_serve::audit::AuditAct;
use weft_serve::auth::{Action, AuthError, Rights};

use super::access::refusal;
use super::camera_state::{StreamFacts, camera_state};
use super::console::OtherConsole;
use super::disk_allowance::DiskAllowance;
use super::list::{PageQuery, is_set};
use super::openapi::{Routes, Schema, get};
use super::shapes::Timestamp;
use super::viewer_catalog::{PathCatalog, ViewerPathKind};
use super::{ApiError, ConfigError, audit};
use crate::problems::ProblemEntry;

/// The most paths in one response. Each is looked up on its owner.
const PAGE_PATHS_MAX: usize = 100;

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ViewerView {
    /// Null for a caller who is admitted by address.
    user: Option<String>,
    /// Whether the caller has the permission `api`.
    is_administrator: bool,
    /// Whether the cluster has no administrator with a password. Only told to a caller with that permission.
    needs_setup: bool,
    /// When the caller's link ends, if the login is one.
    link_expires: Option<Timestamp>,
    /// The number of warnings and errors in the list of problems. Null without the permission `api`.
    problem_count: Option<usize>,
    /// Whether this node is part of a cluster, and has no quorum.
    lacks_quorum: bool,
    /// Where the running nodes serve the console. Empty on a lone node, and for a link or a stranger.
    consoles: Vec<OtherConsole>,
    /// The first 100 folders of the caller's paths: `shop` for `shop/door`.
    groups: Vec<String>,
    item_count: usize,
    items: Vec<ViewerPathView>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ViewerPathView {
    name: String,
    /// Empty if it has none.
    title: String,
    kind: ViewerPathKind,
    /// For a rendition, its camera.
    original: Option<String>,
    /// Its names before it was renamed.
    former_names: Vec<String>,
    /// Whether it had footage within the last five minutes. False without the permission `playback`.
    has_footage: bool,
    /// Its warnings and errors, the most urgent first.
    problems: Vec<PathProblemView>,
    /// Those of `read`, `playback` and `publish` that the caller is allowed.
    actions: Vec<&'static str>,
    /// Those for which the caller can make a link.
    link_actions: Vec<&'static str>,
    /// `live`, `disabled`, `failing`, `idle` until somebody demands it, `connecting` to its source, or `waiting` for a
    /// publisher.
    state: &'static str,
    /// Whether a camera or encoder sends its stream here.
    has_encoder: bool,
    /// The number of its forwards; 0 without the permission `api`.
    forward_count: usize,
    /// The footage that its disk holds. Only with `disks` and the permission `playback` or `api`.
    disk_allows: Option<DiskAllowance>,
    /// Whether it can be read now.
    ready: bool,
    /// Since when a path with an entry of its own has lacked a publisher that it had, or that it should record.
    offline_since: Option<Timestamp>,
    /// The codecs.
    tracks: Vec<String>,
    /// The names of its timed data.
    data_names: Vec<String>,
    /// The `state` of its `recordState`.
    recording: String,
    /// How long new recordings stay on the disks; 0 is for ever.
    retention_seconds: u64,
    /// The name of its last rendition that needs no transcoder.
    small_rendition: Option<String>,
}

/// An entry of the list of problems, for one path.
#[derive(Serialize, ToSchema)]
struct PathProblemView {
    code: String,
    title: String,
    #[schema(format = DateTime)]
    since: String,
    /// Null without the permission `api`, because it may name addresses.
    cause: Option<String>,
}

pub(super) fn routes<S>(catalog: PathCatalog) -> Routes<S> {
    let operation =
        get("/v3/viewer/paths", "The paths that the caller may read or play back; needs no permission `api`")
            .query("page", "integer", "From 0")
            .query("itemsPerPage", "integer", "At most 100")
            .query("group", "string", "Only the paths in this folder")
            .query("names", "string", "Only these paths, separated by commas")
            .query(
                "cameras",
                "boolean",
                "Only paths of the kind `camera`. `names` may then have renditions and earlier names",
            )
            .query("disks", "boolean", "Also tell how much footage the disks hold")
            .query("login", "boolean", "The user has just logged in, for the audit trail")
            .searchable()
            .audited_as(AuditAct::Login);
    Routes::default().route(operation.returns(Schema::of::<ViewerView>()), list).with_state(Arc::new(catalog))
}

#[derive(Deserialize)]
struct ViewerSelection {
    group: Option<String>,
    names: Option<String>,
    cameras: Option<String>,
    disks: Option<String>,
    login: Option<String>,
}

/// The reasons for which a request of a viewer fails.
pub(super) enum ViewerError {
    Auth(AuthError),
    Other(Box<Response>),
}

async fn list(
    State(catalog): State<Arc<PathCatalog>>,
    Extension(rights): Extension<Arc<Rights>>,
    Query(query): Query<PageQuery>,
    Query(selection): Query<ViewerSelection>,
) -> Result<Json<ViewerView>, ViewerError> {
    let (skip, take) = query.window()?.range();
    if take > PAGE_PATHS_MAX {
        return Err(ApiError::BadRequest(format!("`itemsPerPage` can be at most {PAGE_PATHS_MAX}")).into());
    }
    let known = catalog.known().await;
    let in_force = catalog.config.in_force();
    let renames = in_force.records.renames(&in_force.shared);
    let wants_cameras = is_set(selection.cameras.as_deref());
    // A path that is named counts even while it has neither a publisher nor recordings.
    let mut named: Vec<&str> = selection.names.iter().flat_map(|names| names.split(',').take(PAGE_PATHS_MAX)).collect();
    for rename in &renames {
        if wants_cameras && named.contains(&rename.from.as_str()) {
            named.push(&rename.to);
        }
    }
    let named: BTreeSet<_> =
        named.into_iter().flat_map(PathName::new).chain(rights.link().map(|link| link.path.clone())).collect();
    let mut paths =
        rights.visible(named.iter().chain(known.names.iter().filter(|path| !named.contains(*path)))).await?;
    let visible: HashSet<&PathName> = paths.iter().copied().collect();
    if wants_cameras {
        paths.retain(|path| match known.kind(path, &visible, &in_force.config) {
            ViewerPathKind::Camera => true,
            ViewerPathKind::Rendition => named.contains(*path),
            ViewerPathKind::Footage => false,
        });
    }
    if rights.user.is_some() {
        audit::log_in(is_set(selection.login.as_deref()));
    }
    let folders = paths.iter().filter_map(|path| Some(path.as_str().rsplit_once('/')?.0));
    let groups = BTreeSet::from_iter(folders).into_iter().take(PAGE_PATHS_MAX).map(str::to_owned).collect();
    let search = query.search();
    let folder = selection.group.map(|group| format!("{group}/")).unwrap_or_default();
    // Only administrators see the notes of protections.
    let notes =
        in_force.records.protections.iter().filter(|it| rights.is_administrator && search.matches_words([&it.note]));
    let noted: HashSet<&str> = notes.map(|protection| protection.path.as_str()).collect();
    paths.retain(|path| {
        let name = path.as_str();
        name.starts_with(&folder) && (search.matches_words([name, &in_force.title(name)]) || noted.contains(name))
    });
    paths.retain(|path| selection.names.is_none() || named.contains(*path));

    let page: Vec<&PathName> = paths.iter().copied().skip(skip).take(take).collect();
    let states = catalog.aggregator.paths(page.iter().map(ToString::to_string).collect()).await?;
    let mut problems = catalog.console.problems().await;
    problems.retain(|problem| problem.severity != ProblemSeverity::Note);
    let allowances = if is_set(selection.disks.as_deref()) { catalog.allowances().await } else { Arc::default() };
    let mut items = Vec::new();
    for path in page {
        let kind = known.kind(path, &visible, &in_force.config);
        let state = states.get(path.as_str()).unwrap_or(&Value::Null);
        let mut item = describe(path, kind, (state, &problems), &rights, &in_force).await?;
        item.original = known.original(path, &visible).map(ToString::to_string);
        item.former_names = renames.iter().filter(|it| it.to == item.name).map(|it| it.from.clone()).collect();
        let may_play = item.actions.contains(&Action::Playback.as_str());
        item.has_footage = known.has_footage(path) && may_play;
        if may_play || rights.is_administrator {
            item.disk_allows = allowances.get(&item.name).copied();
        }
        let absent_since = catalog.console.publisher_absent_since(path);
        item.offline_since = absent_since.or_else(|| reported_absence(&item.problems)).map(Timestamp);
        items.push(item);
    }
    let is_user = rights.is_administrator || rights.user.is_some() && rights.link().is_none();
    Ok(Json(ViewerView {
        user: rights.user.as_deref().map(str::to_owned),
        is_administrator: rights.is_administrator,
        needs_setup: rights.is_administrator && !in_force.config.auth.has_administrator(),
        link_expires: rights.link().map(|link| Timestamp(link.expires)),
        problem_count: rights.is_administrator.then_some(problems.len()),
        lacks_quorum: catalog.console.lacks_quorum(),
        consoles: if is_user { catalog.console.consoles() } else { Vec::new() },
        groups,
        item_count: paths.len(),
        items,
    }))
}

/// Only its owner sees that a path with a filler lacks its publisher. Other nodes learn it from the problem.
fn reported_absence(problems: &[PathProblemView]) -> Option<SystemTime> {
    let problem = problems.iter().find(|it| it.code == ProblemCode::PublisherMissing.name())?;
    Some(from_unix_micros(parse_iso8601(&problem.since)?.unix_micros()))
}

fn problems_of(path: &str, state: &Value, problems: &[ProblemEntry], shows_cause: bool) -> Vec<PathProblemView> {
    let view = |problem: &ProblemEntry| {
        let ProblemEntry { code, title, mut since, mut cause, .. } = problem.clone();
        // An entry for several paths has the time of the first, and perhaps its cause too.
        if problem.subject.names.len() > 1
            && matches!(code.as_str(), "sourceFailing" | "notRecorded")
            && let (Some(error), Some(time)) = (state["sourceError"].as_str(), state["sourceErrorTime"].as_str())
        {
            (since, cause) = (time.to_owned(), without_url_paths(error));
        }
        PathProblemView { code, title, since, cause: shows_cause.then_some(cause) }
    };
    problems.iter().filter(|problem| problem.concerns_path(path)).map(view).collect()
}

async fn describe(
    path: &PathName,
    kind: ViewerPathKind,
    (state, problems): (&Value, &[ProblemEntry]),
    rights: &Rights,
    in_force: &EffectiveConfig,
) -> Result<ViewerPathView, AuthError> {
    let mut actions = Vec::new();
    let mut link_actions = Vec::new();
    for action in [Action::Read, Action::Playback, Action::Publish] {
        if rights.allows(action, Some(path)).await? {
            actions.push(action.as_str());
        }
        if rights.may_share(action, path).await? {
            link_actions.push(action.as_str());
        }
    }
    let smaller = in_force.config.renditions(path).into_iter().skip(1).rfind(|rendition| rendition.profile.is_none());
    let config = in_force.config.path(path).map(|(_, config)| config);
    let is_dark = problems.iter().any(|problem| problem.paths.iter().any(|name| name == path.as_str()));
    let stream = StreamFacts {
        // A relay shows as the source only if the owner is silent, and outlasts a dead owner.
        is_online: state["online"] == true && state["source"]["type"] != RELAY_KIND,
        is_failing: is_dark || state["sourceError"].is_string(),
    };
    let forward_count =
        if rights.is_administrator { state["forwardDestCount"].as_u64().unwrap_or_default() } else { 0 };
    Ok(ViewerPathView {
        name: path.to_string(),
        title: in_force.title(path.as_str()),
        kind,
        original: None,
        former_names: Vec::new(),
        has_footage: false,
        problems: problems_of(path.as_str(), state, problems, rights.is_administrator),
        state: camera_state(config, stream),
        has_encoder: config.is_some_and(|config| config.source == PathSource::Publisher),
        forward_count: forward_count as usize,
        disk_allows: None,
        actions,
        link_actions,
        ready: state["ready"] == true,
        offline_since: None,
        tracks: serde_json::from_value(state["tracks"].clone()).unwrap_or_default(),
        data_names: config.map(|config| config.data_names.clone()).unwrap_or_default(),
        recording: state["recordState"]["state"].as_str().unwrap_or_default().to_owned(),
        retention_seconds: in_force.config.record(path).delete_after.unwrap_or_default().as_secs(),
        small_rendition: smaller.map(|rendition| rendition.name),
    })
}

impl From<AuthError> for ViewerError {
    fn from(error: AuthError) -> Self {
        Self::Auth(error)
    }
}

impl From<ApiError> for ViewerError {
    fn from(error: ApiError) -> Self {
        Self::Other(Box::new(error.into_response()))
    }
}

impl From<ConfigError> for ViewerError {
    fn from(error: ConfigError) -> Self {
        Self::Other(Box::new(error.into_response()))
    }
}

impl IntoResponse for ViewerError {
    fn into_response(self) -> Response {
        match self {
            Self::Auth(error) => {
                audit::refuse(error);
                refusal(error)
            }
            Self::Other(response) => *response,
        }
    }
}
