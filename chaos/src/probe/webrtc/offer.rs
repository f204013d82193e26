//! Writes our SDP offer and parses the server's answer.

use std::net::{IpAddr, SocketAddr};

use weft_proto::rtp::extension::TRANSPORT_SEQUENCE;
use weft_proto::webrtc::answer::{Candidate, LocalDescription, LocalMedia, LocalSection, SsrcAttributes};
use weft_proto::webrtc::description::{
    self, DtlsSetup, ExtMap, Fingerprint, IceCredentials, MediaSection, PayloadParams, RemoteDescription, SectionKind,
};

use super::feedback::FeedbackParams;

/// Payload type of H.264 in our offers.
pub(super) const VIDEO_TYPE: u8 = 96;
/// Payload type of Opus in our offers.
pub(super) const AUDIO_TYPE: u8 = 111;

/// Payload type of RTX for H.264 in our offers.
pub(super) const REPAIR_TYPE: u8 = 97;
/// Id of the transport-wide sequence number extension.
pub(super) const TRANSPORT_ID: u8 = 3;

/// The RTCP feedback that a reader sends. Only applies to WebRTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RtcpMode {
    /// Send receiver reports, transport-wide feedback and NACKs, as browsers do.
    #[default]
    Browser,
    /// Send receiver reports only.
    Plain,
}

/// The direction of the media.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// Receive H.264 and, if available, Opus, with this feedback mode.
    Receive(RtcpMode),
    /// Send H.264 and optionally Opus.
    Send {
        /// The video SSRC.
        video: u32,
        /// The audio SSRC.
        audio: Option<u32>,
    },
}

/// Writes the offer. As in a browser's, the server may choose the DTLS roles.
pub(super) fn write(
    direction: Direction,
    credentials: &IceCredentials,
    fingerprint: Fingerprint,
    local: SocketAddr,
) -> String {
    let (sends, video, audio) = match direction {
        Direction::Receive(_) => (false, None, Some(None)),
        Direction::Send { video, audio } => (true, Some(video), audio.map(Some)),
    };
    let sends_feedback = direction == Direction::Receive(RtcpMode::Browser);
    let section = |mid: &str, kind, payloads, ssrc: Option<u32>| {
        let source =
            ssrc.map(|ssrc| SsrcAttributes { ssrc, repeat: None, cname: "weft-chaos".into(), track: mid.into() });
        let extensions = if sends_feedback { vec![transport_sequence()] } else { Vec::new() };
        let media = LocalMedia { sends, receives: !sends, payloads, extensions, source, ..LocalMedia::default() };
        LocalSection { mid: mid.into(), kind, media: Some(media), offered: None }
    };
    let video_payloads = if sends_feedback { vec![with_transport_cc(h264()), h264_rtx()] } else { vec![h264()] };
    let mut sections = vec![section("video", SectionKind::Video, video_payloads, video)];
    // Some servers reject clients that do not offer G.711, which every browser supports (RFC 7874 section 3).
    let audio_payloads = match (sends, sends_feedback) {
        (true, _) => vec![opus()],
        (false, true) => vec![with_transport_cc(opus()), pcmu()],
        (false, false) => vec![opus(), pcmu()],
    };
    sections.extend(audio.map(|ssrc| section("audio", SectionKind::Audio, audio_payloads, ssrc)));
    let written = LocalDescription {
        session: u64::from(rand::random::<u32>()),
        credentials,
        is_lite: false,
        fingerprint,
        setup: DtlsSetup::Either,
        candidates: &[Candidate::udp(local)],
        sections: &sections,
    };
    written.to_string()
}

fn h264() -> PayloadParams {
    PayloadParams {
        payload_type: VIDEO_TYPE,
        encoding: "H264".into(),
        clock_rate: 90_000,
        channels: 1,
        fmtp: "level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=42e01f".into(),
        feedback: vec!["nack".into(), "nack pli".into(), "ccm fir".into()],
    }
}

fn h264_rtx() -> PayloadParams {
    PayloadParams {
        payload_type: REPAIR_TYPE,
        encoding: "rtx".into(),
        clock_rate: 90_000,
        channels: 1,
        fmtp: format!("apt={VIDEO_TYPE}"),
        feedback: Vec::new(),
    }
}

/// Adds transport-wide congestion control feedback to a payload type.
fn with_transport_cc(mut payload: PayloadParams) -> PayloadParams {
    payload.feedback.push("transport-cc".into());
    payload
}

fn transport_sequence() -> ExtMap {
    ExtMap { id: TRANSPORT_ID, uri: TRANSPORT_SEQUENCE.into() }
}

fn opus() -> PayloadParams {
    PayloadParams {
        payload_type: AUDIO_TYPE,
        encoding: "opus".into(),
        clock_rate: 48_000,
        channels: 2,
        fmtp: "minptime=10;useinbandfec=1".into(),
        feedback: Vec::new(),
    }
}

fn pcmu() -> PayloadParams {
    PayloadParams {
        payload_type: 0,
        encoding: "PCMU".into(),
        clock_rate: 8_000,
        channels: 1,
        fmtp: String::new(),
        feedback: Vec::new(),
    }
}

/// The server's answer.
#[derive(Debug)]
pub(super) struct SdpAnswer {
    /// The parsed session description.
    pub(super) description: RemoteDescription,
    /// The server's UDP candidates, most promising first.
    pub(super) candidates: Vec<SocketAddr>,
}

/// Parses an answer. `peer` is the server's HTTP address; candidates with the same IP address are tried first.
pub(super) fn read(sdp: &[u8], peer: IpAddr) -> Result<SdpAnswer, String> {
    let description = description::parse(sdp).map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(sdp);
    let lines = text.lines().filter_map(|line| line.trim().strip_prefix("a=candidate:"));
    let mut candidates: Vec<SocketAddr> =
        lines.filter_map(candidate).filter(|address| address.is_ipv4() == peer.is_ipv4()).collect();
    candidates.sort_by_key(|address| address.ip() != peer);
    let mut known = std::collections::HashSet::new();
    candidates.retain(|address| known.insert(*address));
    if candidates.is_empty() {
        return Err("the SDP answer has no reachable UDP candidate".into());
    }
    Ok(SdpAnswer { description, candidates })
}

/// Parses a candidate such as `1 1 udp 2130706431 192.0.2.1 8189 typ host` (RFC 8839 section 5.1).
fn candidate(value: &str) -> Option<SocketAddr> {
    let mut words = value.split_ascii_whitespace().skip(1);
    let (component, transport) = (words.next()?, words.next()?);
    let (ip, port) = (words.nth(1)?.parse().ok()?, words.next()?.parse().ok()?);
    (component == "1" && transport.eq_ignore_ascii_case("udp")).then(|| SocketAddr::new(ip, port))
}

impl SdpAnswer {
    /// Returns the payload types of `kind` that the server accepted, in order of preference.
    pub(super) fn types(&self, kind: SectionKind) -> Vec<u8> {
        let media = self.live(kind).flat_map(|section| &section.payloads).filter(|payload| payload.repeats().is_none());
        media.map(|payload| payload.payload_type).collect()
    }

    fn live(&self, kind: SectionKind) -> impl Iterator<Item = &MediaSection> {
        let sections = self.description.sections.iter();
        let sections = sections.filter(move |section| section.kind == kind && !section.is_refused);
        sections.filter(|section| section.sends || section.receives)
    }

    /// Returns the feedback mechanisms that the server negotiated.
    pub(super) fn feedback(&self) -> FeedbackParams {
        let all = || self.live(SectionKind::Video).chain(self.live(SectionKind::Audio));
        let transport_cc =
            all().flat_map(|section| &section.payloads).any(|payload| payload.has_feedback("transport-cc"));
        let number = all().flat_map(|section| &section.extensions).find(|one| one.uri == TRANSPORT_SEQUENCE);
        let video_payloads = || self.live(SectionKind::Video).flat_map(|section| &section.payloads);
        let repair = |payload: &PayloadParams| Some((payload.payload_type, payload.repeats()?));
        FeedbackParams {
            transport_sequence: number.map(|extension| extension.id).filter(|_| transport_cc),
            nack: video_payloads().any(|payload| payload.has_feedback("nack")),
            repair: video_payloads().find_map(repair),
        }
    }

    /// Whether we are the DTLS client.
    pub(super) fn is_client(&self) -> bool {
        self.description.transport.setup != DtlsSetup::Active
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::webrtc::ice::credentials;

    fn offer(direction: Direction) -> String {
        write(direction, &credentials(), Fingerprint([7; 32]), "192.0.2.9:5000".parse().unwrap())
    }

    #[test]
    fn offers_round_trip() {
        let read = description::parse(offer(Direction::Receive(RtcpMode::Plain)).as_bytes()).unwrap();
        assert_eq!(read.transport.fingerprint, Fingerprint([7; 32]));
        assert!(read.sections.len() == 2 && read.sections.iter().all(|section| section.receives && !section.sends));
        let read = description::parse(offer(Direction::Send { video: 5, audio: None }).as_bytes()).unwrap();
        assert_eq!((read.sections.len(), &read.sections[0].sources[..]), (1, &[5][..]));
        assert!(read.sections[0].sends && !read.sections[0].receives);
    }

    #[test]
    fn negotiates_feedback_params() {
        let here = "192.0.2.9".parse().unwrap();
        let answered = |rtcp| read(offer(Direction::Receive(rtcp)).as_bytes(), here).unwrap();
        let all = FeedbackParams {
            transport_sequence: Some(TRANSPORT_ID),
            nack: true,
            repair: Some((REPAIR_TYPE, VIDEO_TYPE)),
        };
        assert_eq!(answered(RtcpMode::Browser).feedback(), all);
        let plain = answered(RtcpMode::Plain);
        assert_eq!(plain.feedback(), FeedbackParams { nack: true, ..FeedbackParams::default() });
        assert_eq!(plain.types(SectionKind::Video), [VIDEO_TYPE]);
        let numbers_only = offer(Direction::Receive(RtcpMode::Browser)).replace("transport-cc", "x");
        assert_eq!(read(numbers_only.as_bytes(), here).unwrap().feedback().transport_sequence, None);
    }

    #[test]
    fn prefers_candidate_at_http_address() {
        let answer = offer(Direction::Receive(RtcpMode::Browser)).replace(
            "a=end-of-candidates",
            "a=candidate:2 1 udp 1 127.0.0.1 8189 typ host\r\na=candidate:2 2 udp 1 127.0.0.1 8189 typ host\r\n\
             a=candidate:3 1 tcp 1 127.0.0.1 8190 typ host tcptype passive\r\na=candidate:4 1 UDP 1 ::1 8189 typ host",
        );
        let answered = read(answer.as_bytes(), "127.0.0.1".parse().unwrap()).unwrap();
        let candidates: Vec<String> = answered.candidates.iter().map(SocketAddr::to_string).collect();
        assert_eq!(candidates, ["127.0.0.1:8189", "192.0.2.9:5000"]);
        assert_eq!((answered.types(SectionKind::Video), answered.types(SectionKind::Audio)), (vec![96], vec![111, 0]));
        assert!(answered.is_client());
        assert!(read(answer.as_bytes(), "::1".parse().unwrap()).is_ok());
        let none = answer.replace("a=candidate", "a=x");
        assert!(read(none.as_bytes(), "127.0.0.1".parse().unwrap()).is_err());
    }
}
