//! Emulates one direction of an impaired network link. Pure: the caller supplies the time and the seed, and the same
//! seed gives the same outcomes.

use std::time::Duration;

use smallvec::SmallVec;
use weft_proto::time::Now;

/// Impairments applied to packets. They can be combined freely, and the default has no effect.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Fault {
    /// Drops all packets.
    pub partition: bool,
    /// Breaks existing connections once. New connections may be made immediately.
    pub reset: bool,
    /// Fixed delay added to each packet.
    pub delay: Duration,
    /// Maximum variation of the delay in either direction. Unlike `reorder`, it preserves packet order.
    pub jitter: Duration,
    /// Correlation between the jitter of consecutive packets, from 0 to 1.
    pub jitter_correlation: f64,
    /// Fraction of packets that are lost, from 0 to 1.
    pub loss: f64,
    /// Correlation between the loss of consecutive packets, from 0 to 1. Does not change the overall loss rate.
    pub loss_correlation: f64,
    /// Burst loss, applied in addition to `loss`.
    pub bursts: Option<BurstLoss>,
    /// Fraction of packets that are duplicated.
    pub duplicate: f64,
    /// Fraction of packets that are held back so that others overtake them.
    pub reorder: f64,
    /// Maximum time that a reordered packet is held back.
    pub reorder_by: Duration,
    /// Fraction of packets that have one bit flipped.
    pub corrupt: f64,
    /// Bandwidth limit.
    pub bandwidth: Option<Bandwidth>,
}

/// The Gilbert-Elliott loss model, which has a good and a bad state.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BurstLoss {
    /// Per-packet probability of entering the bad state.
    pub begin: f64,
    /// Per-packet probability of leaving the bad state. The mean burst length is its reciprocal.
    pub end: f64,
    /// Fraction of packets that are lost in the bad state.
    pub loss: f64,
}

/// A rate-limited link with a drop-tail queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bandwidth {
    /// Link rate, counting UDP payload only.
    pub bits_per_second: u64,
    /// Queue capacity. Packets that arrive while the queue is full are dropped.
    pub queue_bytes: u64,
}

/// An invalid fault setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BadFault {
    /// A fraction or probability is outside the range 0 to 1.
    #[error("{0} must be from 0 to 1")]
    Chance(&'static str),
    /// A delay is too long.
    #[error("{0} is longer than {longest} s", longest = DELAY_MAX.as_secs())]
    Delay(&'static str),
    /// The bandwidth is so low that it amounts to a partition.
    #[error("the bandwidth is below 1 kbit/s")]
    Bandwidth,
}

impl Fault {
    /// Validates the settings.
    pub fn check(&self) -> Result<(), BadFault> {
        let bursts = self.bursts.unwrap_or(BurstLoss { begin: 0.0, end: 1.0, loss: 0.0 });
        let probabilities = [
            ("loss", self.loss),
            ("lossCorrelation", self.loss_correlation),
            ("jitterCorrelation", self.jitter_correlation),
            ("duplicate", self.duplicate),
            ("reorder", self.reorder),
            ("corrupt", self.corrupt),
            ("bursts.begin", bursts.begin),
            ("bursts.end", bursts.end),
            ("bursts.loss", bursts.loss),
        ];
        if let Some((name, _)) = probabilities.into_iter().find(|(_, probability)| !(0.0..=1.0).contains(probability)) {
            return Err(BadFault::Chance(name));
        }
        let delays = [("delay", self.delay), ("jitter", self.jitter), ("reorderBy", self.reorder_by)];
        if let Some((name, _)) = delays.into_iter().find(|(_, delay)| *delay > DELAY_MAX) {
            return Err(BadFault::Delay(name));
        }
        if self.bandwidth.is_some_and(|bandwidth| bandwidth.bits_per_second < 1000) {
            return Err(BadFault::Bandwidth);
        }
        Ok(())
    }
}

/// The deliveries of one packet: none if it is lost, several if it is duplicated.
pub(crate) type PacketArrivals = SmallVec<Arrival, 2>;

/// One delivery of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The delivery time.
    pub at: Now,
    /// Index of the flipped bit, if the packet is corrupted.
    pub flipped_bit: Option<usize>,
}

/// The state of one direction to or from one peer.
#[derive(Clone, Debug)]
pub(crate) struct LinkEmulator {
    rng: SplitMix64,
    /// Previous random draws, kept for correlated loss and jitter.
    loss_draw: f64,
    shift: f64,
    is_bad: bool,
    /// When the rate-limited link will have drained its queue.
    free_at: Now,
    /// The latest arrival time among in-order packets.
    last: Now,
}

impl LinkEmulator {
    /// Creates a link whose outcomes are determined by `seed`.
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = SplitMix64(seed);
        let (loss_draw, shift) = (rng.next(), rng.next());
        Self { rng, loss_draw, shift, is_bad: false, free_at: Now::default(), last: Now::default() }
    }

    /// Decides whether and when a packet of `bytes` bytes arrives.
    pub(crate) fn pass(&mut self, fault: &Fault, now: Now, bytes: usize) -> PacketArrivals {
        // Every packet consumes the same number of draws, so a seed behaves the same whichever faults are enabled.
        let is_lost = self.loses(fault);
        let [duplicate, reorder, hold, corrupt, bit] = [(); 5].map(|()| self.rng.next());
        if self.rng.next() >= fault.jitter_correlation {
            self.shift = self.rng.next();
        } else {
            self.rng.next();
        }
        if fault.partition || is_lost {
            return PacketArrivals::new();
        }
        let Some(sent) = self.send(fault.bandwidth, now, bytes) else { return PacketArrivals::new() };
        let flipped_bit = (corrupt < fault.corrupt && bytes > 0).then(|| scale(bit, bytes * 8));
        let late = micros(fault.delay) + (self.shift * 2.0 - 1.0) * micros(fault.jitter);
        let at = sent.after(Duration::from_micros(whole(late)));
        let arrival = if reorder < fault.reorder {
            let held = Duration::from_micros(whole(hold * micros(fault.reorder_by)));
            Arrival { at: at.max(self.last).after(held), flipped_bit }
        } else {
            self.last = at.max(self.last);
            Arrival { at: self.last, flipped_bit }
        };
        let mut arrivals = PacketArrivals::from([arrival]);
        if duplicate < fault.duplicate {
            arrivals.push(arrival);
        }
        arrivals
    }

    fn loses(&mut self, fault: &Fault) -> bool {
        let (again, fresh, turn, burst) = (self.rng.next(), self.rng.next(), self.rng.next(), self.rng.next());
        // Either reuse the previous draw or take a new one. This keeps the distribution uniform and the loss rate as
        // configured.
        if again >= fault.loss_correlation {
            self.loss_draw = fresh;
        }
        let in_burst = fault.bursts.is_some_and(|bursts| {
            self.is_bad = if self.is_bad { turn >= bursts.end } else { turn < bursts.begin };
            self.is_bad && burst < bursts.loss
        });
        self.loss_draw < fault.loss || in_burst
    }

    /// Returns when a packet leaves the rate-limited link, or `None` if the queue is full.
    fn send(&mut self, bandwidth: Option<Bandwidth>, now: Now, bytes: usize) -> Option<Now> {
        let Some(Bandwidth { bits_per_second, queue_bytes }) = bandwidth else { return Some(now) };
        let waiting = self.free_at.since(now).as_micros() * u128::from(bits_per_second) / 8_000_000;
        if waiting + bytes as u128 > u128::from(queue_bytes) {
            return None;
        }
        let takes = (bytes as u128 * 8_000_000).div_ceil(u128::from(bits_per_second.max(1)));
        self.free_at = self.free_at.max(now).after(Duration::from_micros(u64::try_from(takes).unwrap_or(u64::MAX)));
        Some(self.free_at)
    }
}

/// SplitMix64 (Steele, Lea, Flood 2014). Implemented here because a seed must behave the same in every release.
#[derive(Clone, Debug)]
struct SplitMix64(u64);

impl SplitMix64 {
    /// Returns a uniform value in `[0, 1)`.
    fn next(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;
        (mixed >> 11) as f64 / (1_u64 << 53) as f64
    }
}

fn micros(time: Duration) -> f64 {
    time.as_micros() as f64
}

/// Rounds down and clamps to zero.
fn whole(micros: f64) -> u64 {
    micros.max(0.0) as u64
}

fn scale(probability: f64, count: usize) -> usize {
    ((probability * count as f64) as usize).min(count.saturating_sub(1))
}

/// A longer delay would act like a partition while also using memory.
const DELAY_MAX: Duration = Duration::from_secs(30);
