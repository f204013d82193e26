//! `/cluster`: members, the leader, path ownership, removal and backup. Any node can serve these routes.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use weft_config::ChangeEffect;
use weft_proto::id::PathName;
use weft_serve::audit::AuditAct;

use super::aggregate::Aggregator;
use super::balance::LoadView;
use super::config::ConfigSource;
use super::drain::{self, NamedNode};
use super::fleet::{self, FleetSource, RefusedBoxView};
use super::move_path::MoveTarget;
use super::node_plan::{self, NodeChange};
use super::openapi::{Routes, Schema, delete, get, post};
use super::revisions::ConfigStatus;
use super::rows::PATHS;
use super::secrets_guard::guard_secrets;
use super::shapes::Timestamp;
use super::source::ApiSource;
use super::v3::ScopeQuery;
use super::{RouterOptions, failure, move_path};

/// The pending result of a cluster operation.
pub type ClusterFuture<'a, T> = BoxFuture<'a, Result<T, ClusterError>>;

/// Why a cluster operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The node or path does not exist (404).
    #[error("{0}")]
    NotFound(String),
    /// The operation conflicts with the current state (409).
    #[error("{0}")]
    Conflict(String),
    /// The cluster cannot reach consensus right now (503).
    #[error("{0}")]
    Unavailable(String),
}

/// The backend of the `/cluster` routes.
pub trait ClusterSource: FleetSource {
    /// Returns the cluster's status.
    fn status(&self) -> ClusterFuture<'_, StatusView>;

    /// Lists the paths and their owners.
    fn paths(&self) -> ClusterFuture<'_, Vec<PathView>>;

    /// Explains a path's current and previous ownership.
    fn why(&self, path: PathName) -> ClusterFuture<'_, WhyView>;

    /// Resolves a node's id or label and checks that the path's source can move there.
    fn mover(&self, path: PathName, node: String) -> ClusterFuture<'_, MoveTarget>;

    /// Waits until that node owns the path.
    fn moved(&self, path: PathName, node: String) -> ClusterFuture<'_, PathView>;

    /// Removes a node by id or label. Without `force`, the remaining nodes must still have a quorum.
    fn remove(&self, node: String, force: bool) -> ClusterFuture<'_, NodeView>;

    /// Lists the consequences of changing a node.
    fn plan(&self, node: String, change: NodeChange) -> ClusterFuture<'_, Vec<ChangeEffect>>;

    /// Looks up a node by id or label, in order to drain it.
    fn named(&self, node: String) -> ClusterFuture<'_, NamedNode>;

    /// Rotates the cluster's keys and returns the number of nodes.
    fn rekey(&self) -> ClusterFuture<'_, usize>;

    /// Exports the replicated state for `weft cluster restore`, without keys and join tokens.
    fn backup(&self) -> ClusterFuture<'_, ClusterBackup>;
}

/// The header of a successful response that has a warning for the operator.
pub const WARNING_HEADER: &str = "weft-warning";

const UNCONFIRMED_BACKUP: &str = "no quorum has confirmed this backup: it lacks any changes that this node has missed";

/// A node's copy of the replicated state.
pub struct ClusterBackup {
    /// The content of the file.
    pub bytes: Vec<u8>,
    /// Whether it is known to have all committed changes.
    pub is_confirmed: bool,
}

/// The cluster's status, as seen by one node.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct StatusView {
    /// The leader's label, if known.
    pub leader: Option<String>,
    /// Whether this node reaches a majority of the voters.
    pub quorum: bool,
    /// How many more voters the cluster can lose. Those that are down, draining or unable to store the log count as lost
    /// already, so it can be negative.
    #[serde(rename = "spareVoters")]
    pub spare_voters: i32,
    /// The cluster's active protocol level.
    pub level: u32,
    /// The responding node.
    pub node: String,
    /// Raft's term.
    pub term: u64,
    /// The indexes of this node's last log entry and last applied entry.
    pub log: [Option<u64>; 2],
    /// The members.
    pub nodes: Vec<NodeView>,
    /// Descriptions of problems that the members' states do not show.
    pub troubles: Vec<String>,
    /// Descriptions of settings that do not do what they seem to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The boxes that try to connect as edges, and are turned away.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedBoxView>,
    /// The pairs of running nodes that should have a link for media and do not.
    pub detours: Vec<DetourView>,
}

/// A missing link between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct DetourView {
    /// The label of one end.
    pub from: String,
    /// The label of the other end.
    pub to: String,
    /// A node that their media can pass through, if there is one.
    pub via: Option<String>,
}

/// A member.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeView {
    /// Its id.
    pub id: String,
    /// Its label.
    pub name: String,
    /// Rack, site or region.
    pub zone: String,
    /// `up`, `suspect`, `down`, `draining`, or `joined` if it has never come up.
    pub state: &'static str,
    /// Whether it announced that it was stopping, for the event log.
    #[serde(skip)]
    pub has_stopped: bool,
    /// `voter`, `learner`, `witness`, `edge` or `pool`.
    pub role: &'static str,
    /// For an edge, the patterns of the paths that it may use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<Vec<String>>,
    /// For an edge that is connected to the responding node, the address that it connects from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_address: Option<String>,
    /// Whether it is an edge on a metered line.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub metered: bool,
    /// The Weft version that it runs.
    pub version: String,
    /// The address that other nodes connect to.
    pub address: String,
    /// Increases when the node restarts or rejoins.
    pub incarnation: u64,
    /// The number of paths that it owns.
    pub paths: usize,
    /// Round-trip time from the responding node, in milliseconds.
    pub round_trip_ms: Option<f64>,
    /// How far its clock is ahead of the responding node's, in milliseconds.
    pub clock_offset_ms: Option<f64>,
    /// Its relay connections with the responding node, measured over the last second.
    pub relay_links: Vec<RelayLinkView>,
    /// The labels of the nodes that it has a working link with.
    pub reaches: Vec<String>,
    /// Whether the voters can dial it; null if they have not tried.
    pub accepts_connections: Option<bool>,
    /// The node through which the responding node reaches it, if they have no link.
    pub via: Option<String>,
    /// Whether its copy of the log stays behind the leader's.
    pub lagging: bool,
    /// Whether the other members would have no quorum if it stopped now.
    pub needed_for_quorum: bool,
    /// Its load; null if it is silent, or has no link with the responding node.
    pub load: Option<LoadView>,
}

/// A relay connection, as seen by the responding node.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RelayLinkView {
    /// `from` if media comes from that node, otherwise `to`.
    pub way: &'static str,
    /// The worker that runs the connection.
    pub worker: usize,
    /// Round-trip time in milliseconds.
    pub round_trip_ms: f64,
    /// Bitrate of the UDP payload sent.
    pub sent_bits_per_second: u64,
    /// Bitrate of the UDP payload received.
    pub received_bits_per_second: u64,
    /// Loss among the packets that the responding node sent.
    pub loss_percent: f64,
    /// The congestion window.
    pub window_bytes: u64,
    /// The path MTU discovered so far. Discovery needs traffic, so it is most accurate on the sending side.
    pub packet_bytes: u16,
    /// Tracks whose next unit is waiting for capacity on the connection.
    pub waiting_tracks: usize,
    /// The longest current wait, in milliseconds.
    pub longest_wait_ms: f64,
}

/// A path and its owner.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct PathView {
    /// The path.
    pub name: String,
    /// The owner's label, if the path has an owner.
    pub node: Option<String>,
    /// The epoch, as a string because some JSON parsers cannot represent such large integers.
    pub epoch: String,
    /// `pushed` or `pulled`, while it has an owner.
    pub kind: Option<&'static str>,
    /// Labels of the nodes with standby publishers, in takeover order.
    pub standbys: Vec<String>,
    /// When the path was created.
    pub born: Timestamp,
}

/// An explanation of a path's ownership.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct WhyView {
    /// The path as the cluster sees it.
    #[serde(flatten)]
    pub path: PathView,
    /// The explanation, in a few sentences.
    pub why: String,
    /// The path's relays, each with `from` and `to`.
    pub relays: Vec<Value>,
}

pub(super) type ClusterState = State<Arc<dyn ClusterSource>>;

/// Builds the `/cluster` routes.
pub(super) fn routes(
    source: Arc<dyn ClusterSource>,
    node: Arc<dyn ApiSource>,
    access: &RouterOptions,
) -> Routes<Arc<dyn ApiSource>> {
    let aggregator = Aggregator::new(node, access.others.clone());
    let for_status = access.config.clone();
    let removal =
        delete("/cluster/nodes/{node}", "Remove a member").query("force", "boolean", "Even if the quorum is lost");
    Routes::default()
        .route(
            get("/cluster/status", "Members, leader and quorum").returns(Schema::of::<StatusBody>()),
            move |source| status(source, for_status),
        )
        .route(get("/cluster/nodes", "List the members").returns(Schema::list_of::<NodeView>()), nodes)
        .route(removal.returns(Schema::of::<NodeView>()), remove)
        .merge(drain::routes(&aggregator))
        .merge(node_plan::routes())
        .route(get("/cluster/paths", "List the owners of paths").returns(Schema::list_of::<PathView>()), paths)
        .merge(move_path::routes(aggregator.clone()))
        .route(
            get("/cluster/why/{*path}", "Explain a path's owner")
                .query("local", "boolean", "Do not query other nodes for their relays")
                .returns(Schema::of::<WhyView>()),
            move |source, path, scope| why(aggregator, source, path, scope),
        )
        .merge(fleet::routes())
        .route(post("/cluster/rekey", "Rotate the cluster's keys").returns(Schema::of::<RekeyBody>()), rekey)
        .route(
            get("/cluster/backup", "The replicated state").audited_as(AuditAct::Backup).returns(Schema::Binary),
            |source, caller| guard_secrets(caller, backup(source)),
        )
        .with_state(source)
}

#[derive(Serialize, ToSchema)]
struct StatusBody {
    #[serde(flatten)]
    status: StatusView,
    #[serde(skip_serializing_if = "Option::is_none")]
    configuration: Option<ConfigStatus>,
}

async fn status(
    State(source): ClusterState,
    config: Option<Arc<dyn ConfigSource>>,
) -> Result<Json<StatusBody>, ClusterError> {
    let status = source.status().await?;
    Ok(Json(StatusBody { status, configuration: config.map(|config| ConfigStatus::of(&config.in_force())) }))
}

#[derive(Serialize, ToSchema)]
struct RekeyBody {
    /// The number of nodes that have new keys.
    nodes: usize,
}

async fn rekey(State(source): ClusterState) -> Result<Json<RekeyBody>, ClusterError> {
    source.rekey().await.map(|nodes| Json(RekeyBody { nodes }))
}

async fn nodes(State(source): ClusterState) -> Result<Json<Vec<NodeView>>, ClusterError> {
    Ok(Json(source.status().await?.nodes))
}

async fn paths(State(source): ClusterState) -> Result<Json<Vec<PathView>>, ClusterError> {
    source.paths().await.map(Json)
}

async fn why(
    aggregator: Aggregator,
    State(source): ClusterState,
    Path(path): Path<String>,
    Query(scope): Query<ScopeQuery>,
) -> Result<Json<WhyView>, Response> {
    let path = PathName::new(&path).map_err(|error| failure(StatusCode::BAD_REQUEST, &error.to_string()))?;
    let mut view = source.why(path.clone()).await.map_err(IntoResponse::into_response)?;
    // Relays are known only to the nodes involved, so a missing node leaves a gap in the tree.
    if let Ok((mut path, missing)) = aggregator.get(PATHS, path.as_str(), scope.is_local()).await {
        if let Some(error) = path["sourceError"].as_str() {
            view.why += &format!(" Its source is failing: {error}.");
        }
        view.why += &describe_takeover(&path);
        view.why += &describe_next_standby(&path, view.path.node.as_deref(), &view.path.standbys);
        view.relays = path["relays"].as_array_mut().map(std::mem::take).unwrap_or_default();
        view.why += &tree(&view.relays);
        if !missing.is_empty() {
            let names: Vec<String> = missing.into_iter().collect();
            view.why += &format!(" No answer from {}.", names.join(", "));
        }
    }
    Ok(Json(view))
}

fn describe_takeover(path: &Value) -> String {
    let because = path["takeoverReason"].as_str().map(|reason| format!(", because {reason}")).unwrap_or_default();
    match path["seamlessTakeover"].as_bool() {
        Some(true) => " The takeover was seamless: it continued with the next frame.".to_owned(),
        Some(false) => format!(" The takeover was not seamless: it began at a keyframe{because}."),
        None => String::new(),
    }
}

/// Describes which standby would take over. The owner's standbys come first, then other nodes in committed order.
/// On each node, the best ready standby is chosen.
fn describe_next_standby(path: &Value, owner: Option<&str>, registered: &[String]) -> String {
    let standbys = path["standbys"].as_array().map_or(&[][..], Vec::as_slice);
    let best_of = |node: &str| standbys.iter().find(|standby| standby["node"] == node && standby["ready"] == true);
    let next = owner.into_iter().chain(registered.iter().map(String::as_str)).find_map(best_of);
    match next.map(|next| (&next["type"], &next["id"], &next["node"])) {
        Some((_, Value::String(id), Value::String(node))) if id.is_empty() => {
            format!(" Node {node} pulls the source too, and takes over if the owner fails.")
        }
        Some((Value::String(kind), Value::String(id), Value::String(node))) => {
            format!(" If its publisher fails, {kind} {id} on node {node} takes over.")
        }
        _ if standbys.is_empty() => String::new(),
        _ => " No standby can take over now.".to_owned(),
    }
}

/// Describes the relay tree: ` Relayed from a to b, c; from b to d.`
fn tree(relays: &[Value]) -> String {
    let mut children = BTreeMap::<&str, Vec<&str>>::new();
    for relay in relays {
        if let (Some(from), Some(to)) = (relay["from"].as_str(), relay["to"].as_str()) {
            children.entry(from).or_default().push(to);
        }
    }
    let parts: Vec<String> = children.iter().map(|(from, to)| format!("from {from} to {}", to.join(", "))).collect();
    if parts.is_empty() { String::new() } else { format!(" Relayed {}.", parts.join("; ")) }
}

#[derive(Deserialize)]
struct ForceQuery {
    #[serde(default)]
    force: bool,
}

async fn remove(
    State(source): ClusterState,
    Path(node): Path<String>,
    Query(force): Query<ForceQuery>,
) -> Result<Json<NodeView>, ClusterError> {
    source.remove(node, force.force).await.map(Json)
}

async fn backup(State(source): ClusterState) -> Result<Response, ClusterError> {
    let ClusterBackup { bytes, is_confirmed } = source.backup().await?;
    let warning = (!is_confirmed).then_some([(WARNING_HEADER, UNCONFIRMED_BACKUP)]);
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], warning, bytes).into_response())
}

impl IntoResponse for ClusterError {
    fn into_response(self) -> Response {
        let status = match &self {
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Conflict(_) => StatusCode::CONFLICT,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        failure(status, &self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn next_standby_is_described() {
        let standby = |id: &str, node: &str, ready: bool| json!({"type": "t", "id": id, "node": node, "ready": ready});
        let path = json!({"standbys": [standby("1", "b", true), standby("2", "a", false), standby("3", "c", true)]});
        let registered = ["c".to_owned(), "b".to_owned()];
        let next = |owner| describe_next_standby(&path, Some(owner), &registered);
        assert_eq!(next("a"), " If its publisher fails, t 3 on node c takes over.");
        assert_eq!(next("b"), " If its publisher fails, t 1 on node b takes over.");
        assert_eq!(describe_next_standby(&path, Some("a"), &[]), " No standby can take over now.");
        assert_eq!(describe_next_standby(&json!({}), Some("a"), &[]), "");
    }

    #[test]
    fn relay_tree_is_described() {
        let relays = [("a", "b"), ("b", "d"), ("a", "c")].map(|(from, to)| json!({"from": from, "to": to}));
        assert_eq!(tree(&relays), " Relayed from a to b, c; from b to d.");
        assert_eq!(tree(&[]), "");
    }
}
