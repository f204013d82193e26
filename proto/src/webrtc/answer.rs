//! Writes local session descriptions, both answers and offers (RFC 8829 section 5).

use core::fmt::{self, Display, Formatter, Write};
use core::net::SocketAddr;

use super::description::{DtlsSetup, ExtMap, Fingerprint, IceCredentials, PayloadParams, SectionKind};

/// Maximum accepted data channel message size (RFC 8841 section 6). Browsers advertise the same value.
const MESSAGE_BYTES_MAX: u32 = 256 << 10;

/// A local session description. Its `Display` output is the SDP.
#[derive(Clone, Debug)]
pub struct LocalDescription<'a> {
    /// A unique session id below 2^63.
    pub session: u64,
    /// The local ICE credentials.
    pub credentials: &'a IceCredentials,
    /// Whether the local agent is ICE lite, so it only responds to connectivity checks.
    pub is_lite: bool,
    /// The fingerprint of the local certificate.
    pub fingerprint: Fingerprint,
    /// The local DTLS role.
    pub setup: DtlsSetup,
    /// The local candidates, in order of preference. They are listed in the first accepted section, whose transport all
    /// sections share. If it is inactive, they are repeated in the first active one, where pion and others expect them.
    pub candidates: &'a [Candidate],
    /// The media sections, in the order of the offer.
    pub sections: &'a [LocalSection],
}

/// A media section of a local description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalSection {
    /// The media id.
    pub mid: String,
    /// The media type.
    pub kind: SectionKind,
    /// The section's media parameters, or `None` if it is rejected.
    pub media: Option<LocalMedia>,
    /// The first offered codec. A rejected section must still list a codec (RFC 3264 section 6), and some clients
    /// (aiortc) check that they support it.
    pub offered: Option<PayloadParams>,
}

/// The media parameters of an accepted section.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocalMedia {
    /// Whether the local endpoint sends media.
    pub sends: bool,
    /// Whether the local endpoint receives media.
    pub receives: bool,
    /// Codecs in order of preference. Empty for data channels.
    pub payloads: Vec<PayloadParams>,
    /// RTP header extensions.
    pub extensions: Vec<ExtMap>,
    /// RIDs of the simulcast layers to receive.
    pub layers: Vec<String>,
    /// The source that the local endpoint sends.
    pub source: Option<SsrcAttributes>,
}

/// The SSRC attributes of a media source (RFC 5576).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SsrcAttributes {
    /// The media SSRC.
    pub ssrc: u32,
    /// The SSRC of its retransmission stream (RFC 4588).
    pub repeat: Option<u32>,
    /// The CNAME, shared by synchronized sources (RFC 3550 section 6.5.1). It is also the stream id (RFC 8830).
    pub cname: String,
    /// The track id.
    pub track: String,
}

/// An ICE candidate (RFC 8839 section 5.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The transport address.
    pub address: SocketAddr,
    /// Whether this is a passive TCP candidate (RFC 6544 section 4.5) rather than UDP.
    pub is_tcp: bool,
    /// The candidate type.
    pub origin: CandidateKind,
}

/// The type of an ICE candidate (RFC 8445 section 5.1.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CandidateKind {
    /// An address of this host.
    Host,
    /// A server-reflexive address learned through STUN. Contains the local base address.
    Reflexive(SocketAddr),
    /// An address on a TURN server. Contains this host's mapped address.
    Relayed(SocketAddr),
}

impl Candidate {
    /// Creates a UDP host candidate.
    pub const fn udp(address: SocketAddr) -> Self {
        Self { address, is_tcp: false, origin: CandidateKind::Host }
    }

    /// Creates a passive TCP host candidate.
    pub const fn tcp(address: SocketAddr) -> Self {
        Self { address, is_tcp: true, origin: CandidateKind::Host }
    }

    /// Creates a server-reflexive UDP candidate for the local address `base`.
    pub const fn reflexive(address: SocketAddr, base: SocketAddr) -> Self {
        Self { address, is_tcp: false, origin: CandidateKind::Reflexive(base) }
    }

    /// Creates a relayed UDP candidate. `mapped` is this host's address as seen by the TURN server.
    pub const fn relayed(address: SocketAddr, mapped: SocketAddr) -> Self {
        Self { address, is_tcp: false, origin: CandidateKind::Relayed(mapped) }
    }

    /// Returns the candidate type as written in SDP.
    pub const fn kind(&self) -> &'static str {
        match self.origin {
            CandidateKind::Host => "host",
            CandidateKind::Reflexive(_) => "srflx",
            CandidateKind::Relayed(_) => "relay",
        }
    }

    /// Returns the priority (RFC 8445 section 5.1.2). From highest to lowest: UDP host, server-reflexive, TCP and
    /// relayed. The position in the list breaks ties.
    fn priority(&self, index: usize) -> u32 {
        let kind: u32 = match (self.is_tcp, self.origin) {
            (_, CandidateKind::Relayed(_)) => 0,
            (true, _) => 90,
            (false, CandidateKind::Host) => 126,
            (false, CandidateKind::Reflexive(_)) => 100,
        };
        let index = u16::MAX - u16::try_from(index).unwrap_or(u16::MAX);
        kind << 24 | u32::from(index) << 8 | 255
    }

    /// Formats the value of the `a=candidate` attribute for the candidate at this position in the list.
    pub fn to_attribute(&self, index: usize) -> String {
        let (ip, port) = (self.address.ip().to_canonical(), self.address.port());
        let transport = if self.is_tcp { "tcp" } else { "udp" };
        let (kind, priority) = (self.kind(), self.priority(index));
        let mut text = format!("{} 1 {transport} {priority} {ip} {port} typ {kind}", index + 1);
        if let CandidateKind::Reflexive(related) | CandidateKind::Relayed(related) = self.origin {
            let _ = write!(text, " raddr {} rport {}", related.ip().to_canonical(), related.port());
        }
        if self.is_tcp {
            text.push_str(" tcptype passive");
        }
        text
    }
}

impl Display for LocalDescription<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "v=0\r\no=- {} 1 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\n", self.session)?;
        let wanted = || self.sections.iter().filter(|section| section.media.is_some());
        let names: Vec<&str> = wanted().map(|section| section.mid.as_str()).collect();
        write!(f, "a=group:BUNDLE {}\r\n", names.join(" "))?;
        if self.is_lite {
            f.write_str("a=ice-lite\r\n")?;
        }
        write!(f, "a=extmap-allow-mixed\r\na=msid-semantic: WMS *\r\n")?;
        for section in self.sections {
            let is_active = |section: &&LocalSection| {
                section.kind == SectionKind::Data
                    || section.media.as_ref().is_some_and(|media| media.sends || media.receives)
            };
            let mut firsts = [wanted().next(), wanted().find(is_active)].into_iter().flatten();
            self.section(f, section, firsts.any(|first| first.mid == section.mid))?;
        }
        Ok(())
    }
}

impl LocalDescription<'_> {
    fn section(&self, f: &mut Formatter<'_>, section: &LocalSection, is_first: bool) -> fmt::Result {
        let LocalSection { mid, kind, media, offered } = section;
        let (media_type, protocol) = match kind {
            SectionKind::Audio => ("audio", "UDP/TLS/RTP/SAVPF"),
            SectionKind::Video => ("video", "UDP/TLS/RTP/SAVPF"),
            SectionKind::Data | SectionKind::Other => ("application", "UDP/DTLS/SCTP"),
        };
        let is_media = matches!(kind, SectionKind::Audio | SectionKind::Video);
        let named = offered.iter().filter(|_| media.is_none() && is_media);
        let payloads = media.iter().flat_map(|media| &media.payloads).chain(named.clone());
        let formats: Vec<String> = payloads.map(|payload| payload.payload_type.to_string()).collect();
        let formats = match (formats.is_empty(), is_media) {
            (false, _) => formats.join(" "),
            (true, true) => "0".into(),
            (true, false) => "webrtc-datachannel".into(),
        };
        let port = if media.is_some() { 9 } else { 0 };
        write!(f, "m={media_type} {port} {protocol} {formats}\r\nc=IN IP4 0.0.0.0\r\na=mid:{mid}\r\n")?;
        let IceCredentials { ufrag, password } = self.credentials;
        let setup = match self.setup {
            DtlsSetup::Active => "active",
            DtlsSetup::Passive => "passive",
            DtlsSetup::Either => "actpass",
        };
        write!(f, "a=ice-ufrag:{ufrag}\r\na=ice-pwd:{password}\r\na=ice-options:trickle\r\n")?;
        write!(f, "a=fingerprint:{}\r\na=setup:{setup}\r\n", self.fingerprint)?;
        // Rejected sections need no transport attributes, but some clients (aiortc) expect them in every section.
        let Some(media) = media else {
            let mux = if is_media { "a=rtcp-mux\r\n" } else { "" };
            write!(f, "a=inactive\r\n{mux}")?;
            return named.into_iter().try_for_each(|payload| write_payload(f, payload));
        };
        match kind {
            SectionKind::Audio | SectionKind::Video => media.write(f)?,
            SectionKind::Data | SectionKind::Other => {
                write!(f, "a=sctp-port:5000\r\na=max-message-size:{MESSAGE_BYTES_MAX}\r\n")?;
            }
        }
        if is_first {
            for (index, candidate) in self.candidates.iter().enumerate() {
                write!(f, "a=candidate:{}\r\n", candidate.to_attribute(index))?;
            }
            f.write_str("a=end-of-candidates\r\n")?;
        }
        Ok(())
    }
}

impl LocalMedia {
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let direction = match (self.sends, self.receives) {
            (true, true) => "sendrecv",
            (true, false) => "sendonly",
            (false, true) => "recvonly",
            (false, false) => "inactive",
        };
        write!(f, "a={direction}\r\na=rtcp-mux\r\na=rtcp-rsize\r\n")?;
        for ExtMap { id, uri } in &self.extensions {
            write!(f, "a=extmap:{id} {uri}\r\n")?;
        }
        for payload in &self.payloads {
            write_payload(f, payload)?;
        }
        for layer in &self.layers {
            write!(f, "a=rid:{layer} recv\r\n")?;
        }
        if !self.layers.is_empty() {
            write!(f, "a=simulcast:recv {}\r\n", self.layers.join(";"))?;
        }
        let Some(SsrcAttributes { ssrc, repeat, cname, track }) = &self.source else { return Ok(()) };
        write!(f, "a=msid:{cname} {track}\r\n")?;
        if let Some(repeat) = repeat {
            write!(f, "a=ssrc-group:FID {ssrc} {repeat}\r\n")?;
        }
        for ssrc in [Some(*ssrc), *repeat].into_iter().flatten() {
            write!(f, "a=ssrc:{ssrc} cname:{cname}\r\n")?;
        }
        Ok(())
    }
}

fn write_payload(f: &mut Formatter<'_>, payload: &PayloadParams) -> fmt::Result {
    let PayloadParams { payload_type, encoding, clock_rate, channels, fmtp, feedback } = payload;
    write!(f, "a=rtpmap:{payload_type} {encoding}/{clock_rate}")?;
    if *channels > 1 {
        write!(f, "/{channels}")?;
    }
    f.write_str("\r\n")?;
    if !fmtp.is_empty() {
        write!(f, "a=fmtp:{payload_type} {fmtp}\r\n")?;
    }
    feedback.iter().try_for_each(|feedback| write!(f, "a=rtcp-fb:{payload_type} {feedback}\r\n"))
}

#[cfg(test)]
#[path = "answer_tests.rs"]
mod tests;
