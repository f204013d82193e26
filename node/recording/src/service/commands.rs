//! The decisions about a place of recordings that only a user can make: to adopt it, or to forget it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tracing::info;
use weft_cluster::task::spawn_blocking;

use super::Recording;
use crate::archive::ArchiveScope;
use crate::bucket::{Bucket, Claim};
use crate::peers::{self, PendingResponse};

const FORGET_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a storage was not adopted or forgotten.
#[derive(Debug, thiserror::Error)]
pub enum StorageCommandError {
    /// The request does not name a fitting storage, or this node is an edge.
    #[error("{0}")]
    Refused(String),
    /// The storage cannot be written.
    #[error("cannot adopt the storage: {0}")]
    Failed(#[from] io::Error),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum ForgetQuery {
    ForgetStorage(String),
    ForgetDisk(String),
}

impl Recording {
    /// Makes a second storage this installation's, and returns its location. Without one, it takes the only storage
    /// that is foreign or down.
    pub async fn adopt(&self, location: Option<&str>) -> Result<String, StorageCommandError> {
        if !self.archive.cluster.is_core() {
            return Err(StorageCommandError::Refused(
                "this node is an edge or a pool node: adopt the storage through a core node".into(),
            ));
        }
        let buckets = self.archive.buckets.searched();
        let claims = join_all(buckets.iter().map(|bucket| bucket.current_claim())).await;
        let is_meant = |(bucket, claim): &(&Arc<Bucket>, io::Result<Claim>)| match location {
            Some(location) => bucket.target.is_called(location),
            None => bucket.is_configured() && !matches!(claim, Ok(Claim::Own)),
        };
        let meant: Vec<_> = buckets.iter().zip(claims).filter(is_meant).map(|(bucket, _)| bucket).collect();
        let [bucket] = meant[..] else {
            let all: Vec<_> = buckets.iter().map(|bucket| bucket.target.identity()).collect();
            return Err(StorageCommandError::Refused(match location {
                _ if all.is_empty() => "no path has a `recordUploadPath`".to_owned(),
                None if meant.is_empty() => "every second storage already belongs to this installation".to_owned(),
                _ => format!("name one of the second storages: {}", all.join(", ")),
            }));
        };
        bucket.adopt().await?;
        self.retention.storages_changed.send_replace(());
        Ok(bucket.target.identity())
    }

    /// Forgets an earlier storage or a missing disk, and returns its location. Nodes that are absent learn of a forgotten
    /// storage when they return.
    pub async fn forget(&self, location: &str) -> Result<String, StorageCommandError> {
        let refuse = |why: String| Err(StorageCommandError::Refused(why));
        if !self.archive.cluster.is_core() {
            return refuse("this node is an edge or a pool node: send the command to a core node".into());
        }
        let configured = self.archive.buckets.configured();
        let registry = self.archive.buckets.registry();
        let mut earlier: Vec<_> = registry.remembered().map(|(identity, _)| identity.as_str()).collect();
        earlier.retain(|identity| configured.iter().all(|bucket| bucket.target.identity() != *identity));
        let mut meant = earlier.clone();
        meant.retain(|it| {
            if earlier.contains(&location) { *it == location } else { registry.0[*it].target.is_called(location) }
        });
        if let [identity] = meant[..] {
            self.forget_everywhere(ForgetQuery::ForgetStorage(identity.to_owned())).await;
            Ok(identity.to_owned())
        } else if self.forget_everywhere(ForgetQuery::ForgetDisk(location.to_owned())).await {
            Ok(location.to_owned())
        } else if meant.is_empty() && configured.iter().any(|bucket| bucket.target.is_called(location)) {
            refuse("the storage is in use: remove it from every `recordUploadPath` first".into())
        } else if earlier.is_empty() {
            refuse("there is no earlier storage, and no node misses such a disk".into())
        } else {
            refuse(format!("name a missing disk, or one of the earlier storages: {}", earlier.join(", ")))
        }
    }

    /// Responds to a core node. Returns `None` for any other query.
    pub(super) fn respond_to_command(self: Arc<Self>, query: &[u8]) -> Option<PendingResponse> {
        let query = serde_json::from_slice(query).ok()?;
        Some(peers::respond(async move { self.forget_here(query).await }))
    }

    /// Returns whether any node knew the place.
    async fn forget_everywhere(&self, query: ForgetQuery) -> bool {
        let cluster = &self.archive.cluster;
        let registry = self.archive.buckets.registry();
        let mut others: Vec<_> = self
            .archive
            .nodes(ArchiveScope::Cluster, None)
            .holders
            .iter()
            .skip(1)
            .filter_map(|holder| holder.node)
            .collect();
        if let ForgetQuery::ForgetStorage(identity) = &query
            && let Some(known) = registry.get(identity)
        {
            let config = self.archive.config();
            let state = cluster.state().read();
            others.retain(|node| !state.is_edge(*node) || known.serves(&config, state.scope(*node)));
        }
        let was_known = self.forget_here(query.clone()).await;
        let responses =
            join_all(others.into_iter().map(|node| peers::query(cluster, node, &query, FORGET_TIMEOUT))).await;
        was_known || responses.contains(&Some(true))
    }

    async fn forget_here(&self, query: ForgetQuery) -> bool {
        let files = self.archive.local.files.clone();
        match query {
            ForgetQuery::ForgetDisk(folder) => {
                spawn_blocking(move || files.forget_disk(&folder)).await.unwrap_or(false)
            }
            ForgetQuery::ForgetStorage(storage) => {
                self.archive.buckets.change_registry(|registry| registry.forget(&storage));
                self.archive.buckets.save_registry().await;
                files.request_survey();
                info!(storage, "an earlier second storage was forgotten");
                true
            }
        }
    }
}
