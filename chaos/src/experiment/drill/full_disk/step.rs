//! The steps on a full disk as files store them, and when each is possible.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// There are few names, so that they are used again. The first two have a camera and an archive at the start.
pub(super) const NAMES: [&str; 4] = ["door", "yard", "gate", "shop/till"];

/// The values of `recordPath`: the first one, another root, and other names below the first root.
pub(super) const LAYOUTS: [&str; 3] = ["disk/video/%path/%s-%f", "disk/moved/%path/%s-%f", "disk/video/%path/%s-%f-hd"];

/// Only the first of these folders exists.
pub(super) const WORKING_STORAGE: &str = "nas";
pub(super) const MISTYPED_STORAGE: &str = "nsa";

pub(super) const FIRST_RETENTION_DAYS: u16 = 30;

/// Within these limits, the disk has space for well over a minute of each camera.
const CAMERAS_MAX: usize = 3;
const PROTECTIONS_MAX: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskTurn {
    #[serde(flatten)]
    pub(super) step: DiskStep,
    /// The change is rolled back a moment later.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) undo: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "kebab-case")]
pub(super) enum DiskStep {
    AddCamera {
        path: String,
        camera: u16,
    },
    RenameCamera {
        path: String,
        to: String,
    },
    DeleteCamera {
        path: String,
    },
    /// `layout` is an index into [`LAYOUTS`].
    RecordPath {
        path: String,
        layout: usize,
    },
    /// Without a path, it changes the defaults.
    Retention {
        path: Option<String>,
        days: u16,
    },
    /// Changes the defaults. A single camera with `stop` could rightly take all space from the others.
    WhenFull {
        policy: FullPolicy,
    },
    Storage {
        path: String,
        storage: Option<String>,
    },
    Forget {
        storage: String,
    },
    /// Protects two clips in one of the oldest segments, and releases one of them.
    Protect,
    PauseDisk,
    Restart {
        kill: bool,
    },
    Wait,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum FullPolicy {
    Stop,
    DeleteOldest,
}

/// The settings that the administrator has made. They say nothing about footage.
pub(crate) struct DiskSetup {
    pub(super) cameras: BTreeMap<String, DiskCamera>,
    pub(super) policy: FullPolicy,
    /// The shortest retention that was ever set. Younger footage cannot have expired.
    pub(super) shortest_days: u16,
    /// The storages that have been named, and not forgotten since.
    storages: BTreeSet<String>,
    protections: usize,
}

pub(super) struct DiskCamera {
    pub(super) number: u16,
    layout: usize,
    storage: Option<String>,
}

impl DiskTurn {
    /// The name of the step, and `undo` if it is undone.
    pub(crate) fn kinds(&self) -> Vec<String> {
        let mut kinds = Vec::from_iter(serde_json::json!(self)["step"].as_str().map(str::to_owned));
        if self.undo {
            kinds.push("undo".into());
        }
        kinds
    }
}

impl DiskStep {
    pub(super) const fn changes_settings(&self) -> bool {
        !matches!(self, Self::Forget { .. } | Self::Protect | Self::PauseDisk | Self::Restart { .. } | Self::Wait)
    }

    /// Whether it disconnects the camera of this path.
    pub(super) fn disconnects(&self, name: &str) -> bool {
        match self {
            Self::RenameCamera { path, .. } | Self::DeleteCamera { path } => path == name,
            Self::Restart { .. } => true,
            _ => false,
        }
    }
}

impl DiskCamera {
    const fn new(number: u16) -> Self {
        Self { number, layout: 0, storage: None }
    }
}

impl DiskSetup {
    pub(crate) fn new() -> Self {
        Self {
            cameras: [(NAMES[0].into(), DiskCamera::new(0)), (NAMES[1].into(), DiskCamera::new(1))].into(),
            policy: FullPolicy::Stop,
            shortest_days: FIRST_RETENTION_DAYS,
            storages: BTreeSet::new(),
            protections: 0,
        }
    }

    pub(crate) fn allows(&self, DiskTurn { step, undo }: &DiskTurn) -> bool {
        if *undo && !step.changes_settings() {
            return false;
        }
        let exists = |path: &String| self.cameras.contains_key(path);
        let is_free = |path: &String| NAMES.contains(&path.as_str()) && !exists(path);
        match step {
            DiskStep::AddCamera { path, camera } => {
                let is_new = self.cameras.values().all(|other| other.number != *camera);
                is_new && is_free(path) && self.cameras.len() < CAMERAS_MAX
            }
            DiskStep::RenameCamera { path, to } => exists(path) && is_free(to),
            DiskStep::DeleteCamera { path } => exists(path) && self.cameras.len() > 1,
            DiskStep::RecordPath { path, layout } => {
                exists(path) && *layout < LAYOUTS.len() && self.cameras[path].layout != *layout
            }
            DiskStep::Retention { path, days } => path.as_ref().is_none_or(exists) && *days > 0,
            DiskStep::WhenFull { policy } => *policy != self.policy,
            DiskStep::Storage { path, storage } => {
                let is_known = matches!(storage.as_deref(), None | Some(WORKING_STORAGE | MISTYPED_STORAGE));
                is_known && exists(path) && self.cameras[path].storage != *storage
            }
            DiskStep::Forget { storage } => {
                let is_in_use = self.cameras.values().any(|camera| camera.storage.as_ref() == Some(storage));
                self.storages.contains(storage) && !is_in_use
            }
            DiskStep::Protect => self.protections < PROTECTIONS_MAX,
            DiskStep::PauseDisk | DiskStep::Restart { .. } | DiskStep::Wait => true,
        }
    }

    pub(crate) fn apply(&mut self, turn: &DiskTurn) {
        // These have happened, even if they are undone.
        match &turn.step {
            DiskStep::Retention { days, .. } => self.shortest_days = self.shortest_days.min(*days),
            DiskStep::Storage { storage, .. } => self.storages.extend(storage.clone()),
            _ => {}
        }
        if turn.undo {
            return;
        }
        match turn.step.clone() {
            DiskStep::AddCamera { path, camera } => _ = self.cameras.insert(path, DiskCamera::new(camera)),
            DiskStep::RenameCamera { path, to } => {
                if let Some(camera) = self.cameras.remove(&path) {
                    self.cameras.insert(to, camera);
                }
            }
            DiskStep::DeleteCamera { path } => _ = self.cameras.remove(&path),
            DiskStep::RecordPath { path, layout } => {
                self.cameras.entry(path).and_modify(|camera| camera.layout = layout);
            }
            DiskStep::Storage { path, storage } => {
                self.cameras.entry(path).and_modify(|camera| camera.storage = storage);
            }
            DiskStep::WhenFull { policy } => self.policy = policy,
            DiskStep::Forget { storage } => _ = self.storages.remove(&storage),
            DiskStep::Protect => self.protections += 1,
            DiskStep::Retention { .. } | DiskStep::PauseDisk | DiskStep::Restart { .. } | DiskStep::Wait => {}
        }
    }
}
