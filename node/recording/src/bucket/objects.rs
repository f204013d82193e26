//! Finds, writes and deletes the objects of one segment: its file, its outline and its marks.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use object_store::{MultipartUpload, ObjectStoreExt as _};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use weft_base::clock::unix_micros;
use weft_proto::recording::{RecordingFormat, StoredSegment, is_copy};

use super::cache::{CatalogEntry, Freshness, misdated_key};
use super::client::{Bucket, SHORT_TIMEOUT, object_path};
use super::outline::{self, outline_key};
use crate::files::{SegmentReader, mark_of};
use crate::limits::RECORDING_NOTES_BYTES_MAX;
use crate::local::LocalSegment;
use crate::problems::ProblemKind;

/// The smallest part of an upload. A file up to this size takes one request.
const PART_BYTES_MIN: u64 = 8 << 20;

/// S3 takes no more parts.
const PARTS_MAX: u64 = 10_000;

const PARTS_AT_ONCE: usize = 2;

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
            let path = object_path(&outline_key(key))?;
            self.call(|client| async move { Ok(client.objects.put(&path, outline.into()).await?) }).await?;
        }
        for mark in [is_protected.then(|| mark_of(key)), is_misdated.then(|| misdated_key(key))].into_iter().flatten() {
            self.put_small(&mark, Vec::new()).await?;
        }
        self.put_file(key, file, *bytes).await?;
        self.forget_outline(key);
        if let Some(segment) = StoredSegment::parse(key) {
            let uploaded_micros = unix_micros(SystemTime::now());
            let entry =
                CatalogEntry { segment, bytes: *bytes, uploaded_micros, is_protected: *is_protected, is_misdated };
            self.listings.add(&entry);
        }
        self.report_versioning();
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
        let path = object_path(key)?;
        self.call(|client| async move {
            let object = timeout(SHORT_TIMEOUT, client.objects.get(&path)).await??;
            if object.meta.size > RECORDING_NOTES_BYTES_MAX {
                return Err(io::Error::other(format!("{path} is too large")));
            }
            Ok(timeout(SHORT_TIMEOUT, object.bytes()).await??)
        })
        .await
    }

    /// Writes an object that holds no media.
    pub(crate) async fn put_small(self: &Arc<Self>, key: &str, bytes: Vec<u8>) -> io::Result<()> {
        let path = object_path(key)?;
        self.call(|client| async move {
            Ok(timeout(SHORT_TIMEOUT, client.objects.put(&path, bytes.into())).await?.map(drop)?)
        })
        .await
    }

    /// Returns `None` if there is no such object.
    pub(super) async fn length(self: &Arc<Self>, key: &str) -> io::Result<Option<u64>> {
        let path = object_path(key)?;
        let head = self.call(|client| async move { Ok(timeout(SHORT_TIMEOUT, client.objects.head(&path)).await??) });
        Ok(found(head.await)?.map(|object| object.size))
    }

    /// Uploads the first `length` bytes of a file. The object appears whole or not at all.
    async fn put_file(self: &Arc<Self>, key: &str, file: File, length: u64) -> io::Result<()> {
        let path = object_path(key)?;
        self.call(move |client| async move {
            if length <= PART_BYTES_MIN {
                let (_, bytes) = read_part(file, length).await?;
                return Ok(client.objects.put(&path, bytes.into()).await.map(drop)?);
            }
            let mut upload = client.objects.put_multipart(&path).await?;
            let sent = put_parts(upload.as_mut(), file, length).await;
            if sent.is_err() {
                // If this fails too, the parts remain until a lifecycle rule of the bucket removes them.
                let _ = timeout(SHORT_TIMEOUT, upload.abort()).await;
            }
            sent
        })
        .await
    }

    /// An object that does not exist is no error.
    async fn delete(self: &Arc<Self>, key: &str) -> io::Result<()> {
        let path = object_path(key)?;
        let delete =
            self.call(|client| async move { Ok(timeout(SHORT_TIMEOUT, client.objects.delete(&path)).await??) });
        found(delete.await).map(drop)
    }

    fn report_versioning(&self) {
        if self.facts.is_versioned() {
            let message = format!(
                "the bucket of {} keeps deleted objects as old versions, which cost as much: give it a lifecycle rule \
                 that removes them",
                self.target
            );
            self.shared.problems.warn(ProblemKind::Versioned, &self.target.identity(), &message);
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

async fn put_parts(upload: &mut dyn MultipartUpload, mut file: File, length: u64) -> io::Result<()> {
    let (part_bytes, mut running) = (PART_BYTES_MIN.max(length.div_ceil(PARTS_MAX)), FuturesUnordered::new());
    for offset in (0..length).step_by(part_bytes as usize) {
        let bytes;
        (file, bytes) = read_part(file, part_bytes.min(length - offset)).await?;
        running.push(upload.put_part(bytes.into()));
        if running.len() >= PARTS_AT_ONCE {
            running.next().await.transpose()?;
        }
    }
    while running.next().await.transpose()?.is_some() {}
    Ok(upload.complete().await.map(drop)?)
}

async fn read_part(mut file: File, length: u64) -> io::Result<(File, Vec<u8>)> {
    let read = move || {
        let mut bytes = vec![0; length as usize];
        file.read_exact(&mut bytes).map(|()| (file, bytes))
    };
    spawn_blocking(read).await?
}
