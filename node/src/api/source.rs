//! What the API asks, and of whom: the node implements [`ApiSource`] over its fabric and its servers.

use std::time::Duration;

use futures_util::future::BoxFuture;
use weft_proto::id::PathName;

use super::drain::{DrainCommand, DrainView};
use super::shapes::{PathInfo, Timestamp};
use crate::session::record::{Collection, CollectionKind};

/// An answer that may come from another thread.
pub type ApiFuture<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ApiError {
    /// The question makes no sense (400).
    #[error("{0}")]
    BadRequest(String),
    /// There is no such thing (404).
    #[error("{0}")]
    NotFound(String),
    /// Who could know does not answer (503).
    #[error("{0}")]
    Unavailable(String),
    /// Our fault (500); it is logged.
    #[error("{0}")]
    Internal(String),
}

impl ApiError {
    /// A list has no such item.
    pub(super) fn not_found(kind: CollectionKind) -> Self {
        Self::NotFound(format!("{} not found", kind.noun))
    }
}

/// About the node itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// The node's label.
    pub node: String,
    /// Of the program.
    pub version: String,
    /// When it started.
    pub started: Timestamp,
    /// How long ago that was, by a clock that nobody sets.
    pub uptime: Duration,
}

/// Whether clients should be sent to this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Yes.
    Ready,
    /// No, and why.
    NotReady(String),
}

/// Answers the API's questions, for this node alone. Lists may come in any order.
pub trait ApiSource: Send + Sync {
    /// About the node itself.
    fn info(&self) -> NodeInfo;

    /// Whether clients should be sent here.
    fn readiness(&self) -> BoxFuture<'_, Readiness>;

    /// The names of all paths that are there.
    fn path_names(&self) -> ApiFuture<'_, Vec<String>>;

    /// The names of the paths that are configured, whether anybody publishes or reads them or not.
    fn configured_paths(&self) -> Vec<String> {
        Vec::new()
    }

    /// One path, if it is there or configured; one that is only configured has no node.
    fn path(&self, name: PathName) -> ApiFuture<'_, Option<PathInfo>>;

    /// Pulls the path's source here, and takes the path over once it gives something; false where nothing says what to pull.
    fn take_source(&self, _path: &PathName) -> bool {
        false
    }

    /// The lists of all servers, those that are switched off included.
    fn collections(&self) -> &[Collection];

    /// Empties the node, or does not, or says how far it is.
    fn drain(&self, request: DrainCommand) -> ApiFuture<'_, DrainView>;
}
