//! A cap where much is lost (draft-ietf-rmcat-gcc-02 section 6). Little loss says nothing: radio loses packets. What is
//! lost as much when less is sent is lost by the link itself: sending less and less, as the draft has it, would help
//! nobody.

use core::time::Duration;

use super::{LEAST, is_near};
use crate::time::Now;

/// Loss is judged after so long at least, and so many packets: of sixty, two in a hundred lost each way seldom are seven.
const JUDGED_AFTER: Duration = Duration::from_millis(500);
const JUDGED_PACKETS: u32 = 60;

/// So many of which none was lost are enough to send more.
const CLEAN_PACKETS: u32 = 20;

/// Above this part the cap falls, below that it grows.
const MUCH: f64 = 0.1;
const LITTLE: f64 = 0.02;

/// Where no more than this part is sent of what was sent before, it is known whether that has helped.
const LESS_SENT: f64 = 0.85;

/// Most that a link loses by itself. What loses more is broken.
const OWN_MAX: f64 = 0.5;

/// What a lower loss counts beside what was taken for the link's own.
const FRESH: f64 = 0.2;

/// Growth each time that little was lost: near to what has come when much was lost, and elsewhere. A moment in which radio lost nearly
/// everything is to be forgotten in another one.
const MORE_NEAR: f64 = 1.05;
const MORE: f64 = 1.5;

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct LossController {
    since: Option<Now>,
    packets: u32,
    lost: u32,
    bytes: u64,
    cap: f64,
    /// The part that the link loses whatever is sent.
    own: f64,
    /// What was sent, in bits per second, and which part of it was lost when the cap fell first, of those times that follow each other.
    fallen: Option<(f64, f64)>,
    /// What has come in bits per second when the cap fell last. Nothing once more has come.
    carried: Option<f64>,
}

impl LossController {
    pub(super) const fn new() -> Self {
        Self { since: None, packets: 0, lost: 0, bytes: 0, cap: f64::INFINITY, own: 0.0, fallen: None, carried: None }
    }

    /// Bits per second.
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

    /// A packet that was counted as lost.
    pub(super) const fn came_after_all(&mut self) {
        self.lost = self.lost.saturating_sub(1);
    }

    /// Packets, and those of them that were lost.
    #[cfg(test)]
    pub(super) const fn counted(&self) -> (u32, u32) {
        (self.packets, self.lost)
    }

    /// Judges when it is time. `bits`: the estimate without this cap.
    pub(super) fn update(&mut self, bits: f64, now: Now) {
        let passed = now.since(*self.since.get_or_insert(now));
        let may_grow = self.cap.is_finite() && self.lost == 0 && self.packets >= CLEAN_PACKETS;
        if passed < JUDGED_AFTER || self.packets < JUDGED_PACKETS && !may_grow {
            return;
        }
        let part = f64::from(self.lost) / f64::from(self.packets);
        // Of what was sent, not of what would have been allowed: that may be far more.
        let sent = self.bytes as f64 * 8.0 / passed.as_secs_f64();
        if part < self.own {
            self.own += FRESH * (part - self.own);
        }
        if part - self.own > MUCH {
            self.fall(part, sent, bits);
        } else {
            self.fallen = None;
            if part < LITTLE.max(self.own) {
                self.grow(sent, bits);
            }
        }
        (self.since, self.packets, self.lost, self.bytes) = (Some(now), 0, 0, 0);
    }

    fn fall(&mut self, part: f64, sent: f64, bits: f64) {
        let (before, lost) = *self.fallen.get_or_insert((sent, part));
        // What would be lost of what is sent now if the link carried what it carried then, and lost nothing by itself.
        let too_much = (1.0 - before * (1.0 - lost) / sent.max(1.0)).max(0.0);
        if sent < LESS_SENT * before && part < OWN_MAX && part > (lost + too_much) / 2.0 {
            (self.own, self.fallen, self.cap) = (part, None, f64::INFINITY);
            return;
        }
        self.carried = Some(sent * (1.0 - part));
        self.cap = (self.cap.min(bits).min(sent) * (1.0 - part / 2.0)).max(LEAST as f64);
    }

    fn grow(&mut self, sent: f64, bits: f64) {
        self.cap *= if is_near(&mut self.carried, sent) { MORE_NEAR } else { MORE };
        if self.cap > bits {
            self.cap = f64::INFINITY;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Half seconds of a stream of 2 Mbit/s over a link that loses a part of what is sent; what is sent in the end, in
    /// kbit/s.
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
    fn a_link_that_loses_by_itself_is_not_given_less_and_less() {
        assert_eq!(after(3, |_| 0.2), 2_000);
        assert!(after(2, |_| 0.2) >= 1_500);
        assert_eq!(after(40, |_| 0.2), 2_000);
    }

    #[test]
    fn a_link_that_drops_what_is_too_much_is_given_what_it_carries() {
        for carried in [0.3e6, 0.6e6, 1.2e6] {
            let sent = after(40, |sent| (1.0 - carried / sent).max(0.0)) as f64 * 1e3;
            assert!((0.8 * carried..1.12 * carried).contains(&sent), "{sent} of {carried}");
        }
        assert!(after(40, |_| 1.0) < 100, "nothing comes");
    }

    #[test]
    fn a_link_that_gets_narrow_as_well_is_noticed() {
        let narrow = |sent: f64| 0.15 + 0.85 * (1.0 - 1.0e6 / sent).max(0.0);
        assert!(after(40, narrow) < 1_400);
    }
}
