//! Writing, keeping, finding and serving recordings.
//!
//! Start with [`Recording`], which owns all state and starts the tasks. [`weft_proto::recording`] decides the content
//! of files. Recorders share one thread, and all file access happens on the blocking pool.
//!
//! A module uses only those above it:
//!
//! | Module | Job |
//! |---|---|
//! | `holder` | The interface of a place that has segments |
//! | `files` | Reads and checks one file |
//! | `local` | This node's segments: index, marks, confirmed uploads |
//! | `bucket` | One second storage |
//! | `remote` | Another node |
//! | `write` | Turns a publisher into files |
//! | [`archive`] | All holders as one |
//! | `retention` | The only code that decides to delete |
//! | `backup` | Copies and uploads |
//! | `service` | Starts all of these, and answers other nodes |
//! | [`playback`] | The HTTP server |

pub mod archive;
mod backup;
mod bucket;
mod files;
mod holder;
pub mod limits;
mod local;
mod metrics;
pub mod playback;
mod remote;
mod retention;
mod service;
#[cfg(test)]
mod tests;
mod write;

pub use self::service::Recording;
