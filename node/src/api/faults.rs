//! `/cluster/faults`: faults injected into this node's sockets and disk, where `chaos` is on. Each node has its own.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::failure;
use super::openapi::{Routes, Schema, delete, get, post};
use super::source::ApiSource;

/// Why a fault is not put in force, or not ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FaultError {
    /// It cannot be (400).
    #[error("{0}")]
    BadRequest(String),
    /// There is no such fault, or no such node (404).
    #[error("{0}")]
    NotFound(String),
    /// There is no place for it, or a name means several nodes (409).
    #[error("{0}")]
    Conflict(String),
}

/// Keeps the faults of a node.
pub trait FaultSource: Send + Sync {
    /// Those in force.
    fn list(&self) -> Vec<FaultView>;

    /// Puts all of them in force, or none.
    fn add(&self, requests: Vec<FaultRequest>) -> Result<Vec<FaultView>, FaultError>;

    /// Ends one.
    fn remove(&self, id: u64) -> Result<(), FaultError>;

    /// Ends all.
    fn clear(&self);
}

/// A fault, and whom it concerns.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FaultRequest {
    /// The label or id of a node, `IP`, `IP:PORT`, or `*` for everybody.
    pub peer: String,
    /// Which packets, as this node sees them.
    #[serde(default)]
    pub direction: Direction,
    /// Which connections.
    #[serde(default)]
    pub plane: Plane,
    /// What happens to packets.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// Decides about each packet; drawn, when it is not given.
    #[serde(default)]
    pub seed: Option<u64>,
    /// When the fault ends by itself: an hour at most.
    pub duration_seconds: f64,
}

/// Which way packets go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Direction {
    /// To this node.
    In,
    /// From this node.
    Out,
    /// Both ways.
    #[default]
    Both,
}

/// Which connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Plane {
    /// All between nodes: heartbeats, Raft, calls, lifelines and relays.
    #[default]
    Control,
    /// Media of WebRTC, from and to its clients.
    #[serde(rename = "webrtc")]
    Clients,
    /// Durable writes to the data folder: `delayMs`, `diskFull` and `syncFails`, with the peer `*`.
    Disk,
}

/// What happens to packets. All of it may be combined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FaultKind {
    /// Nothing passes.
    pub partition: bool,
    /// The connections to other nodes that exist now are broken.
    pub reset: bool,
    /// Writes find no space.
    pub disk_full: bool,
    /// Writes reach the file, but their fsync fails.
    pub sync_fails: bool,
    /// Each packet is late by this.
    pub delay_ms: f64,
    /// And by up to this more or less, in order.
    pub jitter_ms: f64,
    /// How much a packet's jitter is that of the one before: 0 to 1.
    pub jitter_correlation: f64,
    /// The part of packets that is lost: 0 to 1.
    pub loss: f64,
    /// How much a packet's luck is that of the one before: 0 to 1.
    pub loss_correlation: f64,
    /// Loss in bursts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bursts: Option<FaultBursts>,
    /// The part of packets that comes twice.
    pub duplicate: f64,
    /// The part of packets that others overtake.
    pub reorder: f64,
    /// By how much at most.
    pub reorder_by_ms: f64,
    /// The part of packets in which a bit is turned.
    pub corrupt: f64,
    /// How much passes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<FaultBandwidth>,
}

/// Loss in bursts.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultBursts {
    /// The chance, at each packet, that a bad time begins.
    pub begin: f64,
    /// The chance, at each packet, that it ends.
    pub end: f64,
    /// The part of packets that is lost in it.
    pub loss: f64,
}

/// A slow link and its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FaultBandwidth {
    /// Bits of UDP payload a second.
    pub bits_per_second: u64,
    /// Bytes that wait before it.
    pub queue_bytes: u64,
}

/// A fault in force.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FaultView {
    /// Its number on this node.
    pub id: u64,
    /// The id of a node, `IP`, `IP:PORT` or `*`.
    pub peer: String,
    /// Which packets.
    pub direction: Direction,
    /// Which connections.
    pub plane: Plane,
    /// What happens to packets.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// The seed, as a text, for it is larger than what all readers of JSON can count.
    pub seed: String,
    /// When it ends by itself.
    pub remaining_seconds: f64,
    /// Packets, connections or writes that it has done something to.
    pub affected: u64,
}

type FaultState = State<Arc<dyn FaultSource>>;

/// The routes, with their own source.
pub(super) fn routes(source: Arc<dyn FaultSource>) -> Routes<Arc<dyn ApiSource>> {
    let (request, faults) = (Schema::OneOrList(Box::new(Schema::of::<FaultRequest>())), Schema::list_of::<FaultView>);
    Routes::default()
        .route(get("/cluster/faults", "List this node's injected faults").returns(faults()), list)
        .route(post("/cluster/faults", "Inject faults").takes(request).returns(faults()), add)
        .route(delete("/cluster/faults", "End all faults"), clear)
        .route(delete("/cluster/faults/{number}", "End a fault"), remove)
        .with_state(source)
}

async fn list(State(source): FaultState) -> Json<Vec<FaultView>> {
    Json(source.list())
}

async fn add(State(source): FaultState, body: Bytes) -> Result<Json<Vec<FaultView>>, Response> {
    let requests = parse(&body).map_err(|error| failure(StatusCode::BAD_REQUEST, &error))?;
    source.add(requests).map(Json).map_err(IntoResponse::into_response)
}

/// One request, or a list of them.
fn parse(body: &[u8]) -> Result<Vec<FaultRequest>, String> {
    let is_list = body.trim_ascii_start().first() == Some(&b'[');
    let requests = if is_list {
        serde_json::from_slice(body)
    } else {
        serde_json::from_slice::<FaultRequest>(body).map(|request| vec![request])
    };
    requests.map_err(|error| format!("expected a fault or a list of faults: {error}"))
}

async fn clear(State(source): FaultState) -> StatusCode {
    source.clear();
    StatusCode::NO_CONTENT
}

async fn remove(State(source): FaultState, Path(id): Path<u64>) -> Result<StatusCode, FaultError> {
    source.remove(id).map(|()| StatusCode::NO_CONTENT)
}

impl IntoResponse for FaultError {
    fn into_response(self) -> Response {
        let status = match &self {
            Self::BadRequest(_) => StatusCode::BAD_REQUEST,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Conflict(_) => StatusCode::CONFLICT,
        };
        failure(status, &self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::{Direction, Plane, parse};

    #[test]
    fn one_request_or_several_are_read() {
        let one = r#"{"peer":"b","partition":true,"durationSeconds":5}"#;
        let [request] = parse(one.as_bytes()).unwrap().try_into().unwrap();
        assert_eq!((request.direction, request.plane), (Direction::Both, Plane::Control));
        assert!(request.kind.partition);
        let two = format!(r#" [{one},{{"peer":"*","direction":"in","loss":0.5,"seed":7,"durationSeconds":0.5}}]"#);
        let requests = parse(two.as_bytes()).unwrap();
        assert_eq!((requests[1].direction, requests[1].seed, requests[1].kind.loss), (Direction::In, Some(7), 0.5));
    }

    #[test]
    fn what_is_unknown_is_not_overlooked() {
        for bad in [
            r#"{"peer":"b","partition":true}"#,
            r#"{"peer":"b","los":0.1,"durationSeconds":5}"#,
            r#"{"peer":"b","plane":"media","durationSeconds":5}"#,
            r#"{"peer":"b","bandwidth":{"bitsPerSecond":1},"durationSeconds":5}"#,
            "",
        ] {
            assert!(parse(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
