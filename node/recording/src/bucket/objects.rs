//! Finds, writes and deletes the objects of one segment: its file, its outline, its messages and its marks.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::time::timeout;
use weft_base::clock::unix_micros;
use weft_cluster::task::spawn_blocking;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::recording::{RecordingFormat, StoredSegment, is_copy};

use super::cache::{CatalogEntry, Freshness, misdated_key};
use super::client::{Bucket, SHORT_TIMEOUT};
use super::messages::{self, messages_key};
use super::outline::{self, outline_key};
use super::store::ObjectContent;
use crate::files::{SegmentReader, mark_of};
use crate::local::LocalSegment;

/// After a start, the files of a day are looked up in one listing of this age.
const RECHECK_FRESHNESS: Freshness = Freshness::Within(Duration::from_secs(30));

/// The result of looking up a file in the storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// It has just been written, so it can only be there under its present key.
    New,
    /// It was there before this process, like the other files of its day.
    Confirmed,
    Unknown,
}

impl Bucket {
    /// Returns the length of a local file's object. A file that has been cut short since its upload has another key.
    pub(crate) async fn stored_bytes(
        self: &Arc<Self>,
        local: &LocalSegment,
        lookup: Lookup,
    ) -> io::Result<Option<u64>> {
        self.claim().await?;
        if lookup == Lookup::Confirmed
            && let Some((day, _)) = local.key.rsplit_once('/')
            && let Ok(listing) = self.listing(day, RECHECK_FRESHNESS).await
            && let from = listing.segments.partition_point(|entry| entry.segment.listed_micros < local.listed_micros)
            && let Some(entry) = listing.segments.get(from).filter(|entry| entry.key() == local.key)
        {
            return Ok(Some(entry.bytes));
        }
        let exact = self.length(&local.key).await?;
        if exact.is_some() || lookup == Lookup::New {
            return Ok(exact);
        }
        Ok(self.objects_of(local).await?.last().map(|entry| entry.bytes))
    }

    /// The objects that were made from a local file, the longest last.
    pub(crate) async fn objects_of(self: &Arc<Self>, local: &LocalSegment) -> io::Result<Vec<CatalogEntry>> {
        let own = &local.summary;
        let mut entries = self.starting_at(&local.path, local.listed_micros).await?;
        entries.retain(|entry| {
            let stored = &entry.segment.summary;
            let has_same_content = (stored.link, stored.tracks_checksum) == (own.link, own.tracks_checksum);
            (has_same_content || own.duration_micros == 0 || stored.duration_micros == 0)
                && is_copy(&stored.file) == is_copy(&own.file)
                && RecordingFormat::of_name(&stored.file) == RecordingFormat::of_name(&own.file)
        });
        Ok(entries)
    }

    /// Uploads a file. The segment comes last, so that it is never listed without its outline or its marks.
    pub(crate) async fn upload(self: &Arc<Self>, local: &LocalSegment, is_misdated: bool) -> io::Result<()> {
        let LocalSegment { key, bytes, is_protected, .. } = local;
        let name = local.summary.file.clone();
        let read = move || {
            let outline = outline::scan(&mut SegmentReader::open(&name)?).ok();
            File::open(&name).map(|file| (file, outline.map(|outline| outline.to_bytes())))
        };
        let (file, outline) = spawn_blocking(read).await??;
        if let Some(outline) = outline {
            self.put(&outline_key(key), outline.len() as u64, outline.into()).await?;
        }
        if messages::is_expected(key) {
            let name = local.summary.file.clone();
            if let Some(joined) = spawn_blocking(move || messages::collect(&name)).await? {
                self.put(&messages_key(key), joined.len() as u64, joined.into()).await?;
            }
        }
        for mark in [is_protected.then(|| mark_of(key)), is_misdated.then(|| misdated_key(key))].into_iter().flatten() {
            self.put_small(&mark, Vec::new()).await?;
        }
        self.put(key, *bytes, ObjectContent::File(file)).await?;
        self.forget_outline(key);
        if let Some(segment) = StoredSegment::parse(key) {
            let uploaded_micros = unix_micros(SystemTime::now());
            let entry =
                CatalogEntry { segment, bytes: *bytes, uploaded_micros, is_protected: *is_protected, is_misdated };
            self.listings.add(&entry);
        }
        Ok(())
    }

    pub(crate) async fn set_protected(self: &Arc<Self>, key: &str, is_protected: bool) -> io::Result<()> {
        let mark = mark_of(key);
        let changed = if is_protected { self.put_small(&mark, Vec::new()).await } else { self.delete(&mark).await };
        self.listings.forget(key);
        changed
    }

    /// Deletes the outline first, so that an interruption leaves nothing behind that no listing shows.
    pub(crate) async fn delete_segment(self: &Arc<Self>, key: &str, is_misdated: bool) -> io::Result<()> {
        let delete = async {
            self.delete(&outline_key(key)).await?;
            if messages::is_expected(key) {
                self.delete(&messages_key(key)).await?;
            }
            if is_misdated {
                self.delete(&misdated_key(key)).await?;
            }
            self.delete(key).await
        };
        let deleted = delete.await;
        self.listings.forget(key);
        self.report_versioning();
        deleted
    }

    /// Deletes a segment unless it has been protected since it was listed, which may be minutes ago in a long round.
    pub(crate) async fn delete_unprotected(self: &Arc<Self>, entry: &CatalogEntry) -> io::Result<bool> {
        if self.length(&mark_of(entry.key())).await?.is_some() {
            return Ok(false);
        }
        self.delete_segment(entry.key(), entry.is_misdated).await.map(|()| true)
    }

    /// Reads an object that holds no media.
    pub(crate) async fn get_small(self: &Arc<Self>, key: &str) -> io::Result<Bytes> {
        let key = key.to_owned();
        self.call(|store| async move { store.get_small(&key).await }).await
    }

    /// Writes an object that holds no media.
    pub(crate) async fn put_small(self: &Arc<Self>, key: &str, bytes: Vec<u8>) -> io::Result<()> {
        let (key, length) = (key.to_owned(), bytes.len() as u64);
        self.call(move |store| async move { timeout(SHORT_TIMEOUT, store.put(&key, length, bytes.into())).await? })
            .await
    }

    /// Returns `None` if there is no such object.
    pub(super) async fn length(self: &Arc<Self>, key: &str) -> io::Result<Option<u64>> {
        let key = key.to_owned();
        found(self.call(|store| async move { timeout(SHORT_TIMEOUT, store.length(&key)).await? }).await)
    }

    /// Uploads the first `length` bytes of the content.
    pub(super) async fn put(self: &Arc<Self>, key: &str, length: u64, content: ObjectContent) -> io::Result<()> {
        let key = key.to_owned();
        self.call(move |store| async move { store.put(&key, length, content).await }).await
    }

    /// An object that does not exist is no error.
    async fn delete(self: &Arc<Self>, key: &str) -> io::Result<()> {
        let key = key.to_owned();
        found(self.call(|store| async move { timeout(SHORT_TIMEOUT, store.delete(&key)).await? }).await).map(drop)
    }

    fn report_versioning(&self) {
        if self.facts.is_versioned() {
            let message = format!(
                "the bucket of {} keeps deleted objects as old versions, which cost as much: give it a lifecycle rule \
                 that removes them",
                self.target
            );
            let storage = self.target.identity();
            let remedy = "this note stays as long as the bucket keeps versions";
            self.shared.problems.set(
                ProblemCode::StorageVersioned,
                SubjectKind::Storage,
                &storage,
                Some(message),
                remedy,
            );
        }
    }
}

/// Turns a missing object into `None`.
pub(crate) fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
