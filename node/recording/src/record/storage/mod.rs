//! The second storage: a bucket or a folder to which finished segments are uploaded, and from which any node plays.
//!
//! Nothing is stored about uploads. After a start, a node compares its files with the storage's listing and uploads
//! what is missing. [`weft_proto::recording::StoredSegment`] defines the keys.
//!
//! | File | Job |
//! |---|---|
//! | `connect`, `profile` | Build the client; read AWS's credential files |
//! | `bucket` | Runs its requests on the storage thread, and notices an outage |
//! | `catalog` | Finds paths and segments in recent listings |
//! | `objects`, `outline` | Write and delete one segment; find its fragments |
//! | `requests` | Answers the archive as a node would |
//! | `ledger` | The local files that are finished, being uploaded, or safe |
//! | `uploader`, `upload` | Schedule the files; make one of them safe |
//! | `retention` | `recordUploadDeleteAfter` |

mod bucket;
mod catalog;
mod connect;
mod ledger;
mod objects;
mod outline;
mod profile;
mod requests;
mod retention;
mod upload;
mod uploader;

pub(super) use self::ledger::LEDGER;
pub(super) use self::requests::{ask, is_concerned};
pub(super) use self::upload::confirm_safe;
pub(super) use self::uploader::Uploader;
