//! The uploads that a core node passes on for edges. Each takes the memory of one part.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use weft_base::sys::machine;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn;
use weft_proto::wire::storage::{StorageResponse, UploadChunk};

use super::Bucket;
use super::store::{CHUNK_TIMEOUT, ObjectContent, PART_BYTES_MIN, PARTS_MAX};
use crate::limits::{RECORDING_EDGE_UPLOADS_MEMORY_SHARE, RECORDING_UPLOADS_MAX};

/// How long a request waits for the storage. Then the edge asks again.
const WAIT: Duration = Duration::from_secs(2);

static UPLOADS_MAX: LazyLock<usize> = LazyLock::new(|| {
    let fitting = machine::memory_bytes() / RECORDING_EDGE_UPLOADS_MEMORY_SHARE / PART_BYTES_MIN;
    usize::try_from(fitting).unwrap_or(usize::MAX).max(RECORDING_UPLOADS_MAX)
});

/// By edge and key.
#[derive(Default)]
pub(super) struct UploadIntake(Mutex<BTreeMap<(NodeId, String), Arc<RelayedUpload>>>);

struct RelayedUpload {
    length: u64,
    /// The number of bytes received, and the time of the last request.
    progress: Mutex<(u64, Instant)>,
    chunks: mpsc::Sender<Bytes>,
    outcome: watch::Receiver<Option<Result<(), String>>>,
}

impl UploadIntake {
    /// Takes a chunk, and begins its upload if that is not running.
    pub(super) async fn take(
        &self,
        edge: NodeId,
        bucket: &Arc<Bucket>,
        chunk: UploadChunk,
    ) -> io::Result<StorageResponse> {
        if chunk.length > PART_BYTES_MIN * PARTS_MAX {
            return Err(io::Error::other("the file is too large to upload through a core node"));
        }
        let id = (edge, chunk.key.clone());
        let Some(upload) = self.find_or_begin(&id, bucket, &chunk) else { return Ok(StorageResponse::Busy) };
        let outcome = timeout(WAIT, upload.feed(chunk)).await.ok().flatten();
        let Some(outcome) = outcome else { return Ok(StorageResponse::Received(upload.progress.lock().0)) };
        self.0.lock().remove(&id);
        outcome.map(|()| StorageResponse::Stored).map_err(io::Error::other)
    }

    fn find_or_begin(
        &self,
        id: &(NodeId, String),
        bucket: &Arc<Bucket>,
        chunk: &UploadChunk,
    ) -> Option<Arc<RelayedUpload>> {
        let mut all = self.0.lock();
        if let Some(upload) = all.get(id).filter(|upload| upload.length == chunk.length && !upload.is_abandoned()) {
            return Some(upload.clone());
        }
        all.retain(|known, upload| known != id && !upload.is_abandoned());
        let of_edge = all.iter().filter(|((edge, _), _)| *edge == id.0);
        // An edge that has restarted continues its uploads, so twice the usual number is plenty.
        if all.len() >= *UPLOADS_MAX || of_edge.count() >= 2 * RECORDING_UPLOADS_MAX {
            return None;
        }
        let ((chunks, received), (done, outcome)) = (mpsc::channel(1), watch::channel(None));
        let (bucket, head) = (bucket.clone(), UploadChunk { bytes: Vec::new(), key: id.1.clone(), ..*chunk });
        spawn(async move {
            let store = async {
                bucket.check_addition(&head).await?;
                bucket.put(&head.key, head.length, ObjectContent::Chunks(received, Bytes::new())).await
            };
            let stored = store.await.inspect(|()| bucket.listings.forget(&head.key));
            done.send_replace(Some(stored.map_err(|error| error.to_string())));
        });
        let upload = RelayedUpload { length: chunk.length, progress: Mutex::new((0, Instant::now())), chunks, outcome };
        Some(all.entry(id.clone()).or_insert(Arc::new(upload)).clone())
    }
}

impl RelayedUpload {
    fn is_abandoned(&self) -> bool {
        self.progress.lock().1.elapsed() >= CHUNK_TIMEOUT
    }

    /// Returns the outcome once the upload has ended, or `None` if it needs more chunks.
    async fn feed(&self, UploadChunk { offset, bytes, .. }: UploadChunk) -> Option<Result<(), String>> {
        self.progress.lock().1 = Instant::now();
        if let Ok(place) = self.chunks.reserve().await {
            let received = &mut self.progress.lock().0;
            if offset == *received && !bytes.is_empty() && bytes.len() as u64 <= self.length - offset {
                *received += bytes.len() as u64;
                place.send(bytes.into());
            }
            (*received == self.length).then_some(())?;
        }
        self.outcome.clone().wait_for(Option::is_some).await.ok()?.clone()
    }
}
