//! The steps of a drill, as its files store them.

use serde::{Deserialize, Serialize};

/// There are few names, so that they are used again.
pub(super) const PATHS: [&str; 4] = ["lobby", "yard", "shop/door", "shop/till"];
pub(super) const CORES: [&str; 4] = ["a", "b", "c", "d"];
pub(super) const FOUNDERS: [&str; 3] = ["a", "b", "c"];
pub(super) const POOL: [&str; 2] = ["pool1", "pool2"];
pub(super) const EDGE: &str = "shop";
pub(super) const SCOPES: [&str; 2] = ["shop/*", "shop/door"];
pub(super) const STORAGES: [&str; 3] = ["nas", "cloud", "nas/shop"];
pub(super) const FILE_USERS: [&str; 2] = ["guard", "owner"];
pub(super) const API_USERS: [&str; 2] = ["clerk", "tenant"];

/// A step, and the fault that lasts while it is taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Turn {
    #[serde(flatten)]
    pub(super) step: DrillStep,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) during: Option<DrillFault>,
}

/// A number that a step brings in, such as `camera`, is unique in its drill.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "kebab-case")]
pub(super) enum DrillStep {
    /// A machine that is `used` has run on its own before.
    Grow {
        node: String,
        used: bool,
    },
    /// The lone node and two more machines find each other through `bootstrap`.
    Bootstrap {
        used: bool,
    },
    Drain {
        node: String,
    },
    RemoveNode {
        node: String,
    },
    /// The machine dies with its disks, and another takes its name.
    ReplaceNode {
        node: String,
    },
    Upgrade {
        node: String,
    },
    KillLeader,
    AddEdge,
    /// Starts or stops pool nodes until there are this many.
    ScalePool {
        nodes: usize,
        kill: bool,
    },
    Scope {
        paths: String,
    },
    /// All data folders are lost just after a backup.
    Restore,
    AddCamera {
        path: String,
        camera: u16,
        storage: Option<String>,
    },
    RenameCamera {
        path: String,
        to: String,
    },
    ReplaceCamera {
        path: String,
        camera: u16,
    },
    DisableCamera {
        path: String,
        disabled: bool,
    },
    DeleteCamera {
        path: String,
    },
    Retention {
        path: String,
        short: bool,
    },
    Copies {
        path: String,
        copies: u8,
    },
    /// Sets `readerRewind`, or takes it away.
    Rewind {
        path: String,
        allowed: bool,
    },
    Storage {
        path: String,
        storage: Option<String>,
    },
    Protect {
        path: String,
    },
    Export {
        path: String,
    },
    Replay(ReplayStep),
    /// Posts an event with a label.
    Label {
        path: String,
    },
    AddUser {
        user: String,
        path: String,
    },
    /// Gives the permission, or takes it away.
    Permission {
        user: String,
        right: Right,
        path: String,
    },
    Password {
        user: String,
        password: u16,
    },
    RemoveUser {
        user: String,
    },
    AddLink {
        link: u16,
        user: String,
        right: Right,
        path: String,
    },
    RemoveLink {
        link: u16,
    },
    /// A browser stays logged in.
    SaveLogin {
        token: u16,
        user: String,
    },
    RevokeLogin {
        token: u16,
    },
    /// Deletes a user from the first node's file.
    EditFile {
        user: String,
    },
    /// Imports the present settings with this path deleted, or else added.
    Import {
        path: String,
        camera: u16,
    },
    RollBack {
        changes: usize,
    },
    /// Renames a camera to a name that is taken, which must be refused.
    Mistake {
        path: String,
        to: String,
    },
    /// Sends back what the API shows, and imports an export. Nothing may change.
    RoundTrip,
    /// Changes a camera, and rolls back to the `ETag` from before. Nothing may change.
    Undo {
        path: String,
    },
    Wait,
}

/// A user replays an interval of a path over RTSP. The path may be a former name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReplayStep {
    pub(super) node: String,
    pub(super) user: String,
    pub(super) path: String,
    /// The start and the end, in seconds before the step.
    pub(super) from: u16,
    pub(super) to: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "kebab-case")]
pub(super) enum DrillFault {
    NodeDown { node: String },
    EdgeCutOff,
    SlowDisks,
    FullDisk { node: String },
    PausingDisk { node: String },
    NoSpaceToRecord,
    AbsentStorage,
    CameraOutage { path: String },
    StallingNode { node: String },
    UnwritableRecordings { node: String },
    ClosedRelayPort { node: String },
}

impl DrillFault {
    /// The node that half works, if that is the fault. Cameras must then play and be recorded while it lasts.
    pub(super) fn impaired_node(&self) -> Option<&str> {
        match self {
            Self::StallingNode { node } | Self::UnwritableRecordings { node } | Self::ClosedRelayPort { node } => {
                Some(node)
            }
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Right {
    Read,
    Playback,
}

impl Turn {
    /// The names of the step and of its fault.
    pub(super) fn kinds(&self) -> Vec<String> {
        let value = serde_json::json!(self);
        [&value["step"], &value["during"]["fault"]].iter().filter_map(|kind| kind.as_str()).map(str::to_owned).collect()
    }
}

impl DrillStep {
    /// Whether it concerns nodes, and not the configuration or footage.
    pub(super) const fn is_on_nodes(&self) -> bool {
        matches!(
            self,
            Self::Grow { .. }
                | Self::Bootstrap { .. }
                | Self::Drain { .. }
                | Self::RemoveNode { .. }
                | Self::ReplaceNode { .. }
                | Self::Upgrade { .. }
                | Self::KillLeader
                | Self::AddEdge
                | Self::ScalePool { .. }
                | Self::Restore
        )
    }
}
