//! Tests the estimator on a simulated link. The sender follows the estimate, and the receiver produces feedback with
//! [`TwccRecorder`].

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::super::twcc::TwccRecorder;
use super::*;
use crate::rtp::rtcp::{RtcpItem, parse};

const MBIT: u64 = 1_000_000;

/// Packet size in bytes.
const PACKET: usize = 1200;

/// A link with a queue. Times are in microseconds and the rate is in bits per second.
#[derive(Clone, Copy, Debug)]
struct SimulatedLink {
    rate: u64,
    delay: u64,
    /// Maximum random delay added to each packet. Packets stay in order.
    jitter: u64,
    /// Packets lost per thousand.
    lost: u64,
    /// Packets that would be queued for longer are dropped.
    queue: u64,
}

const WIDE: SimulatedLink = SimulatedLink { rate: 10 * MBIT, delay: 20_000, jitter: 0, lost: 0, queue: u64::MAX };

/// A 30 fps stream. One frame in every `group` is a keyframe, `key` times as large as the others.
#[derive(Clone, Copy, Debug)]
struct SimulatedStream {
    rate: u64,
    group: u64,
    key: u64,
    /// Maximum packets per millisecond. The rest of a frame is sent later.
    pace: usize,
}

const STREAM: SimulatedStream = SimulatedStream { rate: 2 * MBIT, group: 60, key: 1, pace: usize::MAX };

struct Simulation {
    link: SimulatedLink,
    stream: SimulatedStream,
    estimator: BandwidthEstimator,
    twcc: TwccRecorder,
    now: u64,
    /// When the last packet leaves the queue, and when it arrives.
    busy: u64,
    last: u64,
    /// Packets in flight, ordered by arrival time.
    packets: BTreeMap<(u64, u16), ()>,
    feedback: BTreeMap<u64, Vec<Vec<u8>>>,
    sequence: u16,
    frames: u64,
    /// Frame bytes waiting to be sent.
    left: usize,
    sent_bytes: u64,
    rng: u64,
    /// The offset of the receiver's clock, and its drift in microseconds per second.
    clock: u64,
    drift: u64,
}

impl Simulation {
    fn new(link: SimulatedLink, stream: SimulatedStream) -> Self {
        Self {
            link,
            stream,
            estimator: BandwidthEstimator::default(),
            twcc: TwccRecorder::new(),
            now: 1_000_000,
            busy: 0,
            last: 0,
            packets: BTreeMap::new(),
            feedback: BTreeMap::new(),
            sequence: 65_000,
            frames: 0,
            left: 0,
            sent_bytes: 0,
            rng: 0x9e37_79b9_7f4a_7c15,
            clock: 777_000_000,
            drift: 0,
        }
    }

    /// Returns a pseudorandom number less than `below` (xorshift).
    fn draw(&mut self, below: u64) -> u64 {
        self.rng ^= self.rng << 13;
        self.rng ^= self.rng >> 7;
        self.rng ^= self.rng << 17;
        self.rng % below.max(1)
    }

    /// Converts a time to the receiver's clock.
    fn receiver_time(&self, at: u64) -> Now {
        Now::from_micros(at + self.clock + at * self.drift / 1_000_000)
    }

    /// Returns the queuing delay in milliseconds.
    fn queue(&self) -> u64 {
        self.busy.saturating_sub(self.now) / 1000
    }

    /// Runs for `millis` milliseconds and calls `each` after every one.
    fn run(&mut self, millis: u64, mut each: impl FnMut(&Self)) {
        for _ in 0..millis {
            self.now += 1000;
            if self.now / 33_333 > self.frames {
                self.frames = self.now / 33_333;
                self.add_frame();
            }
            let mut packets = 0;
            while self.left > 0 && packets < self.stream.pace {
                let bytes = self.left.min(PACKET);
                self.left -= bytes;
                packets += 1;
                self.send(bytes);
            }
            self.receive();
            each(self);
        }
    }

    fn add_frame(&mut self) {
        let SimulatedStream { rate, group, key, .. } = self.stream;
        let times = if self.frames.is_multiple_of(group) { key } else { 1 };
        // Scale the frame size so that the average, including keyframes, matches the stream's rate.
        let usual = rate.min(self.estimator.estimate()) / 30 / 8 * group / (group + key - 1);
        self.left += (usual * times) as usize;
    }

    fn send(&mut self, bytes: usize) {
        self.estimator.sent(self.sequence, bytes, Now::from_micros(self.now));
        self.sequence = self.sequence.wrapping_add(1);
        let waits = self.busy.saturating_sub(self.now);
        if self.draw(1000) < self.link.lost || waits > self.link.queue {
            return;
        }
        self.busy = self.busy.max(self.now) + bytes as u64 * 8_000_000 / self.link.rate;
        let jitter = self.draw(self.link.jitter);
        self.sent_bytes += bytes as u64;
        self.last = (self.busy + self.link.delay + jitter).max(self.last + 1);
        self.packets.insert((self.last, self.sequence.wrapping_sub(1)), ());
    }

    fn receive(&mut self) {
        while let Some(entry) = self.packets.first_entry().filter(|entry| entry.key().0 <= self.now) {
            let (at, sequence) = *entry.key();
            entry.remove();
            // The receiver has its own clock.
            self.twcc.on_packet(sequence, self.receiver_time(at));
        }
        let packets = self.twcc.feedback(self.receiver_time(self.now), 1, 2);
        if !packets.is_empty() {
            self.feedback.insert(self.now + self.link.delay, packets);
        }
        while let Some(entry) = self.feedback.first_entry().filter(|entry| *entry.key() <= self.now) {
            for packet in entry.remove() {
                let Some(RtcpItem::TransportFeedback(feedback)) = parse(&packet).next() else { panic!() };
                self.estimator.feedback(&feedback, Now::from_micros(self.now));
            }
        }
    }
}

/// Runs the simulation and returns the minimum estimate, the maximum estimate and the longest queue.
fn watch(simulation: &mut Simulation, millis: u64) -> (u64, u64, u64) {
    let (mut least, mut most, mut queue) = (u64::MAX, 0, 0);
    simulation.run(millis, |simulation| {
        let estimate = simulation.estimator.estimate();
        (least, most, queue) = (least.min(estimate), most.max(estimate), queue.max(simulation.queue()));
    });
    (least, most, queue)
}

#[test]
fn stream_within_capacity_is_not_throttled() {
    for rate in [10 * MBIT, 3 * MBIT] {
        for jitter in [0, 1_000, 5_000, 15_000, 30_000] {
            for (pace, key) in [(usize::MAX, 1), (usize::MAX, 5), (usize::MAX, 15), (1, 1), (1, 15)] {
                let mut simulation = Simulation::new(
                    SimulatedLink { jitter, lost: 20, rate, ..WIDE },
                    SimulatedStream { key, pace, ..STREAM },
                );
                let (found, ..) = watch(&mut simulation, 60_000);
                // If a frame takes almost the whole frame interval to transmit, high jitter can cause one decrease.
                let part = if rate < 10 * MBIT && jitter >= 15_000 { 80 } else { 100 };
                let what = format!("{found} over {rate}, jitter of {jitter} us, key frames of {key}, paced by {pace}");
                assert!(found >= 2 * MBIT / 100 * part, "{what}");
            }
        }
    }
    let audio = SimulatedStream { rate: 64_000, group: 1, ..STREAM };
    let (least, ..) = watch(&mut Simulation::new(SimulatedLink { rate: 100_000, ..WIDE }, audio), 60_000);
    assert!(least >= 64_000, "{least}");
}

#[test]
fn stalled_receiver_is_no_bottleneck() {
    for stall_millis in (60..600).step_by(7) {
        let stream = SimulatedStream { rate: 500_000, key: 8, ..STREAM };
        let mut simulation = Simulation::new(SimulatedLink { delay: 500, rate: 1000 * MBIT, ..WIDE }, stream);
        watch(&mut simulation, 3_000 + stall_millis * 3);
        // Packets stay in order, so all that are sent meanwhile arrive together.
        simulation.last = simulation.now + stall_millis * 1000;
        let (least, ..) = watch(&mut simulation, 3_000);
        assert!(least >= stream.rate, "{least} after a stall of {stall_millis} ms");
    }
}

/// No backlog follows the delayed packets, so nothing shows that the alarm was false.
#[test]
fn stall_of_publisher_and_receiver_is_no_bottleneck() {
    for stall_millis in (100..3000).step_by(97) {
        let stream = SimulatedStream { rate: 500_000, key: 8, ..STREAM };
        let mut simulation = Simulation::new(SimulatedLink { delay: 500, rate: 1000 * MBIT, ..WIDE }, stream);
        watch(&mut simulation, 3_000 + stall_millis);
        // The stall begins in the middle of a frame.
        simulation.send(PACKET);
        simulation.last = simulation.now + stall_millis * 1000;
        simulation.send(PACKET);
        simulation.stream.rate = 0;
        watch(&mut simulation, stall_millis + 100);
        simulation.stream = stream;
        let (least, ..) = watch(&mut simulation, 3_000);
        assert!(least >= stream.rate, "{least} after a stall of {stall_millis} ms");
    }
}

#[test]
fn finds_bottleneck_with_long_pauses() {
    let mut simulation = Simulation::new(WIDE, STREAM);
    watch(&mut simulation, 5_000);
    simulation.link.rate = 80_000;
    watch(&mut simulation, 1_000);
    assert!(simulation.estimator.estimate() < 80_000);
}

#[test]
fn finds_bottleneck_within_two_seconds() {
    for (stream, rate, delay, key) in [
        (2 * MBIT, MBIT, 20_000, 1),
        (2 * MBIT, MBIT, 20_000, 5),
        (2 * MBIT, MBIT, 5_000, 1),
        (8 * MBIT, 4 * MBIT, 20_000, 1),
        (30 * MBIT, 15 * MBIT, 20_000, 3),
        (600_000, 300_000, 20_000, 1),
    ] {
        for comes_later in [false, true] {
            let mut simulation =
                Simulation::new(SimulatedLink { rate, delay, ..WIDE }, SimulatedStream { rate: stream, key, ..STREAM });
            if comes_later {
                simulation.link.rate = 50 * MBIT;
                watch(&mut simulation, 10_000);
                simulation.link.rate = rate;
            }
            let (.., first) = watch(&mut simulation, 2_000);
            let found = simulation.estimator.estimate();
            let (least, most, queue) = watch(&mut simulation, 60_000);
            let what = format!("{stream} over {rate}: queue {first} then {queue} ms, {found}, {least} to {most}");
            assert!((70..=105).contains(&(found * 100 / rate)), "{what}");
            assert!(least * 100 / rate >= 70 && most * 100 / rate <= 110, "{what}");
            assert!(first < 400 && queue < 250, "{what}");
        }
    }
}

#[test]
fn finds_bottleneck_with_short_queue() {
    let mut simulation = Simulation::new(SimulatedLink { rate: MBIT, queue: 100_000, ..WIDE }, STREAM);
    watch(&mut simulation, 3_000);
    let (least, most, _) = watch(&mut simulation, 60_000);
    assert!(least >= MBIT / 2 && most <= MBIT * 12 / 10, "{least} to {most}");
}

#[test]
fn estimate_grows_after_link_recovers() {
    let mut simulation = Simulation::new(WIDE, STREAM);
    watch(&mut simulation, 10_000);
    simulation.link.rate = MBIT;
    watch(&mut simulation, 20_000);
    assert!(simulation.estimator.estimate() < 2 * MBIT);
    simulation.link.rate = 10 * MBIT;
    watch(&mut simulation, 15_000);
    let (least, most, _) = watch(&mut simulation, 60_000);
    assert!(least >= 2 * MBIT && most <= 3 * MBIT + MBIT / 5, "{least} to {most}");
}

#[test]
fn recovers_quickly_from_severe_bottleneck() {
    for narrow in [150_000, 300_000, 600_000] {
        let mut simulation = Simulation::new(WIDE, STREAM);
        watch(&mut simulation, 10_000);
        simulation.link.rate = narrow;
        watch(&mut simulation, 20_000);
        simulation.link.rate = 10 * MBIT;
        watch(&mut simulation, 15_000);
        assert!(simulation.estimator.estimate() >= 2 * MBIT, "{narrow}: {}", simulation.estimator.estimate());
    }
}

/// Models a wireless link: the estimator tries a lower rate once and finds that it does not help.
#[test]
fn random_loss_throttles_only_briefly() {
    let least = |lost| watch(&mut Simulation::new(SimulatedLink { lost, ..WIDE }, STREAM), 30_000).0;
    assert_eq!(least(20), START);
    assert!(least(50) >= 2 * MBIT);
    let mut simulation = Simulation::new(SimulatedLink { lost: 200, ..WIDE }, STREAM);
    let (least, ..) = watch(&mut simulation, 5_000);
    assert!((MBIT..2 * MBIT + MBIT / 2).contains(&least), "{least}");
    let (least, _, _) = watch(&mut simulation, 30_000);
    assert!(least >= MBIT, "{least}");
    simulation.link.lost = 0;
    watch(&mut simulation, 15_000);
    assert!(simulation.estimator.estimate() > 2 * MBIT, "it grows again");
}

/// Models a wireless link that loses most packets for two seconds.
#[test]
fn recovers_quickly_from_loss_burst() {
    let mut simulation = Simulation::new(WIDE, STREAM);
    watch(&mut simulation, 5_000);
    simulation.link.lost = 700;
    watch(&mut simulation, 2_000);
    simulation.link.lost = 0;
    assert!(simulation.estimator.estimate() < MBIT);
    watch(&mut simulation, 4_000);
    assert!(simulation.estimator.estimate() >= 2 * MBIT, "{}", simulation.estimator.estimate());
}

#[test]
fn retransmission_arrival_time_is_ignored() {
    let mut estimator = BandwidthEstimator::default();
    let at = |millis: u64| Now::from_micros(1_000_000 + millis * 1000);
    let mut twcc = TwccRecorder::new();
    for n in 0..1000u16 {
        let sent = u64::from(n) * 10;
        estimator.sent(n, PACKET, at(sent));
        let is_repeated = n % 10 == 0;
        if is_repeated {
            estimator.sent_again(n);
        }
        twcc.on_packet(n, at(sent + if is_repeated { 70 } else { 20 }));
        if n % 10 == 9 {
            for packet in twcc.feedback(at(sent + 20), 1, 2) {
                let Some(RtcpItem::TransportFeedback(feedback)) = parse(&packet).next() else { panic!() };
                estimator.feedback(&feedback, at(sent + 20));
            }
        }
    }
    assert_eq!((estimator.waiting(), estimator.estimate()), (Duration::ZERO, START));
    assert_eq!(estimator.loss.counted().1 * 10, estimator.loss.counted().0, "retransmitted packets count as lost");
    estimator.sent_again(7);
    BandwidthEstimator::default().sent_again(7);
}

#[test]
fn detects_missing_feedback_and_recovers() {
    let mut simulation = Simulation::new(WIDE, STREAM);
    watch(&mut simulation, 5_000);
    let now = Now::from_micros(simulation.now);
    simulation.estimator.unacked_since.get_or_insert(now);
    assert!(!simulation.estimator.is_feedback_overdue(now.after(Duration::from_millis(4_500))));
    assert!(simulation.estimator.is_feedback_overdue(now.after(Duration::from_millis(5_100))));
    watch(&mut simulation, 3_000);
    assert!(!simulation.estimator.is_feedback_overdue(Now::from_micros(simulation.now)));
    assert!(!BandwidthEstimator::default().is_feedback_overdue(now), "nothing was sent");
}

#[test]
fn estimate_is_bounded_and_survives_idle() {
    let mut simulation = Simulation::new(WIDE, STREAM);
    simulation.estimator = BandwidthEstimator::new(MBIT);
    let (least, most, _) = watch(&mut simulation, 60_000);
    assert!(least >= MBIT && (2 * MBIT..=32 * MBIT / 10).contains(&most), "{least} to {most}");
    simulation.stream.rate = MBIT / 10;
    let (least, after, _) = watch(&mut simulation, 60_000);
    assert_eq!((least, after), (most, most));
    simulation.stream.rate = 0;
    assert_eq!(watch(&mut simulation, 60_000).0, most);
    simulation.stream.rate = 2 * MBIT;
    assert!(watch(&mut simulation, 60_000).0 >= 2 * MBIT);
}

#[test]
fn recovers_from_base_delay_increase() {
    let mut simulation = Simulation::new(WIDE, STREAM);
    watch(&mut simulation, 10_000);
    simulation.link.delay += 60_000;
    watch(&mut simulation, 10_000);
    assert!(watch(&mut simulation, 60_000).0 >= 2 * MBIT);
}

#[test]
fn tolerates_clock_drift_and_wraparound() {
    let mut simulation = Simulation::new(WIDE, STREAM);
    // The sender's 32-bit microsecond counter and the receiver's feedback clock both wrap during the run.
    simulation.now = u64::from(u32::MAX) - 5_000_000;
    simulation.frames = simulation.now / 33_333;
    simulation.clock = CLOCK_MICROS.cast_unsigned() - 10_000_000 - simulation.now;
    simulation.drift = 100;
    assert_eq!(watch(&mut simulation, 120_000).0, START);
    let round_trip = simulation.estimator.round_trip().unwrap().as_millis();
    assert!((40..100).contains(&round_trip), "{round_trip} ms");
}

#[test]
fn tolerates_pauses_and_clock_steps() {
    for rate in [MBIT, 10 * MBIT] {
        let mut simulation = Simulation::new(SimulatedLink { rate, ..WIDE }, STREAM);
        watch(&mut simulation, 10_000);
        for pause in [200, 700, 3_000, 30_000] {
            simulation.stream.rate = 0;
            watch(&mut simulation, pause);
            simulation.stream.rate = 2 * MBIT;
            let (least, _, queue) = watch(&mut simulation, 5_000);
            assert!(least >= MBIT / 2 * rate / MBIT && queue < 400, "{least} and {queue} ms after {pause} ms");
        }
        simulation.clock += 3_600_000_000;
        let (least, _, queue) = watch(&mut simulation, 5_000);
        assert!(least >= MBIT / 2 * rate / MBIT && queue < 400, "{least} and {queue} ms");
    }
}

#[test]
fn remb_caps_estimate() {
    let mut estimator = BandwidthEstimator::default();
    assert_eq!(estimator.estimate(), START);
    estimator.remb(MBIT);
    assert_eq!(estimator.estimate(), MBIT);
    estimator.remb(0);
    assert_eq!(estimator.estimate(), LEAST);
    estimator.remb(100 * MBIT);
    assert_eq!(estimator.estimate(), START);
}

#[test]
fn duplicate_feedback_counts_once() {
    let mut estimator = BandwidthEstimator::default();
    let mut twcc = TwccRecorder::new();
    let at = |millis: u64| Now::from_micros(millis * 1000);
    for n in 0..400u16 {
        estimator.sent(n, PACKET, at(u64::from(n)));
        twcc.on_packet(n, at(u64::from(n) + 20));
    }
    let packets = twcc.feedback(at(500), 1, 2);
    for packet in [&packets, &packets, &packets].into_iter().flatten() {
        let Some(RtcpItem::TransportFeedback(feedback)) = parse(packet).next() else { panic!() };
        estimator.feedback(&feedback, at(500));
    }
    let delivered = estimator.delivered.rate().unwrap() as u64;
    assert!((9_500_000..9_900_000).contains(&delivered), "expected 1,200 bytes per ms, got {delivered} bit/s");
}

/// Feeds packets sent 40 ms apart with the given delays in milliseconds, starting at packet number `first`.
fn take(delay: &mut OveruseDetector, first: i64, millis: &[i64]) -> BandwidthUsage {
    for (n, millis) in millis.iter().enumerate() {
        let sent = (first + n as i64) * 40_000;
        delay.push(sent, sent + millis * 1000, 1200);
    }
    delay.take_usage()
}

#[test]
fn detects_false_overuse_alarm() {
    let mut delay = OveruseDetector::new();
    assert_eq!(take(&mut delay, 0, &[5, 5, 5, 20, 30]), BandwidthUsage::Normal);
    assert_eq!(take(&mut delay, 5, &[45]), BandwidthUsage::Over);
    delay.acted_on(true, 8 * 40_000);
    // The next packet saw no queue, although it was sent before the rate was reduced.
    assert_eq!(take(&mut delay, 6, &[5, 5]), BandwidthUsage::FalseAlarm);
    assert_eq!(take(&mut delay, 8, &[5, 20, 30, 38, 5]), BandwidthUsage::Normal, "the threshold has adapted");
    assert_eq!(take(&mut delay, 13, &[5, 40, 80, 120]), BandwidthUsage::Over);
    delay.acted_on(true, 17 * 40_000);
    assert_eq!(take(&mut delay, 17, &[80, 40, 5, 5]), BandwidthUsage::Normal, "a real queue has drained");
    assert_eq!(take(&mut delay, 21, &[5, 60, 120, 180]), BandwidthUsage::Over);
    delay.acted_on(false, 25 * 40_000);
    assert_eq!(take(&mut delay, 25, &[240]), BandwidthUsage::Over, "the rate was not reduced");
    delay.acted_on(true, 26 * 40_000);
    assert_eq!(take(&mut delay, 26, &[300, 360]), BandwidthUsage::Normal, "a queue is signalled only once");
}

#[test]
fn early_false_alarm_is_not_reported() {
    let mut delay = OveruseDetector::new();
    assert_eq!(take(&mut delay, 0, &[5, 5, 5, 20, 30, 45, 5, 5]), BandwidthUsage::Normal);
}

#[test]
fn false_alarm_reverts_decrease() {
    let at = |millis: u64| Now::from_micros(millis * 1000);
    let input = |usage| RateControlInput {
        usage,
        delivered: Some(2e6),
        carried: Some(1e6),
        round_trip: Duration::from_millis(50),
    };
    let mut rate = AimdRateControl::new(5e6);
    assert!(rate.update(&input(BandwidthUsage::Over), at(0)));
    assert_eq!(rate.bits(), 850_000.0);
    assert!(!rate.update(&input(BandwidthUsage::Over), at(40)), "at most one decrease per round trip");
    assert!(!rate.update(&input(BandwidthUsage::FalseAlarm), at(60)));
    assert_eq!(rate.bits(), 5e6);
    rate.update(&input(BandwidthUsage::FalseAlarm), at(70));
    assert_eq!(rate.bits(), 5e6, "a decrease is reverted only once");
}

#[test]
fn losses_count_once_per_sent_packet() {
    let mut estimator = BandwidthEstimator::default();
    let at = |millis: u64| Now::from_micros(millis * 1000);
    (0..100u16).for_each(|n| estimator.sent(n.wrapping_sub(50), PACKET, at(u64::from(n))));
    // Runs of lost packets starting at -50: first 40 packets, then 30,000.
    for (count, chunks) in [(40u16, vec![40u16]), (40, vec![40]), (30_000, vec![0x1fff; 4]), (30_000, vec![0x1fff; 4])]
    {
        let mut packet = vec![0x8f, 205, 255, 255, 0, 0, 0, 1, 0, 0, 0, 2, 0xff, 0xce];
        packet.extend_from_slice(&count.to_be_bytes());
        packet.extend_from_slice(&[0; 4]);
        chunks.iter().for_each(|chunk| packet.extend_from_slice(&chunk.to_be_bytes()));
        let Some(RtcpItem::TransportFeedback(feedback)) = parse(&packet).next() else { panic!() };
        estimator.feedback(&feedback, at(200));
        assert_eq!(estimator.loss.counted(), if count == 40 { (40, 40) } else { (100, 100) });
    }
}

#[test]
fn history_grows_only_for_bursts() {
    let mut estimator = BandwidthEstimator::default();
    let at = |millis: u64| Now::from_micros(millis * 1000);
    // A burst across the sequence number wraparound, then 200 packets per second.
    let numbers = || (0..900u16).map(|n| n.wrapping_sub(400));
    numbers().for_each(|n| estimator.sent(n, PACKET, at(u64::from(n.wrapping_add(400)) / 9)));
    assert_eq!(estimator.sent.len(), 1024);
    let mut twcc = TwccRecorder::new();
    numbers().for_each(|n| twcc.on_packet(n, at(u64::from(n.wrapping_add(400)) / 9 + 20)));
    for packet in twcc.feedback(at(200), 1, 2) {
        let Some(RtcpItem::TransportFeedback(feedback)) = parse(&packet).next() else { panic!() };
        estimator.feedback(&feedback, at(200));
    }
    assert_eq!(estimator.loss.counted(), (900, 0), "all packets are still in the history");
    let mut slow = BandwidthEstimator::default();
    (0..30_000u16).for_each(|n| slow.sent(n, PACKET, at(u64::from(n) * 5)));
    assert_eq!(slow.sent.len(), SENT_MIN, "a silent receiver does not grow the history");
    (0..30_000u16).for_each(|n| slow.sent(n, PACKET, at(150_000)));
    assert_eq!(slow.sent.len(), SENT_MAX);
}

#[test]
fn tracks_constantly_changing_capacity() {
    for (pace, jitter) in [(1, 0), (1, 10_000), (usize::MAX, 0), (usize::MAX, 10_000)] {
        let mut simulation = Simulation::new(
            SimulatedLink { jitter, ..WIDE },
            SimulatedStream { rate: 4 * MBIT, pace, key: 4, ..STREAM },
        );
        let (mut room, mut queues) = (0, Vec::new());
        for _ in 0..200 {
            // Between 0.5 and 8 Mbit/s.
            simulation.link.rate = (MBIT / 2) << simulation.draw(5);
            queues.push(watch(&mut simulation, 3_000).2);
            room += simulation.link.rate.min(4 * MBIT) * 3;
        }
        queues.sort_unstable();
        let used = simulation.sent_bytes * 8 * 100 / room;
        let what = format!("{used} %, {} {} {} ms", queues[100], queues[180], queues[199]);
        // After a drop from 8 to 0.5 Mbit/s, the queue grows by 7 ms per millisecond until the first feedback arrives.
        // Higher utilization therefore means longer queues when the capacity drops.
        assert!(used >= 40 && queues[100] < 150 && queues[180] < 1_000 && queues[199] < 3_000, "{what}");
    }
}

proptest! {
    #[test]
    fn arbitrary_feedback_does_not_panic(
        bodies in prop::collection::vec((any::<u16>(), any::<u16>(), prop::collection::vec(any::<u8>(), 0..60)), 1..20),
        sent in prop::collection::vec(any::<u16>(), 0..200),
    ) {
        let mut estimator = BandwidthEstimator::default();
        for (n, (base, count, body)) in bodies.iter().enumerate() {
            let now = Now::from_micros(n as u64 * 50_000);
            sent.iter().for_each(|sequence| estimator.sent(*sequence, PACKET, now));
            let [b0, b1] = base.to_be_bytes();
            let [c0, c1] = count.to_be_bytes();
            let head = [0x8f, 205, 255, 255, 0, 0, 0, 1, 0, 0, 0, 2, b0, b1, c0, c1];
            if let Some(RtcpItem::TransportFeedback(feedback)) = parse(&[&head[..], body].concat()).next() {
                estimator.feedback(&feedback, now);
            }
            prop_assert!((LEAST..=START).contains(&estimator.estimate()));
        }
    }
}
