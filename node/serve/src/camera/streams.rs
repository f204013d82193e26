//! The last stream that worked for each ONVIF path. It is saved and shared, in case the camera's ONVIF service dies.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// The streams, by path.
#[derive(Debug, Default)]
pub struct SavedStreams {
    streams: Mutex<BTreeMap<String, SavedStream>>,
    has_changed: AtomicBool,
}

/// A stream as it is stored and sent. The host to dial and the login always come from the path's `source`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedStream {
    /// The path.
    pub path: String,
    /// The host and port in its `source`. The entry is void if they change.
    pub address: String,
    /// The profile that its `source` selects. The entry is void if that changes.
    pub profile: Option<String>,
    /// Whether the stream uses RTSPS.
    pub is_encrypted: bool,
    /// The stream's port.
    pub port: u16,
    /// The path and query of the stream's URL. Empty if that is secret.
    pub target: String,
    /// A target that may hold a password. It is shared, but never stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_target: Option<String>,
}

impl SavedStreams {
    /// Returns a path's stream.
    pub fn get(&self, path: &str) -> Option<SavedStream> {
        self.streams.lock().get(path).cloned()
    }

    /// Replaces a path's stream.
    pub fn add(&self, stream: &SavedStream) {
        let previous = self.streams.lock().insert(stream.path.clone(), stream.clone());
        self.has_changed.fetch_or(previous.as_ref() != Some(stream), Ordering::Relaxed);
    }

    /// Whether any stream has changed since the last call.
    pub fn take_change(&self) -> bool {
        self.has_changed.swap(false, Ordering::Relaxed)
    }

    /// Forgets the paths that no longer exist, and returns the streams of the rest.
    pub fn prune(&self, exists: impl Fn(&str) -> bool) -> Vec<SavedStream> {
        let mut streams = self.streams.lock();
        streams.retain(|path, _| exists(path));
        streams.values().cloned().collect()
    }
}
