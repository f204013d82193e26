//! The records of usage that one endpoint has yet to acknowledge.
//!
//! A record has totals, so a path needs only its newest. They do not share the endpoint's queue, where repeating one for
//! an hour would hold up all other events.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use weft_proto::id::PathName;

use super::webhook_target::WebhookEvent;

/// How long a record is repeated.
const PATIENCE: Duration = Duration::from_hours(1);

/// The pause after a round with failures doubles between these.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_mins(1);

/// With 50 ms for each, that is enough for 19,000 paths a minute.
const REQUESTS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct UsageOutbox {
    waiting: Mutex<BTreeMap<PathName, WaitingRecord>>,
    added: Notify,
}

struct WaitingRecord {
    event: WebhookEvent,
    /// When it is given up.
    deadline: Instant,
    /// When the path was last tried, or else when it began to wait.
    tried_at: Instant,
}

impl UsageOutbox {
    /// Adds records in place of the earlier ones of their paths.
    pub(super) fn add(&self, records: &[(PathName, WebhookEvent)]) {
        let mut waiting = self.waiting.lock();
        let now = Instant::now();
        for (path, event) in records {
            let tried_at = waiting.get(path).map_or(now, |earlier| earlier.tried_at);
            waiting.insert(path.clone(), WaitingRecord { event: event.clone(), deadline: now + PATIENCE, tried_at });
        }
        self.added.notify_one();
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.lock().len()
    }

    /// Delivers records for ever. `deliver` is told whether it will be called again after a failure, and returns whether
    /// the record is acknowledged.
    pub(super) async fn run(&self, deliver: impl AsyncFn(WebhookEvent, bool) -> bool) {
        let mut pause = PAUSE_MIN;
        loop {
            let round = async {
                self.attempt_all(&deliver).await;
                if self.len() == 0 {
                    pause = PAUSE_MIN;
                    std::future::pending::<()>().await;
                }
                sleep(pause).await;
                pause = (2 * pause).min(PAUSE_MAX);
            };
            // New records begin a new round, because the last ones of a stopping node cannot wait for a request that hangs.
            tokio::select! {
                biased;
                () = self.added.notified() => {}
                () = round => {}
            }
        }
    }

    /// Tries every path, so that a record which the endpoint cannot take holds up no other.
    async fn attempt_all(&self, deliver: &impl AsyncFn(WebhookEvent, bool) -> bool) {
        let mut paths =
            Vec::from_iter(self.waiting.lock().iter().map(|(path, record)| (record.tried_at, path.clone())));
        // A round may be cut short, and that must not always hit the same paths.
        paths.sort();
        stream::iter(paths).for_each_concurrent(REQUESTS_MAX, |(_, path)| self.attempt(path, deliver)).await;
    }

    async fn attempt(&self, path: PathName, deliver: &impl AsyncFn(WebhookEvent, bool) -> bool) {
        let take = |record: &mut WaitingRecord| {
            record.tried_at = Instant::now();
            (record.event.clone(), record.tried_at < record.deadline)
        };
        let Some((event, is_retried)) = self.waiting.lock().get_mut(&path).map(take) else { return };
        let id = event.id;
        if deliver(event, is_retried).await || !is_retried {
            let mut waiting = self.waiting.lock();
            // Another thread may have added a newer record meanwhile.
            if waiting.get(&path).is_some_and(|newest| newest.event.id == id) {
                waiting.remove(&path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use uuid::Uuid;

    use super::*;

    /// Adds each record at its second. Returns the second and the body of each attempt in two hours.
    async fn attempts(
        records: &[(u64, &str, &'static str)],
        accepts: impl Fn(u64, &str) -> bool,
    ) -> Vec<(u64, String)> {
        let outbox = UsageOutbox::default();
        let begun = Instant::now();
        let seen = RefCell::new(Vec::new());
        let deliver = async |event: WebhookEvent, _| {
            let second = begun.elapsed().as_secs();
            let body = str::from_utf8(&event.body).unwrap();
            seen.borrow_mut().push((second, body.to_owned()));
            sleep(Duration::from_secs(if body == "slow" { 5 } else { 0 })).await;
            accepts(second, body)
        };
        let add = async {
            for (second, path, body) in records {
                tokio::time::sleep_until(begun + Duration::from_secs(*second)).await;
                outbox
                    .add(&[(PathName::new(path).unwrap(), WebhookEvent { id: Uuid::new_v4(), body: (*body).into() })]);
            }
            sleep(2 * PATIENCE).await;
        };
        tokio::select! {
            () = outbox.run(deliver) => {}
            () = add => {}
        }
        assert_eq!(outbox.len(), 0);
        seen.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn last_total_outlasts_an_outage_of_fifty_minutes() {
        let seen = attempts(&[(0, "a", "first"), (60, "a", "last")], |second, _| second > 3000).await;
        let late: Vec<_> = seen.iter().filter(|(second, _)| *second > 3000).collect();
        assert!(matches!(late[..], [(..=3060, body)] if body == "last"), "{late:?}");
        assert!(seen.len() < 70 && !seen.iter().any(|(second, body)| *second > 60 && body == "first"), "{seen:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn refused_record_delays_no_other_and_is_given_up() {
        let seen = attempts(&[(0, "a", "bad"), (600, "b", "good")], |_, body| body == "good").await;
        assert_eq!(Vec::from_iter(seen.iter().filter(|(_, body)| body == "good")), [&(600, "good".to_owned())]);
        assert!((3600..=3660).contains(&seen.last().unwrap().0), "{:?}", seen.last());
    }

    #[tokio::test(start_paused = true)]
    async fn newer_record_does_not_wait_for_a_slow_request() {
        let seen = attempts(&[(0, "a", "slow"), (2, "a", "newer")], |_, _| true).await;
        assert_eq!(seen, [(0, "slow".to_owned()), (2, "newer".to_owned())]);
    }
}
