//! Raft's per-thread clock, which can run slower than real time, stand still, and jump ahead.
//!
//! openraft's timings are fixed at construction and measured on its runtime's clock. Slowing that clock scales heartbeats,
//! elections and leases together at run time. Safety does not depend on the clock, because a majority confirms every read.

use std::cell::Cell;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep};

#[derive(Clone, Copy, Debug)]
struct ClockScale {
    /// Real time per unit of Raft time.
    slowness: u32,
    /// The most Raft time that passes between two readings.
    step_max: Duration,
    /// The time of the last reading, on both clocks.
    world: Instant,
    raft: Instant,
}

thread_local! {
    /// `None` while Raft's clock matches real time.
    static PACE: Cell<Option<ClockScale>> = const { Cell::new(None) };
}

impl ClockScale {
    fn advanced(self) -> Self {
        let world = Instant::now();
        let step = (world - self.world) / self.slowness;
        Self { world, raft: self.raft + step.min(self.step_max), ..self }
    }
}

fn adjust(change: impl FnOnce(&mut ClockScale)) {
    let now = Instant::now();
    let unscaled = ClockScale { slowness: 1, step_max: Duration::MAX, world: now, raft: now };
    let mut pace = PACE.get().map_or(unscaled, ClockScale::advanced);
    change(&mut pace);
    PACE.set(Some(pace));
}

/// Slows Raft's clock by this factor from now on. 1 is normal speed.
pub(crate) fn slow_down(slowness: u32) {
    adjust(|pace| pace.slowness = slowness.max(1));
}

/// Makes any pause of this thread count as at most `step_max`. A node that did not run cannot tell whether others were
/// silent. A running [`RaftSleep`] reads the clock twice in that time, so a longer step is such a pause.
pub(super) fn shorten_pauses(step_max: Duration) {
    adjust(|pace| pace.step_max = step_max);
}

/// Moves the clock forward to `instant`, unless that has passed.
pub(super) fn skip_to(instant: RaftInstant) {
    adjust(|pace| pace.raft = pace.raft.max(instant.0));
}

/// The clock of one simulated node. Simulated nodes share a thread, but each scales its own clock.
#[cfg(test)]
#[derive(Default)]
pub(crate) struct NodeClock(Option<ClockScale>);

#[cfg(test)]
impl NodeClock {
    /// Makes this the thread's clock while `work` runs.
    pub(crate) fn enter<R>(&mut self, work: impl FnOnce() -> R) -> R {
        let outer = PACE.replace(self.0);
        let result = work();
        self.0 = PACE.replace(outer);
        result
    }
}

/// Converts a Raft duration to real time.
pub(crate) fn stretch(duration: Duration) -> Duration {
    PACE.get().map_or(duration, |pace| duration.saturating_mul(pace.slowness))
}

/// An instant on Raft's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RaftInstant(Instant);

impl RaftInstant {
    pub(super) fn at_present() -> Self {
        let pace = PACE.get().map(ClockScale::advanced);
        PACE.set(pace);
        Self(pace.map_or_else(Instant::now, |pace| pace.raft))
    }
}

/// A timer on Raft's clock. It waits in short steps, because the clock may change its speed or pause meanwhile.
pub(crate) struct RaftSleep {
    deadline: RaftInstant,
    step: Option<Pin<Box<Sleep>>>,
}

impl RaftSleep {
    pub(super) const fn until(deadline: RaftInstant) -> Self {
        Self { deadline, step: None }
    }
}

impl Future for RaftSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        loop {
            if let Some(step) = &mut self.step {
                ready!(step.as_mut().poll(context));
            }
            let left = self.deadline.0.saturating_duration_since(RaftInstant::at_present().0);
            if left.is_zero() {
                return Poll::Ready(());
            }
            let step_max = PACE.get().map_or(Duration::MAX, |pace| pace.step_max / 2);
            self.step = Some(Box::pin(tokio::time::sleep(stretch(left).min(step_max))));
        }
    }
}

impl openraft::Instant for RaftInstant {
    fn now() -> Self {
        Self::at_present()
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }
}

impl Add<Duration> for RaftInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Sub for RaftInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0 - earlier.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slowed_clock_is_monotonic_and_scaled() {
        let ms = Duration::from_millis;
        let start = RaftInstant::at_present();
        tokio::time::advance(ms(100)).await;
        assert_eq!(RaftInstant::at_present() - start, ms(100));
        slow_down(8);
        assert_eq!(RaftInstant::at_present() - start, ms(100), "rescaling must not move the clock");
        tokio::time::advance(ms(80)).await;
        assert_eq!(RaftInstant::at_present() - start, ms(110));
        assert_eq!(stretch(ms(5)), ms(40));
        slow_down(1);
        tokio::time::advance(ms(10)).await;
        assert_eq!(RaftInstant::at_present() - start, ms(120));
    }

    #[tokio::test(start_paused = true)]
    async fn long_timer_follows_the_clock() {
        let ms = Duration::from_millis;
        shorten_pauses(ms(200));
        slow_down(8);
        let begun = Instant::now();
        let speed_up = async {
            tokio::time::sleep(ms(800)).await;
            slow_down(1);
        };
        tokio::join!(RaftSleep::until(RaftInstant::at_present() + ms(2000)), speed_up);
        assert_eq!(begun.elapsed(), ms(800 + 1900), "a quiet wait is no pause");
    }

    #[tokio::test(start_paused = true)]
    async fn clock_omits_pauses_and_skips_only_forward() {
        let ms = Duration::from_millis;
        shorten_pauses(ms(200));
        let start = RaftInstant::at_present();
        tokio::time::advance(ms(5000)).await;
        assert_eq!(RaftInstant::at_present() - start, ms(200));
        skip_to(start + ms(1000));
        skip_to(start + ms(500));
        assert_eq!(RaftInstant::at_present() - start, ms(1000));
    }
}
