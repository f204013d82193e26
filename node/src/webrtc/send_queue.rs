//! What goes to one reader, as the link has room for it: pictures leave in as many parts as that takes, and sound goes
//! between them.
//!
//! A picture that opens a group may have as many bytes as the link carries in a second. Sent at once they would queue
//! before its narrowest place, where sound waits behind them or some of them are lost.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use weft_proto::media::TrackId;
use weft_proto::rtp::rtcp;
use weft_proto::time::Now;

use super::dtls::DtlsTransport;
use super::outbound_track::{HeaderRewrite, OutboundTrack, Retransmission};
use super::pacer::Pacer;
use super::transmit::Transmitter;
use crate::egress::rtp::PackedUnit;

/// Bytes that may be sent again before anything new is sent, and at most: half of what is sent goes to it.
const RTX_BYTES_MAX: usize = 256 << 10;

/// See the module.
pub(super) struct SendQueue {
    /// By joined track.
    outputs: Vec<Option<OutboundTrack>>,
    /// Numbers of packets over all tracks.
    transport_sequence: u16,
    /// What the link carries.
    pub(super) pacer: Pacer,
    /// Pictures that have left in part or not yet, in their order.
    held: VecDeque<(QueuedUnit, u16)>,
    rtx_bytes: usize,
}

/// A unit on its way to a reader.
pub(super) struct QueuedUnit {
    pub(super) track: TrackId,
    pub(super) packed: Arc<PackedUnit>,
    /// What is added to its timestamps.
    pub(super) shift: u32,
    /// Decoding can begin with it.
    pub(super) random_access: bool,
    /// It depends on earlier ones, and may wait.
    pub(super) is_picture: bool,
    /// Nobody else keeps its packets.
    pub(super) only_here: bool,
}

/// What has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SendOutcome {
    pub(super) bytes: usize,
    pub(super) packets: usize,
    /// The beginning, and some of the rest, of a picture that decoding can begin with.
    pub(super) group_begins: bool,
    pub(super) group_goes_on: bool,
}

impl SendOutcome {
    const fn add(&mut self, more: Self) {
        self.bytes += more.bytes;
        self.packets += more.packets;
        self.group_begins |= more.group_begins;
        self.group_goes_on |= more.group_goes_on;
    }
}

impl SendQueue {
    pub(super) const fn new(outputs: Vec<Option<OutboundTrack>>, pacer: Pacer) -> Self {
        Self { outputs, transport_sequence: 0, pacer, held: VecDeque::new(), rtx_bytes: RTX_BYTES_MAX }
    }

    /// Sends a unit, or as much of it as there is room for; what comes before it goes first.
    pub(super) fn send(
        &mut self,
        unit: QueuedUnit,
        transport: (&mut DtlsTransport, &mut Transmitter),
        now: Now,
    ) -> SendOutcome {
        let is_short = |room| unit.packed.framed().len() > room;
        if unit.is_picture && (self.is_holding() || self.pacer.room(now).is_some_and(is_short)) {
            self.held.push_back((unit, 0));
            return self.send_held(transport, now);
        }
        self.send_part(&unit, 0..unit.packed.count(), transport, now)
    }

    /// Whether pictures wait for room.
    pub(super) fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Sends of the pictures that wait what there is room for.
    pub(super) fn send_held(&mut self, (dtls, out): (&mut DtlsTransport, &mut Transmitter), now: Now) -> SendOutcome {
        let mut left = SendOutcome::default();
        while let Some((unit, from)) = self.held.pop_front() {
            let part = from..part_end(&unit.packed, from, self.pacer.room(now));
            if !part.is_empty() {
                left.add(self.send_part(&unit, part.clone(), (dtls, out), now));
            }
            if part.end < unit.packed.count() {
                self.held.push_front((unit, part.end));
                break;
            }
        }
        left
    }

    fn send_part(
        &mut self,
        unit: &QueuedUnit,
        part: Range<u16>,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        now: Now,
    ) -> SendOutcome {
        let Some(output) = self.outputs.get_mut(usize::from(unit.track.0)).and_then(Option::as_mut) else {
            return SendOutcome::default();
        };
        let (transport_sequence, is_told) = (self.transport_sequence, output.is_told());
        let rewrite = HeaderRewrite { shift: unit.shift, transport_sequence, random_access: unit.random_access };
        let (mut bytes, pacer, packets, is_begin) = (0, &mut self.pacer, part.len(), part.start == 0);
        if is_begin {
            output.keep(&unit.packed, unit.only_here);
        }
        output.send((&unit.packed, part), rewrite, (dtls, out), |at, size| {
            bytes += size;
            if is_told {
                pacer.sent_packet(transport_sequence.wrapping_add(at), size, now);
            }
        });
        self.pacer.sent(bytes, unit.is_picture, now);
        if is_told {
            self.transport_sequence = transport_sequence.wrapping_add(packets as u16);
        }
        self.rtx_bytes = (self.rtx_bytes + bytes / 2).min(RTX_BYTES_MAX);
        let is_group = unit.is_picture && unit.random_access;
        SendOutcome { bytes, packets, group_begins: is_group && is_begin, group_goes_on: is_group && !is_begin }
    }

    /// Sends a packet again, if it is still known.
    pub(super) fn retransmit(
        &mut self,
        media: u32,
        sequence: u16,
        transport: (&mut DtlsTransport, &mut Transmitter),
        now: Now,
    ) -> Option<()> {
        let output = self.outputs.iter_mut().flatten().find(|output| output.ssrc() == media)?;
        let (room, number) = (&mut self.rtx_bytes, self.transport_sequence);
        let take = |bytes| room.checked_sub(bytes).map(|left| *room = left).is_some();
        let Retransmission { bytes, known_as } = output.retransmit(sequence, number, take, transport)?;
        match known_as {
            Some(number) if output.is_told() => self.pacer.sent_again(number),
            None if output.is_told() => {
                self.pacer.sent_packet(number, bytes, now);
                self.transport_sequence = number.wrapping_add(1);
            }
            _ => {}
        }
        self.pacer.sent(bytes, false, now);
        Some(())
    }

    /// A joined track, where it goes as packets.
    pub(super) fn output(&self, track: TrackId) -> Option<&OutboundTrack> {
        self.outputs.get(usize::from(track.0)).and_then(Option::as_ref)
    }

    /// Whether the source is of a track whose packets are not asked for again.
    pub(super) fn is_never_asked(&self, ssrc: u32) -> bool {
        self.outputs.iter().flatten().any(|output| output.ssrc() == ssrc && !output.can_be_asked())
    }

    /// Says that the stream is over.
    pub(super) fn send_byes(&self, dtls: &mut DtlsTransport, out: &mut Transmitter) {
        for output in self.outputs.iter().flatten() {
            let mut packet = Vec::new();
            rtcp::write_bye(&mut packet, output.ssrc());
            if let Some(protected) = dtls.protect_rtcp(&packet) {
                out.push(&protected);
            }
        }
    }
}

/// The packet of a unit up to which there is room, from one on: where there is any room, for one at least.
fn part_end(packed: &PackedUnit, from: u16, room: Option<usize>) -> u16 {
    let mut left = room.unwrap_or(usize::MAX);
    let fits = |packet: &&[u8]| {
        let is_room = left > 0;
        left = left.saturating_sub(packet.len());
        is_room
    };
    from + packed.packets().skip(usize::from(from)).take_while(fits).count() as u16
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use weft_proto::rtp::{HEADER_BYTES, Header, Packet};
    use weft_proto::webrtc::negotiate::RtpParams;

    use super::super::dtls::testing::agreed;
    use super::*;
    use crate::egress::rtp::RtpStream;

    const SOUND: u32 = 4;
    const PICTURES: u32 = 8;

    /// A reader of sound, track 0, and pictures, track 1, whose link carries so many bits per second.
    fn send_queue(rate: Option<u64>) -> SendQueue {
        let output = |ssrc| {
            let format = RtpParams { payload_type: 96, nack: true, ..RtpParams::default() };
            Some(OutboundTrack::new(format, RtpStream { ssrc, payload_type: 96, offset: 0 }))
        };
        let mut pacer = Pacer::new(true);
        rate.into_iter().for_each(|rate| pacer.limit(rate));
        SendQueue::new(vec![output(SOUND), output(PICTURES)], pacer)
    }

    /// A unit of so many packets of a thousand bytes, each of which tells its place.
    fn unit(track: u8, packets: u16) -> QueuedUnit {
        let packet = |n: u16| {
            let mut head = [0; HEADER_BYTES];
            Header { payload_type: 96, ..Header::default() }.write(&mut head);
            [&head[..], &n.to_be_bytes(), &[0; 1000 - HEADER_BYTES - 2]].concat()
        };
        let packed = PackedUnit::of(&(0..packets).map(packet).collect::<Vec<_>>());
        let is_picture = track == 1;
        QueuedUnit { track: TrackId(track), packed, shift: 0, random_access: is_picture, is_picture, only_here: false }
    }

    fn at(millis: u64) -> Now {
        Now::from_micros(1_000_000).after(Duration::from_millis(millis))
    }

    #[test]
    fn a_large_picture_leaves_as_there_is_room_and_sound_goes_between() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(Some(800_000));
        let mut left = send_queue.send(unit(1, 60), (&mut here, &mut out), at(0));
        assert!((14..17).contains(&left.packets) && left.group_begins, "150 ms of 100 bytes each: {left:?}");
        let (mut millis, mut came) = (0, Vec::new());
        let mut places = |out: &mut Transmitter, millis: u64| {
            for packet in out.take() {
                let packet = Packet::parse(there.open_rtp(&packet).unwrap()).unwrap();
                let place = u16::from_be_bytes([packet.payload[0], packet.payload[1]]);
                came.push((packet.ssrc, packet.sequence, place, millis));
            }
        };
        places(&mut out, 0);
        while send_queue.is_holding() {
            millis += 1;
            if millis % 20 == 0 {
                send_queue.send(unit(0, 1), (&mut here, &mut out), at(millis));
            }
            let more = send_queue.send_held((&mut here, &mut out), at(millis));
            left.packets += more.packets;
            places(&mut out, millis);
        }
        assert_eq!(left.packets, 60);
        // 45 packets of 10 ms each after the first 15, and half of the link for sound.
        assert!((800..1_000).contains(&millis), "{millis}");
        let (sound, pictures): (Vec<_>, Vec<_>) = came.into_iter().partition(|(ssrc, ..)| *ssrc == SOUND);
        assert_eq!(sound.len() as u64, millis / 20);
        let numbers: Vec<(u16, u16)> = pictures.iter().map(|(_, sequence, place, _)| (*sequence, *place)).collect();
        assert_eq!(numbers, (0..60).map(|n| (n, n)).collect::<Vec<_>>());
    }

    #[test]
    fn packets_of_all_parts_are_sent_again() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(Some(800_000));
        let picture = unit(1, 40);
        let _kept = picture.packed.clone();
        let left = send_queue.send(picture, (&mut here, &mut out), at(0)).packets as u16;
        let taken = out.take();
        send_queue.retransmit(PICTURES, left - 1, (&mut here, &mut out), at(0)).unwrap();
        assert_eq!(out.take().last(), taken.last());
        for early in left..40 {
            assert_eq!(
                send_queue.retransmit(PICTURES, early, (&mut here, &mut out), at(0)),
                None,
                "it was not sent yet"
            );
        }
        for n in 0..100 {
            send_queue.send_held((&mut here, &mut out), at(10 * n));
        }
        let first = [taken, out.take()].concat();
        assert_eq!(first.len(), 40);
        first.iter().for_each(|packet| drop(there.open_rtp(packet).unwrap()));
        for (number, packet) in (0..).zip(&first) {
            send_queue.retransmit(PICTURES, number, (&mut here, &mut out), at(2000)).unwrap();
            assert_eq!(out.take(), std::slice::from_ref(packet));
        }
        assert_eq!(send_queue.retransmit(PICTURES, 40, (&mut here, &mut out), at(2000)), None);
    }

    #[test]
    fn where_nothing_is_known_nothing_is_held() {
        let ((mut here, _there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(None);
        let left = send_queue.send(unit(1, 500), (&mut here, &mut out), at(0));
        assert_eq!((left.packets, send_queue.is_holding()), (500, false));
    }

    #[test]
    fn pictures_keep_their_order() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(Some(800_000));
        for packets in [40, 1, 2] {
            send_queue.send(unit(1, packets), (&mut here, &mut out), at(0));
        }
        for n in 0..100 {
            send_queue.send_held((&mut here, &mut out), at(10 * n));
        }
        let open = |packet: Vec<u8>| Packet::parse(there.open_rtp(&packet).unwrap()).unwrap();
        let packets: Vec<Packet> = out.take().into_iter().map(open).collect();
        assert!(packets.windows(2).all(|pair| pair[0].sequence + 1 == pair[1].sequence));
        assert_eq!(packets.iter().filter(|packet| packet.payload[..2] == [0, 0]).count(), 3);
    }
}
