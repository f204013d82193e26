//! Cuts MPEG-TS into datagrams and spreads them in time, so that a keyframe overflows no switch or receiver. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use weft_proto::time::Now;
use weft_proto::ts::PACKET_BYTES;

/// Seven packets fit the Ethernet MTU, and hardware receivers expect that many.
const DATAGRAM_BYTES: usize = 7 * PACKET_BYTES;

/// Queued datagrams leave within this time. The PCR jitters by as much, so it must be well within a player's buffer.
const SPREAD: Duration = Duration::from_millis(100);

/// The shortest wait between datagrams. Those that are due meanwhile leave together.
const TICK: Duration = Duration::from_millis(4);

/// The queue of one destination.
#[derive(Debug, Default)]
pub(super) struct DatagramPacer {
    partial: BytesMut,
    queue: VecDeque<Bytes>,
    /// When the last datagram was due, and when the queue must be empty.
    sent_at: Now,
    deadline: Now,
    /// The time between datagrams.
    interval: Duration,
}

impl DatagramPacer {
    pub(super) fn push(&mut self, packets: &[u8], now: Now) {
        if self.queue.is_empty() {
            self.sent_at = now;
            self.interval = SPREAD;
        }
        self.partial.extend_from_slice(packets);
        while self.partial.len() >= DATAGRAM_BYTES {
            self.queue.push_back(self.partial.split_to(DATAGRAM_BYTES).freeze());
        }
        // Earlier datagrams keep their pace, and with it their deadline.
        self.deadline = now.after(SPREAD);
        self.interval = self.interval.min(SPREAD / (self.queue.len() as u32 + 1));
    }

    /// Takes the next datagram that is due. A short one leaves only when the stream pauses.
    pub(super) fn pop(&mut self, now: Now) -> Option<Bytes> {
        if self.queue.is_empty() {
            return (now >= self.deadline && !self.partial.is_empty()).then(|| self.partial.split().freeze());
        }
        let due = self.sent_at.after(self.interval);
        let datagram = self.queue.pop_front_if(|_| due <= now)?;
        self.sent_at = due;
        Some(datagram)
    }

    /// When [`Self::pop`] has something next.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        let short = (!self.partial.is_empty()).then_some(self.deadline);
        if self.queue.is_empty() { short } else { Some(self.sent_at.after(self.interval.max(TICK))) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keyframe_is_spread() {
        let (mut pacer, mut sizes, mut largest_burst) = (DatagramPacer::default(), Vec::new(), 0);
        for millis in 0..1_100 {
            let now = Now::from_micros(millis * 1_000);
            if millis % 40 == 0 && millis < 1_000 {
                pacer.push(&vec![0; PACKET_BYTES * if millis == 400 { 640 } else { 50 }], now);
            }
            if pacer.next_timeout().is_some_and(|at| at <= now) {
                let burst: Vec<usize> = std::iter::from_fn(|| pacer.pop(now)).map(|datagram| datagram.len()).collect();
                largest_burst = largest_burst.max(burst.len());
                sizes.extend(burst);
            }
        }
        assert!(largest_burst <= 6, "{largest_burst}");
        assert_eq!(sizes.iter().sum::<usize>(), PACKET_BYTES * (640 + 24 * 50));
        assert!(sizes.iter().rev().skip(1).all(|size| *size == DATAGRAM_BYTES));
    }
}
