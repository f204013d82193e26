//! Tells a camera that hangs up when nothing has happened from one whose event service is broken. Performs no I/O.
//!
//! Only a response tells them apart, so the camera is given something to report: its present state.

use std::time::Duration;

use tokio::time::Instant;

/// A camera that has only hung up for this long is checked again.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// A camera that has not responded yet may just have no state. It gets this long for a first event.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// The meaning of a request for notifications that the camera has held and then closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HangUpVerdict {
    Quiet,
    /// Ask for the state with `SetSynchronizationPoint`.
    Synchronize,
    /// Get the state with a new subscription.
    Resubscribe,
    Broken,
}

/// The history of one device's responses.
#[derive(Debug)]
pub(super) struct HangUpJudge {
    /// The time of the last response or subscription.
    confirmed_at: Instant,
    /// The hang-ups and checks since then.
    has_hung_up: bool,
    has_synchronized: bool,
    /// The present subscription has had no response.
    is_new: bool,
    /// The camera has answered the first request of a subscription, so a new one is a valid check.
    answers_first_request: bool,
    /// It has worked after it had hung up.
    is_habit: bool,
    has_ever_hung_up: bool,
    /// `None` after the first response.
    started_at: Option<Instant>,
}

impl HangUpJudge {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            confirmed_at: now,
            has_hung_up: false,
            has_synchronized: false,
            is_new: true,
            answers_first_request: false,
            is_habit: false,
            has_ever_hung_up: false,
            started_at: Some(now),
        }
    }

    pub(super) const fn subscribed(&mut self, now: Instant) {
        self.confirm(now);
        self.is_new = true;
    }

    pub(super) const fn answered(&mut self, now: Instant) {
        self.answers_first_request |= self.is_new && !self.has_hung_up;
        self.is_habit = self.has_ever_hung_up;
        self.is_new = false;
        self.started_at = None;
        self.confirm(now);
    }

    pub(super) fn hung_up(&mut self, now: Instant) -> HangUpVerdict {
        self.has_hung_up = true;
        self.has_ever_hung_up = true;
        let is_due = now - self.confirmed_at >= CHECK_INTERVAL;
        let is_starting = self.started_at.is_some_and(|at| now - at < FIRST_RESPONSE_TIMEOUT);
        let has_just_answered = !self.is_new && !is_due;
        // A camera that never reports its state cannot be checked, and is believed after its first event.
        let is_believed = self.is_habit && (has_just_answered || !self.answers_first_request);
        if is_starting || is_believed {
            HangUpVerdict::Quiet
        } else if self.is_new && !is_due {
            HangUpVerdict::Broken
        } else if std::mem::replace(&mut self.has_synchronized, true) {
            HangUpVerdict::Resubscribe
        } else {
            HangUpVerdict::Synchronize
        }
    }

    const fn confirm(&mut self, now: Instant) {
        self.confirmed_at = now;
        self.has_hung_up = false;
        self.has_synchronized = false;
    }
}

#[cfg(test)]
mod tests {
    use super::HangUpVerdict::{Broken, Quiet, Resubscribe, Synchronize};
    use super::*;

    #[test]
    fn quiet_camera_is_checked_until_it_breaks() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut judge = HangUpJudge::new(start);
        judge.answered(at(0));
        assert_eq!(judge.hung_up(at(3)), Synchronize);
        judge.answered(at(3));
        assert_eq!([6, 32, 35, 38].map(|second| judge.hung_up(at(second))), [Quiet, Quiet, Synchronize, Resubscribe]);
        judge.subscribed(at(38));
        assert_eq!(
            [41, 44, 68, 71].map(|second| judge.hung_up(at(second))),
            [Broken, Broken, Synchronize, Resubscribe]
        );
    }

    #[test]
    fn camera_without_state_is_believed_after_an_event() {
        let now = Instant::now();
        let mut judge = HangUpJudge::new(now);
        assert_eq!(judge.hung_up(now), Quiet);
        let now = now + FIRST_RESPONSE_TIMEOUT;
        judge.subscribed(now);
        assert_eq!(judge.hung_up(now), Broken);
        judge.answered(now);
        judge.subscribed(now);
        assert_eq!(judge.hung_up(now + CHECK_INTERVAL), Quiet);
    }
}
