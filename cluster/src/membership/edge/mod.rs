//! An edge's side of the membership.

pub(super) mod check_in;
pub(super) mod follower;
mod pacing;
pub(super) mod saved_view;
pub(super) mod uplink;
