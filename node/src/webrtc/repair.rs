//! When a reader that says that it lost pictures for good gets the newest group once more.
//!
//! A publisher that is asked for a random access point may give one, within a round trip and what a keyframe takes to encode; a
//! camera over RTSP or an encoder over RTMP gives the next when its group is over, which may be ten seconds. Until then a player shows
//! nothing new. So its pictures wait for a moment, which it could not show anyway; if nothing new has come then, what it has missed
//! is in the stream's log, and goes to it again.

use std::ops::Range;
use std::time::Duration;

use weft_proto::time::Now;

/// How long a new random access point is waited for. Pictures wait meanwhile, so it is also what their times are squeezed into.
const NEW_WITHIN: Duration = Duration::from_millis(250);

/// A request that comes so soon after a random access point was sent may be older than that, or it is still on its way.
const IN_FLIGHT: Duration = Duration::from_millis(300);

/// A reader that asks again after so long has nothing to show, though it knows of no loss: its decoder has failed, or
/// it was not ready for the first packets. Sooner, it is the same request in other words; those that ask out of habit
/// do so every few seconds.
const INSISTS: Range<Duration> = Duration::from_millis(100)..Duration::from_millis(700);

/// It is tried so often at most: where much is lost the stream must not go twice.
const AGAIN_AFTER: Duration = Duration::from_secs(2);

/// Packets that were asked for and are remembered.
const ASKED_MAX: usize = 32;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyframeRepair {
    /// Since the last random access point the reader has missed something that was not sent again, or not with success. Some clients
    /// ask for keyframes every few seconds, whatever they have: these are not to wait.
    is_hurt: bool,
    /// Numbers of packets that were asked for lately.
    asked: Vec<u16>,
    /// When the reader asked for a random access point last, since one was sent.
    requested: Option<Now>,
    /// Since then pictures wait.
    since: Option<Now>,
    /// When the last random access point was sent, and when it was tried last.
    sent: Option<Now>,
    tried: Option<Now>,
}

impl KeyframeRepair {
    /// The reader has asked for a packet of a picture again, which was sent or is not known any more.
    pub(super) fn asked(&mut self, sequence: u16, is_sent: bool) {
        self.is_hurt |= !is_sent || self.asked.contains(&sequence);
        if self.asked.len() >= ASKED_MAX {
            self.asked.remove(0);
        }
        self.asked.push(sequence);
    }

    /// The reader, which cannot ask for packets, has told that some of a picture did not come.
    pub(super) const fn hurt(&mut self) {
        self.is_hurt = true;
    }

    /// The reader asks for a random access point. Whether that is to be passed on.
    pub(super) fn request(&mut self, now: Now) -> bool {
        let is_recent = |at: Option<Now>, most| at.is_some_and(|at| now.since(at) < most);
        if !is_recent(self.requested, INSISTS.start) {
            self.is_hurt |= is_recent(self.requested.replace(now), INSISTS.end);
        }
        if is_recent(self.sent, IN_FLIGHT) {
            return false;
        }
        if self.is_hurt && !is_recent(self.tried, AGAIN_AFTER) {
            self.since.get_or_insert(now);
        }
        true
    }

    /// A random access point that was sent in part is still on its way: what was lost of it is lost all the same.
    pub(super) const fn goes_on(&mut self, now: Now) {
        self.sent = Some(now);
    }

    /// A random access point was sent, or it begins to be.
    pub(super) fn sent(&mut self, now: Now) {
        (self.is_hurt, self.requested, self.since, self.sent) = (false, None, None, Some(now));
        self.asked.clear();
    }

    /// Whether pictures wait.
    pub(super) const fn is_waiting(&self) -> bool {
        self.since.is_some()
    }

    /// When the group is to be given again.
    pub(super) fn due_at(&self) -> Option<Now> {
        self.since.map(|since| since.after(NEW_WITHIN))
    }

    /// Pictures wait no longer, whether or not they begin at a random access point.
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
    fn only_who_lost_something_waits_and_not_for_what_is_on_its_way() {
        let mut repair = KeyframeRepair::default();
        assert!(repair.request(at(0)));
        assert!(!repair.is_waiting(), "it lost nothing");
        repair.asked(7, true);
        repair.request(at(5));
        assert!(!repair.is_waiting(), "it was sent again");
        repair.asked(7, true);
        repair.request(at(10));
        repair.request(at(100));
        assert_eq!(repair.due_at(), Some(at(10 + 250)), "the first counts");
        repair.sent(at(120));
        assert!(!repair.is_waiting(), "a new one has come");
        repair.asked(7, true);
        repair.asked(8, false);
        assert!(!repair.request(at(130)) && !repair.is_waiting(), "it is on its way");
        assert!(repair.request(at(500)) && repair.is_waiting());
    }

    #[test]
    fn what_is_lost_of_a_random_access_point_is_remembered_while_it_is_sent() {
        let mut repair = KeyframeRepair::default();
        repair.sent(at(0));
        repair.asked(7, true);
        repair.goes_on(at(1000));
        repair.asked(7, true);
        repair.goes_on(at(2000));
        assert!(!repair.request(at(2200)) && !repair.is_waiting(), "it is on its way");
        assert!(repair.request(at(2400)) && repair.is_waiting());
    }

    /// As Firefox does every 200 ms, which makes its receivers anew when keys are agreed, and does not know what came before.
    #[test]
    fn who_insists_has_nothing_to_show() {
        let mut repair = KeyframeRepair::default();
        repair.sent(at(0));
        assert!(!repair.request(at(200)) && !repair.is_waiting(), "it is on its way");
        assert!(repair.request(at(400)) && repair.is_waiting());
        repair.over(at(650));
        repair.sent(at(651));
        for second in 3..9 {
            assert!(repair.request(at(second * 1_000)) && !repair.is_waiting(), "out of habit");
        }
    }

    #[test]
    fn it_is_tried_seldom() {
        let mut repair = KeyframeRepair::default();
        repair.hurt();
        repair.request(at(0));
        repair.over(at(250));
        repair.request(at(1000));
        assert!(!repair.is_waiting());
        repair.request(at(2300));
        assert!(repair.is_waiting());
    }
}
