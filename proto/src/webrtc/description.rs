//! Parses the remote peer's offer or answer (RFC 8829, with the syntax of RFC 8866).
//!
//! All media must share one transport (BUNDLE, RFC 9143, and RTCP multiplexing, RFC 8834). A description that does not
//! allow this, or that lacks a fingerprint or ICE credentials, is rejected with a human-readable error.

use core::net::IpAddr;

use sdp_types::{Attribute, Media, Session};

/// Maximum size of a description. A browser's offer with all codecs for four tracks is 20 KB.
pub const DESCRIPTION_BYTES_MAX: usize = 64 << 10;

/// Maximum number of media sections.
pub const SECTIONS_MAX: usize = 32;

/// Maximum payload types, header extensions or layers kept per section. A browser offers 50 video payload types.
const LIST_MAX: usize = 128;

/// Maximum length of a codec's parameters, and maximum number of its feedback types. Browsers use 120 and six.
const PARAMETER_BYTES_MAX: usize = 512;
const FEEDBACK_MAX: usize = 16;

/// Maximum number of candidate addresses to keep. A dual-stack browser with ten addresses lists 20 in each section.
pub(super) const CANDIDATES_MAX: usize = 32;

/// Maximum length of ICE username fragments and passwords (RFC 8839 section 5.4).
pub(super) const UFRAG_MAX: usize = 256;

/// A parsed remote session description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteDescription {
    /// The transport shared by all sections.
    pub transport: TransportParams,
    /// All media sections in order, including rejected ones.
    pub sections: Vec<MediaSection>,
}

/// The peer's ICE and DTLS parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransportParams {
    /// The credentials for connectivity checks.
    pub credentials: IceCredentials,
    /// Whether the peer is ICE lite, so it only responds to connectivity checks (RFC 8445 section 2.5).
    pub is_lite: bool,
    /// The fingerprint of the peer's DTLS certificate.
    pub fingerprint: Fingerprint,
    /// The peer's DTLS role.
    pub setup: DtlsSetup,
    /// The distinct IP addresses of the peer's UDP candidates. Host names (`….local`) are skipped.
    pub addresses: Vec<IpAddr>,
}

/// An ICE username fragment and password (RFC 8839 section 5.4).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IceCredentials {
    /// The username fragment.
    pub ufrag: String,
    /// The password.
    pub password: String,
}

/// A certificate fingerprint (RFC 8122 section 5). Only SHA-256 is supported, which all browsers use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(pub [u8; 32]);

/// The `a=setup` attribute, which determines the DTLS role (RFC 8842 section 5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DtlsSetup {
    /// The endpoint initiates the handshake.
    Active,
    /// The endpoint waits for its peer to initiate the handshake.
    Passive,
    /// The answerer chooses the role.
    Either,
}

/// One media section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MediaSection {
    /// The media id (RFC 9143 section 8.5).
    pub mid: String,
    /// The media type.
    pub kind: SectionKind,
    /// Whether the section is rejected: it has port 0 and is not bundle-only.
    pub is_refused: bool,
    /// Whether the peer sends media.
    pub sends: bool,
    /// Whether the peer receives media.
    pub receives: bool,
    /// Codecs in order of preference.
    pub payloads: Vec<PayloadParams>,
    /// RTP header extensions and their ids (RFC 8285).
    pub extensions: Vec<ExtMap>,
    /// RIDs of the simulcast layers that the peer sends (RFC 8853), in order of preference.
    pub layers: Vec<String>,
    /// The declared SSRCs, in order (RFC 5576).
    pub sources: Vec<u32>,
    /// Pairs of a media SSRC and its retransmission SSRC (RFC 4588 section 8.6).
    pub repeats: Vec<(u32, u32)>,
}

/// The media type of a section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SectionKind {
    /// An `m=audio` section.
    Audio,
    /// An `m=video` section.
    Video,
    /// Data channels (RFC 8841).
    Data,
    /// Any other type. These sections are rejected.
    Other,
}

/// A payload type and its codec parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PayloadParams {
    /// The payload type, below 128.
    pub payload_type: u8,
    /// The encoding name from `rtpmap`, such as `H264`, `opus` or `rtx`.
    pub encoding: String,
    /// The clock rate in Hz.
    pub clock_rate: u32,
    /// The number of audio channels, 1 by default.
    pub channels: u8,
    /// The raw format parameters, or an empty string.
    pub fmtp: String,
    /// The supported RTCP feedback types (RFC 4585 section 4.2), such as `nack`, `nack pli` or `transport-cc`.
    pub feedback: Vec<String>,
}

impl PayloadParams {
    /// Returns the value of a format parameter. Names are case-insensitive.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.fmtp.split(';').find_map(|part| {
            let (key, value) = part.split_once('=')?;
            key.trim().eq_ignore_ascii_case(name).then_some(value.trim())
        })
    }

    /// Returns the associated payload type if this is an RTX format (RFC 4588 section 8.1).
    pub fn repeats(&self) -> Option<u8> {
        let is_rtx = self.encoding.eq_ignore_ascii_case("rtx");
        is_rtx.then(|| self.parameter("apt")?.parse().ok()).flatten()
    }

    /// Whether this RTCP feedback type is supported.
    pub fn has_feedback(&self, wanted: &str) -> bool {
        self.feedback.iter().any(|known| known.eq_ignore_ascii_case(wanted))
    }
}

/// An RTP header extension mapping (`a=extmap`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtMap {
    /// The id used in packets: 1 to 14 in the one-byte form (RFC 8285 section 4.2).
    pub id: u8,
    /// The URI that identifies the extension.
    pub uri: String,
}

/// The reason a description was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DescriptionError {
    /// The description exceeds [`DESCRIPTION_BYTES_MAX`].
    #[error("the SDP is larger than {} KB", DESCRIPTION_BYTES_MAX >> 10)]
    TooLarge,
    /// The description is not valid SDP.
    #[error("the SDP is malformed: {0}")]
    Syntax(String),
    /// There are no media sections, or too many.
    #[error("the SDP has {0} media sections; from 1 to {SECTIONS_MAX} are supported")]
    Sections(usize),
    /// The ICE credentials are missing.
    #[error("the SDP has no ICE credentials (a=ice-ufrag, a=ice-pwd)")]
    NoIce,
    /// The fingerprint is missing or does not use SHA-256.
    #[error("the SDP has no SHA-256 certificate fingerprint (a=fingerprint)")]
    NoFingerprint,
    /// More than one transport would be needed.
    #[error("section {0} is not bundled with the first one (a=group:BUNDLE)")]
    NotBundled(String),
    /// RTCP would need a separate port.
    #[error("section {0} does not multiplex RTCP (a=rtcp-mux is missing)")]
    NoMux(String),
}

/// Parses and validates a description.
pub fn parse(sdp: &[u8]) -> Result<RemoteDescription, DescriptionError> {
    if sdp.len() > DESCRIPTION_BYTES_MAX {
        return Err(DescriptionError::TooLarge);
    }
    let session = Session::parse(sdp).map_err(|error| DescriptionError::Syntax(error.to_string()))?;
    if !(1..=SECTIONS_MAX).contains(&session.medias.len()) {
        return Err(DescriptionError::Sections(session.medias.len()));
    }
    let sections: Vec<MediaSection> = session.medias.iter().enumerate().map(section).collect();
    check_bundle(&session, &sections)?;
    Ok(RemoteDescription { transport: transport(&session)?, sections })
}

/// Checks that all accepted sections share one transport. Only the tagged section must have the transport attributes.
/// Bundle-only sections may omit them (RFC 9143 section 7.1.3), as in the example of RFC 9725 section 4.2.
fn check_bundle(session: &Session, sections: &[MediaSection]) -> Result<(), DescriptionError> {
    let group = values(&session.attributes, "group").find_map(|group| group.strip_prefix("BUNDLE"));
    let bundled: Vec<&str> = group.unwrap_or_default().split_ascii_whitespace().collect();
    let wanted = || sections.iter().zip(&session.medias).filter(|(section, _)| !section.is_refused);
    let mut others = wanted().filter(|(section, _)| !bundled.contains(&section.mid.as_str()));
    if let Some((section, _)) = others.next().filter(|_| wanted().count() > 1) {
        return Err(DescriptionError::NotBundled(section.mid.clone()));
    }
    let tagged = bundled.iter().find_map(|mid| wanted().find(|(section, _)| section.mid == *mid));
    let lacks_mux = |(section, media): &(&MediaSection, &Media)| {
        section.kind != SectionKind::Data && !has(&media.attributes, "rtcp-mux")
    };
    let apart = tagged.or_else(|| wanted().next()).filter(lacks_mux);
    apart.map_or(Ok(()), |(section, _)| Err(DescriptionError::NoMux(section.mid.clone())))
}

/// Reads the transport parameters from the session or the first section that has them. With BUNDLE, all sections agree
/// (RFC 9143 section 7.1.3).
fn transport(session: &Session) -> Result<TransportParams, DescriptionError> {
    let places: Vec<&[Attribute]> = core::iter::once(&session.attributes)
        .chain(session.medias.iter().map(|media| &media.attributes))
        .map(Vec::as_slice)
        .collect();
    let find = |name| places.iter().find_map(|attributes| values(attributes, name).next());
    let name = |value: &&str| (1..=UFRAG_MAX).contains(&value.len());
    let (ufrag, password) = (find("ice-ufrag").filter(name), find("ice-pwd").filter(name));
    let (Some(ufrag), Some(password)) = (ufrag, password) else { return Err(DescriptionError::NoIce) };
    let fingerprint =
        places.iter().flat_map(|attributes| values(attributes, "fingerprint")).find_map(Fingerprint::parse);
    let setup = match find("setup") {
        Some("active") => DtlsSetup::Active,
        Some("passive") => DtlsSetup::Passive,
        _ => DtlsSetup::Either,
    };
    Ok(TransportParams {
        credentials: IceCredentials { ufrag: ufrag.to_owned(), password: password.to_owned() },
        is_lite: has(&session.attributes, "ice-lite"),
        fingerprint: fingerprint.ok_or(DescriptionError::NoFingerprint)?,
        setup,
        addresses: addresses(&places),
    })
}

fn addresses(places: &[&[Attribute]]) -> Vec<IpAddr> {
    let mut addresses: Vec<IpAddr> = Vec::new();
    for ip in places.iter().flat_map(|attributes| values(attributes, "candidate")).filter_map(candidate_address) {
        if addresses.len() < CANDIDATES_MAX && !addresses.contains(&ip) {
            addresses.push(ip);
        }
    }
    addresses
}

/// Returns the IP address of a UDP candidate, or `None` for TCP and host names (RFC 8839 section 5.1).
pub(super) fn candidate_address(value: &str) -> Option<IpAddr> {
    let mut words = value.split_ascii_whitespace().skip(2);
    let is_udp = words.next()?.eq_ignore_ascii_case("udp");
    words.nth(1)?.parse().ok().filter(|_| is_udp)
}

impl Fingerprint {
    /// `sha-256 AB:CD:…` (RFC 8122 section 5).
    fn parse(value: &str) -> Option<Self> {
        let (hash, digits) = value.split_once(' ')?;
        let mut bytes = [0; 32];
        let mut pairs = digits.trim().split(':');
        for byte in &mut bytes {
            *byte = u8::from_str_radix(pairs.next().filter(|pair| pair.len() == 2)?, 16).ok()?;
        }
        (hash.eq_ignore_ascii_case("sha-256") && pairs.next().is_none()).then_some(Self(bytes))
    }
}

impl core::fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("sha-256 ")?;
        for (at, byte) in self.0.iter().enumerate() {
            let colon = if at == 0 { "" } else { ":" };
            write!(f, "{colon}{byte:02X}")?;
        }
        Ok(())
    }
}

fn section((number, media): (usize, &Media)) -> MediaSection {
    let attributes = &media.attributes;
    let kind = match media.media.as_str() {
        "audio" => SectionKind::Audio,
        "video" => SectionKind::Video,
        "application" if media.proto.ends_with("DTLS/SCTP") => SectionKind::Data,
        _ => SectionKind::Other,
    };
    let (sends, receives) = match direction(attributes) {
        "sendonly" => (true, false),
        "recvonly" => (false, true),
        "inactive" => (false, false),
        _ => (true, true),
    };
    let mid = values(attributes, "mid").next().map_or_else(|| number.to_string(), str::to_owned);
    let numbers =
        |value: &str| value.split_ascii_whitespace().filter_map(|word| word.parse().ok()).collect::<Vec<u32>>();
    let mut sources: Vec<u32> =
        values(attributes, "ssrc").filter_map(|value| numbers(value).first().copied()).collect();
    sources.dedup();
    sources.truncate(LIST_MAX);
    let repeats = values(attributes, "ssrc-group").filter_map(|value| match numbers(value.strip_prefix("FID")?)[..] {
        [media, repeat] => Some((media, repeat)),
        _ => None,
    });
    MediaSection {
        mid,
        kind,
        is_refused: media.port == 0 && !has(attributes, "bundle-only"),
        sends,
        receives,
        payloads: if kind == SectionKind::Data { Vec::new() } else { payloads(media) },
        extensions: values(attributes, "extmap").filter_map(extension).take(LIST_MAX).collect(),
        layers: values(attributes, "rid").filter_map(layer).take(LIST_MAX).collect(),
        sources,
        repeats: repeats.take(LIST_MAX).collect(),
    }
}

fn direction(attributes: &[Attribute]) -> &str {
    let names = ["sendonly", "recvonly", "inactive", "sendrecv"];
    attributes
        .iter()
        .map(|attribute| attribute.attribute.as_str())
        .find(|name| names.contains(name))
        .unwrap_or_default()
}

/// `a=rid:<name> send` (RFC 8851 section 4).
fn layer(value: &str) -> Option<String> {
    let mut words = value.split_ascii_whitespace();
    let name = words.next()?;
    (words.next() == Some("send")).then(|| name.to_owned())
}

/// `a=extmap:<id>[/<direction>] <uri>` (RFC 8285 section 5).
fn extension(value: &str) -> Option<ExtMap> {
    let (id, rest) = value.split_once(' ')?;
    let id = id.split('/').next()?.parse().ok().filter(|id| *id > 0)?;
    Some(ExtMap { id, uri: rest.split_ascii_whitespace().next()?.to_owned() })
}

fn payloads(media: &Media) -> Vec<PayloadParams> {
    let mut types: Vec<u8> = Vec::new();
    for number in media.fmt.split_ascii_whitespace().filter_map(|word| word.parse().ok()) {
        if number < 128 && !types.contains(&number) {
            types.push(number);
        }
    }
    types.into_iter().filter_map(|number| payload(media, number)).collect()
}

fn payload(media: &Media, payload_type: u8) -> Option<PayloadParams> {
    let of = |name| {
        values(&media.attributes, name).filter_map(move |value| {
            let (number, rest) = value.split_once(' ')?;
            (number == "*" || number.parse() == Ok(payload_type)).then_some(rest.trim())
        })
    };
    let map = of("rtpmap").next().or(match payload_type {
        0 => Some("PCMU/8000"),
        8 => Some("PCMA/8000"),
        9 => Some("G722/8000"),
        _ => None,
    })?;
    let mut parts = map.split('/');
    Some(PayloadParams {
        payload_type,
        encoding: parts.next()?.to_owned(),
        clock_rate: parts.next()?.parse().ok()?,
        channels: parts.next().and_then(|channels| channels.parse().ok()).unwrap_or(1),
        fmtp: of("fmtp").find(|fmtp| fmtp.len() <= PARAMETER_BYTES_MAX).unwrap_or_default().to_owned(),
        feedback: of("rtcp-fb")
            .filter(|words| words.len() <= PARAMETER_BYTES_MAX)
            .map(str::to_owned)
            .take(FEEDBACK_MAX)
            .collect(),
    })
}

fn values<'a>(attributes: &'a [Attribute], name: &'static str) -> impl Iterator<Item = &'a str> {
    let named = attributes.iter().filter(move |attribute| attribute.attribute == name);
    named.filter_map(|attribute| attribute.value.as_deref()).map(str::trim)
}

fn has(attributes: &[Attribute], name: &str) -> bool {
    attributes.iter().any(|attribute| attribute.attribute == name)
}

#[cfg(test)]
#[path = "description_tests.rs"]
pub(super) mod tests;
