//! What a browser says beside reports, for a load that is to cost a server what browsers cost it: which packets came and when
//! (transport-wide congestion control), and which it wants again. Pure.
//!
//! Its arithmetic is `weft_proto`'s, which serves publishers with it. A packet behind one that is missing waits for it here, as in
//! a browser's jitter buffer.

use std::collections::BTreeMap;
use std::time::Duration;

use weft_proto::rtp::extension::{extensions, transport_sequence};
use weft_proto::rtp::{rtcp, rtx};
use weft_proto::time::Now;
use weft_proto::webrtc::nack::{NackGenerator, WAIT};
use weft_proto::webrtc::twcc::TwccRecorder;

/// Of feedback, as Chromium begins with; it has 50 to 250 ms, by the bitrate.
const INTERVAL_NS: u64 = 100_000_000;

/// A time in the terms of `weft_proto`.
const fn at(now_ns: u64) -> Now {
    Now::from_micros(now_ns / 1_000)
}

/// What the server's answer says of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FeedbackParams {
    /// The extension with a packet's number among all of the transport.
    pub(super) transport_sequence: Option<u8>,
    /// Lost pictures are sent again.
    pub(super) nack: bool,
    /// The payload types of repairs and of the pictures that they are for.
    pub(super) repair: Option<(u8, u8)>,
}

/// One reader's.
#[derive(Debug)]
pub(super) struct FeedbackGenerator {
    params: FeedbackParams,
    /// Who we are.
    ssrc: u32,
    /// Any source of the transport, and the one of pictures.
    media: u32,
    video: Option<u32>,
    /// What came; all of it may be told at any time.
    twcc: TwccRecorder,
    /// When to tell.
    tell_ns: u64,
    nacks: NackGenerator,
    reorder: ReorderBuffer,
    /// Packets that were missing and came again.
    pub(super) repaired: u64,
}

impl FeedbackGenerator {
    /// For a reader that calls itself `ssrc` in reports.
    pub(super) const fn new(params: FeedbackParams, ssrc: u32) -> Self {
        Self {
            params,
            ssrc,
            media: 0,
            video: None,
            twcc: TwccRecorder::every(Duration::ZERO),
            tell_ns: 0,
            nacks: NackGenerator::new(WAIT),
            reorder: ReorderBuffer::new(),
            repaired: 0,
        }
    }

    /// A packet of media has come, of whichever track; its payload may be encrypted.
    pub(super) fn on_packet(&mut self, packet: &[u8], ssrc: u32, now_ns: u64) {
        let Some(wanted) = self.params.transport_sequence else { return };
        let number = extensions(packet).find(|(id, _)| *id == wanted).and_then(|(_, value)| transport_sequence(value));
        if let Some(number) = number {
            self.media = ssrc;
            self.twcc.on_packet(number, at(now_ns));
        }
    }

    /// It is one of pictures. Whether it is its turn; otherwise it is kept, see [`Self::next`].
    pub(super) fn picture(&mut self, packet: &[u8], (ssrc, sequence): (u32, u16), now_ns: u64) -> bool {
        if !self.params.nack {
            return true;
        }
        self.video = Some(ssrc);
        self.nacks.on_packet(sequence, at(now_ns));
        self.reorder.take(sequence, false, packet, now_ns)
    }

    /// Whether packets of this type are repairs.
    pub(super) fn is_repair(&self, payload_type: u8) -> bool {
        self.params.repair.is_some_and(|(repair, _)| repair == payload_type)
    }

    /// A repair has come, decrypted. The packet that it stands for, if it is its turn; otherwise it is kept.
    pub(super) fn repair(&mut self, repair: &[u8], now_ns: u64) -> Option<Vec<u8>> {
        let (_, payload_type) = self.params.repair?;
        // Probes are repairs without a packet.
        let packet = rtx::restore(repair.to_vec().into(), payload_type, self.video?)?;
        let sequence = u16::from_be_bytes([packet[2], packet[3]]);
        self.nacks.restored(sequence, at(now_ns));
        self.repaired += 1;
        self.reorder.take(sequence, true, &packet, now_ns).then(|| packet.to_vec())
    }

    /// The next of the packets that were kept whose turn it is, and whether it is decrypted.
    pub(super) fn next(&mut self, now_ns: u64) -> Option<(bool, Vec<u8>)> {
        self.reorder.next(now_ns)
    }

    /// What is to be said now, each a packet of RTCP.
    pub(super) fn due(&mut self, now_ns: u64) -> Vec<Vec<u8>> {
        let now = at(now_ns);
        let mut said = Vec::new();
        if now_ns >= self.tell_ns {
            said = self.twcc.feedback(now, self.media, self.ssrc);
            // What is told late, because nothing came before, does not make the next ones later.
            let was_silent = now_ns > self.tell_ns + INTERVAL_NS;
            self.tell_ns = if was_silent { now_ns } else { self.tell_ns } + INTERVAL_NS;
        }
        let Some(video) = self.video.filter(|_| !self.nacks.is_empty() || self.reorder.is_waiting()) else {
            return said;
        };
        let lost = self.nacks.due(now);
        let mut packet = Vec::new();
        if !lost.is_empty() {
            rtcp::write_nack(&mut packet, self.ssrc, video, &lost);
        }
        if self.nacks.take_given_up() > 0 {
            rtcp::write_picture_loss(&mut packet, self.ssrc, video);
        }
        said.extend((!packet.is_empty()).then_some(packet));
        said
    }

    /// Whether it is to be asked again within some milliseconds, whatever comes.
    pub(super) fn is_waiting(&self) -> bool {
        !self.nacks.is_empty() || self.reorder.is_waiting()
    }
}

/// Packets in the order of their numbers.
#[derive(Debug)]
struct ReorderBuffer {
    /// Whose turn it is, unwrapped.
    next: Option<i64>,
    /// Those that wait for one before them, since when, and whether they are decrypted.
    held: BTreeMap<i64, (u64, bool, Vec<u8>)>,
}

impl ReorderBuffer {
    const fn new() -> Self {
        Self { next: None, held: BTreeMap::new() }
    }

    /// Whether it is this packet's turn, or was; otherwise it is kept.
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
        // Those before it came meanwhile, or will not be waited for any more.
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

    /// A packet comes; those whose turn it is then, in order.
    fn take(feedback: &mut FeedbackGenerator, sequence: u16, now_ns: u64) -> Vec<u16> {
        let packet = packet(sequence);
        feedback.on_packet(&packet, 7, now_ns);
        let mut out: Vec<u16> =
            feedback.picture(&packet, (7, sequence), now_ns).then_some(sequence).into_iter().collect();
        out.extend(rest(feedback, now_ns));
        out
    }

    fn rest(feedback: &mut FeedbackGenerator, now_ns: u64) -> Vec<u16> {
        std::iter::from_fn(|| feedback.next(now_ns))
            .map(|(_, packet)| u16::from_be_bytes([packet[2], packet[3]]))
            .collect()
    }

    #[test]
    fn what_came_is_told_ten_times_a_second() {
        let mut feedback = FeedbackGenerator::new(PARAMS, 9);
        let mut told = Vec::new();
        // Frames of two packets, thirty a second for three seconds, after the first second.
        for n in 0..90_u16 {
            let now_ns = 1_000 * MILLI + u64::from(n) * 1_000 * MILLI / 30;
            let first = (2 * n).wrapping_sub(50);
            assert_eq!(take(&mut feedback, first, now_ns), [first]);
            assert_eq!(take(&mut feedback, first.wrapping_add(1), now_ns), [first.wrapping_add(1)]);
            for said in feedback.due(now_ns) {
                let Some(RtcpItem::TransportFeedback(said)) = rtcp::parse(&said).next() else { panic!("{said:?}") };
                told.push(usize::from(said.count));
            }
        }
        assert!((29..=31).contains(&told.len()), "{told:?}");
        assert!((174..=180).contains(&told.iter().sum::<usize>()) && told.iter().all(|count| *count <= 8), "{told:?}");
        assert!(!feedback.is_waiting());
    }

    #[test]
    fn what_is_missing_is_asked_for_and_waited_for() {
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
        assert_eq!(take(&mut feedback, 1, 31 * MILLI), [1], "once more, which is counted elsewhere");
    }

    #[test]
    fn what_never_comes_is_given_up_and_a_picture_is_asked_for() {
        let mut feedback = FeedbackGenerator::new(PARAMS, 9);
        take(&mut feedback, 1, 0);
        take(&mut feedback, 3, 0);
        assert_eq!(rest(&mut feedback, 299 * MILLI), [0_u16; 0]);
        assert_eq!(rest(&mut feedback, 300 * MILLI), [3]);
        let said: Vec<Vec<u8>> = (0..=300).step_by(5).flat_map(|millis| feedback.due(millis * MILLI)).collect();
        let is_loss = |said: &Vec<u8>| matches!(rtcp::parse(said).next(), Some(RtcpItem::PictureLoss { media: 7, .. }));
        assert_eq!(said.iter().filter(|said| is_loss(said)).count(), 1);
        assert!(!feedback.is_waiting());
        assert_eq!(take(&mut feedback, 4, 301 * MILLI), [4]);
    }

    #[test]
    fn probes_and_what_was_not_agreed_change_nothing() {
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
