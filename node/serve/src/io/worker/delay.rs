//! Measures how long a worker's readers wait for their turn, with a probe that waits among them.
//!
//! CPU time cannot tell this. A worker that is behind sends more frames at once, so it can use all of its core and still
//! keep up. One that shares its core, or has a CPU limit, can fall behind with little of it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Worker;

/// The time constant of the average. It evens out the bursts of keyframes and of HLS parts.
const AVERAGE_TIME: Duration = Duration::from_secs(1);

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
    due: Instant,
}

impl DelayProbe {
    /// The average if the probe ran now. Each wait is weighted by the time that it covers.
    fn average_at(&self, now: Instant) -> Duration {
        if now < self.due {
            return self.average;
        }
        let wait = (now - self.due).min(WAIT_MAX);
        let kept = (-(now - self.ran_at).div_duration_f64(AVERAGE_TIME)).exp();
        self.average.mul_f64(kept) + wait.mul_f64(1.0 - kept)
    }
}

impl Default for WorkerDelay {
    fn default() -> Self {
        let now = Instant::now();
        Self(Mutex::new(DelayProbe { average: Duration::ZERO, ran_at: now, due: now }))
    }
}

impl WorkerDelay {
    /// The recent average. It includes a wait that has not ended yet.
    pub fn get(&self) -> Duration {
        self.0.lock().average_at(Instant::now())
    }

    /// Measures the worker, with a pause of `interval` between two probes. Never returns.
    pub async fn measure(&self, worker: &Worker, interval: impl Fn() -> Duration) {
        loop {
            let ran_at = Instant::now();
            let due = ran_at + interval();
            let average = self.0.lock().average_at(ran_at);
            *self.0.lock() = DelayProbe { average, ran_at, due };
            sleep_until(due).await;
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
        let mut probe = DelayProbe { average: Duration::ZERO, ran_at: start, due: start };
        let mut peak = Duration::ZERO;
        for millis in 0..10_000 {
            let average = probe.average_at(at(millis));
            peak = peak.max(average);
            if millis % period >= busy && at(millis) >= probe.due {
                probe = DelayProbe { average, ran_at: at(millis), due: at(millis + 25) };
            }
        }
        peak.as_millis()
    }

    #[test]
    fn bursts_count_less_than_a_standing_delay() {
        assert_eq!(peak(0, 33), 0);
        // The same wait of 150 ms: at each keyframe, and for each frame. A node is full at 100.
        assert_eq!([peak(150, 2000), peak(149, 150)].map(|millis| millis / 10), [2, 12]);
        assert!(peak(100, 200) < 100, "HLS parts at half load");
    }

    #[test]
    fn worker_that_is_stuck_is_behind() {
        assert!((900..=1000).contains(&peak(10_000, 10_000)));
    }

    #[actix::test]
    async fn average_falls_after_a_stall() {
        tokio::time::pause();
        let worker = Worker::start(0);
        let delay = WorkerDelay::default();
        let stall = async {
            tokio::time::advance(Duration::from_secs(60)).await;
            assert!(delay.get() > Duration::from_millis(900));
            tokio::time::sleep(Duration::from_secs(4)).await;
            assert!(delay.get() < Duration::from_millis(25));
        };
        tokio::select! {
            biased;
            () = delay.measure(&worker, || Duration::from_millis(25)) => {}
            () = stall => {}
        }
    }
}
