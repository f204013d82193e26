//! Whether an edge holds its identity, and when it checks in next. Performs no I/O.

use weft_proto::time::Now;
use weft_proto::wire::check_in::EdgeRefusal;

use super::pacing::CheckInPacing;
use crate::mesh::DialBackoff;

/// Whether an edge holds its identity, as far as it knows.
#[derive(Debug, Default)]
pub(crate) struct EdgeStanding {
    /// The number of this start in the data folder.
    pub(crate) own_count: u64,
    pub(crate) refusal: Option<EdgeRefusal>,
    /// When the holder was last known to run, if this box is a copy.
    pub(crate) holder_seen: Option<Now>,
    pub(crate) admitted: Option<Now>,
    pub(crate) pacing: CheckInPacing,
    pub(crate) backoff: DialBackoff,
    /// The address that responded last.
    pub(crate) preferred: Option<String>,
}

impl EdgeStanding {
    pub(crate) fn new(own_count: u64) -> Self {
        Self { own_count, ..Self::default() }
    }

    /// Makes the next attempt due, because the cause of the failures may be gone.
    pub(crate) fn retry(&mut self) {
        self.pacing = CheckInPacing::default();
    }
}
