//! A WHEP reader.

use std::net::UdpSocket;

use weft_proto::rtp::rtcp::{self, ReportBlock, RtcpItem};
use weft_proto::webrtc::description::SectionKind;

use super::super::reader::{EndpointMeter, ReaderStats, SequenceTracker};
use super::super::rtp::{RtpHeader, without_padding};
use super::feedback::FeedbackGenerator;
use super::offer::{RtcpMode, SdpAnswer};
use super::session::{Session, SessionEvent};

/// Number of packets at the start of a unit that are searched for its stamp, since parameter sets may precede it.
const STAMP_SEARCH_PACKETS: u8 = 3;
const CNAME: &str = "weft-chaos";

/// Processes the datagrams of one WHEP session.
#[derive(Debug)]
pub struct WhepReader {
    session: Session,
    /// Our SSRC in RTCP reports.
    ssrc: u32,
    video: WhepTrack,
    audio: WhepTrack,
    /// RTP timestamp of the current unit.
    unit: Option<u32>,
    /// How many more packets of the current unit to search for the stamp.
    search_left: u8,
    /// Browser-like feedback, if enabled.
    feedback: Option<FeedbackGenerator>,
}

/// The receive state of one track.
#[derive(Debug, Default)]
struct WhepTrack {
    types: Vec<u8>,
    ssrc: Option<u32>,
    first: u32,
    /// Packets expected and lost as of our last report.
    last_counts: (u32, u32),
    /// The middle 32 bits of the last sender report's NTP timestamp, and its arrival time.
    last_sender_report: Option<(u32, u64)>,
    /// Sequence numbers as received, excluding retransmissions.
    arrived: SequenceTracker,
}

impl WhepReader {
    pub(super) fn new(session: Session, answered: &SdpAnswer, rtcp: RtcpMode) -> Self {
        let track = |kind| WhepTrack { types: answered.types(kind), ..WhepTrack::default() };
        let ssrc = rand::random();
        let feedback = (rtcp == RtcpMode::Browser).then(|| FeedbackGenerator::new(answered.feedback(), ssrc));
        Self {
            session,
            ssrc,
            video: track(SectionKind::Video),
            audio: track(SectionKind::Audio),
            unit: None,
            search_left: STAMP_SEARCH_PACKETS,
            feedback,
        }
    }

    /// Returns the session's UDP socket.
    pub const fn socket(&self) -> &UdpSocket {
        &self.session.socket
    }

    /// Makes the session end without a `DELETE` request.
    pub fn forget_resource(&mut self) {
        self.session.resource = None;
    }

    /// Handles a complete datagram. Returns false if the server has ended the session.
    pub fn datagram(
        &mut self,
        datagram: &[u8],
        now_ns: u64,
        stats: &mut ReaderStats,
        meter: &mut EndpointMeter,
    ) -> bool {
        match self.session.handle_input(datagram, now_ns) {
            SessionEvent::Media => self.packet(datagram, now_ns, stats, meter),
            SessionEvent::Reports(reports) => self.note_reports(&reports, now_ns),
            SessionEvent::Done => {}
            SessionEvent::End => return false,
        }
        true
    }

    fn packet(&mut self, packet: &[u8], now_ns: u64, stats: &mut ReaderStats, meter: &mut EndpointMeter) {
        let (Some(header), [_, second, ..]) = (RtpHeader::parse(packet), packet) else { return };
        let (payload_type, ssrc) = (second & 0x7f, header.ssrc);
        if let Some(feedback) = &mut self.feedback {
            feedback.on_packet(packet, ssrc, now_ns);
            if feedback.is_repair(payload_type) {
                return self.repair(packet, now_ns, stats, meter);
            }
        }
        if self.audio.accepts(payload_type, ssrc, header.seq) {
            if stats.verifies() && self.session.decrypt(packet).is_none() {
                stats.corrupt += 1;
            }
            return stats.opus_packet(packet, now_ns, meter);
        }
        if !self.video.accepts(payload_type, ssrc, header.seq) {
            return;
        }
        let feedback = self.feedback.as_mut();
        if feedback.is_none_or(|feedback| feedback.on_video(packet, (ssrc, header.seq), now_ns)) {
            self.on_video(packet, false, now_ns, stats, meter);
        }
    }

    /// Handles an RTX packet.
    fn repair(&mut self, packet: &[u8], now_ns: u64, stats: &mut ReaderStats, meter: &mut EndpointMeter) {
        let Some(plain) = self.session.decrypt(packet) else {
            stats.corrupt += 1;
            return;
        };
        let repaired = self.feedback.as_mut().and_then(|feedback| feedback.repair(&plain, now_ns));
        if let Some(packet) = repaired {
            self.on_video(&packet, true, now_ns, stats, meter);
        }
    }

    /// Handles a video packet, after reordering.
    fn on_video(
        &mut self,
        packet: &[u8],
        is_plain: bool,
        now_ns: u64,
        stats: &mut ReaderStats,
        meter: &mut EndpointMeter,
    ) {
        let Some(header) = RtpHeader::parse(packet) else { return };
        if self.unit != Some(header.timestamp) {
            (self.unit, self.search_left) = (Some(header.timestamp), STAMP_SEARCH_PACKETS);
        }
        if self.search_left == 0 && !stats.verifies() {
            return stats.video_packet(packet.get(..header.payload).unwrap_or(packet), now_ns, meter);
        }
        if is_plain {
            stats.video_packet(packet, now_ns, meter);
        } else if let Some(plain) = self.session.decrypt(packet) {
            stats.video_packet(without_padding(&plain), now_ns, meter);
        } else {
            stats.corrupt += 1;
            return;
        }
        self.search_left = if stats.has_stamp() { 0 } else { self.search_left.saturating_sub(1) };
    }

    fn note_reports(&mut self, reports: &[u8], now_ns: u64) {
        for item in rtcp::parse(reports) {
            if let RtcpItem::SenderReport { info, .. } = item {
                let tracks = [&mut self.video, &mut self.audio].into_iter();
                for track in tracks.filter(|track| track.ssrc == Some(info.ssrc)) {
                    track.last_sender_report = Some(((info.ntp.0 >> 16) as u32, now_ns));
                }
            }
        }
    }

    /// Processes the buffered packets that are ready and sends any feedback that is due. Call it after receiving
    /// datagrams, and again within a few milliseconds if it returns true.
    pub fn catch_up(&mut self, now_ns: u64, stats: &mut ReaderStats, meter: &mut EndpointMeter) -> bool {
        while let Some((is_plain, packet)) = self.feedback.as_mut().and_then(|feedback| feedback.next(now_ns)) {
            self.on_video(&packet, is_plain, now_ns, stats, meter);
        }
        let Some(feedback) = &mut self.feedback else { return false };
        for feedback_packet in feedback.due(now_ns) {
            // Ignore send errors, as in `maintain`.
            let _ = self.session.send_reports(&feedback_packet);
        }
        stats.repaired = feedback.repaired;
        feedback.is_waiting()
    }

    /// Sends a receiver report; call it about once a second. Returns false if the server is gone.
    pub fn maintain(&mut self, now_ns: u64) -> bool {
        let blocks = [self.video.report(now_ns), self.audio.report(now_ns)];
        let blocks: Vec<ReportBlock> = blocks.into_iter().flatten().collect();
        let mut out = Vec::with_capacity(128);
        rtcp::write_receiver_report(&mut out, self.ssrc, &blocks, CNAME);
        // Ignore ICMP errors: the server only counts as gone when consent checks fail.
        let _ = self.session.send_reports(&out);
        self.session.maintain(now_ns)
    }
}

impl WhepTrack {
    /// Returns whether a packet belongs to this track, and records it if so. The track locks on to the first SSRC with
    /// a matching payload type and ignores all others.
    fn accepts(&mut self, payload_type: u8, ssrc: u32, seq: u16) -> bool {
        if self.ssrc.is_none() && self.types.contains(&payload_type) {
            (self.ssrc, self.first) = (Some(ssrc), u32::from(seq));
        }
        let is_own = self.ssrc == Some(ssrc);
        if is_own {
            self.arrived.note_u16(seq);
        }
        is_own
    }

    /// Builds a report block for the interval since the last report (RFC 3550 section 6.4.1 and appendix A.3).
    fn report(&mut self, now_ns: u64) -> Option<ReportBlock> {
        let (ssrc, highest_sequence) = (self.ssrc?, self.arrived.highest()?);
        let expected = highest_sequence.wrapping_sub(self.first).wrapping_add(1);
        let lost = self.arrived.missing as u32;
        let (expected_before, lost_before) = std::mem::replace(&mut self.last_counts, (expected, lost));
        let new = expected.wrapping_sub(expected_before).max(1);
        let fraction = u64::from(lost.saturating_sub(lost_before)) * 256 / u64::from(new);
        let (last_report, delay) = self.last_sender_report.map_or((0, 0), |(middle, at_ns)| {
            (middle, (u128::from(now_ns.saturating_sub(at_ns)) * 65_536 / 1_000_000_000) as u32)
        });
        Some(ReportBlock {
            ssrc,
            fraction_lost: fraction.min(255) as u8,
            lost: lost as i32,
            highest_sequence,
            jitter: 0,
            last_report,
            delay,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fraction_lost_covers_last_interval() {
        let mut track = WhepTrack { types: vec![96], ..WhepTrack::default() };
        assert!(track.accepts(96, 7, 65_530) && !track.accepts(96, 8, 1) && track.accepts(96, 7, 65_531));
        track.last_sender_report = Some((9, 1_000_000_000));
        let mut note = |from: u32, to: u32, hole: u32| {
            for seq in (from..to).filter(|seq| *seq != hole) {
                track.accepts(96, 7, seq as u16);
            }
            track.report(1_500_000_000).unwrap()
        };
        let first = note(65_532, 65_540, 65_535);
        assert_eq!((first.ssrc, first.lost, first.fraction_lost, first.highest_sequence), (7, 1, 25, 65_539));
        assert_eq!((first.last_report, first.delay), (9, 32_768));
        let second = note(65_540, 65_550, 0);
        assert_eq!((second.lost, second.fraction_lost, second.highest_sequence), (1, 0, 65_549));
    }
}
