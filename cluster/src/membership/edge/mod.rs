//! An edge's side of the membership.
//!
//! It checks in (`check_in`, at the intervals of `pacing`), follows its view (`follower`), and keeps that for starts without
//! an uplink (`saved_view`). `uplink` has its tick and chooses its peers.

mod check_in;
mod follower;
mod pacing;
mod saved_view;
mod uplink;

use parking_lot::Mutex;

use self::check_in::EdgeStanding;
use self::follower::ViewProgress;
pub(super) use self::saved_view::SavedView;

/// The state of an edge.
pub(super) struct EdgeRole {
    standing: Mutex<EdgeStanding>,
    view: Mutex<ViewProgress>,
}

impl EdgeRole {
    /// `own_count` is the number of this start in the data folder.
    pub(super) fn new(own_count: u64) -> Self {
        Self { standing: Mutex::new(EdgeStanding::new(own_count)), view: Mutex::default() }
    }
}
