//! Detects queuing on the link from send and arrival times (draft-ietf-rmcat-gcc-02 section 5).
//!
//! Two detectors use the same samples. The trendline detector groups packets into 5 ms bursts, fits a line to the
//! delays of the last twenty groups and compares its slope with an adaptive threshold. It finds small queues, but needs
//! 660 ms at 30 fps, and a stream at twice the link capacity builds a queue of that length in the meantime. The step
//! detector reacts faster: it tracks the minimum delay in each 25 ms step, and signals overuse when three consecutive
//! steps rise well above the base delay, regardless of the trendline.

use core::time::Duration;

use super::trendline::{ArrivalGroup, TrendlineEstimator};

/// The detected state of the link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum BandwidthUsage {
    /// The delay is stable.
    #[default]
    Normal,
    /// A queue is growing.
    Over,
    /// A queue is draining.
    Under,
    /// The last overuse signal was a false alarm.
    FalseAlarm,
}

/// Packets sent within this many microseconds form a group (section 5.2).
const GROUP_MICROS: i64 = 5_000;

/// Length of a step in microseconds of send time.
const STEP_MICROS: i64 = 25_000;

/// Delay above the base delay that indicates a queue, in microseconds. Jitter on a wired link stays below this. On
/// noisier links, the threshold is twice the measured jitter.
const IDLE_MICROS: f64 = 10_000.0;

/// The weight of each step in the jitter average, and a cap on each sample in microseconds, so that queues are not
/// mistaken for jitter.
const JITTER_WEIGHT: f64 = 1.0 / 16.0;
const JITTER_SAMPLE_MAX: f64 = 30_000.0;

/// The step detector's initial and maximum threshold, in microseconds. Three rising steps signal overuse if the last is
/// this far above the base delay and three fifths of this above the first. The last step is judged by its first packet,
/// because every frame spent waiting adds to the queue.
const OVERUSE_MICROS: f64 = 25_000.0;
const OVERUSE_MICROS_MAX: f64 = 150_000.0;

/// A single packet delayed by this multiple of the threshold signals overuse. After a sharp drop in capacity, three
/// steps would take seconds to arrive.
const IMMEDIATE_OVERUSE_FACTOR: f64 = 4.0;

/// The factor by which the threshold grows after a false alarm, which indicates jitter, and the per-step decay of that
/// increase, which halves it in about half a minute.
const FALSE_ALARM_FACTOR: f64 = 1.5;
const FALSE_ALARM_DECAY: f64 = 0.999;

/// Packets that arrive this many times faster than they were sent were held up by a stall, not by a slow link.
const STALL_COMPRESSION: i64 = 8;

/// A longer pause between two arrivals is a stall of the receiver or the link, and says nothing about the capacity. After
/// this many in one queue, pauses count as a property of the link.
const STALL_MICROS: i64 = 50_000;
const STALLS_MAX: u8 = 3;

/// The base delay is the minimum over one to two windows of this length. Clocks drift by at most a millisecond in
/// twenty seconds, and a sender that adapts its rate drains its queue within that time.
const BASE_WINDOW_MICROS: i64 = 10_000_000;

/// A larger change in delay indicates that the receiver's clock was reset.
const CLOCK_JUMP_MICROS: i64 = 10_000_000;

/// The shortest and longest period over which throughput is measured while a queue exists, in microseconds.
const BUSY_MICROS_MIN: i64 = 50_000;
const BUSY_MICROS_MAX: i64 = 500_000;

/// Combines the trendline and step detectors.
#[derive(Clone, Debug)]
pub(super) struct OveruseDetector {
    group: Option<ArrivalGroup>,
    trend: TrendlineEstimator,
    step: Option<DelayStep>,
    /// Delays of the last two steps, newest first.
    steps: [Option<i64>; 2],
    least: MinDelayFilter,
    /// The arrival time of the first packet after the last step without a queue, and the bytes received since.
    busy: Option<(i64, u64)>,
    last_arrival: i64,
    /// The stalls since the last step without a queue.
    stalls: u8,
    /// The step detector has already signalled the current queue.
    is_signalled: bool,
    /// The step detector's current threshold; see [`OVERUSE_MICROS`].
    threshold: f64,
    /// Average delay difference between consecutive steps, in microseconds.
    jitter: f64,
    alarm: Option<OveruseSignal>,
    usage: BandwidthUsage,
}

/// An overuse signal, with times on the sender's clock.
#[derive(Clone, Copy, Debug)]
struct OveruseSignal {
    /// Send time of the packet that triggered the signal.
    sent: i64,
    /// Its arrival time, on the receiver's clock.
    arrival: i64,
    /// When the rate was reduced in response.
    acted_on: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct DelayStep {
    since: i64,
    least: i64,
}

impl OveruseDetector {
    pub(super) const fn new() -> Self {
        Self {
            group: None,
            trend: TrendlineEstimator::new(),
            step: None,
            steps: [None; 2],
            least: MinDelayFilter { now: None, before: None },
            busy: None,
            last_arrival: 0,
            stalls: 0,
            is_signalled: false,
            threshold: OVERUSE_MICROS,
            jitter: 0.0,
            alarm: None,
            usage: BandwidthUsage::Normal,
        }
    }

    /// Records a packet's send and arrival times, in microseconds on the sender's and receiver's clocks.
    pub(super) fn push(&mut self, sent: i64, arrival: i64, bytes: u32) {
        let delay = arrival - sent;
        if self.least.get().is_some_and(|least| (delay - least).abs() > CLOCK_JUMP_MICROS) {
            *self = Self { usage: self.usage, ..Self::new() };
        }
        if arrival - self.last_arrival > STALL_MICROS && self.stalls < STALLS_MAX {
            self.stalls += 1;
            self.busy = Some((arrival, 0));
        }
        self.last_arrival = self.last_arrival.max(arrival);
        if let Some((since, carried)) = &mut self.busy
            && arrival > *since
        {
            *carried += u64::from(bytes);
        }
        self.push_step(sent, arrival);
        let waits = self.least.get().map_or(0, |least| delay - least);
        if waits as f64 > IMMEDIATE_OVERUSE_FACTOR * self.threshold && !core::mem::replace(&mut self.is_signalled, true)
        {
            self.raise(sent);
        }
        self.push_group(sent, arrival);
        if self.follows_stall(sent, arrival) {
            self.check_false_alarm(sent);
        }
    }

    /// Returns the state detected since the last call. Overuse takes precedence over later samples.
    pub(super) const fn take_usage(&mut self) -> BandwidthUsage {
        core::mem::replace(&mut self.usage, BandwidthUsage::Normal)
    }

    /// Records whether the rate was reduced after an overuse signal. If not, the same queue can be signalled again.
    pub(super) fn acted_on(&mut self, was_reduced: bool, now: i64) {
        if was_reduced && let Some(alarm) = &mut self.alarm {
            alarm.acted_on = Some(now);
        } else {
            (self.alarm, self.is_signalled) = (None, false);
        }
    }

    /// Returns the current queuing delay.
    pub(super) fn waiting(&self) -> Duration {
        let least_of_two = self.steps.iter().flatten().min();
        let micros = least_of_two.zip(self.least.get()).map_or(0, |(delay, least)| delay - least);
        Duration::from_micros(micros.max(0).cast_unsigned())
    }

    /// Returns the link capacity in bits per second, measured as the throughput while a queue exists. Returns `None` if
    /// the queue is too recent to measure, and the recent delivery rate `recent_rate` if it has lasted a long time.
    pub(super) fn carried(&self, recent_rate: Option<f64>) -> Option<f64> {
        let (since, bytes) = self.busy?;
        match self.last_arrival - since {
            ..BUSY_MICROS_MIN => None,
            BUSY_MICROS_MAX.. => recent_rate,
            micros => Some(bytes as f64 * 8e6 / micros as f64),
        }
    }

    fn push_step(&mut self, sent: i64, arrival: i64) {
        let fresh = DelayStep { since: sent, least: arrival - sent };
        let Some(step) = &mut self.step else {
            self.step = Some(fresh);
            return;
        };
        if sent - step.since < STEP_MICROS {
            step.least = step.least.min(fresh.least);
            return;
        }
        let ended = core::mem::replace(step, fresh);
        let least = self.least.push(ended.least, sent);
        if let [Some(before), _] = self.steps {
            let differs = ((ended.least - before).abs() as f64).min(JITTER_SAMPLE_MAX);
            self.jitter += JITTER_WEIGHT * (differs - self.jitter);
        }
        self.steps = [Some(ended.least), self.steps[0]];
        self.threshold = OVERUSE_MICROS + (self.threshold - OVERUSE_MICROS) * FALSE_ALARM_DECAY;
        let is_idle = !self.waits(ended.least - least);
        // Restart the throughput measurement after a pause in sending, too.
        if is_idle || sent - ended.since > BUSY_MICROS_MAX {
            self.busy = Some((arrival, 0));
        }
        if is_idle {
            self.stalls = 0;
            self.is_signalled = false;
            self.check_false_alarm(ended.since);
        }
        if self.is_rising(fresh.least, least) && !core::mem::replace(&mut self.is_signalled, true) {
            self.raise(sent);
        }
    }

    /// Whether the first delay of a new step continues the rise of the previous two steps.
    fn is_rising(&self, third: i64, least: i64) -> bool {
        let [Some(second), Some(first)] = self.steps else { return false };
        let rises = first < second && second < third && (third - first) as f64 > 0.6 * self.threshold;
        rises && self.waits(first - least) && (third - least) as f64 > self.threshold
    }

    /// Whether a packet has caught up with the one that signalled overuse. A busy receiver and a Wi-Fi scan deliver their
    /// backlog at once, which a bottleneck cannot.
    fn follows_stall(&self, sent: i64, arrival: i64) -> bool {
        self.alarm.is_some_and(|alarm| {
            let sent_over = sent - alarm.sent;
            sent_over >= 2 * STEP_MICROS && (arrival - alarm.arrival) * STALL_COMPRESSION < sent_over
        })
    }

    /// Whether this much delay above the base delay indicates a queue.
    fn waits(&self, more: i64) -> bool {
        more as f64 > IDLE_MICROS.max(2.0 * self.jitter)
    }

    /// Signals overuse, triggered by a packet sent at `sent`.
    fn raise(&mut self, sent: i64) {
        self.usage = BandwidthUsage::Over;
        self.alarm = self.alarm.filter(|alarm| alarm.acted_on.is_none()).or(Some(OveruseSignal {
            sent,
            arrival: self.last_arrival,
            acted_on: None,
        }));
    }

    /// Handles a sign that there is no queue. If its packet was sent after an overuse signal but before the rate was
    /// reduced, the signal was a false alarm, because a real queue would have kept growing.
    fn check_false_alarm(&mut self, sent: i64) {
        let Some(alarm) = self.alarm.filter(|alarm| sent > alarm.sent) else { return };
        self.alarm = None;
        if alarm.acted_on.is_none_or(|acted_on| sent < acted_on) {
            self.threshold = (FALSE_ALARM_FACTOR * self.threshold).min(OVERUSE_MICROS_MAX);
            self.usage = if alarm.acted_on.is_some() { BandwidthUsage::FalseAlarm } else { BandwidthUsage::Normal };
        }
    }

    fn push_group(&mut self, sent: i64, arrival: i64) {
        let fresh = ArrivalGroup { first_sent: sent, last_sent: sent, last_arrival: arrival };
        let Some(group) = &mut self.group else {
            self.group = Some(fresh);
            return;
        };
        if sent - group.first_sent <= GROUP_MICROS {
            group.last_sent = group.last_sent.max(sent);
            group.last_arrival = group.last_arrival.max(arrival);
            return;
        }
        let ended = core::mem::replace(group, fresh);
        let usage = self.trend.push(&ended);
        // A slope without a queue is jitter. If the steps fall by more than the jitter, the trendline still reflects a
        // queue that is already draining, as after a large frame.
        let falls = matches!(self.steps, [Some(last), Some(before)] if (before - last) as f64 > self.jitter);
        let is_queue = !falls && self.waits(self.waiting().as_micros() as i64);
        match usage {
            BandwidthUsage::Over if is_queue => self.raise(sent),
            BandwidthUsage::Normal | BandwidthUsage::Under
                if matches!(self.usage, BandwidthUsage::Normal | BandwidthUsage::Under) =>
            {
                self.usage = usage;
            }
            _ => {}
        }
    }
}

/// Tracks the base delay: the minimum over the last ten to twenty seconds.
#[derive(Clone, Debug)]
struct MinDelayFilter {
    /// The start time and minimum of the current window.
    now: Option<(i64, i64)>,
    before: Option<i64>,
}

impl MinDelayFilter {
    fn push(&mut self, delay: i64, at: i64) -> i64 {
        self.now = match self.now {
            Some((since, least)) if at - since < BASE_WINDOW_MICROS => Some((since, least.min(delay))),
            ended => {
                self.before = ended.map(|(_, least)| least);
                Some((at, delay))
            }
        };
        self.get().unwrap_or(delay)
    }

    fn get(&self) -> Option<i64> {
        let now = self.now.map(|(_, least)| least);
        now.into_iter().chain(self.before).min()
    }
}
