use super::*;
use std::collections::VecDeque;

/// A link with a queue in front of it.
#[derive(Clone, Copy)]
struct Bottleneck {
    bytes_per_ms: u64,
    queue: u64,
    /// One-way delay.
    delay_ms: u64,
    /// Drops every nth packet; 0 for no loss.
    loses_every: u64,
}

const PACKET: u64 = 1200;

/// 10.5 Mbit/s with a 49 ms queue and a one-way delay of 10 ms.
const NARROW: Bottleneck = Bottleneck { bytes_per_ms: 1312, queue: 64_000, delay_ms: 10, loses_every: 0 };

struct SentPacket {
    sent_ms: u64,
    /// When the packet's acknowledgement arrives.
    arrives_ms: u64,
    /// Whether no packet has followed it yet, so that its ACK is delayed (RFC 9000 section 13.2.1).
    alone: bool,
}

/// The receiver's maximum ACK delay.
const ACK_DELAY_MS: u64 = 25;

/// Simulates sending over a link as quinn does: up to the window, paced over the round trip.
struct LinkSimulation {
    begin: Instant,
    packet: u64,
    ms: u64,
    link: Bottleneck,
    live: LiveController,
    in_flight: VecDeque<SentPacket>,
    /// When the queue will be empty.
    free_at: f64,
    count: u64,
    tokens: f64,
    smoothed_ms: f64,
    arrived: u64,
    queued_max_ms: f64,
    lost: u64,
}

impl LinkSimulation {
    fn new(link: Bottleneck) -> Self {
        Self::with_packets(link, PACKET)
    }

    fn with_packets(link: Bottleneck, packet: u64) -> Self {
        let begin = Instant::now();
        Self {
            begin,
            packet,
            ms: 0,
            link,
            live: LiveController::new(begin, packet as u16, INITIAL_BYTES),
            in_flight: VecDeque::new(),
            free_at: 0.0,
            count: 0,
            tokens: 0.0,
            smoothed_ms: 50.0,
            arrived: 0,
            queued_max_ms: 0.0,
            lost: 0,
        }
    }

    fn at(&self, ms: u64) -> Instant {
        self.begin + Duration::from_millis(ms)
    }

    /// Simulates one millisecond with `offered` packets to send. Unsent packets are discarded.
    fn step(&mut self, offered: u64) {
        self.ms += 1;
        self.take_acknowledgements(offered);
        let window = self.live.window();
        self.tokens = (self.tokens + window as f64 * 1.25 / self.smoothed_ms).min(10.0 * self.packet as f64);
        for _ in 0..offered {
            let in_flight = self.in_flight.len() as u64 * self.packet;
            if in_flight + self.packet >= window || self.tokens < self.packet as f64 {
                break;
            }
            self.tokens -= self.packet as f64;
            self.send();
        }
    }

    fn send(&mut self) {
        self.count += 1;
        let now = self.ms as f64;
        let begins = self.free_at.max(now);
        let queued_ms = begins - now;
        let is_full = queued_ms * self.link.bytes_per_ms as f64 > self.link.queue as f64;
        let is_lost = self.count.is_multiple_of(self.link.loses_every);
        self.live.on_sent(self.at(self.ms), self.packet, self.count);
        if is_full || is_lost {
            self.lost += 1;
            self.live.lost(false, self.packet);
            return;
        }
        self.queued_max_ms = self.queued_max_ms.max(queued_ms);
        self.free_at = begins + self.packet as f64 / self.link.bytes_per_ms as f64;
        let arrives_ms = self.free_at as u64 + 2 * self.link.delay_ms;
        let mut packet = SentPacket { sent_ms: self.ms, arrives_ms: arrives_ms + ACK_DELAY_MS, alone: true };
        if let Some(before) = self.in_flight.back_mut().filter(|before| before.alone) {
            (packet.arrives_ms, packet.alone) = (arrives_ms, false);
            (before.arrives_ms, before.alone) = (before.arrives_ms.min(arrives_ms), false);
        }
        self.in_flight.push_back(packet);
    }

    fn take_acknowledgements(&mut self, offered: u64) {
        let mut any = false;
        while let Some(packet) = self.in_flight.pop_front_if(|packet| packet.arrives_ms <= self.ms) {
            any = true;
            self.arrived += self.packet;
            let sample = (self.ms - packet.sent_ms) as f64;
            self.smoothed_ms += (sample - self.smoothed_ms) / 8.0;
            let (now, sent) = (self.at(self.ms), self.at(packet.sent_ms));
            self.live.acknowledged(now, sent, self.packet);
        }
        if any {
            let in_flight = self.in_flight.len() as u64 * self.packet;
            let now = self.at(self.ms);
            self.live.acknowledged_all(now, in_flight, offered == 0);
        }
    }

    /// Sends as fast as possible for `ms` milliseconds. Returns the link's utilization.
    fn fill(&mut self, ms: u64) -> f64 {
        let before = self.arrived;
        (self.queued_max_ms, self.lost) = (0.0, 0);
        for _ in 0..ms {
            self.step(100);
        }
        (self.arrived - before) as f64 / (self.link.bytes_per_ms * ms) as f64
    }
}

#[test]
fn saturates_link_without_filling_queue() {
    let mut world = LinkSimulation::new(NARROW);
    world.fill(2_000);
    let used = world.fill(10_000);
    assert!(used > 0.97, "{used}");
    assert!(world.queued_max_ms < 30.0, "{} ms of queueing", world.queued_max_ms);
    assert_eq!(world.lost, 0);
}

#[test]
fn large_packets_do_not_inflate_rtt() {
    let near = Bottleneck { delay_ms: 0, ..NARROW };
    let mut world = LinkSimulation::with_packets(near, 6400);
    world.fill(2_000);
    world.link.delay_ms = 5;
    world.fill(2_000);
    let used = world.fill(10_000);
    assert!(used > 0.95, "{used}");
    let round_trip = world.live.round_trip.get();
    assert!(round_trip < Duration::from_millis(22), "{round_trip:?} (the minimum is 10 ms plus 5 ms per packet)");
    assert_eq!(world.lost, 0);
}

#[test]
fn tolerates_two_percent_loss() {
    let far = Bottleneck { delay_ms: 30, loses_every: 50, ..NARROW };
    let mut world = LinkSimulation::new(far);
    world.fill(2_000);
    let used = world.fill(10_000);
    assert!(used > 0.95, "{used}");
}

#[test]
fn recovers_from_rtt_increase() {
    let near = Bottleneck { delay_ms: 0, ..NARROW };
    let mut world = LinkSimulation::new(near);
    world.fill(5_000);
    world.link.delay_ms = 20;
    world.fill(2_500);
    let used = world.fill(20_000);
    assert!(used > 0.95, "{used}");
}

#[test]
fn recovers_from_slower_and_longer_link() {
    for delay_ms in [5, 15] {
        let mut world = LinkSimulation::new(Bottleneck { bytes_per_ms: 12_000, delay_ms: 0, ..NARROW });
        world.fill(3_000);
        (world.link.bytes_per_ms, world.link.delay_ms) = (1312, delay_ms);
        let first = world.fill(500);
        let then = world.fill(500);
        let after = world.fill(5_000);
        assert!(first > 0.55 && then > 0.95 && after > 0.95, "{first}, {then} and {after}");
    }
}

#[test]
fn loss_stops_after_bandwidth_drop() {
    let mut world = LinkSimulation::new(Bottleneck { bytes_per_ms: 12_000, ..NARROW });
    world.fill(3_000);
    world.link.bytes_per_ms = 1312;
    world.fill(600);
    let sent = world.arrived / PACKET;
    let used = world.fill(5_000);
    assert!(used > 0.95, "{used} after {sent}");
    assert_eq!(world.lost, 0, "packets lost half a second later");
}

#[test]
fn uses_new_bandwidth_within_one_second() {
    let mut world = LinkSimulation::new(NARROW);
    world.fill(5_000);
    world.link.bytes_per_ms *= 8;
    world.fill(1_000);
    let used = world.fill(1_000);
    assert!(used > 0.9, "{used}");
}

#[test]
fn app_limited_sender_keeps_its_window() {
    let mut world = LinkSimulation::new(Bottleneck { bytes_per_ms: 12_000, ..NARROW });
    for frame in 0..1000u64 {
        // Eight packets per frame and 80 per keyframe, for 40 s.
        let packets = if frame % 50 == 0 { 80 } else { 8 };
        (0..40).for_each(|ms| world.step(if ms == 0 { packets } else { 0 }));
    }
    assert_eq!(world.live.window(), INITIAL_BYTES);
}

#[test]
fn late_ack_after_idle_starts_no_probe() {
    let mut world = LinkSimulation::new(Bottleneck { bytes_per_ms: 12_000, delay_ms: 0, ..NARROW });
    world.fill(3_000);
    for _ in 0..20 {
        (0..100).for_each(|_| world.step(0));
        // A burst whose first acknowledgement is late, as from a busy machine.
        world.free_at = (world.ms + 8) as f64;
        world.step(100);
        for _ in 0..20 {
            world.step(0);
            assert!(world.live.probe.is_none(), "at {} ms", world.ms);
        }
    }
}

#[test]
fn persistent_congestion_resets_window() {
    let mut world = LinkSimulation::new(NARROW);
    world.fill(2_000);
    world.live.lost(true, 10 * PACKET);
    assert_eq!(world.live.window(), PACKETS_RESTART * PACKET);
    assert!(world.fill(2_000) > 0.9);
}
