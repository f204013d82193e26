//! Limits how many new conversions work through their backlog at once.
//!
//! A backlog keeps a core busy. Without a limit, a hundred readers that arrive together would take the cores from the
//! running conversions and from the workers.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

#[derive(Debug)]
pub(super) struct BacklogTurns {
    /// When each current turn expires. A turn expires so that a stalled holder cannot keep it.
    slots: Mutex<Vec<Option<Instant>>>,
    released: Condvar,
}

/// Permission to convert a backlog, until it is dropped or expires.
pub(super) struct BacklogTurn<'a> {
    turns: &'a BacklogTurns,
    slot: usize,
    expiry: Instant,
}

impl BacklogTurns {
    /// Allows turns on half of the cores.
    pub(super) fn for_this_machine() -> Self {
        Self::new(std::thread::available_parallelism().map_or(1, usize::from).div_ceil(2))
    }

    fn new(count: usize) -> Self {
        Self { slots: Mutex::new(vec![None; count]), released: Condvar::new() }
    }

    /// Blocks the thread until it has a turn.
    pub(super) fn wait(&self, length: Duration) -> BacklogTurn<'_> {
        let mut slots = self.slots.lock();
        loop {
            match self.take(&mut slots, Instant::now(), length) {
                Ok(turn) => return turn,
                Err(first_expiry) => self.released.wait_until(&mut slots, first_expiry),
            };
        }
    }

    /// Takes a free or expired slot, or returns when the first one expires.
    fn take(&self, slots: &mut [Option<Instant>], now: Instant, length: Duration) -> Result<BacklogTurn<'_>, Instant> {
        let Some(slot) = slots.iter().position(|expiry| expiry.is_none_or(|expiry| expiry <= now)) else {
            return Err(slots.iter().flatten().copied().min().unwrap_or(now));
        };
        let expiry = now + length;
        slots[slot] = Some(expiry);
        Ok(BacklogTurn { turns: self, slot, expiry })
    }
}

impl Drop for BacklogTurn<'_> {
    fn drop(&mut self) {
        if self.turns.slots.lock()[self.slot].take_if(|expiry| *expiry == self.expiry).is_some() {
            self.turns.released.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_are_limited_and_expire() {
        let turns = BacklogTurns::new(2);
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let take = |seconds| turns.take(&mut turns.slots.lock(), at(seconds), Duration::from_secs(2));
        let stalled = take(0).unwrap();
        let finished = take(1).unwrap();
        assert_eq!(take(1).err(), Some(at(2)));
        drop(finished);
        let _third = take(1).unwrap();
        let _fourth = take(2).unwrap();
        drop(stalled);
        assert_eq!(take(2).err(), Some(at(3)), "an expired turn does not release its successor's slot");
    }
}
