//! Keeps the datagrams of two senders from being mixed into one transport stream. Pure.

use std::net::SocketAddr;
use std::time::Duration;

use weft_proto::time::Now;

/// A sender that has been silent for this long has stopped.
const SILENCE: Duration = Duration::from_secs(1);

/// Accepts a new sender at once, since an encoder that restarts gets another port. If the earlier one turns out to be
/// still sending, only that one is accepted until it stops.
#[derive(Debug, Default)]
pub(super) struct SenderChoice {
    /// The accepted sender and its predecessor, each with the time of its last datagram.
    current: Option<(SocketAddr, Now)>,
    previous: Option<(SocketAddr, Now)>,
    is_exclusive: bool,
    conflict: Option<(SocketAddr, SocketAddr)>,
    has_reported: bool,
}

impl SenderChoice {
    pub(super) fn admits(&mut self, sender: SocketAddr, now: Now) -> bool {
        let is_active = |(_, at): &(SocketAddr, Now)| now.since(*at) < SILENCE;
        if let Some(current) = self.current.filter(|(current, _)| *current != sender) {
            if self.is_exclusive && is_active(&current) {
                return false;
            }
            self.is_exclusive = self.previous.replace(current).filter(is_active).is_some_and(|(it, _)| it == sender);
            if self.is_exclusive && !std::mem::replace(&mut self.has_reported, true) {
                self.conflict = Some((sender, current.0));
            }
        }
        self.current = Some((sender, now));
        true
    }

    /// Returns the accepted and the ignored sender of the first conflict, once.
    pub(super) const fn take_conflict(&mut self) -> Option<(SocketAddr, SocketAddr)> {
        self.conflict.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_of_two_senders_is_kept() {
        let mut filter = SenderChoice::default();
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let datagrams = [(1, 0), (2, 10), (2, 20), (3, 30), (2, 40), (3, 50), (2, 60), (3, 1_000), (3, 1_100)];
        let admitted = datagrams.map(|(port, millis)| filter.admits(address(port), Now::from_micros(millis * 1_000)));
        assert_eq!(admitted, [true, true, true, true, true, false, true, false, true]);
        assert_eq!([filter.take_conflict(), filter.take_conflict()], [Some((address(2), address(3))), None]);
    }
}
