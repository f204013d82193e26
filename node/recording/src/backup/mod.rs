//! Keeps footage in a second place.
//!
//! | File | Job |
//! |---|---|
//! | `copy_placer` | Asks other nodes to record copies of this node's publishers |
//! | `uploader`, `upload` | Schedule the uploads to the second storage; make one file safe there |

mod copy_placer;
mod upload;
mod uploader;

pub(crate) use self::copy_placer::CopyPlacer;
pub(crate) use self::uploader::Uploader;
