//! Computes the fault schedule from a method and a seed. The same seed always produces the same schedule.

use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng as _, SeedableRng as _};

use super::Result;
use super::schema::{Step, TimeRange};

/// Enough for one injection per second for a day.
const INJECTIONS_MAX: usize = 100_000;

/// One injection of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Planned {
    /// Index of the step in the method.
    pub(super) step: usize,
    pub(super) at: Duration,
    pub(super) duration: Duration,
    /// Seeds the node selection and the packet faults.
    pub(super) seed: u64,
}

/// Returns all injections, sorted by start time.
pub(super) fn plan(method: &[Step], seed: u64) -> Result<Vec<Planned>> {
    let (mut seeds, mut planned, mut end) = (Seeded::new(seed), Vec::new(), Duration::ZERO);
    for (index, step) in method.iter().enumerate() {
        // Each step has its own generator, so that a short soak is a prefix of a longer one.
        let mut random = Seeded::new(seeds.number());
        let mut at = if step.at.is_some() { random.time(step.at) } else { end + random.time(step.after) };
        while step.until.is_none_or(|until| at < until.0) {
            let duration = random.time(step.duration);
            planned.push(Planned { step: index, at, duration, seed: random.number() });
            if planned.len() > INJECTIONS_MAX {
                return Err(format!("the method has more than {INJECTIONS_MAX} injections"));
            }
            end = at + duration;
            if step.every.is_none() {
                break;
            }
            at += random.time(step.every);
        }
    }
    planned.sort_by_key(|planned| planned.at);
    if planned.is_empty() { Err("no step begins before its `until`".into()) } else { Ok(planned) }
}

/// Random numbers that are stable across releases. rand guarantees this for the generator, but not for range sampling.
pub(super) struct Seeded(Xoshiro256PlusPlus);

impl Seeded {
    pub(super) fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    pub(super) fn number(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        (self.number() % bound as u64) as usize
    }

    fn time(&mut self, range: Option<TimeRange>) -> Duration {
        let TimeRange(least, most) = range.unwrap_or_default();
        least + Duration::from_millis(self.below((most - least).as_millis() as usize + 1) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiment::schema::parse;

    fn times(method: &str, seed: u64) -> Result<Vec<u128>> {
        let experiments = parse(&format!("metadata: {{name: x}}\nmethod: [{method}]"))?;
        Ok(plan(&experiments[0].method, seed)?.iter().map(|planned| planned.at.as_millis()).collect())
    }

    #[test]
    fn steps_are_sequential_by_default() {
        let method = "{action: wait, duration: 2s}, {action: reset, after: 1s}, {action: reset, at: 500ms}";
        assert_eq!(times(method, 0).unwrap(), [0, 500, 3000]);
    }

    #[test]
    fn seeded_schedule_is_reproducible() {
        let soak = |until, seed| {
            times(&format!("{{action: reset, at: 0s, every: 1s..9s, until: {until}}},").repeat(2), seed).unwrap()
        };
        assert_eq!(soak("1m", 7), soak("1m", 7));
        assert_ne!(soak("1m", 7), soak("1m", 8));
        assert!(soak("1h", 7).starts_with(&soak("1m", 7)));
    }

    #[test]
    fn oversized_schedule_is_rejected() {
        assert!(times("{action: reset, every: 10ms, until: 720h}", 0).unwrap_err().contains("more than"));
    }
}
