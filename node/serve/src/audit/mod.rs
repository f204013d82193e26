//! The audit trail: a log line and an optional webhook event for each sensitive act. The recent entries stay in memory.

mod entry;
mod journal;

use std::sync::Arc;
use std::time::{Instant, SystemTime};

use parking_lot::Mutex;
use serde_json::json;
use tracing::info;
use weft_base::clock::rfc3339_millis;
use weft_config::webhooks::AUDIT;

pub use self::entry::{AuditAct, AuditEntry, AuditEvent, AuditResult};
use self::journal::{AuditJournal, EntryClass};
use crate::auth::{AuthError, AuthRequest};
use crate::hooks::Hooks;
use crate::limits::WEBHOOK_QUEUE_MAX;

/// The audit trail of one node.
pub struct AuditTrail {
    node: String,
    hooks: Arc<Hooks>,
    journal: Mutex<AuditJournal>,
}

/// An act in progress. It is recorded when dropped, so a client cannot avoid its entry by disconnecting.
pub struct PendingAct<'a> {
    trail: &'a AuditTrail,
    event: AuditEvent,
}

impl AuditTrail {
    /// Creates the trail of the node with this label.
    pub fn new(node: &str, hooks: Arc<Hooks>) -> Arc<Self> {
        Arc::new(Self { node: node.to_owned(), hooks, journal: Mutex::default() })
    }

    /// Records an act.
    pub fn record(&self, event: &AuditEvent) {
        let Some(entry) = self.journal.lock().admit(event, Instant::now()) else { return };
        let entry = AuditEntry { time: rfc3339_millis(SystemTime::now()), node: self.node.clone(), ..entry };
        log(&entry);
        let class = EntryClass::of(event);
        let reserve = match class {
            EntryClass::Administration => 0,
            EntryClass::Viewing => WEBHOOK_QUEUE_MAX / 8,
            EntryClass::Refusal => WEBHOOK_QUEUE_MAX / 2,
        };
        self.hooks.send_event_leaving(AUDIT, reserve, || json!(entry));
        self.journal.lock().keep(class, entry);
    }

    /// Records an act as the first of its series.
    pub fn record_anew(&self, event: &AuditEvent) {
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

    /// The newest entries that contain a text, in any case: those of administration, of viewing, and refusals.
    pub fn newest(&self, search: &str) -> [Vec<AuditEntry>; 3] {
        self.journal.lock().newest(search)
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

/// The client's text comes last, so that it cannot mislead a pattern for the address.
fn log(entry: &AuditEntry) {
    let AuditEntry { act, result, reason, address, user, object, detail, omitted, .. } = entry;
    let [reason, detail] = [reason, detail].map(|text| (!text.is_empty()).then_some(text));
    let omitted = (*omitted > 0).then_some(omitted);
    info!(parent: None, act, result, reason, address, user, object, detail, omitted, "audit");
}
