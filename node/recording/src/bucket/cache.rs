//! Recent listings of a storage's folders. This node's own uploads are added to them, so that they cost no new listing.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_proto::recording::StoredSegment;

use super::marker::MARKER_KEY;
use crate::files::mark_of;
use crate::limits::RECORDING_LISTING_LIFETIME;
use weft_proto::wire::storage::{ListedObject, RawListing};

/// The age that a listing may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// For changes: the folder is listed now, and one that cannot be listed fails the query.
    Exact,
    Within(Duration),
}

/// A segment and the attributes of its object.
#[derive(Clone, Debug)]
pub(crate) struct CatalogEntry {
    pub(crate) segment: StoredSegment,
    pub(crate) bytes: u64,
    pub(crate) uploaded_micros: i64,
    pub(crate) is_protected: bool,
    /// Its node's clock was behind, so that its date does not tell its age.
    pub(crate) is_misdated: bool,
}

#[derive(Clone)]
pub(super) struct FolderListing {
    /// Sorted.
    pub(super) folders: Vec<String>,
    /// Oldest first.
    pub(super) segments: Vec<CatalogEntry>,
    /// Whether the folder is the root of a storage.
    pub(super) has_marker: bool,
}

#[derive(Default)]
pub(super) struct ListingCache(Mutex<CachedListings>);

#[derive(Default)]
struct CachedListings {
    /// Folders have no trailing slash.
    by_folder: HashMap<String, CachedListing>,
    /// When this node last removed or changed an object.
    changed_at: Option<Instant>,
}

struct CachedListing {
    listing: Arc<FolderListing>,
    requested: Instant,
    lifetime: Duration,
}

impl Freshness {
    pub(crate) const RECENT: Self = Self::Within(RECORDING_LISTING_LIFETIME);

    const fn age_max(self) -> Duration {
        match self {
            Self::Exact => Duration::ZERO,
            Self::Within(age) => age,
        }
    }
}

impl CatalogEntry {
    pub(crate) fn key(&self) -> &str {
        &self.segment.summary.file
    }
}

impl FolderListing {
    pub(super) fn of(RawListing { mut folders, objects }: RawListing) -> Self {
        let keys: HashSet<&str> = objects.iter().map(|object| object.key.as_str()).collect();
        let entry = |object: &ListedObject| {
            Some(CatalogEntry {
                segment: StoredSegment::parse(&object.key)?,
                bytes: object.bytes,
                uploaded_micros: object.modified_micros,
                is_protected: keys.contains(mark_of(&object.key).as_str()),
                is_misdated: keys.contains(misdated_key(&object.key).as_str()),
            })
        };
        let mut segments: Vec<_> = objects.iter().filter_map(entry).collect();
        segments.sort_by_key(|entry| entry.segment.listed_micros);
        folders.sort_unstable();
        let has_marker = keys.iter().any(|key| key.rsplit('/').next() == Some(MARKER_KEY));
        Self { folders, segments, has_marker }
    }
}

impl ListingCache {
    pub(super) fn get(&self, folder: &str, freshness: Freshness) -> Option<Arc<FolderListing>> {
        let mut cache = self.0.lock();
        let cached = cache.by_folder.get_mut(folder).filter(|it| it.requested.elapsed() < freshness.age_max())?;
        cached.lifetime = cached.lifetime.max(freshness.age_max());
        Some(cached.listing.clone())
    }

    pub(super) fn insert(&self, folder: &str, requested: Instant, freshness: Freshness, listing: Arc<FolderListing>) {
        let mut cache = self.0.lock();
        cache.by_folder.retain(|_, cached| cached.requested.elapsed() < cached.lifetime);
        // It may show an object that has been deleted since.
        if cache.changed_at.is_none_or(|at| at < requested) {
            let wanted = cache.by_folder.get(folder).map_or(RECORDING_LISTING_LIFETIME, |cached| cached.lifetime);
            let lifetime = wanted.max(freshness.age_max());
            cache.by_folder.insert(folder.to_owned(), CachedListing { listing, requested, lifetime });
        }
    }

    /// Adds a segment that this node has uploaded.
    pub(super) fn add(&self, entry: &CatalogEntry) {
        let mut cache = self.0.lock();
        for (folder, child) in folders_above(entry.key()) {
            let Some(cached) = cache.by_folder.get_mut(folder) else { continue };
            let FolderListing { folders, segments, .. } = Arc::make_mut(&mut cached.listing);
            if child == entry.key() {
                segments.retain(|known| known.key() != child);
                let at = segments.partition_point(|known| known.segment.listed_micros <= entry.segment.listed_micros);
                segments.insert(at, entry.clone());
            } else if let Err(at) = folders.binary_search_by(|known| known.as_str().cmp(child)) {
                folders.insert(at, child.to_owned());
            }
        }
    }

    pub(super) fn clear(&self) {
        let mut cache = self.0.lock();
        cache.changed_at = Some(Instant::now());
        cache.by_folder.clear();
    }

    /// Forgets the folders above a key, because this node has removed or changed its object.
    pub(super) fn forget(&self, key: &str) {
        let mut cache = self.0.lock();
        cache.changed_at = Some(Instant::now());
        folders_above(key).for_each(|(folder, _)| drop(cache.by_folder.remove(folder)));
    }
}

/// The key of the mark for [`CatalogEntry::is_misdated`].
pub(super) fn misdated_key(key: &str) -> String {
    format!("{key}.misdated")
}

/// The folders above a key up to the root, each with its entry that leads to the key.
fn folders_above(key: &str) -> impl Iterator<Item = (&str, &str)> {
    let parent = |child| (str::rsplit_once(child, '/').map_or("", |(folder, _)| folder), child);
    std::iter::successors(Some(parent(key)), move |(folder, _)| (!folder.is_empty()).then(|| parent(folder)))
}
