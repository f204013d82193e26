//! The status of a node's cameras, for the API, `weft inspect` and the other nodes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of the subscription that a path gets its camera's events from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CameraEvents {
    /// Whether events can arrive.
    pub state: CameraEventState,
    /// Why they cannot.
    pub error: Option<String>,
    /// When the path last got one since it connected, in RFC 3339.
    pub last_event_time: Option<String>,
    /// Whether the path is recorded all the time, because its events are down.
    pub recording_fallback: bool,
}

/// Whether a camera's events can arrive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum CameraEventState {
    /// The first attempt is under way.
    #[default]
    Starting,
    /// The subscription works.
    Subscribed,
    /// It cannot be made, or cannot be read.
    Failing,
    /// The camera has no event service.
    Unsupported,
}

/// Describes a device for a bug report. It has no address, login or serial number.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DeviceReport {
    /// Lines of text, each with its label.
    pub facts: Vec<(&'static str, String)>,
    /// Why the device cannot be asked.
    pub error: Option<String>,
    /// Why its events cannot be read.
    pub event_error: Option<String>,
}

/// The paths whose events have ever worked, each with the address of its camera at that time.
#[derive(Debug, Default)]
pub struct EventHistory {
    paths: Mutex<BTreeMap<String, String>>,
    has_changed: AtomicBool,
}

/// An entry of an [`EventHistory`], as it is stored and sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WorkingEvents {
    /// The path.
    pub path: String,
    /// The host and port in its `source`.
    pub address: String,
}

impl CameraEventState {
    /// Whether events are known not to arrive.
    pub const fn is_down(self) -> bool {
        matches!(self, Self::Failing | Self::Unsupported)
    }
}

impl EventHistory {
    /// Whether this camera's events have worked for any path. The path inherits that, because it may have been renamed.
    pub fn inherit(&self, entry: &WorkingEvents) -> bool {
        let has_worked = self.contains(entry) || self.paths.lock().values().any(|address| *address == entry.address);
        if has_worked {
            self.add(entry);
        }
        has_worked
    }

    fn contains(&self, entry: &WorkingEvents) -> bool {
        self.paths.lock().get(&entry.path) == Some(&entry.address)
    }

    /// Notes that a path's events have worked with this camera.
    pub fn add(&self, entry: &WorkingEvents) {
        if !self.contains(entry) {
            self.paths.lock().insert(entry.path.clone(), entry.address.clone());
            self.has_changed.store(true, Ordering::Relaxed);
        }
    }

    /// Whether anything has been added since the last call.
    pub fn take_change(&self) -> bool {
        self.has_changed.swap(false, Ordering::Relaxed)
    }

    /// Forgets the paths that no longer exist, and returns the rest.
    pub fn prune(&self, exists: impl Fn(&str) -> bool) -> Vec<WorkingEvents> {
        let mut paths = self.paths.lock();
        paths.retain(|path, _| exists(path));
        paths.iter().map(|(path, address)| WorkingEvents { path: path.clone(), address: address.clone() }).collect()
    }
}
