//! The fabric's side of relays: attaching and closing them, and requests to other nodes over their connections.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use weft_proto::id::PathName;

use super::Fabric;
use crate::ownership::NodeId;
use crate::relay::{Relays, RequestHandler};

impl Fabric {
    /// Paths of other nodes are brought here from now on.
    pub fn set_relays(&self, relays: &Relays) {
        relays.set_registry(&self.inner.registry);
        // Set once, at the start.
        let _ = self.inner.relays.set(relays.clone());
        let _ = self.inner.directory.relays.set(Box::new(relays.clone()));
    }

    fn relays(&self) -> Option<&Relays> {
        self.inner.relays.get()
    }

    /// Tells the nodes that take paths from here, and those that paths come from, that this one goes. Behind [`Self::shut_down`].
    pub async fn close_relays(&self) {
        if let Some(relays) = self.inner.relays.get() {
            relays.close().await;
        }
    }

    /// How many other nodes take a path from here.
    pub fn relays_of(&self, path: &PathName) -> usize {
        self.inner.registry.children_of(path).len()
    }

    /// What other nodes ask is answered there, unless a handler that was set before has an answer.
    pub fn set_answers(&self, answers: Arc<dyn RequestHandler>) {
        if let Some(relays) = self.relays() {
            relays.add_answers(answers);
        }
    }

    /// The other nodes that may have something of a path, first the one that it comes from. None for a node that is alone.
    pub fn others(&self, path: &PathName) -> Vec<NodeId> {
        self.relays().map_or_else(Vec::new, |relays| relays.others(path))
    }

    /// Asks another node what its [`RequestHandler`] may know: `None` when it does not, says more than `bytes_max`, or
    /// has not answered `within` that time.
    pub async fn ask(&self, node: NodeId, question: Vec<u8>, within: Duration, bytes_max: usize) -> Option<Bytes> {
        self.relays()?.ask(node, question, within, bytes_max).await
    }
}
