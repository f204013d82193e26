//! The audit trail: a stored entry, a log line and an optional webhook event for each sensitive act.
//!
//! Recording an act never waits for the disk. Entries stay in memory until a task has stored them. Only the response to a
//! change waits for that, with [`AuditTrail::flush`].

mod entry;
mod journal;
mod store;

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tracing::info;
use weft_base::clock::rfc3339_millis;
use weft_base::state::{DataFolder, files};
use weft_cluster::task::{spawn, spawn_blocking};
use weft_config::Config;
use weft_config::webhooks::AUDIT;

pub use self::entry::{AuditAct, AuditEntry, AuditEvent, AuditFilter, AuditResult};
use self::journal::{AuditJournal, EntryClass};
use self::store::AuditFiles;
use crate::auth::{Action, AuthError, AuthRequest};
use crate::hooks::Hooks;
use crate::limits::{AUDIT_COUNTS_MAX, AUDIT_LISTED_MAX, WEBHOOK_QUEUE_MAX};

/// The pause after a write, and after one that has failed.
const WRITE_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The time that one count of anonymous viewers covers.
const COUNT_INTERVAL: Duration = Duration::from_secs(3600);

/// A session repeats its event this often, which keeps its series open.
const SESSION_INTERVAL: Duration = Duration::from_secs(60);

/// How long a flush waits for the disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The audit trail of one node.
pub struct AuditTrail {
    node: String,
    hooks: Arc<Hooks>,
    config: Arc<ArcSwap<Config>>,
    journal: Mutex<AuditJournal>,
    /// Locked while the files are in use, so that a search finds each entry once. Only blocking threads lock it.
    folder: Mutex<DataFolder>,
    /// Held during a write, so that a hung disk blocks one thread however many flushes time out.
    writing: Arc<tokio::sync::Mutex<()>>,
    has_news: Notify,
}

/// An act in progress. It is recorded when dropped, so a client cannot avoid its entry by disconnecting.
pub struct PendingAct<'a> {
    trail: &'a AuditTrail,
    event: AuditEvent,
}

/// A session that watches a path. It gets an entry every hour until this is dropped.
#[derive(Debug)]
pub struct AuditedSession(Option<AbortHandle>);

impl AuditTrail {
    /// Creates the trail of the node with this label.
    pub fn new(node: &str, hooks: Arc<Hooks>, config: Arc<ArcSwap<Config>>, folder: DataFolder) -> Arc<Self> {
        let folder = Mutex::new(folder);
        Arc::new(Self {
            node: node.to_owned(),
            hooks,
            config,
            journal: Mutex::default(),
            folder,
            writing: Arc::default(),
            has_news: Notify::new(),
        })
    }

    /// Stores the entries. Never returns.
    pub async fn run(self: Arc<Self>) {
        let store = async {
            loop {
                self.has_news.notified().await;
                while !self.store().await {
                    sleep(RETRY_PAUSE).await;
                }
                sleep(WRITE_PAUSE).await;
            }
        };
        let count = async {
            loop {
                sleep(COUNT_INTERVAL).await;
                self.end_counts();
            }
        };
        tokio::join!(store, count);
    }

    /// Stores what is left, before the node stops.
    pub async fn finish(self: &Arc<Self>) {
        self.end_counts();
        self.flush().await;
    }

    /// Writes the entries recorded so far, so that they survive the process. If the disk is full or hangs, they stay in
    /// memory and are written later.
    pub async fn flush(self: &Arc<Self>) {
        let _ = timeout(FLUSH_TIMEOUT, self.store()).await;
    }

    /// Records an act.
    pub fn record(&self, event: &AuditEvent) {
        let class = EntryClass::of(event);
        if class == EntryClass::Anonymous && matches!(event.act, AuditAct::Use(Action::Read) | AuditAct::Snapshot) {
            return self.count(event);
        }
        let entry = self.journal.lock().admit(event, Instant::now());
        if let Some(entry) = entry {
            self.publish(class, self.stamp(entry));
        }
    }

    /// Records a session that begins to watch a path.
    pub fn record_session(self: &Arc<Self>, event: AuditEvent) -> AuditedSession {
        self.record(&event);
        let trail = self.clone();
        let has_login = !event.user.is_empty();
        let repeat = async move {
            loop {
                sleep(SESSION_INTERVAL).await;
                trail.record(&event);
            }
        };
        AuditedSession(has_login.then(|| spawn(repeat).abort_handle()))
    }

    /// Records an act as the first of its series.
    pub fn record_first(&self, event: &AuditEvent) {
        self.journal.lock().end_series(event);
        self.record(event);
    }

    /// Records a refusal. Most clients try without credentials first, which is not recorded.
    pub fn record_refusal(&self, request: &AuthRequest<'_>, object: &str, error: AuthError) {
        if error != AuthError::NoCredentials {
            self.record(&AuditEvent { result: AuditResult::Refused(error), ..AuditEvent::attempt(request, object) });
        }
    }

    /// Begins an act.
    pub const fn begin(&self, event: AuditEvent) -> PendingAct<'_> {
        PendingAct { trail: self, event }
    }

    /// The newest entries of each class that pass a filter. Fails if a file cannot be read.
    pub async fn newest(self: &Arc<Self>, filter: AuditFilter) -> io::Result<Vec<Vec<AuditEntry>>> {
        let trail = self.clone();
        let find = move || EntryClass::ALL.into_iter().map(|class| trail.find(class, &filter)).collect();
        spawn_blocking(find).await.map_err(|error| io::Error::other(error.to_string()))?
    }

    fn find(&self, class: EntryClass, filter: &AuditFilter) -> io::Result<Vec<AuditEntry>> {
        let folder = self.folder.lock();
        let is_selected = filter.predicate();
        let unstored = self.journal.lock().unstored(class);
        let mut found = unstored.into_iter().rev().filter(&is_selected).take(AUDIT_LISTED_MAX).collect();
        if let Some(path) = folder.path() {
            AuditFiles::new(&path.join(files::AUDIT), class).find(is_selected, AUDIT_LISTED_MAX, &mut found)?;
        }
        Ok(found)
    }

    /// Returns whether nothing is left to retry.
    async fn store(self: &Arc<Self>) -> bool {
        let trail = self.clone();
        let turn = self.writing.clone().lock_owned().await;
        let write = move || {
            // The turn ends with the write, even if the caller has stopped waiting.
            let _turn = turn;
            trail.write_files()
        };
        spawn_blocking(write).await.unwrap_or(false)
    }

    fn write_files(&self) -> bool {
        let folder = self.folder.lock();
        let Some(path) = folder.writable(files::AUDIT) else { return true };
        let mut result = Ok(());
        for class in EntryClass::ALL {
            let entries = self.journal.lock().take(class);
            if !entries.is_empty()
                && let Err(error) = AuditFiles::new(&path, class).append(entries.iter())
            {
                self.journal.lock().restore(class, entries);
                result = Err(error);
            }
        }
        folder.note_write(files::AUDIT, &result);
        result.is_ok()
    }

    fn count(&self, event: &AuditEvent) {
        if event.result == AuditResult::Done
            && self.journal.lock().count(event, |entry| self.stamp(entry)) >= AUDIT_COUNTS_MAX
        {
            self.end_counts();
        }
    }

    fn end_counts(&self) {
        let counts = self.journal.lock().end_counts();
        counts.into_iter().for_each(|entry| self.publish(EntryClass::Anonymous, entry));
    }

    fn stamp(&self, mut entry: AuditEntry) -> AuditEntry {
        // The note is all that tells one guest from another, and it goes when the link is revoked.
        entry.note.push_str(self.config.load().auth.link_note(&entry.user));
        AuditEntry { time: rfc3339_millis(SystemTime::now()), node: self.node.clone(), ..entry }
    }

    fn publish(&self, class: EntryClass, entry: AuditEntry) {
        log(&entry);
        let reserve = match class {
            EntryClass::Administration => 0,
            EntryClass::Staff => WEBHOOK_QUEUE_MAX / 8,
            EntryClass::Refusal => WEBHOOK_QUEUE_MAX / 2,
            EntryClass::Viewing | EntryClass::Anonymous => WEBHOOK_QUEUE_MAX / 4 * 3,
        };
        self.hooks.send_event_leaving(AUDIT, reserve, || json!(entry));
        self.journal.lock().keep(class, entry);
        self.has_news.notify_one();
    }
}

impl PendingAct<'_> {
    /// Records the act with its outcome, and returns that.
    pub fn finish<T, E>(mut self, outcome: Result<T, E>) -> Result<T, E> {
        self.event.result = AuditResult::of(outcome.is_ok());
        outcome
    }
}

impl Drop for PendingAct<'_> {
    fn drop(&mut self) {
        self.trail.record(&self.event);
    }
}

impl Drop for AuditedSession {
    fn drop(&mut self) {
        self.0.iter().for_each(AbortHandle::abort);
    }
}

/// The client's text comes last, so that it cannot mislead a pattern for the address.
fn log(entry: &AuditEntry) {
    let AuditEntry { act, result, reason, address, user, object, detail, omitted, count, .. } = entry;
    let [reason, detail] = [reason, detail].map(|text| (!text.is_empty()).then_some(text));
    let [omitted, count] = [omitted, count].map(|number| (*number > 0).then_some(number));
    info!(parent: None, act, result, reason, address, user, object, detail, omitted, count, "audit");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix::test]
    #[expect(clippy::await_holding_lock, reason = "the lock stands for a disk that hangs")]
    async fn flush_gives_up_on_a_hung_disk() {
        let config = Arc::new(ArcSwap::from_pointee(weft_config::testing::config("")));
        let hooks = Hooks::new(config.clone(), "a", actix_rt::Arbiter::current(), None);
        let trail = AuditTrail::new("a", hooks, config, DataFolder::default());
        let hung = trail.folder.lock();
        let flushes = futures_util::future::join_all((0..10).map(|_| trail.flush()));
        let flushed = timeout(5 * FLUSH_TIMEOUT, flushes).await;
        let blocked_threads = Arc::strong_count(&trail) - 1;
        drop(hung);
        assert!(flushed.is_ok());
        assert_eq!(blocked_threads, 1);
    }
}
