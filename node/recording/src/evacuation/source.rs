//! The retiring node's part: it uploads a segment if it can, and otherwise describes it for another node.

use std::fs;

use serde::{Deserialize, Serialize};
use weft_base::clock::unix_micros;
use weft_problems::ProblemCode;
use weft_proto::recording::is_copy;

use super::{Evacuations, path_name};
use crate::bucket::Lookup;
use crate::holder::HolderResult;
use crate::local::{LocalSegment, Safety};
use crate::retention::SegmentTerms;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum SegmentOffer {
    /// It has been deleted since it was listed.
    Gone,
    /// It is being written.
    Open,
    Uploading,
    Stored,
    /// Another node must take it.
    Offered(Box<OfferedSegment>),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct OfferedSegment {
    /// The id of the node that has it.
    pub(super) node: u64,
    pub(super) path: String,
    pub(super) file: String,
    pub(super) start_micros: i64,
    pub(super) modified_micros: i64,
    pub(super) bytes: u64,
    pub(super) is_protected: bool,
    #[serde(default)]
    pub(super) is_fallback: bool,
    pub(super) terms: SegmentTerms,
}

impl Evacuations {
    /// `bytes` tells apart files with the same start.
    pub(super) async fn offer(&self, path: &str, start_micros: i64, bytes: u64) -> HolderResult<SegmentOffer> {
        self.retention.first_survey().await;
        let path = path_name(path)?;
        let found = self.archive.local.on_disk(move |files, places| {
            let all = files.all_starting_at(places, &path, start_micros)?.into_iter();
            let Some(found) = all.max_by_key(|found| fs::metadata(&found.file).is_ok_and(|it| it.len() == bytes))
            else {
                return Ok(None);
            };
            let is_open = files.is_open(&found.file);
            Ok(Some((
                LocalSegment::read(files, places, &path, &found.file)?,
                places.series_of_file(&path, &found.file)?,
                is_open,
            )))
        });
        let Some((local, series, is_open)) = found.await? else { return Ok(SegmentOffer::Gone) };
        if is_open {
            return Ok(SegmentOffer::Open);
        }
        if self.retention.storage_of(&series, start_micros).is_some()
            && self.retention.storage_suffices(&local.path)
            && let Some(state) = self.upload(&local).await
        {
            return Ok(state);
        }
        Ok(SegmentOffer::Offered(Box::new(OfferedSegment {
            node: self.archive.cluster.id().0,
            path: local.path.to_string(),
            start_micros,
            modified_micros: unix_micros(local.modified),
            bytes: local.bytes,
            is_protected: local.is_protected,
            is_fallback: local.is_fallback,
            terms: self.retention.terms_of(&series, &local),
            file: local.summary.file,
        })))
    }

    /// Returns `None` if the second storage cannot be counted on.
    async fn upload(&self, local: &LocalSegment) -> Option<SegmentOffer> {
        let files = &self.archive.local.files;
        let file = &local.summary.file;
        if self.retention.is_past_storage(local) {
            return None;
        }
        let target = self.retention.upload_target(&local.path)?;
        let storage = target.identity();
        let bucket = self.archive.buckets.of(&target);
        let is_confirmed = files.ledger.is_confirmed(&storage, file);
        if bucket.stored_bytes(local, Lookup::New).await.ok()? >= Some(local.bytes) {
            if local.is_protected {
                bucket.set_protected(&local.key, true).await.ok()?;
            }
            return Some(SegmentOffer::Stored);
        }
        if is_copy(file) {
            // The uploader may wait for its original without end.
            let is_redundant = files.ledger.safety(&storage, file) == Some(Safety::Redundant);
            return (is_redundant && !local.is_protected).then_some(SegmentOffer::Stored);
        }
        (!is_confirmed && files.problems.get(ProblemCode::UploadFailing, &storage).is_none()).then(|| {
            files.ledger.offer(&local.path, file);
            SegmentOffer::Uploading
        })
    }
}
