//! The steps in which the start of a pool node differs from that of other nodes.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use tokio::sync::oneshot;
use tracing::debug;
use weft_base::state::DataFolder;
use weft_base::state::files::POOL;
use weft_cluster::membership::{Cluster, MemberExit};
use weft_cluster::ownership::NodeId;
use weft_cluster::{NodeState, Storage};

use super::StartError;

/// How often a starting node checks that it is still a member.
const EXIT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// `weft doctor` recognises a node by a file that it has open in its data folder.
static OPEN_FILE: OnceLock<File> = OnceLock::new();

/// Returns a new identity. The data folder is only for the files with which local commands reach the API.
pub(super) fn node_state(data_folder: &DataFolder, folder: &Path) -> Result<NodeState, StartError> {
    if Storage::has_node(folder) {
        let error = io::Error::other("it belongs to a node that is not a pool node: choose another with `--data`");
        return Err(StartError::data(folder, error));
    }
    match weft_cluster::sys::create_private_folder(folder).and_then(|()| File::create(folder.join(POOL))) {
        Ok(file) => drop(OPEN_FILE.set(file)),
        Err(error) => {
            debug!(%error, "running without a data folder");
            data_folder.discard_writes();
        }
    }
    let id = NodeId::in_pool(uuid::Uuid::new_v4().as_fields().0);
    Ok(NodeState { id, incarnation: 1, epoch_base: 0, cluster: None, founder: false })
}

/// Waits until the node has the whole log. Before that, it would serve with the access rules of an earlier revision.
pub(super) async fn wait_until_up(
    cluster: &Cluster,
    ended: &mut oneshot::Receiver<MemberExit>,
) -> Result<(), StartError> {
    while !cluster.is_up(EXIT_POLL_INTERVAL).await {
        match ended.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => {}
            Ok(exit) => return Err(StartError::Cluster(exit.to_string())),
            Err(_) => return Err(StartError::Cluster("the cluster thread has stopped".into())),
        }
    }
    Ok(())
}
