//! A sans-IO retransmission and timeout schedule for STUN and TURN requests (RFC 8489 section 6.2).

use core::time::Duration;

use crate::time::Now;

/// The initial retransmission timeout, which doubles after each attempt (RTO in RFC 8489 section 6.2.1).
const FIRST_WAIT: Duration = Duration::from_millis(500);

/// The number of transmissions (Rc), and the final wait as a multiple of the initial timeout (Rm).
const SENDS_MAX: u32 = 7;
const LAST_WAIT: u32 = 16;

/// The response timeout over TCP (Ti in RFC 8489 section 6.2.2).
const WAIT_RELIABLE: Duration = Duration::from_millis(39_500);

/// The next action for a pending request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RetransmitAction {
    /// Nothing is due yet.
    Wait,
    /// Send the request.
    Send,
    /// The request has timed out.
    GiveUp,
}

/// The retransmission timer of one request.
#[derive(Clone, Copy, Debug)]
pub(super) struct RetransmitTimer {
    sends: u32,
    at: Now,
    is_reliable: bool,
}

impl RetransmitTimer {
    /// Creates a timer that is due now. Set `is_reliable` for TCP, which needs no retransmissions.
    pub(super) const fn new(now: Now, is_reliable: bool) -> Self {
        Self { sends: 0, at: now, is_reliable }
    }

    /// Returns the next deadline.
    pub(super) const fn at(&self) -> Now {
        self.at
    }

    /// Returns the action that is due and advances the timer.
    pub(super) fn due(&mut self, now: Now) -> RetransmitAction {
        if now < self.at {
            return RetransmitAction::Wait;
        }
        let wait = match (self.is_reliable, self.sends) {
            (true, 0) => WAIT_RELIABLE,
            (true, _) | (false, SENDS_MAX..) => return RetransmitAction::GiveUp,
            (false, sends) if sends + 1 == SENDS_MAX => FIRST_WAIT * LAST_WAIT,
            (false, sends) => FIRST_WAIT * (1 << sends),
        };
        self.sends += 1;
        self.at = now.after(wait);
        RetransmitAction::Send
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example from RFC 8489 section 6.2.1.
    #[test]
    fn udp_request_is_sent_seven_times() {
        let mut one = RetransmitTimer::new(Now::default(), false);
        let mut sent = Vec::new();
        loop {
            let at = one.at();
            match one.due(at) {
                RetransmitAction::Send => sent.push(at.micros() / 1_000),
                RetransmitAction::GiveUp => break assert_eq!(at.micros() / 1_000, 39_500),
                RetransmitAction::Wait => unreachable!("the timer is due"),
            }
            assert_eq!(one.due(at), RetransmitAction::Wait);
        }
        assert_eq!(sent, [0, 500, 1_500, 3_500, 7_500, 15_500, 31_500]);
    }

    #[test]
    fn tcp_request_is_sent_once() {
        let mut one = RetransmitTimer::new(Now::default(), true);
        assert_eq!(one.due(Now::default()), RetransmitAction::Send);
        assert_eq!(one.due(Now::default().after(WAIT_RELIABLE)), RetransmitAction::GiveUp);
    }
}
