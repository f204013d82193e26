//! Groups RTP payloads into access units by their marker bit.

use crate::limits::OPAQUE_PENDING_BYTES_MAX;
use crate::media::{Payload, Unit};

/// Collects the payloads of an access unit: all with the same timestamp, up to the one with the marker bit.
#[derive(Clone, Debug, Default)]
pub struct PayloadCollector {
    pending: Vec<Payload>,
    bytes: usize,
    pts: i64,
}

impl PayloadCollector {
    /// Adds a payload. Returns the access unit's payloads if this one completes it. Discards an access unit that lost
    /// its end or exceeds the size limit.
    pub fn push(&mut self, unit: &Unit) -> Option<Vec<Payload>> {
        self.bytes += unit.payload.len();
        if self.pts != unit.pts || self.bytes > OPAQUE_PENDING_BYTES_MAX {
            self.pending.clear();
            self.bytes = unit.payload.len();
            self.pts = unit.pts;
        }
        self.pending.push(unit.payload.clone());
        if !unit.marker {
            return None;
        }
        self.bytes = 0;
        Some(core::mem::take(&mut self.pending))
    }
}
