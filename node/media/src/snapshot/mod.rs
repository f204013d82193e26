//! Still images of a stream, made from its newest keyframe.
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
mod request;
mod threads;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use aws_lc_rs::digest;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, Semaphore};
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::stream::Stream;
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

use self::cache::{ItemOrigin, SnapshotCache};
pub use self::error::SnapshotError;
use self::keyframe::{Keyframe, KeyframeSearch};
pub use self::request::{SnapshotFormat, SnapshotRequest};
use self::threads::DecoderThreads;
use crate::limits::{SNAPSHOT_QUERIES_MAX, SNAPSHOT_THREADS_MAX, SNAPSHOT_WAITING_MAX, SNAPSHOT_WAITING_QUERIES_MAX};
use crate::transcode::Transcoders;

/// How long a request may wait in total. It leaves time to decode a keyframe that arrives late.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The same for a snapshot from another node. Its query ends earlier unless the file is arriving over a slow link.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

/// Interval between sweeps of the cache.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// A finished snapshot.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The file.
    pub body: Bytes,
    /// A quoted hash of the file, so it is the same on every node.
    pub etag: Arc<str>,
    /// The date of the keyframe.
    pub date: WallClock,
}

/// Makes and caches the snapshots of a node.
pub struct Snapshots {
    cache: Mutex<SnapshotCache>,
    turns: Mutex<HashMap<PathName, Weak<tokio::sync::Mutex<()>>>>,
    threads: DecoderThreads,
    queries: Semaphore,
    waiting_queries: Semaphore,
    waiting: Semaphore,
    cluster: OnceLock<Cluster>,
    /// Decode what Weft cannot, for paths with `transcode`.
    transcoders: OnceLock<Arc<Transcoders>>,
}

impl Snapshot {
    fn new(body: Bytes, date: WallClock) -> Self {
        let hash = digest::digest(&digest::SHA256, &body);
        Self { etag: format!("\"{}\"", URL_SAFE_NO_PAD.encode(&hash.as_ref()[..15])).into(), body, date }
    }
}

impl Default for Snapshots {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        Self {
            cache: Mutex::default(),
            turns: Mutex::default(),
            threads: DecoderThreads::new((cores / 2).clamp(1, SNAPSHOT_THREADS_MAX)),
            waiting_queries: Semaphore::new(SNAPSHOT_WAITING_QUERIES_MAX),
            queries: Semaphore::new(SNAPSHOT_QUERIES_MAX),
            waiting: Semaphore::new(SNAPSHOT_WAITING_MAX),
            cluster: OnceLock::new(),
            transcoders: OnceLock::new(),
        }
    }
}

impl Snapshots {
    /// Enables queries to other nodes, and spawns a task on this thread that frees unused images.
    pub fn start(self: Arc<Self>, cluster: &Cluster, transcoders: Arc<Transcoders>) {
        self.cluster.get_or_init(|| cluster.clone());
        self.transcoders.get_or_init(|| transcoders);
        spawn_local(async move {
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
        request: SnapshotRequest,
    ) -> Result<Snapshot, SnapshotError> {
        match fabric.available_stream(path) {
            Some(stream) => self.of_stream(fabric, &stream, request).await,
            None => self.queue_for(FETCH_TIMEOUT, self.ask_owner(path, request)).await,
        }
    }

    /// Takes a snapshot of a stream that this node owns or relays.
    pub async fn of_stream(
        self: &Arc<Self>,
        fabric: &Fabric,
        stream: &Stream,
        request: SnapshotRequest,
    ) -> Result<Snapshot, SnapshotError> {
        let search = KeyframeSearch::new(stream, fabric.clock(), request.max_age);
        if keyframe::newest(stream, search.clock)?.is_none() {
            // A relay that started in a long group never gets its keyframe, but the owner has kept it.
            let either = async {
                tokio::select! {
                    keyframe = search.wait() => keyframe.map(|_| None),
                    Ok(snapshot) = self.ask_owner(stream.path(), request) => Ok(Some(snapshot)),
                }
            };
            if let Some(snapshot) = self.queue(either).await? {
                return Ok(snapshot);
            }
        }
        self.of_search(search, request.format).await
    }

    /// Like [`Self::of_stream`], for the video track at this position.
    pub async fn of_track(
        self: &Arc<Self>,
        fabric: &Fabric,
        stream: &Stream,
        track: u8,
        request: SnapshotRequest,
    ) -> Result<Snapshot, SnapshotError> {
        if track == 0 {
            return self.of_stream(fabric, stream, request).await;
        }
        let mut search = KeyframeSearch::new(stream, fabric.clock(), request.max_age);
        search.track = track;
        self.of_search(search, request.format).await
    }

    /// Makes a JPEG image of a path's recorded frame. It is the last in a fragmented MP4 file that has one track, and
    /// begins with a keyframe.
    pub async fn of_recorded(&self, path: &PathName, file: Vec<u8>, size: [u16; 2]) -> Result<Bytes, SnapshotError> {
        self.queue(async {
            let turn = self.turn(path).await;
            let render = move || (render::last_frame(&file, size.map(usize::from)), turn);
            self.threads.reserve().await?.run(path.clone(), render).await?.0
        })
        .await
    }

    /// Takes a snapshot from this node's own keyframes. Waits for the next if the newest is too old or incomplete.
    async fn of_search(
        self: &Arc<Self>,
        mut search: KeyframeSearch<'_>,
        format: SnapshotFormat,
    ) -> Result<Snapshot, SnapshotError> {
        if let Some(keyframe) = search.find()?
            && let Some(Ok(snapshot)) = self.cached(search.stream.path(), &keyframe, format)
        {
            return Ok(snapshot);
        }
        self.queue(async {
            loop {
                let keyframe = match search.find()? {
                    Some(keyframe) => keyframe,
                    None if search.rejected.is_some() => {
                        search.wait().await.map_err(|_| SnapshotError::incomplete())?
                    }
                    None => search.wait().await?,
                };
                let id = keyframe.id;
                match self.of_keyframe(&search, keyframe, format).await {
                    Err(error) if error == SnapshotError::incomplete() => search.rejected = Some(id),
                    result => return result,
                }
            }
        })
        .await
    }

    /// Makes a snapshot of this keyframe or a later one.
    async fn of_keyframe(
        self: &Arc<Self>,
        search: &KeyframeSearch<'_>,
        keyframe: Keyframe,
        format: SnapshotFormat,
    ) -> Result<Snapshot, SnapshotError> {
        let path = search.stream.path();
        if let Some(result) = self.cached(path, &keyframe, format) {
            return result;
        }
        let ffmpeg = self.transcoders.get().filter(|transcoders| transcoders.decodes(path));
        let has_ffmpeg = ffmpeg.is_some();
        let render = {
            let this = self.clone();
            let path = path.clone();
            move |keyframe: &Keyframe| render::into_cache(&this.cache, &path, keyframe, format, has_ffmpeg)
        };
        let SnapshotFormat::Jpeg { width, height } = format else {
            // Nothing is decoded, so it waits for no decoder.
            return spawn_blocking(move || render(&keyframe)).await.unwrap_or(Err(SnapshotError::Busy));
        };
        let turn = self.turn(path).await;
        if let Some(result) = self.cached(path, &keyframe, format) {
            return result;
        }
        let slot = self.threads.reserve().await?;
        // The newest keyframe also satisfies all requests that have queued up meanwhile.
        let keyframe = search.find()?.unwrap_or(keyframe);
        // The thread owns the turn, so a path whose decoder has stalled starts no further thread.
        let (result, keyframe, _turn) = slot.run(path.clone(), move || (render(&keyframe), keyframe, turn)).await?;
        let (Some(ffmpeg), Err(error)) = (ffmpeg, &result) else { return result };
        if !error.is_declined() {
            return result;
        }
        let _slot = self.threads.reserve().await?;
        let image = ffmpeg.still(&keyframe.track, &keyframe.unit, [width.into(), height.into()]).await;
        let result = image.map(|body| Snapshot::new(body, keyframe.date)).map_err(SnapshotError::undecodable);
        self.cache.lock().insert_snapshot(path, format, ItemOrigin::Keyframe(keyframe.id), &result);
        result
    }

    fn cached(
        &self,
        path: &PathName,
        oldest: &Keyframe,
        format: SnapshotFormat,
    ) -> Option<Result<Snapshot, SnapshotError>> {
        self.cache.lock().of_keyframe(path, format, oldest.id, Instant::now())
    }

    /// Bounds the number and the duration of waiting requests.
    async fn queue<T>(&self, work: impl Future<Output = Result<T, SnapshotError>>) -> Result<T, SnapshotError> {
        self.queue_for(TIMEOUT, work).await
    }

    async fn queue_for<T>(
        &self,
        within: Duration,
        work: impl Future<Output = Result<T, SnapshotError>>,
    ) -> Result<T, SnapshotError> {
        let _slot = self.waiting.try_acquire().map_err(|_| SnapshotError::Busy)?;
        tokio::time::timeout(within, work).await.unwrap_or(Err(SnapshotError::Busy))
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
