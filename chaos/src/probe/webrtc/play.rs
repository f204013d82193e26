//! A reader by WHEP.

use std::net::UdpSocket;

use weft_proto::rtp::rtcp::{self, ReportBlock, RtcpItem};
use weft_proto::webrtc::description::SectionKind;

use super::super::ProbeError;
use super::super::clock::now_ns;
use super::super::protocol::{MediaTransport, ReaderSession, RtcpMode, Url};
use super::super::reader::{EndpointMeter, ReaderStats, SequenceTracker};
use super::super::rtp::RtpHeader;
use super::feedback::FeedbackGenerator;
use super::offer::{Direction, SdpAnswer};
use super::session::{self, Session, SessionEvent};

/// Packets at the beginning of a unit that are looked into for its stamp: parameter sets may come before it.
const LOOK: u8 = 3;
const CNAME: &str = "weft-chaos";

/// Becomes a reader of `url`: returns when the first packet is there.
pub fn play(url: &Url, rtcp: RtcpMode) -> Result<ReaderSession, ProbeError> {
    let (mut session, answered, asked_ns) = session::open(url, Direction::Receive(rtcp))?;
    session.wait_for_media()?;
    let media = MediaTransport::Srtp(Box::new(WhepReader::new(session, &answered, rtcp)));
    Ok(ReaderSession { asked_ns, joined_ns: now_ns(), control: None, keepalive: None, media })
}

/// Takes the datagrams of one reader.
#[derive(Debug)]
pub struct WhepReader {
    session: Session,
    /// Who we are in reports.
    ssrc: u32,
    video: WhepTrack,
    audio: WhepTrack,
    /// The timestamp of the unit under way, and how many of its packets are still looked into.
    unit: Option<u32>,
    look: u8,
    /// What it says as browsers do.
    feedback: Option<FeedbackGenerator>,
}

/// What is known of one source.
#[derive(Debug, Default)]
struct WhepTrack {
    types: Vec<u8>,
    ssrc: Option<u32>,
    first: u32,
    /// Expected and lost at the last report of ours.
    told: (u32, u32),
    /// Middle bits of the last sender report, and when it came.
    heard: Option<(u32, u64)>,
    /// Its packets as they came, repairs not counted.
    arrived: SequenceTracker,
}

impl WhepReader {
    fn new(session: Session, answered: &SdpAnswer, rtcp: RtcpMode) -> Self {
        let track = |kind| WhepTrack { types: answered.types(kind), ..WhepTrack::default() };
        let ssrc = rand::random();
        let feedback = (rtcp == RtcpMode::AsBrowsers).then(|| FeedbackGenerator::new(answered.feedback(), ssrc));
        Self {
            session,
            ssrc,
            video: track(SectionKind::Video),
            audio: track(SectionKind::Audio),
            unit: None,
            look: LOOK,
            feedback,
        }
    }

    /// The one socket.
    pub const fn socket(&self) -> &UdpSocket {
        &self.session.socket
    }

    /// A whole datagram has come. False when the server has ended the session.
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
        if self.audio.takes(payload_type, ssrc, header.seq) {
            if stats.verifies() && self.session.decrypt(packet).is_none() {
                stats.corrupt += 1;
            }
            return stats.opus_packet(packet, now_ns, meter);
        }
        if !self.video.takes(payload_type, ssrc, header.seq) {
            return;
        }
        let feedback = self.feedback.as_mut();
        if feedback.is_none_or(|feedback| feedback.picture(packet, (ssrc, header.seq), now_ns)) {
            self.picture(packet, false, now_ns, stats, meter);
        }
    }

    /// A picture's packet was sent again.
    fn repair(&mut self, packet: &[u8], now_ns: u64, stats: &mut ReaderStats, meter: &mut EndpointMeter) {
        let Some(plain) = self.session.decrypt(packet) else {
            stats.corrupt += 1;
            return;
        };
        let repaired = self.feedback.as_mut().and_then(|feedback| feedback.repair(&plain, now_ns));
        if let Some(packet) = repaired {
            self.picture(&packet, true, now_ns, stats, meter);
        }
    }

    /// A picture's packet, whose turn it is.
    fn picture(
        &mut self,
        packet: &[u8],
        is_plain: bool,
        now_ns: u64,
        stats: &mut ReaderStats,
        meter: &mut EndpointMeter,
    ) {
        let Some(header) = RtpHeader::parse(packet) else { return };
        if self.unit != Some(header.timestamp) {
            (self.unit, self.look) = (Some(header.timestamp), LOOK);
        }
        if self.look == 0 && !stats.verifies() {
            return stats.video_packet(packet.get(..header.payload).unwrap_or(packet), now_ns, meter);
        }
        if is_plain {
            stats.video_packet(packet, now_ns, meter);
        } else if let Some(plain) = self.session.decrypt(packet) {
            stats.video_packet(&plain, now_ns, meter);
        } else {
            stats.corrupt += 1;
            return;
        }
        self.look = if stats.has_stamp() { 0 } else { self.look.saturating_sub(1) };
    }

    fn note_reports(&mut self, reports: &[u8], now_ns: u64) {
        for item in rtcp::parse(reports) {
            if let RtcpItem::SenderReport { info, .. } = item {
                let tracks = [&mut self.video, &mut self.audio].into_iter();
                for track in tracks.filter(|track| track.ssrc == Some(info.ssrc)) {
                    track.heard = Some(((info.ntp.0 >> 16) as u32, now_ns));
                }
            }
        }
    }

    /// After datagrams, and again in some milliseconds where it returns true: takes what has waited for its turn, and says what is
    /// due.
    pub fn catch_up(&mut self, now_ns: u64, stats: &mut ReaderStats, meter: &mut EndpointMeter) -> bool {
        while let Some((is_plain, packet)) = self.feedback.as_mut().and_then(|feedback| feedback.next(now_ns)) {
            self.picture(&packet, is_plain, now_ns, stats, meter);
        }
        let Some(feedback) = &mut self.feedback else { return false };
        for said in feedback.due(now_ns) {
            // As for reports.
            let _ = self.session.send_reports(&said);
        }
        stats.repaired = feedback.repaired;
        feedback.is_waiting()
    }

    /// About once a second: reports what arrived. False when nobody is there any more.
    pub fn maintain(&mut self, now_ns: u64) -> bool {
        let blocks = [self.video.report(now_ns), self.audio.report(now_ns)];
        let blocks: Vec<ReportBlock> = blocks.into_iter().flatten().collect();
        let mut out = Vec::with_capacity(128);
        rtcp::write_receiver_report(&mut out, self.ssrc, &blocks, CNAME);
        // What ICMP says of a server that is gone is believed when it does not answer checks either.
        let _ = self.session.send_reports(&out);
        self.session.maintain(now_ns)
    }
}

impl WhepTrack {
    /// Whether a packet is of this track. It has one source, the first: what others send under the same type is no stream of
    /// ours.
    fn takes(&mut self, payload_type: u8, ssrc: u32, seq: u16) -> bool {
        if self.ssrc.is_none() && self.types.contains(&payload_type) {
            (self.ssrc, self.first) = (Some(ssrc), u32::from(seq));
        }
        let is_own = self.ssrc == Some(ssrc);
        if is_own {
            self.arrived.note_u16(seq);
        }
        is_own
    }

    /// What has arrived since the last report (RFC 3550 section 6.4.1 and appendix A.3).
    fn report(&mut self, now_ns: u64) -> Option<ReportBlock> {
        let (ssrc, highest_sequence) = (self.ssrc?, self.arrived.highest()?);
        let expected = highest_sequence.wrapping_sub(self.first).wrapping_add(1);
        let lost = self.arrived.missing as u32;
        let (expected_before, lost_before) = std::mem::replace(&mut self.told, (expected, lost));
        let new = expected.wrapping_sub(expected_before).max(1);
        let fraction = u64::from(lost.saturating_sub(lost_before)) * 256 / u64::from(new);
        let (last_report, delay) = self.heard.map_or((0, 0), |(middle, at_ns)| {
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
    fn reports_say_what_is_missing_since_the_last() {
        let mut track = WhepTrack { types: vec![96], ..WhepTrack::default() };
        assert!(track.takes(96, 7, 65_530) && !track.takes(96, 8, 1) && track.takes(96, 7, 65_531));
        track.heard = Some((9, 1_000_000_000));
        let mut note = |from: u32, to: u32, hole: u32| {
            for seq in (from..to).filter(|seq| *seq != hole) {
                track.takes(96, 7, seq as u16);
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
