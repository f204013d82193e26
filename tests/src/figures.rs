//! Times that were measured, and what they come to.

use std::time::Duration;

/// Of fewer times the median is not known: one that is too long may be the machine's.
const ENOUGH: usize = 5;

/// Times of one kind.
#[derive(Clone, Debug)]
pub struct Figures {
    name: String,
    times: Vec<Duration>,
}

impl Figures {
    /// None yet.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), times: Vec::new() }
    }

    /// One more.
    pub fn add(&mut self, time: Duration) {
        self.times.push(time);
    }

    /// The time that this part of all did not exceed, by nearest rank.
    pub fn percentile(&self, part: f64) -> Duration {
        let mut sorted = self.times.clone();
        sorted.sort_unstable();
        let rank = (part * sorted.len() as f64).ceil().max(1.0) as usize;
        sorted.get(rank - 1).or(sorted.last()).copied().unwrap_or_default()
    }

    /// Whether half of them took longer than this, and more of them may show that it was the machine.
    pub fn is_in_doubt(&self, longest: Duration) -> bool {
        self.times.len() < ENOUGH && self.percentile(0.5) > longest
    }

    /// The number of the run that adds the next one; `None` when there are as many as wanted and their median is not in doubt.
    pub fn next_run(&self, wanted: usize, longest: Duration) -> Option<usize> {
        let run = self.times.len();
        (run < wanted || self.is_in_doubt(longest)).then_some(run)
    }

    /// Prints them.
    pub fn print(&self) {
        self.print_with("");
    }

    /// Prints them, and more.
    #[expect(clippy::print_stdout, reason = "figures are for people")]
    pub fn print_with(&self, more: &str) {
        let [p50, p95, p99, max] = [0.5, 0.95, 0.99, 1.0].map(|part| self.percentile(part).as_secs_f64() * 1e3);
        let Self { name, times } = self;
        println!("{name}: p50 {p50:.1} p95 {p95:.1} p99 {p99:.1} max {max:.1} ms, {} runs {more}", times.len());
    }

    /// Fails when half of them took longer than this.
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

/// How often a quick operation is timed: `WEFT_SAMPLES`, or so often.
pub fn samples(otherwise: usize) -> usize {
    std::env::var("WEFT_SAMPLES").ok().and_then(|count| count.parse().ok()).unwrap_or(otherwise)
}

/// The least time of as many runs as are needed to stay below a limit, three at most: a machine that stalls makes one of them longer
/// and none shorter.
pub fn least_of_three(limit: Duration, mut run: impl FnMut() -> Duration) -> Duration {
    let mut least = run();
    for _ in 1..3 {
        if least >= limit {
            least = least.min(run());
        }
    }
    least
}

/// Says what was measured.
#[expect(clippy::print_stdout, reason = "figures are for people")]
pub fn tell(figure: &str) {
    println!("{figure}");
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Figures, least_of_three};

    #[test]
    fn percentiles_are_by_nearest_rank() {
        let mut figures = Figures::new("of a test");
        assert_eq!(figures.percentile(0.5), Duration::ZERO);
        (1..=100).rev().for_each(|ms| figures.add(Duration::from_millis(ms)));
        let of = |part| figures.percentile(part).as_millis();
        assert_eq!((of(0.5), of(0.95), of(0.99), of(1.0)), (50, 95, 99, 100));
    }

    #[test]
    fn a_median_is_in_doubt_while_it_is_too_long_and_of_few() {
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
    fn the_least_of_three_is_looked_for_while_it_is_needed() {
        let least = |times: &[u64]| {
            let mut times = times.iter().copied().map(Duration::from_secs);
            least_of_three(Duration::from_secs(2), || times.next().expect("no more runs than needed")).as_secs()
        };
        assert_eq!([least(&[1]), least(&[2, 1]), least(&[4, 3, 5])], [1, 1, 3]);
    }
}
