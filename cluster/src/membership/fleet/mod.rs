//! A core node's side of the edges.
//!
//! `admission` decides whether a box that checks in holds an edge's identity, and `refusals` lists those that were turned
//! away. `feed` derives each edge's view from the changes in `journal`. `guard` limits the requests of an edge, and
//! `admin` has the administrator's changes.

mod admin;
mod admission;
pub(super) mod feed;
pub(super) mod guard;
mod journal;
mod refusals;

pub use self::admin::FleetError;
pub(super) use self::feed::ViewFeed;
pub use self::feed::{SettingsFuture, SettingsProjector};
pub(super) use self::journal::ViewJournal;
pub(super) use self::refusals::RefusalBoard;
