//! The device service: the camera's time, and the addresses of its other services.

use super::{ReportedAddress, SoapRequest, XmlElement, events, media, ptz, shown};
use crate::time::{CivilTime, WallClock, parse_iso8601};

const NAMESPACE: &str = "http://www.onvif.org/ver10/device/wsdl";

/// The path of this service on every camera (ONVIF Core Specification section 5.1.1).
pub const ENTRY_POINT: &str = "/onvif/device_service";

/// The services that a camera has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CameraServices {
    /// The device service.
    pub device: Option<ReportedAddress>,
    /// The first media service.
    pub media: Option<ReportedAddress>,
    /// Its successor, which knows H.265.
    pub media2: Option<ReportedAddress>,
    /// The event service.
    pub events: Option<ReportedAddress>,
    /// Pan, tilt and zoom.
    pub ptz: Option<ReportedAddress>,
}

/// Asks for the time. It needs no login.
pub fn get_time() -> SoapRequest {
    SoapRequest::new(NAMESPACE, "GetSystemDateAndTime", "")
}

/// Reads the camera's time. One that knows no zone reports only its local time.
pub fn read_time(response: &XmlElement) -> Option<WallClock> {
    ["UTCDateTime", "LocalDateTime"].into_iter().find_map(|name| {
        let time = response.find(name)?;
        let [year, month, day, hour, minute, second] =
            ["Year", "Month", "Day", "Hour", "Minute", "Second"].map(|field| time.find_text(field)?.parse().ok());
        CivilTime { year: year?, month: month?, day: day?, hour: hour?, minute: minute?, second: second?, micros: 0 }
            .as_utc()
    })
}

/// Reads an HTTP `Date` (RFC 9110 section 5.6.7), for a camera that does not answer [`get_time`].
pub fn read_http_date(value: &str) -> Option<WallClock> {
    const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let words: Vec<&str> = value.split_whitespace().take(6).collect();
    let [_, day, month, year, time, "GMT"] = words[..] else { return None };
    let month = MONTHS.iter().position(|name| *name == month)? + 1;
    parse_iso8601(&format!("{year}-{month:02}-{day:0>2}T{time}Z"))
}

/// Asks what the device is.
pub fn get_information() -> SoapRequest {
    SoapRequest::new(NAMESPACE, "GetDeviceInformation", "")
}

/// Reads the manufacturer, the model and the version of the firmware.
pub fn read_information(response: &XmlElement) -> [String; 3] {
    ["Manufacturer", "Model", "FirmwareVersion"].map(|name| shown(response.find_text(name).unwrap_or_default()))
}

/// Asks for the services.
pub fn get_services() -> SoapRequest {
    SoapRequest::new(NAMESPACE, "GetServices", "<m:IncludeCapability>false</m:IncludeCapability>")
}

/// Asks a camera that is too old for [`get_services`].
pub fn get_capabilities() -> SoapRequest {
    SoapRequest::new(NAMESPACE, "GetCapabilities", "<m:Category>All</m:Category>")
}

impl CameraServices {
    /// Reads the response to either request.
    pub fn read(response: &XmlElement) -> Self {
        let address = |namespace: &str, category: Option<&str>| {
            let listed = response.all("Service").find(|service| service.find_text("Namespace") == Some(namespace));
            let service = listed.or_else(|| response.child("Capabilities")?.child(category?))?;
            ReportedAddress::parse(service.child("XAddr")?.text()).filter(|address| address.scheme.starts_with("http"))
        };
        Self {
            device: address(NAMESPACE, Some("Device")),
            media: address(media::MediaVersion::First.namespace(), Some("Media")),
            media2: address(media::MediaVersion::Second.namespace(), None),
            events: address(events::NAMESPACE, Some("Events")),
            ptz: address(ptz::NAMESPACE, Some("PTZ")),
        }
    }
}
