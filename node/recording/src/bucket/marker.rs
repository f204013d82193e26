//! The marker at the root of a storage, which names the installation that may delete there.
//!
//! It also shows that a share is mounted: an empty mount point has none.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tracing::{debug, info};
use weft_base::json;
use weft_base::text::sanitize;
use weft_cluster::task::spawn_blocking;
use weft_config::upload::UploadTarget;
use weft_problems::{ProblemCode, SubjectKind};

use super::{Bucket, BucketContext, Claim, CoreAccess};

pub(super) const MARKER_KEY: &str = "weft-storage.json";

/// How long a reading of the marker is believed, except before a deletion.
const BUCKET_CLAIM_LIFETIME: Duration = Duration::from_secs(600);
const FOREIGN_CLAIM_LIFETIME: Duration = Duration::from_secs(30);
const FOLDER_CLAIM_LIFETIME: Duration = Duration::from_secs(1);

const NOT_MOUNTED: &str = "files were uploaded to it, but its marker is gone: mount it, or run `weft recordings adopt` \
                           if it was emptied or replaced";

/// The content of the marker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StorageMarker {
    /// Random. It changes when the storage is adopted.
    pub(crate) id: String,
    /// The ids of the installation's core nodes when the marker was written.
    pub(crate) nodes: Vec<String>,
    /// Their labels, for messages.
    pub(crate) labels: Vec<String>,
}

/// The installation of which this node is a part.
#[async_trait]
pub(crate) trait Installation: Send + Sync {
    /// Returns a new marker that names it; `None` until its cluster has formed.
    fn marker(&self) -> Option<StorageMarker>;

    /// Whether a storage's marker names it.
    async fn owns(&self, target: &UploadTarget, marker: &StorageMarker) -> bool;

    /// Whether it has uploaded files to a storage while that had a marker.
    async fn has_uploaded(&self, target: &UploadTarget) -> bool;

    /// The core nodes, if this node is an edge and they can use a storage for it.
    fn cores(&self) -> Option<CoreAccess> {
        None
    }
}

#[derive(Default)]
pub(super) struct ClaimState {
    /// The last result, and when its request began.
    last: Mutex<Option<(Claim, Instant)>>,
    /// Held while the marker is read, so that concurrent queries share one request.
    reading: tokio::sync::Mutex<()>,
}

impl BucketContext {
    /// An edge does not know the former members that a marker may name, so it also believes the core nodes.
    pub(super) async fn owns(&self, target: &UploadTarget, marker: &StorageMarker) -> bool {
        self.installation.owns(target, marker).await
            || self.registry.load().0.values().any(|known| known.core_marker.as_ref() == Some(&marker.id))
    }
}

impl Bucket {
    /// Returns a recent claim. Fails during an outage.
    pub(crate) async fn claim(self: &Arc<Self>) -> io::Result<Claim> {
        self.claim_unless(|claim, read_at| {
            read_at.elapsed()
                < match (&self.target, claim) {
                    (UploadTarget::Folder(_), _) => FOLDER_CLAIM_LIFETIME,
                    (_, Claim::Foreign) => FOREIGN_CLAIM_LIFETIME,
                    _ => BUCKET_CLAIM_LIFETIME,
                }
        })
        .await
    }

    /// Reads the marker now. Fails during an outage.
    pub(crate) async fn current_claim(self: &Arc<Self>) -> io::Result<Claim> {
        let asked = Instant::now();
        self.claim_unless(|_, read_at| read_at >= asked).await
    }

    /// The result of the last reading of the marker.
    pub(crate) fn last_claim(&self) -> Option<Claim> {
        self.claim.last.lock().map(|(claim, _)| claim)
    }

    /// Fails unless this installation may delete in the storage.
    pub(crate) async fn check_own(self: &Arc<Self>) -> io::Result<()> {
        if self.current_claim().await? == Claim::Foreign {
            let advice = "nothing is deleted there until you run `weft recordings adopt`";
            return Err(io::Error::other(format!("{} belongs to another installation: {advice}", self.target)));
        }
        Ok(())
    }

    /// Remembers that the storage has footage, so that a missing marker means a missing mount from now on.
    pub(crate) async fn note_upload(self: &Arc<Self>) -> io::Result<()> {
        let files = self.shared.files.clone();
        let identity = self.target.identity();
        if self.claim().await? == Claim::Unmarked {
            spawn_blocking(move || files.memory.change(|known| known.uploaded_unmarked.insert(identity))).await?;
        } else if !files.memory.read(|known| known.uploaded_to.contains(&identity)) {
            spawn_blocking(move || files.memory.change(|known| known.uploaded_to.insert(identity))).await?;
        }
        Ok(())
    }

    /// Makes the storage this installation's, whatever marker it has or lacks.
    pub(crate) async fn adopt(self: &Arc<Self>) -> io::Result<()> {
        self.write_marker().await?;
        self.read_claim().await?;
        self.end_outage();
        info!(storage = %self.target, "the second storage was adopted");
        Ok(())
    }

    async fn claim_unless(self: &Arc<Self>, is_valid: impl Fn(Claim, Instant) -> bool) -> io::Result<Claim> {
        let known = || {
            self.check_up()?;
            Ok::<_, io::Error>(self.claim.last.lock().filter(|(claim, read_at)| is_valid(*claim, *read_at)))
        };
        if let Some((claim, _)) = known()? {
            return Ok(claim);
        }
        let _turn = self.claim.reading.lock().await;
        match known()? {
            Some((claim, _)) => Ok(claim),
            None => self.read_claim().await.inspect_err(|cause| self.begin_outage(cause)),
        }
    }

    /// Reads the marker, and creates it in a storage that has never had one.
    pub(super) async fn read_claim(self: &Arc<Self>) -> io::Result<Claim> {
        let begun = Instant::now();
        if let Some(claim) = self.call(|store| async move { store.given_claim().await }).await? {
            *self.claim.last.lock() = Some((claim, begun));
            return Ok(claim);
        }
        let marker = match self.get_small(MARKER_KEY).await {
            // A damaged marker names nobody.
            Ok(bytes) => Some(json::parse(&bytes).unwrap_or_default()),
            Err(error) if error.kind() == ErrorKind::NotFound => self.create_marker().await?,
            Err(error) => return Err(error),
        };
        let claim = match &marker {
            Some(marker) if self.shared.owns(&self.target, marker).await => Claim::Own,
            Some(_) => Claim::Foreign,
            None => Claim::Unmarked,
        };
        let warning = marker.filter(|_| claim == Claim::Foreign).map(|marker| {
            format!(
                "the second storage {} belongs to another installation ({}), so nothing is deleted there: give each \
                 installation its own `recordUploadPath`, or run `weft recordings adopt` if the other one is gone",
                self.target,
                if marker.labels.is_empty() { "unknown".to_owned() } else { sanitize(&marker.labels.join(", ")) }
            )
        });
        let storage = self.target.identity();
        let remedy = "uploads continue meanwhile";
        self.shared.problems.set(ProblemCode::StorageForeign, SubjectKind::Storage, &storage, warning, remedy);
        *self.claim.last.lock() = Some((claim, begun));
        Ok(claim)
    }

    async fn create_marker(self: &Arc<Self>) -> io::Result<Option<StorageMarker>> {
        // A bucket that does not exist has no marker either.
        self.list_unchecked(MARKER_KEY).await?;
        let is_folder = matches!(self.target, UploadTarget::Folder(_));
        if is_folder && self.shared.installation.has_uploaded(&self.target).await {
            // Another node may have marked it and uploaded since the marker was looked for.
            let late = self.get_small(MARKER_KEY).await.and_then(|bytes| json::parse(&bytes));
            return late.map(Some).map_err(|_| io::Error::other(format!("{}: {NOT_MOUNTED}", self.target)));
        }
        Ok(self.write_marker().await.inspect_err(|error| debug!("cannot mark the second storage: {error}")).ok())
    }

    async fn write_marker(self: &Arc<Self>) -> io::Result<StorageMarker> {
        let marker = self.shared.installation.marker();
        let marker = marker.ok_or_else(|| io::Error::other("this node is not in a cluster yet"))?;
        self.put_small(MARKER_KEY, serde_json::to_vec(&marker)?).await?;
        Ok(marker)
    }
}
