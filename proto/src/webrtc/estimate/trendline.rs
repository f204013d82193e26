//! Fits a line to the delays of packet groups and compares its slope with an adaptive threshold
//! (draft-ietf-rmcat-gcc-02 sections 5.3 and 5.4). Like browsers, it uses a trendline instead of the draft's filter.

use super::delay::BandwidthUsage;

/// The window size in groups, the delay smoothing coefficient and the slope gain. Browsers use the same values.
const GROUPS: usize = 20;
const SMOOTHING: f64 = 0.9;
const GAIN: f64 = 4.0;

/// Number of groups after which the slope has its full weight.
const FULL_WEIGHT_GROUPS: f64 = 60.0;

/// The adaptive threshold in milliseconds: its initial value and bounds, its upward and downward adaptation rates per
/// millisecond, and the margin above which a sample is an outlier that does not adapt it (section 5.4).
const THRESHOLD: f64 = 12.5;
const THRESHOLD_MIN: f64 = 6.0;
const THRESHOLD_MAX: f64 = 600.0;
const ADAPT_UP: f64 = 0.0087;
const ADAPT_DOWN: f64 = 0.039;
const OUTLIER: f64 = 15.0;

/// How long the slope must exceed the threshold to signal overuse, in milliseconds.
const OVER_MILLIS: f64 = 10.0;

/// A burst of packets. Times are in microseconds on the sender's and receiver's clocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct ArrivalGroup {
    pub(super) first_sent: i64,
    pub(super) last_sent: i64,
    pub(super) last_arrival: i64,
}

/// Detects overuse from the slope of the delay.
#[derive(Clone, Debug)]
pub(super) struct TrendlineEstimator {
    last: Option<ArrivalGroup>,
    /// The delay of the first group, which is the baseline for later ones.
    first: i64,
    first_arrival: i64,
    smoothed: f64,
    /// A ring buffer of arrival times and smoothed delays, in milliseconds.
    points: [(f64, f64); GROUPS],
    count: usize,
    slope: f64,
    threshold: f64,
    /// How long, and for how many groups, the slope has exceeded the threshold.
    over: Option<(f64, u32)>,
}

impl TrendlineEstimator {
    pub(super) const fn new() -> Self {
        Self {
            last: None,
            first: 0,
            first_arrival: 0,
            smoothed: 0.0,
            points: [(0.0, 0.0); GROUPS],
            count: 0,
            slope: 0.0,
            threshold: THRESHOLD,
            over: None,
        }
    }

    /// Adds a completed group and returns the detected state.
    pub(super) fn push(&mut self, group: &ArrivalGroup) -> BandwidthUsage {
        let delay = group.last_arrival - group.last_sent;
        let Some(last) = self.last.replace(*group) else {
            (self.first, self.first_arrival) = (delay, group.last_arrival);
            return BandwidthUsage::Normal;
        };
        self.smoothed = SMOOTHING * self.smoothed + (1.0 - SMOOTHING) * millis(delay - self.first);
        self.points[self.count % GROUPS] = (millis(group.last_arrival - self.first_arrival), self.smoothed);
        self.count += 1;
        if self.count < GROUPS {
            return BandwidthUsage::Normal;
        }
        let slope = slope(&self.points).unwrap_or(self.slope);
        let usage = self.detect(slope, millis(group.last_sent - last.last_sent));
        self.adapt_threshold(self.trend(slope), millis(group.last_arrival - last.last_arrival));
        self.slope = slope;
        usage
    }

    fn detect(&mut self, slope: f64, sending: f64) -> BandwidthUsage {
        let trend = self.trend(slope);
        if trend > self.threshold {
            let (for_millis, groups) =
                self.over.map_or((sending / 2.0, 1), |(time, groups)| (time + sending, groups + 1));
            self.over = Some((for_millis, groups));
            if for_millis > OVER_MILLIS && groups > 1 && slope >= self.slope {
                self.over = None;
                return BandwidthUsage::Over;
            }
            return BandwidthUsage::Normal;
        }
        self.over = None;
        if trend < -self.threshold { BandwidthUsage::Under } else { BandwidthUsage::Normal }
    }

    fn adapt_threshold(&mut self, trend: f64, millis: f64) {
        let size = trend.abs();
        if size <= self.threshold + OUTLIER {
            let gain = if size < self.threshold { ADAPT_DOWN } else { ADAPT_UP };
            self.threshold += gain * (size - self.threshold) * millis.clamp(0.0, 100.0);
            self.threshold = self.threshold.clamp(THRESHOLD_MIN, THRESHOLD_MAX);
        }
    }

    fn trend(&self, slope: f64) -> f64 {
        (self.count as f64).min(FULL_WEIGHT_GROUPS) * slope * GAIN
    }
}

/// Returns the least-squares slope, or `None` if all groups arrived at the same time.
fn slope(points: &[(f64, f64); GROUPS]) -> Option<f64> {
    let count = points.len() as f64;
    let (x, y) = points.iter().fold((0.0, 0.0), |(x, y), point| (x + point.0 / count, y + point.1 / count));
    let (above, below) = points.iter().fold((0.0, 0.0), |(above, below), point| {
        let off = point.0 - x;
        (above + off * (point.1 - y), below + off * off)
    });
    (below > 0.0).then(|| above / below)
}

fn millis(micros: i64) -> f64 {
    micros as f64 / 1000.0
}
