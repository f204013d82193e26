//! A WHIP publisher.

use std::io;
use std::time::SystemTime;

use weft_proto::rtp::rtcp::{self, RtcpItem, SenderInfo};
use weft_proto::time::{NtpTime, WallClock};

use super::super::ProbeError;
use super::super::clock::now_ns;
use super::super::h264::Unit;
use super::super::rtp::{Packer, PacketBuf};
use super::super::sink::{SilentAudio, Sink, StreamParams};
use super::super::url::Url;
use super::offer::{AUDIO_TYPE, Direction, VIDEO_TYPE};
use super::retransmit::RetransmitBuffer;
use super::session::{self, Session, SessionEvent};
use super::{OPUS_SAMPLES, OPUS_SILENCE};

/// The packet size that browsers use. It fits the minimum IPv6 MTU including DTLS and TURN overhead.
const PACKET_MAX: usize = 1_200;
const DATAGRAM_MAX: usize = 2_048;

/// A publisher's session.
pub struct WhipSink {
    session: Session,
    video: WhipTrack,
    audio: Option<WhipTrack>,
    wants_key: bool,
}

struct WhipTrack {
    packer: Packer,
    packets: PacketBuf,
    history: RetransmitBuffer,
    last_pts: u64,
}

/// Starts publishing to `url` over WHIP.
pub fn record(url: &Url, offer: StreamParams<'_>) -> Result<WhipSink, ProbeError> {
    let ssrc: u32 = rand::random::<u32>() & !1;
    let audio = offer.audio.then_some(ssrc | 1);
    let (session, answered, _) = session::open(url, Direction::Send { video: ssrc, audio })?;
    // An answer reuses the offer's payload types (RFC 8829 section 5.3.1) and rejects unwanted sections.
    let takes = |payload_type: u8| {
        let mut sections = answered.description.sections.iter().filter(|section| !section.is_refused);
        sections.any(|section| section.payloads.iter().any(|payload| payload.payload_type == payload_type))
    };
    if !takes(VIDEO_TYPE) {
        let what = "the server does not accept H.264".into();
        return Err(ProbeError::Session { peer: session.peer(), what });
    }
    let track = |payload_type, ssrc| WhipTrack {
        packer: Packer::new(payload_type, ssrc, 1_000).with_packets_of(PACKET_MAX),
        packets: PacketBuf::new(None),
        history: RetransmitBuffer::new(),
        last_pts: 0,
    };
    let audio = audio.filter(|_| takes(AUDIO_TYPE)).map(|ssrc| track(AUDIO_TYPE, ssrc));
    Ok(WhipSink { session, video: track(VIDEO_TYPE, ssrc), audio, wants_key: false })
}

impl WhipTrack {
    fn send(&mut self, session: &mut Session) -> io::Result<()> {
        for packet in self.packets.packets() {
            let encrypted = session.encrypt(packet)?;
            session.send(&encrypted)?;
            self.history.push(u16::from_be_bytes([packet[2], packet[3]]), encrypted);
        }
        self.packets.clear();
        Ok(())
    }

    fn report(&self, wall: WallClock, out: &mut Vec<u8>) {
        let (ssrc, packets, octets) = self.packer.counts();
        let info =
            SenderInfo { ssrc, ntp: NtpTime::from_wall(wall), rtp_timestamp: self.last_pts as u32, packets, octets };
        rtcp::write_sender_report(out, &info, &[], "weft-chaos");
    }
}

impl Sink for WhipSink {
    fn video(&mut self, unit: &Unit<'_>, pts: u64) -> io::Result<()> {
        self.poll_input(now_ns())?;
        self.video.last_pts = pts;
        self.video.packer.video(unit.nals(), pts as u32, &mut self.video.packets);
        self.video.send(&mut self.session)
    }

    fn audio(&mut self, frame: &[u8], pts: u64) -> io::Result<()> {
        let Some(track) = &mut self.audio else { return Ok(()) };
        track.last_pts = pts;
        track.packer.frame(frame, pts as u32, &mut track.packets);
        track.send(&mut self.session)
    }

    fn maintain(&mut self, now_ns: u64) -> io::Result<()> {
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let wall = WallClock::from_unix_micros(wall.as_micros() as i64);
        let mut reports = Vec::new();
        for track in std::iter::once(&self.video).chain(&self.audio) {
            track.report(wall, &mut reports);
        }
        self.session.send_reports(&reports)?;
        self.poll_input(now_ns)?;
        if self.session.maintain(now_ns) { Ok(()) } else { Err(io::ErrorKind::TimedOut.into()) }
    }

    fn silence(&self) -> SilentAudio {
        SilentAudio { frame: &OPUS_SILENCE, samples: OPUS_SAMPLES }
    }

    fn wants_key(&mut self) -> bool {
        std::mem::take(&mut self.wants_key)
    }
}

impl WhipSink {
    /// Processes pending datagrams from the server: ICE checks, NACKs and keyframe requests.
    fn poll_input(&mut self, now_ns: u64) -> io::Result<()> {
        let mut buffer = [0; DATAGRAM_MAX];
        while let Some(length) = self.session.try_receive(&mut buffer)? {
            match self.session.handle_input(&buffer[..length], now_ns) {
                SessionEvent::Reports(reports) => self.feedback(&reports)?,
                SessionEvent::End => return Err(io::ErrorKind::ConnectionAborted.into()),
                SessionEvent::Media | SessionEvent::Done => {}
            }
        }
        Ok(())
    }

    fn feedback(&mut self, reports: &[u8]) -> io::Result<()> {
        let video = self.video.packer.counts().0;
        for item in rtcp::parse(reports) {
            match item {
                RtcpItem::PictureLoss { .. } | RtcpItem::FullIntraRequest { .. } => self.wants_key = true,
                RtcpItem::Nack { media, lost } => {
                    let track = if media == video { Some(&self.video) } else { self.audio.as_ref() };
                    let retransmissions =
                        track.into_iter().flat_map(|track| lost.iter().filter_map(|seq| track.history.get(seq)));
                    for packet in retransmissions {
                        self.session.send(packet)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
