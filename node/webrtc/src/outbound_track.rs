//! One track as sent to one reader: sequence numbers, header rewriting, encryption and retransmission history.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use weft_media::egress::rtp::{PackedUnit, RtpStream};
use weft_media::srtp::gcm::PacketIndex;
use weft_proto::rtp::extension::ExtensionBlock;
use weft_proto::rtp::{HEADER_BYTES, Header, rtx};
use weft_proto::webrtc::negotiate::RtpParams;

use super::dtls::DtlsTransport;
use super::transmit::Transmitter;

/// Units, or parts of units, kept for retransmission. Packets that have left the stream's history are never resent.
const SENT_PARTS_MAX: usize = 256;

/// Capacity that the history keeps when it shrinks.
const SENT_PARTS_KEPT: usize = 32;

/// How many sequence numbers back a packet can be retransmitted.
const SENT_NUMBERS_MAX: u64 = 1 << 14;

/// Limit on the bytes kept for this reader alone, and how many such units are released per shared unit sent: ten
/// seconds of video are released within a second.
const KEPT_BYTES_MAX: usize = 1 << 20;
const KEPT_UNITS_FORGOTTEN: usize = 10;

/// Maximum playout delay of video without audio. The player should show each frame as soon as it can, and never fall far behind.
const PLAYOUT_DELAY_MAX: Duration = Duration::from_millis(300);

/// The most padding that a packet gets, so that it does not end a GSO send.
const PADDING_MAX: u8 = 32;

/// An outgoing track.
pub(super) struct OutboundTrack {
    format: RtpParams,
    /// The SSRCs for media and for retransmissions.
    ssrc: u32,
    rtx_ssrc: u32,
    /// The next packet index of each SSRC. An index is never used for two different packets.
    next: PacketIndex,
    rtx_next: PacketIndex,
    sent: VecDeque<SentUnit>,
    /// Packets kept only for this reader, and their total size.
    kept: VecDeque<Arc<PackedUnit>>,
    kept_bytes: usize,
    /// Scratch buffer for a packet before it is wrapped in RTX.
    packet: Vec<u8>,
}

/// Per-reader changes to a unit's RTP headers, apart from sequence numbers.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeaderRewrite {
    /// Offset added to the timestamps.
    pub(super) shift: u32,
    /// Transport-wide sequence number of the first packet.
    pub(super) transport_sequence: u16,
    /// The unit is a random access point.
    pub(super) random_access: bool,
    /// Packets that are slightly smaller than this are padded to it. Zero pads none.
    pub(super) padded_bytes: u16,
    /// The unit's date as an NTP time, if the reader has negotiated `abs-capture-time`.
    pub(super) capture_time: [u8; 8],
}

/// A retransmitted packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Retransmission {
    pub(super) bytes: usize,
    /// Its original transport-wide sequence number, unless it got a new one.
    pub(super) known_as: Option<u16>,
}

/// The packets of a unit as they were sent to this reader.
struct SentUnit {
    /// Index of the first packet, which is packet `from` of the unit.
    index: PacketIndex,
    from: u16,
    rewrite: HeaderRewrite,
    packed: Weak<PackedUnit>,
}

impl OutboundTrack {
    /// Creates a track with no history.
    pub(super) fn new(format: RtpParams, shared: RtpStream) -> Self {
        Self {
            format,
            ssrc: shared.ssrc,
            rtx_ssrc: rtx_ssrc(shared.ssrc),
            next: PacketIndex::first((shared.offset >> 16) as u16),
            rtx_next: PacketIndex::first(shared.offset as u16),
            sent: VecDeque::new(),
            kept: VecDeque::new(),
            kept_bytes: 0,
            packet: Vec::new(),
        }
    }

    /// The media SSRC.
    pub(super) const fn ssrc(&self) -> u32 {
        self.ssrc
    }

    /// Sends a range of a unit's packets and reports each size to `sent`. Remembers them if the reader supports NACK.
    pub(super) fn send(
        &mut self,
        (packed, range): (&Arc<PackedUnit>, Range<u16>),
        rewrite: HeaderRewrite,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        mut sent: impl FnMut(u16, usize),
    ) {
        let (index, from) = (self.next, range.start);
        let packets = packed.packets().skip(usize::from(from)).take(range.len());
        for (at, packet) in (0..).zip(packets) {
            let size = out.protect(dtls, index.after(at), |buffer| self.write(packet, (index, at), rewrite, buffer));
            if let Some(size) = size {
                sent(at, size);
            }
        }
        self.next = index.after(range.len() as u16);
        if !self.format.nack {
            return;
        }
        self.sent.push_back(SentUnit { index, from, rewrite, packed: Arc::downgrade(packed) });
        while self.sent.len() > SENT_PARTS_MAX || self.sent.front().is_some_and(|sent| self.is_expired(sent)) {
            self.sent.pop_front();
        }
        // Free the capacity left by a burst: it would add up over thousands of readers.
        if self.sent.capacity() > SENT_PARTS_KEPT && self.sent.len() < SENT_PARTS_KEPT / 2 {
            self.sent.shrink_to(SENT_PARTS_KEPT);
        }
    }

    /// Whether a unit can no longer be retransmitted: its sequence numbers are too old, or its packets were freed.
    fn is_expired(&self, sent: &SentUnit) -> bool {
        sent.index.count_to(self.next) > SENT_NUMBERS_MAX || sent.packed.strong_count() == 0
    }

    /// Whether packets carry transport-wide sequence numbers for feedback.
    pub(super) const fn has_twcc(&self) -> bool {
        self.format.extensions.transport_sequence.is_some()
    }

    /// Whether packets carry the date of their unit.
    pub(super) const fn has_capture_time(&self) -> bool {
        self.format.extensions.capture_time.is_some()
    }

    /// Whether the reader supports NACK.
    pub(super) const fn supports_nack(&self) -> bool {
        self.format.nack
    }

    /// Keeps a sent unit's packets if it is old and only this reader may need them (`only_here`). Each shared unit
    /// releases some of the kept ones.
    pub(super) fn keep(&mut self, packed: &Arc<PackedUnit>, only_here: bool) {
        let mut forget = if only_here { 0 } else { KEPT_UNITS_FORGOTTEN };
        if only_here && self.format.nack {
            self.kept_bytes += packed.framed().len();
            self.kept.push_back(packed.clone());
        }
        while forget > 0 || self.kept_bytes > KEPT_BYTES_MAX {
            let Some(old) = self.kept.pop_front() else { return };
            self.kept_bytes -= old.framed().len();
            forget = forget.saturating_sub(1);
        }
    }

    /// Retransmits a packet if it is still available and `is_allowed` accepts its size. With RTX it gets
    /// `transport_sequence`, the next transport-wide number. Without RTX it reuses its index, so it must be identical
    /// to the original.
    pub(super) fn retransmit(
        &mut self,
        sequence: u16,
        transport_sequence: u16,
        is_allowed: impl FnOnce(usize) -> bool,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
    ) -> Option<Retransmission> {
        let behind = self.sent.partition_point(|sent| (sequence.wrapping_sub(sent.index.sequence()) as i16) >= 0);
        let SentUnit { index, from, rewrite, packed } = self.sent.get(behind.checked_sub(1)?)?;
        let (at, packed) = (sequence.wrapping_sub(index.sequence()), packed.upgrade()?);
        // The unsent rest of a partly sent unit has no indices yet. Encrypting it now could reuse a nonce.
        if index.after(at) >= self.next {
            return None;
        }
        let place = usize::from(*from) + usize::from(at);
        let plain = packed.packets().nth(place).filter(|plain| is_allowed(plain.len()))?;
        let (index, rewrite) = (*index, *rewrite);
        let Some(payload_type) = self.format.rtx_payload_type else {
            let size = out.protect(dtls, index.after(at), |buffer| self.write(plain, (index, at), rewrite, buffer))?;
            return Some(Retransmission { bytes: size, known_as: Some(rewrite.transport_sequence.wrapping_add(at)) });
        };
        let rewrite = HeaderRewrite { transport_sequence: transport_sequence.wrapping_sub(at), ..rewrite };
        let mut packet = core::mem::take(&mut self.packet);
        packet.clear();
        self.write(plain, (index, at), rewrite, &mut packet);
        let repaired = rtx::repair(&packet, payload_type, self.rtx_ssrc, self.rtx_next.sequence());
        self.packet = packet;
        let repaired = repaired?;
        let bytes = out.protect(dtls, self.rtx_next, |buffer| buffer.extend_from_slice(&repaired))?;
        self.rtx_next = self.rtx_next.after(1);
        Some(Retransmission { bytes, known_as: None })
    }

    /// Sends a packet with only padding on the RTX stream, and returns its size. Needs transport-wide feedback.
    pub(super) fn pad(
        &mut self,
        transport_sequence: u16,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
    ) -> Option<usize> {
        let (payload_type, id) = self.format.rtx_payload_type.zip(self.format.extensions.transport_sequence)?;
        let (mut head, mut block) = ([0; HEADER_BYTES], ExtensionBlock::new());
        Header { payload_type, sequence: self.rtx_next.sequence(), ssrc: self.rtx_ssrc, ..Header::default() }
            .write(&mut head);
        Header::set_extension(&mut head);
        block.transport_sequence(id, transport_sequence);
        let size = out.protect(dtls, self.rtx_next, |buffer| {
            let start = buffer.len();
            buffer.extend_from_slice(&head);
            buffer.extend_from_slice(block.finish());
            Header::add_padding(buffer, start, u8::MAX);
        })?;
        self.rtx_next = self.rtx_next.after(1);
        Some(size)
    }

    /// Appends packet `at` of the run that starts at `index`, rewritten for this reader: `[header | extensions |
    /// payload]`.
    fn write(&self, plain: &[u8], (index, at): (PacketIndex, u16), rewrite: HeaderRewrite, out: &mut Vec<u8>) {
        let Some((head, payload)) = plain.split_first_chunk::<HEADER_BYTES>() else { return };
        let mut head = *head;
        Header::set_payload_type(&mut head, self.format.payload_type);
        Header::set_sequence(&mut head, index.after(at).sequence());
        let timestamp = Header::read(&head).timestamp.wrapping_add(rewrite.shift);
        Header::set_timestamp(&mut head, timestamp);
        Header::set_ssrc(&mut head, self.ssrc);
        let mut block = ExtensionBlock::new();
        if let Some(id) = self.format.extensions.transport_sequence {
            block.transport_sequence(id, rewrite.transport_sequence.wrapping_add(at));
        }
        if let Some(id) = self.format.extensions.playout_delay.filter(|_| rewrite.random_access) {
            block.playout_delay(id, Duration::ZERO, PLAYOUT_DELAY_MAX);
        }
        // Every packet has it, so that those of a frame keep one size, and leave in one send.
        if let Some(id) = self.format.extensions.capture_time {
            block.push(id, &rewrite.capture_time);
        }
        let block = block.finish();
        if !block.is_empty() {
            Header::set_extension(&mut head);
        }
        let start = out.len();
        out.extend_from_slice(&head);
        out.extend_from_slice(block);
        out.extend_from_slice(payload);
        let missing = usize::from(rewrite.padded_bytes).saturating_sub(plain.len());
        Header::add_padding(out, start, u8::try_from(missing).ok().filter(|count| *count <= PADDING_MAX).unwrap_or(0));
    }
}

/// The RTX SSRC for a media SSRC. `RtpEgress` ensures that no other track of the stream uses it.
pub(super) const fn rtx_ssrc(ssrc: u32) -> u32 {
    ssrc ^ 1
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use weft_proto::rtp::Packet;
    use weft_proto::rtp::extension::{extensions, transport_sequence};
    use weft_proto::webrtc::negotiate::ExtensionIds;

    use super::super::dtls::testing::agreed;
    use super::*;

    const TRANSPORT_ID: u8 = 3;
    const REWRITE: HeaderRewrite = HeaderRewrite {
        shift: 7,
        transport_sequence: 500,
        random_access: true,
        padded_bytes: 0,
        capture_time: *b"NTP time",
    };

    /// A new track whose sequence numbers start at 0x7f80.
    fn output(rtx_payload_type: Option<u8>, nack: bool) -> OutboundTrack {
        let extensions = ExtensionIds { transport_sequence: Some(TRANSPORT_ID), ..ExtensionIds::default() };
        let format = RtpParams { payload_type: 96, rtx_payload_type, nack, extensions, ..RtpParams::default() };
        OutboundTrack::new(format, RtpStream { ssrc: 8, payload_type: 33, offset: 0xff80_ffff })
    }

    fn unit(packets: u16) -> Arc<PackedUnit> {
        let packet = |n: u16| {
            let mut head = [0; HEADER_BYTES];
            Header { payload_type: 33, sequence: n, timestamp: 1000, ..Header::default() }.write(&mut head);
            [&head[..], &n.to_be_bytes(), b"media"].concat()
        };
        PackedUnit::of(&(0..packets).map(packet).collect::<Vec<_>>())
    }

    fn sent(
        output: &mut OutboundTrack,
        unit: &Arc<PackedUnit>,
        dtls: &mut DtlsTransport,
        out: &mut Transmitter,
    ) -> Vec<Vec<u8>> {
        let mut sizes = Vec::new();
        output.send((unit, 0..unit.count()), REWRITE, (dtls, out), |at, size| sizes.push((at, size)));
        let packets = out.take();
        let lengths = packets.iter().map(Vec::len);
        assert_eq!(sizes, (0..).zip(lengths).collect::<Vec<_>>());
        packets
    }

    fn sequence(packet: &[u8]) -> u16 {
        u16::from_be_bytes([packet[2], packet[3]])
    }

    #[test]
    fn headers_are_rewritten_per_reader() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let packets = sent(&mut output(None, true), &unit(3), &mut here, &mut out);
        for (n, packet) in (0..).zip(packets) {
            let plain = there.open_rtp(&packet).unwrap();
            let read = Packet::parse(plain.clone()).unwrap();
            assert_eq!((read.payload_type, read.ssrc, read.timestamp, read.sequence), (96, 8, 1007, 0x7f80 + n));
            assert_eq!(read.payload, [&n.to_be_bytes()[..], b"media"].concat());
            let numbers: Vec<_> = extensions(&plain).map(|(id, value)| (id, transport_sequence(value))).collect();
            assert_eq!(numbers, [(TRANSPORT_ID, Some(500 + n))]);
        }
    }

    #[test]
    fn every_packet_has_the_capture_time() {
        let (mut here, mut there) = agreed();
        let mut out = Transmitter::new(None, Arc::default());
        let mut output = output(None, true);
        output.format.extensions.capture_time = Some(9);
        for packet in sent(&mut output, &unit(2), &mut here, &mut out) {
            let plain = there.open_rtp(&packet).unwrap();
            assert_eq!(extensions(&plain).last(), Some((9, &REWRITE.capture_time[..])));
        }
    }

    #[test]
    fn retransmission_is_identical_after_rollover() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let (mut output, unit) = (output(None, true), unit(128));
        // Send from 0x7f80 up to the rollover; the receiver sees only some of the packets.
        let mut last = Vec::new();
        for _ in 0..257 {
            last = sent(&mut output, &unit, &mut here, &mut out);
            there.open_rtp(&last[0]).unwrap();
        }
        assert_eq!(sequence(&last[127]), 0xffff);
        let after = sent(&mut output, &unit, &mut here, &mut out);
        assert_eq!(sequence(&after[0]), 0);
        after.iter().for_each(|packet| drop(there.open_rtp(packet).unwrap()));
        for packet in &last[1..] {
            let repeated = output.retransmit(sequence(packet), 9, |_| true, (&mut here, &mut out)).unwrap();
            let known_as = 500 + (sequence(packet) & 0x7f);
            assert_eq!(repeated, Retransmission { bytes: packet.len(), known_as: Some(known_as) });
            assert_eq!(out.take(), std::slice::from_ref(packet));
            assert!(there.open_rtp(packet).is_some());
        }
    }

    #[test]
    fn rtx_sequence_numbers_roll_over() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut output = output(Some(97), true);
        let unit = unit(2);
        let packets = sent(&mut output, &unit, &mut here, &mut out);
        let original = there.open_rtp(&packets[1]).unwrap();
        for n in 0x7fff_u32..0x1_0005 {
            let number = n as u16 ^ 0x5555;
            let repeated = output.retransmit(0x7f81, number, |bytes| bytes == 19, (&mut here, &mut out)).unwrap();
            assert_eq!(repeated.known_as, None);
            let repair = there.open_rtp(&out.take()[0]).unwrap();
            assert_eq!((sequence(&repair), repair[11]), (n as u16, 9));
            let restored = rtx::restore(repair, 96, 8).unwrap();
            let numbers: Vec<_> = extensions(&restored).map(|(_, value)| transport_sequence(value)).collect();
            assert_eq!(numbers, [Some(number)], "RTX gets a new transport-wide number");
            let [restored, original] = [&restored, &original].map(|packet| Packet::parse(packet.clone()).unwrap());
            assert_eq!((restored.sequence, restored.payload), (original.sequence, original.payload));
        }
    }

    #[test]
    fn unavailable_packets_are_not_retransmitted() {
        let ((mut here, _there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let (mut output, kept, forgotten) = (output(None, true), unit(2), unit(2));
        sent(&mut output, &forgotten, &mut here, &mut out);
        sent(&mut output, &kept, &mut here, &mut out);
        drop(forgotten);
        for (sequence, allowed) in [(0x7f7f, true), (0x7f80, true), (0x7f82, false), (0x7f84, true)] {
            assert_eq!(output.retransmit(sequence, 0, |_| allowed, (&mut here, &mut out)), None, "{sequence:x}");
        }
        assert_eq!(out.take().len(), 0);
        assert!(output.retransmit(0x7f83, 0, |_| true, (&mut here, &mut out)).is_some());
        assert_eq!(out.take().len(), 1);
        (0..SENT_PARTS_MAX).for_each(|_| drop(sent(&mut output, &kept, &mut here, &mut out)));
        assert_eq!(output.retransmit(0x7f83, 0, |_| true, (&mut here, &mut out)), None);
    }

    #[test]
    fn history_shrinks_after_a_burst() {
        let ((mut here, _there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let (mut output, burst) = (output(None, true), unit(1));
        (0..200).for_each(|_| drop(sent(&mut output, &burst, &mut here, &mut out)));
        assert!(output.sent.capacity() >= 200);
        drop(burst);
        (0..100).for_each(|_| drop(sent(&mut output, &unit(1), &mut here, &mut out)));
        assert!(output.sent.len() <= 1 && output.sent.capacity() < 2 * SENT_PARTS_KEPT, "{}", output.sent.capacity());
    }

    #[test]
    fn no_history_without_nack() {
        let ((mut here, _there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut output = output(None, false);
        sent(&mut output, &unit(1), &mut here, &mut out);
        assert!(output.sent.is_empty());
    }

    #[test]
    fn nothing_is_sent_before_handshake() {
        let (mut out, mut output) = (Transmitter::new(None, Arc::default()), output(None, true));
        let mut early = super::super::dtls::testing::early();
        output.send((&unit(2), 0..2), REWRITE, (&mut early, &mut out), |_, _| panic!("it was sent"));
        assert_eq!(out.take(), Vec::<Vec<u8>>::new());
        let _: Option<Bytes> = early.open_rtp(&[0; 40]);
    }
}
