//! `/v3/viewer/paths`: the paths that the caller may watch. It needs no permission `api`, and tells nothing about other
//! paths or about the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;
use utoipa::ToSchema;
use weft_config::EffectiveConfig;
use weft_proto::id::PathName;
use weft_recording::Recording;
use weft_recording::archive::ArchiveScope;
use weft_serve::audit::AuditAct;
use weft_serve::auth::{Action, AuthError, Rights};

use super::access::refusal;
use super::aggregate::Aggregator;
use super::list::{PageQuery, is_set};
use super::openapi::{Routes, Schema, get};
use super::shapes::Timestamp;
use super::{ApiError, ConfigError, ConfigSource, Console, audit};

/// The most paths in one response. Each is looked up on its owner.
const PAGE_PATHS_MAX: usize = 100;

/// How long all callers share one list of the paths in use, and of those with recordings.
const NAMES_LIFETIME: Duration = Duration::from_secs(2);
const RECORDED_LIFETIME: Duration = Duration::from_secs(300);

/// A second storage that hangs must not hold up the live paths.
const RECORDED_TIMEOUT: Duration = Duration::from_secs(2);

/// Finds the paths of the cluster.
pub(super) struct PathCatalog {
    aggregator: Aggregator,
    console: Arc<Console>,
    config: Arc<dyn ConfigSource>,
    recording: Arc<Recording>,
    /// Its version is the configuration's revision, so that a new or renamed path is listed at once.
    names: CachedNames<u64>,
    recorded: CachedNames<()>,
}

type PathNames = Arc<Vec<PathName>>;

/// A list, and the time and version at which it was loaded.
#[derive(Default)]
struct CachedNames<V>(Mutex<Option<(Instant, V, PathNames)>>);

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
    /// Those of `read`, `playback` and `publish` that the caller is allowed.
    actions: Vec<&'static str>,
    /// Those for which the caller can make a link.
    link_actions: Vec<&'static str>,
    /// Whether it can be read now.
    ready: bool,
    /// The codecs.
    tracks: Vec<String>,
    /// The `state` of its `recordState`.
    recording: String,
    /// The name of its last rendition that needs no transcoder.
    small_rendition: Option<String>,
}

impl PathCatalog {
    pub(super) fn new(
        aggregator: Aggregator,
        console: Arc<Console>,
        config: Arc<dyn ConfigSource>,
        recording: Arc<Recording>,
    ) -> Self {
        Self { aggregator, console, config, recording, names: CachedNames::default(), recorded: CachedNames::default() }
    }

    pub(super) fn routes<S>(self) -> Routes<S> {
        let operation =
            get("/v3/viewer/paths", "The paths that the caller may read or play back; needs no permission `api`")
                .query("page", "integer", "From 0")
                .query("itemsPerPage", "integer", "At most 100")
                .query("group", "string", "Only the paths in this folder")
                .query("names", "string", "Only these paths, separated by commas")
                .query("login", "boolean", "The user has just logged in, for the audit trail")
                .searchable()
                .audited_as(AuditAct::Login);
        Routes::default().route(operation.returns(Schema::of::<ViewerView>()), list).with_state(Arc::new(self))
    }

    async fn names(&self) -> PathNames {
        let recorded = async {
            let paths = tokio::time::timeout(RECORDED_TIMEOUT, self.recording.archive().paths(ArchiveScope::Cluster));
            paths.await.ok().and_then(Result::ok).unwrap_or_default().found.into_iter().collect()
        };
        let all = async {
            let console = self.console.clone();
            let recorded = self.recorded.get(RECORDED_LIFETIME, (), recorded).await;
            let collect = move || {
                let mut names = Vec::from_iter(console.path_names().chain(recorded.iter().cloned()));
                names.sort_by_cached_key(|name| (natural_key(name.as_str()), name.clone()));
                names.dedup();
                names
            };
            tokio::task::spawn_blocking(collect).await.unwrap_or_default()
        };
        self.names.get(NAMES_LIFETIME, self.config.in_force().revision, all).await
    }
}

/// Sorts `cam2` before `cam10`: a run of digits counts as one number.
fn natural_key(name: &str) -> Vec<(usize, Vec<u8>)> {
    let runs = name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| (if run[0].is_ascii_digit() { run.len() } else { usize::MAX }, run.to_ascii_lowercase())).collect()
}

impl<V: PartialEq> CachedNames<V> {
    async fn get(&self, lifetime: Duration, version: V, load: impl Future<Output = Vec<PathName>>) -> PathNames {
        let mut cached = self.0.lock().await;
        match cached.as_ref().filter(|(at, cached, _)| at.elapsed() < lifetime && *cached == version) {
            Some((.., names)) => names.clone(),
            None => {
                let names = Arc::new(load.await);
                cached.insert((Instant::now(), version, names)).2.clone()
            }
        }
    }
}

#[derive(Deserialize)]
struct ViewerSelection {
    group: Option<String>,
    names: Option<String>,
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
    let known = catalog.names().await;
    // A path that is named counts even while it has neither a publisher nor recordings.
    let named = selection.names.iter().flat_map(|names| names.split(',').take(PAGE_PATHS_MAX)).flat_map(PathName::new);
    let named: BTreeSet<_> = named.chain(rights.link().map(|link| link.path.clone())).collect();
    let mut paths = rights.visible(named.iter().chain(known.iter().filter(|path| !named.contains(*path)))).await?;
    if rights.user.is_some() {
        audit::log_in(is_set(selection.login.as_deref()));
    }
    let folders = paths.iter().filter_map(|path| Some(path.as_str().rsplit_once('/')?.0));
    let groups = BTreeSet::from_iter(folders).into_iter().take(PAGE_PATHS_MAX).map(str::to_owned).collect();
    let in_force = catalog.config.in_force();
    let search = query.search();
    let folder = selection.group.map(|group| format!("{group}/")).unwrap_or_default();
    paths.retain(|path| {
        path.as_str().starts_with(&folder)
            && (search.matches(path.as_str()) || search.matches(&in_force.title(path.as_str())))
    });
    paths.retain(|path| selection.names.is_none() || named.contains(*path));

    let page: Vec<&PathName> = paths.iter().copied().skip(skip).take(take).collect();
    let states = catalog.aggregator.paths(page.iter().map(ToString::to_string).collect()).await?;
    let mut items = Vec::new();
    for path in page {
        items.push(describe(path, states.get(path.as_str()).unwrap_or(&Value::Null), &rights, &in_force).await?);
    }
    Ok(Json(ViewerView {
        user: rights.user.as_deref().map(str::to_owned),
        is_administrator: rights.is_administrator,
        needs_setup: rights.is_administrator && !in_force.config.auth.has_administrator(),
        link_expires: rights.link().map(|link| Timestamp(link.expires)),
        groups,
        item_count: paths.len(),
        items,
    }))
}

async fn describe(
    path: &PathName,
    state: &Value,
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
    Ok(ViewerPathView {
        name: path.to_string(),
        title: in_force.title(path.as_str()),
        actions,
        link_actions,
        ready: state["ready"] == true,
        tracks: serde_json::from_value(state["tracks"].clone()).unwrap_or_default(),
        recording: state["recordState"]["state"].as_str().unwrap_or_default().to_owned(),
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
