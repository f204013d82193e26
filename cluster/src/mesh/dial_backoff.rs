//! The delays and timeouts of the attempts to dial a peer. Performs no I/O.

use std::time::Duration;

use rand::{Rng, RngExt as _};
use weft_proto::wire::entry::NodeId;

use super::dial::HELLO_DEADLINE;
use crate::backoff::Backoff;

/// Delay between dial attempts. It doubles up to 250 ms, with jitter so that nodes do not retry in lockstep.
/// An edge that is refused again and again waits up to a minute, because each handshake costs 10 KB of its data plan.
#[derive(Debug, Default)]
pub(crate) struct DialBackoff {
    pub(super) attempts: u32,
    /// Offsets which attempts use the long timeout.
    pub(super) phase: u32,
    /// The consecutive attempts that the peer has refused.
    pub(super) refusals: u32,
    pub(super) is_metered: bool,
}

impl DialBackoff {
    /// Staggers the long timeouts of the two ends, which lose a connection at the same moment. If their long attempts
    /// coincided, neither would notice for over a second that the network is back.
    pub(super) fn between(own: NodeId, peer: NodeId) -> Self {
        Self { phase: if own < peer { LONG_TIMEOUT_EVERY / 2 } else { 0 }, ..Self::default() }
    }

    pub(crate) fn reset(&mut self) {
        self.attempts = 0;
    }

    /// Records whether the last attempt ended with a refusal that the next one will probably get too.
    pub(super) fn set_refused(&mut self, is_refused: bool) {
        self.refusals = if is_refused { self.refusals.saturating_add(1) } else { 0 };
    }

    /// Returns how long the next attempt waits for the peer's first message. QUIC retransmits a lost first packet with
    /// exponential backoff, so a fresh attempt connects sooner once a broken link recovers. An occasional attempt waits
    /// longer, for peers with a very high round-trip time.
    pub(crate) fn patience(&self) -> Duration {
        if (self.attempts + self.phase) % LONG_TIMEOUT_EVERY == LONG_TIMEOUT_EVERY - 1 {
            HELLO_DEADLINE
        } else {
            FIRST_PACKET_TIMEOUT
        }
    }

    /// Whether the failures should be logged now. The first attempts may simply be too early: a joining node is dialed
    /// before it has stored its certificate.
    pub(super) fn should_log(&self) -> bool {
        self.attempts == QUIET_ATTEMPTS
    }

    /// Like [`Self::patience`], and counts the attempt, for a caller that has its own delays.
    pub(crate) fn take_patience(&mut self) -> Duration {
        let patience = self.patience();
        self.attempts = self.attempts.saturating_add(1);
        patience
    }

    pub(super) fn next(&mut self) -> Duration {
        self.draw(&mut rand::rng())
    }

    /// Returns the next delay, with jitter from `random`.
    pub(crate) fn draw(&mut self, random: &mut impl Rng) -> Duration {
        let last = if self.is_metered { METERED_RETRY_LAST } else { RETRY_LAST };
        let usual = Backoff::new(RETRY_FIRST, last).delay_after(self.attempts);
        let late_refusals = self.refusals.saturating_sub(QUICK_REFUSALS);
        let longest = Backoff::new(usual, REFUSED_RETRY_LAST).delay_after(late_refusals);
        self.attempts = self.attempts.saturating_add(1);
        longest.mul_f64(random.random_range(0.5..1.0))
    }
}

const RETRY_FIRST: Duration = Duration::from_millis(50);
const RETRY_LAST: Duration = Duration::from_millis(250);
const METERED_RETRY_LAST: Duration = Duration::from_secs(8);

/// These refusals are retried at once. They last longer than the peer keeps the connection of a killed process.
const QUICK_REFUSALS: u32 = 24;
const REFUSED_RETRY_LAST: Duration = Duration::from_secs(60);

/// Number of failed attempts that are not logged, covering at least two seconds.
const QUIET_ATTEMPTS: u32 = 12;
/// Covers the first packet and two retransmissions, at 0, 150 and 450 ms. The next is not due until 1,050 ms.
const FIRST_PACKET_TIMEOUT: Duration = Duration::from_millis(700);
const LONG_TIMEOUT_EVERY: u32 = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_ranges_from_25_to_250_ms() {
        let mut backoff = DialBackoff::default();
        let waits: Vec<Duration> = (0..20).map(|_| backoff.next()).collect();
        assert!((Duration::from_millis(25)..Duration::from_millis(50)).contains(&waits[0]), "{waits:?}");
        assert!(waits[10..].iter().all(|wait| *wait >= RETRY_LAST / 2 && *wait < RETRY_LAST), "{waits:?}");
        backoff.reset();
        assert!(backoff.next() < RETRY_FIRST);
    }

    #[test]
    fn lasting_refusal_backs_off_to_a_minute() {
        let mut backoff = DialBackoff::default();
        let mut wait_after = |is_refused| {
            backoff.set_refused(is_refused);
            backoff.next()
        };
        assert!((0..QUICK_REFUSALS).map(|_| wait_after(true)).all(|wait| wait < RETRY_LAST));
        let waits: Vec<Duration> = (0..100).map(|_| wait_after(true)).collect();
        assert!(waits[8..].iter().all(|wait| (REFUSED_RETRY_LAST / 2..REFUSED_RETRY_LAST).contains(wait)), "{waits:?}");
        assert!(wait_after(false) < RETRY_LAST);
    }

    #[test]
    fn long_timeouts_are_staggered() {
        let mut ends = [DialBackoff::between(NodeId(1), NodeId(2)), DialBackoff::between(NodeId(2), NodeId(1))];
        for _ in 0..2 * LONG_TIMEOUT_EVERY {
            assert!(ends.iter().any(|end| end.patience() == FIRST_PACKET_TIMEOUT));
            ends.iter_mut().for_each(|end| end.attempts += 1);
        }
    }

    #[test]
    fn every_fourth_attempt_waits_longer() {
        let mut backoff = DialBackoff::default();
        let mut patience = || {
            let patience = backoff.patience();
            backoff.next();
            patience
        };
        assert_eq!(
            [(); 5].map(|()| patience()),
            [FIRST_PACKET_TIMEOUT, FIRST_PACKET_TIMEOUT, FIRST_PACKET_TIMEOUT, HELLO_DEADLINE, FIRST_PACKET_TIMEOUT]
        );
    }
}
