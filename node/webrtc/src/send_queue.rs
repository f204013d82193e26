//! One reader's paced send queue. Video frames are split to fit the available bandwidth, and audio is sent in between.
//!
//! A keyframe can be as large as one second of bandwidth. Sent in one burst, it would queue at the bottleneck, delaying
//! audio or causing loss.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use weft_media::egress::rtp::PackedUnit;
use weft_proto::media::TrackId;
use weft_proto::rtp::rtcp;
use weft_proto::time::{Now, NtpTime};

use super::dtls::DtlsTransport;
use super::outbound_track::{HeaderRewrite, OutboundTrack, Retransmission};
use super::pacer::Pacer;
use super::transmit::Transmitter;

/// Initial and maximum retransmission budget. Sending new media refills it by half of the bytes sent.
const RTX_BYTES_MAX: usize = 256 << 10;

/// Sends units to one reader at the pacer's rate.
pub(super) struct SendQueue {
    /// Indexed by subscribed track.
    outputs: Vec<Option<OutboundTrack>>,
    /// The next transport-wide sequence number.
    transport_sequence: u16,
    /// Tracks the available bandwidth.
    pub(super) pacer: Pacer,
    /// Video frames that are unsent or partly sent, in order, each with its next packet.
    held: VecDeque<(QueuedUnit, u16)>,
    rtx_bytes: usize,
    /// Whether to arrange packets for few sends. A GSO send has packets of one size, and then at most one smaller packet.
    /// So the last packet of a frame is padded, and audio follows the video.
    pub(super) saves_sends: bool,
    /// Audio that waits for [`Self::end_batch`].
    trailing: Vec<QueuedUnit>,
}

/// A unit on its way to a reader.
pub(super) struct QueuedUnit {
    pub(super) track: TrackId,
    pub(super) packed: Arc<PackedUnit>,
    /// Offset added to its timestamps.
    pub(super) shift: u32,
    /// It is a random access point.
    pub(super) random_access: bool,
    /// It belongs to a video track, and may be held back.
    pub(super) is_video: bool,
    /// Only this reader keeps its packets.
    pub(super) only_here: bool,
    /// Its date, if the reader wants that.
    pub(super) capture_time: Option<NtpTime>,
}

/// A summary of the packets sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SendOutcome {
    pub(super) bytes: usize,
    pub(super) packets: usize,
    /// Whether they include the start of a keyframe, and a later part of one.
    pub(super) keyframe_starts: bool,
    pub(super) keyframe_continues: bool,
}

impl SendOutcome {
    const fn add(&mut self, more: Self) {
        self.bytes += more.bytes;
        self.packets += more.packets;
        self.keyframe_starts |= more.keyframe_starts;
        self.keyframe_continues |= more.keyframe_continues;
    }
}

impl SendQueue {
    pub(super) const fn new(outputs: Vec<Option<OutboundTrack>>, pacer: Pacer) -> Self {
        Self {
            outputs,
            transport_sequence: 0,
            pacer,
            held: VecDeque::new(),
            rtx_bytes: RTX_BYTES_MAX,
            saves_sends: false,
            trailing: Vec::new(),
        }
    }

    /// Sends as much of a unit as the budget allows. Video that is already queued goes first. Call
    /// [`Self::end_batch`] after the last unit.
    pub(super) fn send(
        &mut self,
        unit: QueuedUnit,
        transport: (&mut DtlsTransport, &mut Transmitter),
        now: Now,
    ) -> SendOutcome {
        let is_short = |room| unit.packed.framed().len() > room;
        if unit.is_video && (self.is_holding() || self.pacer.room(now).is_some_and(is_short)) {
            self.held.push_back((unit, 0));
            return self.send_held(transport, now);
        }
        if self.saves_sends && !unit.is_video {
            self.trailing.push(unit);
            return SendOutcome::default();
        }
        self.send_part(&unit, 0..unit.packed.count(), transport, now)
    }

    /// Sends the audio that was put behind the video.
    pub(super) fn end_batch(&mut self, (dtls, out): (&mut DtlsTransport, &mut Transmitter), now: Now) -> SendOutcome {
        let mut sent = SendOutcome::default();
        let mut trailing = std::mem::take(&mut self.trailing);
        for unit in trailing.drain(..) {
            sent.add(self.send_part(&unit, 0..unit.packed.count(), (dtls, out), now));
        }
        self.trailing = trailing;
        sent
    }

    /// Whether video is waiting for budget.
    pub(super) fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Sends as much queued video as the budget allows.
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
        let (transport_sequence, has_twcc) = (self.transport_sequence, output.has_twcc());
        let largest = self.saves_sends.then(|| unit.packed.packets().map(<[u8]>::len).max()).flatten();
        let padded_bytes = largest.unwrap_or(0) as u16;
        let capture_time = unit.capture_time.map_or(0, |time| time.0).to_be_bytes();
        let rewrite = HeaderRewrite {
            shift: unit.shift,
            transport_sequence,
            random_access: unit.random_access,
            padded_bytes,
            capture_time,
        };
        let (mut bytes, pacer, packets, is_begin) = (0, &mut self.pacer, part.len(), part.start == 0);
        if is_begin {
            output.keep(&unit.packed, unit.only_here);
        }
        output.send((&unit.packed, part), rewrite, (dtls, out), |at, size| {
            bytes += size;
            if has_twcc {
                pacer.sent_packet(transport_sequence.wrapping_add(at), size, now);
            }
        });
        self.pacer.sent(bytes, unit.is_video, now);
        if has_twcc {
            self.transport_sequence = transport_sequence.wrapping_add(packets as u16);
        }
        self.rtx_bytes = (self.rtx_bytes + bytes / 2).min(RTX_BYTES_MAX);
        let is_group = unit.is_video && unit.random_access;
        SendOutcome { bytes, packets, keyframe_starts: is_group && is_begin, keyframe_continues: is_group && !is_begin }
    }

    /// Retransmits a packet, if it is still available.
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
            Some(number) if output.has_twcc() => self.pacer.sent_again(number),
            None if output.has_twcc() => {
                self.pacer.sent_packet(number, bytes, now);
                self.transport_sequence = number.wrapping_add(1);
            }
            _ => {}
        }
        self.pacer.sent(bytes, false, now);
        Some(())
    }

    /// Drops the video that waits for budget. The next frame must be a keyframe.
    pub(super) fn discard_held(&mut self) {
        self.held.clear();
    }

    /// Sends about `bytes` of padding, if the reader can take it and reports its arrival.
    pub(super) fn pad(
        &mut self,
        track: TrackId,
        mut bytes: usize,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        now: Now,
    ) {
        let Some(output) = self.outputs.get_mut(usize::from(track.0)).and_then(Option::as_mut) else { return };
        while bytes > 0
            && let Some(size) = output.pad(self.transport_sequence, (dtls, out))
        {
            self.pacer.sent_packet(self.transport_sequence, size, now);
            self.pacer.sent(size, false, now);
            self.transport_sequence = self.transport_sequence.wrapping_add(1);
            bytes = bytes.saturating_sub(size);
        }
    }

    /// The output of a subscribed track, if it is sent over RTP.
    pub(super) fn output(&self, track: TrackId) -> Option<&OutboundTrack> {
        self.outputs.get(usize::from(track.0)).and_then(Option::as_ref)
    }

    /// Whether this SSRC belongs to a track without NACK support.
    pub(super) fn lacks_nack(&self, ssrc: u32) -> bool {
        self.outputs.iter().flatten().any(|output| output.ssrc() == ssrc && !output.supports_nack())
    }

    /// Sends an RTCP BYE for each track.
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

/// The end of the packet range starting at `from` that fits the budget. Any nonzero budget fits at least one packet.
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
    use weft_serve::io::worker::udp::gso_runs;

    use super::super::dtls::testing::agreed;
    use super::*;
    use weft_media::egress::rtp::RtpStream;

    const AUDIO: u32 = 4;
    const VIDEO: u32 = 8;

    /// A queue with audio on track 0 and video on track 1, for a link of `rate` bits per second.
    fn send_queue(rate: Option<u64>) -> SendQueue {
        let output = |ssrc| {
            let format = RtpParams { payload_type: 96, nack: true, ..RtpParams::default() };
            Some(OutboundTrack::new(format, RtpStream { ssrc, payload_type: 96, offset: 0 }))
        };
        let mut pacer = Pacer::new(true);
        rate.into_iter().for_each(|rate| pacer.limit(rate));
        SendQueue::new(vec![output(AUDIO), output(VIDEO)], pacer)
    }

    /// A unit of 1000-byte packets, each of which contains its own index.
    fn unit(track: u8, packets: u16) -> QueuedUnit {
        let packet = |n: u16| {
            let mut head = [0; HEADER_BYTES];
            Header { payload_type: 96, ..Header::default() }.write(&mut head);
            [&head[..], &n.to_be_bytes(), &[0; 1000 - HEADER_BYTES - 2]].concat()
        };
        let packed = PackedUnit::of(&(0..packets).map(packet).collect::<Vec<_>>());
        let is_video = track == 1;
        QueuedUnit {
            track: TrackId(track),
            packed,
            shift: 0,
            random_access: is_video,
            is_video,
            only_here: false,
            capture_time: None,
        }
    }

    fn at(millis: u64) -> Now {
        Now::from_micros(1_000_000).after(Duration::from_millis(millis))
    }

    #[test]
    fn large_frame_is_paced_around_audio() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(Some(800_000));
        let mut left = send_queue.send(unit(1, 60), (&mut here, &mut out), at(0));
        assert!((14..17).contains(&left.packets) && left.keyframe_starts, "150 ms at 100 bytes per ms: {left:?}");
        let (mut millis, mut received) = (0, Vec::new());
        let mut places = |out: &mut Transmitter, millis: u64| {
            for packet in out.take() {
                let packet = Packet::parse(there.open_rtp(&packet).unwrap()).unwrap();
                let place = u16::from_be_bytes([packet.payload[0], packet.payload[1]]);
                received.push((packet.ssrc, packet.sequence, place, millis));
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
        // 45 packets of 10 ms each after the first 15, and half of the link for audio.
        assert!((800..1_000).contains(&millis), "{millis}");
        let (audio, video): (Vec<_>, Vec<_>) = received.into_iter().partition(|(ssrc, ..)| *ssrc == AUDIO);
        assert_eq!(audio.len() as u64, millis / 20);
        let numbers: Vec<(u16, u16)> = video.iter().map(|(_, sequence, place, _)| (*sequence, *place)).collect();
        assert_eq!(numbers, (0..60).map(|n| (n, n)).collect::<Vec<_>>());
    }

    #[test]
    fn all_parts_can_be_retransmitted() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(Some(800_000));
        let frame = unit(1, 40);
        let _kept = frame.packed.clone();
        let left = send_queue.send(frame, (&mut here, &mut out), at(0)).packets as u16;
        let taken = out.take();
        send_queue.retransmit(VIDEO, left - 1, (&mut here, &mut out), at(0)).unwrap();
        assert_eq!(out.take().last(), taken.last());
        for early in left..40 {
            assert_eq!(send_queue.retransmit(VIDEO, early, (&mut here, &mut out), at(0)), None, "it was not sent yet");
        }
        for n in 0..100 {
            send_queue.send_held((&mut here, &mut out), at(10 * n));
        }
        let first = [taken, out.take()].concat();
        assert_eq!(first.len(), 40);
        first.iter().for_each(|packet| drop(there.open_rtp(packet).unwrap()));
        for (number, packet) in (0..).zip(&first) {
            send_queue.retransmit(VIDEO, number, (&mut here, &mut out), at(2000)).unwrap();
            assert_eq!(out.take(), std::slice::from_ref(packet));
        }
        assert_eq!(send_queue.retransmit(VIDEO, 40, (&mut here, &mut out), at(2000)), None);
    }

    #[test]
    fn padded_frame_and_audio_are_one_send() {
        let ((mut here, mut there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(None);
        send_queue.saves_sends = true;
        let packets = |sizes: &[usize]| PackedUnit::of(&sizes.iter().map(|size| vec![0x80; *size]).collect::<Vec<_>>());
        let frame = QueuedUnit { packed: packets(&[900, 900, 897]), ..unit(1, 0) };
        let _kept = frame.packed.clone();
        send_queue.send(QueuedUnit { packed: packets(&[100]), ..unit(0, 0) }, (&mut here, &mut out), at(0));
        send_queue.send(frame, (&mut here, &mut out), at(0));
        assert_eq!(send_queue.end_batch((&mut here, &mut out), at(0)).packets, 1);
        let sent = out.take();
        assert_eq!(gso_runs(sent.iter().map(Vec::len)).count(), 1);
        let payload_bytes = |packet: &Vec<u8>| Packet::parse(there.open_rtp(packet).unwrap()).unwrap().payload.len();
        assert_eq!(sent.iter().map(payload_bytes).collect::<Vec<_>>(), [888, 888, 885, 88]);
        // Without RTX, a packet must be repeated byte for byte.
        send_queue.saves_sends = false;
        send_queue.retransmit(VIDEO, 2, (&mut here, &mut out), at(0)).unwrap();
        assert_eq!(out.take(), sent[2..3]);
    }

    #[test]
    fn nothing_is_held_without_an_estimate() {
        let ((mut here, _there), mut out) = (agreed(), Transmitter::new(None, Arc::default()));
        let mut send_queue = send_queue(None);
        let left = send_queue.send(unit(1, 500), (&mut here, &mut out), at(0));
        assert_eq!((left.packets, send_queue.is_holding()), (500, false));
    }

    #[test]
    fn video_frames_stay_in_order() {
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
