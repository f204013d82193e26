//! Measures how long a worker's readers wait for their turn, with a probe that waits among them.
//!
//! CPU time cannot tell this. A worker that is behind sends more frames at once, so it can use all of its core and still
//! keep up. One that shares its core, or has a CPU limit, can fall behind with little of it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Worker;
use super::merge::MERGE_ALLOWANCE;

/// The time constant of the average. A longer one would let more of a crowd in before it shows.
const AVERAGE_TIME: Duration = Duration::from_millis(500);

/// A longer wait counts as this long, so that a suspended machine is not taken to be behind for long afterwards.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The average delay of one worker. Any thread can read it.
#[derive(Debug)]
pub struct WorkerDelay(Mutex<DelayProbe>);

#[derive(Debug)]
struct DelayProbe {
    /// The average when the probe last ran, and when that was.
    average: Duration,
    ran_at: Instant,
    /// How long it had waited then.
    last_wait: Duration,
    due: Instant,
}

impl DelayProbe {
    fn new(now: Instant) -> Self {
        Self { average: Duration::ZERO, ran_at: now, last_wait: Duration::ZERO, due: now }
    }

    /// The average if the probe ran now. Each wait is weighted by the time that it covers, and counts only as far as the
    /// one before was as long. So a keyframe or a single stall, after which the worker catches up, does not count.
    fn average_at(&self, now: Instant) -> Duration {
        if now < self.due {
            return self.average;
        }
        let wait = (now - self.due).min(self.last_wait).min(WAIT_MAX);
        let kept = (-(now - self.ran_at).div_duration_f64(AVERAGE_TIME)).exp();
        self.average.mul_f64(kept) + wait.mul_f64(1.0 - kept)
    }

    /// Notes that the probe has run, and is due again after `interval`. The wait of the next TCP viewer counts too, as far
    /// as it exceeds the allowance.
    fn run(&mut self, now: Instant, interval: Duration, merging_since: Option<Instant>) {
        self.due = merging_since.map_or(self.due, |since| self.due.min(since + MERGE_ALLOWANCE));
        *self = Self { average: self.average_at(now), ran_at: now, last_wait: now - self.due, due: now + interval };
    }
}

impl Default for WorkerDelay {
    fn default() -> Self {
        Self(Mutex::new(DelayProbe::new(Instant::now())))
    }
}

impl WorkerDelay {
    /// The recent average. It includes a wait that has not ended yet.
    pub fn get(&self) -> Duration {
        self.0.lock().average_at(Instant::now())
    }

    /// Measures the worker. `after_probe` gets the average, and returns the pause until the next probe. Never returns.
    pub async fn measure(&self, worker: &Worker, after_probe: impl Fn(Duration) -> Duration) {
        loop {
            let interval = after_probe(self.get());
            let now = Instant::now();
            self.0.lock().run(now, interval, worker.merging_since());
            sleep_until(now + interval).await;
            worker.take_turn().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The highest average in milliseconds of a worker that is busy for `busy` ms in every `period`, during ten seconds.
    fn peak(busy: u64, period: u64) -> u128 {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut probe = DelayProbe::new(start);
        let mut peak = Duration::ZERO;
        for millis in 0..10_000 {
            peak = peak.max(probe.average_at(at(millis)));
            if millis % period >= busy && at(millis) >= probe.due {
                probe.run(at(millis), Duration::from_millis(25), None);
            }
        }
        peak.as_millis()
    }

    #[test]
    fn only_a_standing_delay_counts() {
        assert_eq!(peak(0, 33), 0);
        assert_eq!([peak(150, 2000), peak(100, 200), peak(3000, 10_000)], [0; 3], "keyframes, HLS parts, a stall");
        // A node is full at 100 ms.
        assert!((120..=125).contains(&peak(149, 150)));
    }

    #[test]
    fn merged_writes_count_beyond_their_allowance() {
        let average = |wait_millis| {
            let start = Instant::now() + Duration::from_secs(1);
            let mut probe = DelayProbe::new(start);
            for now in (0..400).map(|step| start + Duration::from_millis(25 * step)) {
                probe.run(now, Duration::from_millis(25), Some(now - Duration::from_millis(wait_millis)));
            }
            (probe.average.as_secs_f64() * 1000.0).round()
        };
        assert_eq!([50, 500, 610].map(average), [0.0, 0.0, 110.0]);
    }

    #[actix::test]
    async fn average_falls_after_stalls() {
        tokio::time::pause();
        let worker = Worker::start(0);
        let delay = WorkerDelay::default();
        let stall = async {
            for _ in 0..3 {
                tokio::time::advance(Duration::from_secs(60)).await;
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            assert!(delay.get() > Duration::from_millis(900));
            tokio::time::sleep(Duration::from_secs(4)).await;
            assert!(delay.get() < Duration::from_millis(25));
        };
        tokio::select! {
            biased;
            () = delay.measure(&worker, |_| Duration::from_millis(25)) => {}
            () = stall => {}
        }
    }
}
