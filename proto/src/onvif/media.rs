//! The media services: a camera's profiles, and the addresses of their streams.

use core::cmp::Reverse;

use quick_xml::escape::escape;

use super::{ReportedAddress, SoapRequest, XmlElement, shown};

/// The most profiles that are read: four for each channel of a large recorder.
const PROFILES_MAX: usize = 512;

/// One of the two media services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MediaVersion {
    /// Media.
    First,
    /// Media2.
    Second,
}

/// One stream that a camera offers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MediaProfile {
    /// Its identifier in requests.
    pub token: String,
    /// Its name.
    pub name: String,
    /// Whether it names a video encoder.
    pub has_video: bool,
    /// Whether it can pan, tilt or zoom.
    pub has_ptz: bool,
    /// The tokens of its lens or channel, and of the configuration of that. Events name either.
    source_tokens: [String; 2],
    encoding: String,
    width: u64,
    height: u64,
}

impl MediaVersion {
    pub(super) const fn namespace(self) -> &'static str {
        match self {
            Self::First => "http://www.onvif.org/ver10/media/wsdl",
            Self::Second => "http://www.onvif.org/ver20/media/wsdl",
        }
    }

    /// Asks for all profiles.
    pub fn get_profiles(self) -> SoapRequest {
        let content = if self == Self::Second { "<m:Type>All</m:Type>" } else { "" };
        SoapRequest::new(self.namespace(), "GetProfiles", content)
    }

    /// Asks for the RTSP URL of a profile.
    pub fn get_stream(self, profile: &MediaProfile) -> SoapRequest {
        let setup = match self {
            Self::First => {
                "<m:StreamSetup><tt:Stream>RTP-Unicast</tt:Stream>\
                 <tt:Transport><tt:Protocol>RTSP</tt:Protocol></tt:Transport></m:StreamSetup>"
            }
            Self::Second => "<m:Protocol>RTSP</m:Protocol>",
        };
        SoapRequest::new(self.namespace(), "GetStreamUri", &format!("{setup}{}", profile.element()))
    }
}

/// Reads the profiles of either service, in the camera's order.
pub fn read_profiles(response: &XmlElement) -> Vec<MediaProfile> {
    response.all("Profiles").filter_map(MediaProfile::read).take(PROFILES_MAX).collect()
}

/// Reads the address of a stream.
pub fn read_stream(response: &XmlElement) -> Option<ReportedAddress> {
    ReportedAddress::parse(response.find_text("Uri")?).filter(|address| address.scheme.starts_with("rtsp"))
}

/// The profiles of one lens, best first. `main` is the token, name or position from 0 of the first; by default, it is the best profile of
/// the first lens. Empty if there is no such profile.
pub fn ranked<'a>(profiles: &'a [MediaProfile], main: Option<&str>) -> Vec<&'a MediaProfile> {
    let first = match main {
        Some(main) => {
            let by_name = || profiles.iter().find(|it| it.name == main);
            let by_position = || profiles.get(main.parse::<usize>().ok()?);
            profiles.iter().find(|it| it.token == main).or_else(by_name).or_else(by_position)
        }
        None => profiles.iter().find(|profile| profile.has_video).or(profiles.first()),
    };
    let Some(first) = first else { return Vec::new() };
    let mut ranked: Vec<_> =
        profiles.iter().filter(|it| *it == first || it.has_video && it.has_lens_of(first)).collect();
    ranked.sort_by_key(|it| (main.is_none() || *it != first, it.rank()));
    ranked
}

/// The best profile of each lens or channel, in the camera's order.
pub fn channels(profiles: &[MediaProfile]) -> Vec<&MediaProfile> {
    let mut best: Vec<&MediaProfile> = Vec::new();
    for profile in profiles.iter().filter(|profile| profile.has_video) {
        match best.iter_mut().find(|known| known.has_lens_of(profile)) {
            Some(known) if profile.rank() < known.rank() => *known = profile,
            Some(_) => {}
            None => best.push(profile),
        }
    }
    best
}

impl MediaProfile {
    fn read(profile: &XmlElement) -> Option<Self> {
        let configurations = profile.child("Configurations").unwrap_or(profile);
        let part = |name: &str| configurations.child(name).or_else(|| profile.child(&format!("{name}Configuration")));
        let source = part("VideoSource");
        let encoder = part("VideoEncoder");
        let size = |name| encoder?.child("Resolution")?.find_text(name)?.parse::<u32>().ok().map(u64::from);
        let source_tokens =
            [source.and_then(|it| it.find_text("SourceToken")), source.and_then(|it| it.attribute("token"))];
        Some(Self {
            token: profile.attribute("token")?.to_owned(),
            name: shown(profile.child("Name").map_or("", XmlElement::text)),
            has_ptz: part("PTZ").is_some(),
            source_tokens: source_tokens.map(|token| token.unwrap_or_default().to_owned()),
            has_video: encoder.is_some(),
            encoding: shown(encoder.and_then(|encoder| encoder.find_text("Encoding")).unwrap_or_default()),
            width: size("Width").unwrap_or(0),
            height: size("Height").unwrap_or(0),
        })
    }

    /// Its token and name, for people. A recorder repeats the names on each channel.
    pub fn label(&self) -> String {
        let token = shown(&self.token);
        if self.name.is_empty() || self.name == token { token } else { format!("{token} ({})", self.name) }
    }

    /// Its label, its video and its lens, for a bug report.
    pub fn describe(&self) -> String {
        let Self { encoding, width, height, .. } = self;
        let video = if self.has_video { format!("{encoding} {width}x{height}") } else { "no video".to_owned() };
        let ptz = if self.has_ptz { ", PTZ" } else { "" };
        format!("{}: {}, source {}{ptz}", self.label(), video.trim(), shown(&self.source_tokens.join(" ")))
    }

    /// The lowest is the best.
    fn rank(&self) -> (bool, Reverse<u64>) {
        (self.encoding == "JPEG", Reverse(self.width * self.height))
    }

    /// The tokens that belong only to other lenses or channels of the same device.
    pub fn foreign_tokens(&self, all: &[Self]) -> Vec<String> {
        let (own, others): (Vec<_>, Vec<_>) = all.iter().partition(|other| other.has_lens_of(self));
        let own: std::collections::BTreeSet<_> = own.into_iter().flat_map(|it| &it.source_tokens).collect();
        let tokens = others.into_iter().flat_map(|other| &other.source_tokens);
        tokens.filter(|token| !token.is_empty() && !own.contains(token)).cloned().collect()
    }

    fn has_lens_of(&self, other: &Self) -> bool {
        self.source_tokens[0] == other.source_tokens[0]
    }

    /// Names it in a request.
    pub(super) fn element(&self) -> String {
        format!("<m:ProfileToken>{}</m:ProfileToken>", escape(&self.token))
    }
}
