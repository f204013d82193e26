//! The one timer of a session.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Sleep;
use weft_cluster::Clock;
use weft_proto::time::Now;

/// How often a session checks its timeouts and updates its counters.
const TICK: Duration = Duration::from_secs(1);

/// Fires at a session's next deadline, and at least once a second.
#[derive(Debug)]
pub struct SessionTimer {
    clock: Clock,
    sleep: Pin<Box<Sleep>>,
    armed_for: Now,
    tick_at: Now,
}

impl SessionTimer {
    /// Armed for the first tick.
    pub fn new(clock: Clock) -> Self {
        let tick_at = clock.now().after(TICK);
        Self { clock, sleep: Box::pin(tokio::time::sleep(TICK)), armed_for: tick_at, tick_at }
    }

    /// Arms it for the earliest of `deadlines` and the next tick.
    pub fn arm(&mut self, deadlines: impl IntoIterator<Item = Now>) {
        let at = deadlines.into_iter().fold(self.tick_at, Now::min);
        if at != self.armed_for {
            self.armed_for = at;
            self.sleep.as_mut().reset(self.clock.instant(at).into());
        }
    }

    /// Ready from the deadline until the timer is rearmed.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.sleep.as_mut().poll(cx)
    }

    /// Returns true once per tick.
    pub fn take_tick(&mut self, now: Now) -> bool {
        let is_due = self.tick_at <= now;
        if is_due {
            self.tick_at = now.after(TICK);
        }
        is_due
    }
}
