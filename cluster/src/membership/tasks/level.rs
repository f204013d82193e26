//! Holds changes back until the cluster has reached the lowest protocol level that this program supports.

use std::time::Duration;

use tokio::time::timeout;

use crate::membership::member::Member;
use crate::mesh::Transport;
use crate::raft::ProposeError;

/// Why the cluster takes no changes yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LevelError {
    /// This member has not come up since the upgrade.
    #[error(
        "{0} last ran a release before 0.5.0, and holds the cluster's protocol level down: try again once it is \
         upgraded and up, or remove it with `weft cluster remove`"
    )]
    HeldDown(String),
    /// No leader has raised the level.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl<T: Transport> Member<T> {
    /// Waits until the leader has raised the level. That takes one tick, unless a member holds it down.
    pub(crate) async fn wait_for_level(&self, within: Duration) -> Result<(), LevelError> {
        let state = self.consensus().state();
        if state.read().has_supported_level() {
            return Ok(());
        }
        // A log that is still being replayed would show members at their earlier levels.
        self.consensus().catch_up(within).await?;
        loop {
            // Read the index before checking, so that any later entry ends the wait.
            let seen = state.applied();
            if state.read().has_supported_level() {
                return Ok(());
            }
            // This node's own record is about to be updated.
            let own_name = &self.shared.facts.name;
            if let Some(absent) = state.read().holding_level_down().find(|facts| facts.name != *own_name) {
                return Err(LevelError::HeldDown(absent.name.clone()));
            }
            timeout(within, state.wait_for_change(seen)).await.map_err(|_| ProposeError::NoQuorum)?;
        }
    }
}
