//! A track as one reader is sent it: its packets' numbers, headers and encryption, and which of them may be asked for
//! again.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use weft_proto::rtp::extension::ExtensionBlock;
use weft_proto::rtp::{HEADER_BYTES, Header, rtx};
use weft_proto::webrtc::negotiate::RtpParams;

use super::dtls::DtlsTransport;
use super::srtp::PacketIndex;
use super::transmit::Transmitter;
use crate::egress::rtp::{PackedUnit, RtpStream};

/// Units, or parts of them, whose packets may be asked for again; what the stream's history has forgotten is not sent in any case.
const SENT_PARTS_MAX: usize = 256;

/// Those for which there is room in any case.
const SENT_PARTS_KEPT: usize = 32;

/// Numbers behind the newest that may be asked for again.
const SENT_NUMBERS_MAX: u64 = 1 << 14;

/// Bytes of packets that are kept for this reader alone, and units of them that go with each unit of others: of ten seconds of pictures
/// the last go after a second.
const KEPT_BYTES_MAX: usize = 1 << 20;
const KEPT_UNITS_FORGOTTEN: usize = 10;

/// How long a player may keep a picture: it is to show it as soon as it can, and never to fall far behind.
const PLAYOUT_MOST: Duration = Duration::from_millis(300);

/// A track that is sent.
pub(super) struct OutboundTrack {
    format: RtpParams,
    /// The sources of its packets and of those that are asked for again.
    ssrc: u32,
    rtx_ssrc: u32,
    /// The next packets of both. Each goes out under the next number, so no two packets have one.
    next: PacketIndex,
    rtx_next: PacketIndex,
    sent: VecDeque<SentUnit>,
    /// Packets that nobody else keeps, and their bytes.
    kept: VecDeque<Arc<PackedUnit>>,
    kept_bytes: usize,
    /// A packet that is sent again, before it is in its repair.
    packet: Vec<u8>,
}

/// How packets of a unit differ from those of other readers, beside their numbers.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeaderRewrite {
    /// What is added to their timestamps.
    pub(super) shift: u32,
    /// Number of the first packet over all tracks.
    pub(super) transport_sequence: u16,
    /// Decoding can begin with them.
    pub(super) random_access: bool,
}

/// A packet that was sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Retransmission {
    pub(super) bytes: usize,
    /// Its old number over all tracks, if it was not given a new one.
    pub(super) known_as: Option<u16>,
}

/// Packets of a unit as this reader was sent them.
struct SentUnit {
    /// Of the first, which is number `from` of the unit.
    index: PacketIndex,
    from: u16,
    rewrite: HeaderRewrite,
    packed: Weak<PackedUnit>,
}

impl OutboundTrack {
    /// A track that this reader has not been sent anything of.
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

    /// The source of its packets.
    pub(super) const fn ssrc(&self) -> u32 {
        self.ssrc
    }

    /// Sends packets of a unit, those of a range, and says of each how many bytes it has. Those of the last ones are remembered where
    /// the reader may ask for them again.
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
        while self.sent.len() > SENT_PARTS_MAX || self.sent.front().is_some_and(|sent| self.is_over(sent)) {
            self.sent.pop_front();
        }
        // A burst's room is given back: thousands of readers must not keep theirs.
        if self.sent.capacity() > SENT_PARTS_KEPT && self.sent.len() < SENT_PARTS_KEPT / 2 {
            self.sent.shrink_to(SENT_PARTS_KEPT);
        }
    }

    /// Whether its packets cannot be sent again any more: their numbers mean others, or nobody keeps them.
    fn is_over(&self, sent: &SentUnit) -> bool {
        sent.index.count_to(self.next) > SENT_NUMBERS_MAX || sent.packed.strong_count() == 0
    }

    /// Whether the reader tells of its packets by their numbers over all tracks.
    pub(super) const fn is_told(&self) -> bool {
        self.format.extensions.transport_sequence.is_some()
    }

    /// Whether the reader asks for packets again.
    pub(super) const fn can_be_asked(&self) -> bool {
        self.format.nack
    }

    /// Keeps the packets of a unit that was sent, where only this reader may want them again: it was given long ago. With each unit
    /// that others have as well some of these go.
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

    /// Sends a packet again, if it is still known and `is_allowed` for its bytes. `transport_sequence`: the next number over all
    /// tracks, which it gets if it is sent anew. Else it is exactly as it was, for it has the number that it had.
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
        // Of a unit that is sent in parts the rest has no numbers yet: protected now and then again it might differ.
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

    /// Appends packet number `at` of those that begin with number `index`, as this reader gets it:
    /// `[header | extensions | payload]`.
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
            block.playout_delay(id, Duration::ZERO, PLAYOUT_MOST);
        }
        let block = block.finish();
        if !block.is_empty() {
            Header::set_extension(&mut head);
        }
        out.extend_from_slice(&head);
        out.extend_from_slice(block);
        out.extend_from_slice(payload);
    }
}

/// The source of what is asked for again, beside a track's own: no other track of the stream has it (`RtpEgress`).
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
    const MARKS: HeaderRewrite = HeaderRewrite { shift: 7, transport_sequence: 500, random_access: true };

    /// A reader of this kind that has been sent nothing, whose numbers begin with 0x7f80.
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
        output.send((unit, 0..unit.count()), MARKS, (dtls, out), |at, size| sizes.push((at, size)));
        let packets = out.take();
        let lengths = packets.iter().map(Vec::len);
        assert_eq!(sizes, (0..).zip(lengths).collect::<Vec<_>>());
        packets
    }

    fn sequence(packet: &[u8]) -> u16 {
        u16::from_be_bytes([packet[2], packet[3]])
    }

    #[test]
    fn a_reader_gets_its_own_heads() {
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
    fn what_is_sent_again_is_the_same_bytes_after_a_rollover_too() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let (mut output, unit) = (output(None, true), unit(128));
        // From 0x7f80 on to the last numbers, whatever the receiver gets of them.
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
    fn repairs_have_numbers_of_their_own_that_begin_anew_too() {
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
            assert_eq!(numbers, [Some(number)], "it is another packet on the way");
            let [restored, original] = [&restored, &original].map(|packet| Packet::parse(packet.clone()).unwrap());
            assert_eq!((restored.sequence, restored.payload), (original.sequence, original.payload.clone()));
        }
    }

    #[test]
    fn what_is_unknown_forgotten_or_too_much_is_not_sent_again() {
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
    fn what_nobody_keeps_takes_no_room() {
        let ((mut here, _there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let (mut output, burst) = (output(None, true), unit(1));
        (0..200).for_each(|_| drop(sent(&mut output, &burst, &mut here, &mut out)));
        assert!(output.sent.capacity() >= 200);
        drop(burst);
        (0..100).for_each(|_| drop(sent(&mut output, &unit(1), &mut here, &mut out)));
        assert!(output.sent.len() <= 1 && output.sent.capacity() < 2 * SENT_PARTS_KEPT, "{}", output.sent.capacity());
    }

    #[test]
    fn nothing_is_remembered_for_who_never_asks() {
        let ((mut here, _there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut output = output(None, false);
        sent(&mut output, &unit(1), &mut here, &mut out);
        assert!(output.sent.is_empty());
    }

    #[test]
    fn before_keys_are_agreed_nothing_leaves() {
        let (mut out, mut output) = (Transmitter::new(None, Arc::default()), output(None, true));
        let mut early = super::super::dtls::testing::early();
        output.send((&unit(2), 0..2), MARKS, (&mut early, &mut out), |_, _| panic!("it was sent"));
        assert_eq!(out.take(), Vec::<Vec<u8>>::new());
        let _: Option<Bytes> = early.open_rtp(&[0; 40]);
    }
}
