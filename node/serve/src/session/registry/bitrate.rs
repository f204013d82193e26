//! Enforces `maxPublishBitrate` on the bytes that a session receives.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::SessionCounters;

/// A publisher may be ahead of the limit by this much time. That covers large keyframes, and the backlog after a stall.
const ALLOWANCE: Duration = Duration::from_secs(10);

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Completes when the session has used up its allowance.
pub(super) async fn exceeded(counters: &SessionCounters, bits_per_second: u64) {
    let read = || (Instant::now(), counters.inbound_bytes.load(Ordering::Relaxed));
    let mut last = read();
    let mut seconds_ahead = 0.0_f64;
    while seconds_ahead <= ALLOWANCE.as_secs_f64() {
        sleep(CHECK_INTERVAL).await;
        let (then, bytes) = std::mem::replace(&mut last, read());
        let sent = last.1.saturating_sub(bytes) as f64 * 8.0 / bits_per_second as f64;
        seconds_ahead = (seconds_ahead + sent - (last.0 - then).as_secs_f64()).max(0.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends these bytes each second under a limit of 1,000. Returns the second in which that ends the session.
    async fn ended_after(bytes: impl Fn(u64) -> usize) -> Option<u64> {
        let counters = SessionCounters::default();
        let start = Instant::now();
        let send = async {
            for second in 0..300 {
                sleep(CHECK_INTERVAL / 2).await;
                SessionCounters::add(&counters.inbound_bytes, bytes(second));
                sleep(CHECK_INTERVAL / 2).await;
            }
        };
        tokio::select! {
            () = exceeded(&counters, 8000) => Some(start.elapsed().as_secs()),
            () = send => None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_lasting_excess_counts() {
        assert_eq!(ended_after(|second| if second % 10 == 0 { 9000 } else { 100 }).await, None);
        assert_eq!(ended_after(|_| 2000).await, Some(11));
        // Silence earns no credit.
        assert_eq!(ended_after(|second| if second < 100 { 0 } else { 2000 }).await, Some(111));
    }
}
