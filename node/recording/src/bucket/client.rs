//! One second storage. Its requests run on a thread of their own, because signing and TLS would delay the recorders.
//!
//! After a failed listing it counts as down, and queries fail at once until a probe succeeds. Otherwise an outage would
//! delay the playback of local files too.

use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{GetOptions, ListResult, ObjectStore};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::time::{sleep, timeout};
use tracing::{error, info};
use weft_config::upload::UploadTarget;

use super::catalog::ListingCache;
use super::connect::connect;
use super::outline::OutlineCache;

const LIST_TIMEOUT: Duration = Duration::from_secs(10);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const PROBE_EVERY: Duration = Duration::from_secs(2);

/// The thread of all storages. It starts at first use.
#[derive(Default)]
pub(super) struct StorageThread(OnceLock<io::Result<Handle>>);

pub(crate) struct Bucket {
    pub(crate) target: UploadTarget,
    thread: Arc<StorageThread>,
    pub(super) outlines: Arc<OutlineCache>,
    /// Dropped after a failure, so that changed credential files are read.
    client: Mutex<Option<Arc<dyn ObjectStore>>>,
    /// The error that began an outage.
    outage: Mutex<Option<String>>,
    pub(crate) listings: ListingCache,
}

impl StorageThread {
    fn handle(&self) -> io::Result<&Handle> {
        let started = self.0.get_or_init(|| {
            let runtime = Builder::new_current_thread().enable_all().thread_name("storage").build()?;
            let handle = runtime.handle().clone();
            let run = move || runtime.block_on(std::future::pending::<()>());
            std::thread::Builder::new().name("storage".into()).spawn(run)?;
            Ok(handle)
        });
        started.as_ref().map_err(|error| io::Error::other(format!("cannot start the storage thread: {error}")))
    }
}

impl Bucket {
    pub(super) fn new(target: UploadTarget, thread: Arc<StorageThread>, outlines: Arc<OutlineCache>) -> Self {
        Self {
            target,
            thread,
            outlines,
            client: Mutex::default(),
            outage: Mutex::default(),
            listings: ListingCache::default(),
        }
    }

    /// Waits for a request on a thread that may block.
    pub(crate) fn block_on<T>(&self, request: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        self.thread.handle()?.block_on(request)
    }

    /// Runs a job on the storage thread. It continues if the caller does not wait.
    pub(crate) async fn call<T: Send + 'static, F: Future<Output = io::Result<T>> + Send + 'static>(
        self: &Arc<Self>,
        job: impl FnOnce(Arc<dyn ObjectStore>) -> F + Send + 'static,
    ) -> io::Result<T> {
        let bucket = self.clone();
        let done = self.thread.handle()?.spawn(async move { job(bucket.client().await?).await }).await?;
        done.map_err(|error| io::Error::new(error.kind(), format!("{}: {}", self.target, describe(&error))))
    }

    /// Lists the objects and folders directly in a folder.
    pub(crate) async fn list(self: &Arc<Self>, folder: &str) -> io::Result<ListResult> {
        if let Some(why) = self.outage.lock().clone() {
            return Err(io::Error::other(why));
        }
        let listed = self.try_list(folder).await;
        if let Err(cause) = &listed
            && self.outage.lock().replace(cause.to_string()).is_none()
        {
            error!("cannot use the second storage: {cause}; segments stay on this node, and it is retried");
            self.thread.handle()?.spawn(probe(Arc::downgrade(self), folder.to_owned()));
        }
        listed
    }

    /// Returns a range of an object, cut off at its end, and the object's length.
    pub(crate) async fn read(self: &Arc<Self>, key: &str, range: Range<u64>) -> io::Result<(Bytes, u64)> {
        let key = object_path(key)?;
        self.call(|client| async move {
            let read = async {
                let object = client.get_opts(&key, GetOptions::new().with_range(Some(range))).await?;
                let length = object.meta.size;
                Ok::<_, io::Error>((object.bytes().await?, length))
            };
            timeout(READ_TIMEOUT, read).await?
        })
        .await
    }

    async fn try_list(self: &Arc<Self>, folder: &str) -> io::Result<ListResult> {
        let folder = object_path(folder)?;
        let list = |client: Arc<dyn ObjectStore>| async move {
            Ok(timeout(LIST_TIMEOUT, client.list_with_delimiter(Some(&folder))).await??)
        };
        self.call(list).await.inspect_err(|_| self.reconnect())
    }

    async fn client(&self) -> io::Result<Arc<dyn ObjectStore>> {
        // A folder is looked for each time, because a share may have been unmounted.
        let known = self.client.lock().clone().filter(|_| matches!(self.target, UploadTarget::Bucket(_)));
        if let Some(client) = known {
            return Ok(client);
        }
        let target = self.target.clone();
        let client = tokio::task::spawn_blocking(move || connect(&target)).await??;
        Ok(self.client.lock().insert(client).clone())
    }

    /// Makes the next request read the credentials again.
    pub(crate) fn reconnect(&self) {
        *self.client.lock() = None;
    }
}

pub(crate) fn object_path(key: &str) -> io::Result<Path> {
    Path::parse(key).map_err(io::Error::other)
}

/// Repeats a failed listing until it works, or the storage is no longer configured.
async fn probe(bucket: Weak<Bucket>, folder: String) {
    loop {
        sleep(PROBE_EVERY).await;
        let Some(bucket) = bucket.upgrade() else { return };
        if bucket.try_list(&folder).await.is_ok() {
            *bucket.outage.lock() = None;
            return info!(storage = %bucket.target, "the second storage works again");
        }
    }
}

/// Adds the root cause, such as a refused connection, which the client's own message leaves out.
fn describe(error: &io::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let (text, cause) = (error.to_string(), causes.last().map(ToString::to_string).unwrap_or_default());
    let text = if text.contains(&cause) { text } else { format!("{text}: {cause}") };
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
