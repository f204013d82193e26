//! What the link to a reader carries: congestion control of the sending end by the feedback about all packets of a
//! transport, as in draft-ietf-rmcat-gcc-02. Pure.
//!
//! Driving: [`BandwidthEstimator::sent`] each packet that got a transport sequence number,
//! [`BandwidthEstimator::feedback`] whatever comes of it, and send no more than [`BandwidthEstimator::estimate`].
//! `delay` and `trend` see from the times of arrival whether something waits on the link, `rate` makes bits per second
//! of it, `loss` caps them where much is lost.
//!
//! This end does not pad: often it sends less than the link carries. So the estimate begins high, it is never raised
//! beyond one and a half times of what was delivered, and it falls only where packets wait or are lost, never because
//! little is sent.

mod acked_bitrate;
mod delay;
mod loss;
mod rate;
mod trendline;

use core::time::Duration;

use crate::rtp::rtcp::TransportFeedback;
use crate::rtp::rtcp::transport::CLOCK_MICROS;
use crate::time::Now;

use acked_bitrate::AckedBitrate;
use delay::{BandwidthUsage, OveruseDetector};
use loss::LossController;
use rate::{AimdRateControl, RateControlInput};

/// The estimate before anything is known, in bits per second: more than one stream has. What is too much is known from feedback
/// within some hundred milliseconds; what is too little would have to grow for many seconds.
pub const START: u64 = 50_000_000;

/// The estimate never falls below that, in bits per second: sound and what is said beside media always go.
pub const LEAST: u64 = 50_000;

/// Packets that wait for longer wait too long, and what is more is to be emptied in that time; but half of what the
/// link carries is sent in any case.
const WAITING: Duration = Duration::from_millis(150);
const EMPTIED_IN: Duration = Duration::from_secs(1);
const PART_LEAST: f64 = 0.5;

/// Who is sent something and says nothing of it for so long may get nothing: browsers tell 4 to 20 times a second. Shorter, pictures
/// would stop where only the way back is broken for a moment.
const UNHEARD: Duration = Duration::from_secs(5);

/// Packets that are remembered at most: 400 ms of 50 Mbit/s. They take 24 KB a reader.
const SENT_MAX: usize = 2048;

/// The same where few are under way: a second of 2 Mbit/s, in 3 KB. Thousands of readers are to have them in a processor's cache.
const SENT_LEAST: usize = 256;

/// So long a packet may be on its way and still be told of: what is younger makes room for a newer one only where there is the most.
const REPORTED_WITHIN: Duration = Duration::from_secs(1);

/// See the module.
#[derive(Clone, Debug)]
pub struct BandwidthEstimator {
    /// What was sent, each at its number modulo the length. Empty before the first packet.
    sent: Vec<SentPacket>,
    /// The number after the last that was sent, and after the last that was told of.
    next: u16,
    reported: Option<u16>,
    /// When the last packet came, in microseconds of the receiver's clock, unwrapped.
    arrived: Option<i64>,
    delay: OveruseDetector,
    delivered: AckedBitrate,
    rate: AimdRateControl,
    loss: LossController,
    receiver: Option<u64>,
    round_trip: Option<Duration>,
    /// When something was sent first since the last feedback.
    unheard: Option<Now>,
}

#[derive(Clone, Copy, Debug)]
struct SentPacket {
    /// Microseconds, modulo 2^32: it is never asked how long ago an hour was.
    at: u32,
    sequence: u16,
    bytes: u16,
    status: DeliveryStatus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeliveryStatus {
    /// Nothing was sent, or it was delivered.
    Settled,
    Unknown,
    /// It was said not to have come. It still may.
    Lost,
}

impl Default for BandwidthEstimator {
    fn default() -> Self {
        Self::new(START)
    }
}

impl BandwidthEstimator {
    /// Begins with `start` bits per second, see [`START`].
    pub const fn new(start: u64) -> Self {
        Self {
            sent: Vec::new(),
            next: 0,
            reported: None,
            arrived: None,
            delay: OveruseDetector::new(),
            delivered: AckedBitrate::new(),
            rate: AimdRateControl::new(start as f64),
            loss: LossController::new(),
            receiver: None,
            round_trip: None,
            unheard: None,
        }
    }

    /// A packet of so many bytes, as they are on the link, was sent.
    pub fn sent(&mut self, transport_sequence: u16, bytes: usize, now: Now) {
        self.next = transport_sequence.wrapping_add(1);
        self.unheard.get_or_insert(now);
        let bytes = u16::try_from(bytes).unwrap_or(u16::MAX);
        let at = now.micros() as u32;
        let place = self.make_room(transport_sequence, at);
        self.sent[place] = SentPacket { at, sequence: transport_sequence, bytes, status: DeliveryStatus::Unknown };
    }

    /// A packet is sent once more under its number, for it was lost: when it comes says nothing of the first time.
    pub fn sent_again(&mut self, transport_sequence: u16) {
        let place = self.place(transport_sequence);
        let Some(sent) = self.sent.get_mut(place).filter(|sent| sent.sequence == transport_sequence) else { return };
        if core::mem::replace(&mut sent.status, DeliveryStatus::Settled) == DeliveryStatus::Unknown {
            self.loss.lost(u32::from(sent.bytes));
        }
    }

    /// The place of a packet that is sent now. Doubles the room where that is another one's that may still be told of.
    fn make_room(&mut self, sequence: u16, at: u32) -> usize {
        const NOTHING: SentPacket = SentPacket { at: 0, sequence: 0, bytes: 0, status: DeliveryStatus::Settled };
        if self.sent.is_empty() {
            self.sent = vec![NOTHING; SENT_LEAST];
        }
        let there = self.sent[self.place(sequence)];
        let may_be_reported = u128::from(at.wrapping_sub(there.at)) < REPORTED_WITHIN.as_micros();
        let is_anothers = there.status != DeliveryStatus::Settled && there.sequence != sequence;
        if is_anothers && may_be_reported && self.sent.len() < SENT_MAX {
            let more = vec![NOTHING; 2 * self.sent.len()];
            for sent in core::mem::replace(&mut self.sent, more)
                .into_iter()
                .filter(|sent| sent.status != DeliveryStatus::Settled)
            {
                let place = self.place(sent.sequence);
                self.sent[place] = sent;
            }
        }
        self.place(sequence)
    }

    /// The other end has told which packets came, and when.
    pub fn feedback(&mut self, feedback: &TransportFeedback<'_>, now: Now) {
        if self.sent.is_empty() {
            return;
        }
        self.unheard = None;
        let (mut next, mut newest) = (feedback.base, None);
        for arrival in feedback.arrivals() {
            self.lose(next, arrival.sequence);
            next = arrival.sequence.wrapping_add(1);
            let Some((age, bytes)) = self.settle(arrival.sequence, now) else { continue };
            newest = Some(age);
            if let Some(at) = arrival.at {
                let at = self.unwrap(at);
                self.delivered.push(at, bytes);
                self.delay.push(now.micros() as i64 - age, at, bytes);
            }
        }
        self.lose(next, feedback.base.wrapping_add(feedback.count));
        let Some(age) = newest else { return };
        self.measure(Duration::from_micros(age.cast_unsigned()));
        let delivered = self.delivered.rate();
        let input = RateControlInput {
            usage: self.delay.take_usage(),
            delivered,
            carried: self.delay.carried(delivered),
            round_trip: self.round_trip.unwrap_or_default(),
        };
        let is_less = self.rate.update(&input, now);
        if input.usage == BandwidthUsage::Over {
            self.delay.heeded(is_less, now.micros() as i64);
        }
        self.loss.update(self.rate.bits(), now);
    }

    /// The other end has said what it believes that the link carries, in bits per second (REMB). It counts until it
    /// says otherwise.
    pub const fn remb(&mut self, bits: u64) {
        self.receiver = Some(bits);
    }

    /// What may be sent, in bits per second of packets as they were told to [`Self::sent`].
    pub fn estimate(&self) -> u64 {
        let bits = (self.rate.bits().min(self.loss.cap()) * self.part()) as u64;
        self.receiver.map_or(bits, |most| bits.min(most)).max(LEAST)
    }

    /// Whether the other end, which has told of packets before, tells nothing of those that are sent now: until it does, what is
    /// worth sending is what makes it tell.
    pub fn is_unheard(&self, now: Now) -> bool {
        self.reported.is_some() && self.unheard.is_some_and(|since| now.since(since) > UNHEARD)
    }

    /// From sending a packet to the feedback about it, smoothed. The time for which the other end keeps it is in it.
    pub const fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// How long packets wait on the link now, as far as it is known.
    pub fn waiting(&self) -> Duration {
        self.delay.waiting()
    }

    /// What is sent of what the link carries while packets wait for long: the rest empties the queue. Where that is
    /// long, 15 % less would take many seconds.
    fn part(&self) -> f64 {
        let long = self.waiting().saturating_sub(WAITING).as_secs_f64();
        (1.0 - long / EMPTIED_IN.as_secs_f64()).max(PART_LEAST)
    }

    /// A packet was delivered: for the first time it gives how old it is, in microseconds, and its bytes.
    fn settle(&mut self, sequence: u16, now: Now) -> Option<(i64, u32)> {
        let place = self.place(sequence);
        let sent = self.sent.get_mut(place).filter(|sent| sent.sequence == sequence)?;
        let before = core::mem::replace(&mut sent.status, DeliveryStatus::Settled);
        let age = i64::from((now.micros() as u32).wrapping_sub(sent.at));
        let bytes = u32::from(sent.bytes);
        match before {
            DeliveryStatus::Settled => return None,
            DeliveryStatus::Unknown => self.loss.delivered(bytes),
            DeliveryStatus::Lost => self.loss.came_after_all(),
        }
        Some((age, bytes))
    }

    /// Packets from `from` up to `to` did not come, so far. Each number is looked at once, whatever is said how often; what was
    /// not sent is not looked at.
    fn lose(&mut self, from: u16, to: u16) {
        let end = if is_ahead(to, self.next) { self.next } else { to };
        let begin = self.reported.filter(|reported| is_ahead(*reported, from)).unwrap_or(from);
        if self.reported.is_none_or(|reported| is_ahead(end, reported)) {
            self.reported = Some(end);
        }
        if !is_ahead(end, begin) {
            return;
        }
        for back in 1..=end.wrapping_sub(begin).min(self.sent.len() as u16) {
            let sequence = end.wrapping_sub(back);
            let place = self.place(sequence);
            let sent = &mut self.sent[place];
            if sent.sequence == sequence && sent.status == DeliveryStatus::Unknown {
                sent.status = DeliveryStatus::Lost;
                self.loss.lost(u32::from(sent.bytes));
            }
        }
    }

    /// Where a number is remembered. The room is a power of two, so it divides the numbers.
    fn place(&self, sequence: u16) -> usize {
        usize::from(sequence) & self.sent.len().wrapping_sub(1)
    }

    /// A time of the other end's clock, which begins anew every twelve days.
    fn unwrap(&mut self, at: i64) -> i64 {
        let last = *self.arrived.get_or_insert(at);
        let half = CLOCK_MICROS / 2;
        let ahead = (at - last + half).rem_euclid(CLOCK_MICROS) - half;
        self.arrived = Some(last + ahead);
        last + ahead
    }

    /// RFC 6298 section 2.
    fn measure(&mut self, sample: Duration) {
        self.round_trip = Some(self.round_trip.map_or(sample, |before| before - before / 8 + sample / 8));
    }
}

/// Within this part of what the link has carried, growth is slow.
const NEAR: f64 = 0.1;

/// Whether a rate is near to what the link has carried when it was given too much, or below. That is forgotten once
/// more has come.
fn is_near(carried: &mut Option<f64>, rate: f64) -> bool {
    *carried = carried.filter(|carried| rate <= (1.0 + NEAR) * carried);
    carried.is_some_and(|carried| rate >= (1.0 - NEAR) * carried)
}

/// Whether a number comes after another one.
const fn is_ahead(sequence: u16, of: u16) -> bool {
    sequence.wrapping_sub(of).cast_signed() > 0
}

#[cfg(test)]
mod tests;
