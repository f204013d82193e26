//! A request to a STUN or TURN server that waits for its answer: when it is said again, and when nobody answers (RFC 8489
//! section 6.2). Pure.

use core::time::Duration;

use crate::time::Now;

/// The first wait for an answer; each is twice the one before (RFC 8489 section 6.2.1: RTO).
const FIRST_WAIT: Duration = Duration::from_millis(500);

/// How often it is said (Rc), and how many first waits the last one has (Rm).
const SENDS_MAX: u32 = 7;
const LAST_WAIT: u32 = 16;

/// How long an answer over TCP is waited for (RFC 8489 section 6.2.2: Ti).
const WAIT_RELIABLE: Duration = Duration::from_millis(39_500);

/// What is to be done about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RetransmitAction {
    /// Nothing yet.
    Wait,
    /// It is to be sent.
    Send,
    /// Nobody answers.
    GiveUp,
}

/// The request's times.
#[derive(Clone, Copy, Debug)]
pub(super) struct RetransmitTimer {
    sends: u32,
    at: Now,
    is_reliable: bool,
}

impl RetransmitTimer {
    /// A request that is due now. `is_reliable`: over TCP, which says it again by itself.
    pub(super) const fn new(now: Now, is_reliable: bool) -> Self {
        Self { sends: 0, at: now, is_reliable }
    }

    /// When it is to be looked at.
    pub(super) const fn at(&self) -> Now {
        self.at
    }

    /// What is to be done now.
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

    /// The example of RFC 8489 section 6.2.1.
    #[test]
    fn a_request_is_said_seven_times() {
        let mut one = RetransmitTimer::new(Now::default(), false);
        let mut sent = Vec::new();
        loop {
            let at = one.at();
            match one.due(at) {
                RetransmitAction::Send => sent.push(at.micros() / 1_000),
                RetransmitAction::GiveUp => break assert_eq!(at.micros() / 1_000, 39_500),
                RetransmitAction::Wait => unreachable!("it is due"),
            }
            assert_eq!(one.due(at), RetransmitAction::Wait);
        }
        assert_eq!(sent, [0, 500, 1_500, 3_500, 7_500, 15_500, 31_500]);
    }

    #[test]
    fn over_tcp_it_is_said_once() {
        let mut one = RetransmitTimer::new(Now::default(), true);
        assert_eq!(one.due(Now::default()), RetransmitAction::Send);
        assert_eq!(one.due(Now::default().after(WAIT_RELIABLE)), RetransmitAction::GiveUp);
    }
}
