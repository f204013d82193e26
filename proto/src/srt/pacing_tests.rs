//! Pacing, the retransmission budget and the estimates, with video over a simulated bottleneck.

use core::ops::Range;
use core::time::Duration;

use super::testing::*;
use super::*;
use crate::time::Now;

/// 25 frames per second in groups of two seconds.
const FRAME_MILLIS: u64 = 40;
const GROUP_FRAMES: u64 = 50;

/// The bytes per second of [`Feed`], with headers: 2.6 Mbit/s.
const STREAM_RATE: u64 = (92 + 49 * 8) * 1_360 / 2;

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Sends keyframes of 120 KB and other frames of 10 KB. Like a reader's cursor, it skips frames while the queue is full.
struct Feed {
    link: SimulatedLink,
    next_frame: u64,
    /// The step of the timestamps.
    frame_micros: u64,
    /// The payloads of each frame that was queued, and when it was.
    frames: Vec<(Range<u32>, Now)>,
}

impl Feed {
    /// A link of `percent` of the stream's rate, with a queue of 50 ms.
    fn new(latency_millis: u64, delay_millis: u64, percent: u64) -> Self {
        let mut link = SimulatedLink::new(latency_millis, "");
        link.delay = millis(delay_millis);
        link.bottleneck = Some((STREAM_RATE * percent / 100, millis(50)));
        Self { link, next_frame: 0, frame_micros: FRAME_MILLIS * 1_000, frames: Vec::new() }
    }

    fn queue_frame(&mut self) {
        let packets = if self.next_frame.is_multiple_of(GROUP_FRAMES) { 92 } else { 8 };
        if !self.link.ends[0].is_backlogged() {
            let payloads = self.link.send(packets * 1_316, (self.next_frame * self.frame_micros) as i64);
            self.frames.push((payloads, self.link.now));
        }
        self.next_frame += 1;
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 1_000 / FRAME_MILLIS {
            self.queue_frame();
            self.link.run(FRAME_MILLIS, 0);
        }
    }

    fn skipped(&self) -> u64 {
        self.next_frame - self.frames.len() as u64
    }

    /// Sends the rest, and returns each frame's time from the queue to its delivery, or `None` if it was damaged.
    fn finish(&mut self) -> Vec<Option<Duration>> {
        while self.link.ends[0].has_queued() {
            self.link.run(100, 0);
        }
        self.link.finish();
        let delivered = &self.link.delivered;
        let delay = |(payloads, queued_at): &(Range<u32>, Now)| {
            let [start, end] = [payloads.start, payloads.end].map(|at| delivered.partition_point(|got| got.0 < at));
            (end - start == payloads.len()).then(|| delivered[end - 1].1.since(*queued_at))
        };
        self.frames.iter().map(delay).collect()
    }

    fn stats(&self) -> [SrtStats; 2] {
        self.link.ends.each_ref().map(SrtConnection::stats)
    }
}

#[test]
fn keyframes_pass_a_narrow_link() {
    for delay in [0, 5, 40] {
        let mut feed = Feed::new(120, delay, 200);
        feed.run(16);
        assert!(feed.finish().iter().all(Option::is_some) && feed.skipped() == 0, "{delay} ms");
        assert_eq!(feed.stats()[1].lost.packets, 0, "{delay} ms");
    }
}

#[test]
fn stalled_timestamps_do_not_lift_the_rate() {
    let mut feed = Feed { frame_micros: 11, ..Feed::new(120, 5, 200) };
    feed.run(16);
    assert!(feed.finish().iter().all(Option::is_some) && feed.skipped() == 0);
    assert_eq!(feed.stats()[1].lost.packets, 0);
}

#[test]
fn short_link_carries_keyframes_faster() {
    let longest = |delay| {
        let mut feed = Feed::new(120, delay, 10_000);
        feed.run(8);
        feed.finish().into_iter().map(Option::unwrap).max().unwrap() - millis(120 + delay)
    };
    let (near, far) = (longest(0), longest(40));
    assert!(near < millis(120) && far < millis(500), "{near:?}, {far:?}");
}

#[test]
fn average_frame_leaves_in_one_burst() {
    let mut feed = Feed::new(120, 40, 200);
    feed.run(5);
    feed.queue_frame();
    assert_eq!(
        transmit(&mut feed.link.ends[0], feed.link.now).iter().filter(|packet| packet.len() == 1_332).count(),
        8
    );
}

#[test]
fn packets_are_stamped_as_they_leave() {
    let mut link = SimulatedLink::new(120, "");
    link.send(1_316 * 92, 0);
    while link.ends[0].has_queued() {
        let packets = transmit(&mut link.ends[0], link.now);
        assert!(packets.len() <= 9);
        assert!(packets.iter().all(|packet| packet[8..12] == (link.now.micros() as u32).to_be_bytes()));
        link.now = link.ends[0].next_timeout();
    }
}

#[test]
fn cached_group_drains_without_a_skip() {
    for (cached_frames, seconds) in [(49, 12), (250, 50)] {
        let mut feed = Feed::new(120, 40, 200);
        (0..cached_frames).for_each(|_| feed.queue_frame());
        feed.run(seconds);
        let delays = feed.finish();
        assert!(delays.iter().all(Option::is_some) && feed.skipped() == 0, "{cached_frames} frames");
        assert!(delays.iter().rev().take(50).flatten().min().unwrap() < &millis(200), "{cached_frames} frames");
    }
}

#[test]
fn random_loss_is_repaired_at_full_rate() {
    let mut feed = Feed::new(1_000, 50, 200);
    feed.link.loss_percent = 10;
    feed.run(30);
    assert!(feed.finish().iter().all(Option::is_some) && feed.skipped() == 0);
}

#[test]
fn retransmissions_stay_within_the_overhead() {
    for overhead in [25, 100] {
        let mut feed = Feed::new(1_000, 20, 1_000);
        feed.link.ends[0].set_bandwidth(BandwidthOptions { max: None, overhead_percent: Some(overhead) });
        feed.link.loss_percent = 50;
        feed.run(4);
        let before = feed.link.offered;
        feed.run(20);
        let percent = (feed.link.offered - before) * 100 / (20 * STREAM_RATE);
        // The rate is measured over two seconds, which a keyframe may or may not be part of.
        assert!(percent <= u64::from(100 + overhead) * 11 / 10, "{percent} % with an overhead of {overhead} %");
    }
}

#[test]
fn slow_link_gets_fewer_but_whole_frames() {
    for percent in [60, 95] {
        let mut feed = Feed::new(400, 20, percent);
        feed.run(60);
        let (queued, offered) = (feed.stats()[0].queued_span, feed.link.offered);
        assert!(feed.skipped() > 0 && queued < millis(3_500), "{percent} %: {queued:?}");
        assert!(offered < 60 * STREAM_RATE * percent / 100 * 11 / 10, "{percent} %: {offered}");
        let delays = feed.finish();
        let damaged = delays[250..].iter().filter(|delay| delay.is_none()).count();
        assert!(damaged * 50 < delays.len(), "{percent} %: {damaged} of {}", delays.len());
    }
}

#[test]
fn rate_recovers_with_the_link() {
    let mut feed = Feed::new(400, 20, 60);
    feed.run(10);
    feed.link.bottleneck = None;
    feed.run(8);
    let skipped = feed.skipped();
    feed.run(17);
    assert!(feed.skipped() == skipped && !feed.link.ends[0].has_queued());
}

#[test]
fn brief_congestion_skips_nothing() {
    let mut feed = Feed::new(400, 20, 200);
    feed.run(4);
    let wide = feed.link.bottleneck.replace((STREAM_RATE / 2, millis(50)));
    feed.run(1);
    feed.link.bottleneck = wide;
    feed.run(20);
    assert_eq!(feed.skipped(), 0);
}

#[test]
fn maxbw_is_never_exceeded() {
    let mut feed = Feed::new(120, 0, 10_000);
    let max = STREAM_RATE / 2;
    feed.link.ends[0].set_bandwidth(BandwidthOptions { max: Some(max as u32), overhead_percent: None });
    feed.run(20);
    let sender = feed.stats()[0];
    let rate = sender.total.packets * 1_360 / 20;
    assert!(rate.abs_diff(max) < max / 100 && sender.rate_limit == max, "{rate}");
    assert!(feed.skipped() > 0 && feed.finish().iter().all(Option::is_some));
}

#[test]
fn outage_is_bridged_without_a_pause() {
    let mut feed = Feed::new(6_000, 50, 200);
    feed.run(4);
    feed.link.loss_percent = 100;
    feed.run(4);
    feed.link.loss_percent = 0;
    feed.run(30);
    let delays = feed.finish();
    assert!(feed.skipped() == 0 && delays.iter().all(|delay| delay.is_some_and(|delay| delay < millis(6_100))));
}

#[test]
fn both_ends_know_the_capacity() {
    for percent in [200, 800] {
        let mut feed = Feed::new(120, 20, percent);
        feed.run(6);
        let capacity = STREAM_RATE * percent / 100;
        for end in feed.stats() {
            assert!(end.capacity.abs_diff(capacity) < capacity / 50, "{} of {capacity}", end.capacity);
        }
    }
}

#[test]
fn acknowledgement_carries_the_rates() {
    let mut link = SimulatedLink::new(120, "");
    link.run(2_000, 10);
    link.send(4, 0);
    let packet = transmit(&mut link.ends[0], link.now).remove(0);
    link.ends[1].handle_datagram(&packet, link.now);
    let ack = transmit(&mut link.ends[1], link.now.after(millis(10))).remove(0);
    let [.., packets, capacity, bytes] = packet::leading_words::<7>(&ack[16..]).unwrap();
    assert_eq!((packets, bytes), (100, 4_800));
    assert!(capacity > 0, "the link carries at least the stream");
}
