//! Replaces a node whose data folder went back in time, as after a restore from a disk snapshot.
//!
//! Such a node has forgotten promises that it made as a voter. It never uses its id again, and joins like a node with an
//! empty disk. The leader then removes the former member, which has the same name and address.

use std::io;

use tracing::{error, warn};
use weft_proto::wire::entry::NodeId;

use super::error::BootstrapError;
use super::files::set_cluster_aside;
use super::options::{BootstrapMode, BootstrapOptions};
use crate::state_files::OUTDATED;
use crate::storage::{Storage, remove_if_present};

impl BootstrapOptions {
    /// If a peer has found the data folder outdated, sets its log and keys aside, and takes the id `new_id`. The mark
    /// stays until the node has joined, so that a failed attempt does not leave its footage with a node that admits everybody.
    pub async fn replace_if_outdated(&mut self, new_id: NodeId) -> Result<(), BootstrapError> {
        let Some(storage) = &self.storage else { return Ok(()) };
        if !self.folder.join(OUTDATED).try_exists()? {
            return Ok(());
        }
        // In any other mode, the node would found a cluster of its own.
        if !matches!(self.mode, BootstrapMode::Token(_) | BootstrapMode::Bootstrap { .. }) {
            return Err(BootstrapError::Outdated);
        }
        self.state.id = new_id;
        let aside = set_cluster_aside(storage, &mut self.state).await?;
        warn!("the data folder was outdated: joining as a new member; the former log is in {}", aside.display());
        Ok(())
    }
}

/// Keeps later starts from using the log, even if no peer can tell them.
pub(crate) async fn mark_outdated(storage: &Storage) {
    if let Ok(Err(error)) = storage.replace(OUTDATED, Vec::new()).await {
        error!(%error, "cannot mark the data folder as outdated: empty it before you start this node again");
    }
}

/// Lets the node use its data folder again, once it has joined as a new member or has been told to be on its own.
pub fn accept_outdated(storage: &Storage) -> io::Result<()> {
    remove_if_present(&storage.folder().join(OUTDATED))
}
