//! The media services: a camera's profiles, and the addresses of their streams.

use core::cmp::Reverse;

use quick_xml::escape::escape;

use super::{ReportedAddress, SoapRequest, XmlElement, shown};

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
    is_jpeg: bool,
    pixels: u64,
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
    response.all("Profiles").filter_map(MediaProfile::read).collect()
}

/// Reads the address of a stream.
pub fn read_stream(response: &XmlElement) -> Option<ReportedAddress> {
    ReportedAddress::parse(response.find_text("Uri")?).filter(|address| address.scheme.starts_with("rtsp"))
}

/// The profiles of one lens, best first. `main` is the token or name of the first; by default, it is the best profile of
/// the first lens. Empty if there is no such profile.
pub fn ranked<'a>(profiles: &'a [MediaProfile], main: Option<&str>) -> Vec<&'a MediaProfile> {
    let first = match main {
        Some(main) => {
            profiles.iter().find(|it| it.token == main).or_else(|| profiles.iter().find(|it| it.name == main))
        }
        None => profiles.iter().find(|profile| profile.has_video).or(profiles.first()),
    };
    let Some(first) = first else { return Vec::new() };
    let mut ranked: Vec<_> =
        profiles.iter().filter(|it| *it == first || it.has_video && it.has_lens_of(first)).collect();
    ranked.sort_by_key(|it| (main.is_none() || *it != first, it.is_jpeg, Reverse(it.pixels)));
    ranked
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
            is_jpeg: encoder.and_then(|encoder| encoder.find_text("Encoding")) == Some("JPEG"),
            pixels: size("Width").zip(size("Height")).map_or(0, |(width, height)| width * height),
        })
    }

    /// Its token or name, for people.
    pub fn label(&self) -> String {
        if self.name.is_empty() { shown(&self.token) } else { self.name.clone() }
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
