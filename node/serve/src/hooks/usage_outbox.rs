//! The records of usage that one endpoint has yet to acknowledge.
//!
//! A record has totals, so a path needs only its newest. They do not share the endpoint's queue, where repeating one for
//! an hour would hold up all other events.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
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
    /// Each record, and when it is given up.
    waiting: Mutex<BTreeMap<PathName, (WebhookEvent, Instant)>>,
    added: Notify,
}

impl UsageOutbox {
    /// Adds records in place of the earlier ones of their paths.
    pub(super) fn add(&self, records: &[(PathName, WebhookEvent)]) {
        let deadline = Instant::now() + PATIENCE;
        self.waiting.lock().extend(records.iter().map(|(path, event)| (path.clone(), (event.clone(), deadline))));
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
            // Each round tries all paths, so that a record which the endpoint cannot take holds up no other.
            let paths: Vec<PathName> = self.waiting.lock().keys().cloned().collect();
            let attempts = stream::iter(paths).for_each_concurrent(REQUESTS_MAX, |path| self.attempt(path, &deliver));
            attempts.await;
            if self.len() == 0 {
                pause = PAUSE_MIN;
                self.added.notified().await;
            } else if timeout(pause, self.added.notified()).await.is_err() {
                pause = (2 * pause).min(PAUSE_MAX);
            }
        }
    }

    async fn attempt(&self, path: PathName, deliver: &impl AsyncFn(WebhookEvent, bool) -> bool) {
        let Some((event, deadline)) = self.waiting.lock().get(&path).cloned() else { return };
        let (id, is_retried) = (event.id, Instant::now() < deadline);
        if deliver(event, is_retried).await || !is_retried {
            let mut waiting = self.waiting.lock();
            // A newer record may have come meanwhile.
            if waiting.get(&path).is_some_and(|(newest, _)| newest.id == id) {
                waiting.remove(&path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::sleep;
    use uuid::Uuid;

    use super::*;

    /// Adds each record at its second. Returns the second and the body of each attempt in two hours.
    async fn attempts(
        records: &[(u64, &str, &'static str)],
        accepts: impl Fn(u64, &str) -> bool,
    ) -> Vec<(u64, String)> {
        let (outbox, begun, seen) = (UsageOutbox::default(), Instant::now(), RefCell::new(Vec::new()));
        let deliver = async |event: WebhookEvent, _| {
            let (second, body) = (begun.elapsed().as_secs(), str::from_utf8(&event.body).unwrap());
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
    async fn acknowledgement_does_not_cover_a_newer_record() {
        let seen = attempts(&[(0, "a", "slow"), (2, "a", "newer")], |_, _| true).await;
        assert_eq!(seen, [(0, "slow".to_owned()), (5, "newer".to_owned())]);
    }
}
