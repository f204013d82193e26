//! Recording: writes what this node's publishers send into files, and finds those files on all nodes.
//!
//! [`weft_proto::recording`] decides the file contents. This module has the tasks and the disk access. Recorders share
//! one thread, and all file access happens on the blocking pool.
//!
//! | File | Job |
//! |---|---|
//! | `recorders` | Starts and stops a recorder for each publisher of this node, and for each copy |
//! | `copy_placer` | Asks other nodes to record copies of this node's publishers |
//! | `publisher`, `recorder` | Select one publisher's units in the log; cut them |
//! | `writer` | Creates, appends to and closes its files |
//! | `recovery` | Completes the files that a killed node left open |
//! | `held_files`, `transport_file` | Keep the files of downloads open; read MPEG-TS files |
//! | `cleaner` | `recordDeleteAfter` |
//! | `space` | `recordMinFree` and `recordWhenFull` |
//! | `zone` | Finds the true start of a segment whose name is in local time |
//! | `events`, `protection` | Clips on request, with their pre-roll; marks that keep segments from being deleted |
//! | `index`, `search` | Find segments by their names, for one template and for the configuration |
//! | `segment_file` | Reads one segment |
//! | `verify` | Checks one segment |
//! | `store`, `lists` | Serve requests for this node's files |
//! | `storage` | Uploads segments to the second storage, and serves requests for them |
//! | `archive`, `holders` | Query the whole cluster, for the API and for playback; send each request |
//! | `twins` | Shows an original and its copies as one segment in lists |
//! | `paging`, `read_ahead` | Fetch long lists in pages; pipeline downloads |

mod archive;
mod cleaner;
mod copy_placer;
mod events;
mod held_files;
mod holders;
mod index;
mod lists;
pub mod metrics;
mod paging;
mod protection;
mod publisher;
mod read_ahead;
mod recorder;
mod recorders;
mod recovery;
mod search;
mod segment_file;
mod space;
mod storage;
mod store;
#[cfg(test)]
mod tests;
mod transport_file;
mod twins;
mod verify;
mod writer;
mod zone;

pub use self::archive::{Archive, ArchiveError, ArchiveScope, Deletion, Gathered, LocatedSegment};
pub use self::recorders::Recorders;
