//! The state of recordings, as users see it: for each path, each disk and each second storage.
//!
//! | File | Job |
//! |---|---|
//! | `inventory` | Counts the files on this node's disks, and the objects in a storage |
//! | `cached` | Counts again only as often as that is cheap |
//! | `report` | Builds this node's report, and merges those of all |
//! | `warnings` | Turns the forecast of each disk into problems |

mod cached;
mod inventory;
mod report;
mod warnings;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub(crate) use self::report::StatusReporter;
use crate::amount::Amount;
use crate::problems::RecordingProblem;
pub use crate::retention::DiskStatus;

/// The state of all recordings.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RecordingStatus {
    /// The paths that are recorded or have footage.
    pub paths: Vec<PathFootage>,
    /// The disks that have recordings or are to get some.
    pub disks: Vec<DiskStatus>,
    /// The second storages.
    pub storages: Vec<StorageStatus>,
    /// The most urgent come first.
    pub problems: Vec<RecordingProblem>,
    /// The nodes that did not answer, or are still counting their files.
    pub missing_nodes: Vec<String>,
}

/// Whether a path is being recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct RecorderStatus {
    /// `recording`; `armed` for the next event; `stopped` although it has a publisher; `waiting` for a publisher; `unknown`
    /// while its node does not answer; `off`; or `unconfigured`.
    pub state: String,
    /// Why it is not being recorded.
    pub reason: Option<String>,
    /// When it stopped.
    #[schema(format = DateTime)]
    pub since: Option<String>,
}

/// The recordings of one path.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PathFootage {
    /// The path.
    pub name: String,
    /// Its recorder.
    #[serde(flatten)]
    pub recorder: RecorderStatus,
    /// The node that has its publisher.
    pub node: Option<String>,
    /// The start of its oldest segment in any place.
    #[schema(format = DateTime)]
    pub oldest: Option<String>,
    /// If it has no entry of its own: when the last of its unprotected footage on the disks expires. Null if that is never.
    #[schema(format = DateTime)]
    pub expires: Option<String>,
    /// How long its new recordings stay on the disks; 0 is for ever. Null if it is not configured.
    pub retention_seconds: Option<u64>,
    /// On the disks of all nodes.
    pub local: Amount,
    /// In second storages; null while they have not been counted.
    pub stored: Option<Amount>,
    /// The files that await their upload.
    pub upload_backlog: Amount,
    /// The copies that should be recorded now, but are not.
    pub missing_copies: u32,
    /// What only an earlier retention or a doubtful clock keeps from being deleted.
    pub held: Amount,
}

/// A second storage, as the node that answers sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct StorageStatus {
    /// Its `recordUploadPath`, without the parameters for access.
    pub location: String,
    /// `ok`, `down`, or `foreign` if it belongs to another installation.
    pub state: String,
    /// No path names it any more. Its footage is listed and expires until it is forgotten.
    pub earlier: bool,
    /// Why it is down.
    pub error: Option<String>,
    /// Its segments; null while they have not been counted.
    pub stored: Option<Amount>,
}
