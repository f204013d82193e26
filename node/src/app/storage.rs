//! Opens the data folder when a node starts, and decides where the node keeps its state.
//!
//! | The folder | A standalone node | A member of a cluster |
//! |---|---|---|
//! | has a vital file that cannot be read | Refuses to start | Refuses to start |
//! | has state, and cannot be written | Uses the state, and refuses changes | Refuses to start |
//! | has none, and cannot be written | Runs in memory | Refuses to start |

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use tracing::{info, warn};
use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::state::DataFolder;
use weft_base::state::files::{LOG, LOG_USED};
use weft_base::sys::{account, machine};
use weft_base::unreadable;
use weft_cluster::ownership::NodeId;
use weft_cluster::raft::{Disk, DiskImage, MemoryDisk};
use weft_cluster::{Clock, NodeState, ReadOnlyDisk, Storage};
use weft_config::{Config, LoadSource, Mode};

use super::StartError;

/// A node's identity for this run, and the place of its Raft log.
pub(super) struct NodeStorage {
    pub(super) state: NodeState,
    pub(super) disk: Arc<dyn Disk>,
    /// `None` if the node writes no log.
    pub(super) writer: Option<Storage>,
    /// Set if it should write one, but cannot.
    pub(super) problem: Option<ProblemFinding>,
}

/// Returns the data folder, if all that the node needs from it can be read. Writes nothing.
pub(super) fn find_folder(config: &Config, source: &LoadSource) -> Result<DataFolder, StartError> {
    if source.is_ephemeral {
        info!("this node is ephemeral: it has no data folder, and forgets API changes when it stops");
        return Ok(DataFolder::default());
    }
    let folder = DataFolder::at(&config.data_dir);
    folder.check().map_err(StartError::State)?;
    let path = folder.path().unwrap_or(&config.data_dir).display();
    if folder.has_state() {
        info!("using the data folder {path}");
    } else {
        info!("the data folder {path} is new: it has no users or paths from an earlier run");
    }
    Ok(folder)
}

/// Half of a random UUID has 61 random bits, which is plenty to distinguish 64 nodes.
pub(super) fn draw_node_id() -> NodeId {
    NodeId(uuid::Uuid::new_v4().as_u64_pair().1)
}

/// Locks the folder and records this start in it.
pub(super) async fn open(config: &Config, folder: &DataFolder, clock: Clock) -> Result<NodeStorage, StartError> {
    let wall_micros = u64::try_from(clock.wall().unix_micros()).unwrap_or(0);
    let new_id = draw_node_id();
    let new = NodeState { id: new_id, incarnation: 1, epoch_base: wall_micros, cluster: None, founder: false };
    let Some(path) = folder.path() else { return Ok(NodeStorage::in_memory(new)) };
    if config.mode == Mode::Pool {
        return Ok(NodeStorage::in_memory(super::pool::node_state(folder, path)?));
    }
    if config.mode != Mode::Standalone && machine::is_ephemeral(path) {
        warn!(
            folder = %path.display(),
            "the data folder is not on a volume and is lost with this container: mount a volume, or the node joins \
             its cluster as a new member each time"
        );
    }

    let has_state = folder.has_state();
    let error = match begin(path, new_id, wall_micros).await {
        Ok(storage) => return storage.unless_log_is_lost(path),
        Err(error) if is_unwritable(&error) => error,
        Err(error) => return Err(StartError::data(path, error)),
    };
    let cause = format!("the user {} cannot write the data folder {}: {error}", account::current(), path.display());
    let remedy = unreadable::remedy(path, &error);
    let (storage, effect, remedy) = if has_state {
        let opened = ReadOnlyDisk::open(path, cause.clone(), new_id, wall_micros);
        let (disk, state) = opened.map_err(|error| StartError::data(path, error))?;
        folder.refuse_writes();
        let storage = NodeStorage { disk: Arc::new(disk), ..NodeStorage::in_memory(state) };
        (storage.unless_log_is_lost(path)?, "its settings apply, and changes are refused", remedy)
    } else {
        folder.discard_writes();
        let remedy = format!("name another with --data, do without one with --ephemeral, or {remedy}");
        (NodeStorage::in_memory(new), "API changes are lost when the node stops", remedy)
    };
    // A member that forgets its votes or its incarnation could undo the cluster's decisions.
    if config.mode != Mode::Standalone || storage.state.cluster.is_some() {
        let message = format!("{cause}; a cluster node needs to: {}", unreadable::remedy(path, &error));
        return Err(StartError::State(io::Error::new(error.kind(), message)));
    }
    let node = super::cluster::name(config);
    let cause = format!("{cause}; {effect}");
    let remedy = format!("{remedy}; then restart the node");
    let problem = ProblemFinding::new(ProblemCode::DiskFailed, SubjectKind::Node, node, cause, remedy);
    Ok(NodeStorage { problem: Some(problem), ..storage })
}

async fn begin(path: &Path, new_id: NodeId, wall_micros: u64) -> io::Result<NodeStorage> {
    let storage = Storage::start(path)?;
    match storage.begin(new_id, wall_micros).await {
        Ok(state) => Ok(NodeStorage { state, disk: Arc::new(storage.clone()), writer: Some(storage), problem: None }),
        Err(error) => {
            storage.stop().await;
            Err(error)
        }
    }
}

impl NodeStorage {
    fn in_memory(state: NodeState) -> Self {
        Self { state, disk: Arc::new(MemoryDisk), writer: None, problem: None }
    }

    /// A standalone node's log has its users. A member of a cluster gets other advice, when it rejoins.
    fn unless_log_is_lost(self, folder: &Path) -> Result<Self, StartError> {
        let has_had_log = self.state.cluster.is_none() && folder.join(LOG_USED).exists();
        if has_had_log && self.disk.load().is_ok_and(|image| image == DiskImage::default()) {
            return Err(StartError::State(io::Error::other(format!(
                "{} is missing or empty, and held the users and paths from the API: restore a backup into a new data \
                 folder, or delete this folder to start with the file alone",
                folder.join(LOG).display()
            ))));
        }
        Ok(self)
    }
}

fn is_unwritable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}
