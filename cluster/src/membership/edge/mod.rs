//! An edge's state. Performs no I/O.
//!
//! `standing` says whether it holds its identity, and `pacing` when it checks in. `view_progress` says how far it has
//! followed its view, which `saved_view` keeps for starts without an uplink.

pub(super) mod pacing;
pub(super) mod saved_view;
pub(super) mod standing;
pub(super) mod view_progress;
