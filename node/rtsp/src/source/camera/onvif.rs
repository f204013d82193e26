//! Asks a camera for its services and profiles, and for the URL of the stream that a path wants.

use std::io;

use url::Url;
use weft_proto::id::PathKind;
use weft_proto::onvif::ReportedAddress;
use weft_proto::onvif::device::{self, CameraServices};
use weft_proto::onvif::media::{self, MediaProfile, MediaVersion};
use weft_proto::query::query_value;
use weft_serve::pull::{PullContext, SourceEnd};

use super::soap::{OnvifError, SoapClient};

/// The ports that are tried after 80 if the URL names none.
const USUAL_PORTS: [u16; 4] = [8000, 8080, 8899, 2020];

const SWITCHED_OFF: &str = "ONVIF is switched off in the camera, or uses another port";

/// The most profiles that an error message lists.
const LISTED_PROFILES_MAX: usize = 16;

/// A camera that has accepted the login.
pub(super) struct OnvifCamera {
    pub(super) soap: SoapClient,
    pub(super) events: Option<Url>,
    /// The PTZ service, and a profile of this lens that can use it.
    pub(super) ptz: Option<(Url, MediaProfile)>,
    /// The tokens by which events name the device's other lenses.
    pub(super) foreign_tokens: Vec<String>,
    /// The port on which the camera believes that its device service is.
    reported_port: u16,
}

impl OnvifCamera {
    /// Also returns the stream's URL, with the login.
    pub(super) async fn connect(pull: &PullContext) -> Result<(Self, Url), SourceEnd> {
        let source = Url::parse(&pull.url).map_err(invalid_url)?;
        let soap = find_device(pull, &source).await?;
        let services = read_services(&soap).await?;
        let default_port = if soap.device.scheme() == "https" { 443 } else { 80 };
        let reported_port = services.device.as_ref().map_or(default_port, |device| device.port);
        let mut camera = Self { soap, events: None, ptz: None, foreign_tokens: Vec::new(), reported_port };
        let mut failure = SourceEnd::Server("the camera has no media service".into());
        // Media2 knows H.265, but some cameras that announce it describe no video there.
        for (version, address) in [(MediaVersion::Second, &services.media2), (MediaVersion::First, &services.media)] {
            let Some(service) = address.as_ref().map(|address| camera.url_of(address)) else { continue };
            match camera.resolve(pull, &source, (version, &service), &services).await {
                Ok(stream) => {
                    camera.soap.status = None;
                    return Ok((camera, stream));
                }
                Err(error @ OnvifError::Login(_)) => return Err(error.into()),
                Err(error) => failure = error.into(),
            }
        }
        Err(failure)
    }

    async fn resolve(
        &mut self,
        pull: &PullContext,
        source: &Url,
        (version, service): (MediaVersion, &Url),
        services: &CameraServices,
    ) -> Result<Url, OnvifError> {
        let parameter = |name| query_value(source.query()?, name);
        let profiles = media::read_profiles(&self.soap.call(service, &version.get_profiles()).await?);
        if version == MediaVersion::Second && services.media.is_some() && !profiles.iter().any(|it| it.has_video) {
            return Err(no_profile(&[]).into());
        }
        // go2rtc calls it `subtype`.
        let ranked = media::ranked(&profiles, parameter("profile").or_else(|| parameter("subtype")).as_deref());
        let position = if let PathKind::Profile(number) = pull.path.kind() { usize::from(number) } else { 1 };
        let profile = ranked.iter().take(position).next_back().ok_or_else(|| no_profile(&profiles))?;
        let stream = media::read_stream(&self.soap.call(service, &version.get_stream(profile)).await?);
        let stream = stream.ok_or_else(|| SourceEnd::Server("the camera names no RTSP stream".into()))?;
        let port = parameter("rtspPort").map_or(Ok(stream.port), |port| port.parse()).map_err(invalid_url)?;
        let steerable = ranked.iter().find(|profile| profile.has_ptz).map(|profile| (*profile).clone());
        self.ptz = services.ptz.as_ref().map(|address| self.url_of(address)).zip(steerable);
        self.events = services.events.as_ref().map(|address| self.url_of(address));
        self.foreign_tokens = profile.foreign_tokens(&profiles);
        let mut url = at_host(&stream.scheme, source, port, &stream.target)?;
        // These fail only for a URL without a host.
        let _ = (url.set_username(source.username()), url.set_password(source.password()));
        Ok(url)
    }

    /// The URL of a service. A router may forward another port to the camera's, and TLS is never dropped.
    pub(super) fn url_of(&self, address: &ReportedAddress) -> Url {
        let device = &self.soap.device;
        let is_elsewhere = address.port != self.reported_port && address.scheme == device.scheme();
        let port = device.port_or_known_default().filter(|_| !is_elsewhere).unwrap_or(address.port);
        at_host(device.scheme(), device, port, &address.target).unwrap_or_else(|_| device.clone())
    }
}

/// Finds the port of the device service. No login is sent meanwhile.
async fn find_device(pull: &PullContext, source: &Url) -> Result<SoapClient, SourceEnd> {
    let (scheme, default_port) = if source.scheme() == "onvifs" { ("https", 443) } else { ("http", 80) };
    let target = if source.path().len() > 1 { source.path() } else { device::ENTRY_POINT };
    let at_port = async |port| {
        let soap = SoapClient::new(pull, source, at_host(scheme, source, port, target)?);
        soap.synchronize().await.map(|()| soap)
    };
    let failure = match at_port(source.port().unwrap_or(default_port)).await {
        Ok(soap) => return Ok(soap),
        Err(OnvifError::Network(SourceEnd::Connect { host, error }))
            if error.kind() == io::ErrorKind::ConnectionRefused =>
        {
            SourceEnd::Connect {
                host,
                error: io::Error::new(error.kind(), format!("connection refused: {SWITCHED_OFF}")),
            }
        }
        Err(error @ (OnvifError::NotOnvif(..) | OnvifError::Network(SourceEnd::Broken(_)))) => {
            SourceEnd::Server(format!("{SWITCHED_OFF} ({error})"))
        }
        Err(error) => return Err(error.into()),
    };
    for port in USUAL_PORTS.into_iter().filter(|_| source.port().is_none() && scheme == "http") {
        if let Ok(soap) = at_port(port).await {
            return Ok(soap);
        }
    }
    Err(failure)
}

/// Old cameras know only the second request, and some name their event service only there.
async fn read_services(soap: &SoapClient) -> Result<CameraServices, OnvifError> {
    let ask = async |request| soap.call(&soap.device, &request).await.map(|response| CameraServices::read(&response));
    let listed = match ask(device::get_services()).await {
        Err(error) if error.is_refusal() => CameraServices::default(),
        listed => listed?,
    };
    let has_media = listed.media.is_some() || listed.media2.is_some();
    if has_media && listed.events.is_some() {
        return Ok(listed);
    }
    match ask(device::get_capabilities()).await {
        Ok(older) => Ok(CameraServices {
            device: listed.device.or(older.device),
            media: listed.media.or(older.media),
            media2: listed.media2,
            events: listed.events.or(older.events),
            ptz: listed.ptz.or(older.ptz),
        }),
        Err(_) if has_media => Ok(listed),
        Err(error) => Err(error),
    }
}

/// A URL on the host of another. `target` begins with `/`, so it cannot change the host.
fn at_host(scheme: &str, other: &Url, port: u16, target: &str) -> Result<Url, SourceEnd> {
    Url::parse(&format!("{scheme}://{}:{port}{target}", other.host_str().unwrap_or_default())).map_err(invalid_url)
}

fn invalid_url(error: impl std::fmt::Display) -> SourceEnd {
    SourceEnd::Server(format!("invalid URL: {error}"))
}

fn no_profile(profiles: &[MediaProfile]) -> SourceEnd {
    let names: Vec<String> = profiles.iter().take(LISTED_PROFILES_MAX).map(MediaProfile::label).collect();
    SourceEnd::Server(match names.as_slice() {
        [] => "the camera has no profile".into(),
        names => format!("the camera has no such `profile`, only: {}", names.join(", ")),
    })
}
