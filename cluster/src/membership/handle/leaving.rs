//! Preparing a node for shutdown: draining it and handing over its paths.

use std::time::Duration;

use super::cluster::Cluster;
use crate::fitness::Task;
use crate::ownership::{Entry, EntryResponse};
use crate::raft::ProposeError;

impl Cluster {
    /// Sets whether this node is drained. A drained node accepts no publishers, is assigned no paths and is not used as
    /// a relay.
    pub async fn set_drained(&self, drained: bool, within: Duration) -> Result<(u64, EntryResponse), ProposeError> {
        let asked = self.ask(move |member| async move {
            let entry = Entry::Drain { node: member.id(), incarnation: member.incarnation(), drained };
            member.consensus().propose(entry, within).await
        });
        asked.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Transfers leadership if this node is the leader and another can take over. Returns true once this node is not
    /// the leader.
    pub async fn resign(&self) -> bool {
        self.ask(|member| async move { member.resign().await }).await.unwrap_or(true)
    }

    /// Promotes the standbys on other nodes for this node's paths and returns their number. They continue from their
    /// latest random access points.
    pub async fn hand_to_standbys(&self, within: Duration) -> Result<usize, ProposeError> {
        let entries: Vec<Entry> = {
            let state = self.state.read();
            let owned = state.paths().owned_by(self.id);
            let waits = owned.filter_map(|(path, ownership)| {
                let standby = ownership
                    .standbys
                    .iter()
                    .find(|standby| self.fitness().is_fit(&state, standby.claim.node, Task::Own))?;
                Some(Entry::Promote { path: path.clone(), epoch: ownership.epoch, id: standby.claim })
            });
            waits.collect()
        };
        let count = entries.len();
        for entry in entries {
            self.propose(entry, within).await?;
        }
        Ok(count)
    }
}
