//! Congestion control for relays and control connections. It keeps queues short, which heartbeats and live media need.
//!
//! Like BBR (draft-ietf-ccwg-bbr), it models the link by its delivery rate and its round-trip time (RTT) without
//! queueing. The window is twice their product (the BDP), so extra bandwidth is discovered within a round trip and
//! random loss costs nothing. Sustained heavy loss is treated as a queue overflow.
//!
//! quinn's controllers are unsuitable. Its Cubic stalls at 2 % loss. Its BBR derives the rate from the shortest ACK
//! interval and the RTT from the shortest sample it has ever seen, so it imposes no limit until the RTT grows, and then
//! limits too much. quinn also does not report per-packet sizes for packets sent in one batch, so this controller does
//! not rely on them.

mod delivery_rate;
mod filter;
#[cfg(test)]
mod tests;

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn::congestion::{Controller, ControllerFactory};
use quinn_proto::RttEstimator;

use delivery_rate::{DeliveryRateEstimator, RateSample};
use filter::{MaxRateFilter, MinRttFilter};

/// Creates a controller for each connection.
#[derive(Debug)]
pub(crate) struct LiveControllerFactory {
    initial_bytes: u64,
}

impl LiveControllerFactory {
    /// For relays.
    pub(crate) const MEDIA: Self = Self { initial_bytes: INITIAL_BYTES };
    /// For control connections. The first burst of a large entry delays heartbeats by only 25 ms at 10 Mbit/s.
    pub(crate) const CONTROL: Self = Self { initial_bytes: 32_000 };
}

impl ControllerFactory for LiveControllerFactory {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(LiveController::new(now, current_mtu, self.initial_bytes))
    }
}

/// The initial window: about 50 Mbit/s at 40 ms. A path's newest group is needed immediately, and any excess shows up
/// as loss within a round trip.
const INITIAL_BYTES: u64 = 240_000;

/// The minimum window, and the window after persistent congestion, in packets.
const PACKETS_MIN: u64 = 4;
const PACKETS_RESTART: u64 = 16;

/// The minimum window during an RTT probe. More packets would queue up if they are large and the link is slow, and a
/// single packet would get a delayed ACK.
const PACKETS_PROBE: u64 = 2;

/// Headroom above the BDP, so that bursty acknowledgements do not stall the sender.
const PACKETS_HEADROOM: u64 = 3;

/// How long a busy receiver may delay its acknowledgements. Without this allowance, the BDP of a short link is only a
/// few packets, and every frame would be sent in many small flights.
const ACK_DELAY_ALLOWANCE: Duration = Duration::from_millis(5);

/// Window gains over the BDP: during startup (2 / ln 2), and afterwards.
const GAIN_STARTUP: f64 = 2.885;
const GAIN: f64 = 2.0;

/// Startup ends after `FULL_ROUNDS` round trips in which the rate has not grown by the factor `GROWTH`.
const FULL_ROUNDS: u32 = 3;
const GROWTH: f64 = 1.25;

/// Loss is heavy if a round trip loses more than this fraction and at least this many packets.
const HEAVY_LOSS: f64 = 0.1;
const HEAVY_LOSS_PACKETS: u64 = 8;

/// After heavy loss, the window is capped at this multiple of the bytes delivered. The cap grows by the same factor in
/// each round trip without heavy loss.
const CEILING: f64 = 1.25;

/// Minimum duration of an RTT probe, which reduces sending so that queues drain and the true RTT can be measured.
const PROBE_DURATION: Duration = Duration::from_millis(50);

/// Probe after this many seconds in which the queues never drained by themselves.
const PROBE_SECONDS: u32 = 10;

/// Also probe if, for this long, the RTT exceeds what our own queue explains: the minimum RTT times the factor below,
/// plus the margin. A link whose RTT has grown is underused until it is probed. If its bandwidth has also dropped,
/// players stall in the meantime.
const RTT_INTERVAL: Duration = Duration::from_millis(50);
const RTT_GROWTH_FACTOR: f64 = 2.5;
const RTT_GROWTH_MARGIN: Duration = Duration::from_millis(2);

/// Minimum time between such probes, because probing reduces throughput.
const PROBE_EVERY: Duration = Duration::from_secs(1);

/// The controller of one connection.
#[derive(Clone, Debug)]
struct LiveController {
    packet: u64,
    initial_bytes: u64,
    window: u64,
    startup: Option<Startup>,
    deliveries: DeliveryRateEstimator,
    /// The delivery rate in bytes per second.
    rate: MaxRateFilter,
    round_trip: MinRttFilter,
    /// Whether the data in flight was low at some point in the current second, so that its minimum RTT is accurate.
    drained: bool,
    /// Consecutive seconds in which the link never drained.
    full_seconds: u32,
    probe: Option<ProbeRtt>,
    /// When the last probe ended.
    probed: Option<Instant>,
    rtt_interval: RttInterval,
    /// The window cap set after heavy loss.
    ceiling: Option<u64>,
    round: RoundStats,
}

#[derive(Clone, Debug)]
struct Startup {
    /// Lower bound of the window during startup.
    floor: u64,
    /// The rate when it last grew, and the number of round trips since then.
    rate: f64,
    rounds: u32,
}

/// An RTT probe in progress, during which little is sent.
#[derive(Clone, Copy, Debug)]
struct ProbeRtt {
    until: Instant,
    least: Option<Duration>,
}

/// The minimum RTT over one [`RTT_INTERVAL`]. The interval starts with an acknowledgement, because the time before it
/// says nothing about the link: the sender was idle or the receiver was stalled.
#[derive(Clone, Copy, Debug)]
struct RttInterval {
    since: Instant,
    least: Option<Duration>,
    /// Whether the data in flight was low at some point in the interval.
    drained: bool,
}

/// Byte counts for one round trip.
#[derive(Clone, Copy, Debug, Default)]
struct RoundStats {
    delivered: u64,
    lost: u64,
}

impl LiveController {
    fn new(now: Instant, mtu: u16, initial_bytes: u64) -> Self {
        Self {
            packet: u64::from(mtu),
            initial_bytes,
            window: initial_bytes,
            startup: Some(Startup { floor: initial_bytes, rate: 0.0, rounds: 0 }),
            deliveries: DeliveryRateEstimator::new(now),
            rate: MaxRateFilter::default(),
            round_trip: MinRttFilter::new(now),
            drained: true,
            full_seconds: 0,
            probe: None,
            probed: None,
            rtt_interval: RttInterval { since: now, least: None, drained: true },
            ceiling: None,
            round: RoundStats::default(),
        }
    }

    fn acknowledged(&mut self, now: Instant, sent: Instant, bytes: u64) {
        self.deliveries.acknowledged(now, sent, bytes);
        self.round.delivered += bytes;
        let round_trip = now.saturating_duration_since(sent);
        self.round_trip.note(round_trip);
        let least = |known: Option<Duration>| Some(known.map_or(round_trip, |known| known.min(round_trip)));
        if self.rtt_interval.least.is_none() {
            self.rtt_interval.since = now;
        }
        self.rtt_interval.least = least(self.rtt_interval.least);
        if let Some(probe) = &mut self.probe {
            probe.least = least(probe.least);
        }
    }

    /// Handles the end of a batch of acknowledgements. `limited` means application-limited.
    fn acknowledged_all(&mut self, now: Instant, in_flight: u64, limited: bool) {
        // The sender also counts as application-limited while the window is not nearly full.
        let limited = limited || in_flight + self.deliveries.newly() < self.in_flight_max() / 4 * 3;
        let Some(sample) = self.deliveries.sample(now, in_flight, limited) else { return };
        let is_drained = in_flight <= self.bdp(0.75);
        self.drained |= is_drained;
        self.rtt_interval.drained |= is_drained;
        self.learn(now, &sample);
        if sample.ends_round {
            self.end_round(limited);
        }
        self.fit(sample.bytes, limited);
    }

    fn learn(&mut self, now: Instant, sample: &RateSample) {
        let is_free = !sample.limited && self.probe.is_none();
        // An application-limited sample is only a lower bound of the link's rate.
        if sample.interval >= self.round_trip.get() && (is_free || sample.rate() > self.rate.get()) {
            self.rate.note(sample.round, sample.rate());
        }
        if let Some(ProbeRtt { until, least: Some(least) }) = self.probe
            && now >= until
        {
            self.probe = None;
            self.probed = Some(now);
            self.round_trip.set(least);
        }
        if let Some(past) = self.round_trip.turn(now) {
            let drained = core::mem::take(&mut self.drained);
            self.full_seconds = if drained { 0 } else { self.full_seconds + 1 };
            if self.full_seconds >= PROBE_SECONDS {
                self.probe(now, past);
            }
        }
        if now.saturating_duration_since(self.rtt_interval.since) >= RTT_INTERVAL {
            self.end_rtt_interval(now);
        }
    }

    fn end_rtt_interval(&mut self, now: Instant) {
        let RttInterval { least, drained, .. } =
            core::mem::replace(&mut self.rtt_interval, RttInterval { since: now, least: None, drained: false });
        let probed_recently = self.probed.is_some_and(|at| now.saturating_duration_since(at) < PROBE_EVERY);
        if let Some(past) = least.filter(|_| !drained && !probed_recently)
            && past > self.round_trip.get().mul_f64(RTT_GROWTH_FACTOR) + RTT_GROWTH_MARGIN
        {
            self.probe(now, past);
        }
    }

    /// Starts an RTT probe. `past` is the recently observed RTT.
    fn probe(&mut self, now: Instant, past: Duration) {
        if self.probe.is_none() {
            self.full_seconds = 0;
            self.probe = Some(ProbeRtt { until: now + PROBE_DURATION.max(past * 2), least: None });
        }
    }

    fn end_round(&mut self, limited: bool) {
        let RoundStats { delivered, lost } = core::mem::take(&mut self.round);
        let is_heavy_loss =
            lost >= HEAVY_LOSS_PACKETS * self.packet && lost as f64 > HEAVY_LOSS * (lost + delivered) as f64;
        if is_heavy_loss {
            self.startup = None;
            self.rate.forget_older();
            self.ceiling = Some((delivered as f64 * CEILING) as u64);
        } else if let Some(ceiling) = self.ceiling {
            let raised = (ceiling as f64 * CEILING) as u64 + self.packet;
            self.ceiling = Some(raised).filter(|ceiling| *ceiling < self.bdp(GAIN));
        }
        if let Some(startup) = self.startup.as_mut().filter(|_| !limited) {
            if self.rate.get() >= startup.rate * GROWTH {
                (startup.rate, startup.rounds) = (self.rate.get(), 0);
            } else {
                startup.rounds += 1;
            }
            if startup.rounds >= FULL_ROUNDS {
                self.startup = None;
            }
        }
    }

    /// Moves the window towards the model's target. It shrinks immediately, and grows by the bytes delivered.
    fn fit(&mut self, delivered: u64, limited: bool) {
        let target = match &self.startup {
            Some(startup) => self.bdp(GAIN_STARTUP).max(startup.floor),
            None => self.bdp(1.0) + self.bdp(GAIN - 1.0).max(self.ack_delay_bytes()) + PACKETS_HEADROOM * self.packet,
        };
        let target = target.min(self.ceiling.unwrap_or(u64::MAX)).max(PACKETS_MIN * self.packet);
        let grown = if limited { self.window } else { self.window + delivered };
        self.window = grown.min(target);
    }

    /// Returns the bytes delivered while the receiver delays its acknowledgements.
    fn ack_delay_bytes(&self) -> u64 {
        (self.rate.get() * ACK_DELAY_ALLOWANCE.as_secs_f64()) as u64
    }

    /// Returns the BDP in bytes, multiplied by `gain`.
    fn bdp(&self, gain: f64) -> u64 {
        (self.rate.get() * self.round_trip.get().as_secs_f64() * gain) as u64
    }

    fn lost(&mut self, is_persistent: bool, bytes: u64) {
        self.round.lost += bytes;
        if is_persistent {
            // Persistent congestion invalidates the model, so start over.
            let floor = PACKETS_RESTART * self.packet;
            self.window = floor;
            self.startup = Some(Startup { floor, rate: 0.0, rounds: 0 });
            self.rate = MaxRateFilter::default();
            self.ceiling = None;
        }
    }

    fn in_flight_max(&self) -> u64 {
        match self.probe {
            // Add one, because quinn only sends while the bytes in flight plus the next packet are below the window.
            Some(_) => self.window.min(self.bdp(0.5)).max(PACKETS_PROBE * self.packet + 1),
            None => self.window,
        }
    }
}

impl Controller for LiveController {
    fn on_sent(&mut self, now: Instant, _: u64, _: u64) {
        self.deliveries.sent(now);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, _: bool, _: &RttEstimator) {
        self.acknowledged(now, sent, bytes);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, _: Option<u64>) {
        self.acknowledged_all(now, in_flight, app_limited);
    }

    fn on_congestion_event(&mut self, _: Instant, _: Instant, is_persistent_congestion: bool, lost_bytes: u64) {
        self.lost(is_persistent_congestion, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.packet = u64::from(new_mtu);
    }

    fn window(&self) -> u64 {
        self.in_flight_max()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        self.initial_bytes
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
