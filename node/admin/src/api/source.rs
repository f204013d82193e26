//! The API's backend interface. The node implements [`ApiSource`] on top of its fabric and servers.

use std::time::Duration;

use axum::http::StatusCode;
use futures_util::future::BoxFuture;
use weft_cluster::path::NodeReadings;
use weft_media::transcode::EncoderStatus;
use weft_proto::id::PathName;
use weft_serve::forward::ForwardView;
use weft_serve::http::ErrorCode;
use weft_serve::session::registry::{Collection, CollectionKind};

use super::drain::{DrainCommand, DrainView};
use super::shapes::{PathInfo, Timestamp};

/// A pending result, which may come from another thread.
pub type ApiFuture<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

/// Why an API request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ApiError {
    /// The request is invalid (400).
    #[error("{0}")]
    BadRequest(String),
    /// The item does not exist (404).
    #[error("{0}")]
    NotFound(String),
    /// Another node must be asked (409).
    #[error("{0}")]
    Conflict(String),
    /// A required node or resource is unavailable (503).
    #[error("{0}")]
    Unavailable(String),
    /// An error that clients must tell from others with the same status.
    #[error("{2}")]
    Specific(StatusCode, ErrorCode, String),
}

impl ApiError {
    /// The error for an item that is missing from a list.
    pub(super) fn not_found(kind: CollectionKind) -> Self {
        Self::NotFound(format!("{} not found", kind.noun))
    }
}

/// Basic information about the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// The node's label.
    pub node: String,
    /// The Weft version.
    pub version: String,
    /// The release of MediaMTX to report, with `compatibility: mediamtx`.
    pub matched_release: Option<&'static str>,
    /// When it started.
    pub started: Timestamp,
    /// Time since the start, by the monotonic clock.
    pub uptime: Duration,
}

/// Whether clients should be sent to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The node accepts clients.
    Ready,
    /// The node accepts clients, but has these problems.
    Impaired(Vec<String>),
    /// The node is not ready, for this reason.
    NotReady(String),
}

/// Provides this node's data to the API. Lists may be in any order.
pub trait ApiSource: Send + Sync {
    /// Returns basic information about the node.
    fn info(&self) -> NodeInfo;

    /// Whether clients should be sent here.
    fn readiness(&self) -> BoxFuture<'_, Readiness>;

    /// Returns the result of the node's trials of its encoders.
    fn encoder(&self) -> EncoderStatus {
        EncoderStatus::default()
    }

    /// Returns the names of all active paths.
    fn path_names(&self) -> ApiFuture<'_, Vec<String>>;

    /// Returns the names of the configured paths, whether or not they are in use.
    fn configured_paths(&self) -> Vec<String> {
        Vec::new()
    }

    /// Describes an active or configured path. A path that is only configured has no node.
    fn path(&self, name: PathName) -> ApiFuture<'_, Option<PathInfo>>;

    /// The bytes that a path's show has received and sent on all nodes, if it has one.
    fn show_totals(&self, _name: &PathName, _readings: &NodeReadings<'_>) -> Option<(u64, u64)> {
        None
    }

    /// Describes a path's destinations from its configuration, for when no node forwards it.
    fn idle_forwards(&self, _path: &PathName) -> Vec<ForwardView> {
        Vec::new()
    }

    /// Describes a path that is neither active nor configured by name.
    fn unused_path(&self, _name: &PathName) -> Option<PathInfo> {
        None
    }

    /// Returns the type of the path's source, if it has one that a node pulls.
    fn source_kind(&self, _path: &PathName) -> Option<&'static str> {
        None
    }

    /// Starts pulling the path's source and takes ownership once media arrives. Returns `false` if there is no source.
    /// Rebalancing does not move a pinned source again.
    fn take_source(&self, _path: &PathName, _is_pinned: bool) -> bool {
        false
    }

    /// Returns the lists of all servers, including disabled ones.
    fn collections(&self) -> &[Collection];

    /// Starts or ends a drain, or reports its progress.
    fn drain(&self, request: DrainCommand) -> ApiFuture<'_, DrainView>;
}
