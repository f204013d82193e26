//! An administrator's changes to the edges.

use std::net::SocketAddr;
use std::time::Duration;

use weft_proto::wire::check_in::{EdgeRefusal, RefusedBox};

use super::cluster::Cluster;
use crate::membership::tasks::level::LevelError;
use crate::ownership::{Entry, EntryRefusal, EntryResponse, FleetChange};
use crate::raft::ProposeError;

const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Why the edges or their tokens were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FleetError {
    /// The cluster takes no changes yet.
    #[error(transparent)]
    Level(#[from] LevelError),
    /// The cluster refused the change.
    #[error(transparent)]
    Refused(EntryRefusal),
    /// The change could not be committed.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Cluster {
    /// Commits a change, and waits until this node has applied it.
    pub async fn change_fleet(&self, change: FleetChange) -> Result<(), FleetError> {
        self.wait_for_level(COMMIT_TIMEOUT).await?;
        match self.propose(Entry::Fleet(change.into()), COMMIT_TIMEOUT).await? {
            (_, EntryResponse::Refused(refusal)) => Err(FleetError::Refused(refusal)),
            _ => Ok(self.catch_up(COMMIT_TIMEOUT).await?),
        }
    }

    /// Returns the boxes that are being refused, each with the address of the box that holds its identity.
    pub async fn refused_boxes(&self) -> Vec<(RefusedBox, Option<SocketAddr>)> {
        self.ask(|member| async move { member.refused_boxes() }).await.unwrap_or_default()
    }

    /// Returns why the cluster turns this edge away, if it does.
    pub async fn own_refusal(&self) -> Option<EdgeRefusal> {
        self.ask(|member| async move { member.as_edge()?.refusal() }).await.flatten()
    }
}
