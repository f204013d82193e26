//! A core node's checks on an edge's use of a second storage. The edge may have been stolen: it sees only the objects of
//! its own paths, and can add to them but change none.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use weft_cluster::ownership::PathScope;
use weft_cluster::relay::CallingEdge;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::StoredSegment;
use weft_proto::wire::storage::{RawListing, StorageRequest, StorageResponse, UploadChunk};

use super::cache::misdated_key;
use super::marker::MARKER_KEY;
use super::messages::messages_key;
use super::outline::outline_key;
use super::{Bucket, Buckets, found};
use crate::files::mark_of;
use crate::limits::RECORDING_ANSWER_BYTES_MAX;

const READ_BYTES_MAX: u64 = RECORDING_ANSWER_BYTES_MAX as u64 / 2;

impl Buckets {
    /// Carries out an edge's request to the storage with this identity.
    pub(crate) async fn serve_edge(
        &self,
        config: &Arc<Config>,
        edge: &CallingEdge,
        (storage, request): (String, StorageRequest),
    ) -> io::Result<StorageResponse> {
        if edge.scope.is_empty() {
            return Err(refusal("the storage is not configured"));
        }
        let bucket = self.find(&storage).ok_or_else(|| refusal("the storage is not configured"))?;
        let in_scope = |key: &str| {
            let path = segment_of(key).map(|(path, _)| path).filter(|path| edge.scope.contains(path.as_str()));
            path.ok_or_else(|| refusal("the object does not belong to a path of this edge"))
        };
        Ok(match request {
            StorageRequest::Claim => StorageResponse::Claim(bucket.claim().await?),
            StorageRequest::List(start) if may_list(&edge.scope, &start) => {
                let mut listing = visible(&edge.scope, bucket.list(&start).await?);
                let marker = format!("{start}{MARKER_KEY}");
                if let Some(folder) = start.strip_suffix('/')
                    && let Some(at) = listing.objects.iter().position(|object| object.key == marker)
                    && bucket.inner_root(folder).await?.is_own
                {
                    listing.objects.remove(at);
                }
                StorageResponse::Listing(listing)
            }
            StorageRequest::List(_) => StorageResponse::Listing(RawListing::default()),
            StorageRequest::Length(key) => {
                in_scope(&key).and_then(|_| bucket.check_up())?;
                bucket.length(&key).await?.map_or(StorageResponse::NotFound, StorageResponse::Length)
            }
            StorageRequest::Read(key, range) => {
                in_scope(&key).and_then(|_| bucket.check_up())?;
                let range = range.start..range.end.min(range.start.saturating_add(READ_BYTES_MAX));
                let read = found(bucket.read(&key, range).await)?;
                read.map_or(StorageResponse::NotFound, |(bytes, length)| StorageResponse::Bytes(bytes.into(), length))
            }
            StorageRequest::Put(chunk) => {
                let bucket = match config.paths.record(&in_scope(&chunk.key)?).and_then(|(_, record)| record.upload()) {
                    Some(target) if target.identity() == storage => self.of(target),
                    // The backlog of a path that was renamed or deleted, or has lost its storage.
                    None if self.registry().get(&storage).is_some_and(|known| known.serves(config, &edge.scope)) => {
                        bucket
                    }
                    _ => return Err(refusal("the path does not use this storage")),
                };
                let response = self.intake.take(edge.node, &bucket, chunk).await?;
                if matches!(response, StorageResponse::Stored) {
                    bucket.note_upload().await?;
                }
                response
            }
        })
    }
}

impl Bucket {
    /// Fails unless an edge may write this object. Once a segment is stored, it can only be protected.
    pub(super) async fn check_addition(
        self: &Arc<Self>,
        UploadChunk { key, length, .. }: &UploadChunk,
    ) -> io::Result<()> {
        self.claim().await?;
        let (path, segment) = segment_of(key).ok_or(ErrorKind::InvalidInput)?;
        if self.is_taken(&path).await? {
            return Err(refusal("the path's folder lies inside another installation's storage"));
        }
        let is_protection = *key == mark_of(segment) && *length == 0;
        if !is_protection && self.length(segment).await?.is_some() {
            return Err(refusal("the segment is stored already, and an edge cannot replace it"));
        }
        Ok(())
    }
}

fn refusal(why: &str) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, why)
}

/// Returns the path and the key of the segment that an object is, or belongs to.
fn segment_of(key: &str) -> Option<(PathName, &str)> {
    let suffixes = [outline_key(""), messages_key(""), mark_of(""), misdated_key("")];
    let segment = suffixes.iter().find_map(|suffix| key.strip_suffix(suffix)).unwrap_or(key);
    let path = PathName::new(segment.rsplitn(3, '/').nth(2)?).ok()?;
    let prefix = StoredSegment::key_prefix(&path, StoredSegment::parse(segment)?.listed_micros);
    (segment.starts_with(&prefix) && !segment.contains('\\')).then_some((path, segment))
}

/// Whether a folder is a day of a path in the scope, or may lead to one.
fn may_enter(scope: &PathScope, folder: &str) -> bool {
    let is_day = |(path, _)| StoredSegment::day_start(folder).is_some() && scope.contains(path);
    let is_above = || StoredSegment::day_start(folder).is_none() && scope.may_overlap(&format!("{folder}/*"));
    PathName::new(folder).is_ok() && (scope.contains(folder) || is_above())
        || folder.rsplit_once('/').filter(|(path, _)| PathName::new(path).is_ok()).is_some_and(is_day)
}

fn may_list(scope: &PathScope, start: &str) -> bool {
    start.rsplit_once('/').is_none_or(|(folder, _)| may_enter(scope, folder))
}

fn visible(scope: &PathScope, mut listing: RawListing) -> RawListing {
    listing.folders.retain(|folder| may_enter(scope, folder));
    listing.objects.retain(|object| {
        let is_marker = object.key.rsplit('/').next() == Some(MARKER_KEY);
        is_marker || segment_of(&object.key).is_some_and(|(path, _)| scope.contains(path.as_str()))
    });
    listing
}

#[cfg(test)]
mod tests {
    use weft_cluster::ownership::NodeId;

    use super::*;
    use crate::testing::{Alone, Disk};

    const NAME: &str = "2026-11-27/07-40-36-000000Z_0_1000000_0000002a.mp4";

    #[test]
    fn only_segments_and_their_companions_belong_to_a_path() {
        let path_of = |key: String| segment_of(&key).map(|(path, _)| path.to_string());
        for suffix in ["", ".outline", ".protected", ".misdated"] {
            assert_eq!(path_of(format!("shop/door/{NAME}{suffix}")).as_deref(), Some("shop/door"));
        }
        for key in [format!("shop/../bank/{NAME}"), format!("/shop/{NAME}"), format!("shop/{NAME}.sh"), NAME.into()] {
            assert_eq!(path_of(key.clone()), None, "{key}");
        }
        assert_eq!(path_of(format!("shop/{MARKER_KEY}")), None);
    }

    #[actix::test]
    async fn edge_without_a_scope_is_refused() {
        let disk = Disk::new("");
        let storage = disk.folder.path().display().to_string();
        let config =
            Arc::new(weft_config::testing::config(&format!("paths: {{door: {{recordUploadPath: '{storage}'}}}}")));
        disk.context.files.config.store(config.clone());
        let buckets = Buckets::load(Arc::new(Alone), disk.context.files.clone());
        for (scope, is_served) in
            [(PathScope::none().clone(), false), (PathScope::parse(&["door".into()]).unwrap(), true)]
        {
            let edge = CallingEdge { node: NodeId(2), scope };
            let response = buckets.serve_edge(&config, &edge, (storage.clone(), StorageRequest::Claim)).await;
            assert_eq!(response.is_ok(), is_served);
        }
    }

    #[test]
    fn edge_lists_only_folders_on_the_way_to_its_paths() {
        let scope = PathScope::parse(&["north/shop/*".into(), "lobby".into()]).unwrap();
        for start in ["", "north/", "north/shop/", "north/shop/door/2026-11-27/07-", "lobby/", "lobby/2026-11-27/"] {
            assert!(may_list(&scope, start), "{start}");
        }
        for start in ["south/", "north/bank/", "north/2026-11-27/", "lobby/side/", "north/shop/../", "/etc/", "../"] {
            assert!(!may_list(&scope, start), "{start}");
        }
    }
}
