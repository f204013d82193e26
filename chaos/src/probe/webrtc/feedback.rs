//! Generates the RTCP feedback that browsers send besides reports: transport-wide congestion control and NACKs. This
//! makes a reader cost the server as much as a browser does. It performs no I/O.
//!
//! The algorithms come from `weft_proto`, which uses them for publishers. Packets that follow a missing one are held
//! back, as in a browser's jitter buffer.

use std::collections::BTreeMap;
use std::time::Duration;

use weft_proto::rtp::extension::{extensions, transport_sequence};
use weft_proto::rtp::{rtcp, rtx};
use weft_proto::time::Now;
use weft_proto::webrtc::nack::{NackGenerator, WAIT};
use weft_proto::webrtc::twcc::TwccRecorder;

/// Transport feedback interval. Chromium starts with this value and then uses 50 to 250 ms, depending on the bitrate.
const INTERVAL_NS: u64 = 100_000_000;

/// Converts nanoseconds to `weft_proto`'s time type.
const fn at(now_ns: u64) -> Now {
    Now::from_micros(now_ns / 1_000)
}

/// The feedback mechanisms negotiated in the server's answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FeedbackParams {
    /// Id of the transport-wide sequence number extension.
    pub(super) transport_sequence: Option<u8>,
    /// Whether the server retransmits lost video packets.
    pub(super) nack: bool,
    /// The RTX payload type and its associated video payload type.
    pub(super) repair: Option<(u8, u8)>,
}

/// The feedback state of one reader.
#[derive(Debug)]
pub(super) struct FeedbackGenerator {
    params: FeedbackParams,
    /// Our own SSRC.
    ssrc: u32,
    /// Any media SSRC on this transport, for transport feedback.
    media: u32,
    /// The video SSRC, once it is known.
    video: Option<u32>,
    /// Records packet arrivals. It has no interval of its own, so feedback can be generated at any time.
    twcc: TwccRecorder,
    /// When the next transport feedback is due.
    feedback_due_ns: u64,
    nacks: NackGenerator,
    reorder: ReorderBuffer,
    /// Number of packets recovered by retransmission.
    pub(super) repaired: u64,
}

impl FeedbackGenerator {
    /// Creates a generator for a reader that uses `ssrc` in its reports.
    pub(super) const fn new(params: FeedbackParams, ssrc: u32) -> Self {
        Self {
            params,
            ssrc,
            media: 0,
            video: None,
            twcc: TwccRecorder::every(Duration::ZERO),
            feedback_due_ns: 0,
            nacks: NackGenerator::new(WAIT),
            reorder: ReorderBuffer::new(),
            repaired: 0,
        }
    }

    /// Records the arrival of a packet on any track. Its payload may still be encrypted.
    pub(super) fn on_packet(&mut self, packet: &[u8], ssrc: u32, now_ns: u64) {
        let Some(wanted) = self.params.transport_sequence else { return };
        let number = extensions(packet).find(|(id, _)| *id == wanted).and_then(|(_, value)| transport_sequence(value));
        if let Some(number) = number {
            self.media = ssrc;
            self.twcc.on_packet(number, at(now_ns));
        }
    }

    /// Handles a video packet. Returns true if it can be processed now; otherwise it is buffered for [`Self::next`].
    pub(super) fn on_video(&mut self, packet: &[u8], (ssrc, sequence): (u32, u16), now_ns: u64) -> bool {
        if !self.params.nack {
            return true;
        }
        self.video = Some(ssrc);
        self.nacks.on_packet(sequence, at(now_ns));
        self.reorder.take(sequence, false, packet, now_ns)
    }

    /// Whether `payload_type` is the RTX payload type.
    pub(super) fn is_repair(&self, payload_type: u8) -> bool {
        self.params.repair.is_some_and(|(repair, _)| repair == payload_type)
    }

    /// Handles a decrypted RTX packet. Returns the original packet if it can be processed now, or else buffers it.
    pub(super) fn repair(&mut self, repair: &[u8], now_ns: u64) -> Option<Vec<u8>> {
        let (_, payload_type) = self.params.repair?;
        // Bandwidth probes are RTX packets that contain no original packet.
        let packet = rtx::restore(repair.to_vec().into(), payload_type, self.video?)?;
        let sequence = u16::from_be_bytes([packet[2], packet[3]]);
        self.nacks.restored(sequence, at(now_ns));
        self.repaired += 1;
        self.reorder.take(sequence, true, &packet, now_ns).then(|| packet.to_vec())
    }

    /// Returns the next buffered packet that is ready, and whether it is already decrypted.
    pub(super) fn next(&mut self, now_ns: u64) -> Option<(bool, Vec<u8>)> {
        self.reorder.next(now_ns)
    }

    /// Returns the RTCP packets that are due to be sent.
    pub(super) fn due(&mut self, now_ns: u64) -> Vec<Vec<u8>> {
        let now = at(now_ns);
        let mut outgoing = Vec::new();
        if now_ns >= self.feedback_due_ns {
            outgoing = self.twcc.feedback(now, self.media, self.ssrc);
            // Keep a fixed cadence when feedback is slightly late, but restart it after a silence.
            let was_silent = now_ns > self.feedback_due_ns + INTERVAL_NS;
            self.feedback_due_ns = if was_silent { now_ns } else { self.feedback_due_ns } + INTERVAL_NS;
        }
        let Some(video) = self.video.filter(|_| !self.nacks.is_empty() || self.reorder.is_waiting()) else {
            return outgoing;
        };
        let lost = self.nacks.due(now);
        let mut packet = Vec::new();
        if !lost.is_empty() {
            rtcp::write_nack(&mut packet, self.ssrc, video, &lost);
        }
        if self.nacks.take_given_up() > 0 {
            rtcp::write_picture_loss(&mut packet, self.ssrc, video);
        }
        outgoing.extend((!packet.is_empty()).then_some(packet));
        outgoing
    }

    /// Whether loss recovery is pending, in which case the caller must poll again within a few milliseconds.
    pub(super) fn is_waiting(&self) -> bool {
        !self.nacks.is_empty() || self.reorder.is_waiting()
    }
}

/// Releases packets in sequence number order.
#[derive(Debug)]
struct ReorderBuffer {
    /// The next expected sequence number, unwrapped.
    next: Option<i64>,
    /// Packets waiting for an earlier one, each with its arrival time and whether it is decrypted.
    held: BTreeMap<i64, (u64, bool, Vec<u8>)>,
}

impl ReorderBuffer {
    const fn new() -> Self {
        Self { next: None, held: BTreeMap::new() }
    }

    /// Returns true if the packet is the expected one or older. Otherwise buffers it.
    fn take(&mut self, sequence: u16, is_plain: bool, packet: &[u8], now_ns: u64) -> bool {
        let next = *self.next.get_or_insert(i64::from(sequence));
        let number = next + i64::from(sequence.wrapping_sub(next as u16).cast_signed());
        if number > next {
            self.held.entry(number).or_insert_with(|| (now_ns, is_plain, packet.to_vec()));
            return false;
        }
        self.next = Some(next.max(number + 1));
        true
    }

    fn next(&mut self, now_ns: u64) -> Option<(bool, Vec<u8>)> {
        let entry = self.held.first_entry()?;
        let (number, since_ns) = (*entry.key(), entry.get().0);
        // Hold the packet until its predecessors have arrived or the wait has timed out.
        if Some(number) > self.next && since_ns + WAIT.as_nanos() as u64 > now_ns {
            return None;
        }
        self.next = self.next.max(Some(number + 1));
        let (_, is_plain, packet) = entry.remove();
        Some((is_plain, packet))
    }

    fn is_waiting(&self) -> bool {
        !self.held.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::rtp::extension::ExtensionBlock;
    use weft_proto::rtp::rtcp::RtcpItem;
    use weft_proto::rtp::{HEADER_BYTES, Header};

    const MILLI: u64 = 1_000_000;
    const PARAMS: FeedbackParams = FeedbackParams { transport_sequence: Some(5), nack: true, repair: Some((97, 96)) };

    fn packet(sequence: u16) -> Vec<u8> {
        let mut head = [0; HEADER_BYTES];
        Header { marker: false, payload_type: 96, sequence, timestamp: 0, ssrc: 7 }.write(&mut head);
        Header::set_extension(&mut head);
        let mut block = ExtensionBlock::new();
        block.transport_sequence(5, sequence.wrapping_add(1_000));
        [&head[..], block.finish(), b"media"].concat()
    }

    /// Feeds one packet and returns the sequence numbers that are released, in order.
    fn take(feedback: &mut FeedbackGenerator, sequence: u16, now_ns: u64) -> Vec<u16> {
        let packet = packet(sequence);
        feedback.on_packet(&packet, 7, now_ns);
        let mut out: Vec<u16> =
            feedback.on_video(&packet, (7, sequence), now_ns).then_some(sequence).into_iter().collect();
        out.extend(rest(feedback, now_ns));
        out
    }

    fn rest(feedback: &mut FeedbackGenerator, now_ns: u64) -> Vec<u16> {
        std::iter::from_fn(|| feedback.next(now_ns))
            .map(|(_, packet)| u16::from_be_bytes([packet[2], packet[3]]))
            .collect()
    }

    #[test]
    fn sends_transport_feedback_every_100ms() {
        let mut feedback = FeedbackGenerator::new(PARAMS, 9);
        let mut counts = Vec::new();
        // Three seconds of two-packet frames at 30 fps, starting at 1 s.
        for n in 0..90_u16 {
            let now_ns = 1_000 * MILLI + u64::from(n) * 1_000 * MILLI / 30;
            let first = (2 * n).wrapping_sub(50);
            assert_eq!(take(&mut feedback, first, now_ns), [first]);
            assert_eq!(take(&mut feedback, first.wrapping_add(1), now_ns), [first.wrapping_add(1)]);
            for sent in feedback.due(now_ns) {
                let Some(RtcpItem::TransportFeedback(sent)) = rtcp::parse(&sent).next() else { panic!("{sent:?}") };
                counts.push(usize::from(sent.count));
            }
        }
        assert!((29..=31).contains(&counts.len()), "{counts:?}");
        assert!(
            (174..=180).contains(&counts.iter().sum::<usize>()) && counts.iter().all(|count| *count <= 8),
            "{counts:?}"
        );
        assert!(!feedback.is_waiting());
    }

    #[test]
    fn nack_recovers_missing_packet() {
        let mut feedback = FeedbackGenerator::new(FeedbackParams { transport_sequence: None, ..PARAMS }, 9);
        assert_eq!(take(&mut feedback, 65_534, 0), [65_534]);
        for sequence in [0, 1, 2] {
            assert_eq!(take(&mut feedback, sequence, MILLI), [0_u16; 0]);
        }
        assert!(feedback.is_waiting());
        let due = feedback.due(MILLI);
        let Some(RtcpItem::Nack { media: 7, lost }) = rtcp::parse(&due[0]).next() else { panic!("{due:?}") };
        assert_eq!(lost.iter().collect::<Vec<_>>(), [65_535]);
        let repair = rtx::repair(&packet(65_535), 97, 8, 1).unwrap();
        assert!(feedback.is_repair(97) && !feedback.is_repair(96));
        assert_eq!(feedback.repair(&repair, 20 * MILLI), Some(packet(65_535)));
        assert_eq!(rest(&mut feedback, 20 * MILLI), [0, 1, 2]);
        assert_eq!((feedback.repaired, feedback.is_waiting(), feedback.due(20 * MILLI).len()), (1, false, 0));
        assert_eq!(take(&mut feedback, 3, 30 * MILLI), [3]);
        assert_eq!(take(&mut feedback, 1, 31 * MILLI), [1], "duplicates pass through and are counted elsewhere");
    }

    #[test]
    fn unrecovered_loss_triggers_pli() {
        let mut feedback = FeedbackGenerator::new(PARAMS, 9);
        take(&mut feedback, 1, 0);
        take(&mut feedback, 3, 0);
        assert_eq!(rest(&mut feedback, 299 * MILLI), [0_u16; 0]);
        assert_eq!(rest(&mut feedback, 300 * MILLI), [3]);
        let sent: Vec<Vec<u8>> = (0..=300).step_by(5).flat_map(|millis| feedback.due(millis * MILLI)).collect();
        let is_loss = |sent: &Vec<u8>| matches!(rtcp::parse(sent).next(), Some(RtcpItem::PictureLoss { media: 7, .. }));
        assert_eq!(sent.iter().filter(|sent| is_loss(sent)).count(), 1);
        assert!(!feedback.is_waiting());
        assert_eq!(take(&mut feedback, 4, 301 * MILLI), [4]);
    }

    #[test]
    fn ignores_probes_and_unnegotiated_feedback() {
        let mut feedback = FeedbackGenerator::new(FeedbackParams::default(), 9);
        for sequence in [1, 5, 3] {
            assert_eq!(take(&mut feedback, sequence, 0), [sequence]);
        }
        assert!(!feedback.is_repair(97) && feedback.due(1_000 * MILLI).is_empty() && !feedback.is_waiting());
        let mut feedback = FeedbackGenerator::new(PARAMS, 9);
        take(&mut feedback, 1, 0);
        assert_eq!(feedback.repair(&packet(2)[..HEADER_BYTES + 8], 0), None);
        assert_eq!(feedback.repaired, 0);
    }
}
