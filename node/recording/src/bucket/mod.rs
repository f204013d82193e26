//! The second storage: a bucket or a folder to which finished segments are uploaded, and from which any node plays.
//!
//! [`weft_proto::recording::StoredSegment`] defines the keys.
//!
//! | File | Job |
//! |---|---|
//! | `connect`, `profile` | Build the client; read AWS's credential files |
//! | `responses` | Learns the service's time and versioning from its responses |
//! | `store`, `listing` | The basic operations, on a service or a folder; list one folder |
//! | `relayed`, `gateway`, `intake` | The same for an edge, through a core node; that node's checks; its uploads |
//! | `client` | Runs requests on the storage thread, and notices an outage |
//! | `marker` | Finds out whether the storage belongs to this installation |
//! | `cache`, `catalog` | Keep recent listings; find paths and segments in them |
//! | `objects`, `outline` | Write and delete one segment; find its fragments |
//! | `holder` | Serves the archive |

mod cache;
mod catalog;
mod client;
mod connect;
mod gateway;
mod holder;
mod intake;
mod listing;
mod marker;
mod objects;
mod outline;
mod profile;
mod relayed;
mod responses;
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use weft_config::Config;
use weft_config::upload::UploadTarget;
pub(crate) use weft_proto::wire::storage::Claim;

pub(crate) use self::cache::{CatalogEntry, Freshness};
pub(crate) use self::client::Bucket;
use self::client::StorageThread;
pub(crate) use self::holder::StorageHolder;
use self::intake::UploadIntake;
pub(crate) use self::marker::{Installation, StorageMarker};
pub(crate) use self::objects::{Lookup, found};
use self::outline::OutlineCache;
pub(crate) use self::relayed::CoreAccess;
use crate::problems::{ProblemKind, Problems};

/// The second storages that are in use.
pub(crate) struct Buckets {
    open: Mutex<OpenBuckets>,
    shared: Arc<BucketContext>,
    intake: UploadIntake,
}

#[derive(Default)]
struct OpenBuckets {
    by_target: BTreeMap<UploadTarget, Arc<Bucket>>,
    /// The last configuration that was looked at, and its storages.
    config: Weak<Config>,
    configured: Vec<Arc<Bucket>>,
}

/// State shared by all storages.
struct BucketContext {
    thread: StorageThread,
    outlines: OutlineCache,
    installation: Arc<dyn Installation>,
    problems: Arc<Problems>,
}

impl Buckets {
    pub(crate) fn new(installation: Arc<dyn Installation>, problems: Arc<Problems>) -> Self {
        let shared = BucketContext {
            thread: StorageThread::default(),
            outlines: OutlineCache::default(),
            installation,
            problems,
        };
        Self { open: Mutex::default(), shared: Arc::new(shared), intake: UploadIntake::default() }
    }

    pub(crate) fn of(&self, target: &UploadTarget) -> Arc<Bucket> {
        self.open.lock().get(target, &self.shared)
    }

    /// Returns the storages of all paths and of `pathDefaults`, and forgets the others.
    pub(crate) fn configured(&self, config: &Arc<Config>) -> Vec<Arc<Bucket>> {
        let mut open = self.open.lock();
        if open.config.as_ptr() != Arc::as_ptr(config) {
            let records = config.paths.records().map(|(_, record)| record).chain([&*config.default_record]);
            let targets: BTreeSet<_> = records.filter_map(|record| record.upload()).collect();
            open.by_target.retain(|target, _| targets.contains(target));
            let is_gone = |identity: &str| targets.iter().all(|target| target.identity() != identity);
            self.shared.problems.resolve_if(ProblemKind::Versioned, is_gone);
            open.configured = targets.into_iter().map(|target| open.get(target, &self.shared)).collect();
            open.config = Arc::downgrade(config);
        }
        open.configured.clone()
    }
}

impl OpenBuckets {
    fn get(&mut self, target: &UploadTarget, shared: &Arc<BucketContext>) -> Arc<Bucket> {
        let new = || Arc::new(Bucket::new(target.clone(), shared.clone()));
        self.by_target.entry(target.clone()).or_insert_with(new).clone()
    }
}
