//! One second storage. Its requests run on a thread of their own, because signing and TLS would delay the recorders.
//!
//! If a request times out, or the marker cannot be read, the storage counts as down, and queries fail at once until a
//! probe succeeds. Otherwise an outage would delay the playback of local files too. Any other failure affects only its
//! own folder or object.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::time::{sleep, timeout};
use tracing::{error, info};
use weft_cluster::task::spawn_blocking;
use weft_config::upload::UploadTarget;
use weft_problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_proto::wire::storage::RawListing;

use super::BucketContext;
use super::cache::ListingCache;
use super::connect::{connect, connect_edge};
use super::marker::ClaimState;
use super::nesting::InnerRoots;
use super::registry::configured_targets;
use super::relayed::RelayedStore;
use super::responses::ServiceFacts;
use super::store::Store;

/// The timeout of requests that carry no media.
pub(super) const SHORT_TIMEOUT: Duration = Duration::from_secs(10);

const PROBE_EVERY: Duration = Duration::from_secs(2);

/// The thread of all storages. It starts at first use.
#[derive(Default)]
pub(super) struct StorageThread(OnceLock<io::Result<Handle>>);

pub(crate) struct Bucket {
    pub(crate) target: UploadTarget,
    pub(super) shared: Arc<BucketContext>,
    /// Dropped after a failure, so that changed credential files are read.
    client: Mutex<Option<Arc<dyn Store>>>,
    pub(super) facts: Arc<ServiceFacts>,
    /// The cause of an outage.
    outage: Mutex<Option<String>>,
    pub(super) claim: ClaimState,
    pub(super) listings: ListingCache,
    pub(super) inner_roots: InnerRoots,
}

impl StorageThread {
    pub(super) fn handle(&self) -> io::Result<&Handle> {
        let started = self.0.get_or_init(|| {
            let runtime = Builder::new_current_thread().enable_all().thread_name("upload").build()?;
            let handle = runtime.handle().clone();
            let run = move || runtime.block_on(std::future::pending::<()>());
            std::thread::Builder::new().name("upload".into()).spawn(run)?;
            Ok(handle)
        });
        started.as_ref().map_err(|error| io::Error::other(format!("cannot start the storage thread: {error}")))
    }
}

impl Bucket {
    pub(super) fn new(target: UploadTarget, shared: Arc<BucketContext>) -> Self {
        Self {
            target,
            shared,
            client: Mutex::default(),
            facts: Arc::default(),
            outage: Mutex::default(),
            claim: ClaimState::default(),
            listings: ListingCache::default(),
            inner_roots: InnerRoots::default(),
        }
    }

    /// The present time by the clock of a bucket's service. A folder has no clock of its own.
    pub(crate) fn now(&self) -> Option<SystemTime> {
        self.facts.now()
    }

    /// Whether any path names it today.
    pub(crate) fn is_configured(&self) -> bool {
        configured_targets(&self.shared.files.config.load()).contains(&self.target)
    }

    /// Fails during an outage.
    pub(crate) fn check_up(&self) -> io::Result<()> {
        self.outage.lock().clone().map_or(Ok(()), |why| Err(io::Error::other(why)))
    }

    /// Waits for a request on a thread that may block.
    pub(crate) fn block_on<T>(&self, request: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        self.shared.thread.handle()?.block_on(request)
    }

    /// Runs a job on the storage thread. It continues if the caller does not wait.
    pub(super) async fn call<T: Send + 'static, F: Future<Output = io::Result<T>> + Send + 'static>(
        self: &Arc<Self>,
        job: impl FnOnce(Arc<dyn Store>) -> F + Send + 'static,
    ) -> io::Result<T> {
        let bucket = self.clone();
        let run = async move {
            let done = async { job(timeout(SHORT_TIMEOUT, bucket.client()).await??).await }.await;
            done.map_err(|error| bucket.note_failure(&error))
        };
        self.shared.thread.handle()?.spawn(run).await?
    }

    /// Lists the entries whose key begins with `start`. A folder that cannot be listed is reported.
    pub(super) async fn list(self: &Arc<Self>, start: &str) -> io::Result<RawListing> {
        self.claim().await?;
        let listed = self.list_unchecked(start).await;
        let folder = self.describe_folder(start);
        match &listed {
            Ok(_) => self.shared.problems.resolve(ProblemCode::FolderUnreadable, &folder),
            Err(error) => {
                self.current_claim().await?;
                let message = format!("cannot list the folder {folder}, so it is skipped: {error}");
                let remedy = "check its permissions and its disk";
                self.shared.problems.set(
                    ProblemCode::FolderUnreadable,
                    SubjectKind::File,
                    &folder,
                    Some(message),
                    remedy,
                );
            }
        }
        listed
    }

    pub(super) async fn list_unchecked(self: &Arc<Self>, start: &str) -> io::Result<RawListing> {
        let start = start.to_owned();
        self.call(|client| async move { client.list(start).await }).await
    }

    /// Returns a range of an object, cut off at its end, and the object's length.
    pub(super) async fn read(self: &Arc<Self>, key: &str, range: Range<u64>) -> io::Result<(Bytes, u64)> {
        let key = key.to_owned();
        self.call(|client| async move { client.read(&key, range).await }).await
    }

    /// Names the folder of a key for users.
    pub(super) fn describe_folder(&self, key: &str) -> String {
        let folder = &key[..key.rfind('/').map_or(0, |slash| slash + 1)];
        format!("{}/{folder}", self.target.to_string().trim_end_matches('/'))
    }

    /// Makes queries fail at once until the marker can be read again.
    pub(super) fn begin_outage(self: &Arc<Self>, cause: &io::Error) {
        let message = if self.is_configured() {
            format!("cannot use the second storage: {cause}; segments stay on this node, and it is retried")
        } else {
            format!(
                "cannot use an earlier second storage: {cause}; if it is gone for good, run `weft recordings forget`"
            )
        };
        let is_new = self.outage.lock().replace(cause.to_string()).is_none();
        if is_new && let Ok(thread) = self.shared.thread.handle() {
            error!("{message}");
            thread.spawn(probe(Arc::downgrade(self)));
        }
        let remedy = "check the storage, its credentials or its mount";
        let finding = ProblemFinding::new(
            ProblemCode::StorageDown,
            SubjectKind::Storage,
            self.target.identity(),
            message,
            remedy,
        );
        self.shared.problems.raise(finding);
    }

    pub(super) fn end_outage(&self) {
        if self.outage.lock().take().is_some() {
            self.shared.problems.resolve(ProblemCode::StorageDown, &self.target.identity());
            info!(storage = %self.target, "the second storage works again");
        }
    }

    /// Returns the error with the storage's name.
    fn note_failure(self: &Arc<Self>, error: &io::Error) -> io::Error {
        let named = io::Error::new(error.kind(), format!("{}: {}", self.target, describe(error)));
        if error.kind() != ErrorKind::NotFound {
            *self.client.lock() = None;
        }
        if error.kind() == ErrorKind::TimedOut {
            self.begin_outage(&named);
        }
        named
    }

    async fn client(&self) -> io::Result<Arc<dyn Store>> {
        // A folder is looked for each time, because a share may have been unmounted.
        let known = self.client.lock().clone().filter(|_| matches!(self.target, UploadTarget::Bucket(_)));
        if let Some(client) = known {
            return Ok(client);
        }
        let target = self.target.clone();
        let facts = self.facts.clone();
        let cores = self.shared.installation.cores();
        let is_edge = cores.is_some();
        let core_marker =
            self.shared.registry.load().get(&target.identity()).and_then(|known| known.core_marker.clone());
        let direct =
            move || if is_edge { connect_edge(&target, facts, core_marker) } else { connect(&target, facts, true) };
        let direct = spawn_blocking(direct).await?;
        // An edge that has been given credentials, or has the folder, saves the detour.
        let client: Arc<dyn Store> = match (direct, cores) {
            (Err(_), Some(cores)) => Arc::new(RelayedStore::new(cores, self.target.identity())),
            (direct, _) => Arc::new(direct?),
        };
        Ok(self.client.lock().insert(client).clone())
    }
}

impl Drop for Bucket {
    /// The storage is closed, or has other options. Its successor finds any lasting fault again.
    fn drop(&mut self) {
        let identity = self.target.identity();
        let root = self.describe_folder("");
        for code in ProblemCode::ALL.iter().copied().filter(|code| *code != ProblemCode::StorageVersioned) {
            let is_below = |subject: &str| code == ProblemCode::FolderUnreadable && subject.starts_with(&root);
            self.shared.problems.resolve_if(code, |subject| subject == identity || is_below(subject));
        }
    }
}

/// Runs until the outage is over, or the storage is closed.
async fn probe(bucket: Weak<Bucket>) {
    loop {
        sleep(PROBE_EVERY).await;
        let Some(bucket) = bucket.upgrade().filter(|bucket| bucket.check_up().is_err()) else { return };
        match bucket.read_claim().await {
            Ok(_) => return bucket.end_outage(),
            Err(cause) => bucket.begin_outage(&cause),
        }
    }
}

/// Adds the root cause, such as a refused connection, which the client's own message leaves out.
pub(super) fn describe(error: &io::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let (text, cause) = (error.to_string(), causes.last().map(ToString::to_string).unwrap_or_default());
    if text.contains("NoSuchBucket") {
        return "the bucket does not exist: create it, or correct `recordUploadPath`".to_owned();
    }
    let text = if text.contains(&cause) { text } else { format!("{text}: {cause}") };
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
