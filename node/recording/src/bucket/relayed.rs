//! A second storage as an edge without credentials uses it: through a core node.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_proto::wire::storage::{CHUNK_BYTES_MAX, Claim, RawListing, StorageRequest, StorageResponse, UploadChunk};

use super::store::{CHUNK_TIMEOUT, ObjectContent, Store};
use crate::holder::ArchiveError;
use crate::limits::RECORDING_NOTES_BYTES_MAX;
use crate::remote::RemoteNode;

/// The timeout of a request whose response may be large.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The timeout of any other.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(9);

/// A chunk must arrive within five seconds. Their size follows the line, so that each takes about this long.
const CHUNK_TIME: Duration = Duration::from_secs(1);
const CHUNK_BYTES_MIN: u64 = 2 << 10;
const CHUNK_BYTES_FIRST: u64 = 32 << 10;

/// For this long after a block was played, an upload pauses for this multiple of each chunk's time.
const PLAYBACK_LINGER: Duration = Duration::from_secs(10);
const YIELD_FACTOR: u32 = 8;

/// The pause before an interrupted upload is continued.
const RESUME_PAUSE: Duration = Duration::from_secs(1);

/// An edge's way to the core nodes.
pub(crate) struct CoreAccess {
    pub(crate) fabric: Fabric,
    pub(crate) cluster: Cluster,
    /// When another node last played from this one.
    pub(crate) served_at: Arc<Mutex<Option<std::time::Instant>>>,
}

pub(super) struct RelayedStore {
    cores: CoreAccess,
    /// The storage's identity.
    storage: String,
}

impl RelayedStore {
    pub(super) const fn new(cores: CoreAccess, storage: String) -> Self {
        Self { cores, storage }
    }

    async fn ask_core(&self, core: NodeId, request: StorageRequest) -> io::Result<StorageResponse> {
        let is_read = matches!(request, StorageRequest::List(_) | StorageRequest::Read(..));
        let within = if is_read { READ_TIMEOUT } else { REQUEST_TIMEOUT };
        match RemoteNode::new(&self.cores.fabric, core).storage(self.storage.clone(), request, within).await {
            Ok(StorageResponse::NotFound) => Err(ErrorKind::NotFound.into()),
            Ok(response) => Ok(response),
            Err(ArchiveError::Failed(why)) => Err(io::Error::other(format!("the core node reports: {why}"))),
            Err(_) => Err(no_core()),
        }
    }

    /// Asks one core node after another, because some may lack the credentials. Returns the one that has responded.
    async fn ask(&self, request: StorageRequest) -> io::Result<(NodeId, StorageResponse)> {
        let mut failure = None;
        for core in self.cores.cluster.query_client().nearest_cores() {
            match self.ask_core(core, request.clone()).await {
                Ok(StorageResponse::Busy) => {
                    _ = failure.get_or_insert(io::Error::other("the core nodes are busy with other uploads"));
                }
                Err(error) if error.kind() != ErrorKind::NotFound => _ = failure.get_or_insert(error),
                result => return result.map(|response| (core, response)),
            }
        }
        Err(failure.unwrap_or_else(no_core))
    }
}

#[async_trait]
impl Store for RelayedStore {
    async fn given_claim(&self) -> io::Result<Option<Claim>> {
        let (_, StorageResponse::Claim(claim)) = self.ask(StorageRequest::Claim).await? else { return Err(no_core()) };
        Ok(Some(claim))
    }

    async fn list(&self, start: String) -> io::Result<RawListing> {
        let (_, response) = self.ask(StorageRequest::List(start)).await?;
        if let StorageResponse::Listing(listing) = response { Ok(listing) } else { Err(no_core()) }
    }

    async fn length(&self, key: &str) -> io::Result<u64> {
        let (_, response) = self.ask(StorageRequest::Length(key.to_owned())).await?;
        if let StorageResponse::Length(length) = response { Ok(length) } else { Err(no_core()) }
    }

    async fn read(&self, key: &str, range: Range<u64>) -> io::Result<(Bytes, u64)> {
        let (_, response) = self.ask(StorageRequest::Read(key.to_owned(), range)).await?;
        if let StorageResponse::Bytes(bytes, length) = response { Ok((bytes.into(), length)) } else { Err(no_core()) }
    }

    async fn get_small(&self, key: &str) -> io::Result<Bytes> {
        Ok(self.read(key, 0..RECORDING_NOTES_BYTES_MAX).await?.0)
    }

    async fn put(&self, key: &str, length: u64, mut content: ObjectContent) -> io::Result<()> {
        let chunk = |offset, bytes| StorageRequest::Put(UploadChunk { key: key.to_owned(), length, offset, bytes });
        let (core, mut response) = self.ask(chunk(0, Vec::new())).await?;
        let (mut size, mut answered) = (CHUNK_BYTES_FIRST, Instant::now());
        loop {
            let offset = match response {
                StorageResponse::Stored => return Ok(()),
                StorageResponse::Received(offset) if offset <= length => offset,
                _ => return Err(no_core()),
            };
            let (bytes, sent) = (content.read(offset..length.min(offset + size)).await?, Instant::now());
            let result = self.ask_core(core, chunk(offset, bytes)).await;
            size = next_chunk_size(size, result.is_ok().then(|| sent.elapsed()));
            let is_playing = self.cores.served_at.lock().is_some_and(|at| at.elapsed() < PLAYBACK_LINGER);
            if is_playing {
                sleep(sent.elapsed().min(2 * CHUNK_TIME) * YIELD_FACTOR).await;
            }
            match result {
                Ok(next) => (response, answered) = (next, Instant::now()),
                // The core node keeps what it has while the line flaps. If another takes over, the upload starts again.
                Err(error) if error.kind() == ErrorKind::NotConnected && answered.elapsed() < CHUNK_TIMEOUT => {
                    let cores = self.cores.cluster.query_client().nearest_cores();
                    if !cores.is_empty() && !cores.contains(&core) {
                        return Err(error);
                    }
                    sleep(RESUME_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn delete(&self, _: &str) -> io::Result<()> {
        Err(io::Error::new(ErrorKind::PermissionDenied, "an edge deletes nothing in the second storage"))
    }
}

fn no_core() -> io::Error {
    io::Error::new(ErrorKind::NotConnected, "this edge uses the storage through a core node, and none responds")
}

/// `took` is `None` if the last chunk got no response.
fn next_chunk_size(size: u64, took: Option<Duration>) -> u64 {
    let next = match took {
        Some(took) if took < CHUNK_TIME => size * 2,
        Some(took) if took < CHUNK_TIME * 2 => size,
        Some(_) => size / 2,
        None => size / 4,
    };
    next.clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_fit_the_line() {
        for bytes_per_second in [4_000.0, 30_000.0, 300_000.0, 1e8] {
            let time = |size: u64| Duration::from_secs_f64(0.1 + size as f64 / bytes_per_second);
            let next = |size: u64, _| next_chunk_size(size, Some(time(size)).filter(|took| took.as_secs() < 5));
            let size = (0..10).fold(CHUNK_BYTES_FIRST, next);
            assert!(size == CHUNK_BYTES_MAX as u64 || time(size).as_secs() == 1, "{size} at {bytes_per_second}");
        }
    }
}
