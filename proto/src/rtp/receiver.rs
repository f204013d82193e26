//! One track on its way in: packets to units. Pure composition of reorder, unpack, inspect and clocks.

use bytes::Bytes;
use core::time::Duration;

use super::rtcp::{self, ReportBlock, RtcpItem};
use super::unpack::{PayloadFormat, UnpackedUnit, Unpacker};
use super::{OrderedPacket, Packet, ReceiverStats, ReorderBuffer, SenderClock, Timeline};
use crate::bitstream::Inspector;
use crate::media::{Codec, Payload, Track};
use crate::time::{ClockRate, Now, WallClock};

/// A unit with the publisher's own time.
#[derive(Clone, Debug)]
pub struct ReceivedUnit {
    /// Extended RTP timestamp, ticks of the track's clock.
    pub ticks: i64,
    /// The bytes.
    pub payload: Payload,
    /// Decoding may start here.
    pub random_access: bool,
    /// Nobody refers to it.
    pub discardable: bool,
    /// RTP marker of its last packet.
    pub marker: bool,
    /// The track's parameters changed with it.
    pub codec_changed: bool,
}

/// What came of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketOutcome {
    /// Taken.
    Taken,
    /// Not RTP at all.
    Malformed,
    /// Another payload type, or a source that another one has followed.
    Foreign,
}

/// A source that sends nothing for so long may be followed by one that was there before it.
const SOURCE_SILENCE: Duration = Duration::from_secs(2);

/// Timestamps of a new source that are so near to those before it are of the same clock.
const SAME_CLOCK: Duration = Duration::from_secs(1);

/// Sources that are remembered when others have followed them: packets of theirs that come late are not to end the new one.
const SOURCES_LEFT_MAX: usize = 4;

/// Whom a track's packets are of.
///
/// Another SSRC is followed at once: Uniview cameras take a new one with each group of pictures, encoders when they restart
/// their sender. But never back: of two that send at the same time one is received.
#[derive(Debug, Default)]
struct SsrcTracker {
    current: Option<(u32, Now)>,
    left: [Option<u32>; SOURCES_LEFT_MAX],
}

/// What a packet's source is to those before it.
enum SsrcStatus {
    Known,
    /// It follows another one, whose last packet came so long ago.
    Follows(Duration),
    Left,
}

impl SsrcTracker {
    fn saw(&mut self, ssrc: u32, now: Now) -> SsrcStatus {
        let Some((known, seen)) = self.current else {
            self.current = Some((ssrc, now));
            return SsrcStatus::Known;
        };
        let silence = now.since(seen);
        if known != ssrc {
            if silence < SOURCE_SILENCE && self.has_left(ssrc) {
                return SsrcStatus::Left;
            }
            self.left.rotate_right(1);
            self.left[0] = Some(known);
        }
        self.current = Some((ssrc, now));
        if known == ssrc { SsrcStatus::Known } else { SsrcStatus::Follows(silence) }
    }

    fn ssrc(&self) -> Option<u32> {
        self.current.map(|(ssrc, _)| ssrc)
    }

    fn has_left(&self, ssrc: u32) -> bool {
        self.left.contains(&Some(ssrc))
    }
}

/// Receives one track.
#[derive(Debug)]
pub struct TrackReceiver {
    payload_type: u8,
    rate: ClockRate,
    sources: SsrcTracker,
    reorder: ReorderBuffer,
    stats: ReceiverStats,
    timeline: Timeline,
    clock: SenderClock,
    unpacker: Unpacker,
    inspector: Inspector,
    /// No other track's reports come with this one's.
    is_alone: bool,
    dropped: u32,
    lost: u32,
    in_error: u64,
}

impl TrackReceiver {
    /// Receives `track`, whose packets bear `payload_type`. `wait`: how long to wait for packets out of order.
    pub fn new(track: &Track, payload_type: u8, format: &PayloadFormat, wait: Duration) -> Self {
        Self {
            payload_type,
            rate: track.clock_rate,
            sources: SsrcTracker::default(),
            reorder: ReorderBuffer::new(wait),
            stats: ReceiverStats::new(track.clock_rate),
            timeline: Timeline::new(),
            clock: SenderClock::new(),
            unpacker: Unpacker::new(&track.codec, track.clock_rate, format),
            inspector: Inspector::new(track.codec.clone()),
            is_alone: false,
            dropped: 0,
            lost: 0,
            in_error: 0,
        }
    }

    /// The same for a track with a way of its own: each sender report that comes is about it. Some cameras sign theirs as
    /// another source than their packets, and sound and picture would never be tied together.
    #[must_use]
    pub const fn alone(mut self) -> Self {
        self.is_alone = true;
        self
    }

    /// The same, holding so many packets behind one that is missing; see [`ReorderBuffer::holding`].
    #[must_use]
    pub fn holding(mut self, packets: usize) -> Self {
        self.reorder = self.reorder.holding(packets);
        self
    }

    /// Takes an RTP packet; complete units go to `out`.
    pub fn rtp(&mut self, datagram: Bytes, now: Now, out: &mut impl FnMut(ReceivedUnit)) -> PacketOutcome {
        let Ok(packet) = Packet::parse(datagram) else {
            self.in_error += 1;
            return PacketOutcome::Malformed;
        };
        // Retransmissions and redundancy come under payload types of their own.
        if packet.payload_type != self.payload_type {
            return PacketOutcome::Foreign;
        }
        let follows = match self.sources.saw(packet.ssrc, now) {
            SsrcStatus::Left => return PacketOutcome::Foreign,
            SsrcStatus::Known => None,
            SsrcStatus::Follows(silence) => Some(silence),
        };
        self.stats.on_packet(&packet, now);
        let mut pipeline = UnpackPipeline {
            timeline: &mut self.timeline,
            unpacker: &mut self.unpacker,
            inspector: &mut self.inspector,
            in_error: &mut self.in_error,
            lost: &mut self.lost,
        };
        if let Some(silence) = follows {
            // Who only changes its name has lost nothing.
            if !self.reorder.awaits(packet.sequence) {
                self.reorder.restart(&mut |ordered| pipeline.push(&ordered, out));
            }
            let ticks = |time: Duration| self.rate.from_micros(i64::try_from(time.as_micros()).unwrap_or(i64::MAX));
            if pipeline.timeline.follow(packet.timestamp, ticks(silence), ticks(SAME_CLOCK)) {
                self.clock = SenderClock::new();
            }
        }
        self.reorder.push(packet, now, &mut |ordered| pipeline.push(&ordered, out));
        self.dropped += self.unpacker.take_dropped();
        PacketOutcome::Taken
    }

    /// When [`Self::handle_timeout`] is due.
    pub const fn next_timeout(&self) -> Option<Now> {
        self.reorder.next_timeout()
    }

    /// Gives up waiting for packets that did not come in time.
    pub fn handle_timeout(&mut self, now: Now, out: &mut impl FnMut(ReceivedUnit)) {
        let mut pipeline = UnpackPipeline {
            timeline: &mut self.timeline,
            unpacker: &mut self.unpacker,
            inspector: &mut self.inspector,
            in_error: &mut self.in_error,
            lost: &mut self.lost,
        };
        self.reorder.handle_timeout(now, &mut |ordered| pipeline.push(&ordered, out));
        self.dropped += self.unpacker.take_dropped();
    }

    /// Takes an RTCP datagram; says whether the source left.
    pub fn rtcp(&mut self, datagram: &[u8], now: Now) -> bool {
        let mut left = false;
        for item in rtcp::parse(datagram) {
            match item {
                RtcpItem::SenderReport { info, .. } if self.is_source(info.ssrc) => {
                    let ticks = self.timeline.peek(info.rtp_timestamp);
                    self.clock.report(info.ntp, ticks);
                    self.stats.on_sender_report(info.ntp, now);
                }
                RtcpItem::Bye { ssrc, .. } => left |= self.sources.ssrc() == Some(ssrc),
                _ => {}
            }
        }
        left
    }

    /// The report about the source for the next receiver report.
    pub fn report(&mut self, now: Now) -> Option<ReportBlock> {
        self.stats.report(now)
    }

    /// The synchronisation source that is received.
    pub fn ssrc(&self) -> Option<u32> {
        self.sources.ssrc()
    }

    /// When a unit was captured, where sender reports tell.
    pub fn captured(&self, ticks: i64) -> Option<WallClock> {
        self.clock.wall(ticks, self.rate)
    }

    /// Codec with the parameters last seen.
    pub const fn codec(&self) -> &Codec {
        self.inspector.codec()
    }

    /// The track's clock.
    pub const fn rate(&self) -> ClockRate {
        self.rate
    }

    /// Statistics.
    pub const fn stats(&self) -> &ReceiverStats {
        &self.stats
    }

    /// Packets that were no RTP or did not follow their payload format.
    pub const fn in_error(&self) -> u64 {
        self.in_error
    }

    /// Units lost since the last call.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }

    /// Packets that were passed over since the last call: nobody knows what was in them.
    pub const fn take_lost(&mut self) -> u32 {
        core::mem::replace(&mut self.lost, 0)
    }

    fn is_source(&self, ssrc: u32) -> bool {
        self.sources.ssrc().is_none_or(|known| known == ssrc) || self.is_alone && !self.sources.has_left(ssrc)
    }
}

/// The stages after reordering, borrowed apart from it.
struct UnpackPipeline<'a> {
    timeline: &'a mut Timeline,
    unpacker: &'a mut Unpacker,
    inspector: &'a mut Inspector,
    in_error: &'a mut u64,
    lost: &'a mut u32,
}

impl UnpackPipeline<'_> {
    fn push(&mut self, ordered: &OrderedPacket, out: &mut impl FnMut(ReceivedUnit)) {
        *self.lost = self.lost.saturating_add(ordered.lost_before);
        let ticks = self.timeline.extend(ordered.packet.timestamp);
        let inspector = &mut *self.inspector;
        let pushed = self.unpacker.push(ordered, ticks, &mut |unpacked: UnpackedUnit| {
            let UnpackedUnit { ticks, payload, marker } = unpacked;
            if let Some(inspected) = inspector.inspect(payload) {
                out(ReceivedUnit {
                    ticks,
                    payload: inspected.payload,
                    random_access: inspected.random_access,
                    discardable: inspected.discardable,
                    marker,
                    codec_changed: inspected.codec_changed,
                });
            }
        });
        *self.in_error += u64::from(pushed.is_err());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media::H264Config;
    use crate::rtp::{HEADER_BYTES, Header};

    const FRAME: &[u8] = &[0x65, 0x88, 4];

    struct ReceiverFixture(TrackReceiver, Vec<i64>);

    impl ReceiverFixture {
        fn new() -> Self {
            let track = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
            Self(TrackReceiver::new(&track, 96, &PayloadFormat::default(), Duration::from_millis(100)), Vec::new())
        }

        fn push(&mut self, ssrc: u32, sequence: u16, timestamp: u32, millis: u64) -> PacketOutcome {
            let mut head = [0; HEADER_BYTES];
            Header { marker: true, payload_type: 96, sequence, timestamp, ssrc }.write(&mut head);
            let packet = Bytes::from([&head[..], FRAME].concat());
            self.0.rtp(packet, Now::from_micros(millis * 1000), &mut |unit| self.1.push(unit.ticks))
        }
    }

    #[test]
    fn another_source_is_followed_at_once_and_loses_nothing_that_it_does_not_lack() {
        let mut feed = ReceiverFixture::new();
        for n in 0..5 {
            assert_eq!(feed.push(7 + n, n as u16, 3600 * n, 40 * u64::from(n)), PacketOutcome::Taken);
        }
        assert_eq!((feed.1.len(), feed.0.take_lost(), feed.0.ssrc()), (5, 0, Some(11)));
        assert_eq!(feed.push(99, 40_000, 1_234_567_890, 200), PacketOutcome::Taken);
        assert_eq!(feed.push(99, 40_001, 1_234_571_490, 240), PacketOutcome::Taken);
        assert_eq!(feed.1, [0, 3600, 7200, 10_800, 14_400, 18_000, 21_600], "times go on");
    }

    #[test]
    fn reports_that_are_signed_otherwise_count_where_no_other_track_is() {
        let mut report = Vec::new();
        let ntp = crate::time::NtpTime::from_wall(WallClock::from_unix_micros(1_764_000_000_000_000));
        let info = rtcp::SenderInfo { ssrc: 8, ntp, rtp_timestamp: 0, packets: 1, octets: 1 };
        rtcp::write_sender_report(&mut report, &info, &[], "camera");
        for is_alone in [false, true] {
            let mut feed = ReceiverFixture::new();
            feed.0.is_alone = is_alone;
            feed.push(7, 1, 0, 0);
            feed.0.rtcp(&report, Now::from_micros(0));
            assert_eq!(feed.0.captured(0).is_some(), is_alone);
        }
    }

    #[test]
    fn of_two_sources_at_a_time_one_is_received() {
        let mut feed = ReceiverFixture::new();
        feed.push(1, 10, 0, 0);
        for n in 0..10 {
            assert_eq!(feed.push(2, 500 + n, 3600 * u32::from(n), 40 * u64::from(n)), PacketOutcome::Taken);
            assert_eq!(feed.push(1, 11 + n, 3600 * u32::from(n), 40 * u64::from(n)), PacketOutcome::Foreign);
        }
        assert_eq!(feed.push(1, 21, 900_000, 5_000), PacketOutcome::Taken, "the other one has ended");
    }
}
