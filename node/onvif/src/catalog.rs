//! A device's services and profiles.

use url::Url;
use weft_proto::onvif::device::{self, CameraServices};
use weft_proto::onvif::media::{self, MediaProfile, MediaVersion};
use weft_proto::onvif::{ReportedAddress, SoapRequest};

use crate::client::SoapClient;
use crate::error::OnvifError;
use crate::transport::{SoapCall, at_host};

/// The services and profiles that a device has reported.
pub(crate) struct DeviceCatalog {
    /// The device service, without the login.
    pub(crate) entry: Url,
    pub(crate) services: CameraServices,
    /// The media service that has listed the profiles, and then the older one if there is any.
    pub(crate) media: Vec<(MediaVersion, Url)>,
    pub(crate) profiles: Vec<MediaProfile>,
}

impl DeviceCatalog {
    /// With `is_legacy`, it avoids `GetServices` and Media2.
    pub(crate) async fn read(client: &SoapClient, entry: &Url, is_legacy: bool) -> Result<Self, OnvifError> {
        let services = read_services(client, entry, is_legacy).await?;
        let mut catalog = Self { entry: entry.clone(), services, media: Vec::new(), profiles: Vec::new() };
        let listed = [(MediaVersion::Second, &catalog.services.media2), (MediaVersion::First, &catalog.services.media)];
        catalog.media = listed
            .into_iter()
            .filter_map(|(version, address)| Some((version, catalog.url_of(address.as_ref()?))))
            .collect();
        // Media2 knows H.265, but some cameras that announce it describe no video there.
        while let Some((version, url)) = catalog.media.first() {
            let is_last = catalog.media.len() == 1;
            let call = SoapCall { url, request: &version.get_profiles(), timeout: client.transport.timeout };
            match client.log_in(call, false).await.map(|response| media::read_profiles(&response)) {
                Ok(profiles) if is_last || profiles.iter().any(|it| it.has_video) => {
                    return Ok(Self { profiles, ..catalog });
                }
                Err(error) if is_last || matches!(error, OnvifError::Login(_)) => return Err(error),
                _ => catalog.media.remove(0),
            };
        }
        Err(OnvifError::Other("the camera has no media service".into()))
    }

    /// The URL of a service. A router may forward another port to the camera's, and TLS is never dropped.
    pub(crate) fn url_of(&self, address: &ReportedAddress) -> Url {
        let entry = &self.entry;
        let default_port = if entry.scheme() == "https" { 443 } else { 80 };
        let reported_port = self.services.device.as_ref().map_or(default_port, |device| device.port);
        let is_elsewhere = address.port != reported_port && address.scheme == entry.scheme();
        let port = if is_elsewhere { address.port } else { entry.port().unwrap_or(default_port) };
        at_host(entry.scheme(), entry, port, &address.target).unwrap_or_else(|_| entry.clone())
    }

    /// The profiles of one channel, best first. The error lists the values that `wanted` may have.
    pub(crate) fn ranked(&self, wanted: Option<&str>) -> Result<Vec<&MediaProfile>, OnvifError> {
        let ranked = media::ranked(&self.profiles, wanted);
        if self.profiles.is_empty() {
            Err(OnvifError::Other("the camera has no profile".into()))
        } else if ranked.is_empty() {
            let labels: Vec<String> = self.profiles.iter().map(MediaProfile::label).collect();
            Err(OnvifError::Misconfigured(format!(
                "the camera has no such `profile`, only: {:.LIST_CHARS_MAX$}",
                labels.join(", ")
            )))
        } else {
            Ok(ranked)
        }
    }
}

/// The longest list of profiles in a message. It holds those of a recorder with 64 channels.
const LIST_CHARS_MAX: usize = 8000;

/// Old cameras know only the second request, and some name their event service only there.
async fn read_services(client: &SoapClient, url: &Url, is_legacy: bool) -> Result<CameraServices, OnvifError> {
    let transport = &client.transport;
    let ask = async |request: SoapRequest, timeout| {
        client
            .log_in(SoapCall { url, request: &request, timeout }, false)
            .await
            .map(|response| CameraServices::read(&response))
    };
    let mut listed = CameraServices::default();
    if !is_legacy {
        match ask(device::get_services(), transport.brief_timeout()).await {
            Err(error @ OnvifError::Login(_)) => return Err(error),
            result => listed = result.unwrap_or_default(),
        }
    }
    let has_media = listed.media.is_some() || listed.media2.is_some();
    if has_media && listed.events.is_some() {
        return Ok(listed);
    }
    match ask(device::get_capabilities(), if has_media { transport.brief_timeout() } else { transport.timeout }).await {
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
