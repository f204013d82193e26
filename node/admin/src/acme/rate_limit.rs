//! Keeps failed orders below the authority's rate limits. Pure; times are milliseconds since the Unix epoch.
//!
//! The limits apply to the account, so the history is stored across restarts and merged between nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::certificate::CertificateSpec;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;

/// Let's Encrypt refuses orders after five failed validations of a name within an hour.
const FAILURES_PER_HOUR_MAX: usize = 4;

/// The pauses after the first, second and third failure within an hour.
const PAUSES: [u64; FAILURES_PER_HOUR_MAX - 1] = [MINUTE / 12, 5 * MINUTE, 15 * MINUTE];

/// A longer `Retry-After` is shortened to this, so that one bad response cannot let the certificate expire.
const RETRY_AFTER_MAX: u64 = 24 * HOUR;

/// The recent failures to obtain one certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct OrderHistory {
    pub(super) spec: CertificateSpec,
    /// The failure times of orders that the authority had accepted.
    failures: BTreeSet<u64>,
    /// The end of the latest `Retry-After`.
    not_before: u64,
}

impl OrderHistory {
    pub(super) const fn new(spec: CertificateSpec) -> Self {
        Self { spec, failures: BTreeSet::new(), not_before: 0 }
    }

    pub(super) fn record_failure(&mut self, now: u64) {
        self.failures.insert(now);
    }

    pub(super) fn record_retry_after(&mut self, pause: Duration, now: u64) {
        self.not_before = now + u64::try_from(pause.as_millis()).unwrap_or(u64::MAX).min(RETRY_AFTER_MAX);
    }

    /// Drops entries that have expired, and those from a clock that was far ahead.
    pub(super) fn prune(&mut self, now: u64) {
        self.failures.retain(|at| at.abs_diff(now) < HOUR);
        if self.not_before > now + RETRY_AFTER_MAX + HOUR {
            self.not_before = 0;
        }
    }

    /// Adds the valid entries of another node's history.
    pub(super) fn merge(&mut self, other: &Self, now: u64) {
        let mut other = other.clone();
        other.prune(now);
        self.failures.append(&mut other.failures);
        self.not_before = self.not_before.max(other.not_before);
    }

    /// How long the next order must wait. A restart or a changed key at `configured_at` may have fixed the cause, so it ends
    /// the pause after a failure, but neither the hourly limit nor `Retry-After`.
    pub(super) fn wait(&self, configured_at: u64, now: u64) -> Option<Duration> {
        let newest_first: Vec<u64> = self.failures.iter().rev().copied().filter(|at| at + HOUR > now).collect();
        let allowed_at = match newest_first[..] {
            _ if newest_first.len() >= FAILURES_PER_HOUR_MAX => newest_first[FAILURES_PER_HOUR_MAX - 1] + HOUR,
            [last, ..] if last >= configured_at => last + PAUSES[newest_first.len() - 1],
            _ => 0,
        };
        let millis = allowed_at.max(self.not_before).saturating_sub(now);
        (millis > 0).then(|| Duration::from_millis(millis))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn history() -> OrderHistory {
        OrderHistory::new(serde_json::from_value(json!({"directory": "https://ca.test", "domains": []})).unwrap())
    }

    /// When three nodes place orders that all fail, in seconds, over five hours.
    fn failing_orders(restarts: bool) -> Vec<u64> {
        let (mut nodes, mut orders) = ([history(), history(), history()], Vec::new());
        for second in 0..5 * 3600 {
            let (now, node) = (second * 1000, second as usize % 3);
            nodes.clone().iter().for_each(|other| nodes[node].merge(other, now));
            if nodes[node].wait(if restarts { now } else { 0 }, now).is_none() {
                nodes[node].record_failure(now);
                orders.push(second);
            }
        }
        orders
    }

    #[test]
    fn cluster_stays_below_five_failures_an_hour() {
        assert_eq!(failing_orders(false)[..5], [0, 5, 305, 1205, 3600]);
        for orders in [false, true].map(failing_orders) {
            assert!(orders.len() >= 15 && orders.windows(5).all(|five| five[4] - five[0] >= 3600), "{orders:?}");
        }
    }

    #[test]
    fn retry_after_survives_merge_and_restart() {
        let (mut refused, mut other) = (history(), history());
        refused.record_retry_after(Duration::from_secs(90), 0);
        other.merge(&refused, 0);
        assert_eq!((other.wait(MINUTE, MINUTE), other.wait(0, 2 * MINUTE)), (Some(Duration::from_secs(30)), None));
        refused.record_retry_after(Duration::MAX, 0);
        assert_eq!(refused.wait(0, 0), Some(Duration::from_secs(86_400)));
    }

    #[test]
    fn entries_from_the_far_future_are_dropped() {
        let (mut ahead, mut own) = (history(), history());
        (0..4).for_each(|n| ahead.record_failure(100 * HOUR + n));
        ahead.record_retry_after(Duration::from_secs(1), 100 * HOUR);
        own.merge(&ahead, 0);
        assert_eq!(own, history());
    }
}
