//! What the link to a reader carries, and so when it has room for pictures again.

use std::time::Duration;

use weft_proto::rtp::rtcp::TransportFeedback;
use weft_proto::time::Now;
use weft_proto::webrtc::estimate::{BandwidthEstimator, LEAST, START};

/// How much may be under way at the estimated rate: that is how long sound waits behind pictures.
const AHEAD_MAX: Duration = Duration::from_millis(150);

/// Pictures have to go after that in any case, however little is believed in, or nothing is ever heard of them.
const SILENT_MAX: Duration = Duration::from_millis(250);

/// Room for less than that is none: a reader is not to be woken for each packet.
const STEP: Duration = Duration::from_millis(10);

/// See the module.
pub(super) struct Pacer {
    /// Where the reader reports.
    estimator: Option<Box<BandwidthEstimator>>,
    /// Something was heard of the link.
    is_estimated: bool,
    /// When what was sent so far has left at the estimated rate.
    busy_until: Now,
    /// When something of a picture was sent last.
    pictured: Now,
}

impl Pacer {
    /// Nothing is known yet. `reports`: the reader will tell of what comes.
    pub(super) fn new(reports: bool) -> Self {
        let estimator = reports.then(|| Box::new(BandwidthEstimator::new(START)));
        Self { estimator, is_estimated: false, busy_until: Now::default(), pictured: Now::default() }
    }

    /// A packet that the reader will tell of, by this number, was sent.
    pub(super) fn sent_packet(&mut self, transport_sequence: u16, bytes: usize, now: Now) {
        if let Some(estimator) = &mut self.estimator {
            estimator.sent(transport_sequence, bytes, now);
        }
    }

    /// A packet that the reader will tell of was sent once more under its number.
    pub(super) fn sent_again(&mut self, transport_sequence: u16) {
        if let Some(estimator) = &mut self.estimator {
            estimator.sent_again(transport_sequence);
        }
    }

    /// Packets of so many bytes were sent.
    pub(super) fn sent(&mut self, bytes: usize, is_picture: bool, now: Now) {
        let Some(rate) = self.rate(now) else { return };
        let takes = Duration::from_micros(bytes as u64 * 8_000_000 / rate);
        let busy_until = self.busy_until.max(now).after(takes);
        if is_picture {
            (self.busy_until, self.pictured) = (busy_until, now);
        } else {
            // Sound goes on whatever there is room for: what it takes is not all remembered.
            let most = now.after(AHEAD_MAX + SILENT_MAX).max(self.busy_until);
            self.busy_until = busy_until.min(most);
        }
    }

    /// Bits per second, where that is known.
    fn rate(&self, now: Now) -> Option<u64> {
        let estimator = self.estimator.as_ref().filter(|_| self.is_estimated)?;
        Some(if estimator.is_unheard(now) { LEAST } else { estimator.estimate().max(1) })
    }

    /// Bytes that may be sent now of pictures, where that is known: none or some packets. What waits too long in the
    /// log meanwhile is skipped there, up to the next random access point: so nothing queues on the link.
    pub(super) fn room(&self, now: Now) -> Option<usize> {
        let rate = self.rate(now)?;
        let time = now.after(AHEAD_MAX).since(self.busy_until.max(now));
        let bytes = u64::try_from(time.as_micros()).unwrap_or(u64::MAX).saturating_mul(rate) / 8_000_000;
        let is_none = time.is_zero() && now.since(self.pictured) < SILENT_MAX;
        Some(if is_none { 0 } else { usize::try_from(bytes).unwrap_or(usize::MAX).max(1) })
    }

    /// When there is room again, where there is none.
    pub(super) fn full_until(&self, now: Now) -> Option<Now> {
        let free_at = Now::from_micros(self.busy_until.micros().saturating_sub(AHEAD_MAX.as_micros() as u64));
        let at = free_at.after(STEP).min(self.pictured.after(SILENT_MAX));
        (self.room(now) == Some(0)).then_some(at)
    }

    /// The reader has told which packets came. Whether it is back: what was held as if it were not is held no longer.
    pub(super) fn handle_input(&mut self, feedback: &TransportFeedback<'_>, now: Now) -> bool {
        let Some(estimator) = &mut self.estimator else { return false };
        let is_back = estimator.is_unheard(now);
        if is_back {
            self.busy_until = now;
        }
        estimator.feedback(feedback, now);
        self.is_estimated = true;
        is_back
    }

    /// The reader has said what it believes that the link carries, in bits per second.
    pub(super) fn limit(&mut self, bits: u64) {
        if let Some(estimator) = &mut self.estimator {
            estimator.remb(bits);
            self.is_estimated = true;
        }
    }

    /// Bytes that the link carries in a second, as far as that is known.
    pub(super) fn bytes_per_second(&self) -> Option<usize> {
        let estimator = self.estimator.as_ref().filter(|_| self.is_estimated)?;
        usize::try_from(estimator.estimate() / 8).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Now {
        Now::from_micros(1_000_000 + millis * 1000)
    }

    /// Bytes of pictures that go in ten seconds where as much is sent as there is room for, in packets, beside sound of so many bytes
    /// each 20 ms; and the longest time without any.
    fn pictures_beside(sound: usize, rate: u64) -> (usize, u64) {
        const PACKET: usize = 1200;
        let mut pacer = Pacer::new(true);
        pacer.limit(rate);
        let (mut bytes, mut last, mut longest) = (0, 0, 0);
        for millis in 0..10_000 {
            if millis % 20 == 0 {
                pacer.sent(sound, false, at(millis));
            }
            let mut room = pacer.room(at(millis)).unwrap();
            while room > 0 {
                pacer.sent(PACKET, true, at(millis));
                (bytes, last, longest) = (bytes + PACKET, millis, longest.max(millis - last));
                room = room.saturating_sub(PACKET);
            }
            assert_eq!(pacer.full_until(at(millis)).is_some(), pacer.room(at(millis)) == Some(0));
        }
        (bytes, longest)
    }

    #[test]
    fn sound_and_pictures_together_have_the_rate() {
        // 80 kbit/s of sound: 52,500 bytes a second are left, and what was ahead at once.
        let (bytes, longest) = pictures_beside(200, 500_000);
        assert!((525_000..540_000).contains(&bytes), "{bytes}");
        assert!(longest < 50, "{longest}");
    }

    #[test]
    fn pictures_go_on_whatever_sound_takes() {
        // 80 kbit/s of sound where 64 go.
        let (bytes, longest) = pictures_beside(200, 64_000);
        assert!((48_000..50_000).contains(&bytes), "{bytes}");
        assert!(longest <= 250, "{longest}");
    }

    #[test]
    fn where_nothing_is_known_nothing_waits() {
        for mut pacer in [Pacer::new(true), Pacer::new(false)] {
            pacer.sent(10_000_000, true, at(0));
            assert_eq!((pacer.full_until(at(0)), pacer.room(at(0)), pacer.bytes_per_second()), (None, None, None));
        }
    }
}
