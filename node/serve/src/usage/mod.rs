//! Counts each path's traffic and viewing time on this node, for billing.
//!
//! Everything that moves a path's bytes holds its [`PathAccount`] meanwhile. Forwards, sources and downloads add to it
//! themselves. Sessions already count their bytes, so a [`SessionMeter`] collects those at each report and at their end.

mod counters;
mod meter;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::Instant;
use utoipa::ToSchema;
use weft_base::clock::rfc3339_millis;
use weft_cluster::PayloadCounter;
use weft_proto::id::PathName;

pub use self::counters::SessionCounters;
pub(crate) use self::meter::SessionMeter;
use crate::limits::ENDED_ACCOUNTS_MAX;

/// The accounts of a node's paths.
#[derive(Debug, Default)]
pub struct UsageLedger {
    accounts: Mutex<BTreeMap<PathName, LedgerEntry>>,
    /// The meters of the open sessions, by their addresses.
    meters: Mutex<HashMap<usize, Weak<SessionMeter>>>,
}

#[derive(Debug)]
struct LedgerEntry {
    account: Arc<PathAccount>,
    since: SystemTime,
    /// The totals of its last record.
    reported: [u64; 5],
    reported_at: Instant,
}

/// The totals of one path: the bytes of each [`TrafficKind`], then the microseconds of its viewers.
#[derive(Debug, Default)]
pub struct PathAccount([AtomicU64; 5]);

/// The category under which bytes are billed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficKind {
    /// From publishers and sources.
    Inbound,
    /// To readers of the live stream.
    Viewers,
    /// To the destinations of `forward`.
    Forwards,
    /// Recordings to clients.
    Replays,
}

/// The totals of one path on one node. Of the records with the same node, `path` and `since`, the largest counts.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UsageRecord {
    /// The path.
    #[schema(value_type = String)]
    #[serde(serialize_with = "as_text")]
    pub path: PathName,
    /// When the totals began: the path's first use after the node's start.
    since: String,
    /// From publishers and sources.
    inbound_bytes: u64,
    /// To readers of the live stream.
    viewer_bytes: u64,
    /// To the destinations of `forward`.
    forward_bytes: u64,
    /// Recordings to clients.
    replay_bytes: u64,
    /// The time that all viewers together have watched live.
    viewer_seconds: f64,
}

fn as_text<S: serde::Serializer>(path: &PathName, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(path.as_str())
}

impl UsageLedger {
    /// Returns a path's account. The path is active for as long as that is held.
    pub fn account(&self, path: &PathName) -> Arc<PathAccount> {
        let open = || LedgerEntry {
            account: Arc::default(),
            since: SystemTime::now(),
            reported: [0; 5],
            reported_at: Instant::now(),
        };
        // A camera's further profiles and its talkback are hidden paths, which a customer has never heard of.
        self.accounts.lock().entry(path.original()).or_insert_with(open).account.clone()
    }

    /// Makes the next report have the ended paths too.
    pub(crate) fn repeat_all(&self) {
        self.accounts.lock().values_mut().for_each(|entry| entry.reported = [0; 5]);
    }

    /// Returns a record for each path that is active, or has been since its last record.
    pub(crate) fn report(&self) -> Vec<UsageRecord> {
        let meters: Vec<_> = self.meters.lock().values().filter_map(Weak::upgrade).collect();
        for meter in meters {
            meter.collect();
        }
        let mut accounts = self.accounts.lock();
        let records = accounts.iter_mut().filter_map(|(path, entry)| entry.report(path)).collect();
        let mut ended: Vec<_> = accounts.values().filter(|entry| entry.has_ended()).map(|it| it.reported_at).collect();
        if let Some(excess) = ended.len().checked_sub(ENDED_ACCOUNTS_MAX + 1) {
            let newest_dropped = *ended.select_nth_unstable(excess).1;
            accounts.retain(|_, entry| !entry.has_ended() || entry.reported_at > newest_dropped);
        }
        records
    }

    /// Drops the accounts that are not in use. For a node that reports to nobody.
    pub(crate) fn forget_inactive(&self) {
        self.accounts.lock().retain(|_, entry| entry.is_active());
    }
}

impl LedgerEntry {
    fn is_active(&self) -> bool {
        Arc::strong_count(&self.account) > 1
    }

    fn totals(&self) -> [u64; 5] {
        self.account.0.each_ref().map(|total| total.load(Relaxed))
    }

    /// Whether its last record is final.
    fn has_ended(&self) -> bool {
        !self.is_active() && self.totals() == self.reported
    }

    fn report(&mut self, path: &PathName) -> Option<UsageRecord> {
        if self.has_ended() {
            return None;
        }
        self.reported = self.totals();
        self.reported_at = Instant::now();
        let [inbound_bytes, viewer_bytes, forward_bytes, replay_bytes, viewer_micros] = self.reported;
        Some(UsageRecord {
            path: path.clone(),
            since: rfc3339_millis(self.since),
            inbound_bytes,
            viewer_bytes,
            forward_bytes,
            replay_bytes,
            viewer_seconds: (viewer_micros / 1000) as f64 / 1000.0,
        })
    }
}

impl PathAccount {
    /// Counts bytes.
    pub fn add(&self, kind: TrafficKind, bytes: u64) {
        self.0[kind as usize].fetch_add(bytes, Relaxed);
    }

    fn add_viewing(&self, time: Duration) {
        self.0[4].fetch_add(time.as_micros() as u64, Relaxed);
    }
}

/// A source has no session, and its protocols do not all count their packets.
impl PayloadCounter for PathAccount {
    fn count(&self, bytes: u64) {
        self.add(TrafficKind::Inbound, bytes);
    }
}
