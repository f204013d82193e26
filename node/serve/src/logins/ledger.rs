//! The budgets of a node, and the reports by which nodes merge theirs.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;
use url::Url;
use weft_proto::time::Now;

use super::budget::{LoginBudget, LoginTarget, MEMORY, REMEMBERED_MAX, RefusedLogin, WINDOW};

/// Beyond this many logins, those that are neither in use nor refused are forgotten, and other nodes add none.
const LOGINS_MAX: usize = 16_384;

/// Nodes that retry the same login do so this far apart, so that each hears of the other's refusal first.
const STAGGER_STEP: Duration = Duration::from_millis(500);

/// The budgets of all hosts and logins.
#[derive(Debug)]
pub struct LoginLedger {
    origin: Instant,
    entries: Mutex<BTreeMap<u64, Arc<LoginEntry>>>,
    pub(super) stagger: Mutex<Duration>,
    /// Notified when there is something new to report.
    pub has_news: Notify,
}

#[derive(Debug, Default)]
pub(super) struct LoginEntry {
    pub(super) state: Mutex<LoginEntryState>,
    /// Held while a login is on its way, so that eight channels do not send eight wrong ones at once.
    pub(super) turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
pub(super) struct LoginEntryState {
    pub(super) budget: LoginBudget,
    /// A path that has the login. The nodes that may pull it get the reports.
    pub(super) path: String,
    /// The latest message of each target that has refused this node.
    pub(super) reasons: BTreeMap<LoginTarget, String>,
    pub(super) is_unreported: bool,
    /// The latest keep-alive that has been scheduled.
    pub(super) last_keep_alive: Option<Instant>,
}

/// The refusals of one login, for another node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoginReport {
    /// A path that has the login.
    pub path: String,
    /// A hash of the host, the user and the password.
    login: u64,
    /// Each with its age in milliseconds, because the nodes' clocks may differ.
    refusals: Vec<(u64, RefusedLogin)>,
}

impl LoginReport {
    /// Whether it is about the host and login of this URL.
    pub fn concerns(&self, url: &str) -> bool {
        Url::parse(url).is_ok_and(|url| login_id(&url) == self.login)
    }
}

impl LoginLedger {
    /// A camera counts by the client's address, so sources that are only tried share the ledger of those that run.
    pub fn of_process() -> &'static Arc<Self> {
        static LEDGER: LazyLock<Arc<LoginLedger>> = LazyLock::new(LoginLedger::new);
        &LEDGER
    }

    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            origin: Instant::now(),
            entries: Mutex::default(),
            stagger: Mutex::default(),
            has_news: Notify::new(),
        })
    }

    /// Sets this node's position among those that may use the same logins.
    pub fn set_position(&self, position: u32) {
        *self.stagger.lock() = STAGGER_STEP * position;
    }

    /// Reports the logins that have changed since the last call, and with `repeats` also those with recent refusals.
    pub fn take_reports(&self, repeats: bool) -> Vec<LoginReport> {
        let now = self.now();
        let mut reports = Vec::new();
        for (login, entry) in self.entries.lock().iter() {
            let mut state = entry.state.lock();
            if std::mem::take(&mut state.is_unreported) || repeats && state.has_recent_refusal(now) {
                let refusals = state.budget.refusals.iter().map(|(at, it)| (now.since(*at).as_millis() as u64, *it));
                reports.push(LoginReport { path: state.path.clone(), login: *login, refusals: refusals.collect() });
            }
        }
        reports
    }

    /// Adds another node's report. Reports may be lost, repeated or reordered.
    pub fn merge(&self, report: &LoginReport) {
        {
            let entries = self.entries.lock();
            if entries.len() > LOGINS_MAX && !entries.contains_key(&report.login) {
                return;
            }
        }
        let entry = self.entry(report.login);
        let mut state = entry.state.lock();
        state.path.clone_from(&report.path);
        for (age_millis, refusal) in report.refusals.iter().take(REMEMBERED_MAX) {
            let at = Now::from_micros(self.now().micros().saturating_sub(age_millis.saturating_mul(1000)));
            if state.budget.add(at, *refusal) {
                self.announce(&mut state);
            }
        }
    }

    pub(super) fn announce(&self, state: &mut LoginEntryState) {
        state.is_unreported = true;
        self.has_news.notify_one();
    }

    pub(super) fn entry(&self, login: u64) -> Arc<LoginEntry> {
        let mut entries = self.entries.lock();
        if entries.len() >= LOGINS_MAX && !entries.contains_key(&login) {
            let now = self.now();
            entries.retain(|_, entry| Arc::strong_count(entry) > 1 || entry.state.lock().has_recent_refusal(now));
        }
        entries.entry(login).or_default().clone()
    }

    /// The clock starts late enough for the refusals that other nodes had before this one started.
    pub(super) fn now(&self) -> Now {
        Now::default().after(MEMORY + self.origin.elapsed())
    }
}

impl LoginEntryState {
    fn has_recent_refusal(&self, now: Now) -> bool {
        self.budget.counted(now).any(|(at, _)| now.since(*at) < WINDOW)
    }
}

pub(super) fn login_id(url: &Url) -> u64 {
    let host = url.host_str().unwrap_or_default().to_ascii_lowercase();
    let login = format!("{}\n{}", url.username(), url.password().unwrap_or_default());
    stable_hash(&format!("{host}\n{}", percent_decode_str(&login).decode_utf8_lossy()))
}

/// A hash that is the same on all nodes and in all releases.
pub(super) fn stable_hash(text: &str) -> u64 {
    digest(&SHA256, text.as_bytes()).as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}
