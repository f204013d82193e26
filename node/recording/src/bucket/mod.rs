//! The second storage: a bucket or a folder to which finished segments are uploaded, and from which any node plays.
//!
//! [`weft_proto::recording::StoredSegment`] defines the keys.
//!
//! | File | Job |
//! |---|---|
//! | `set`, `registry`, `exchange` | The open storages; the present and earlier ones; share that list with other nodes |
//! | `connect`, `profile` | Build the client; read AWS's credential files |
//! | `responses` | Learns the service's time and versioning from its responses |
//! | `store`, `listing` | The basic operations, on a service or a folder; list one folder |
//! | `relayed`, `gateway`, `intake` | The same for an edge, through a core node; that node's checks; its uploads |
//! | `client` | Runs requests on the storage thread, and notices an outage |
//! | `marker` | Finds out whether the storage belongs to this installation |
//! | `trial` | Tries a storage before it is configured |
//! | `nesting` | Tells apart two storages of which one lies inside the other |
//! | `cache`, `catalog` | Keep recent listings; find paths and segments in them |
//! | `objects`, `outline` | Write and delete one segment; find its fragments |
//! | `holder` | Serves the archive |

mod cache;
mod catalog;
mod client;
mod connect;
mod exchange;
mod gateway;
mod holder;
mod intake;
mod listing;
mod marker;
mod messages;
mod nesting;
mod objects;
mod outline;
mod profile;
mod registry;
mod relayed;
mod responses;
mod set;
mod store;
mod trial;

pub(crate) use weft_proto::wire::storage::Claim;

pub(crate) use self::cache::{CatalogEntry, Freshness};
pub(crate) use self::client::Bucket;
pub(crate) use self::holder::StorageHolder;
pub(crate) use self::marker::{Installation, StorageMarker};
pub(crate) use self::objects::{Lookup, found};
pub(crate) use self::registry::StorageRegistry;
pub(crate) use self::relayed::CoreAccess;
use self::set::BucketContext;
pub(crate) use self::set::Buckets;
pub use self::set::restore_registry;
