//! Free loopback ports, from the blocks that `weft-chaos` reserves too. So tests keep apart under any runner.

use std::collections::VecDeque;
use std::sync::Mutex;

use weft_chaos::PortBlock;

/// Blocks that one process holds. A long run that starts cluster after cluster releases its oldest.
const HELD_MAX: usize = 40;

static HELD: Mutex<Blocks> = Mutex::new(Blocks::new());

/// The blocks of one process.
struct Blocks {
    held: VecDeque<PortBlock>,
    /// The number of ports of the newest block that are given out.
    used: u16,
}

impl Blocks {
    const fn new() -> Self {
        Self { held: VecDeque::new(), used: PortBlock::PORTS }
    }

    /// Allocates `count` consecutive ports and returns the first, a multiple of `count`.
    fn next(&mut self, count: u16) -> u16 {
        let mut index = self.used.next_multiple_of(count);
        if index + count > PortBlock::PORTS {
            self.held.push_back(PortBlock::reserve().expect("a block of ports is free"));
            if self.held.len() > HELD_MAX {
                self.held.pop_front();
            }
            index = 0;
        }
        self.used = index + count;
        self.held.back().expect("a block is held").port(index)
    }
}

fn next(count: u16) -> u16 {
    HELD.lock().expect("a block of ports was free").next(count)
}

/// A free TCP port.
pub fn tcp() -> u16 {
    next(1)
}

/// A free UDP port.
pub fn udp() -> u16 {
    next(1)
}

/// An even port such that the next is free too, for RTP and RTCP.
pub fn udp_pair() -> u16 {
    next(2)
}

/// A port for a node's control traffic, with the next one free for its relay traffic.
pub fn tcp_and_udp() -> u16 {
    next(2)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Blocks;

    #[test]
    fn ports_are_never_shared() {
        let mut holders: Vec<Blocks> = (0..20).map(|_| Blocks::new()).collect();
        let mut given = BTreeSet::new();
        for step in [1, 2].repeat(50) {
            for holder in &mut holders {
                let first = holder.next(step);
                assert!(first.is_multiple_of(step) && (first..first + step).all(|port| given.insert(port)), "{first}");
            }
        }
    }
}
