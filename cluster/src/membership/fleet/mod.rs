//! How edges take part without the Raft log.
//!
//! An edge checks in (`check_in`), and a core node decides whether that box holds the identity (`admission`). The edge
//! then follows its view (`follower`), which core nodes derive (`feed`) from their record of changes (`journal`), and
//! keeps it for starts without an uplink (`saved_view`). `refusals` lists the boxes that were turned away, and `admin` has
//! the administrator's changes.

mod admin;
mod admission;
mod check_in;
mod feed;
mod follower;
mod journal;
mod pacing;
mod refusals;
mod saved_view;

pub use self::admin::FleetError;
pub(super) use self::check_in::EdgeStanding;
pub(super) use self::feed::ViewFeed;
pub use self::feed::{SettingsFuture, SettingsProjector};
pub(super) use self::follower::ViewProgress;
pub(super) use self::journal::ViewJournal;
pub(super) use self::refusals::RefusalBoard;
pub(super) use self::saved_view::SavedView;
