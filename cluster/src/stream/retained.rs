//! Access to retained entries without a cursor, for still images.

use std::sync::Arc;

use weft_proto::media::TrackId;

use super::{Entry, Stream};

impl Stream {
    /// Returns the first entry of the newest group. If it is not retained, asks the publisher for a keyframe.
    pub fn newest_group_start(&self) -> Option<Arc<Entry>> {
        let log = self.log.read();
        let entry = log.entry_point().and_then(|point| log.get(point.index)).cloned();
        if entry.is_none() {
            self.want_keyframe();
        }
        entry
    }

    /// Returns the latest publisher's retained entries of one track, oldest first.
    pub fn retained(&self, track: TrackId) -> Vec<Arc<Entry>> {
        let log = self.log.read();
        let generation = log.get(log.head().saturating_sub(1)).map(|entry| entry.generation);
        let is_wanted = |entry: &&Arc<Entry>| entry.unit.track == track && Some(entry.generation) == generation;
        log.from(0).filter(is_wanted).cloned().collect()
    }
}
