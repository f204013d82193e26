//! Statistics for measured durations.

use std::time::Duration;

/// With fewer samples, a high median may be due to a slow machine.
const SAMPLES_MIN: usize = 5;

/// A named series of durations.
#[derive(Clone, Debug)]
pub struct Figures {
    name: String,
    times: Vec<Duration>,
}

impl Figures {
    /// Creates an empty series.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), times: Vec::new() }
    }

    /// Adds a sample.
    pub fn add(&mut self, time: Duration) {
        self.times.push(time);
    }

    /// The nearest-rank percentile, for `part` between 0 and 1.
    pub fn percentile(&self, part: f64) -> Duration {
        let mut sorted = self.times.clone();
        sorted.sort_unstable();
        let rank = (part * sorted.len() as f64).ceil().max(1.0) as usize;
        sorted.get(rank - 1).or(sorted.last()).copied().unwrap_or_default()
    }

    /// Whether the median exceeds `longest`, but there are too few samples to be sure.
    pub fn is_in_doubt(&self, longest: Duration) -> bool {
        self.times.len() < SAMPLES_MIN && self.percentile(0.5) > longest
    }

    /// The next run's number, or `None` once there are enough samples and the median is conclusive.
    pub fn next_run(&self, wanted: usize, longest: Duration) -> Option<usize> {
        let run = self.times.len();
        (run < wanted || self.is_in_doubt(longest)).then_some(run)
    }

    /// Prints the percentiles.
    pub fn print(&self) {
        self.print_with("");
    }

    /// Prints the percentiles, followed by `more`.
    #[expect(clippy::print_stdout, reason = "figures are for people")]
    pub fn print_with(&self, more: &str) {
        let [p50, p95, p99, max] = [0.5, 0.95, 0.99, 1.0].map(|part| self.percentile(part).as_secs_f64() * 1e3);
        let Self { name, times } = self;
        println!("{name}: p50 {p50:.1} p95 {p95:.1} p99 {p99:.1} max {max:.1} ms, {} runs {more}", times.len());
    }

    /// Fails if the median exceeds `longest`.
    pub fn assert_median(&self, longest: Duration) {
        let median = self.percentile(0.5);
        crate::assert_timing!(
            median <= longest,
            "{}: {median:?} is more than {longest:?}: {:?}",
            self.name,
            self.times
        );
    }
}

/// The sample count for quick operations: `WEFT_SAMPLES`, or else `otherwise`.
pub fn samples(otherwise: usize) -> usize {
    std::env::var("WEFT_SAMPLES").ok().and_then(|count| count.parse().ok()).unwrap_or(otherwise)
}

/// Runs up to three times, until a run is below `limit`, and returns the shortest. Machine stalls can only lengthen a
/// run.
pub fn best_of_three(limit: Duration, mut run: impl FnMut() -> Duration) -> Duration {
    let mut least = run();
    for _ in 1..3 {
        if least >= limit {
            least = least.min(run());
        }
    }
    least
}

/// Prints a measurement.
#[expect(clippy::print_stdout, reason = "figures are for people")]
pub fn print_figure(figure: &str) {
    println!("{figure}");
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Figures, best_of_three};

    #[test]
    fn percentiles_are_by_nearest_rank() {
        let mut figures = Figures::new("of a test");
        assert_eq!(figures.percentile(0.5), Duration::ZERO);
        (1..=100).rev().for_each(|ms| figures.add(Duration::from_millis(ms)));
        let of = |part| figures.percentile(part).as_millis();
        assert_eq!((of(0.5), of(0.95), of(0.99), of(1.0)), (50, 95, 99, 100));
    }

    #[test]
    fn high_median_needs_more_samples() {
        let (mut figures, longest) = (Figures::new("of a test"), Duration::from_secs(1));
        assert_eq!(figures.next_run(1, longest), Some(0));
        for run in 1..5 {
            figures.add(Duration::from_secs(2));
            assert_eq!(figures.next_run(1, longest), Some(run));
        }
        figures.add(Duration::from_secs(2));
        assert_eq!((figures.next_run(1, longest), figures.next_run(6, longest)), (None, Some(5)));
        let mut figures = Figures::new("of a test");
        [2, 1].map(Duration::from_secs).into_iter().for_each(|time| figures.add(time));
        assert_eq!(figures.next_run(1, longest), None);
    }

    #[test]
    fn least_of_three_stops_early() {
        let least = |times: &[u64]| {
            let mut times = times.iter().copied().map(Duration::from_secs);
            best_of_three(Duration::from_secs(2), || times.next().expect("no more runs than needed")).as_secs()
        };
        assert_eq!([least(&[1]), least(&[2, 1]), least(&[4, 3, 5])], [1, 1, 3]);
    }
}
