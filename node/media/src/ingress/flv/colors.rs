//! Stores publishers' color metadata (HDR) for readers on the same node. Most of it is also in the bitstream, which
//! reaches every node.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use weft_cluster::stream::StreamKey;
use weft_proto::media::TrackId;

/// The values of each track's metadata packet.
pub type ColorMetadata = Arc<Vec<(TrackId, Bytes)>>;

/// The color metadata of all streams.
#[derive(Debug, Default)]
pub struct ColorRegistry {
    streams: Mutex<HashMap<StreamKey, ColorMetadata>>,
    version: AtomicU64,
}

/// Removes a stream's entry when the publisher drops it.
#[derive(Debug)]
pub(super) struct ColorRegistration {
    colors: Arc<ColorRegistry>,
    key: StreamKey,
    described: ColorMetadata,
}

impl ColorRegistry {
    /// Stores a stream's metadata.
    pub(super) fn keep(self: &Arc<Self>, key: StreamKey, described: Vec<(TrackId, Bytes)>) -> ColorRegistration {
        let described = Arc::new(described);
        self.streams.lock().insert(key, described.clone());
        self.version.fetch_add(1, Ordering::Release);
        ColorRegistration { colors: self.clone(), key, described }
    }

    /// A counter that increases with every insert, so that readers can tell whether their copy is current.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Returns a stream's metadata.
    pub fn of(&self, key: StreamKey) -> Option<ColorMetadata> {
        self.streams.lock().get(&key).cloned()
    }
}

impl Drop for ColorRegistration {
    fn drop(&mut self) {
        let mut streams = self.colors.streams.lock();
        // A later publisher may have replaced the entry.
        if streams.get(&self.key).is_some_and(|known| Arc::ptr_eq(known, &self.described)) {
            streams.remove(&self.key);
        }
    }
}
