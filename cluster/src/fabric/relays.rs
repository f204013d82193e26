//! The fabric's side of relays: attaching and closing them, and requests to other nodes over their connections.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use weft_proto::id::PathName;

use super::Fabric;
use crate::ownership::NodeId;
use crate::relay::{PayloadResponder, Relays, RequestHandler, TailResponder};

impl Fabric {
    /// Enables relaying paths from other nodes.
    pub fn set_relays(&self, relays: &Relays) {
        relays.set_registry(&self.inner.registry);
        relays.add_answers(Arc::new(PayloadResponder(Arc::downgrade(&self.inner.registry))));
        relays.add_answers(Arc::new(TailResponder::new(relays, Arc::downgrade(&self.inner.registry))));
        // Only set once, at startup.
        let _ = self.inner.relays.set(relays.clone());
        let _ = self.inner.directory.relays.set(Box::new(relays.clone()));
    }

    fn relays(&self) -> Option<&Relays> {
        self.inner.relays.get()
    }

    /// Notifies relay parents and children that this node is leaving. Call after [`Self::shut_down`].
    pub async fn close_relays(&self) {
        if let Some(relays) = self.inner.relays.get() {
            relays.close().await;
        }
    }

    /// Whether another node owns the path, so that this node can only relay it.
    pub fn is_owned_elsewhere(&self, path: &PathName) -> bool {
        self.inner.directory.is_elsewhere(path)
    }

    /// Whether this node is part of a cluster.
    pub fn is_clustered(&self) -> bool {
        self.inner.directory.is_clustered()
    }

    /// Whether the cluster has a node of release 0.5.0.
    pub fn has_older_node(&self) -> bool {
        !self.inner.directory.ownership.carries_messages()
    }

    /// Returns the number of nodes that this node relays a path to.
    #[cfg(test)]
    pub(crate) fn relays_of(&self, path: &PathName) -> usize {
        self.inner.registry.children_of(path).len()
    }

    /// Adds a handler for requests from other nodes. Handlers that were added earlier take precedence.
    pub fn set_answers(&self, answers: Arc<dyn RequestHandler>) {
        if let Some(relays) = self.relays() {
            relays.add_answers(answers);
        }
    }

    /// Returns the other nodes that may hold data of a path, starting with its relay parent. Empty on a standalone
    /// node.
    pub fn others(&self, path: &PathName) -> Vec<NodeId> {
        self.relays().map_or_else(Vec::new, |relays| relays.others(path))
    }

    /// Returns the owner of a path. `None` if it has none, or the node has no relays.
    pub fn owner(&self, path: &PathName) -> Option<NodeId> {
        self.relays()?.owner(path)
    }

    /// Sends a request to another node's [`RequestHandler`]. Returns `None` if it has no response, the response exceeds
    /// `bytes_max`, or the timeout `within` expires.
    pub async fn ask(&self, node: NodeId, question: Vec<u8>, within: Duration, bytes_max: usize) -> Option<Bytes> {
        self.relays()?.ask(node, question, within, bytes_max).await
    }

    /// Like [`Self::ask`], for a response that is wanted however slow the link is. It fails after `stall` without progress.
    pub async fn transfer(&self, node: NodeId, question: Vec<u8>, stall: Duration, bytes_max: usize) -> Option<Bytes> {
        self.relays()?.transfer(node, question, stall, bytes_max).await
    }
}
