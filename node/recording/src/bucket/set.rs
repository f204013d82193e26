//! The second storages that are open: those of the configuration, and earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use tracing::warn;
use weft_base::json;
use weft_base::state::files::STORAGES;
use weft_base::state::{DataFolder, StateFile};
use weft_config::Config;
use weft_config::upload::UploadTarget;
use weft_problems::{ProblemCode, Problems};

use super::client::StorageThread;
use super::intake::UploadIntake;
use super::outline::OutlineCache;
use super::registry::configured_targets;
use super::{Bucket, Claim, Installation, StorageRegistry};
use crate::local::LocalFiles;

pub(crate) struct Buckets {
    open: Mutex<OpenBuckets>,
    pub(super) shared: Arc<BucketContext>,
    pub(super) intake: UploadIntake,
    file: StateFile<StorageRegistry>,
    /// The content of the file. Locked while that is written.
    saved: Mutex<Arc<StorageRegistry>>,
    /// The storages that are down on all core nodes before this one.
    pub(super) left_to_us: Mutex<BTreeSet<String>>,
}

struct OpenBuckets {
    by_target: BTreeMap<UploadTarget, Arc<Bucket>>,
    /// The last configuration that was registered, and its storages.
    config: Arc<Config>,
    configured: Vec<Arc<Bucket>>,
    /// The other storages that may have footage.
    earlier: Vec<Arc<Bucket>>,
}

/// State shared by all storages.
pub(super) struct BucketContext {
    pub(super) thread: StorageThread,
    pub(super) outlines: OutlineCache,
    pub(super) installation: Arc<dyn Installation>,
    pub(super) files: Arc<LocalFiles>,
    pub(super) problems: Arc<Problems>,
    /// Changed only while the open storages are locked.
    pub(super) registry: ArcSwap<StorageRegistry>,
}

impl Buckets {
    /// Reads the registry. Blocks.
    pub(crate) fn load(installation: Arc<dyn Installation>, files: Arc<LocalFiles>) -> Self {
        let file = StateFile::<StorageRegistry>::new(&files.data_folder, STORAGES);
        let stored = Arc::new(file.load().unwrap_or_default());
        let config = files.config.load_full();
        let shared = Arc::new(BucketContext {
            thread: StorageThread::default(),
            outlines: OutlineCache::default(),
            installation,
            problems: files.problems.clone(),
            files,
            registry: ArcSwap::new(stored.clone()),
        });
        let mut open = OpenBuckets {
            by_target: BTreeMap::new(),
            config: config.clone(),
            configured: Vec::new(),
            earlier: Vec::new(),
        };
        open.update(&shared, |registry| registry.follow(&config));
        Self {
            open: Mutex::new(open),
            shared,
            intake: UploadIntake::default(),
            file,
            saved: Mutex::new(stored),
            left_to_us: Mutex::default(),
        }
    }

    pub(crate) fn of(&self, target: &UploadTarget) -> Arc<Bucket> {
        self.open.lock().get(target, &self.shared)
    }

    /// The storages of all paths and of `pathDefaults`.
    pub(crate) fn configured(&self) -> Vec<Arc<Bucket>> {
        self.current().configured.clone()
    }

    /// The storages whose footage is listed and expires: the configured ones, and then the earlier ones.
    pub(crate) fn searched(&self) -> Vec<Arc<Bucket>> {
        let open = self.current();
        [&open.configured[..], &open.earlier].concat()
    }

    /// Makes the latest uploads of other nodes visible at once.
    pub(crate) fn forget_listings(&self) {
        for bucket in self.searched() {
            bucket.listings.clear();
        }
    }

    /// Finds a configured or remembered storage.
    pub(crate) fn find(&self, identity: &str) -> Option<Arc<Bucket>> {
        let mut open = self.current();
        let configured = open.configured.iter().find(|bucket| bucket.target.identity() == identity).cloned();
        configured.or_else(|| Some(open.get(&self.shared.registry.load().get(identity)?.target, &self.shared)))
    }

    pub(crate) fn registry(&self) -> Arc<StorageRegistry> {
        let _open = self.current();
        self.shared.registry.load_full()
    }

    pub(crate) fn change_registry(&self, change: impl FnOnce(&mut StorageRegistry)) {
        self.current().update(&self.shared, change);
    }

    /// Registers the storages that have been reached since the last call.
    pub(super) fn register_reached(&self) {
        let mut open = self.current();
        if !open.newly_reached(&self.shared).is_empty() {
            open.update(&self.shared, |_| {});
        }
    }

    /// Forgets an earlier storage that is down while a configured one has its marker. It has only got a new address.
    pub(super) fn forget_moved(&self) {
        let mut open = self.current();
        let marker = |bucket: &Bucket| {
            self.shared.files.memory.read(|known| known.markers.get(&bucket.target.identity()).cloned())
        };
        let has_successor =
            |id| open.configured.iter().any(|new| new.check_up().is_ok() && marker(new).as_ref() == Some(&id));
        let moved = open.earlier.iter().find(|old| old.check_up().is_err() && marker(old).is_some_and(has_successor));
        if let Some(storage) = moved.map(|bucket| bucket.target.identity()) {
            warn!(
                storage,
                "an earlier second storage is forgotten, because it is gone and a configured one has its marker"
            );
            open.update(&self.shared, |registry| registry.forget(&storage));
        }
    }

    pub(super) fn is_saved(&self) -> bool {
        self.saved.try_lock().is_some_and(|saved| Arc::ptr_eq(&saved, &self.shared.registry.load()))
    }

    /// Writes the registry to the data folder. Blocks.
    pub(super) fn save(&self) {
        let mut saved = self.saved.lock();
        let registry = self.registry();
        if self.file.save(&registry) {
            *saved = registry;
        }
    }

    /// Locks the open storages, and adapts them to the present configuration.
    fn current(&self) -> MutexGuard<'_, OpenBuckets> {
        let mut open = self.open.lock();
        let config = self.shared.files.config.load_full();
        if !Arc::ptr_eq(&open.config, &config) {
            open.config = config.clone();
            open.update(&self.shared, |registry| registry.follow(&config));
        }
        open
    }
}

impl OpenBuckets {
    fn get(&mut self, target: &UploadTarget, shared: &Arc<BucketContext>) -> Arc<Bucket> {
        let new = || Arc::new(Bucket::new(target.clone(), shared.clone()));
        self.by_target.entry(target.clone()).or_insert_with(new).clone()
    }

    /// Changes the registry, and closes the storages that are no longer searched.
    fn update(&mut self, shared: &Arc<BucketContext>, change: impl FnOnce(&mut StorageRegistry)) {
        let before = shared.registry.load_full();
        let mut registry = StorageRegistry::clone(&before);
        for identity in self.newly_reached(shared) {
            registry.0.entry(identity).and_modify(|known| known.was_reached = true);
        }
        change(&mut registry);
        let config = self.config.clone();
        let configured = configured_targets(&config);
        let identities: BTreeSet<_> = configured.iter().map(|target| target.identity()).collect();

        let earlier =
            registry.remembered().filter(|(identity, known)| known.was_reached && !identities.contains(*identity));
        let earlier: BTreeSet<_> = earlier.map(|(_, known)| &known.target).collect();
        // An earlier storage that was never reached is open only if a backlog has asked for it.
        let is_awaited = |target: &UploadTarget| {
            registry.get(&target.identity()).is_some_and(|known| known.target == *target)
                && self.configured.iter().all(|bucket| bucket.target != *target)
        };
        self.by_target
            .retain(|target, _| configured.contains(target) || earlier.contains(target) || is_awaited(target));
        self.configured = configured.into_iter().map(|target| self.get(target, shared)).collect();
        self.earlier = earlier.into_iter().map(|target| self.get(target, shared)).collect();
        shared.problems.resolve_if(ProblemCode::StorageVersioned, |identity| registry.get(identity).is_none());
        if registry != *before {
            shared.registry.store(Arc::new(registry));
        }
    }

    fn newly_reached(&self, shared: &BucketContext) -> Vec<String> {
        let registry = shared.registry.load();
        let reached =
            self.by_target.values().filter(|bucket| bucket.last_claim().is_some_and(|it| it != Claim::Foreign));
        let identities = reached.map(|bucket| bucket.target.identity());
        identities.filter(|identity| registry.get(identity).is_some_and(|known| !known.was_reached)).collect()
    }
}

/// Writes the registry of second storages from a backup into a data folder. Blocks.
pub fn restore_registry(registry: &[u8], folder: &DataFolder) -> io::Result<()> {
    StateFile::new(folder, STORAGES).write(&json::parse::<StorageRegistry>(registry)?)
}
