//! Ends the membership of a node that shuts down.

use crate::membership::member::Member;
use crate::membership::transport::NodeTransport;

impl Member<NodeTransport> {
    /// Announces shutdown to the peers and closes the connections.
    pub async fn leave(&self) {
        self.leave_pool().await;
        if let NodeTransport::Mesh(mesh) = self.transport() {
            mesh.leave().await;
        }
    }
}
