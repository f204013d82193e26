//! Writing, keeping, finding and serving recordings.
//!
//! Start with [`Recording`], which owns all state and starts the tasks. [`weft_proto::recording`] decides the content
//! of files. Recorders share one thread, and all file access happens on the blocking pool.
//!
//! A module uses only those above it:
//!
//! | Module | Job |
//! |---|---|
//! | [`problems`] | Recording's part of the node's problems, as its status shows it |
//! | `intervals` | Arithmetic on intervals of time |
//! | `peers` | Queries in JSON to other nodes |
//! | `holder` | The interface of a place that has segments |
//! | `files` | Reads and checks one file |
//! | `local` | This node's segments: index, marks, confirmed uploads |
//! | `bucket` | One second storage |
//! | `remote` | Another node |
//! | `write` | Turns a publisher into files |
//! | [`archive`] | All holders as one |
//! | `retention` | The only code that decides to delete |
//! | `backup` | Copies and uploads |
//! | [`evacuation`] | Saves the footage of a node that is retired |
//! | [`status`] | The state of recordings, for users |
//! | `service` | Starts all of these, and answers other nodes |
//! | [`playback`] | The HTTP server |

mod amount;
pub mod archive;
mod backup;
mod bucket;
pub mod evacuation;
mod files;
mod holder;
mod intervals;
pub mod limits;
mod local;
mod metrics;
mod peers;
pub mod playback;
pub mod problems;
mod remote;
mod retention;
mod service;
pub mod status;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod write;

pub use self::amount::Amount;
pub use self::backup::RepairOutcome;
pub use self::bucket::restore_registry;
pub use self::local::{footage_folders, has_footage};
pub use self::retention::PlannedChange;
pub use self::service::{Recording, StorageCommandError};
pub use self::write::BACKLOG_MAX;
