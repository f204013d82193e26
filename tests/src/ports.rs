//! Free ports.
//!
//! The ports are divided into slots, and a process gives out only those of slots that it holds. It holds a slot by binding the
//! slot's first port, so tests keep apart under any runner, even those of two runs, and a killed test leaves no lock behind.
//!
//! The range is below the ephemeral ports, so outgoing connections cannot take a stopped node's ports.

use std::collections::VecDeque;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::net::{TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

/// Linux's ephemeral ports start at 32,768 (`net.ipv4.ip_local_port_range`). Well-known services are below 10,000.
const FIRST: u16 = 10_000;
const COUNT: u16 = 22_000;

/// Ports in a slot: enough for most tests. One that needs more takes another slot.
const SLOT_PORTS: u16 = 50;
const SLOTS: u16 = COUNT / SLOT_PORTS;

/// Slots that one process holds. A long run that starts cluster after cluster releases its oldest.
const HELD_MAX: usize = 40;

static HELD: Mutex<Slots> = Mutex::new(Slots::new());

/// The slots of one process.
struct Slots {
    locks: VecDeque<UdpSocket>,
    /// The unused ports of the newest slot.
    unused: Range<u16>,
}

impl Slots {
    const fn new() -> Self {
        Self { locks: VecDeque::new(), unused: 0..0 }
    }

    /// Allocates `step` consecutive ports and returns the first, a multiple of `step`.
    fn next(&mut self, step: u16) -> u16 {
        if self.unused.start.next_multiple_of(step) + step > self.unused.end {
            self.take_another();
        }
        let port = self.unused.start.next_multiple_of(step);
        self.unused.start = port + step;
        port
    }

    fn take_another(&mut self) {
        // The first is chosen at random, away from connections that linger after the test before.
        let random = || (RandomState::new().hash_one(0) % u64::from(SLOTS)) as u16;
        let from = self.unused.end.checked_sub(FIRST).map_or_else(random, |offset| offset / SLOT_PORTS);
        let (first, lock) = (from..from + SLOTS)
            .map(|slot| FIRST + slot % SLOTS * SLOT_PORTS)
            .find_map(|first| Some((first, UdpSocket::bind(("127.0.0.1", first)).ok()?)))
            .expect("a slot of ports is free");
        if self.locks.len() == HELD_MAX {
            self.locks.pop_front();
        }
        self.locks.push_back(lock);
        self.unused = first + 1..first + SLOT_PORTS;
    }
}

fn next(step: u16) -> u16 {
    HELD.lock().expect("a slot of ports was free").next(step)
}

/// A free TCP port of the loopback.
pub fn tcp() -> u16 {
    (0..COUNT).map(|_| next(1)).find(is_tcp_free).expect("one of 22,000 TCP ports is free")
}

/// A port that is free for TCP and UDP, with the next free for UDP, for a node's control and relay traffic.
pub fn tcp_and_udp() -> u16 {
    let free = |port: &u16| is_tcp_free(port) && is_udp_free(port) && is_udp_free(&(port + 1));
    (0..COUNT).map(|_| next(2)).find(free).expect("two neighbouring ports are free")
}

/// A free UDP port of the loopback.
pub fn udp() -> u16 {
    (0..COUNT).map(|_| next(1)).find(is_udp_free).expect("one of 22,000 UDP ports is free")
}

/// An even UDP port such that the next is free, too: RTP and RTCP.
pub fn udp_pair() -> u16 {
    let free = |port: &u16| is_udp_free(port) && is_udp_free(&(port + 1));
    (0..COUNT).map(|_| next(2)).find(free).expect("two neighbouring UDP ports are free")
}

fn is_tcp_free(port: &u16) -> bool {
    TcpListener::bind(("127.0.0.1", *port)).is_ok()
}

fn is_udp_free(port: &u16) -> bool {
    UdpSocket::bind(("127.0.0.1", *port)).is_ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Slots;

    #[test]
    fn ports_are_never_shared() {
        let mut holders: Vec<Slots> = (0..20).map(|_| Slots::new()).collect();
        let mut given = BTreeSet::new();
        for step in [1, 2].repeat(50) {
            for holder in &mut holders {
                let first = holder.next(step);
                assert!(first.is_multiple_of(step) && (first..first + step).all(|port| given.insert(port)), "{first}");
            }
        }
    }
}
