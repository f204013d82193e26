//! Keeps footage in a second place.
//!
//! | File | Job |
//! |---|---|
//! | `backlog` | Detects a queue of uploads that does not shrink |
//! | `copy_placer` | Asks other nodes to record copies of this node's publishers |
//! | `installation` | Tells a second storage whose it is |
//! | `repair` | Replaces a damaged file by an intact one |
//! | `uploader`, `upload` | Schedule the uploads to the second storage; make one file safe there |

mod backlog;
mod copy_placer;
mod installation;
mod repair;
mod upload;
mod uploader;

pub(crate) use self::copy_placer::CopyPlacer;
pub(crate) use self::installation::ThisInstallation;
pub use self::repair::RepairOutcome;
pub(crate) use self::uploader::Uploader;
