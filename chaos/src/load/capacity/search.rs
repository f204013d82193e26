//! Decides how many viewers the next step has, and when the search ends. Performs no I/O.

use std::time::Duration;

use serde::Serialize;

const FIRST_VIEWERS: u32 = 100;

/// The default bound on the latency, over that of the first step. Each protocol has a latency of its own.
const ADDED_LATENCY_MAX_MS: f64 = 250.0;

/// Steps aim at this share of the server's core, and are small from there on.
const CPU_TARGET_PERCENT: f64 = 80.0;
const GROWTH_MIN: f64 = 1.1;
const GROWTH_MAX: f64 = 3.0;

/// The growth if the server's CPU time is not known.
const GROWTH_BLIND: f64 = 1.25;

/// A generator that is this busy may be the cause of loss and delay.
const GENERATOR_BUSY_PERCENT: f64 = 90.0;

/// The measurements at one number of viewers.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct CapacityStep {
    /// The viewers that were there or have tried to join.
    pub(super) asked: u32,
    /// The viewers that have joined.
    pub(super) viewers: u32,
    pub(super) latency_p50_ms: f64,
    pub(super) latency_p99_ms: f64,
    pub(super) units_lost: u64,
    /// The viewers that were disconnected, or get no frames.
    pub(super) viewers_without_video: u64,
    pub(super) server_cpu_percent: Option<f64>,
    pub(super) server_resident_mb: Option<f64>,
    /// The share of its cores or of its reader threads, whichever is higher.
    pub(super) generator_cpu_percent: f64,
}

/// Why a server's capacity is no higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum CapacityLimit {
    Loss,
    Delay,
    Refusal,
    /// The server may be able to do more.
    Generator,
    ViewersMax,
    /// The server did not start, or the publisher failed.
    Error,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextStep {
    /// Measure with this many viewers.
    Measure(u32),
    End(CapacityLimit),
}

/// The steps so far.
pub(super) struct CapacitySearch {
    pub(super) steps: Vec<CapacityStep>,
    latency_max: Option<Duration>,
    viewers_max: u32,
}

impl CapacitySearch {
    pub(super) const fn new(latency_max: Option<Duration>, viewers_max: u32) -> Self {
        Self { steps: Vec::new(), latency_max, viewers_max }
    }

    /// The viewers that have joined.
    pub(super) fn viewers(&self) -> u32 {
        self.steps.last().map_or(0, |step| step.viewers)
    }

    /// The most viewers that were served well.
    pub(super) fn capacity(&self) -> u32 {
        self.steps.iter().filter(|step| self.fault(step).is_none()).map(|step| step.viewers).max().unwrap_or(0)
    }

    /// A step with a fault or with refusals is measured once more, because the joining may have caused them.
    pub(super) fn next_step(&self) -> NextStep {
        let Some((last, earlier)) = self.steps.split_last() else {
            return NextStep::Measure(FIRST_VIEWERS.min(self.viewers_max));
        };
        if let Some(fault) = self.fault(last) {
            return match earlier.last().and_then(|step| self.fault(step)) {
                None => NextStep::Measure(last.viewers),
                Some(_) if last.generator_cpu_percent >= GENERATOR_BUSY_PERCENT => {
                    NextStep::End(CapacityLimit::Generator)
                }
                Some(_) => NextStep::End(fault),
            };
        }
        if last.viewers < last.asked {
            let is_repeated = earlier.last().is_some_and(|step| step.viewers < step.asked);
            return if is_repeated { NextStep::End(CapacityLimit::Refusal) } else { NextStep::Measure(last.asked) };
        }
        if last.viewers >= self.viewers_max {
            return NextStep::End(CapacityLimit::ViewersMax);
        }
        let growth = last.server_cpu_percent.map_or(GROWTH_BLIND, |cpu| CPU_TARGET_PERCENT / cpu);
        let viewers = f64::from(last.viewers) * growth.clamp(GROWTH_MIN, GROWTH_MAX);
        NextStep::Measure((viewers.round() as u32).max(last.viewers + 1).min(self.viewers_max))
    }

    fn fault(&self, step: &CapacityStep) -> Option<CapacityLimit> {
        let added_max = || self.steps.first().unwrap_or(step).latency_p99_ms + ADDED_LATENCY_MAX_MS;
        let latency_max_ms = self.latency_max.map_or_else(added_max, |max| max.as_secs_f64() * 1e3);
        if step.units_lost > 0 || step.viewers_without_video > 0 {
            Some(CapacityLimit::Loss)
        } else {
            (step.latency_p99_ms > latency_max_ms).then_some(CapacityLimit::Delay)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches a server that needs a tenth of a percent of its core for each viewer, and changes each step with `serve`.
    fn search(mut serve: impl FnMut(&mut CapacityStep)) -> (u32, CapacityLimit) {
        let mut search = CapacitySearch::new(None, 2000);
        loop {
            let asked = match search.next_step() {
                NextStep::Measure(asked) => asked,
                NextStep::End(limit) => return (search.capacity(), limit),
            };
            assert!(asked >= search.viewers() && search.steps.len() < 30, "{:?}", search.steps);
            let server_cpu_percent = Some(f64::from(asked) / 10.0);
            let mut step = CapacityStep {
                asked,
                viewers: asked,
                latency_p99_ms: 300.0,
                server_cpu_percent,
                ..CapacityStep::default()
            };
            serve(&mut step);
            search.steps.push(step);
        }
    }

    #[test]
    fn search_ends_at_each_limit() {
        assert_eq!(search(|step| step.units_lost = u64::from(step.viewers / 1000)), (968, CapacityLimit::Loss));
        assert_eq!(search(|step| step.latency_p99_ms += f64::from(step.viewers) / 3.0), (800, CapacityLimit::Delay));
        assert_eq!(search(|step| step.viewers = step.viewers.min(500)), (500, CapacityLimit::Refusal));
        assert_eq!(search(|step| step.viewers = 0), (0, CapacityLimit::Refusal));
        assert_eq!(search(|step| step.viewers_without_video = 1), (0, CapacityLimit::Loss));
        assert_eq!(search(|_| {}), (2000, CapacityLimit::ViewersMax));
    }

    #[test]
    fn busy_generator_is_named() {
        let overload = |step: &mut CapacityStep| {
            step.generator_cpu_percent = f64::from(step.viewers) / 8.0;
            step.units_lost = u64::from(step.viewers / 800);
        };
        assert_eq!(search(overload), (300, CapacityLimit::Generator));
    }

    #[test]
    fn single_fault_does_not_end_the_search() {
        let mut lost = [0, 0, 5].into_iter();
        assert_eq!(search(|step| step.units_lost = lost.next().unwrap_or(0)), (2000, CapacityLimit::ViewersMax));
    }
}
