//! Source state that outlives a connection: the current failure, which the API reports, and the client backend that
//! worked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use tokio::sync::watch;
use url::Url;
use weft_proto::id::PathName;

use super::activity::{SOURCES_BY_PATH, SourceActivity};
use super::{SourceEnd, login};
use crate::camera::CameraEvents;
use crate::retry::{RetryLogThrottle, redact, without_errno};
use crate::session::registry::{Collection, CollectionRow};

/// The limit on idle entries, since regular expressions can match any number of paths. Each takes about 500 bytes.
const IDLE_MAX: usize = 4096;

/// A connection that takes longer to open is probably being dropped by a firewall or sent nowhere.
const SLOW_CONNECT: Duration = Duration::from_secs(2);

/// A source that breaks this soon after it has recovered is unsteady, until it has run for this long.
const STEADY_AFTER: Duration = Duration::from_secs(30);

/// A failed start of an on-demand source counts for this long, which bridges the pause until its viewers try again.
const FAILED_START_MEMORY: Duration = Duration::from_secs(20);

/// All sources of a node. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct SourceRegistry {
    statuses: Arc<Mutex<BTreeMap<PathName, Arc<SourceStatus>>>>,
    /// The assigned sources that must stay disconnected while another node takes them over.
    pub suspended: watch::Sender<BTreeSet<PathName>>,
    /// The number of rebalancing moves that this node has led: completed, and failed.
    pub rebalanced: Arc<[AtomicU64; 2]>,
}

/// A source's current failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceFailure {
    /// A readable message with passwords redacted.
    pub reason: String,
    /// When the source stopped delivering media.
    pub since: SystemTime,
}

/// A source whose server cannot be reached from this node, as opposed to one that refuses a request.
#[derive(Debug)]
pub struct Unreachable {
    /// The error.
    pub reason: String,
    /// Whether this node has reached it before.
    pub has_worked: bool,
    /// The source's status.
    pub status: Arc<SourceStatus>,
}

/// The recent failures of a source.
#[derive(Debug, Default)]
struct RecentBreaks {
    /// When it last recovered from a failure.
    recovered: Option<Instant>,
    /// The reason of the latest break, if that came soon after a recovery.
    relapse: Option<String>,
}

impl RecentBreaks {
    fn has_just_recovered(&self, now: Instant) -> bool {
        self.recovered.is_some_and(|at| now - at < STEADY_AFTER)
    }

    fn broke(&mut self, reason: &str, now: Instant) {
        self.relapse = self.has_just_recovered(now).then(|| reason.to_owned());
    }

    fn unsteady(&self, now: Instant) -> Option<String> {
        if self.has_just_recovered(now) { self.relapse.clone() } else { None }
    }
}

/// The status of one source.
#[derive(Debug)]
pub struct SourceStatus {
    url: String,
    failure: Mutex<Option<SourceFailure>>,
    breaks: Mutex<RecentBreaks>,
    /// The failure with which an on-demand source was last stopped, and when.
    failed_start: Mutex<Option<(Instant, SourceFailure)>>,
    events: Mutex<Option<CameraEvents>>,
    pub(super) logged: Mutex<RetryLogThrottle>,
    pub(super) activity: Arc<SourceActivity>,
    /// The backend that last delivered media. The numbering is protocol-specific.
    backend: AtomicU8,
    /// When the connection that is being opened was started.
    connecting: Mutex<Option<Instant>>,
    /// For a source that listens on a certain address, whether this node has it.
    has_address: Mutex<Option<bool>>,
    is_unreachable: AtomicBool,
    has_worked: AtomicBool,
    /// Whether a source that listens has received anything in its current attempt.
    has_sender: AtomicBool,
    /// Held during an attempt, and while attempts are paused.
    turn: tokio::sync::Mutex<()>,
}

impl SourceRegistry {
    /// Returns the status of a path's source, replacing it if the URL has changed.
    pub fn record(&self, path: &PathName, url: &str) -> Arc<SourceStatus> {
        let mut records = self.statuses.lock();
        if let Some(known) = records.get(path).filter(|known| known.url == url) {
            return known.clone();
        }
        // Entries in use may exceed the limit, and a pass for each new one would then take quadratic time.
        if records.len().is_multiple_of(IDLE_MAX) {
            records.retain(|_, record| Arc::strong_count(record) > 1);
        }
        let record = Arc::new(SourceStatus::new(url));
        records.insert(path.clone(), record.clone());
        record
    }

    /// The list of [`SOURCES_BY_PATH`]. It has no listener, and so no routes of its own.
    pub fn by_path(&self) -> Collection {
        let statuses = self.statuses.clone();
        Collection::read_only(SOURCES_BY_PATH, "", move || {
            let row = |(path, status): (&PathName, &Arc<SourceStatus>)| {
                let status = status.clone();
                CollectionRow::named(path.to_string(), move || {
                    let failure = status.failure.lock().clone();
                    status.activity.row(failure.as_ref().map(|failure| failure.reason.as_str()))
                })
            };
            statuses.lock().iter().filter(|(_, status)| status.activity.is_pulled()).map(row).collect()
        })
    }

    /// Whether a path's source listens on an address of this node.
    pub fn listens_here(&self, path: &PathName) -> bool {
        self.statuses.lock().get(path).is_some_and(|status| *status.has_address.lock() == Some(true))
    }

    /// Whether a path's source listens and receives something, even if that is not published yet.
    pub fn has_sender(&self, path: &PathName) -> bool {
        self.statuses.lock().get(path).is_some_and(|status| status.has_sender())
    }

    /// Returns a path's source if its server cannot be reached.
    pub fn unreachable(&self, path: &PathName) -> Option<Unreachable> {
        let status = self.statuses.lock().get(path)?.clone();
        let failure = status.failure.lock().clone().filter(|_| status.is_unreachable.load(Ordering::Relaxed));
        let is_slow = status.connecting.lock().is_some_and(|since| since.elapsed() >= SLOW_CONNECT);
        let reason = failure
            .map(|failure| failure.reason)
            .or_else(|| is_slow.then(|| "connecting gets no response".to_owned()))?;
        Some(Unreachable { reason, has_worked: status.has_worked.load(Ordering::Relaxed), status })
    }

    /// Waits until a source that was told to stop has closed its connection.
    pub async fn disconnected(&self, path: &PathName) {
        let status = self.statuses.lock().get(path).cloned();
        if let Some(status) = status {
            drop(status.pause().await);
        }
    }

    /// Returns the paths whose source is failing, sorted by name.
    pub fn failing(&self) -> Vec<PathName> {
        self.statuses.lock().iter().filter(|(_, status)| status.is_failing()).map(|(path, _)| path.clone()).collect()
    }

    /// Returns the paths whose source keeps breaking, each with the latest reason. It may be running at this moment.
    pub fn unsteady(&self) -> Vec<(PathName, String)> {
        let now = Instant::now();
        let statuses = self.statuses.lock();
        statuses.iter().filter_map(|(path, status)| Some((path.clone(), status.breaks.lock().unsteady(now)?))).collect()
    }

    /// Returns the on-demand paths whose start has just failed, each with the reason and its URL.
    pub fn failed_starts(&self) -> Vec<(PathName, String, String)> {
        let statuses = self.statuses.lock();
        statuses
            .iter()
            .filter_map(|(path, it)| Some((path.clone(), it.failed_start()?.reason, it.url.clone())))
            .collect()
    }

    /// Returns the paths that follow their camera's events, sorted by name.
    pub fn all_events(&self) -> Vec<(PathName, CameraEvents)> {
        let statuses = self.statuses.lock();
        statuses.iter().filter_map(|(path, status)| Some((path.clone(), status.events.lock().clone()?))).collect()
    }

    /// Returns the state of a path's camera events, if it follows them.
    pub fn events(&self, path: &PathName) -> Option<CameraEvents> {
        self.statuses.lock().get(path)?.events.lock().clone()
    }

    /// Returns the current failure of a path's source, if any.
    pub fn failure(&self, path: &PathName) -> Option<SourceFailure> {
        self.statuses.lock().get(path)?.failure.lock().clone()
    }
}

impl SourceStatus {
    fn new(url: &str) -> Self {
        let (failure, logged) = (Mutex::default(), Mutex::default());
        Self {
            url: url.to_owned(),
            failure,
            breaks: Mutex::default(),
            failed_start: Mutex::default(),
            events: Mutex::default(),
            logged,
            activity: Arc::default(),
            backend: AtomicU8::new(0),
            connecting: Mutex::default(),
            has_address: Mutex::default(),
            is_unreachable: AtomicBool::new(false),
            has_worked: AtomicBool::new(false),
            has_sender: AtomicBool::new(false),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Records a failure and returns its redacted message.
    pub fn fail(&self, end: &SourceEnd) -> String {
        let reason = without_secrets(&end.to_string(), &self.url);
        // An attempt that times out while it connects is cancelled, and leaves its start time behind.
        let is_unreachable = self.connecting.lock().take().is_some() || matches!(end, SourceEnd::Connect { .. });
        self.is_unreachable.store(is_unreachable || *self.has_address.lock() == Some(false), Ordering::Relaxed);
        let mut failure = self.failure.lock();
        let since = failure.clone().or_else(|| self.failed_start()).map_or_else(SystemTime::now, |before| before.since);
        let shown = without_errno(&reason);
        if failure.is_none() {
            self.breaks.lock().broke(&shown, Instant::now());
        }
        *failure = Some(SourceFailure { reason: shown, since });
        reason
    }

    /// Records that a failing source delivers media again.
    pub(crate) fn recovered(&self) {
        self.breaks.lock().recovered = Some(Instant::now());
        self.clear_failure();
    }

    /// Records that the source is no longer pulled.
    pub(crate) fn stopped(&self, is_on_demand: bool) {
        let failure = self.failure.lock().take();
        if is_on_demand && let Some(failure) = failure {
            *self.failed_start.lock() = Some((Instant::now(), failure));
        }
        *self.breaks.lock() = RecentBreaks::default();
        self.clear_failure();
    }

    /// Records that the source has its tracks.
    pub(super) fn started(&self) {
        *self.failed_start.lock() = None;
    }

    fn failed_start(&self) -> Option<SourceFailure> {
        let (stopped, failure) = self.failed_start.lock().clone()?;
        (stopped.elapsed() < FAILED_START_MEMORY).then_some(failure)
    }

    fn clear_failure(&self) {
        *self.failure.lock() = None;
        *self.connecting.lock() = None;
        *self.has_address.lock() = None;
    }

    /// Records the state of the camera's events, or that they are not followed.
    pub fn set_events(&self, events: Option<CameraEvents>) {
        *self.events.lock() = events;
    }

    /// Sets the function that renders the API's `typeSpecific` until the attempt ends.
    pub fn describe_connection(&self, describe: impl Fn() -> serde_json::Value + Send + Sync + 'static) {
        self.activity.set_connection(Some(Box::new(describe)));
    }

    /// Records that the source has no connection.
    pub fn clear_connection(&self) {
        self.activity.set_connection(None);
    }

    /// Records that a connection to the server is being opened.
    pub fn connecting(&self) {
        *self.connecting.lock() = Some(Instant::now());
    }

    /// Records that the source listens on a certain address, and whether this node has it.
    pub fn listens(&self, has_address: bool) {
        *self.has_address.lock() = Some(has_address);
    }

    /// Records whether a source that listens receives anything.
    pub fn set_has_sender(&self, has_sender: bool) {
        self.has_sender.store(has_sender, Ordering::Relaxed);
    }

    pub(super) fn has_sender(&self) -> bool {
        self.has_sender.load(Ordering::Relaxed)
    }

    /// Records that the server has accepted a connection.
    pub fn connected(&self) {
        *self.connecting.lock() = None;
        self.is_unreachable.store(false, Ordering::Relaxed);
        self.has_worked.store(true, Ordering::Relaxed);
    }

    /// Waits for the current attempt to end. No other starts until the guard is dropped.
    pub async fn pause(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Whether the source is failing.
    pub fn is_failing(&self) -> bool {
        self.failure.lock().is_some()
    }

    /// The backend that last delivered media, or 0 if none has.
    pub fn backend(&self) -> u8 {
        self.backend.load(Ordering::Relaxed)
    }

    /// Records the backend that delivered media. 0 clears it.
    pub fn remember(&self, backend: u8) {
        self.backend.store(backend, Ordering::Relaxed);
    }
}

/// Redacts secrets, because servers echo URLs in their responses, either verbatim or decoded.
pub fn without_secrets(text: &str, url: &str) -> String {
    const WRONG_LOGIN: &str = "wrong user or password";
    let Ok(url) = Url::parse(url) else { return text.to_owned() };
    let raw = url.password().unwrap_or_default().to_owned();
    let (_, decoded) = login(&url).unwrap_or_default();
    let query = url.query().unwrap_or_default();
    let mut out = text.replace(query, &weft_base::text::redact_query(query));
    for secret in [raw, decoded] {
        // Redacting a word of our own message would garble it, and give the password away.
        out = Vec::from_iter(out.split(WRONG_LOGIN).map(|part| redact(part, &secret))).join(WRONG_LOGIN);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path() -> PathName {
        PathName::new("cam").unwrap()
    }

    #[test]
    fn password_is_not_redacted_in_our_own_words() {
        let text = without_secrets("rtsp://cam:wrong@h/: wrong user or password", "rtsp://cam:wrong@h/");
        assert_eq!(text, "rtsp://cam:***@h/: wrong user or password");
    }

    #[test]
    fn failure_is_reported_until_cleared() {
        let registry = SourceRegistry::default();
        let record = registry.record(&path(), "rtsp://h/a");
        assert_eq!(registry.failure(&path()), None);
        let refused = std::io::Error::from_raw_os_error(111);
        record.fail(&SourceEnd::Connect { host: "h:554".into(), error: refused });
        let first = registry.failure(&path()).unwrap();
        assert_eq!(first.reason, "cannot connect to h:554: Connection refused");
        record.fail(&SourceEnd::Closed);
        assert_eq!(
            registry.failure(&path()),
            Some(SourceFailure { reason: "closed by the server".into(), since: first.since })
        );
        assert_eq!(registry.failing(), [path()]);
        record.clear_failure();
        assert_eq!((registry.failure(&path()), registry.failing()), (None, Vec::new()));
    }

    #[test]
    fn source_is_unsteady_from_a_relapse_until_it_has_run() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut breaks = RecentBreaks::default();
        breaks.broke("closed", at(0));
        breaks.recovered = Some(at(1));
        assert_eq!(breaks.unsteady(at(2)), None, "one break is no pattern");
        breaks.broke("timed out", at(14));
        breaks.recovered = Some(at(15));
        assert_eq!(breaks.unsteady(at(44)).as_deref(), Some("timed out"));
        assert_eq!(breaks.unsteady(at(45)), None);
        breaks.broke("closed", at(100));
        breaks.recovered = Some(at(101));
        assert_eq!(breaks.unsteady(at(102)), None);
    }

    #[test]
    fn failure_outlasts_a_start_on_demand() {
        let registry = SourceRegistry::default();
        let record = registry.record(&path(), "rtsp://h/a");
        record.fail(&SourceEnd::Closed);
        let first = registry.failure(&path());
        record.stopped(true);
        assert_eq!(registry.failed_starts().len(), 1);
        record.fail(&SourceEnd::Closed);
        assert_eq!(registry.failure(&path()), first);
        record.started();
        assert_eq!(registry.failed_starts(), []);
    }

    #[test]
    fn url_change_resets_status() {
        let registry = SourceRegistry::default();
        registry.record(&path(), "rtsp://h/a").remember(2);
        assert_eq!(registry.record(&path(), "rtsp://h/a").backend(), 2);
        assert_eq!(registry.record(&path(), "rtsp://h/b").backend(), 0);
    }

    #[test]
    fn echoed_passwords_are_redacted() {
        let url = "rtsp://me:p%40ss@h/a";
        let redacted = |text: &str| without_secrets(text, url);
        assert_eq!(redacted("404 rtsp://me:p%40ss@h/a, or p@ss"), "404 rtsp://me:***@h/a, or ***");
        assert_eq!(
            without_secrets("401: user 0, password 01 or 0", "rtsp://me:0@h/"),
            "401: user ***, password 01 or ***"
        );
        assert_eq!(without_secrets("closed", "rtsp://me@h/"), "closed");
        assert_eq!(without_secrets("0xx", "rtsp://me:x@h/"), "0xx");
    }
}
