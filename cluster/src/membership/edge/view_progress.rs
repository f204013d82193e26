//! How far an edge has followed and stored its view. Performs no I/O.

use std::time::Duration;

use weft_proto::time::Now;
use weft_proto::wire::view::ViewCursor;

/// How far an edge has followed and stored its view.
#[derive(Debug, Default)]
pub(crate) struct ViewProgress {
    pub(crate) cursor: ViewCursor,
    /// The index at which the current incarnation was granted.
    pub(crate) wanted: u64,
    /// Whether a view has been received or read from the disk.
    pub(crate) is_view: bool,
    /// Selects the voter to ask.
    pub(crate) turn: usize,
    /// The last response named no leader.
    pub(crate) is_in_doubt: bool,
    pub(crate) store_at: Option<Now>,
    pub(crate) has_store_failed: bool,
}

impl ViewProgress {
    /// Whether the view shows the cluster since the last check-in.
    pub(crate) fn is_current(&self) -> bool {
        self.is_view && self.cursor.index >= self.wanted && self.cursor.scope != [0; 16]
    }

    pub(crate) const fn cursor(&self) -> ViewCursor {
        self.cursor
    }

    /// Records the position of a check-in. `before` is the view's index before it was sent. Returns whether the
    /// view can be continued.
    pub(crate) fn checked_in(&mut self, base: u64, index: u64, before: u64) -> bool {
        let is_continued = self.is_view && self.cursor.base == base && before <= index;
        if !is_continued {
            self.cursor = ViewCursor { base, index, scope: [0; 16], ..self.cursor };
        }
        self.wanted = index;
        is_continued
    }

    pub(crate) fn store_within(&mut self, delay: Duration, now: Now) {
        self.store_at = Some(self.store_at.map_or(now.after(delay), |at| at.min(now.after(delay))));
    }
}
