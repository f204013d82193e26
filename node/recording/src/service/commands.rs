//! The decisions about a place of recordings that only a user can make: to adopt it, or to forget it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tracing::info;
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_blocking;

use super::Recording;
use crate::archive::ArchiveScope;
use crate::bucket::{Bucket, Claim};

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

/// Forgets the earlier storage with this identity.
#[derive(Serialize, Deserialize)]
struct ForgetStorage(String);

impl PeerQuery for ForgetStorage {
    const NAME: &str = "forgetStorage";
    const CALLERS: Callers = Callers::Core;
    type Response = bool;
}

/// Forgets the missing disk of this folder. The response tells whether the node knew it.
#[derive(Serialize, Deserialize)]
struct ForgetDisk(String);

impl PeerQuery for ForgetDisk {
    const NAME: &str = "forgetDisk";
    const CALLERS: Callers = Callers::Core;
    type Response = bool;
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
            self.forget_storage_everywhere(identity).await;
            Ok(identity.to_owned())
        } else if self.forget_disk_everywhere(location).await {
            Ok(location.to_owned())
        } else if meant.is_empty() && configured.iter().any(|bucket| bucket.target.is_called(location)) {
            refuse("the storage is in use: remove it from every `recordUploadPath` first".into())
        } else if earlier.is_empty() {
            refuse("there is no earlier storage, and no node misses such a disk".into())
        } else {
            refuse(format!("name a missing disk, or one of the earlier storages: {}", earlier.join(", ")))
        }
    }

    pub(super) fn add_command_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |recording, _, ForgetDisk(folder)| Some(recording.forget_disk(folder).await));
        router.add(self, async |recording, _, ForgetStorage(storage)| {
            recording.forget_storage(&storage).await;
            Some(true)
        });
    }

    async fn forget_storage_everywhere(&self, identity: &str) {
        let mut others = self.other_holders();
        if let Some(known) = self.archive.buckets.registry().get(identity) {
            let config = self.archive.config();
            let state = self.archive.cluster.state().read();
            others.retain(|node| !state.is_edge(*node) || known.serves(&config, state.scope(*node)));
        }
        self.forget_storage(identity).await;
        let queries = others.into_iter().map(|node| (node, ForgetStorage(identity.to_owned()))).collect();
        query::ask_each_slowly(&self.archive.cluster, queries, FORGET_TIMEOUT).await;
    }

    /// Returns whether any node knew the disk.
    async fn forget_disk_everywhere(&self, folder: &str) -> bool {
        let was_known = self.forget_disk(folder.to_owned()).await;
        let queries = self.other_holders().into_iter().map(|node| (node, ForgetDisk(folder.to_owned()))).collect();
        let responses = query::ask_each_slowly(&self.archive.cluster, queries, FORGET_TIMEOUT).await;
        was_known || responses.parts.iter().any(|part| part.answer)
    }

    fn other_holders(&self) -> Vec<NodeId> {
        let holders = self.archive.nodes(ArchiveScope::Cluster, None).holders;
        holders.iter().skip(1).filter_map(|holder| holder.node).collect()
    }

    async fn forget_disk(&self, folder: String) -> bool {
        let files = self.archive.local.files.clone();
        spawn_blocking(move || files.forget_disk(&folder)).await.unwrap_or(false)
    }

    async fn forget_storage(&self, storage: &str) {
        self.archive.buckets.change_registry(|registry| registry.forget(storage));
        self.archive.buckets.save_registry().await;
        self.archive.local.files.request_survey();
        info!(storage, "an earlier second storage was forgotten");
    }
}
