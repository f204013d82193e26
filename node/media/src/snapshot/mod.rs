//! Still images of a stream, made from the newest keyframe in its log.
//!
//! `keyframe` finds the frame, `jpeg` decodes and converts it, and `cache` keeps the results. A node that does not
//! have the stream asks the owner for the finished image (`owner`), so a snapshot needs no relay. Requests for one path
//! take turns, so a keyframe is decoded once and one path occupies at most one thread.

mod cache;
mod error;
#[cfg(feature = "snapshot-jpeg")]
mod jpeg;
mod keyframe;
mod owner;
mod render;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use aws_lc_rs::digest;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedMutexGuard, Semaphore, oneshot};
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::stream::Stream;
use weft_proto::id::PathName;

use self::cache::SnapshotCache;
pub use self::error::SnapshotError;
pub use self::owner::SnapshotQuery;
use crate::limits::{SNAPSHOT_QUERIES_MAX, SNAPSHOT_SIDE_MAX, SNAPSHOT_THREADS_MAX, SNAPSHOT_WAITING_MAX};

/// How long a request may wait in total. It leaves time to decode a keyframe that arrives late.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Interval between sweeps of the cache.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// The smallest `width`.
const WIDTH_MIN: usize = 16;

/// The kind of snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SnapshotFormat {
    /// A JPEG image, no wider than this many pixels.
    Jpeg(u16),
    /// The keyframe itself, in an MP4 file.
    Mp4,
}

/// A finished snapshot.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The file.
    pub body: Bytes,
    /// A quoted hash of the file, so it is the same on every node.
    pub etag: Arc<str>,
}

/// Makes and caches the snapshots of a node.
pub struct Snapshots {
    cache: Mutex<SnapshotCache>,
    turns: Mutex<HashMap<PathName, Weak<tokio::sync::Mutex<()>>>>,
    threads: Arc<Semaphore>,
    queries: Semaphore,
    waiting: Semaphore,
    cluster: OnceLock<Cluster>,
}

impl SnapshotFormat {
    /// The JPEG format for the value of a `width` parameter, if there is one.
    pub fn jpeg(width: Option<&str>) -> Result<Self, SnapshotError> {
        match width.map_or(Ok(SNAPSHOT_SIDE_MAX), str::parse) {
            Ok(width @ WIDTH_MIN..=SNAPSHOT_SIDE_MAX) => Ok(Self::Jpeg(width as u16)),
            _ => Err(SnapshotError::BadWidth),
        }
    }

    /// Fails if this build cannot produce the format.
    pub const fn check_built(self) -> Result<(), SnapshotError> {
        if matches!(self, Self::Mp4) || cfg!(feature = "snapshot-jpeg") { Ok(()) } else { Err(SnapshotError::NotBuilt) }
    }

    /// The value for `Content-Type`.
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Jpeg(_) => "image/jpeg",
            Self::Mp4 => "video/mp4",
        }
    }
}

impl Snapshot {
    fn new(body: Bytes) -> Self {
        let hash = digest::digest(&digest::SHA256, &body);
        Self { etag: format!("\"{}\"", URL_SAFE_NO_PAD.encode(&hash.as_ref()[..15])).into(), body }
    }
}

impl Default for Snapshots {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        Self {
            cache: Mutex::default(),
            turns: Mutex::default(),
            threads: Arc::new(Semaphore::new((cores / 2).clamp(1, SNAPSHOT_THREADS_MAX))),
            queries: Semaphore::new(SNAPSHOT_QUERIES_MAX),
            waiting: Semaphore::new(SNAPSHOT_WAITING_MAX),
            cluster: OnceLock::new(),
        }
    }
}

impl Snapshots {
    /// Enables queries to other nodes, and spawns a task on this thread that frees unused images.
    pub fn start(self: Arc<Self>, cluster: &Cluster) {
        self.cluster.get_or_init(|| cluster.clone());
        actix_rt::spawn(async move {
            loop {
                tokio::time::sleep(SWEEP_INTERVAL).await;
                self.cache.lock().expire(Instant::now());
                self.turns.lock().retain(|_, turn| turn.strong_count() > 0);
            }
        });
    }

    /// Takes a snapshot of a path that is live on any node. Starts no source or relay, and keeps none running.
    pub async fn of_live_path(
        self: &Arc<Self>,
        fabric: &Fabric,
        path: &PathName,
        format: SnapshotFormat,
    ) -> Result<Snapshot, SnapshotError> {
        format.check_built()?;
        match fabric.available_stream(path) {
            Some(stream) => self.of_stream(&stream, format).await,
            None => self.queue(self.ask_owner(path, format)).await,
        }
    }

    /// Takes a snapshot of a stream on this node. Waits for a keyframe if the log has none.
    pub async fn of_stream(
        self: &Arc<Self>,
        stream: &Stream,
        format: SnapshotFormat,
    ) -> Result<Snapshot, SnapshotError> {
        let path = stream.path();
        let cached = |oldest| self.cache.lock().of_keyframe(path, format, oldest, Instant::now());
        let oldest = match keyframe::newest(stream)?.map(|keyframe| keyframe.id) {
            Some(id) => id,
            None => self.queue(keyframe::wait(stream)).await?.id,
        };
        if let Some(result) = cached(oldest) {
            return result;
        }
        self.queue(async {
            let turn = self.turn(path).await;
            if let Some(result) = cached(oldest) {
                return result;
            }
            let thread = self.threads.clone().acquire_owned().await.map_err(|_| SnapshotError::Busy)?;
            // The newest keyframe also satisfies all requests that have queued up meanwhile.
            let keyframe = keyframe::newest(stream)?.ok_or(SnapshotError::NoKeyframe)?;
            let (this, path, (sender, receiver)) = (self.clone(), path.clone(), oneshot::channel());
            // The thread owns the turn and the permit, because it continues if the client disconnects.
            let work = move || {
                let _ = sender.send(render::into_cache(&this.cache, &path, &keyframe, format));
                drop((turn, thread));
            };
            std::thread::Builder::new().name("snapshot".into()).spawn(work).map_err(|_| SnapshotError::Busy)?;
            receiver.await.unwrap_or(Err(SnapshotError::Busy))
        })
        .await
    }

    /// Bounds the number and the duration of waiting requests.
    async fn queue<T>(&self, work: impl Future<Output = Result<T, SnapshotError>>) -> Result<T, SnapshotError> {
        let _slot = self.waiting.try_acquire().map_err(|_| SnapshotError::Busy)?;
        tokio::time::timeout(TIMEOUT, work).await.unwrap_or(Err(SnapshotError::Busy))
    }

    async fn turn(&self, path: &PathName) -> OwnedMutexGuard<()> {
        let lock = {
            let mut turns = self.turns.lock();
            let known = turns.entry(path.clone()).or_default();
            let lock = known.upgrade().unwrap_or_default();
            *known = Arc::downgrade(&lock);
            lock
        };
        lock.lock_owned().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn width_must_be_in_range() {
        assert_eq!(SnapshotFormat::jpeg(Some("320")), Ok(SnapshotFormat::Jpeg(320)));
        assert_eq!(SnapshotFormat::jpeg(None), Ok(SnapshotFormat::Jpeg(8192)));
        for bad in ["", "0", "15", "8193", "-320", "3.5", "wide", "65856", "99999999999999999999"] {
            assert_eq!(SnapshotFormat::jpeg(Some(bad)), Err(SnapshotError::BadWidth), "{bad}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn queue_is_bounded() {
        let snapshots = Snapshots::default();
        assert_eq!(snapshots.queue(std::future::pending::<Result<(), _>>()).await, Err(SnapshotError::Busy));
        let all = snapshots.waiting.try_acquire_many(SNAPSHOT_WAITING_MAX as u32).unwrap();
        assert_eq!(snapshots.queue(async { Ok(()) }).await, Err(SnapshotError::Busy));
        drop(all);
        assert_eq!(snapshots.queue(async { Ok(()) }).await, Ok(()));
    }
}
