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

/// Why a fault could not be added or removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FaultError {
    /// The request is invalid (400).
    #[error("{0}")]
    BadRequest(String),
    /// There is no such fault, or no such node (404).
    #[error("{0}")]
    NotFound(String),
    /// There are too many faults, or a name matches several nodes (409).
    #[error("{0}")]
    Conflict(String),
}

/// Manages a node's injected faults.
pub trait FaultSource: Send + Sync {
    /// Lists the active faults.
    fn list(&self) -> Vec<FaultView>;

    /// Activates all of the faults, or none.
    fn add(&self, requests: Vec<FaultRequest>) -> Result<Vec<FaultView>, FaultError>;

    /// Removes one fault.
    fn remove(&self, id: u64) -> Result<(), FaultError>;

    /// Removes all faults.
    fn clear(&self);
}

/// A fault to inject, and its target.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FaultRequest {
    /// The label or id of a node, `IP`, `IP:PORT`, or `*` for all peers.
    pub peer: String,
    /// The direction of the affected packets, relative to this node.
    #[serde(default)]
    pub direction: Direction,
    /// The kind of traffic affected.
    #[serde(default)]
    pub plane: Plane,
    /// The effects of the fault.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// Seeds the per-packet decisions. Random by default.
    #[serde(default)]
    pub seed: Option<u64>,
    /// How long the fault lasts; an hour at most.
    pub duration_seconds: f64,
}

/// The direction of packets.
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

/// The kind of traffic that a fault affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Plane {
    /// All traffic between nodes: heartbeats, Raft, calls, lifelines and relays.
    #[default]
    Control,
    /// WebRTC media to and from clients.
    #[serde(rename = "webrtc")]
    Clients,
    /// Durable writes to the data folder: `delayMs`, `diskFull` and `syncFails`, with the peer `*`. Recordings get the delay.
    Disk,
}

/// The effects of a fault. They can be combined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FaultKind {
    /// Drops all packets.
    pub partition: bool,
    /// Resets the existing connections to other nodes.
    pub reset: bool,
    /// Writes fail as if the disk were full.
    pub disk_full: bool,
    /// Writes reach the file, but their fsync fails.
    pub sync_fails: bool,
    /// Delay added to each packet.
    pub delay_ms: f64,
    /// Maximum variation of the delay, in either direction. Packets stay in order.
    pub jitter_ms: f64,
    /// Correlation between the jitter of consecutive packets, from 0 to 1.
    pub jitter_correlation: f64,
    /// The fraction of packets lost, from 0 to 1.
    pub loss: f64,
    /// Correlation between the loss of consecutive packets, from 0 to 1.
    pub loss_correlation: f64,
    /// Loss in bursts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bursts: Option<FaultBursts>,
    /// The fraction of packets duplicated.
    pub duplicate: f64,
    /// The fraction of packets reordered.
    pub reorder: f64,
    /// Maximum extra delay of a reordered packet.
    pub reorder_by_ms: f64,
    /// The fraction of packets with a flipped bit.
    pub corrupt: f64,
    /// A bandwidth limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<FaultBandwidth>,
}

/// Loss in bursts.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FaultBursts {
    /// The per-packet probability that a burst begins.
    pub begin: f64,
    /// The per-packet probability that a burst ends.
    pub end: f64,
    /// The fraction of packets lost during a burst.
    pub loss: f64,
}

/// A slow link and its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FaultBandwidth {
    /// The link's rate, counting UDP payload.
    pub bits_per_second: u64,
    /// The size of the link's queue.
    pub queue_bytes: u64,
}

/// An active fault.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FaultView {
    /// Its number on this node.
    pub id: u64,
    /// The id of a node, `IP`, `IP:PORT` or `*`.
    pub peer: String,
    /// The direction of the affected packets.
    pub direction: Direction,
    /// The kind of traffic affected.
    pub plane: Plane,
    /// The effects of the fault.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// The seed, as a string because some JSON parsers cannot represent such large integers.
    pub seed: String,
    /// Time until the fault expires.
    pub remaining_seconds: f64,
    /// The number of packets, connections or writes affected so far.
    pub affected: u64,
}

type FaultState = State<Arc<dyn FaultSource>>;

/// Builds the `/cluster/faults` routes.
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
    fn parses_single_fault_or_list() {
        let one = r#"{"peer":"b","partition":true,"durationSeconds":5}"#;
        let [request] = parse(one.as_bytes()).unwrap().try_into().unwrap();
        assert_eq!((request.direction, request.plane), (Direction::Both, Plane::Control));
        assert!(request.kind.partition);
        let two = format!(r#" [{one},{{"peer":"*","direction":"in","loss":0.5,"seed":7,"durationSeconds":0.5}}]"#);
        let requests = parse(two.as_bytes()).unwrap();
        assert_eq!((requests[1].direction, requests[1].seed, requests[1].kind.loss), (Direction::In, Some(7), 0.5));
    }

    #[test]
    fn invalid_faults_are_rejected() {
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
