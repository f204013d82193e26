//! Converts the packets of one inbound track into units by combining reordering, unpacking, inspection and clocks.

use bytes::Bytes;
use core::time::Duration;

use super::payload_type::PayloadTypeFilter;
use super::rtcp::{self, ReportBlock, RtcpItem};
use super::unpack::{PayloadFormat, UnpackedUnit, Unpacker};
use super::{OrderedPacket, Packet, ReceiverStats, ReorderBuffer, SenderClock, Timeline};
use crate::bitstream::Inspector;
use crate::media::{Codec, Payload, Track};
use crate::time::{ClockRate, Now, WallClock};

/// A unit with a timestamp on the publisher's timeline.
#[derive(Clone, Debug)]
pub struct ReceivedUnit {
    /// The extended RTP timestamp, in ticks of the track's clock.
    pub ticks: i64,
    /// The media data.
    pub payload: Payload,
    /// Decoding may start here.
    pub random_access: bool,
    /// No other unit references this one.
    pub discardable: bool,
    /// The RTP marker bit of the unit's last packet.
    pub marker: bool,
    /// The track's codec parameters changed with this unit.
    pub codec_changed: bool,
}

/// The result of handling a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketOutcome {
    /// The packet was accepted.
    Taken,
    /// The datagram is not valid RTP.
    Malformed,
    /// The packet has a different payload type or comes from a superseded SSRC.
    Foreign,
}

/// A superseded SSRC may take over again once the current one has been silent for this long.
const SOURCE_SILENCE: Duration = Duration::from_secs(2);

/// A new source is assumed to share the old timestamp base if its timestamps are this close to the expected value.
const SAME_CLOCK: Duration = Duration::from_secs(1);

/// Number of superseded SSRCs to remember, so that their late packets do not displace the current one.
const SUPERSEDED_MAX: usize = 4;

/// Tracks the active SSRC of a track.
///
/// A new SSRC takes over immediately: Uniview cameras change it with every GOP, and encoders change it on restart. A
/// superseded SSRC cannot take over from an active one, so only one of two concurrent senders is received.
#[derive(Debug, Default)]
struct SsrcTracker {
    current: Option<(u32, Now)>,
    left: [Option<u32>; SUPERSEDED_MAX],
}

/// How a packet's SSRC relates to those seen earlier.
enum SsrcStatus {
    Known,
    /// It replaces the previous SSRC, which had been silent for this long.
    Replaces(Duration),
    Superseded,
}

impl SsrcTracker {
    fn observe(&mut self, ssrc: u32, now: Now) -> SsrcStatus {
        let Some((known, seen)) = self.current else {
            self.current = Some((ssrc, now));
            return SsrcStatus::Known;
        };
        let silence = now.since(seen);
        if known != ssrc {
            if silence < SOURCE_SILENCE && self.is_superseded(ssrc) {
                return SsrcStatus::Superseded;
            }
            self.left.rotate_right(1);
            self.left[0] = Some(known);
        }
        self.current = Some((ssrc, now));
        if known == ssrc { SsrcStatus::Known } else { SsrcStatus::Replaces(silence) }
    }

    fn ssrc(&self) -> Option<u32> {
        self.current.map(|(ssrc, _)| ssrc)
    }

    fn is_superseded(&self, ssrc: u32) -> bool {
        self.left.contains(&Some(ssrc))
    }
}

/// Receives one track.
#[derive(Debug)]
pub struct TrackReceiver {
    payload_types: PayloadTypeFilter,
    rate: ClockRate,
    sources: SsrcTracker,
    reorder: ReorderBuffer,
    stats: ReceiverStats,
    timeline: Timeline,
    clock: SenderClock,
    unpacker: Unpacker,
    inspector: Inspector,
    /// The track has its own RTCP channel.
    has_own_channel: bool,
    /// When the first frame stops waiting for the next packet.
    confirm_at: Option<Now>,
    dropped: u32,
    lost: u32,
    in_error: u64,
}

impl TrackReceiver {
    /// Creates a receiver for `track` with the given payload type. `wait` is how long to wait for reordered packets.
    pub fn new(track: &Track, payload_type: u8, format: &PayloadFormat, wait: Duration) -> Self {
        Self {
            payload_types: PayloadTypeFilter::new(payload_type).with_g711(matches!(track.codec, Codec::G711(..))),
            rate: track.clock_rate,
            sources: SsrcTracker::default(),
            reorder: ReorderBuffer::new(wait),
            stats: ReceiverStats::new(track.clock_rate),
            timeline: Timeline::new(),
            clock: SenderClock::new(),
            unpacker: Unpacker::new(&track.codec, track.clock_rate, format),
            inspector: Inspector::new(track.codec.clone()),
            has_own_channel: false,
            confirm_at: None,
            dropped: 0,
            lost: 0,
            in_error: 0,
        }
    }

    /// Marks the track as having its own RTCP channel, so that sender reports with a different SSRC apply to it too.
    /// Some cameras use different SSRCs for RTP and RTCP, and their audio and video would otherwise never synchronize.
    #[must_use]
    pub const fn alone(mut self) -> Self {
        self.has_own_channel = true;
        self
    }

    /// Sets how many packets are buffered while one is missing; see [`ReorderBuffer::holding`].
    #[must_use]
    pub fn holding(mut self, packets: usize) -> Self {
        self.reorder = self.reorder.holding(packets);
        self
    }

    /// Until the declared payload type appears, accepts another one that is not among the section's `listed` formats.
    /// Only for a track with a channel or port of its own.
    pub fn accept_undeclared(&mut self, listed: &[u8]) {
        self.payload_types.accept_undeclared(listed);
    }

    /// Handles an RTP packet and passes completed units to `out`.
    pub fn rtp(&mut self, datagram: Bytes, now: Now, out: &mut impl FnMut(ReceivedUnit)) -> PacketOutcome {
        let Ok(packet) = Packet::parse(datagram) else {
            self.in_error += 1;
            return PacketOutcome::Malformed;
        };
        // Retransmissions and redundancy use separate payload types.
        if !self.payload_types.accepts(&packet, now) {
            // Some cameras number their private packets together with the video.
            if self.has_own_channel || self.sources.ssrc() == Some(packet.ssrc) {
                self.reorder.note_foreign(packet.sequence);
            }
            return PacketOutcome::Foreign;
        }
        let follows = match self.sources.observe(packet.ssrc, now) {
            SsrcStatus::Superseded => return PacketOutcome::Foreign,
            SsrcStatus::Known => None,
            SsrcStatus::Replaces(silence) => Some(silence),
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
            // If the sequence numbers continue, only the SSRC changed and nothing was lost.
            if !self.reorder.awaits(packet.sequence) {
                self.reorder.restart(&mut |ordered| pipeline.push(&ordered, out));
            }
            let ticks = |time: Duration| self.rate.from_micros(i64::try_from(time.as_micros()).unwrap_or(i64::MAX));
            if pipeline.timeline.follow(packet.timestamp, ticks(silence), ticks(SAME_CLOCK)) {
                self.clock = SenderClock::new();
            }
        }
        self.reorder.push(packet, now, &mut |ordered| pipeline.push(&ordered, out));
        self.stats.on_foreign_packets(self.reorder.take_foreign());
        self.dropped += self.unpacker.take_dropped();
        self.confirm_at = self.unpacker.unconfirmed().map(|_| now.after(CONFIRM_WAIT));
        PacketOutcome::Taken
    }

    /// See [`ReceiverStats::skip_jitter`].
    pub const fn skip_jitter(&mut self) {
        self.stats.skip_jitter();
    }

    /// Returns the time at which to call [`Self::handle_timeout`].
    pub fn next_timeout(&self) -> Option<Now> {
        self.reorder.next_timeout().into_iter().chain(self.confirm_at).min()
    }

    /// Stops waiting for overdue packets.
    pub fn handle_timeout(&mut self, now: Now, out: &mut impl FnMut(ReceivedUnit)) {
        let mut pipeline = UnpackPipeline {
            timeline: &mut self.timeline,
            unpacker: &mut self.unpacker,
            inspector: &mut self.inspector,
            in_error: &mut self.in_error,
            lost: &mut self.lost,
        };
        self.reorder.handle_timeout(now, &mut |ordered| pipeline.push(&ordered, out));
        if self.confirm_at.take_if(|at| *at <= now).is_some()
            && let Some(unit) = self.unpacker.unconfirmed().and_then(Option::take)
        {
            inspect(&mut self.inspector, *unit, out);
        }
        self.dropped += self.unpacker.take_dropped();
    }

    /// Handles an RTCP datagram. Returns `true` if the source sent a BYE.
    pub fn rtcp(&mut self, datagram: &[u8], now: Now) -> bool {
        let mut left = false;
        for item in rtcp::parse(datagram) {
            match item {
                RtcpItem::SenderReport { info, .. } if self.is_source(info.ssrc) => {
                    let ticks = self.unpacker.corrected_ticks(self.timeline.peek(info.rtp_timestamp));
                    self.clock.report(info.ntp, ticks);
                    self.stats.on_sender_report(info.ntp, now);
                }
                RtcpItem::Bye { ssrc, .. } => left |= self.sources.ssrc() == Some(ssrc),
                _ => {}
            }
        }
        left
    }

    /// Returns the report block for the next receiver report.
    pub fn report(&mut self, now: Now) -> Option<ReportBlock> {
        self.stats.report(now)
    }

    /// The payload type that keeps arriving instead of the declared one, and is dropped.
    pub fn unexpected_payload_type(&self) -> Option<u8> {
        self.payload_types.unexpected()
    }

    /// Returns the active SSRC.
    pub fn ssrc(&self) -> Option<u32> {
        self.sources.ssrc()
    }

    /// Returns the capture time of a timestamp, if sender reports provide it.
    pub fn captured(&self, ticks: i64) -> Option<WallClock> {
        self.clock.wall(ticks, self.rate)
    }

    /// Returns the codec with its latest parameters.
    pub const fn codec(&self) -> &Codec {
        self.inspector.codec()
    }

    /// Returns the track's clock rate.
    pub const fn rate(&self) -> ClockRate {
        self.rate
    }

    /// Returns the reception statistics.
    pub const fn stats(&self) -> &ReceiverStats {
        &self.stats
    }

    /// Returns the number of packets that were not valid RTP or violated their payload format.
    pub const fn in_error(&self) -> u64 {
        self.in_error
    }

    /// Returns the number of units dropped since the last call.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }

    /// Returns the number of packets lost since the last call. How many units they carried is unknown.
    pub const fn take_lost(&mut self) -> u32 {
        core::mem::replace(&mut self.lost, 0)
    }

    fn is_source(&self, ssrc: u32) -> bool {
        self.sources.ssrc().is_none_or(|known| known == ssrc)
            || self.has_own_channel && !self.sources.is_superseded(ssrc)
    }
}

/// How long a stream's first frame waits for a further slice. A test publisher may send no second frame.
const CONFIRM_WAIT: Duration = Duration::from_millis(500);

fn inspect(inspector: &mut Inspector, unit: UnpackedUnit, out: &mut impl FnMut(ReceivedUnit)) {
    let UnpackedUnit { ticks, payload, marker } = unit;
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
}

/// The stages after reordering, borrowed separately from the reorder buffer.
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
        if let Some(codec) = self.unpacker.correct_codec(ordered, inspector.codec()) {
            inspector.set_codec(codec);
        }
        let pushed = self.unpacker.push(ordered, ticks, &mut |unit| inspect(inspector, unit, out));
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
    fn new_ssrc_takes_over_without_loss() {
        let mut feed = ReceiverFixture::new();
        for n in 0..5 {
            assert_eq!(feed.push(7 + n, n as u16, 3600 * n, 40 * u64::from(n)), PacketOutcome::Taken);
        }
        assert_eq!((feed.1.len(), feed.0.take_lost(), feed.0.ssrc()), (5, 0, Some(11)));
        assert_eq!(feed.push(99, 40_000, 1_234_567_890, 200), PacketOutcome::Taken);
        assert_eq!(feed.push(99, 40_001, 1_234_571_490, 240), PacketOutcome::Taken);
        assert_eq!(feed.1, [0, 3600, 7200, 10_800, 14_400, 18_000, 21_600], "timestamps are continuous");
    }

    #[test]
    fn mismatched_report_ssrc_needs_dedicated_channel() {
        let mut report = Vec::new();
        let ntp = crate::time::NtpTime::from_wall(WallClock::from_unix_micros(1_764_000_000_000_000));
        let info = rtcp::SenderInfo { ssrc: 8, ntp, rtp_timestamp: 0, packets: 1, octets: 1 };
        rtcp::write_sender_report(&mut report, &info, &[], "camera");
        for has_own_channel in [false, true] {
            let mut feed = ReceiverFixture::new();
            feed.0.has_own_channel = has_own_channel;
            feed.push(7, 1, 0, 0);
            feed.0.rtcp(&report, Now::from_micros(0));
            assert_eq!(feed.0.captured(0).is_some(), has_own_channel);
        }
    }

    #[test]
    fn only_one_concurrent_source_is_received() {
        let mut feed = ReceiverFixture::new();
        feed.push(1, 10, 0, 0);
        for n in 0..10 {
            assert_eq!(feed.push(2, 500 + n, 3600 * u32::from(n), 40 * u64::from(n)), PacketOutcome::Taken);
            assert_eq!(feed.push(1, 11 + n, 3600 * u32::from(n), 40 * u64::from(n)), PacketOutcome::Foreign);
        }
        assert_eq!(feed.push(1, 21, 900_000, 5_000), PacketOutcome::Taken, "the other source has gone silent");
    }

    /// Sends packets with these payload types, sequence numbers and payloads, and returns the receiver and its units.
    fn receive(map: &str, declared: u8, packets: &[(u8, u16, &[u8])]) -> (TrackReceiver, Vec<ReceivedUnit>) {
        let track = crate::sdp::track_of(crate::media::Kind::Video, declared, map, None);
        let mut receiver = TrackReceiver::new(&track, declared, &PayloadFormat::default(), Duration::from_secs(1));
        receiver.accept_undeclared(&[]);
        let mut units = Vec::new();
        for &(payload_type, sequence, payload) in packets {
            let mut head = [0; HEADER_BYTES];
            let marker = !matches!(payload, [0x7c, 0x85 | 0x05, ..]);
            Header { marker, payload_type, sequence, timestamp: 0, ssrc: 1 }.write(&mut head);
            receiver.rtp([&head[..], payload].concat().into(), Now::default(), &mut |unit| units.push(unit));
        }
        receiver.handle_timeout(Now::from_micros(600_000), &mut |unit| units.push(unit));
        (receiver, units)
    }

    #[test]
    fn private_packets_cost_no_frame() {
        let [start, middle, end]: [&[u8]; 3] = [&[0x7c, 0x85, 0x88], &[0x7c, 0x05, 1], &[0x7c, 0x45, 2]];
        // Private packets share the video's numbers, or have their own that happen to be the same.
        for (private, numbers) in [([1, 3], [0, 2, 4]), ([1, 2], [0, 1, 2])] {
            let packets = [
                (96, numbers[0], start),
                (107, private[0], b"private"),
                (96, numbers[1], middle),
                (107, private[1], b"private"),
                (96, numbers[2], end),
            ];
            let (mut receiver, units) = receive("H264/90000", 96, &packets);
            assert_eq!(Vec::from_iter(units.iter().map(|unit| unit.payload.len())), [4]);
            assert_eq!((receiver.take_lost(), receiver.stats().lost()), (0, 0));
        }
    }

    #[test]
    fn mislabelled_codecs_are_recognized() {
        let (sps, vps): (&[u8], &[u8]) = (&[0x67, 100, 0, 31], &[0x40, 0x01, 0x0c, 0x01, 0xff, 0xff]);
        let [stap, aggregation] = [[&[0x78, 0, 4], sps].concat(), [&[0x60, 0x01, 0, 6], vps].concat()];
        for (payload, label) in [(sps, "H264"), (&stap, "H264"), (vps, "H265"), (&aggregation, "H265")] {
            for map in ["H264/90000", "H265/90000"] {
                assert_eq!(receive(map, 96, &[(96, 0, payload)]).0.codec().label(), label, "{map}");
            }
        }
        let (receiver, units) = receive("PCMU/8000", 0, &[(8, 0, &[0xd5; 160])]);
        assert!(matches!(receiver.codec(), Codec::G711(crate::media::G711Law::A, _)) && units[0].codec_changed);
    }

    #[test]
    fn aac_is_not_taken_for_g711() {
        let packets = Vec::from_iter((0..100).map(|sequence| (97, sequence, &[0, 16, 0, 16, 1, 2][..])));
        let (receiver, units) = receive("PCMA/8000", 8, &packets);
        assert_eq!((units.len(), receiver.unexpected_payload_type()), (0, Some(97)));
    }
}
