//! Decides when to resend the newest GOP to a reader that reports unrecoverable video loss.
//!
//! Some publishers answer a keyframe request within a round trip plus encoding time. An RTSP camera or an RTMP encoder
//! only sends one at the end of its GOP, which may take ten seconds, and the player is frozen until then. So video,
//! which the player could not decode anyway, is held back briefly. If no keyframe arrives in that time, the GOP is
//! resent from the stream's log.

use std::ops::Range;
use std::time::Duration;

use weft_proto::time::Now;

/// How long to wait for a new keyframe. Video is held back meanwhile, so resent timestamps are compressed into this
/// span.
const KEYFRAME_WAIT: Duration = Duration::from_millis(250);

/// A request this soon after a keyframe was sent may have crossed it in flight.
const IN_FLIGHT: Duration = Duration::from_millis(300);

/// A request repeated within this range means that the reader is stuck without knowing of any loss: its decoder failed,
/// or it missed the first packets. A faster repeat is a duplicate, and periodic requests are seconds apart.
const REPEAT_INTERVAL: Range<Duration> = Duration::from_millis(100)..Duration::from_millis(700);

/// Minimum interval between repairs, so that heavy loss does not double the traffic.
const REPAIR_INTERVAL_MIN: Duration = Duration::from_secs(2);

/// Number of NACKed sequence numbers to remember.
const NACKS_MAX: usize = 32;

/// The loss and keyframe request state of one reader.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyframeRepair {
    /// The reader has had unrecovered loss since the last keyframe. Some clients request keyframes every few seconds
    /// regardless of loss, and their video must not be held back.
    has_loss: bool,
    /// Recently NACKed sequence numbers.
    asked: Vec<u16>,
    /// The time of the latest keyframe request since a keyframe was sent.
    requested: Option<Now>,
    /// When video started being held back.
    since: Option<Now>,
    /// When the last keyframe was sent, and when a repair was last attempted.
    sent: Option<Now>,
    tried: Option<Now>,
}

impl KeyframeRepair {
    /// Records a NACK for a video packet. `is_sent` says whether it could be retransmitted.
    pub(super) fn asked(&mut self, sequence: u16, is_sent: bool) {
        self.has_loss |= !is_sent || self.asked.contains(&sequence);
        if self.asked.len() >= NACKS_MAX {
            self.asked.remove(0);
        }
        self.asked.push(sequence);
    }

    /// Records video loss reported by a reader that does not support NACK.
    pub(super) const fn note_loss(&mut self) {
        self.has_loss = true;
    }

    /// Records a keyframe request. Returns whether to forward it to the publisher.
    pub(super) fn request(&mut self, now: Now) -> bool {
        let is_recent = |at: Option<Now>, most| at.is_some_and(|at| now.since(at) < most);
        if !is_recent(self.requested, REPEAT_INTERVAL.start) {
            self.has_loss |= is_recent(self.requested.replace(now), REPEAT_INTERVAL.end);
        }
        if is_recent(self.sent, IN_FLIGHT) {
            return false;
        }
        if self.has_loss && !is_recent(self.tried, REPAIR_INTERVAL_MIN) {
            self.since.get_or_insert(now);
        }
        true
    }

    /// Records that more of a keyframe was sent. Losses in its earlier parts still count.
    pub(super) const fn sent_more(&mut self, now: Now) {
        self.sent = Some(now);
    }

    /// Records that a keyframe has started to be sent.
    pub(super) fn sent(&mut self, now: Now) {
        (self.has_loss, self.requested, self.since, self.sent) = (false, None, None, Some(now));
        self.asked.clear();
    }

    /// Whether video is being held back.
    pub(super) const fn is_waiting(&self) -> bool {
        self.since.is_some()
    }

    /// When to resend the GOP.
    pub(super) fn due_at(&self) -> Option<Now> {
        self.since.map(|since| since.after(KEYFRAME_WAIT))
    }

    /// Stops holding video back, whether or not it resumes at a keyframe.
    pub(super) const fn over(&mut self, now: Now) {
        (self.since, self.tried) = (None, Some(now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Now {
        Now::from_micros(1_000_000 + millis * 1000)
    }

    #[test]
    fn only_unrecovered_loss_holds_video() {
        let mut repair = KeyframeRepair::default();
        assert!(repair.request(at(0)));
        assert!(!repair.is_waiting(), "it lost nothing");
        repair.asked(7, true);
        repair.request(at(5));
        assert!(!repair.is_waiting(), "the packet was retransmitted");
        repair.asked(7, true);
        repair.request(at(10));
        repair.request(at(100));
        assert_eq!(repair.due_at(), Some(at(10 + 250)), "the first request sets the deadline");
        repair.sent(at(120));
        assert!(!repair.is_waiting(), "a new keyframe was sent");
        repair.asked(7, true);
        repair.asked(8, false);
        assert!(!repair.request(at(130)) && !repair.is_waiting(), "the keyframe is in flight");
        assert!(repair.request(at(500)) && repair.is_waiting());
    }

    #[test]
    fn loss_within_keyframe_is_remembered() {
        let mut repair = KeyframeRepair::default();
        repair.sent(at(0));
        repair.asked(7, true);
        repair.sent_more(at(1000));
        repair.asked(7, true);
        repair.sent_more(at(2000));
        assert!(!repair.request(at(2200)) && !repair.is_waiting(), "the keyframe is in flight");
        assert!(repair.request(at(2400)) && repair.is_waiting());
    }

    /// Firefox repeats its request every 200 ms after it recreates its receivers and misses the first packets.
    #[test]
    fn repeated_requests_trigger_repair() {
        let mut repair = KeyframeRepair::default();
        repair.sent(at(0));
        assert!(!repair.request(at(200)) && !repair.is_waiting(), "the keyframe is in flight");
        assert!(repair.request(at(400)) && repair.is_waiting());
        repair.over(at(650));
        repair.sent(at(651));
        for second in 3..9 {
            assert!(repair.request(at(second * 1_000)) && !repair.is_waiting(), "periodic requests");
        }
    }

    #[test]
    fn repairs_are_rate_limited() {
        let mut repair = KeyframeRepair::default();
        repair.note_loss();
        repair.request(at(0));
        repair.over(at(250));
        repair.request(at(1000));
        assert!(!repair.is_waiting());
        repair.request(at(2300));
        assert!(repair.is_waiting());
    }
}
