//! `$MTX_QUERY` for `runOnDemand` and on-demand sources.
//!
//! The node with the first reader claims the path, so it knows the query. After a failover or a move the new owner may
//! have no reader, and asks the other nodes. Queries can contain credentials, so they never enter Raft's log.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use weft_proto::id::PathName;

use super::{HookClient, Hooks};
use crate::uplink::Uplink;

/// The information that hooks need from other nodes.
#[async_trait]
pub trait HookPeers: Send + Sync {
    /// The [`Hooks::local_query`] of any other node.
    async fn reader_query(&self, path: &PathName) -> Option<String>;

    /// Whether this is the one node that runs `runOnInit` for paths without a permanent owner.
    fn is_first_node(&self) -> bool;

    /// The core nodes, if this node is an edge.
    fn uplink(&self) -> Uplink;
}

/// Keeps a reader's query registered until dropped.
#[derive(Debug)]
pub struct ReaderDemand {
    hooks: Arc<Hooks>,
    key: (PathName, u64),
}

/// The queries and users of this node's readers, by path and order of arrival.
#[derive(Default)]
pub(super) struct DemandTable {
    readers: BTreeMap<(PathName, u64), HookClient>,
    arrivals: u64,
}

impl Hooks {
    /// Registers an authorized reader before it subscribes. Keep the result until the fabric has responded.
    #[must_use]
    pub fn demand(self: &Arc<Self>, path: &PathName, query: &str, user: &str) -> Option<ReaderDemand> {
        self.config.load().path(path)?.1.on_demand()?;
        let mut demands = self.demands.lock();
        demands.arrivals += 1;
        let key = (path.clone(), demands.arrivals);
        let reader = HookClient { query: query.to_owned(), user: user.to_owned(), ..HookClient::default() };
        demands.readers.insert(key.clone(), reader);
        Some(ReaderDemand { hooks: self.clone(), key })
    }

    /// The query of this node's newest reader of an on-demand path.
    pub fn local_query(&self, path: &PathName) -> Option<String> {
        self.newest_reader(path).map(|reader| reader.query)
    }

    /// The query of a reader on any node; empty if there is none.
    pub async fn reader_query(&self, path: &PathName) -> String {
        self.demanding_client(path).await.query
    }

    /// Finds a reader on any node. For a reader on another node, only the query is known.
    pub(super) async fn demanding_client(&self, path: &PathName) -> HookClient {
        match (self.newest_reader(path), &self.peers) {
            (None, Some(peers)) => {
                HookClient { query: peers.reader_query(path).await.unwrap_or_default(), ..HookClient::default() }
            }
            (local, _) => local.unwrap_or_default(),
        }
    }

    /// Older readers may be left over from an earlier demand.
    fn newest_reader(&self, path: &PathName) -> Option<HookClient> {
        let demands = self.demands.lock();
        demands.readers.range((path.clone(), 0)..(path.clone(), u64::MAX)).next_back().map(|(_, reader)| reader.clone())
    }
}

impl Drop for ReaderDemand {
    fn drop(&mut self) {
        self.hooks.demands.lock().readers.remove(&self.key);
    }
}
