//! Finds paths and segments in the second storage. Each path has a folder for each day, and a query lists only the days
//! that it needs.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::{ListResult, ObjectMeta};
use parking_lot::Mutex;
use weft_proto::id::PathName;
use weft_proto::recording::StoredSegment;

use super::Bucket;
use crate::files::mark_of;
use crate::holder::{PAGE_TIME, Paged};
use crate::limits::RECORDING_LISTING_LIFETIME;

const LISTINGS_AT_ONCE: usize = 16;

/// A search for paths ends after this many folders, in case the bucket holds much else.
const SEARCHED_FOLDERS_MAX: usize = 100_000;

const DAY_MICROS: i64 = 86_400_000_000;

/// Recent listings by folder, with the time of their request.
#[derive(Default)]
pub(crate) struct ListingCache(Mutex<HashMap<String, (Instant, Arc<FolderListing>)>>);

struct FolderListing {
    /// Sorted.
    folders: Vec<String>,
    /// Oldest first.
    segments: Vec<CatalogEntry>,
}

/// A segment and the attributes of its object.
#[derive(Clone, Debug)]
pub(crate) struct CatalogEntry {
    pub(crate) segment: StoredSegment,
    pub(crate) bytes: u64,
    pub(crate) uploaded_micros: i64,
    pub(crate) is_protected: bool,
}

impl CatalogEntry {
    pub(crate) fn key(&self) -> &str {
        &self.segment.summary.file
    }
}

impl ListingCache {
    /// Forgets the folders above a key, because this node has changed its object.
    pub(crate) fn forget(&self, key: &str) {
        self.0.lock().retain(|folder, _| !key.starts_with(folder.as_str()));
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    fn get(&self, folder: &str) -> Option<Arc<FolderListing>> {
        self.0
            .lock()
            .get(folder)
            .filter(|(at, _)| at.elapsed() < RECORDING_LISTING_LIFETIME)
            .map(|(_, listing)| listing.clone())
    }

    fn insert(&self, folder: &str, requested: Instant, listing: Arc<FolderListing>) {
        let mut listings = self.0.lock();
        listings.retain(|_, (at, _)| at.elapsed() < RECORDING_LISTING_LIFETIME);
        listings.insert(folder.to_owned(), (requested, listing));
    }
}

impl FolderListing {
    fn of(ListResult { common_prefixes, objects, .. }: &ListResult) -> Self {
        let keys: HashSet<&str> = objects.iter().map(|object| object.location.as_ref()).collect();
        let entry = |object: &ObjectMeta| {
            Some(CatalogEntry {
                segment: StoredSegment::parse(object.location.as_ref())?,
                bytes: object.size,
                uploaded_micros: object.last_modified.timestamp_micros(),
                is_protected: keys.contains(mark_of(object.location.as_ref()).as_str()),
            })
        };
        let mut segments: Vec<_> = objects.iter().filter_map(entry).collect();
        segments.sort_by_key(|entry| entry.segment.listed_micros);
        let mut folders: Vec<_> = common_prefixes.iter().map(ToString::to_string).collect();
        folders.sort_unstable();
        Self { folders, segments }
    }
}

impl Bucket {
    /// The paths that have a folder for a day.
    pub(crate) async fn paths(self: &Arc<Self>) -> io::Result<BTreeSet<PathName>> {
        let (mut paths, mut level, mut searched) = (BTreeSet::new(), vec![String::new()], 0);
        while !level.is_empty() && searched < SEARCHED_FOLDERS_MAX {
            searched += level.len();
            let list = |folder: String| async move { self.listing(&folder).await.map(|listing| (folder, listing)) };
            let listings: Vec<_> =
                stream::iter(level).map(list).buffer_unordered(LISTINGS_AT_ONCE).try_collect().await?;
            level = Vec::new();
            for (folder, listing) in listings {
                for below in &listing.folders {
                    match StoredSegment::day_start(below).and(PathName::new(&folder).ok()) {
                        Some(path) => drop(paths.insert(path)),
                        None => level.extend(PathName::new(below).is_ok().then(|| below.clone())),
                    }
                }
            }
        }
        Ok(paths)
    }

    /// Returns about `limit` of a path's segments that start in an interval, or fewer if listing them takes long.
    pub(crate) async fn page(
        self: &Arc<Self>,
        path: &PathName,
        starts: Range<i64>,
        limit: usize,
    ) -> io::Result<Paged<CatalogEntry>> {
        let (begun, days, mut entries) = (Instant::now(), self.listing(path.as_str()).await?, Vec::new());
        for folder in &days.folders {
            let is_wanted = |day: &i64| *day < starts.end && day + DAY_MICROS > starts.start;
            let Some(day) = StoredSegment::day_start(folder).filter(is_wanted) else { continue };
            if !entries.is_empty() && begun.elapsed() > PAGE_TIME {
                return Ok((entries, Some(day)));
            }
            let listing = self.listing(folder).await?;
            for entry in listing.segments.iter().filter(|entry| starts.contains(&entry.segment.listed_micros)) {
                let start = entry.segment.listed_micros;
                let is_later = |last: &CatalogEntry| last.segment.listed_micros < start;
                if entries.len() >= limit && entries.last().is_some_and(is_later) {
                    return Ok((entries, Some(start)));
                }
                entries.push(entry.clone());
            }
        }
        Ok((entries, None))
    }

    /// The segments of a path that start exactly at this time.
    pub(crate) async fn starting_at(self: &Arc<Self>, path: &PathName, micros: i64) -> io::Result<Vec<CatalogEntry>> {
        Ok(self.page(path, micros..micros.saturating_add(1), usize::MAX).await?.0)
    }

    /// Whether a segment's object exists with this length.
    pub(crate) async fn has(self: &Arc<Self>, key: &str, bytes: u64) -> io::Result<bool> {
        let listing = self.listing(key.rsplit_once('/').map_or("", |(folder, _)| folder)).await?;
        Ok(listing.segments.iter().any(|entry| entry.key() == key && entry.bytes == bytes))
    }

    async fn listing(self: &Arc<Self>, folder: &str) -> io::Result<Arc<FolderListing>> {
        if let Some(known) = self.listings.get(folder) {
            return Ok(known);
        }
        let requested = Instant::now();
        let listing = Arc::new(FolderListing::of(&self.list(folder).await?));
        self.listings.insert(folder, requested, listing.clone());
        Ok(listing)
    }
}
