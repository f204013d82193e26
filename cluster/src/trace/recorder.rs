//! Decides whether a span is recorded, which requires a subscriber and room within the rate limits.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::Dispatch;

/// Rate limit for path spans. A budget of 2 % of a core allows 20 µs for each.
pub(super) static PATH_SPANS: SpanLimit = SpanLimit::per_second(1000);

/// Rate limit for reader spans, so that a surge of readers leaves room for the spans of a failover.
pub(super) static READERS: SpanLimit = SpanLimit::per_second(100);

/// The same for the waits of viewers, each of which also has a reader's span.
pub(super) static VIEWERS: SpanLimit = SpanLimit::per_second(100);

static SUBSCRIBER: OnceLock<Dispatch> = OnceLock::new();
static IS_PAUSED: AtomicBool = AtomicBool::new(false);
static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Installs the subscriber that receives spans. Only the first call has an effect.
pub fn install(subscriber: Dispatch) {
    SUBSCRIBER.get_or_init(|| subscriber);
}

/// Pauses or resumes recording. While paused, spans are only counted as dropped.
pub fn set_paused(is_paused: bool) {
    IS_PAUSED.store(is_paused, Ordering::Relaxed);
}

/// Counts spans that will never reach the collector.
pub fn count_dropped(spans: usize) {
    DROPPED.fetch_add(spans as u64, Ordering::Relaxed);
}

/// Returns the number of dropped spans.
pub fn dropped() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

pub(crate) fn is_installed() -> bool {
    SUBSCRIBER.get().is_some()
}

/// Returns the subscriber for a new span, if all of the limits allow it.
pub(super) fn admit(limits: &[&SpanLimit]) -> Option<&'static Dispatch> {
    let subscriber = SUBSCRIBER.get()?;
    if IS_PAUSED.load(Ordering::Relaxed) || !limits.iter().all(|limit| limit.take(Instant::now())) {
        count_dropped(1);
        return None;
    }
    Some(subscriber)
}

/// A rate limit with a fixed window of one second.
pub(super) struct SpanLimit {
    max: u32,
    /// The start of the current window, and the number of attempts in it.
    window: Mutex<Option<(Instant, u32)>>,
}

impl SpanLimit {
    const fn per_second(max: u32) -> Self {
        Self { max, window: Mutex::new(None) }
    }

    fn take(&self, now: Instant) -> bool {
        let mut window = self.window.lock();
        window.take_if(|(since, _)| now - *since >= Duration::from_secs(1));
        let (_, count) = window.get_or_insert((now, 0));
        *count += 1;
        *count <= self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_resets_every_second() {
        let (limit, start) = (SpanLimit::per_second(2), Instant::now());
        let taken = [0, 1, 2, 999, 1000].map(|millis| limit.take(start + Duration::from_millis(millis)));
        assert_eq!(taken, [true, true, false, false, true]);
    }
}
