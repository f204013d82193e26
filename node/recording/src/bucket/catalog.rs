//! Finds paths and segments in the second storage. Each path has a folder for each day, and a query lists only the days
//! that it needs.
//!
//! A folder that cannot be listed is skipped. So is one that [belongs to another storage](super::nesting).

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, stream};
use weft_problems::ProblemCode;
use weft_proto::id::PathName;
use weft_proto::recording::StoredSegment;

use super::Bucket;
use super::cache::{CatalogEntry, FolderListing, Freshness};
use crate::holder::{PAGE_TIME, Paged};

const LISTINGS_AT_ONCE: usize = 32;

/// A search for paths ends after this many folders, in case the bucket holds much else.
const SEARCHED_FOLDERS_MAX: usize = 100_000;

/// For the folders above paths, which rarely change.
pub(super) const LAYOUT_FRESHNESS: Freshness = Freshness::Within(Duration::from_secs(600));

const DAY_MICROS: i64 = 86_400_000_000;

impl Bucket {
    /// The paths that have a folder for a day.
    pub(crate) async fn paths(self: &Arc<Self>) -> io::Result<BTreeSet<PathName>> {
        let mut paths = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut level = vec![String::new()];
        while !level.is_empty() && seen.len() < SEARCHED_FOLDERS_MAX {
            seen.extend(level.iter().map(|folder| self.describe_folder(&as_start(folder))));
            let list = |folder: String| async move { (self.listing(&folder, Freshness::RECENT).await, folder) };
            let listings: Vec<_> = stream::iter(level).map(list).buffer_unordered(LISTINGS_AT_ONCE).collect().await;
            self.check_up()?;
            level = Vec::new();
            for (listing, folder) in listings {
                let listing = match listing {
                    Err(_) if !folder.is_empty() => continue,
                    listing => listing?,
                };
                let is_foreign = listing.has_marker
                    && !folder.is_empty()
                    && !self.inner_root(&folder).await.is_ok_and(|root| root.is_own);
                for below in &listing.folders {
                    match StoredSegment::day_start(below).and(PathName::new(&folder).ok()) {
                        Some(path) => {
                            seen.insert(self.describe_folder(&as_start(below)));
                            if !self.is_taken(&path).await? {
                                paths.insert(path);
                            }
                        }
                        None if is_foreign => {}
                        None => level.extend(PathName::new(below).is_ok().then(|| below.clone())),
                    }
                }
            }
        }
        let root = self.describe_folder("");
        let is_gone = |folder: &str| folder.starts_with(&root) && !seen.contains(folder);
        self.shared.problems.resolve_if(ProblemCode::FolderUnreadable, is_gone);
        Ok(paths)
    }

    /// Whether the root has a folder that may lead to a path.
    pub(super) async fn may_have(self: &Arc<Self>, path: &PathName, freshness: Freshness) -> io::Result<bool> {
        let first = path.as_str().split('/').next().unwrap_or_default();
        Ok(self.listing("", freshness).await?.folders.iter().any(|folder| folder == first))
    }

    /// Returns about `limit` of a path's segments that start in an interval, or fewer if listing them takes long.
    pub(crate) async fn page(
        self: &Arc<Self>,
        path: &PathName,
        starts: Range<i64>,
        limit: usize,
        freshness: Freshness,
    ) -> io::Result<Paged<CatalogEntry>> {
        let begun = Instant::now();
        let is_wanted = |(day, _): &(i64, String)| *day < starts.end && day + DAY_MICROS > starts.start;
        let days: Vec<_> = self.days(path, freshness).await?.into_iter().filter(is_wanted).collect();
        let may_skip = freshness != Freshness::Exact && days.len() > 1;
        let list = |(day, folder): (i64, String)| async move { (day, self.listing(&folder, freshness).await) };
        let mut listings = stream::iter(days).map(list).buffered(LISTINGS_AT_ONCE.min(limit));
        let mut entries: Vec<CatalogEntry> = Vec::new();
        while let Some((day, listing)) = listings.next().await {
            if !entries.is_empty() && begun.elapsed() > PAGE_TIME {
                return Ok((entries, Some(day)));
            }
            let listing = match listing {
                Err(_) if may_skip && self.check_up().is_ok() => continue,
                listing => listing?,
            };
            for entry in listing.segments.iter().filter(|entry| starts.contains(&entry.segment.listed_micros)) {
                let start = entry.segment.listed_micros;
                if entries.len() >= limit && entries.last().is_some_and(|last| last.segment.listed_micros < start) {
                    return Ok((entries, Some(start)));
                }
                entries.push(entry.clone());
            }
        }
        Ok((entries, None))
    }

    /// The starts and the folders of a path's days, oldest first.
    pub(crate) async fn days(
        self: &Arc<Self>,
        path: &PathName,
        freshness: Freshness,
    ) -> io::Result<Vec<(i64, String)>> {
        let listing = self.listing(path.as_str(), freshness).await?;
        Ok(listing
            .folders
            .iter()
            .filter_map(|folder| Some((StoredSegment::day_start(folder)?, folder.clone())))
            .collect())
    }

    /// The segments of a path that start exactly at this time, the longest last. It takes one request.
    pub(crate) async fn starting_at(self: &Arc<Self>, path: &PathName, micros: i64) -> io::Result<Vec<CatalogEntry>> {
        let mut entries = FolderListing::of(self.list(&StoredSegment::key_prefix(path, micros)).await?).segments;
        entries.sort_by_key(|entry| entry.bytes);
        Ok(entries)
    }

    pub(super) async fn listing(
        self: &Arc<Self>,
        folder: &str,
        freshness: Freshness,
    ) -> io::Result<Arc<FolderListing>> {
        self.check_up()?;
        if let Some(known) = self.listings.get(folder, freshness) {
            return Ok(known);
        }
        let requested = Instant::now();
        let listing = Arc::new(FolderListing::of(self.list(&as_start(folder)).await?));
        self.listings.insert(folder, requested, freshness, listing.clone());
        Ok(listing)
    }
}

/// The beginning of the keys in a folder.
pub(super) fn as_start(folder: &str) -> String {
    if folder.is_empty() { String::new() } else { format!("{folder}/") }
}
