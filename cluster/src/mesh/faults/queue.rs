//! A queue of delayed packets, ordered by delivery time.

use std::collections::BinaryHeap;
use std::net::{IpAddr, SocketAddr};

use quinn::udp::EcnCodepoint;
use weft_proto::time::Now;

use super::link::Arrival;
use crate::limits::FAULT_QUEUE_BYTES_MAX;

/// A packet with its source or destination address.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) peer: SocketAddr,
    /// The local IP address.
    pub(super) local: Option<IpAddr>,
    pub(super) ecn: Option<EcnCodepoint>,
    pub(super) bytes: Vec<u8>,
}

/// Holds back packets until they are due. Packets that exceed the byte limit are dropped.
#[derive(Debug, Default)]
pub(super) struct DelayQueue {
    waiting: BinaryHeap<DelayedPacket>,
    bytes: usize,
    number: u64,
}

#[derive(Debug)]
struct DelayedPacket {
    at: Now,
    number: u64,
    packet: Packet,
}

impl DelayQueue {
    pub(super) fn push(&mut self, arrival: Arrival, mut packet: Packet) {
        if self.bytes + packet.bytes.len() > FAULT_QUEUE_BYTES_MAX {
            return;
        }
        if let Some(bit) = arrival.flipped_bit
            && let Some(byte) = packet.bytes.get_mut(bit / 8)
        {
            *byte ^= 1 << (bit % 8);
        }
        self.bytes += packet.bytes.len();
        self.number += 1;
        self.waiting.push(DelayedPacket { at: arrival.at, number: self.number, packet });
    }

    /// Returns when the next packet is due.
    pub(super) fn next(&self) -> Option<Now> {
        self.waiting.peek().map(|first| first.at)
    }

    /// Removes the next packet if it is due.
    pub(super) fn pop(&mut self, now: Now) -> Option<Packet> {
        if self.next()? > now {
            return None;
        }
        let packet = self.waiting.pop()?.packet;
        self.bytes -= packet.bytes.len();
        Some(packet)
    }
}

impl Ord for DelayedPacket {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        // Reversed, so that the max-heap yields the earliest packet first.
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

impl PartialOrd for DelayedPacket {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for DelayedPacket {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for DelayedPacket {}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(byte: u8, length: usize) -> Packet {
        Packet { peer: ([127, 0, 0, 1], 1).into(), local: None, ecn: None, bytes: vec![byte; length] }
    }

    #[test]
    fn packets_are_ordered_by_time_then_fifo() {
        let mut queue = DelayQueue::default();
        for (at, byte) in [(30, 3), (10, 1), (20, 2), (10, 4)] {
            queue.push(Arrival { at: Now::from_micros(at), flipped_bit: None }, packet(byte, 1));
        }
        queue.push(Arrival { at: Now::from_micros(40), flipped_bit: Some(9) }, packet(0, 2));
        let mut pop = |at| queue.pop(Now::from_micros(at)).map(|packet| packet.bytes);
        assert_eq!(pop(9), None);
        assert_eq!([pop(10), pop(15), pop(15)], [Some(vec![1]), Some(vec![4]), None]);
        assert_eq!([pop(50), pop(50), pop(50), pop(50)], [Some(vec![2]), Some(vec![3]), Some(vec![0, 2]), None]);
        assert_eq!(queue.bytes, 0);
    }

    #[test]
    fn queue_size_is_bounded() {
        let mut queue = DelayQueue::default();
        for _ in 0..20_000 {
            queue.push(Arrival { at: Now::from_micros(1), flipped_bit: None }, packet(0, 1200));
        }
        assert!(queue.bytes <= FAULT_QUEUE_BYTES_MAX && queue.bytes > FAULT_QUEUE_BYTES_MAX - 1200);
    }
}
