//! Caps the rate under heavy packet loss (draft-ietf-rmcat-gcc-02 section 6).
//!
//! Light loss is ignored because it is normal on wireless links. Loss that persists at a lower rate is treated as
//! inherent to the link, since reducing the rate further, as the draft does, would not help.

use core::time::Duration;

use super::{LEAST, is_near};
use crate::time::Now;

/// Minimum duration and packet count of a loss sample. With 2% loss each way, 60 packets rarely show seven losses.
const SAMPLE_DURATION_MIN: Duration = Duration::from_millis(500);
const SAMPLE_PACKETS_MIN: u32 = 60;

/// This many packets without loss are enough to raise the cap.
const CLEAN_PACKETS: u32 = 20;

/// The cap falls above the high loss ratio and grows below the low one.
const LOSS_HIGH: f64 = 0.1;
const LOSS_LOW: f64 = 0.02;

/// Once the rate has fallen to this fraction of its earlier value, we can tell whether the reduction helped.
const REDUCED_RATIO: f64 = 0.85;

/// Maximum loss ratio that is treated as inherent. A link that loses more is broken.
const INHERENT_MAX: f64 = 0.5;

/// Weight of a lower loss sample in the inherent loss estimate.
const SAMPLE_WEIGHT: f64 = 0.2;

/// Growth factors per low-loss sample: slow near the throughput last seen under heavy loss, and fast otherwise, so that
/// the rate recovers quickly from a brief wireless outage.
const INCREASE_NEAR: f64 = 1.05;
const INCREASE: f64 = 1.5;

/// The loss-based rate controller.
#[derive(Clone, Debug)]
pub(super) struct LossController {
    since: Option<Now>,
    packets: u32,
    lost: u32,
    bytes: u64,
    cap: f64,
    /// The loss ratio that is independent of the send rate.
    inherent: f64,
    /// The send rate in bits per second and the loss ratio at the first of the current series of reductions.
    fallen: Option<(f64, f64)>,
    /// Throughput in bits per second at the last reduction. Cleared once it is exceeded.
    carried: Option<f64>,
}

impl LossController {
    pub(super) const fn new() -> Self {
        Self {
            since: None,
            packets: 0,
            lost: 0,
            bytes: 0,
            cap: f64::INFINITY,
            inherent: 0.0,
            fallen: None,
            carried: None,
        }
    }

    /// Returns the cap in bits per second.
    pub(super) const fn cap(&self) -> f64 {
        self.cap
    }

    pub(super) fn delivered(&mut self, bytes: u32) {
        self.packets += 1;
        self.bytes += u64::from(bytes);
    }

    pub(super) fn lost(&mut self, bytes: u32) {
        self.delivered(bytes);
        self.lost += 1;
    }

    /// Corrects the count for a packet that was reported lost but arrived later.
    pub(super) const fn recovered(&mut self) {
        self.lost = self.lost.saturating_sub(1);
    }

    /// Returns the total and lost packet counts.
    #[cfg(test)]
    pub(super) const fn counted(&self) -> (u32, u32) {
        (self.packets, self.lost)
    }

    /// Updates the cap once the sample is large enough. `bits` is the estimate without this cap.
    pub(super) fn update(&mut self, bits: f64, now: Now) {
        let passed = now.since(*self.since.get_or_insert(now));
        let may_grow = self.cap.is_finite() && self.lost == 0 && self.packets >= CLEAN_PACKETS;
        if passed < SAMPLE_DURATION_MIN || self.packets < SAMPLE_PACKETS_MIN && !may_grow {
            return;
        }
        let ratio = f64::from(self.lost) / f64::from(self.packets);
        // Use the actual send rate, because the allowed rate can be far higher.
        let sent = self.bytes as f64 * 8.0 / passed.as_secs_f64();
        if ratio < self.inherent {
            self.inherent += SAMPLE_WEIGHT * (ratio - self.inherent);
        }
        if ratio - self.inherent > LOSS_HIGH {
            self.decrease(ratio, sent, bits);
        } else {
            self.fallen = None;
            if ratio < LOSS_LOW.max(self.inherent) {
                self.grow(sent, bits);
            }
        }
        (self.since, self.packets, self.lost, self.bytes) = (Some(now), 0, 0, 0);
    }

    fn decrease(&mut self, ratio: f64, sent: f64, bits: f64) {
        let (before, lost) = *self.fallen.get_or_insert((sent, ratio));
        // The loss to expect at the current rate if congestion were the only cause and the capacity were unchanged.
        let congestion_loss = (1.0 - before * (1.0 - lost) / sent.max(1.0)).max(0.0);
        if sent < REDUCED_RATIO * before && ratio < INHERENT_MAX && ratio > (lost + congestion_loss) / 2.0 {
            (self.inherent, self.fallen, self.cap) = (ratio, None, f64::INFINITY);
            return;
        }
        self.carried = Some(sent * (1.0 - ratio));
        self.cap = (self.cap.min(bits).min(sent) * (1.0 - ratio / 2.0)).max(LEAST as f64);
    }

    fn grow(&mut self, sent: f64, bits: f64) {
        self.cap *= if is_near(&mut self.carried, sent) { INCREASE_NEAR } else { INCREASE };
        if self.cap > bits {
            self.cap = f64::INFINITY;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a 2 Mbit/s stream over a lossy link for `halves` half seconds. Returns the final rate in kbit/s.
    fn after(halves: u64, lost: impl Fn(f64) -> f64) -> u64 {
        let (mut loss, mut sent) = (LossController::new(), 2e6);
        loss.update(50e6, Now::from_micros(0));
        for half in 1..=halves {
            let packets = (sent / 2.0 / 9_600.0) as u32;
            let gone = (f64::from(packets) * lost(sent)).round() as u32;
            (0..packets).for_each(|n| if n < gone { loss.lost(1200) } else { loss.delivered(1200) });
            loss.update(50e6, Now::from_micros(half * 510_000));
            sent = loss.cap().min(2e6);
        }
        (sent / 1e3) as u64
    }

    #[test]
    fn inherent_loss_does_not_throttle() {
        assert_eq!(after(3, |_| 0.2), 2_000);
        assert!(after(2, |_| 0.2) >= 1_500);
        assert_eq!(after(40, |_| 0.2), 2_000);
    }

    #[test]
    fn congestion_loss_converges_to_capacity() {
        for carried in [0.3e6, 0.6e6, 1.2e6] {
            let sent = after(40, |sent| (1.0 - carried / sent).max(0.0)) as f64 * 1e3;
            assert!((0.8 * carried..1.12 * carried).contains(&sent), "{sent} of {carried}");
        }
        assert!(after(40, |_| 1.0) < 100, "all packets are lost");
    }

    #[test]
    fn detects_congestion_on_lossy_link() {
        let narrow = |sent: f64| 0.15 + 0.85 * (1.0 - 1.0e6 / sent).max(0.0);
        assert!(after(40, narrow) < 1_400);
    }
}
